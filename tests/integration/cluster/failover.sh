#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Short leases (R14): a server that is gone is fenced long before its session ends, one that is only paused is not, and
# every kind of strong read works without a lease, but not at a leader that is alone.
#
#   failover.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
KVS_NET=plain
# shellcheck source=tests/lib/cluster.sh
. "$source_dir/tests/lib/cluster.sh"
metadata_set=(--set plugins.service.metadata.session_timeout=10m)
[ ! -e "$build_dir/lib/kvs/plugins/procedure-redis.so" ] || storage_set=(--set 'plugins.procedure.redis={}')
# A FRAME_PUBLISH reads nothing, but a leader that was replaced would give its message to nobody.
# shellcheck disable=SC2016 # lengths of RESP
printf '\0\2\4\2\0\0*3\r\n$7\r\nPUBLISH\r\n$1\r\na\r\n$1\r\nb\r\n' >"$work/frame"

answers() { # STATUS PATH [CURL ARGUMENTS]: of the leader itself; the body is in $work/body
    [ "$(curl -s --max-time 60 -o "$work/body" -w '%{http_code}' -H 'KVS-Route: direct' "${@:3}" \
        "$(node_url "$leader")/v1/tables/t$2")" = "$1" ]
}

# each_read COMMAND..: runs the command with WHAT STATUS PATH [CURL ARGUMENTS] of each kind of strong read
each_read() {
    "$@" "a condition that fails" 412 /items/a -X PUT -d 2 -H 'If-None-Match: *'
    "$@" "a get" 200 /items/a
    "$@" "a get of nothing" 404 /items/b
    "$@" "a list" 200 /items
    "$@" "a batch of gets" 200 '/batch?atomic=true' -H 'Content-Type: application/x-ndjson' -d '{"op":"get","key":"a"}'
    "$@" "a backup" 201 "/backup?partition=0" -X POST
    [ ${#storage_set[@]} -eq 0 ] || "$@" "a PUBLISH" 200 /procedures/redis/run --data-binary "@$work/frame"
}

works() { wait_for 60 "$1" answers "${@:2}"; }
is_refused() { answers 503 "${@:3}" || fail "$1 is not refused: $(<"$work/body")"; }

cluster_start 1 3
table_create '{"name":"t","partitions":1,"replication_factor":3,"min_in_sync_replicas":2}'
wait_isr t 3
wait_for 60 "short leases" says '.configuration[] | select(.name == "lease") | .value == "400ms"' \
    metadata /v1/configuration

leader=$(partition_leader t 0)
works "a put" 201 /items/a -X PUT -d 1 -H 'Idempotency-Key: first'
node_pause "$leader"
sleep 2
node_continue "$leader"
# This also lets it answer the metadata server, which fences early only those that it has reached (reach.c).
works "a put after the pause" 204 /items/a -X PUT -d 1
! grep node_lost "$work/metadata-1/log" || fail "a paused server was fenced"

node_kill "$leader"
wait_node_state "$leader" fenced 60
wait_isr t 2

leader=$(partition_leader t 0)
works "the new leader" 200 /items/a
node_kill metadata-1
sleep 1 # the lease ends
follower=$(names_of storage | while read -r name; do ! node_runs "$name" || echo "$name"; done | grep -vx "$leader")
node_pause "$follower"
each_read is_refused
node_continue "$follower"
each_read works
echo "failover: as expected"
