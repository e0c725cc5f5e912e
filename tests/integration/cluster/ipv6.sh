#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# A metadata and a storage server that use IPv6 addresses.
#
#   ipv6.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
work=$(mktemp -d)
pids=()

cleanup() {
    for pid in "${pids[@]}"; do kill -KILL "$pid" 2>/dev/null || true; done
    rm -rf "$work"
}
trap cleanup EXIT

server() { # KIND PORT ARGUMENTS
    "$build_dir/bin/kvsd" -c "$source_dir/etc/$1.yaml" --set "node.id=$1" --set "node.data_dir=$work/$1" \
        --set "plugins.transport.rest.listen='[::1]:$2'" "${@:3}" 2>"$work/log-$1" &
    pids+=("$!")
}

read -r metadata raft storage < <(setpriv --pdeathsig KILL python3 "$source_dir/tests/lib/ports.py" ::1 3) ||
    { echo "skipped: there is no IPv6 here"; exit 77; }
server metadata "$metadata" --set "plugins.consensus.raft.listen='[::1]:$raft'" \
    --set "plugins.consensus.raft.members=[\"metadata@[::1]:$raft\"]"
server storage "$storage" --set "plugins.service.storage.metadata=[\"[::1]:$metadata\"]"
for _ in $(seq 300); do
    if curl -sf -o "$work/ready" "http://[::1]:$storage/readyz"; then
        echo "ipv6: as expected"
        exit
    fi
    sleep 0.1
done
echo "ipv6: the storage server is not ready" >&2
tail -n 5 "$work"/log-* >&2
exit 1
