#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# A table with ITEMS items and three replicas is split from 8 to 16 partitions while clients write: how long that takes,
# their rate compared with before, and their longest request. MANY names a second, larger number of items, and
# CLIENTS another number of clients than 64.
set -euo pipefail
# shellcheck source=tests/bench/cluster_lib.sh
. "$(dirname "$0")/../cluster_lib.sh"

cluster_begin "${TRANSPORT:-rest}"
for items in "${ITEMS:-1000000}" ${MANY:-}; do
    for _ in $(seq "$RUNS"); do
        table_begin t 8
        cluster_fill t "$items"
        asking t
        writes=(-e "${ask[1]}" -u "/v1/tables/t/items/k{}" -o put -k "$items" -c "${CLIENTS:-64}") # to any server, before and after
        run_load "before$items" "${writes[@]}"
        "$load" "${writes[@]}" -s 3600 -w 0 >>"$work/during$items.runs" &
        loading=$! begin=$(date +%s%N)
        ctl=("$BUILD/bin/kvsctl" --endpoint "http://$(node_address storage-1):9201" tables)
        "${ctl[@]}" change t --partitions 16 >/dev/null
        echo $((($(date +%s%N) - begin) / 1000000)) >>"$work/$items.ms"
        wait_isr t 3
        sleep 0.5 # for the requests that have waited for the swap
        kill $loading
        wait $loading
        "${ctl[@]}" delete t --confirm t >/dev/null
    done
    row "a split of $items items from 8 to 16 partitions" "$(median <"$work/$items.ms") ms" "" ""
    row "PUT meanwhile, compared with before" "$(of "during$items" 1)/s" "$(of "before$items" 1)/s" \
        "$(over "during$items" "before$items" 1)"
    row "the longest of them" "$(of "during$items" 5) us" "$(of "before$items" 5) us" \
        "$(over "during$items" "before$items" 5)"
done
