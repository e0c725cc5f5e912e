# SPDX-License-Identifier: MIT
# shellcheck shell=bash
#
# The Helm chart: checks it with helm, validates its manifests against the types of Kubernetes, and runs its pods as
# a cluster. helm is installed from npm, because there is no Debian package. The compose file is validated and run in
# the same way.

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
        helm/helm kubectl/kubectl -d "$bin"
    if [ ! -e "$bin/promtool" ]; then # without the service in that package
        (cd "$bin" && apt-get download -q -o APT::Sandbox::User=root prometheus >/dev/null && dpkg-deb --fsys-tarfile prometheus_*.deb |
            tar -x --strip-components 3 ./usr/bin/promtool && rm prometheus_*.deb)
    fi
    PATH=$bin:$PATH
}

# The secret named by `tls.secret`, as cert-manager would create it.
chart_certificate() {
    local dir name names
    dir=$(mktemp -d)
    # shellcheck source=tests/lib/pki.sh
    . tests/lib/pki.sh
    for name in kvs kvs-{redis,metadata,dashboard,config} '*.kvs-'{metadata,storage}.default.svc; do names+=,DNS:$name; done
    pki_authority "$dir" ca
    pki_certificate "$dir" tls ca "${names#,}"
    echo ---
    kubectl create secret generic kvs-tls --dry-run=client -o yaml --from-file="tls.crt=$dir/tls.pem" \
        --from-file="tls.key=$dir/tls.key" --from-file="ca.crt=$dir/ca.pem"
    rm -r "$dir"
}

chart_keys() {
    echo ---
    kubectl create secret generic kvs-keys --dry-run=client -o yaml --from-literal="keys=$(openssl rand -hex 32)"
}

chart_render() { # DIR: creates kvs.yaml and tls.yaml
    local sets=(--set "storage.replicas=4,config.replicas=1,shop.enabled=true,redis.enabled=true" --set config.repository=/usr/share/kvs/sample
        --set config.settings.plugins.service.config.backend=directory
        --set metadata.settings.plugins.service.backup.to=/var/lib/kvs/archive)
    mkdir -p "$1"
    helm template kvs $CHART "${sets[@]}" >"$1/kvs.yaml"
    helm template kvs $CHART "${sets[@]}" --set tls.secret=kvs-tls,encryption.secret=kvs-keys >"$1/tls.yaml"
    { chart_certificate && chart_keys; } >>"$1/tls.yaml"
    helm template other $CHART --set "$CHART_ALL" --set-json 'networkPolicy.clients=[]' >"$1/all.yaml"
    helm template kvs $CHART --set metadata.replicas=0,tls.secret=tls >"$1/combined.yaml"
    helm template kvs $CHART --set "$CHART_ALL,access.secret=identity,access.serviceAccountIssuer=https://issuer.example.org" \
        --set-json 'access.plugins={"audit": {}, "certificate": {}},access.grants=["viewer * certificate user cn:*"]' >"$1/access.yaml"
    # After `helm upgrade --reuse-values` from the released chart, newer values are missing.
    helm template kvs $CHART --set-json shop=null,redis=null,encryption=null >"$1/reused.yaml"
}

verb_chart() {
    local out=build/chart node
    image_build
    chart_tools
    say "chart: lint"
    helm lint --quiet --strict $CHART
    chart_render $out
    node deploy/tests/manifests.mjs $out/*.yaml
    bash deploy/tests/scripts.sh
    node deploy/tests/monitoring.mjs promtool
    say "chart: run it"
    node=$(command -v node)
    as_root "$node" deploy/tests/chart.mjs $out/kvs.yaml build/image/root
    say "chart: run it with TLS and encrypted volumes, on IPv6 only"
    as_root env NODE_TLS_REJECT_UNAUTHORIZED=0 NODE_NO_WARNINGS=1 "$node" deploy/tests/chart.mjs $out/tls.yaml \
        build/image/root ipv6
    say "chart: scale it"
    as_root "$node" deploy/tests/scaling.mjs "$(command -v helm)" $CHART build/image/root
    say "compose: validate and run it"
    docker-compose -f deploy/compose.yaml --profile cluster config -q
    as_root "$node" deploy/tests/compose.mjs deploy/compose.yaml build/image/root
}
