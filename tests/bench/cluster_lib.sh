# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2034,SC2154
#
# Shared by the benchmarks of a cluster: starts servers on loopback with tests/lib/cluster.sh (no snapshots) and
# three members of etcd, and chooses the servers that the load generator uses.

: "${BUILD:=$PWD/build}"
source_dir=$(dirname "${BASH_SOURCE[0]}")/../.. build_dir=$BUILD
export TMPDIR=${KVS_BENCH_DIR:-/var/tmp} KVS_NET=plain
# shellcheck source=tests/lib/cluster.sh
. "$source_dir/tests/lib/cluster.sh"
# shellcheck source=tests/bench/measure.sh
. "$source_dir/tests/bench/measure.sh"
metadata_set=()
storage_set=(--set plugins.persistence.wal.snapshot_interval=24h)

# cluster_begin [rest|grpc]: three metadata and three storage servers, which replicate with this transport
cluster_begin() {
    KVS_TRANSPORT=${1:-rest}
    cluster_start 3 3
}

# cluster_end: stops them and deletes their data
cluster_end() {
    local name
    for name in $(names_of storage) $(names_of metadata); do
        ! node_runs "$name" || node_kill "$name"
        rm -rf "${work:?}/$name/data"
    done
}

# table_begin NAME PARTITIONS: creates a table with three replicas, of which two must be in sync, and waits for all
table_begin() {
    table_create "{\"name\":\"$1\",\"partitions\":$2,\"replication_factor\":3,\"min_in_sync_replicas\":2,\"acks\":\"all\"}"
    wait_isr "$1" 3
}

# asking TABLE: sets ask=(..), the options for load to send requests to the leaders of this table
asking() {
    local servers seed
    servers=$(for name in $(names_of storage); do echo "$(node_address "$name"):9201"; done | comma)
    seed=$(ask metadata /v1/metadata |
        jq -r --arg t "$1" '.tables[] | select(.name == $t) | "\(.partitions):\(.hash.seed)"')
    ask=(-e "$servers" -P "$seed" -u "/v1/tables/$1/items/k{}")
}

# cluster_fill TABLE ITEMS
cluster_fill() {
    note "filling $1 with $2 items"
    "$load" -e "$(node_address storage-1):9201" -o fill -u "/v1/tables/$1/batch" -k "$2" -c 8 -b 200 \
        >"$work/fill"
    [ "$(awk '{ print $NF }' "$work/fill")" = 0 ] || fail "$1 cannot be filled"
}

# etcd_begin: starts three members of $ETCD. etcd_servers contains their addresses for gRPC and the HTTP gateway.
# They are stopped with the nodes.
: "${ETCD:=etcd}"
etcd_begin() {
    local i members='' at
    for i in 1 2 3; do
        members+="${members:+,}e$i=http://$subnet.$((i + 200)):2380"
    done
    for i in 1 2 3; do
        at=http://$subnet.$((i + 200))
        "${mortal[@]}" "$ETCD" --name "e$i" --data-dir "$work/etcd-$i" --logger zap \
            --listen-client-urls "$at:2379" --advertise-client-urls "$at:2379" \
            --listen-peer-urls "$at:2380" --initial-advertise-peer-urls "$at:2380" \
            --initial-cluster "$members" >"$work/etcd-$i.log" 2>&1 &
        node_pid[etcd-$i]=$!
    done
    for i in 1 2 3; do
        wait_for 30 "etcd" curl -sfo "$work/health" "http://$subnet.$((i + 200)):2379/health"
    done
    etcd_servers=$subnet.201:2379,$subnet.202:2379,$subnet.203:2379
}

# run_etcd NAME [load_etcd options]
run_etcd() { load=$BUILD/tests/load_etcd run_load "$1" -e "$etcd_servers" "${@:2}"; }
