#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# A Redis database with slots: what its partitions cost and gain on one server, how much six servers hold, and writes
# with three replicas beside a cluster of Valkey. An argument chooses one of server, capacity and replicated.
set -euo pipefail
# shellcheck source=tests/bench/cluster_lib.sh
. "$(dirname "$0")/../cluster_lib.sh"
[ ! -x "$BUILD/valkey/bin/valkey-server" ] || : "${REDIS:=$BUILD/valkey/bin/valkey-server}"
: "${REDIS:=redis-server}"
declare -A port
more=''

port_choose() { read -r "port[$1]" < <(exec "${mortal[@]}" python3 "$source_dir/tests/lib/ports.py" 127.0.0.1 1); }
cli() { redis-cli -h 127.0.0.1 -p "${port[$1]}" "${@:2}"; } # SERVER COMMAND..

node_prepare() {
    [[ $1 != metadata-* ]] || return 0
    port_choose "$1"
    # shellcheck disable=SC2034 # for cluster.sh
    node_set[$1]="--set plugins.transport.resp.listen=127.0.0.1:${port[$1]} --set plugins.procedure.redis={} $more"
}

database() { # NUMBER PARTITIONS
    table_create "{\"name\":\"redis-$1\",\"partitions\":$2,\"slots\":\"$([ "$2" = 1 ] && echo off || echo on)\"}"
}

rates() { row "$1" "$(of "$2" 1)/s" "$(of "$3" 1)/s" "$(over "$2" "$3" 1)"; } # WHAT NAME OTHER

runs() { node_get standalone-1 /metrics | awk '/^kvs_requests_total.*procedures.run/ { n += $2 } END { print n + 0 }'; }

server() {
    local script='local n = 0 for i = 1, 20000 do n = n + i % 7 end return n' before count=$((DURATION * 320000))
    cluster_standalone
    redis_port=${port[standalone-1]}
    for n in 1 2 8; do
        database $n $n
        run_redis filling set 300000 --dbnum $n -P 64
    done
    for _ in $(seq "$RUNS"); do
        for n in 1 8; do
            run_redis "get$n" get "$count" --dbnum $n -c 16 -P 64
            before=$(runs)
            run_redis "set$n" set "$count" --dbnum $n -c 16 -P 64
            printf '%s\n' "$(ratio $((64 * ($(runs) - before))) "$count")" >>"$work/requests$n.runs"
        done
        for n in 1 2; do run_redis "script$n" '' $((DURATION * n * 8000)) --dbnum $n -c 50 eval "$script" 1 key:__rand_int__; done
    done
    rates "GET, pipelines of 64 on 16 connections, 8 partitions compared with one" get8 get1
    rates "SET, the same" set8 set1
    row "requests for a pipeline of 64 SETs, 8 partitions compared with one" "$(of requests8 1)" "$(of requests1 1)" ''
    rates "scripts that compute, 50 connections, 2 partitions compared with one" script2 script1
}

# Values of 1,000 bytes are added until the first is refused, which ends redis-benchmark.
keys_held() { # PARTITIONS
    more='--set plugins.service.storage.memory_limit=64MiB'
    cluster_start 1 6
    database 0 "$1"
    wait_isr redis-0 3
    redis-benchmark -h 127.0.0.1 -p "${port[storage-1]}" -t set -d 1000 -r 1000000000 -n 1000000 -c 1 -P 64 -q >"$work/said" 2>&1 || true
    grep -q OOM "$work/said" || fail "the servers were not filled: $(tail -n 1 "$work/said")"
    cli storage-1 dbsize
}

capacity() {
    local many one
    many=$(bash "$0" keys_held 16) one=$(bash "$0" keys_held 1)
    row "keys that six servers hold with three replicas, 16 partitions compared with one" "$many" "$one" "$(ratio "$many" "$one")"
}

has_replicas() { [ "$(cli valkey-1 info replication | grep -c state=online)" = 2 ] && cli valkey-1 cluster info | grep -q state:ok; }
follows() { [ "$(cli "$1" cluster replicate "$(cli valkey-1 cluster myid)")" = OK ]; }

# One shard, so that no client is redirected and all writes share a sync.
valkey_begin() {
    for name in valkey-1 valkey-2 valkey-3; do
        port_choose $name
        port_choose $name-bus
        mkdir -p "$work/$name"
        "${mortal[@]}" "$REDIS" --bind 127.0.0.1 --port "${port[$name]}" --cluster-port "${port[$name-bus]}" --dir "$work/$name" --save '' \
            --cluster-enabled yes --appendonly yes --appendfsync always --auto-aof-rewrite-percentage 0 --repl-diskless-sync-delay 0 >"$work/$name.log" 2>&1 &
        node_pid[$name]=$!
        wait_for 30 $name grep -q 'Ready to accept' "$work/$name.log"
        cli $name cluster meet 127.0.0.1 "${port[valkey-1]}" "${port[valkey-1-bus]}" >"$work/said"
    done
    cli valkey-1 cluster addslotsrange 0 16383 >"$work/said"
    for name in valkey-2 valkey-3; do wait_for 30 "$name to follow" follows $name; done
    wait_for 60 "the replicas" has_replicas
}

replicated() {
    local faster=waitaof
    valkey_begin
    if [ -z "$(cli valkey-1 command info waitaof)" ]; then
        note "$REDIS has no WAITAOF: leaving out the row for three replicas"
        return
    fi
    cluster_start 1 3
    database 0 3
    wait_isr redis-0 3
    for _ in $(seq "$RUNS"); do
        run_load slots -e "$(for name in $(names_of storage); do echo "127.0.0.1:${port[$name]}"; done | comma)" -o set -c 50
        for way in waitaof piped; do run_load $way -p "${port[valkey-1]}" -o $way -c 50; done
    done
    [ "$(of waitaof 1)" -ge "$(of piped 1)" ] || faster=piped
    rates "SET with three replicas and three partitions, compared with a cluster with two replicas and WAITAOF, 50 connections" slots $faster
}

if [ $# -gt 0 ]; then
    "$@"
else # each has servers of its own
    for part in server capacity replicated; do bash "$0" $part; done
fi
