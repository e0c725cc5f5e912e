#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Requests to the wrong server of a cluster are forwarded. If the client forbids that, the response names the right one.
#
#   any_server.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
KVS_NET=plain
# shellcheck source=tests/lib/cluster.sh
. "$source_dir/tests/lib/cluster.sh"

expect() { # STATUS METHOD URL [CURL ARGUMENTS]; the response is in $work/answer
    status=$(curl -s -D "$work/head" -o "$work/answer" -w '%{http_code}' -X "$2" "${@:3}")
    [ "$status" = "$1" ] || fail "${*:2}: $status, not $1: $(head -c 300 "$work/answer")"
}

contains() { grep -qiF -e "$1" "$work/head" "$work/answer" || fail "no '$1' in: $(cat "$work/head" "$work/answer")"; }

# The same status, headers and body from both.
same() { # PATH [CURL ARGUMENTS]
    diff <(curl -si "$storage$1" "${@:2}" | grep -vi '^date\|^kvs-request-id' | sort) \
        <(curl -si "$metadata$1" "${@:2}" | grep -vi '^date\|^kvs-request-id' | sort) || fail "$*: the responses differ"
}

cluster_start 1 1
storage=$(node_url storage-1) metadata=$(node_url metadata-1)
json=(-H 'Content-Type: application/json')
expect 201 POST "$storage/v1/tables" "${json[@]}" -d '{"name": "t", "partitions": 1}'
for path in /v1/tables /v1/tables/t /v1/nodes /v1/cluster /v1/configuration; do
    expect 200 GET "$storage$path"
    expect 421 GET "$storage$path" -H 'KVS-Route: direct'
    contains "$metadata"
done
# The C client asks so before it shares a connection.
printf '\0\0\0\0\0' | expect 200 POST "http://$(node_address storage-1):9301/kvs.v1.Cluster/Get" --http2-prior-knowledge \
    -H 'Content-Type: application/grpc' -H 'KVS-Route: direct' --data-binary @-
contains 'grpc-status: 0'
expect 403 DELETE "$storage/v1/tables/t" -H 'KVS-Role: viewer'
wait_leaders t
items=/v1/tables/t/items
expect 201 PUT "$metadata$items/a%2F..%20b?ttl=1h" -d 1 -H 'If-None-Match: *'
expect 412 PUT "$metadata$items/a%2F..%20b" -d 2 -H 'If-None-Match: *'
expect 201 PUT "$metadata$items/empty" -d '' -H 'Content-Type: text/x-empty'
expect 421 GET "$metadata$items" -H 'KVS-Route: direct'
same "$items/a%2F..%20b"
same "$items/a%2F..%20b" --head
same "$items/empty"
same "$items?prefix=a"
same /v1/tables/t
expect 200 GET "$metadata/v1/tables/t/partitions/0/log?from=0"
expect 200 GET "$metadata$items/empty"
contains text/x-empty
for url in "$storage" "$metadata"; do
    expect 404 GET "$url/v1/nothing"
done

# A long poll is forwarded. Streams are redirected.
curl -s -o "$work/awaited" "$metadata$items/later?wait=1m" &
expect 201 PUT "$metadata$items/later" -d now
wait $!
[ "$(cat "$work/awaited")" = now ] || fail "the long poll got: $(cat "$work/awaited")"
expect 307 GET "$metadata/v1/tables/t/changes" -H 'Accept: text/event-stream'
contains "Location: $storage/v1/tables/t/changes"
expect 200 POST "$metadata/v1/tables/t/backup" --location-trusted
mv "$work/answer" "$work/backup"
expect 201 POST "$metadata/v1/restore?table=small" --data-binary "@$work/backup"
for key in 1 2 3; do head -c 900000 /dev/urandom | expect 201 PUT "$metadata$items/$key" --data-binary @-; done
expect 200 POST "$storage/v1/tables/t/backup"
mv "$work/answer" "$work/backup"
expect 201 POST "$metadata/v1/restore?table=large" --data-binary "@$work/backup" --location-trusted

# Storage servers use gRPC with each other, and REST with a server that has no gRPC.
grpc_connections() { node_get "$1" /metrics | awk '$1 ~ /^kvs_grpc_connections/ { n += $2 } END { print n + 0 }'; }
cluster_nodes storage-2
sed '/^    grpc:/,/^  compression:/{/^  compression:/!d}' "$storage_config" >"$work/rest.yaml"
storage_config=$work/rest.yaml
cluster_nodes storage-3
table_create '{"name": "u", "partitions": 1, "replication_factor": 3}'
table_create '{"name": "v", "partitions": 12, "replication_factor": 3}'
wait_isr u 3
wait_isr v 3
for name in $(names_of storage); do
    for key in a b c d e f g h; do
        expect 201 PUT "$(node_url "$name")/v1/tables/v/items/$name-$key" -H 'Content-Type: text/plain' -d ''
        type=$(curl -s -o /dev/null -w '%{content_type}' "$(node_url "$name")/v1/tables/v/items/$name-$key")
        [ "$type" = text/plain ] || fail "$name: the content type of an empty value is '$type'"
    done
    expect 200 GET "$(node_url "$name")/v1/tables/v/items"
done
for name in storage-1 storage-2; do
    [ "$(grpc_connections $name)" -gt 0 ] || fail "$name does not use gRPC"
done
[ "$(grpc_connections storage-3)" = 0 ] || fail "storage-3 uses gRPC"

# A request that was forwarded to a hanging leader is sent to the next leader. Otherwise it would wait for half a
# minute.
expect 201 PUT "$storage/v1/tables/u/items/a" -d 1
leader=$(partition_leader u 0)
other=$([ "$leader" = storage-1 ] && echo storage-2 || echo storage-1)
node_pause "$leader"
expect 200 GET "$(node_url "$other")/v1/tables/u/items/a" --max-time 25
node_continue "$leader"
echo "any_server: as expected"
