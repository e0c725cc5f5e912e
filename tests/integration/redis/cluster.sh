#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The Redis protocol in a cluster. Commands that wait also work through a server that does not lead. Then leaders are
# killed while a job queue runs: no acknowledged job is missing, no INCR counts twice, and each entry of a consumer
# group stays pending until it is acknowledged.
#
#   cluster.sh SOURCE_DIR BUILD_DIR [COMMAND ..]
#
# COMMAND runs with $REDIS_PORT of a server that does not lead, and with $LEADER_PORT. With DEFAULTS=1, the servers have
# their default timeouts, as a benchmark needs them.
set -euo pipefail
# shellcheck disable=SC2034 # for cluster.sh
source_dir=$1 build_dir=$2 KVS_NET=plain
# shellcheck source=tests/lib/cluster.sh
. "$source_dir/tests/lib/cluster.sh"
load=(python3 -B "$source_dir/tests/integration/redis/queue_load.py" "$source_dir" "$build_dir")
declare -A port
settings='.pops.turn_timeout=30s' # a busy machine must not end a turn
# Nor must it cause a failover. The end of a process is noticed without this timeout.
# shellcheck disable=SC2034 # for cluster.sh
metadata_set=(--set plugins.service.metadata.session_timeout=10s)
[ $# -eq 2 ] || settings='={}'
# shellcheck disable=SC2034 # for cluster.sh
[ -z "${DEFAULTS:-}" ] || settings='={}' metadata_set=()

node_prepare() {
    [[ $1 = storage-* ]] || return 0
    read -r "port[$1]" < <("${mortal[@]}" python3 "$source_dir/tests/lib/ports.py" 127.0.0.1 1)
    # shellcheck disable=SC2034 # for cluster.sh
    node_set[$1]="--set plugins.transport.resp.listen=127.0.0.1:${port[$1]} --set plugins.procedure.redis$settings"
}
rejoin() { # NAME
    node_start "$1"
    wait_ready "$1"
    wait_isr redis-0 3
    wait_isr redis-channels 3
}
has_jobs() { [ "$(cat "$work/acknowledged" 2>/dev/null || echo 0)" -ge "$1" ]; }
more_jobs() { wait_for 60 "more jobs" has_jobs $(($(cat "$work/acknowledged" 2>/dev/null || echo 0) + 300)); }

cluster_start 1 3
redis-cli -h 127.0.0.1 -p "${port[storage-1]}" <<<$'SET a 1\nPUBLISH a 1' >"$work/said"
[ "$(paste -s "$work/said")" = $'OK\t0' ] || fail "the tables were not created: $(cat "$work/said")"
wait_isr redis-0 3
wait_isr redis-channels 3
leader=$(partition_leader redis-0 0)
other=$(names_of storage | grep -vx -e "$leader" -e "$(partition_leader redis-channels 0)" | head -n 1)
if [ $# -gt 2 ]; then
    REDIS_PORT=${port[$other]} LEADER_PORT=${port[$leader]} "${@:3}"
    exit
fi
"${load[@]}" waiting "127.0.0.1:${port[$other]}" || fail "through $other, which does not lead"

# Clients that give up during a failover take nothing. The next leader is elected only when they have left.
say() { redis-cli -h 127.0.0.1 -p "${port[$other]}" "$@"; }
say_ok() { [ "$(say SET a 1)" = OK ]; }
is_alone() { say INFO clients | grep -q '^connected_clients:1\b'; }
say LPUSH left a b >/dev/null
exec {watcher}<>"/dev/tcp/127.0.0.1/${port[$other]}"
printf 'WATCH missing\n' >&"$watcher"
read -r -u "$watcher" reply
node_pause metadata-1
node_kill "$leader"
"${load[@]}" leave "127.0.0.1:${port[$other]}"
node_continue metadata-1
wait_for 60 "a new leader" say_ok
printf 'MULTI\nEXEC\n' >&"$watcher"
read -r -u "$watcher" reply && read -r -u "$watcher" reply
[[ $reply = -EXECABORT*failover* ]] || fail "EXEC cannot know whether its key has changed, but says $reply"
exec {watcher}>&-
wait_for 60 "the end of their connections" is_alone
[ "$(say LLEN left)" = 2 ] || fail "a job was taken for a client that had left"
rejoin "$leader"

leader=$(partition_leader redis-0 0)
other=$(names_of storage | grep -vx "$leader" | head -n 1)
"${load[@]}" listen "127.0.0.1:${port[$other]}" "$work/listening" &
loader=$!
wait_for 60 "the listeners" test -e "$work/listening"
node_stop "$leader"
wait $loader || fail "notifications or invalidations may be missed in silence"
rejoin "$leader"

# A planned shutdown of the leader gives the clients of other servers no error.
for _ in 1 2; do
    leader=$(partition_leader redis-0 0)
    mapfile -t others < <(for name in $(names_of storage | grep -vx "$leader"); do echo "127.0.0.1:${port[$name]}"; done)
    "${load[@]}" steady "$work" "${others[@]}" &
    loader=$!
    more_jobs
    node_stop "$leader"
    touch "$work/stop"
    wait $loader || fail "a shutdown of $leader has disturbed the clients of other servers"
    rm "$work/stop" "$work/acknowledged"
    rejoin "$leader"
done

"${load[@]}" run "$work" "${port[@]/#/127.0.0.1:}" >"$work/result" &
loader=$!
mkdir "$work/group"
"${load[@]}" group "$work/group" "${port[@]/#/127.0.0.1:}" >"$work/group/result" &
consumers=$!
wait_for 60 "the consumer group" test -e "$work/group/acknowledged"
for _ in $(seq "${KILLS:-2}"); do
    more_jobs
    leader=$(partition_leader redis-0 0)
    node_kill "$leader"
    more_jobs
    rejoin "$leader"
done
touch "$work/stop" "$work/group/stop"
wait $loader || fail "the load has failed"
cat "$work/result"
jq -e '.missing + .repeated + .counts_lost + .counted_twice == 0' "$work/result" >/dev/null ||
    fail "writes were lost or repeated"
wait $consumers || fail "the consumers have failed"
cat "$work/group/result"
jq -e '.missing + .repeated == 0 and .acknowledged > 0 and .pending > 0' "$work/group/result" >/dev/null ||
    fail "entries of a stream were not pending until they were acknowledged"

# A leader that reaches no other server tells a client that would wait for ever, so that it can try another one.
leader=$(partition_leader redis-0 0)
has_waiter() { redis-cli -h 127.0.0.1 -p "${port[$leader]}" INFO clients | grep -q '^blocked_clients:1\b'; }
exec {waiter}<>"/dev/tcp/127.0.0.1/${port[$leader]}"
printf 'XREAD BLOCK 0 STREAMS silent 0\n' >&"$waiter"
wait_for 60 "a blocked client" has_waiter
for name in "${nodes[@]}"; do
    [ "$name" = "$leader" ] || node_kill "$name"
done
read -r -t 60 -u "$waiter" reply || fail "a server that is cut off lets its client wait"
[[ $reply = -*"try another server"* ]] || fail "a server that is cut off says $reply"
