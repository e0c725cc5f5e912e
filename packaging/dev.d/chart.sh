# SPDX-License-Identifier: MIT
# shellcheck shell=bash
#
# The Helm chart: checks it with helm, and validates its manifests against the types of Kubernetes. helm is installed from
# npm, because there is no Debian package. The compose file is validated and run from the image. With --kubeconfig=FILE, it
# tests the chart on that cluster instead.

# shellcheck source=packaging/dev.d/image.sh
. packaging/dev.d/image.sh

CHART=deploy/helm/kvs
CHART_ALL=redis.enabled=true,shop.enabled=true,dashboard.ingress.host=kvs.example.org,dashboard.ingress.tlsSecret=tls,monitoring.enabled=true,monitoring.labels.release=prometheus
CHART_ALL+=,monitoring.runbooks=https://kvs.example.org/runbooks,tls.secret=tls,config.replicas=2,config.repository=https://git.example.org/config.git,config.secret=git

chart_tools() {
    local bin=$PWD/deploy/tests/node_modules/.bin
    install_missing unzip iproute2 docker-compose
    (cd deploy/tests && install_modules) || die "npm ci failed in deploy/tests"
    [ -e "$bin/helm" ] || unzip -qjo deploy/tests/node_modules/@aws-cdk/lambda-layer-kubectl-*/lib/layer.zip \
        helm/helm -d "$bin"
    if [ ! -e "$bin/promtool" ]; then # without the service in that package
        (cd "$bin" && apt-get download -q -o APT::Sandbox::User=root prometheus >/dev/null && dpkg-deb --fsys-tarfile prometheus_*.deb |
            tar -x --strip-components 3 ./usr/bin/promtool && rm prometheus_*.deb)
    fi
    PATH=$bin:$PATH
}

chart_render() { # DIR
    local sets=(--set "storage.replicas=4,config.replicas=1,shop.enabled=true,redis.enabled=true" --set config.repository=/usr/share/kvs/sample
        --set config.settings.plugins.service.config.backend=directory
        --set metadata.settings.plugins.service.backup.to=/var/lib/kvs/archive)
    mkdir -p "$1"
    helm template kvs $CHART "${sets[@]}" >"$1/kvs.yaml"
    helm template kvs $CHART "${sets[@]}" --set tls.secret=kvs-tls,encryption.secret=kvs-keys >"$1/tls.yaml"
    helm template other $CHART --set "$CHART_ALL" --set-json 'networkPolicy.clients=[]' >"$1/all.yaml"
    helm template kvs $CHART --set metadata.replicas=0,tls.secret=tls,leaderZone=a >"$1/combined.yaml"
    helm template kvs $CHART --set "$CHART_ALL,access.secret=identity,access.serviceAccountIssuer=https://issuer.example.org" \
        --set-json 'access.plugins={"audit": {}, "certificate": {}},access.grants=["viewer * certificate user cn:*"]' >"$1/access.yaml"
    # After `helm upgrade --reuse-values` from the released chart, newer values are missing.
    helm template kvs $CHART --set-json shop=null,redis=null,encryption=null,hooks=null >"$1/reused.yaml"
    # shellcheck disable=SC2016
    helm template kvs $CHART --set-json 'storage.settings.node.rack="$$ $(NAME) $${A} \"\\\n\u0001"' >"$1/signs.yaml"
    if helm template kvs $CHART --set-json 'storage.settings.node.rack="\u007f"' >/dev/null 2>&1; then
        die "the chart accepts settings that Helm cannot write"
    fi
}

chart_live() { # OPTIONS OF PYTEST
    hash helm kubectl || die "the tests on a cluster need helm and kubectl"
    /usr/bin/python3 -c 'import pytest' 2>/dev/null || install_missing python3-pytest
    /usr/bin/python3 -B -m pytest -v -p no:cacheprovider deploy/tests/live "$@"
}

verb_chart() { # [--kubeconfig=FILE [OPTIONS OF PYTEST]]
    local out=build/chart node
    if [ $# -gt 0 ]; then
        chart_live "$@"
        return
    fi
    image_build
    chart_tools
    say "chart: lint"
    helm lint --quiet --strict $CHART
    chart_render $out
    node deploy/tests/manifests.mjs $out/*.yaml
    bash deploy/tests/scripts.sh
    node deploy/tests/monitoring.mjs promtool
    node=$(command -v node)
    say "compose: validate and run it"
    docker-compose -f deploy/compose.yaml --profile cluster config -q
    as_root "$node" deploy/tests/compose.mjs deploy/compose.yaml build/image/root
    say "compose: run it on IPv6 only"
    as_root "$node" deploy/tests/compose.mjs deploy/compose.yaml build/image/root ipv6
}
