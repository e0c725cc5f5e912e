#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Short leases must not make a cluster nervous: counts fenced servers and failed requests under load beside four busy
# loops, while each server in turn is paused for 2 s. Before that, the processor time of idle servers. MINUTES: 10.
set -euo pipefail
# shellcheck source=tests/bench/cluster_lib.sh
. "$(dirname "$0")/cluster_lib.sh"

seconds=$((${MINUTES:-10} * 60)) idle_seconds=20
used_ns() { cat /proc/"${node_pid[$1]}"/task/*/schedstat | awk '{ n += $1 } END { printf "%.0f\n", n }'; }

cluster_begin
table_begin t 8
sleep 3
declare -A before
for name in "${nodes[@]}"; do before[$name]=$(used_ns "$name"); done
sleep $idle_seconds
most=$(for name in "${nodes[@]}"; do echo $(($(used_ns "$name") - before[$name])); done | sort -n | tail -n 1)
row "processor time of the busiest server of an idle cluster" "$(ratio "$most" $((idle_seconds * 10000000))) % of a core" \
    "" "" "under 2 %"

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
    "$(cat "$work"/metadata-*/log | grep -c node_lost || true); $(jq .errors "$work/result")" "" "" "0; 0"
