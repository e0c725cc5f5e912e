#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# A live query of each client ends up with the result of a plain query, after writes during which a leader
# is killed and the table is split. kvsctl stands for the client for C.
#
#   run.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
# shellcheck disable=SC2034 # for cluster.sh
source_dir=$1 build_dir=$2 KVS_NET=plain
# shellcheck source=tests/lib/cluster.sh
. "$source_dir/tests/lib/cluster.sh"
# shellcheck source=tests/clients/adapters.sh
. "$source_dir/tests/clients/adapters.sh"
export PATH=$build_dir/bin:$PATH
unset KVS_CONTEXT KVS_TOKEN
declare -A followers
round=0

follow() { # NAME COMMAND..
    "${mortal[@]}" "${@:2}" >"$work/$1.seen" 2>"$work/$1.errors" &
    followers[$1]=$!
}

# Items enter, move within the index and leave. Their numbers differ, so there is only one order.
write() {
    round=$((round + 1))
    jq -nc --argjson r "$round" 'range(40) | {key: "k\(.)"} + (((. * 7 + $r * 3) % 11) as $n |
        if $n == 0 then {op: "delete"} else {op: "put", json: {n: (($n - 3) * 100 + .)}} end)' >"$work/batch"
    wait_for 60 "a batch" kvsctl items batch t "$work/batch" -q -o table
}

last_result() { # NAME
    if [ "$1" = kvsctl ]; then
        jq -rs 'reduce (.[] | select(.id)) as $c ({}; .[$c.id] = $c) | map(select(.item)) | sort_by(.sort) |
            map("\(.key)=\(.item.json.n)") | join(" ")' "$work/$1.seen" 2>/dev/null
    else
        tail -n 1 "$work/$1.seen"
    fi
}

agrees() { # NAME RESULT
    kill -0 "${followers[$1]}" 2>/dev/null || fail "$1 ended: $(cat "$work/$1.errors")"
    [ "$(last_result "$1")" = "$2" ]
}

all_agree() {
    local name result
    result=$(kvsctl items query t n --from 1 --select '$' -o json | jq -rs 'map("\(.key)=\(.json.n)") | join(" ")')
    [ -n "$result" ] || fail "the query finds nothing"
    for name in "${!followers[@]}"; do
        wait_for 60 "the result in $name" agrees "$name" "$result"
    done
}

cluster_start 1 3
table_create '{"name":"t","partitions":2,"replication_factor":3,"min_in_sync_replicas":2,
    "indexes":[{"name":"n","type":"number","path":"/n"}]}'
wait_isr t 3
KVS_ENDPOINTS=$(node_url metadata-1)
export KVS_ENDPOINTS
follow kvsctl kvsctl items query t n --from 1 --select '$' --live -o json
follow python python3 "$here/followers/follow.py"
if adapter_of javascript; then follow javascript node "$here/followers/follow.mjs"; fi
if adapter_of java; then follow java java -cp "$build_dir/java/kvs-client.jar" "$here/followers/Follow.java"; fi
write
all_agree

leader=$(partition_leader t 0)
write
node_kill "$leader"
write
all_agree
node_start "$leader"
wait_isr t 3 60

kvsctl tables change t --partitions 8 -q >/dev/null
write
wait_for 120 "the split" says '.partitions == 8' metadata /v1/tables/t
write
all_agree
kill "${followers[@]}"
echo "clients_followers: ${!followers[*]} agree"
