#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# kvsctl backup and restore on a cluster: the backup contains the items of one moment from all leaders, while writes
# continue and leaders change, and is complete after the loss of a server. Also `kvsctl check`.
#
#   backup_cluster.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
# shellcheck disable=SC2034 # for cluster.sh
source_dir=$1 build_dir=$2 KVS_NET=plain
# shellcheck source=tests/lib/cluster.sh
. "$source_dir/tests/lib/cluster.sh"
export PATH=$build_dir/bin:$PATH HOME=$work
unset XDG_CONFIG_HOME KVS_CONTEXT KVS_TOKEN

run() { "$@" >"$work/said" 2>&1 </dev/null || fail "$* exited with $?: $(cat "$work/said")"; }

cluster_start 1 3
table_create '{"name":"orders","partitions":6,"replication_factor":3,"min_in_sync_replicas":2}'
table_create '{"name":"single","partitions":1,"replication_factor":1}'
wait_isr orders 3
KVS_ENDPOINTS=$(node_url metadata-1)
export KVS_ENDPOINTS
seq 20000 | jq -c '{key: "k\(.)", value: {n: .}}' >"$work/many"
kvsctl import orders <"$work/many" >/dev/null || fail "the items cannot be written"

"${mortal[@]}" python3 "$source_dir/tests/integration/kvsctl/pairs.py" "$(node_url storage-1)" orders \
    >"$work/pairs" 2>&1 &
load_pid=$! # killed when this script ends
wait_for 30 "the writer" test -s "$work/pairs"
for i in 1 2 3; do
    run kvsctl backup "$work/busy$i"
    [ "$(grep -F -- '-pair"' "$work/busy$i/orders.ndjson" | jq -r .value | sort | uniq -c | awk '{ print $1 }')" = 20 ] ||
        fail "the items of one write are from several moments"
done
run kvsctl restore "$work/busy1" single=safer --replication-factor 3
curl -sf "$KVS_ENDPOINTS/v1/tables/safer" | jq -e '.min_in_sync_replicas == 2' >/dev/null ||
    fail "a table with three replicas accepts writes with one"
curl -sf -X DELETE "$KVS_ENDPOINTS/v1/tables/single" || fail "the table cannot be dropped"
run kvsctl check -o json # every digest is for one offset, although all partitions change
[ "$(jq -c '[.partitions, .agree, .indexes, .writes]' "$work/said")" = '[7,7,7,7]' ] || fail "$(cat "$work/said")"
kill -0 "$load_pid" || fail "the writer exited: $(cat "$work/pairs")"
kill "$load_pid"
wait "$load_pid" || true
load_pid=''

node_kill "$(partition_leader orders 0)"
rc=0
kvsctl check orders -o table >"$work/said" 2>&1 || rc=$?
[ $rc = 8 ] && grep -q 'does not respond' "$work/said" || fail "check exited with $rc: $(cat "$work/said")"
run kvsctl backup "$work/whole" # waits for the next leader
! kvsctl restore "$work/whole" orders=again --replication-factor 4 2>"$work/said" || fail "four replicas on three servers"
grep -qF -- 'orders=again --replication-factor 2' "$work/said" || fail "it does not say what to do: $(cat "$work/said")"
run kvsctl restore "$work/whole" orders=again --replication-factor 2
[ "$(jq .tables[0].items "$work/whole/manifest.json")" = 20020 ] || fail "the backup is incomplete"

# The same with the API: any server answers for all leaders. Large values have more bytes in JSON than a client may send
# in one batch.
table_create '{"name":"large","partitions":6,"replication_factor":1,"max_value_bytes":16777216}'
head -c 13000000 /dev/urandom >"$work/value"
for node in storage-1 storage-2 storage-3; do
    url=$(node_url "$node")
    curl -sf "$url/readyz" >/dev/null || continue
    curl -sSf -T "$work/value" "$url/v1/tables/large/items/$node" || fail "$node: a large value"
    curl -sSf -X POST -o "$work/saved" "$url/v1/tables/large/backup" || fail "$node: backup of large values"
    curl -sS --data-binary "@$work/saved" -o "$work/said" "$url/v1/restore?table=large-$node"
    jq -e '.items > 0' "$work/said" >/dev/null || fail "$node: $(cat "$work/said")"
    curl -sSf -X POST -o "$work/saved" "$url/v1/tables/orders/backup" || fail "$node: backup"
    [ "$(tail -n 1 "$work/saved" | jq .items)" = 20020 ] || fail "$node: $(tail -c 200 "$work/saved")"
    curl -sS --data-binary "@$work/saved" -o "$work/said" \
        "$url/v1/restore?table=by-$node&replication_factor=2" || fail "$node: restore"
    [ "$(jq .items "$work/said")" = 20020 ] || fail "$node: $(cat "$work/said")"
done
echo "backup_cluster: as expected"
