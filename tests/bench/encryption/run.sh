#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# What encryption at rest costs durable writes and a recovery: a server with a key and one without take turns.
set -euo pipefail
# shellcheck source=tests/bench/bench_lib.sh
. "$(dirname "$0")/../bench_lib.sh"

openssl rand -hex 32 >"$work/keys"
declare -A pid port resp
more=()

start() { # plain | key
    local sets=(--set plugins.transport.resp.listen=127.0.0.1:0 --set 'plugins.procedure.redis={}'
        --set plugins.persistence.wal.snapshot_interval=24h --set plugins.persistence.wal.scrub_rate=0)
    [ "$1" = plain ] || sets+=(--set "node.encryption.key_file=$work/keys")
    start_kvsd "$1" "${sets[@]}" "${more[@]}"
    pid[$1]=$kvs_pid port[$1]=$kvs_port
    resp[$1]=$(jq -r '.endpoints.resp[0] | split(":")[-1]' "$work/$1/endpoints.json")
}

crash() {
    kill -KILL "${pid[$1]}"
    stop "${pid[$1]}" 2>/dev/null
}

sets() { # TITLE REQUESTS [redis-benchmark options]
    local name
    rm -f "$work"/*.runs
    for _ in $(seq $((RUNS * 6))); do
        for name in $(shuf -e plain key); do
            redis_port=${resp[$name]}
            cost "$name" "${pid[$name]}" "$2" run_redis "$name" set "${@:2}"
        done
    done
    row "durable SET, $1: rate; requests for the same processor time" "$(paired key plain)" "" "$(paired plain.cost key.cost)"
}

recoveries() { # TITLE
    local name
    rm -f "$work"/*.runs
    for _ in $(seq $((RUNS * 2))); do
        for name in $(shuf -e plain key); do
            crash "$name"
            start "$name"
            echo $(($(used_ns "${pid[$name]}") / 1000000)) >>"$work/$name.runs"
        done
    done
    grep -h -o 'event=recovered.*' "$work"/{plain,key}.log >&2
    row "recovery from $1: processor time" "$(of key 1) ms" "$(of plain 1) ms" "$(paired key plain)"
}

begin() {
    local name
    for name in plain key; do
        [ -z "${pid[$name]:-}" ] || crash $name
        rm -rf "${work:?}/$name"
        start $name
        create_table t '"partitions":64'
    done
}

begin
sets "one client" 300 -c 1
sets "50 connections" 5000 -c 50
sets "pipelines of 64 on 16 connections" 40960 -c 16 -P 64

# A recovery also reads the unused end of the last journal file, whose size is a matter of chance.
more=(--set plugins.persistence.wal.segment_size=4MiB --set plugins.persistence.wal.journal_size_max=1GiB)
begin
for name in plain key; do
    "$load" -p "${port[$name]}" -o put -u '/v1/tables/t/items/k{}' -k 1000000 -c 64 -s 600 -w 0 -n 300000 >/dev/null
done
recoveries "a journal of 300,000 single writes"

begin
for name in plain key; do
    kvs_port=${port[$name]}
    fill t 500000
    "$BUILD/bin/kvsctl" --endpoint "http://127.0.0.1:$kvs_port" snapshot >/dev/null
done
recoveries "snapshots of 500,000 items"
