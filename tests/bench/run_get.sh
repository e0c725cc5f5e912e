#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Latency of GETs with 64 connections, compared with Redis; run_speed.sh has the rates.
set -euo pipefail
# shellcheck source=tests/bench/bench_lib.sh
. "$(dirname "$0")/bench_lib.sh"

start_kvsd kvs
create_table t '"partitions":8'
fill t 100000
start_redis redis --save '' --appendonly no
redis-benchmark -p "$redis_port" -c 16 -d 100 -r 100000 -n 500000 -P 50 -t set -q >/dev/null 2>&1

for _ in $(seq "$RUNS"); do
    run_load kvs -p "$kvs_port" -o get -u '/v1/tables/t/items/k{}'
    run_redis redis get $((DURATION * 80000))
done

row "GET p99 compared with $redis" "$(of kvs 3) us" "$(of redis 3) us" "$(over kvs redis 3)"
