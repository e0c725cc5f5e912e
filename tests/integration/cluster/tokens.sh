#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# API tokens of the cluster: a token created at one server is accepted by all, also after a restart. A deleted one
# is refused by all, also by a server that is cut off from the metadata service.
#
#   tokens.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
KVS_NET=proxy
# shellcheck source=tests/lib/cluster.sh
. "$source_dir/tests/lib/cluster.sh"
json=(-H 'Content-Type: application/json')

asked() { # TOKEN NAME PATH [CURL ARGUMENTS]: prints the status
    curl -qs -o "$work/answer" -w '%{http_code}' --max-time 30 -H "Authorization: Bearer $1" "${@:4}" \
        "$(node_url "$2")$3" || true
}

is() { # STATUS TOKEN NAME PATH [CURL ARGUMENTS]
    [ "$(asked "${@:2}")" = "$1" ]
}

expect() { # STATUS TOKEN NAME PATH [CURL ARGUMENTS]: fails unless the response has this status
    is "$@" || fail "${*:3}: expected $1: $(cat "$work/answer")"
}

everywhere() { # STATUS TOKEN: waits for this status
    local name
    for name in "${nodes[@]}"; do
        wait_for 30 "$1 at $name" is "$1" "$2" "$name" /v1/plugins
    done
}

create() { # NAME ROLE MORE: prints the token
    expect 201 "$admin" metadata-2 /v1/tokens "${json[@]}" -d "{\"name\": \"$1\", \"role\": \"$2\"${3:-}}"
    jq -r .token "$work/answer"
}

# The file of each server contains the token of the operator, which the functions of this test use.
admin=$("$build_dir/bin/kvsd" token new --name root --role admin --file "$work/tokens" 2>/dev/null)
echo "header = \"Authorization: Bearer $admin\"" >"$work/.curlrc"
export CURL_HOME=$work
metadata_set=(--set "node.access.tokens_file=$work/tokens") storage_set=("${metadata_set[@]}")
cluster_start 3 2
table_create '{"name": "orders-1", "partitions": 2, "replication_factor": 2}'
table_create '{"name": "other", "partitions": 2, "replication_factor": 2}'
wait_for 30 "all to know what this version knows" says '.feature_level_held_by == []' metadata /v1/cluster

# A new token is valid at every server, for its role and tables.
shop=$(create shop writer ', "tables": "orders-*", "expires": "1h"')
everywhere 200 "$shop"
expect 201 "$shop" storage-1 /v1/tables/orders-1/items/a -X PUT -d 1
expect 403 "$shop" storage-2 /v1/tables/other/items/a -X PUT -d 1
expect 403 "$shop" metadata-1 /v1/tokens
expect 409 "$admin" metadata-3 /v1/tokens "${json[@]}" -d '{"name": "shop", "role": "viewer"}'
expect 200 "$admin" metadata-3 /v1/tokens
jq -e '[.required, (.tokens[] | .name, .role, .tables)] == [true, "shop", "writer", "orders-*"]' \
    "$work/answer" >/dev/null || fail "the list is $(cat "$work/answer")"
