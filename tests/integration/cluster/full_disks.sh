#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Every disk is full: writes are refused, reads work, and the servers stay in the cluster instead of handing their
# partitions to each other.
#
#   full_disks.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
KVS_NET=plain
# shellcheck source=tests/lib/cluster.sh
. "$source_dir/tests/lib/cluster.sh"
metadata_set=(--set plugins.service.metadata.session_timeout=10m)
node_prepare() { [[ $1 != storage-* ]] || node_faults "$1"; }

put() { node_get storage-1 "/v1/tables/t/items/$1" -X PUT -d v -o /dev/null --max-time 2; }
registrations() { cat "$work"/storage-*/log | grep -c event=registered; }

cluster_start 1 3
table_create '{"name":"t","partitions":3,"replication_factor":3,"min_in_sync_replicas":2}'
wait_isr t 3
wait_for 60 "a write" put kept
for n in $(seq 20); do
    wait_for 60 "a write" put "session-$n?ttl=8s"
done
for name in $(names_of storage); do
    node_fault "$name" write=full
done
until=$((SECONDS + 8))
while [ $SECONDS -lt $until ]; do
    ! put "k$RANDOM" || fail "a write on full disks"
    sleep 0.05
done
# A server whose followers had records that its own disk refused hands over once.
[ "$(registrations)" -le 9 ] || fail "the servers have registered $(registrations) times"
wait_for 60 "a read on full disks" node_get storage-1 /v1/tables/t/items/kept -o /dev/null
wait_for 30 "a count on full disks, of items that have partly expired" says '.count == 1 and .next == null' storage '/v1/tables/t/items?count=true'
for name in $(names_of storage); do
    node_fault "$name"
done
wait_for 60 "a write when there is room again" put again
wait_isr t 3
echo "full_disks: as expected"
