#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Short leases must not make a cluster nervous: counts fenced servers and failed requests under load beside four busy
# loops, while each server in turn is paused for 2 s. Before that, the processor time of idle servers.
# MINUTES: of load (10); 0: only the idle servers.
set -euo pipefail
# shellcheck source=tests/bench/cluster_lib.sh
. "$(dirname "$0")/cluster_lib.sh"

seconds=$((${MINUTES:-10} * 60)) idle_seconds=20

idle() { # WHAT
    local name most
    local -A before
    table_begin t 8
    sleep 3
    for name in "${nodes[@]}"; do before[$name]=$(used_ns "${node_pid[$name]}"); done
    sleep $idle_seconds
    most=$(for name in "${nodes[@]}"; do
        echo $(($(used_ns "${node_pid[$name]}") - before[$name]))
    done | sort -n | tail -n 1)
    row "processor time of the busiest server of an idle cluster, $1" \
        "$(ratio "$most" $((idle_seconds * 10000000))) % of a core" "" ""
}

(
    work=$(mktemp -d) storage_set=()
    trap cluster_cleanup EXIT
    cluster_joined 3
    idle "three servers with both services"
)
cluster_begin
idle "three metadata and three storage servers"
[ $seconds -gt 0 ] || exit 0

for i in 1 2 3 4; do
    "${mortal[@]}" sh -c 'while :; do :; done' &
    node_pid[busy-$i]=$!
done
"$BUILD/bin/kvsctl" bench --endpoint "$(for name in $(names_of storage); do node_url "$name"; done | comma)" \
    --table t --clients 16 --seconds "$seconds" -o json >"$work/result" &
loading=$!
for name in "${nodes[@]}"; do
    sleep $((seconds / (${#nodes[@]} + 1) - 2))
    note "pausing $name"
    node_pause "$name"
    sleep 2
    node_continue "$name"
done
wait $loading || true
row "$((seconds / 60)) minutes of load beside four busy loops, with pauses of 2 s: servers fenced; failed requests" \
    "$(cat "$work"/metadata-*/log | grep -c node_lost || true); $(jq .errors "$work/result")" "" ""
