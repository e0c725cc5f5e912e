#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# A server that cannot join says why, and joins without a restart once the reason is gone: nothing listens at its
# address to join, or the quorum is full.
#
#   joins.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
KVS_NET=plain
# shellcheck source=tests/lib/cluster.sh
. "$source_dir/tests/lib/cluster.sh"
storage_set=(--set node.threads=1)

members_are() { says ".members | length == $1" metadata /v1/quorum; }

first_server=standalone-1
net_up
node_add standalone-1
node_add standalone-2
node_start standalone-2
wait_for 60 "the address to be named" node_explains standalone-2 \
    "cannot join $(node_url standalone-1): it does not respond: check the address"
node_start standalone-1
wait_ready standalone-2

cluster_nodes standalone-{3..9}
wait_for 60 "nine members" members_are 9
node_add standalone-10
node_start standalone-10
wait_for 60 "the limit to be named" node_explains standalone-10 'add further servers as storage servers'
wait_for 60 "a cluster without the tenth" says '.nodes | length == 9' metadata /v1/nodes

has_left() { # NAME
    ask metadata "/v1/quorum/members/$1" -X DELETE >/dev/null || true
    says "all(.members[]; .id != \"$1\")" metadata /v1/quorum
}

standby=$(ask metadata /v1/quorum | jq -r '[.members[] | select(.role == "standby")][-1].id')
node_stop "$standby"
wait_for 60 "$standby to be removed" has_left "$standby"
wait_ready standalone-10
wait_for 60 "nine members again" members_are 9
echo "joins: as expected"
