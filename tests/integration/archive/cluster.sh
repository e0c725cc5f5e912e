#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The archive of a cluster under load has no gap although a storage server and the metadata leader are killed. With a
# folder, all three metadata servers write it at the same time. After the loss of all servers, a new one gets the items
# of the moment before a mistaken deletion.
#
#   cluster.sh SOURCE_DIR BUILD_DIR [s3://BUCKET/PREFIX]       for S3, the environment has the rest
set -euo pipefail
# shellcheck disable=SC2034 # for cluster.sh
source_dir=$1 build_dir=$2 KVS_NET=plain
# shellcheck source=tests/lib/cluster.sh
. "$source_dir/tests/lib/cluster.sh"
archive=${3:-$work/archive}
export PATH=$build_dir/bin:$PATH HOME=$work TMPDIR=$work
unset XDG_CONFIG_HOME KVS_CONTEXT KVS_TOKEN

run() { "$@" >"$work/said" 2>&1 </dev/null || fail "$* exited with $?: $(cat "$work/said")"; }
now() { date +%s%3N; }
items() { kvsctl export "$1" 2>/dev/null | jq -cS 'del(.version)'; }
archived() {
    wait_for 60 "the archive" says "any(.archives[].tables[]; .until > $(now))" metadata /v1/cluster/archives
}

# shellcheck disable=SC2034 # for cluster.sh
metadata_set=(--set "plugins.service.backup={to: '$archive', every: 2s, changes_every: 200ms}")
cluster_start 3 3
table_create '{"name":"t","partitions":6,"replication_factor":3,"indexes":[{"name":"n","type":"number","path":"/n"}]}'
wait_isr t 3
load_start -c 4 -I -m put=60,cas=15,del=10,batch=15
load_wait 300
archived
KVS_ENDPOINTS=$(node_url "$(partition_leader t 0)") kvsctl archive status >"$work/said" || [ $? = 8 ] ||
    fail "a storage server does not lead to the status"
node_kill "$(partition_leader t 0)"
load_wait 300
wait_quorum
killed=$(quorum_leader)
node_kill "$killed"
wait_for 60 "another metadata leader" says ".leader != null and .leader != \"$killed\"" metadata /v1/quorum
load_wait 300
load_stop

KVS_ENDPOINTS=$(node_url "$(quorum_leader)")
export KVS_ENDPOINTS
items t >"$work/before"
[ -s "$work/before" ] || fail "the table is empty"
moment=$(now)
sleep 0.01
run kvsctl items delete t "$(head -n 1 "$work/before" | jq -r .key)" \
    --partition-key "$(head -n 1 "$work/before" | jq -r .partition_key)"
archived
for name in "${nodes[@]}"; do
    ! node_runs "$name" || node_kill "$name"
done

cluster_standalone
KVS_ENDPOINTS=$(node_url standalone-1)
run kvsctl archive status "$archive"
[ "$(wc -l <"$work/said")" = 1 ] || fail "the archive has a gap: $(cat "$work/said")"
run kvsctl restore "$archive" --at "$moment" --replication-factor 1
items t | cmp - "$work/before" || fail "the restored table differs"
run kvsctl restore "$archive" t=latest --replication-factor 1
items latest | cmp - <(tail -n +2 "$work/before") || fail "the latest moment differs"
echo "cluster: as expected"
