#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# A table that evicts: how many reads find their item, compared with Redis and with an exact LRU of the same size, and
# the rate of puts into a full cache, compared with a table that has room.
set -euo pipefail
# shellcheck source=tests/bench/bench_lib.sh
. "$(dirname "$0")/bench_lib.sh"

items=5000
start_kvsd kvs
start_redis redis --save ''
create_table hits "\"max_items\":$items,\"when_full\":\"evict\""
note "reading with Zipf 0.99"
read -r ours theirs exact < <(
    /usr/bin/python3 "$(dirname "$0")/programs/hit_rate.py" "$kvs_port" hits "$redis_port" $items
)
row "cache with room for 5 % of the keys, Zipf 0.99: reads that find their item, compared with $redis allkeys-lru" \
    "$ours %" "$theirs %" "$(ratio "$ours" "$theirs")" "1.0"
row "the same, compared with an exact LRU" "$ours %" "$exact %" "$(ratio "$ours" "$exact")" ""

create_table full '"max_items":100000,"when_full":"evict"'
create_table roomy
fill full 100000
for i in $(seq "$RUNS"); do
    note "run $i"
    for table in full roomy; do
        run_load $table -p "$kvs_port" -o put -u "/v1/tables/$table/items/k{}" -k 1000000000
    done
done
row "PUT durable into a full cache, compared with a table that has room" "$(of full 1)/s" "$(of roomy 1)/s" \
    "$(over full roomy 1)" "0.7"
