#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Processor time of FT.SEARCH beside reading one hash by its key, and of a write with a search index beside one without.
set -euo pipefail
# shellcheck source=tests/bench/bench_lib.sh
. "$(dirname "$0")/../bench_lib.sh"

n=__rand_int__ items=100000 documents=10000 vectors=10000
redis_port=$(free_port)
start_kvsd kvs --set "plugins.transport.resp.listen=127.0.0.1:$redis_port" --set 'plugins.procedure.redis={}' \
    --set 'plugins.command.search={}' --set plugins.persistence.wal.snapshot_interval=24h

send() { redis-cli -e -h 127.0.0.1 -p "$redis_port" "$@" >/dev/null; }

expect() { # MATCHES INDEX QUERY
    local found
    send ft.info "$2" # its reply comes when the index is built
    found=$(redis-cli -e -h 127.0.0.1 -p "$redis_port" ft.search "$2" "$3" limit 0 0)
    [ "$found" = "$1" ] || fail "the query $3 finds $found documents"
}

prepare() { # COUNT STATEMENTS: in Lua, for each i below COUNT. The function id writes a number as redis-benchmark does
    local first
    for first in $(seq 0 1000 $(($1 - 1))); do
        send eval "local function id(n) return string.format('%012d', n) end for i = $first, $first + 999 do $2 end" 0
    done
}

measure() { # NAME REQUESTS NUMBERS COMMAND..: random numbers below NUMBERS replace __rand_int__
    cost "$1" "$kvs_pid" "$2" run_redis rates '' "$2" -c 20 -r "${@:3}"
}

fields="'owner', 'u' .. id(i % 20000), 'price', i, 'name', 'running shoes of the model m' .. id(i % 1000)"
prepare $items "redis.call('hset', 'item:' .. id(i), $fields)"
prepare $vectors "local v = {} for d = 1, 128 do v[d] = struct.pack('<f', (i * 7919 + d * d * 104729) % 997) end
    redis.call('hset', 'note:' .. id(i), 'v', table.concat(v))"
send ft.create items prefix 1 item: schema owner tag price numeric name text
prepare $documents "redis.call('set', 'order:' .. id(i), cjson.encode({owner = 'u' .. id(i % 2000), price = i,
    name = 'running shoes of the model m' .. id(i % 100), lines = {{sku = 'a' .. i % 50, n = 1}, {sku = 'b' .. i % 70, n = 2}}}))"
send ft.create orders on json prefix 1 order: schema '$.owner' as owner tag '$.price' as price numeric '$.name' as name text \
    '$.lines[*].sku' as sku tag
send ft.create notes prefix 1 note: schema v vector flat 6 type float32 dim 128 distance_metric l2
expect 5 items '@owner:{u000000000007}'
expect 100 items m000000000007
expect 5 orders '@owner:{u000000000007}'
expect $vectors notes '*'

point=$(printf 'AAAC%.0s' {1..128})
for _ in $(seq "$RUNS"); do
    measure read 30000 $items hgetall item:$n
    measure tag 10000 20000 ft.search items "@owner:{u$n}"
    measure json 5000 2000 ft.search orders "@owner:{u$n}" return 3 price name sku
    measure word 5000 1000 ft.search items "m$n" sortby price
    measure range 2000 1 ft.search items '@price:[50000 50999]' sortby price desc
    measure nearest 300 1 ft.search notes '*=>[KNN 10 @v $point]' params 2 point "$point" nocontent dialect 2
done
cost_row "FT.SEARCH for a tag that 5 of 100,000 hashes have, compared with HGETALL" tag read
cost_row "the same for a word that 100 have, sorted by a number" word read
cost_row "the same for a range of numbers that 1,000 lie in, sorted" range read
cost_row "the same for the 10 nearest of 10,000 vectors with 128 dimensions" nearest read
cost_row "the same for a tag that 5 of 10,000 JSON documents have, with three of their fields" json read

writes() { measure "$1" 100000 $items -P 64 hset item:$n price $n; }
for _ in $(seq "$RUNS"); do writes indexed; done
send ft.dropindex items
send ft.dropindex notes
send ft.dropindex orders
for _ in $(seq "$RUNS"); do writes plain; done
cost_row "HSET of an indexed field in pipelines of 64, compared with no index" indexed plain
