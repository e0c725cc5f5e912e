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
    "$ours %" "$theirs %" "$(ratio "$ours" "$theirs")"
row "the same, compared with an exact LRU" "$ours %" "$exact %" "$(ratio "$ours" "$exact")"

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
    "$(over full roomy 1)"

limit=$((128 << 20)) resp_port=$(free_port)
pressure() { /usr/bin/python3 "$(dirname "$0")/programs/cache_pressure.py" "$1" 1 "$2" $limit; } # PORT PID
peak_kib() { awk '/^VmHWM/ { print $2 }' "/proc/$kvs_pid/status"; }
bounded=(--set "plugins.transport.resp.listen=127.0.0.1:$resp_port" --set 'plugins.procedure.redis={}'
    --set "plugins.service.storage.memory_limit=$limit")
start_kvsd bounded "${bounded[@]}"
idle_kib=$(peak_kib)
curl -sf "http://127.0.0.1:$kvs_port/v1/tables" -H 'Content-Type: application/json' \
    -d '{"name":"redis-1","partitions":1,"when_full":"evict"}' >/dev/null
start_redis bounded-redis --save '' --maxmemory $limit --maxmemory-policy allkeys-lru
note "filling caches of 128 MiB"
read -r refused ours < <(pressure "$resp_port" "$kvs_pid")
read -r refused_there theirs < <(pressure "$redis_port" "$redis_pid")
row "writes of up to 8 MB that a full cache of 128 MiB refuses, compared with $redis" "$refused" "$refused_there" ""
row "its resident memory as a multiple of the limit, after values have grown" "$ours" "$theirs" \
    "$(ratio "$ours" "$theirs")"
kill -KILL "$kvs_pid"
stop "$kvs_pid" 2>/dev/null
start_kvsd bounded "${bounded[@]}"
row "the same at its peak, during a restart after a crash" "$(ratio $(($(peak_kib) - idle_kib)) $((limit >> 10)))" "" ""
