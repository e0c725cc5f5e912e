#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Durable PUTs with three replicas. 64 at once are compared with three members of etcd: the client library with gRPC,
# and a single address with the HTTP gateway. One at a time is compared with the bare disk and network. At the end, a
# new cluster runs to count the instructions of its three storage servers together.
set -euo pipefail
# shellcheck source=tests/bench/cluster_lib.sh
. "$(dirname "$0")/cluster_lib.sh"

storage_set=()
cluster_start 3 3
table_begin t 8
cluster_fill t 100000
etcd_begin
library=(-e "$(node_url storage-1)" -o put)
one_address=(-e "$(node_address storage-1):9201" -o put -u '/v1/tables/t/items/k{}')
for _ in $(seq "$RUNS"); do
    run_library library "${library[@]}"
    run_etcd etcd -c 64
    run_load one_address "${one_address[@]}"
    run_load gateway -e "${etcd_servers%%,*}" -o etcd
    run_library lone "${library[@]}" -c 1
    "$BUILD/tests/disk_and_wire" "$work" "$DURATION" >>"$work/floor.runs"
    "$BUILD/tests/disk_and_wire" "$work" "$DURATION" push >>"$work/push.runs"
done

note "counting instructions"
cluster_end
metadata_set+=(--set plugins.service.metadata.session_timeout=60s)
storage_set+=(--set plugins.persistence.wal.snapshot_interval=24h)
for name in $(names_of storage); do
    node_wrap[$name]=${callgrind[*]}
done
for name in "${nodes[@]}"; do
    node_start "$name"
done
for name in "${nodes[@]}"; do
    wait_ready "$name"
done
table_begin t 8
cluster_fill t 100000
# Servers are so slow now that their heartbeats would count for much.
node_get metadata-1 /v1/configuration -X PATCH -H 'Content-Type: application/json' -o "$work/set" \
    -d '{"heartbeat_interval":"5s","lease":"30s","replica_lag_time_max":"90s"}'
servers=$(for name in $(names_of storage); do echo "${node_pid[$name]}"; done)
count library "$servers" 6000 "$BUILD/tests/load_client" "${library[@]}" -n 6000
count one_address "$servers" 2000 "$load" "${one_address[@]}" -n 2000 -s 600
count lone "$servers" 500 "$BUILD/tests/load_client" "${library[@]}" -c 1 -n 500

what="PUT, three replicas"
versus "$what, client library, compared with etcd $("$ETCD" --version | awk '{ print $NF; exit }'), 64 connections" \
    library etcd
versus "$what, through one address, compared with etcd's HTTP gateway" one_address gateway
versus "$what, one client, p50 compared with a round trip and two overlapped syncs" lone floor 2
versus "the same, compared with three processes that only push, sync and respond" lone push 2
