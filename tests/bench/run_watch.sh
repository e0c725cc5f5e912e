#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Following changes: the delay until a client is notified, compared with etcd's gateway; the cost of waiting
# clients; how fast a client catches up.
set -euo pipefail
# shellcheck source=tests/bench/bench_lib.sh
. "$(dirname "$0")/bench_lib.sh"
: "${WAITING:=8000}"
watch() { /usr/bin/python3 "$(dirname "$0")/programs/watch.py" "$@"; }

ulimit -n "$(ulimit -Hn)"
start_kvsd kvs --set plugins.persistence.wal.snapshot_interval=24h
create_table t '"partitions":8'
start_etcd
for _ in $(seq "$RUNS"); do
    watch latency "$kvs_port" 2000 >>"$work/event.runs"
    watch etcd-latency "$etcd_port" 2000 >>"$work/etcd.runs"
    run_load put1 -p "$kvs_port" -o put -c 1 -u '/v1/tables/t/items/k{}'
done
row "put to event, p50, compared with etcd's HTTP gateway" "$(of event 1) us" "$(of etcd 1) us" "$(over event etcd 1)"
row "put to event, p50, compared with the put alone" "$(of event 1) us" "$(of put1 2) us" \
    "$(ratio "$(of event 1)" "$(of put1 2)")"
row "memory of a waiting client, 1,000 of them" "$(watch waiting "$kvs_port" 1000 "$kvs_pid") bytes" "" ""
row "1,000 clients wait for one key: until the last one is notified" "$(watch one-key "$kvs_port" 1000 | awk '{ print $2 }') ms" "" ""

for _ in $(seq "$RUNS"); do
    run_load alone -p "$kvs_port" -o put -u '/v1/tables/t/items/k{}'
    coproc HOLD { watch hold "$kvs_port" "$WAITING"; }
    read -r _ <&"${HOLD[0]}"
    run_load beside -p "$kvs_port" -o put -u '/v1/tables/t/items/k{}'
    holder=$HOLD_PID
    eval "exec ${HOLD[1]}>&-"
    wait "$holder"
done
row "PUT with $WAITING clients that wait for other keys, compared with none" "$(of beside 1)/s" "$(of alone 1)/s" \
    "$(over beside alone 1)"

cursor=$(curl -sf "http://127.0.0.1:$kvs_port/v1/tables/t/changes" | jq -r .next)
fill t 1000000
row "catching up with 1 M changes" "$(watch catch-up "$kvs_port" "$cursor" | awk '{ print $1 }')/s" "" ""
for _ in $(seq "$RUNS"); do
    run_load quiet -p "$kvs_port" -o put -u '/v1/tables/t/items/k{}'
    /usr/bin/python3 "$(dirname "$0")/programs/watch.py" catch-up-again "$kvs_port" "$cursor" 200000 &
    reader=$!
    run_load read -p "$kvs_port" -o put -u '/v1/tables/t/items/k{}'
    kill "$reader"
    wait "$reader" || true
done
row "PUT while one client catches up with 200,000 changes/s, p99, compared with none" "$(of read 3) us" "$(of quiet 3) us" "$(over read quiet 3)"
