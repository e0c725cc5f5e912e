#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# kvs in a Kubernetes cluster on this machine (kind), with three workers, each in its own zone.
#
#   kind.sh up [HELM OPTIONS]     create the cluster if there is none; install or upgrade kvs
#   kind.sh down                  delete it, with all data
#
#   CLUSTER=kvs NAMESPACE=kvs ZONES='a b c' IMAGE=build/image/kvs-VERSION.tar
#
#   packaging/dev image && deploy/scripts/kind.sh up --set storage.memory=1Gi
set -euo pipefail
# shellcheck source=deploy/scripts/common.sh
. "$(dirname "$0")/common.sh"
ZONES=${ZONES:-a b c}

cluster_config() {
    local zone
    printf 'kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\nnodes:\n  - role: control-plane\n'
    for zone in $ZONES; do
        printf '  - {role: worker, labels: {topology.kubernetes.io/zone: %s}}\n' "$zone"
    done
}

case ${1:-} in
    up)
        need kind kubectl helm
        find_archive
        clusters=$(kind get clusters)
        grep -qx "$CLUSTER" <<<"$clusters" || cluster_config | kind create cluster --name "$CLUSTER" --config -
        kind load image-archive "$archive" --name "$CLUSTER"
        install_chart "kind-$CLUSTER" "${@:2}"
        ;;
    down)
        need kind
        kind delete cluster --name "$CLUSTER"
        ;;
    *) die "expected up or down; see the comment at the start of $0" ;;
esac