! grep -qF "$shop" "$work"/*/log || fail "a token is in a log"
grep -q 'event=tokens.create who=root .*set.name=shop' "$work"/metadata-2/log || fail "the log does not say who created a token"

# After a restart no server refuses it because it does not know the tokens yet.
for name in storage-1 metadata-1; do
    node_stop "$name"
    node_start "$name"
    until is 200 "$shop" "$name" /v1/plugins && node_ready "$name"; do
        ! grep -q '"status":401' "$work/answer" || fail "$name refused it: $(cat "$work/answer")"
        sleep 0.01
    done
done
wait_quorum

# A rate limit holds at each server, for this token only, until it is lifted. The client library waits.
slow=$(create slow writer ', "rate": 1')
wait_for 30 "a refusal" is 429 "$slow" storage-1 /v1/tables/other/items/slow -X PUT -d 1
jq -e '.code == "rate_limited" and .limit == 1 and .retry_after_ms >= 100 and .outcome == "not_applied"' \
    "$work/answer" >/dev/null || fail "the refusal is $(cat "$work/answer")"
grep -q 'event=token_limited token=slow' "$work/storage-1/log" || fail "the log does not name the token"
expect 200 "$shop" storage-1 /v1/plugins
as_event() { # a browser's EventSource does not reconnect after a 429
    asked "$slow" storage-1 /v1/plugins >/dev/null
    is 200 "$slow" storage-1 '/v1/tables/other/changes?after=now' -H 'Accept: text/event-stream' --max-time 2 &&
        grep -q '^data: .*"rate_limited"' "$work/answer"
}
wait_for 30 "a refusal as an event" as_event
ctl() { KVS_ENDPOINTS=$(node_url storage-1) "$build_dir/bin/kvsctl" "$@"; }
KVS_TOKEN=$admin ctl tokens limit slow 5
KVS_TOKEN=$slow ctl items put other slow 2
KVS_TOKEN=$admin ctl tokens limit slow none
expect 400 "$admin" metadata-1 /v1/tokens/slow -X PATCH "${json[@]}" -d '{"rate": "1"}'
expect 200 "$admin" metadata-1 /v1/tokens/slow -X PATCH "${json[@]}" -d '{}'
jq -e '.rate == null and .role == "writer"' "$work/answer" >/dev/null || fail "it is $(cat "$work/answer")"
expect 204 "$admin" metadata-1 /v1/tokens/slow -X DELETE

# Slow requests name their token.
named() {
    { sleep 0.2 && echo 1; } | asked "$shop" storage-1 /v1/tables/orders-1/items/a -T - >/dev/null # a slow client
    node_get storage-1 /v1/requests | jq -e 'any(.slow[]; .caller == "shop" and .key == "a")' >/dev/null
}
wait_for 30 "a slow request with its token" named

# When it is deleted, waiting requests end and new ones are refused. A server that is cut off from the metadata
# service learns it from the other one.
export KVS_TOKEN=$admin
KVS_ENDPOINTS=$(node_url metadata-1) # the exit status of kvsctl
export KVS_ENDPOINTS
other=$("$build_dir/bin/kvsctl" tokens create other-admin --role admin --expires 2h)
everywhere 200 "$other"
[ "$("$build_dir/bin/kvsctl" tokens -o name | paste -sd' ')" = 'shop other-admin' ] || fail "kvsctl lists others"
expect 409 "$other" metadata-1 /v1/tokens/other-admin -X DELETE # the token itself
net_cut_kind storage-2 metadata
asked "$shop" metadata-1 "/v1/metadata?after=1000000&wait=30s" >"$work/waits" &
waits=$!
expect 200 "$shop" metadata-1 /v1/plugins # by now, that one usually waits
expect 204 "$other" metadata-2 /v1/tokens/shop -X DELETE
for name in metadata-1 metadata-2 metadata-3 storage-1 storage-2; do
    wait_for 30 "an end of the token at $name" is 401 "$shop" "$name" /v1/plugins
done
wait "$waits"
[ "$(cat "$work/waits")" = 401 ] || fail "a long poll without a token got $(cat "$work/waits")"
expect 200 "$other" storage-2 /v1/plugins
net_heal
expect 404 "$admin" metadata-2 /v1/tokens/shop -X DELETE
"$build_dir/bin/kvsctl" tokens delete other-admin >/dev/null
everywhere 401 "$other"

# A deletion survives the leader that has confirmed it. After its restart, that one does not fall back to older tokens.
last=$(create last viewer)
everywhere 200 "$last"
leader=$(quorum_leader)
expect 204 "$admin" "$leader" /v1/tokens/last -X DELETE
node_kill "$leader"
wait_for 30 "an end of the token without the leader" is 401 "$last" storage-1 /v1/plugins
node_start "$leader"
stays_deleted() {
    status=$(asked "$last" "$leader" /v1/plugins)
    [ "$status" != 200 ] || fail "$leader accepts a deleted token after its restart"
    [ "$status" = 401 ]
}
wait_for 60 "the tokens at $leader" stays_deleted
everywhere 401 "$last"

# A metadata server that has lost the quorum learns it from the storage servers.
wait_quorum
late=$(create late admin)
everywhere 200 "$late"
leader=$(quorum_leader)
follower=$(names_of metadata | grep -vx "$leader" | tail -n 1)
net_cut_kind "$follower" metadata
expect 204 "$admin" "$leader" /v1/tokens/late -X DELETE
for name in storage-1 storage-2 "$follower"; do
    wait_for 30 "an end of the token at $name" is 401 "$late" "$name" /v1/plugins
done
echo "tokens: every server knows them, and forgets them"
