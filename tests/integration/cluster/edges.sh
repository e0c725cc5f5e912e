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

configure() { ask metadata /v1/configuration -X PATCH --json "$1" --max-time 100 >/dev/null || fail "cannot set $1"; }
is_past() { [ "$(date +%s%3N)" -gt "$1" ]; }
lists() { [ "$(status_of "$leader" /v1/tables/t/items)" = 200 ]; }

# Renews an item that expires at $deadline, while the follower is paused. Fails if it has expired first.
renew() { # SECONDS
    local tag
    tag=$(node_get "$leader" "/v1/tables/t/items/renewed?ttl=$1s" -X PUT -d old -o /dev/null -w '%header{etag}') ||
        return 1
    deadline=$(($(date +%s%3N) + $1 * 1000))
    node_pause "$follower"
    node_get "$leader" '/v1/tables/t/items/renewed?ttl=1h&acks=leader' -X PUT -d new -H "If-Match: $tag" -o /dev/null &&
        return
    node_continue "$follower"
    return 1
}

# The old value expires while the new one waits for a replica. The item exists all the time.
list_has_renewed_item() {
    local seconds=1 deadline
    wait_isr t 3
    configure '{"session_timeout":"10m","replica_lag_time_max":"10m"}' # the paused replica stays in sync
    wait_isr t 3
    until renew $seconds; do
        [ $((seconds *= 2)) -le 32 ] || fail "the item cannot be renewed"
    done
    wait_for 60 "the deadline of the old value" is_past "$deadline"
    wait_for 60 "a list" lists
    jq -e '.next != null and [.items[].key] == ["first"]' "$work/body" >/dev/null ||
        fail "the page does not end before the undecided item: $(<"$work/body")"
    node_continue "$follower"
    wait_for 60 "the renewed item in the list" says 'any(.items[]; .key == "renewed")' storage /v1/tables/t/items
    configure '{"session_timeout":"8s","replica_lag_time_max":null}'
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
list_has_renewed_item
restarted_replica_does_not_serve_its_snapshot
