#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Latency of durable PUTs with three replicas, compared with three members of etcd, and strong GETs, compared with a
# single server; run_replicas.sh has the rates. All servers run all the time, but only one system is used at a time.
set -euo pipefail
# shellcheck source=tests/bench/cluster_lib.sh
. "$(dirname "$0")/cluster_lib.sh"

items=${ITEMS:-100000}

cluster_start 3 3
table_begin many 8
table_begin one 1
for table in many one; do
    cluster_fill $table "$items"
done
cluster_nodes standalone-1
alone=$(node_address standalone-1):9200
node_get standalone-1 /v1/tables -H 'Content-Type: application/json' -d '{"name":"one","partitions":1}' \
    -o "$work/created"
"$load" -e "$alone" -o fill -u /v1/tables/one/batch -k "$items" -c 8 -b 200 >"$work/fill"
etcd_begin
etcd_version=$("$ETCD" --version | awk '{ print $NF; exit }')

asking one
for _ in $(seq "$RUNS"); do
    run_library put -e "$(node_url storage-1)" -t many -o put -k "$items"
    run_etcd etcd -c 64 -k "$items"
    run_etcd etcd_shared -c 3 -m 22 -k "$items"
    run_library put_1 -e "$(node_url storage-1)" -t many -o put -c 1 -k "$items"
    run_etcd etcd_1 -c 1 -k "$items"
    run_load get "${ask[@]}" -o get -k "$items"
    run_load get_alone -e "$alone" -o get -u '/v1/tables/one/items/k{}' -k "$items"
done

# rate WHAT NAME OTHER; latency WHAT NAME OTHER FIELD
rate() { row "$1" "$(of "$2" 1)/s" "$(of "$3" 1)/s" "$(over "$2" "$3" 1)"; }
latency() { row "$1" "$(of "$2" "$4") us" "$(of "$3" "$4") us" "$(over "$2" "$3" "$4")"; }
what="PUT, three replicas"
latency "$what, 64 at once, p50 compared with etcd $etcd_version over gRPC" put etcd 2
latency "$what, the same, p99" put etcd 3
rate "$what, compared with etcd over gRPC, 66 calls on three connections" put etcd_shared
latency "$what, one client, p50 compared with etcd over gRPC" put_1 etcd_1 2
rate "GET, strong, of a leader compared with one server alone" get get_alone
