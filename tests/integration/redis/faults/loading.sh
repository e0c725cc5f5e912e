#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# A server that is still loading its replicas forwards requests to the leaders, and follows the map meanwhile. Its disk
# hangs, so that it never finishes.
#
#   loading.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
# shellcheck disable=SC2034 # for cluster.sh
source_dir=$1 build_dir=$2 KVS_NET=plain
# shellcheck source=tests/lib/cluster.sh
. "$source_dir/tests/lib/cluster.sh"
# shellcheck disable=SC2034 # for cluster.sh
storage_set=(--set 'plugins.procedure.redis={}')
read -r port < <("${mortal[@]}" python3 "$source_dir/tests/lib/ports.py" 127.0.0.1 1)

node_prepare() {
    [ "$1" = storage-1 ] || return 0
    node_faults "$1"
    # shellcheck disable=SC2034 # for cluster.sh
    node_set[$1]="--set plugins.transport.resp.listen=127.0.0.1:$port --set plugins.transport.resp.retry_timeout=1m"
}
gives() { # REPLY WORD ..
    local reply
    reply=$(redis-cli -h 127.0.0.1 -p "$port" "${@:2}")
    [ "$reply" = "$1" ] || fail "${*:2}: $reply"
}
answers() { # TEXT PATH [CURL ARGUMENTS]
    [[ $(curl -s --max-time 60 -w ' %{http_code}' "${@:3}" "$(node_url storage-1)/v1/tables/$2") = *$1* ]]
}

cluster_start 1 1
table_create '{"name":"own","partitions":1,"replication_factor":1}'
cluster_nodes storage-2 storage-3 storage-4
gives 1 INCR n
node_stop storage-1
node_pause metadata-1
node_start storage-1
wait_for 60 "its start" node_get storage-1 /healthz -o /dev/null
node_fault storage-1 delay=999999
node_continue metadata-1
wait_for 60 "the recovery" node_explains storage-1 "reading snapshots and journal"

gives 2 INCR n
gives 1 -n 1 INCR n # in a table that the first map does not have
wait_for 60 "a put" answers ' 20' redis-0/items/k -X PUT -d v
wait_for 60 "a get" answers 'v 200' redis-0/items/k
answers ' 20' 'redis-0/items/d?upsert=true' -X PATCH -H 'Content-Type: application/merge-patch+json' -d '{"a":1,"b":2}' ||
    fail "an upsert"
answers '{"b":2} 200' 'redis-0/items/d?select=$.b' || fail "a get with a selection"
answers ' 412' 'redis-0/items/d?where=@.a==2' -X PUT -d v || fail "a put with a filter"
answers ' 20' 'redis-0/items/d?where=@.a==1' -X DELETE || fail "a delete with a filter"
answers table_not_found none/items/k || fail "a missing table is not reported"
answers 'still reading its data' own/items/k || fail "its only replica is not reported as loading"
node_stop "$(partition_leader redis-1 0)"
gives 2 -n 1 INCR n
node_explains storage-1 "reading snapshots and journal" || fail "the recovery has ended"
