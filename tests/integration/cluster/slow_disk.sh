#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Three servers with metadata and storage. While idle, they add nothing to the consensus log. Then the disk of the
# quorum's leader gets slow: it hands over, is sidelined and named, and returns when the disk is well.
#
#   slow_disk.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
KVS_NET=plain
# shellcheck source=tests/lib/cluster.sh
. "$source_dir/tests/lib/cluster.sh"
storage_set=(--set node.threads=1)
node_prepare() { node_faults "$1"; }

put() { node_get "$1" "/v1/tables/t/items/k$RANDOM" -X PUT -d v -o /dev/null --max-time 5; } # NAME
last_index() { node_get standalone-1 /v1/quorum | jq .last_index; }

# Each of these reads needs a barrier, and so does every lease meanwhile.
log_stands_still() {
    local before
    before=$(last_index)
    for _ in {1..10}; do
        ask metadata /v1/cluster >/dev/null || return 1
        sleep 0.1
    done
    [ "$(last_index)" = "$before" ]
}

is_sidelined() {
    put "$well" || true
    node_get "$well" /v1/cluster | jq -e "any(.reasons[]; .subject == \"$slow\" and .code == \"slow_disk\")" >/dev/null &&
        node_get "$well" /v1/metadata | jq -e "all(.partitions[]; all(.isr[]; . != \"$slow\"))" >/dev/null
}

has_handed_over() {
    node_get "$well" /v1/tables/t -X PATCH -H 'Content-Type: application/json' -d '{"max_items": 0}' -o /dev/null \
        --max-time 5 || true
    node_get "$well" /v1/quorum | jq -e ".leader != null and .leader != \"$slow\"" >/dev/null
}

reports_sync_time() { node_get "$well" "/v1/nodes/$slow" | jq -e '.sync_ms > 500 and .sidelined.slow_disk' >/dev/null; }

cluster_joined 3
table_create '{"name":"t","partitions":6,"replication_factor":3}'
wait_isr t 3
wait_healthy
wait_for 60 "an idle cluster to add no entries" log_stands_still

wait_quorum
slow=$(quorum_leader)
well=$(names_of standalone | grep -vx "$slow" | sed -n 1p)
wait_for 60 "a write" node_get "$well" /v1/tables/t/items/kept -X PUT -d v -o /dev/null
node_fault "$slow" delay=1500
wait_for 90 "the quorum to get another leader" has_handed_over
wait_for 90 "$slow to be sidelined" is_sidelined
wait_for 60 "the time of its syncs" reports_sync_time
wait_for 60 "a read" node_get "$well" /v1/tables/t/items/kept -o /dev/null
wait_for 60 "a write without it" put "$well"

node_fault "$slow"
wait_healthy 120 # with no writes: the server finds out by itself
wait_isr t 3
echo "slow_disk: as expected"
