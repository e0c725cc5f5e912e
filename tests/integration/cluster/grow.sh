#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# A standalone server grows to three servers, then to four and back, under load, and a server is killed at each step.
# The history must be linearizable, and a version and a cursor from the beginning stay valid.
#
#   grow.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
KVS_NET=plain
# shellcheck source=tests/lib/cluster.sh
. "$source_dir/tests/lib/cluster.sh"

ctl() {
    HOME=$work "$build_dir/bin/kvsctl" -o table "$@" \
        --endpoint "$(node_url standalone-1),$(node_url standalone-2),$(node_url standalone-3)"
}

prints() { # TEXT ARGUMENTS OF kvsctl
    [[ $(ctl "${@:2}" 2>&1) = *"$1"* ]]
}

quorum_is() { # ROLES, sorted
    says "[.members[].role] | sort | join(\" \") == \"$1\"" metadata /v1/quorum
}

crash() { # NAME
    node_kill "$1"
    node_start "$1"
    wait_ready "$1"
}

no_job_runs() {
    says '.jobs_running == 0 and .status == "healthy"' metadata /v1/cluster
}

first_server_must_listen() {
    node_start standalone-2
    wait_for 60 "the advice to listen" node_explains standalone-2 'of its consensus plugin, and reload it'
    mkdir "$work/etc/conf.d"
    echo "plugins: {consensus: {raft: {listen: '$(node_address standalone-1):9310'}}}" >"$work/etc/conf.d/raft.yaml"
    node_signal standalone-1 HUP
    wait_ready standalone-2
    wait_for 60 "one voter of two servers" quorum_is 'standby voter'
    wait_for 60 "the log to take its warning back" grep -q event=joined "$work/standalone-2/log"
    crash standalone-2
}

mistakes_are_named() {
    node_set[standalone-5]='--set node.id=standalone-2'
    node_start standalone-5
    wait_for 60 "the id to be refused" node_explains standalone-5 'choose another node.id'
    node_kill standalone-5
    node_wipe standalone-5
    echo not-the-secret-of-this-cluster >"$work/wrong"
    node_set[standalone-5]="--set plugins.consensus.raft.join=false"
    node_start standalone-5
    wait_for 60 "the directory to be refused" node_explains standalone-5 'belongs to another cluster'
    node_kill standalone-5
    node_wipe standalone-5
    node_set[standalone-5]="--set node.access.cluster_secret_file=$work/wrong"
    node_start standalone-5
    wait_for 60 "the secret to be refused" node_explains standalone-5 'cluster_secret_file'
    node_kill standalone-5
}

to_three() {
    prints 'add servers first' tables change t --replication-factor 3 || fail "three replicas on two servers"
    node_start standalone-3
    wait_for 60 "three voters" quorum_is 'voter voter voter'
    wait_healthy
    wait_for 60 "the next step" prints ' tables change t --replication-factor 3' cluster status
    ctl tables change t --replication-factor 3 --no-wait
    crash standalone-3
    wait_for 90 "three replicas" no_job_runs
    wait_for 60 "min ISR to rise" says '.min_in_sync_replicas == 2' metadata /v1/tables/t
}

to_four() {
    node_set[standalone-4]='--set plugins.service.storage.memory_limit=1KiB'
    node_start standalone-4
    wait_ready standalone-4
    wait_for 60 "its limit" says '.memory_limit_bytes == 1024' metadata /v1/nodes/standalone-4
    prints 'copy 0 replicas' nodes balance --dry-run || fail "a balance beyond the memory limit"
    prints memory_limit tables change t --replication-factor 4 || fail "replicas beyond the memory limit"
    node_set[standalone-4]=''
    node_restart standalone-4
    wait_for 60 "the advice to balance" says '.suggestions[0].command == "kvsctl nodes balance"' metadata /v1/cluster
    prints '0 -> 3' nodes balance --dry-run || fail "the preview: $(ctl nodes balance --dry-run)"
    ctl nodes balance --no-wait
    crash standalone-1
    wait_for 90 "the end of the job" no_job_runs
    ctl nodes drain standalone-4
    prints 'standalone-4 was left out' nodes balance || fail "a balance without a drained server"
    ctl nodes undrain standalone-4
    ctl nodes balance
    says 'all(.nodes[]; .holds == 3)' metadata /v1/nodes || fail "uneven: $(ctl nodes)"
    wait_for 60 "a fourth server that does not vote" quorum_is 'standby voter voter voter'
}

back_to_three() {
    ctl nodes remove standalone-4 --no-wait
    crash standalone-2
    wait_for 90 "the removal" no_job_runs
    node_kill standalone-4
    wait_for 60 "the advice about the quorum" prints ' quorum remove standalone-4' cluster status
    ctl quorum remove standalone-4
    wait_healthy
    node_start standalone-4 # it has missed its removal
    wait_for 60 "it to look for its cluster" node_explains standalone-4 'no leader'
    load_wait 100
    quorum_is 'voter voter voter' || fail "the removed server is back"
    node_kill standalone-4
}

mkdir "$work/etc"
cp "$standalone_config" "$work/etc"
standalone_config=$work/etc/standalone.yaml storage_set=(--set node.threads=1)
cluster_standalone
first_server=standalone-1
for n in 2 3 4 5; do node_add "standalone-$n"; done
table_create '{"name":"t","partitions":4,"replication_factor":1}'
tag=$(ask storage /v1/tables/t/items/old -X PUT -d first -o /dev/null -w '%header{etag}')
cursor=$(ask storage '/v1/tables/t/changes?prefix=old' | jq -r .next)
load_start -c 4
first_server_must_listen
mistakes_are_named
to_three
load_wait 100
to_four
load_wait 100
back_to_three
load_end
! grep 'event=peer_.*localhost:0' "$work"/standalone-*/log || fail "the log names a false address"
ask storage /v1/tables/t/items/old -X PUT -d second -H "If-Match: $tag" || fail "the version has changed"
says '.changes[0].value == "second"' storage "/v1/tables/t/changes?prefix=old&wait=30s&after=$cursor" ||
    fail "the cursor has not survived"
