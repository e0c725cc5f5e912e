#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# A table that evicts: within its own limit, and within the memory of a follower that has less than the leader. Another
# table loses nothing, and a follower that stalls does not empty the cache.
#
#   caches.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
KVS_NET=plain
# shellcheck source=tests/lib/cluster.sh
. "$source_dir/tests/lib/cluster.sh"
metadata_set=(--set plugins.service.metadata.session_timeout=10m)
limit=$((8 << 20))
node_set[storage-2]="--set plugins.service.storage.memory_limit=$limit"

ctl() { HOME=$work "$build_dir/bin/kvsctl" "$@" --endpoint "$(node_url storage-1)"; }

write() { # TABLE FROM COUNT [QUERY]: items of 1 KB in one batch; all must be written
    jq -nc --argjson from "$2" --argjson n "$3" 'range($from; $from + $n) | {op: "put", key: "k\(.)", value: ("v" * 1000)}' |
        node_get storage-1 "/v1/tables/$1/batch${4:-}" --max-time 60 -H 'Content-Type: application/x-ndjson' \
            --data-binary @- | jq -se 'flatten | all(.status == 201)' >/dev/null
}

leader_tells() { # TABLE: prints the number of items, unless the leader has answered too late
    ask metadata "/v1/tables/$1/partitions" | jq -e '.partitions[0].replica_status[] | select(.role == "leader").items'
}

items_of() { wait_for 60 "the size of $1" leader_tells "$1"; }
metric() { node_get "$1" /metrics | awk -v name="$2" '$1 == name { print $2 }'; }
follower_has_room() { [ "$(metric storage-2 kvs_storage_memory_bytes)" -lt $((limit * 92 / 100)) ]; }
shrunk_to() { [ "$(items_of cache)" -le "$1" ]; }

cluster_start 1 3
ctl tables create kept --partitions 1 >/dev/null
ctl tables create cache --partitions 1 --max-items 500 --when-full evict >/dev/null
for table in kept cache; do
    wait_isr $table 3
    ask metadata "/v1/tables/$table/partitions/0/reassign" -H 'Content-Type: application/json' \
        -d '{"replicas":["storage-1","storage-2","storage-3"]}' >/dev/null || true
    wait_for 60 "the end of the move" says '.jobs_running == 0' metadata /v1/cluster
    ask metadata "/v1/tables/$table/elect-preferred" -X POST >/dev/null
    [ "$(partition_leader $table 0)" = storage-1 ] || fail "storage-1 does not lead $table"
done
[[ $(ctl tables show cache -o table) = *when_full*evict* ]] || fail "the table does not show its setting"
wait_for 60 "the other table" write kept 0 1000

wait_for 60 "a batch that is larger than the table" write cache 0 2000
shrunk_to 500 || fail "the table has $(items_of cache) items"
ctl tables change cache --max-items 100 >/dev/null
wait_for 60 "the lower limit" shrunk_to 100

ctl tables change cache --max-items 0 >/dev/null
for i in $(seq 10 29); do
    write cache $((i * 1000)) 1000 || fail "a write was refused"
done
wait_for 60 "room on the follower" follower_has_room
before=$(items_of cache)
[ "$before" -gt 4000 ] || fail "only $before items are left"
[ "$(metric storage-1 kvs_storage_evictions_total)" -gt 0 ] || fail "evictions are not counted"
wait_healthy

node_pause storage-3
write cache 100000 1000 '?acks=leader' || fail "a write was refused while a follower stalls"
sleep 3
node_continue storage-3
wait_isr cache 3
wait_for 60 "room on the follower" follower_has_room
[ "$(items_of cache)" -gt $((before * 3 / 4)) ] || fail "of $before items, $(items_of cache) are left after the stall"

[ "$(items_of kept)" = 1000 ] || fail "the other table has lost items"
ctl check cache >/dev/null || fail "the replicas differ"
ctl tables change cache --when-full refuse --max-items 1 >/dev/null
says 'has("when_full") | not' metadata /v1/tables/cache || fail "the setting cannot be taken back"
echo "caches: as expected"
