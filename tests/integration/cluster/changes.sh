#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# A client follows a table that no server has completely, from server to server, while one of them is killed.
#
#   changes.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
KVS_NET=plain
# shellcheck source=tests/lib/cluster.sh
. "$source_dir/tests/lib/cluster.sh"

server() { # the next running server
    local name=''
    while [ -z "$name" ] || [ -z "${node_pid[$name]:-}" ]; do
        turn=$((turn % 4 + 1))
        name=storage-$turn
    done
    asked=$(node_url "$name")
}

follow() { # reads pages from different servers until $1 keys have arrived; a change may come twice
    local status
    while [ "$(jq -s '[.[].changes[].key] | unique | length' "$work/pages")" -lt "$1" ]; do
        server
        status=$(curl -s --max-time 60 -o "$work/page" -w '%{http_code}' \
            "$asked/v1/tables/t/changes?after=$cursor&wait=5s") || status=000 # the server that was killed
        if [ "$status" = 200 ]; then
            cat "$work/page" >>"$work/pages"
            cursor=$(jq -r .next "$work/page")
        elif [ "$status" != 000 ]; then
            jq -e .retryable "$work/page" >/dev/null || fail "$asked: $(cat "$work/page")"
            sleep 0.1
        fi
    done
}

put() { # FIRST LAST: repeats each write until a server accepts it
    local i
    for i in $(seq "$1" "$2"); do
        until server && curl -sf --max-time 20 -X PUT -o /dev/null "$asked/v1/tables/t/items/k$i" -d "$i"; do
            sleep 0.1
        done
    done
}

turn=0 cursor=now
: >"$work/pages"
cluster_start 1 4
table_create '{"name": "t", "partitions": 8, "replication_factor": 2, "min_in_sync_replicas": 1}'
wait_isr t 2
wait_for 60 "a cursor" node_get storage-1 /v1/tables/t/changes -o "$work/page"
cursor=$(jq -r .next "$work/page")
put 1 100
follow 100
follow 150 &
follower=$!
node_kill storage-2
put 101 150
wait "$follower" || fail "the follower exited"
[ "$(jq -s '[.[].changes[].key] | unique | length' "$work/pages")" = 150 ] ||
    fail "$(jq -s '[.[].changes[].key] | unique | length' "$work/pages") of 150 keys were seen"
# The versions of a key increase.
jq -se '[.[].changes[] | {key, v: (.version | split("-") | map(tonumber))}] | group_by(.key) |
    all(. as $all | [.[].v] == ([$all[].v] | sort))' "$work/pages" >/dev/null || fail "a version decreased"
echo ok
