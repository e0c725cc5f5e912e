#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# A follower that missed items: how fast it catches up, compared with the rate at which clients wrote them; and the
# p99 of durable PUTs in the meantime, compared with before. The follower is stopped, clients write single items,
# and it starts again. While it catches up it has its own processor, as on a separate machine; all others share one.
set -euo pipefail
# shellcheck source=tests/bench/cluster_lib.sh
. "$(dirname "$0")/cluster_lib.sh"

items=${ITEMS:-1000000}

taskset -cp 0 $$ >/dev/null
cluster_begin "${TRANSPORT:-rest}"
table_begin t 8
cluster_fill t 100000
asking t

for i in $(seq "$RUNS"); do
    node=storage-$((i % 3 + 1))
    note "run $i: $node"
    node_stop $node
    wait_isr t 2
    run_load written "${ask[@]}" -o put -k 1000000 -n "$items"
    run_load before "${ask[@]}" -o put -k 1000000 -c 8
    node_start $node
    taskset -acp 1 "${node_pid[$node]}" >/dev/null
    wait_ready $node 600 # it has read its journal and contacts the leaders
    "$load" "${ask[@]}" -o put -k 1000000 -c 8 -s 600 -w 0 >>"$work/during.runs" &
    loading=$!
    taskset -cp 1 $$ >/dev/null # so that the commands that wait compete with the follower, not with the leaders
    begin=$(date +%s%N)
    wait_isr t 3 600
    echo "$items $(($(date +%s%N) - begin))" | awk '{ printf "%.0f\n", $1 / ($2 / 1e9) }' >>"$work/caught.rates"
    taskset -cp 0 $$ >/dev/null
    kill $loading
    wait $loading
done
rate=$(median <"$work/caught.rates")
row "follower catches up after $items missed items, compared with the rate they were written at" "$rate/s" \
    "$(of written 1)/s" "$(ratio "$rate" "$(of written 1)")"
row "PUT p99 of 8 clients while it catches up compared with before" "$(of during 3) us" "$(of before 3) us" \
    "$(over during before 3)"
