#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# No server is special. The first one of a cluster returns with an empty disk: it founds no second cluster, and its
# advice works, also for a table that had no other replica. The leader of the quorum can be removed like any other
# member, and kvsctl then finds the next one.
#
#   returns.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
KVS_NET=plain
# shellcheck source=tests/lib/cluster.sh
. "$source_dir/tests/lib/cluster.sh"
storage_set=(--set node.threads=1)

has_left() { # NAME VIA
    node_get "$2" "/v1/quorum/members/$1" -X DELETE >/dev/null || true
    node_get "$2" /v1/quorum | jq -e "all(.members[]; .id != \"$1\")" >/dev/null
}

prints() { # TEXT VIA ARGUMENTS OF kvsctl
    [[ $(HOME=$work "$build_dir/bin/kvsctl" "${@:3}" --endpoint "$(node_url "$2")" 2>&1) = *"$1"* ]]
}

is_recovered() {
    prints '' standalone-2 partitions recover single --accept-data-loss
    says 'all(.partitions[]; .leader != null)' metadata /v1/tables/single/partitions
}

three_vote() { node_get standalone-2 /v1/quorum | jq -e '[.members[] | select(.role == "voter")] | length == 3' >/dev/null; }

first_server=standalone-1
cluster_nodes standalone-{1..3}
wait_for 60 "three voters" three_vote
table_create '{"name":"t","partitions":2,"replication_factor":3}'
table_create '{"name":"single","partitions":3,"replication_factor":1}'
wait_isr t 3
wait_for 60 "a write" node_get standalone-1 /v1/tables/t/items/kept -X PUT -d v -o /dev/null

node_kill standalone-1
node_wipe standalone-1
node_start standalone-1
wait_for 60 "the advice" node_explains standalone-1 'kvsctl quorum remove standalone-1'
wait_for 60 "the next step" prints 'and let it join' standalone-1 cluster status --timeout 2s

node_stop standalone-1
node_wipe standalone-1
wait_for 60 "standalone-1 to be removed" has_left standalone-1 standalone-2
first_server=standalone-2
node_start standalone-1
wait_ready standalone-1
wait_for 60 "three voters again" three_vote
wait_isr t 3
wait_for 60 "the item" node_get standalone-1 /v1/tables/t/items/kept -o /dev/null
wait_for 60 "the advice to recover" prints 'kvsctl partitions recover single' standalone-2 cluster status
wait_for 60 "the question" prints '--accept-data-loss' standalone-2 partitions recover single
wait_for 60 "the recovery" is_recovered

wait_quorum
leader=$(quorum_leader)
wait_for 60 "the leader to be removed" has_left "$leader" "$(names_of standalone | grep -vx "$leader" | sed -n 1p)"
wait_for 60 "the status from the next leader" prints '"reasons"' "$leader" cluster status
echo "returns: as expected"
