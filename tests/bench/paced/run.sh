#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Latency under a steady load (programs/load_paced.c), beside Valkey with `appendfsync always`: on one server, and then
# on the leader of three.
set -euo pipefail
: "${RUNS:=3}" "${DURATION:=2}" "${ITEMS:=500000}"
# shellcheck source=tests/bench/bench_lib.sh
. "$(dirname "$0")/../bench_lib.sh"

expiring=200000
lead_ms=3000 # time to write the keys that expire, and for the other server to finish its last turn
durable=(--save '' --appendonly yes --appendfsync always --auto-aof-rewrite-percentage 0 --repl-diskless-sync-delay 0)
declare -A port

pipe() { redis-cli -h 127.0.0.1 -p "${port[$1]}" --pipe >"$work/said" || fail "$1: $(tail -n 2 "$work/said")"; }
now_ms() { date +%s%3N; }

expiry_prepare() { # SERVER: returns shortly before the keys expire
    local at=$(($(now_ms) + lead_ms)) left
    seq -f "set e:%.0f x pxat $at" $expiring | pipe "$1"
    left=$((at - 200 - $(now_ms)))
    if [ $left -gt 0 ]; then sleep "${left}e-3"; else note "$1: the keys were written too slowly to expire together"; fi
}

turn() { # SERVER LOAD RATE PERCENT_OF_WRITES
    [ "$2" != expiry ] || expiry_prepare "$1"
    "$BUILD/tests/load_paced" "${port[$1]}" "$3" "$4" "$ITEMS" "$DURATION" >"$work/lines"
    head -n 1 "$work/lines" >>"$work/$1_$2_GET.runs"
    tail -n 1 "$work/lines" >>"$work/$1_$2_SET.runs"
}

rows() { # WHAT LOAD COMMAND..
    local command field cells
    for command in "${@:3}"; do
        cells=''
        for field in 2 3; do
            cells+=" $(of "kvs_$2_$command" $field) us | $(of "peer_$2_$command" $field) us |"
            cells+=" $(over {kvs,peer}"_$2_$command" $field) |"
        done
        echo "| $1 | $command |$cells"
    done
}

compare() { # SERVERS RATE
    local -A writes=([reads]=0 [mixed]=20 [expiry]=20)
    local name what
    for name in kvs peer; do "$load" -o resp -k "$ITEMS" | pipe $name; done
    for what in reads mixed expiry; do
        for _ in $(seq "$RUNS"); do
            for name in kvs peer; do turn $name $what "$2" "${writes[$what]}"; done
        done
    done
    rows "$1 | reads alone" reads GET
    rows "$1 | 20 % writes" mixed GET SET
    rows "$1 | the same during mass expiry" expiry GET SET
}

one() {
    port[kvs]=$(free_port)
    start_kvsd kvs --set "plugins.transport.resp.listen=127.0.0.1:${port[kvs]}" --set 'plugins.procedure.redis={}'
    compare one 10000
}

has_replicas() { [ "$(redis-cli -h 127.0.0.1 -p "${port[peer]}" info replication | grep -c state=online)" = 2 ]; }

three() {
    port[kvs]=$LEADER_PORT
    for name in replica-1 replica-2; do start_redis $name "${durable[@]}" --replicaof 127.0.0.1 "${port[peer]}"; done
    wait_for 60 "$redis_pid" "$work/peer.log" has_replicas
    compare three 5000
}

if [ $# -gt 0 ]; then
    start_redis peer "${durable[@]}"
    port[peer]=$redis_port
    "$1"
else # each has servers of its own
    echo "| servers | load | command | p50 | $redis | ratio | p99 | $redis | ratio |"
    echo "|---|---|---|---|---|---|---|---|---|"
    bash "$0" one
    TMPDIR=$work bash tests/integration/redis/cluster.sh "$PWD" "$(realpath "$BUILD")" bash "$0" three
fi
