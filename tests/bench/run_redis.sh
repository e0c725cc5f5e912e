#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The Redis protocol beside Redis, with its own benchmark program, in turns: rates, instructions, and memory. kvs is
# always durable; Redis is for writes. Then the leader is killed while a job queue runs, on kvs and on Redis with
# Sentinel.
set -euo pipefail
# shellcheck source=tests/bench/bench_lib.sh
. "$(dirname "$0")/bench_lib.sh"

value=$(od -An -N50 -tx1 /dev/urandom | tr -d ' \n')
declare -A port pid
# For each load: the Redis that it is compared with, about how many commands take a second, and the options.
declare -A loads=(
    [get_piped]="volatile 600000 -c 1 -P 64 get key:__rand_int__"
    [set_piped]="durable 200000 -c 16 -P 64 set key:__rand_int__ $value"
    [get]="volatile 60000 -c 64 get key:__rand_int__"
    [set]="durable 40000 -c 64 set key:__rand_int__ $value"
    [hset]="durable 150000 -c 16 -P 64 hset hash field:__rand_int__ $value"
    [lpush]="durable 150000 -c 16 -P 64 lpush list $value"
    [zadd]="durable 100000 -c 16 -P 64 zadd ranks __rand_int__ member:__rand_int__")

kvs_start() {
    port[kvs]=$(free_port)
    start_kvsd kvs --set "plugins.transport.resp.listen=127.0.0.1:${port[kvs]}" --set 'plugins.procedure.redis={}' \
        --set plugins.persistence.wal.snapshot_interval=24h --set plugins.service.metadata.session_timeout=60s
    pid[kvs]=$kvs_pid
}

redis_start() { # NAME OPTIONS..
    start_redis "$1" --save '' "${@:2}"
    port[$1]=$redis_port pid[$1]=$redis_pid
}

send() { # SERVER COUNT FORMAT: sends a command for each number below COUNT
    seq -f %012.0f 0 $(($2 - 1)) | awk -v format="$3" '{ printf format "\r\n", $1 }' |
        redis-cli -h 127.0.0.1 -p "${port[$1]}" --pipe >/dev/null
}

servers_start() {
    kvs_start
    redis_start volatile --appendonly no
    redis_start durable --appendonly yes --appendfsync always --auto-aof-rewrite-percentage 0
    for name in kvs volatile durable; do send $name 100000 "set key:%s $value"; done
}

servers_stop() {
    for name in "${!pid[@]}"; do
        stop "${pid[$name]}"
        rm -rf "${work:?}/$name"
    done
    pid=()
}

rates() {
    servers_start
    for _ in $(seq "$RUNS"); do
        for what in "${!loads[@]}"; do
            read -r other per_second options <<<"${loads[$what]}"
            # shellcheck disable=SC2086
            for name in kvs "$other"; do
                redis_port=${port[$name]} run_redis "${name}_$what" '' $((DURATION * per_second)) $options
            done
        done
    done
    servers_stop
}

instructions() {
    wrap=("${callgrind[@]}")
    servers_start
    for what in "${!loads[@]}"; do
        read -r other _ options <<<"${loads[$what]}"
        # shellcheck disable=SC2086
        for name in kvs "$other"; do
            count "${name}_$what" "${pid[$name]}" 8192 redis-benchmark -p "${port[$name]}" -r 100000 -n 8192 $options
        done
    done
    kill -KILL "${pid[@]}"
    servers_stop 2>/dev/null
    wrap=()
}

memory() { # WHAT FORMAT
    local -A bytes
    kvs_start
    redis_start volatile --appendonly no
    for name in kvs volatile; do
        send $name 1 "$2"
        bytes[$name]=$(rss_kib "${pid[$name]}")
        send $name 1000000 "$2"
        sleep 2
        bytes[$name]=$((($(rss_kib "${pid[$name]}") - bytes[$name]) * 1024 / 1000000))
    done
    servers_stop
    printf '| %s | %s bytes | | %s bytes | | %s | at most 1 |\n' "resident memory for each of a million $1" \
        "${bytes[kvs]}" "${bytes[volatile]}" "$(ratio "${bytes[kvs]}" "${bytes[volatile]}")"
}

# A primary and two replicas with appendfsync always, and three Sentinels that wait for one second.
sentinels_start() {
    local durable=(--appendonly yes --appendfsync always --repl-diskless-sync-delay 0)
    redis_start 1 "${durable[@]}"
    for name in 2 3; do redis_start $name "${durable[@]}" --replicaof 127.0.0.1 "${port[1]}"; done
    wait_for 60 "${pid[1]}" "$work/1.log" has_replicas 1
    for name in a b c; do
        port[$name]=$(free_port)
        printf '%s\n' "port ${port[$name]}" "bind 127.0.0.1" "dir $work" "sentinel monitor queue 127.0.0.1 ${port[1]} 2" \
            'sentinel down-after-milliseconds queue 1000' 'sentinel failover-timeout queue 3000' >"$work/$name.conf"
        "$REDIS" "$work/$name.conf" --sentinel >"$work/$name.log" 2>&1 &
        pids+=("$!") pid[$name]=$!
    done
    for name in a b c; do wait_for 60 "${pid[$name]}" "$work/$name.log" knows_all $name; done
}
has_replicas() { [ "$(redis-cli -h 127.0.0.1 -p "${port[$1]}" info replication | grep -c state=online)" = 2 ]; }
knows_all() { redis-cli -h 127.0.0.1 -p "${port[$1]}" info sentinel | grep -q 'slaves=2,sentinels=3'; }
has_jobs() { [ "$(cat "$work/acknowledged")" -ge "$1" ]; }
more_jobs() { wait_for 60 "$1" /dev/null has_jobs $(($(cat "$work/acknowledged" 2>/dev/null || echo 0) + 3000)); }

sentinel_queue() {
    sentinels_start
    python3 -B tests/integration/redis/queue_load.py "$PWD" "$BUILD" run "$work" \
        "sentinel:127.0.0.1:"{"${port[a]}","${port[b]}","${port[c]}"} >"$work/theirs" &
    local loader=$!
    more_jobs $loader
    kill -KILL "${pid[1]}"
    more_jobs $loader
    touch "$work/stop"
    wait $loader
    servers_stop
}

queue_row() { # WHAT MEMBER
    printf '| a job queue whose leader is killed: %s | %s | | %s | | | |\n' "$1" \
        "$(jq -r "$2" "$work/ours")" "$(jq -r "$2" "$work/theirs")"
}

rates
instructions
versus "GET, pipelines of 64, compared with $redis" kvs_get_piped volatile_get_piped 1.2
versus "SET, pipelines of 64 on 16 connections, compared with appendfsync always" kvs_set_piped durable_set_piped 1.2
versus "GET, 64 connections" kvs_get volatile_get 1.0
versus "SET, 64 connections" kvs_set durable_set 1.0
for what in hset lpush zadd; do
    versus "${what^^} on one key, pipelines of 64 on 16 connections" "kvs_$what" "durable_$what" 0.8
done
memory "strings of 100 bytes" "set key:%s $value"
memory "hashes of five fields" "hset user:%s name Ann-Example mail ann@example.org age 41 city Lisbon plan premium"
KILLS=1 bash tests/integration/redis/cluster.sh "$PWD" "$(realpath "$BUILD")" >"$work/ours"
sentinel_queue
queue_row "acknowledged jobs missing, compared with Sentinel" '"\(.missing) of \(.acknowledged)"'
queue_row "INCRs lost or counted twice" '.counts_lost + .counted_twice'
queue_row "longest pause" '"\(.longest_pause_ms) ms"'
