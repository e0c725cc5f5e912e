# SPDX-License-Identifier: MIT
# shellcheck shell=bash
#
# Shared by kind.sh and eks.sh: the image and the chart.
#
# Functions return their results in variables: inside $(..), bash continues after a failure, and the bash of macOS
# cannot be told otherwise.

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
CLUSTER=${CLUSTER:-kvs}
NAMESPACE=${NAMESPACE:-kvs}

die() {
    echo "$(basename "$0"): $*" >&2
    exit 1
}

need() {
    local program
    for program in "$@"; do
        command -v "$program" >/dev/null || die "'$program' is not installed"
    done
}

# Sets $archive to the one created by `packaging/dev image`; IMAGE overrides it.
find_archive() {
    local archives=("${IMAGE:-$here/../../build/image}"/kvs-*.tar)
    [ ! -f "${IMAGE:-}" ] || archives=("$IMAGE")
    [ -f "${archives[0]}" ] || die "there is no image: create it with packaging/dev image"
    # shellcheck disable=SC2034
    archive=${archives[0]}
}

install_chart() { # CONTEXT [HELM OPTIONS]
    helm upgrade --install kvs "$here/../helm/kvs" --kube-context "$1" --namespace "$NAMESPACE" \
        --create-namespace --wait --timeout 15m "${@:2}"
    kubectl --context "$1" --namespace "$NAMESPACE" exec kvs-storage-0 -- kvsctl cluster status
}
