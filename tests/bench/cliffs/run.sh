#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Processor time of commands that each depend on one algorithm, beside Valkey with `appendfsync always`.
set -euo pipefail
# shellcheck source=tests/bench/bench_lib.sh
. "$(dirname "$0")/../bench_lib.sh"
declare -A port pid

port[kvs]=$(free_port)
start_kvsd kvs --set "plugins.transport.resp.listen=127.0.0.1:${port[kvs]}" --set 'plugins.procedure.redis={}'
start_redis valkey --save '' --appendonly yes --appendfsync always --auto-aof-rewrite-percentage 0
port[valkey]=$redis_port pid=([kvs]=$kvs_pid [valkey]=$redis_pid)

prepare() { # COUNT WORDS: in Lua, for each i from 1 to COUNT
    local name
    for name in kvs valkey; do
        redis-cli -e -h 127.0.0.1 -p "${port[$name]}" eval "for i = 1, $1 do redis.call($2) end" 0 >/dev/null
    done
}

# Fills sessions of 50 fields, and returns at the moment at which 45 of each expire.
sessions_expire() {
    local at=$((EPOCHSECONDS + 4)) words=() n
    local each=(redis-benchmark -q -h 127.0.0.1 -p "$redis_port" -r 2000 -n 8000 -P 16)
    for n in {1..50}; do
        words+=("field:$n" "v$n")
    done
    "${each[@]}" hset session:__rand_int__ "${words[@]}" >/dev/null
    "${each[@]}" hexpireat session:__rand_int__ $at fields 45 field:{1..45} >/dev/null
    while ((EPOCHSECONDS < at)); do sleep 0.01; done
}

compare() { # WHAT REQUESTS COMMAND..; the function $before precedes each turn
    local name
    rm -f "$work"/*.runs
    for _ in $(seq "$RUNS"); do
        for name in kvs valkey; do
            redis_port=${port[$name]} "${before:-true}"
            redis_port=${port[$name]} cost $name "${pid[$name]}" "$2" run_redis $name '' "$2" -r 1000000 -c 20 "${@:3}"
        done
    done
    cost_row "$1" kvs valkey
}

prepare 30000 "'pfadd', 'seen' .. i % 3, i"
prepare 1 "'setbit', 'bits', 99999999, 1"
prepare 10000 "'sadd', 'tickets', 'ticket:' .. i"
prepare 50 "'hsetex', 'session', 'ex', 9000, 'fields', 1, i, 'value'"
prepare 100000 "'zadd', 'board', i, i"
prepare 100000 "'xadd', 'jobs', i, 'f', 'v'"
prepare 1 "'xgroup', 'create', 'jobs', 'workers', 0"
prepare 100 "'xreadgroup', 'group', 'workers', 'me', 'count', 1000, 'streams', 'jobs', '>'"
compare "PFMERGE of three dense keys" 10000 pfmerge union seen{0..2}
compare "PFCOUNT of three dense keys" 10000 pfcount seen{0..2}
compare "BITPOS of the last of 100 million bits" 300 bitpos bits 1
compare "SRANDMEMBER, 100 of 10,000" 5000 srandmember tickets 100
compare "HTTL of 50 fields" 10000 httl session fields 50 {1..50}
before=sessions_expire compare "HGETALL while 90,000 fields expire" 15000 -r 2000 hgetall session:__rand_int__
compare "SADD of 100 numbers to a new set" 10000 sadd set:__rand_int__ {1..100}
compare "RPUSH of 200 numbers to a new list" 5000 rpush list:__rand_int__ {1..200}
compare "the first page of a SCAN" 20000 scan 0
compare "CLIENT LIST" 5000 client list
compare "CONFIG GET" 10000 config get maxmemory
compare "INFO ALL" 5000 info all
compare "XACK, pipelines of 16" 16000 -P 16 -r 100000 xack jobs workers __rand_int__
compare "ZRANGESTORE of 100,000 members" 20 -c 1 zrangestore copy board 0 -1
