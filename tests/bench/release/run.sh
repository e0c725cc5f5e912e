#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The processor time of a server for a request, beside that of another build, in turns. FORMER names a source tree with
# a folder `build`, usually that of the last release. A ratio is the geometric mean over the turns.
set -euo pipefail
# shellcheck source=tests/bench/bench_lib.sh
. "$(dirname "$0")/../bench_lib.sh"

value=$(od -An -N50 -tx1 /dev/urandom | tr -d ' \n') n=__rand_int__
declare -A resp_port http_port pid
# What a row is called, its number of requests for each second of DURATION, and the function that sends them.
rows=(
    "SET, pipelines of 64|100000|redis_send -c 16 -P 64 set key:$n $value"
    "GET, pipelines of 64|200000|redis_send -c 16 -P 64 get key:$n"
    "SET, 50 connections|10000|redis_send -c 50 set key:$n $value"
    "GET, 50 connections|16000|redis_send -c 50 get key:$n"
    "HSET, pipelines of 64|64000|redis_send -c 16 -P 64 hset hash $n $value"
    "HGET, pipelines of 64|128000|redis_send -c 16 -P 64 hget hash $n"
    "LPUSH, pipelines of 64|100000|redis_send -c 16 -P 64 lpush list $value"
    "ZADD, pipelines of 64|32000|redis_send -c 16 -P 64 zadd ranks $n $n"
    "ZRANGE of 100, 50 connections|6000|redis_send -c 50 zrange ranks 0 99"
    "EVAL, 50 connections|10000|redis_send -c 50 eval return(redis.call('incr',KEYS[1])) 1 count:$n"
    "durable PUT over HTTP|10000|http_send put"
    "GET over HTTP|16000|http_send get"
    "durable PUT, client library|32000|library_send put"
    "GET, client library|100000|library_send get")

server() { # NAME SOURCE BUILD
    resp_port[$1]=$(free_port)
    pushd "$2" >/dev/null
    BUILD=$3 start_kvsd "$1" --set "plugins.transport.resp.listen=127.0.0.1:${resp_port[$1]}" \
        --set 'plugins.procedure.redis={}' --set plugins.persistence.wal.snapshot_interval=24h
    popd >/dev/null
    http_port[$1]=$kvs_port pid[$1]=$kvs_pid
    create_table t '"partitions":8'
    fill t 100000 -v 100
}

# Each takes SERVER REQUESTS and its own options.
redis_send() { redis_port=${resp_port[$1]} run_redis rates '' "$2" "${@:3}"; }
http_send() { run_load rates -p "${http_port[$1]}" -u '/v1/tables/t/items/k{}' -o "$3" -w 0 -n "$2" -s 600; }
library_send() { run_library rates -e "http://127.0.0.1:${http_port[$1]}" -o "$3" -n "$2" -s 600; }

server now . "$(realpath "$BUILD")"
server former "$FORMER" "$(realpath "$FORMER/build")"
for i in "${!rows[@]}"; do
    IFS='|' read -r what requests command <<<"${rows[i]}"
    read -ra command <<<"$command"
    requests=$((DURATION * requests))
    for _ in $(seq "$RUNS"); do
        for name in now former; do
            cost "$name$i" "${pid[$name]}" $requests "${command[0]}" $name $requests "${command[@]:1}"
        done
    done
    row "processor time of a request: $what" "$(ratio "$(of "now$i.cost" 1)" 1000) us" \
        "$(ratio "$(of "former$i.cost" 1)" 1000) us" "$(paired "now$i.cost" "former$i.cost")"
done
