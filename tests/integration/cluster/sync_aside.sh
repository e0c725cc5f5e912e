#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# While a sync hangs, a table with `durability: interval` takes writes, and a killed process has lost none of them.
#
#   sync_aside.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
KVS_NET=plain
# shellcheck source=tests/lib/cluster.sh
. "$source_dir/tests/lib/cluster.sh"
storage_set=(--set plugins.persistence.wal.sync_interval=1ms --set plugins.service.metadata.session_timeout=60s)
node_prepare() { node_faults "$1"; }

put() { node_get standalone-1 "/v1/tables/t/items/$1" -X PUT -d "$1" -o /dev/null; }

cluster_standalone
table_create '{"name":"t","durability":"interval"}'
for i in {1..40}; do
    wait_for 30 "the table" put "first$i"
done
node_fault standalone-1 delay=600000
for i in {1..20}; do
    put "k$i" || fail "write $i waits for the disk"
done
node_kill standalone-1
node_fault standalone-1
node_start standalone-1
wait_ready standalone-1
for i in {1..20}; do
    [ "$(node_get standalone-1 "/v1/tables/t/items/k$i")" = "k$i" ] || fail "write $i is lost"
done
echo "sync_aside: as expected"
