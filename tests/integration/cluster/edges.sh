#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Reads tell the truth while a cluster is in between: a write is undecided, a client leaves, a replica is alone after a
# restart.
#
#   edges.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
KVS_NET=plain
# shellcheck source=tests/lib/cluster.sh
. "$source_dir/tests/lib/cluster.sh"

status_of() { # NAME PATH [CURL ARGUMENTS]: the body is in $work/body
    curl -s --max-time 100 -o "$work/body" -w '%{http_code}' "${@:3}" "$(node_url "$1")$2"
}

put() { # KEY VALUE
    wait_for 60 "a put of $1" node_get "$leader" "/v1/tables/t/items/$1" -X PUT -d "$2" -o /dev/null
}

waiting_is() { # NAME COUNT
    [ "$(node_get "$1" /metrics | awk '$1 ~ /^kvs_changes_waiting/ { print $2 }')" = "$2" ]
}

forwarded_wait_ends_with_its_client() {
    local client
    curl -s "$(node_url "$follower")/v1/tables/t/items/never?wait=5m" &
    client=$!
    wait_for 60 "the wait at the leader" waiting_is "$leader" 1
    kill "$client"
    wait_for 60 "the end of the wait at the leader" waiting_is "$leader" 0
}

# The old value expires while the new one waits for a replica. The item exists all the time.
list_has_renewed_item() {
    local writer lister tag
    tag=$(node_get "$leader" '/v1/tables/t/items/renewed?ttl=2s' -X PUT -d old -o /dev/null -w '%header{etag}')
    node_pause "$follower"
    node_get "$leader" '/v1/tables/t/items/renewed?ttl=1h' -X PUT -d new -H "If-Match: $tag" -o /dev/null &
    writer=$!
    sleep 2.2
    status_of "$leader" /v1/tables/t/items >"$work/status" &
    lister=$!
    sleep 0.3
    node_continue "$follower"
    wait "$lister"
    wait "$writer" || return 0 # on a busy machine, the item may have expired first
    [ "$(<"$work/status")" != 200 ] ||
        jq -e '.next != null or any(.items[]; .key == "renewed")' "$work/body" >/dev/null ||
        fail "the list lacks an item that never expired: $(<"$work/body")"
}

restarted_replica_does_not_serve_its_snapshot() {
    local name path
    put kept yes
    put deleted yes
    node_get "$leader" /v1/tables/t/items/deleted -X DELETE
    for name in $(names_of storage); do
        node_kill "$name"
    done
    wait_node_state "$leader" fenced 60
    node_start "$follower"
    wait_ready "$follower"
    for path in 'items/kept?read=any' 'items/deleted?read=any&max_lag=1h' 'items?read=any' 'changes?after=start'; do
        [ "$(status_of "$follower" "/v1/tables/t/$path")" = 503 ] || fail "$path: $(<"$work/body")"
    done
}

cluster_start 1 3
table_create '{"name":"t","partitions":1,"replication_factor":3,"min_in_sync_replicas":2}'
leader=$(partition_leader t 0)
follower=$(names_of storage | grep -vm1 "$leader")
put first yes
forwarded_wait_ends_with_its_client
ask metadata /v1/configuration -X PATCH --json '{"session_timeout":"8s"}' >/dev/null
list_has_renewed_item
restarted_replica_does_not_serve_its_snapshot
