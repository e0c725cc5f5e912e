#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Processor time and memory with ten million small keys, beside Valkey with `appendfsync always`. Neither server writes snapshots.
set -euo pipefail
# shellcheck source=tests/bench/bench_lib.sh
. "$(dirname "$0")/../bench_lib.sh"
declare -A port pid

keys=${MANY:-10000000} key=key:__rand_int__ value=0123456789abcdef

servers_start() { # NAME
    port[kvs]=$(free_port)
    start_kvsd "kvs-$1" --set "plugins.transport.resp.listen=127.0.0.1:${port[kvs]}" --set 'plugins.procedure.redis={}' \
        --set plugins.persistence.wal.snapshot_interval=24h --set plugins.persistence.wal.journal_size_max=64GiB
    start_redis "valkey-$1" --save '' --appendonly yes --appendfsync always --auto-aof-rewrite-percentage 0
    port[valkey]=$redis_port pid=([kvs]=$kvs_pid [valkey]=$redis_pid)
}

keys_send() { redis-cli -h 127.0.0.1 -p "$1" --pipe <"$work/commands" >/dev/null; } # PORT

# Writes each key once, in a scattered order. With SECONDS, the keys expire.
keys_add() { # WHAT [SECONDS]
    local name
    local -A grown
    rm -f "$work"/*.runs
    awk -v keys="$keys" -v value=$value -v ttl="${2:-}" 'BEGIN {
        expiry = ttl == "" ? "" : sprintf("$2\r\nEX\r\n$%d\r\n%s\r\n", length(ttl), ttl)
        for (i = 0; i < keys; i++)
            printf "*%d\r\n$3\r\nSET\r\n$16\r\nkey:%012d\r\n$16\r\n%s\r\n%s", ttl == "" ? 3 : 5, i * 6180337 % keys, value, expiry
    }' >"$work/commands"
    for name in kvs valkey; do
        grown[$name]=$(rss_kib "${pid[$name]}")
        cost $name "${pid[$name]}" "$keys" keys_send "${port[$name]}"
    done
    sleep 12 # until buffers are returned to the system
    for name in kvs valkey; do
        grown[$name]=$((($(rss_kib "${pid[$name]}") - ${grown[$name]}) * 1024))
    done
    cost_row "adding $1" kvs valkey
    row "resident memory for $1" "$((grown[kvs] / keys)) bytes" "$((grown[valkey] / keys)) bytes" "$(ratio "${grown[kvs]}" "${grown[valkey]}")"
}

pipelines() { # WHAT COMMAND..
    local name requests=1024000
    rm -f "$work"/*.runs
    for _ in $(seq "$RUNS"); do
        for name in kvs valkey; do
            redis_port=${port[$name]} cost $name "${pid[$name]}" $requests run_redis $name '' $requests -r "$keys" -c 16 -P 64 "${@:2}"
        done
    done
    cost_row "$1" kvs valkey
}

servers_start plain
keys_add "a key"
pipelines GET get $key
pipelines "SET of an existing key" set $key $value
stop "$kvs_pid"
stop "$redis_pid"

servers_start expiring
keys_add "a key with a TTL" 86400
pipelines "SET EX of an existing key" set $key $value ex 86400
