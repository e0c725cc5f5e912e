#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The Redis protocol beside Redis, with its own benchmark program, in turns: rates, instructions, and memory. kvs has its
# default settings, or `durability: interval` beside `appendfsync everysec`. Then its processor time with 1, 2 and 8 event
# loops, and three replicas beside WAITAOF. At the end the leader is killed while a job queue runs, on kvs and on Redis
# with Sentinel.
set -euo pipefail
# shellcheck source=tests/bench/bench_lib.sh
. "$(dirname "$0")/bench_lib.sh"

value=$(od -An -N50 -tx1 /dev/urandom | tr -d ' \n')
declare -A port pid
script="return(redis.call('set',KEYS[1],ARGV[1]))"
# For each load: the two servers that are compared, about how many commands take a second, and the options.
declare -A loads=(
    [get_piped]="kvs volatile 600000 -c 1 -P 64 get key:__rand_int__"
    [set_piped]="kvs durable 200000 -c 16 -P 64 set key:__rand_int__ $value"
    [get]="kvs volatile 60000 -c 50 get key:__rand_int__"
    [set]="kvs durable 40000 -c 50 set key:__rand_int__ $value"
    [hset]="kvs durable 150000 -c 16 -P 64 hset hash field:__rand_int__ $value"
    [lpush]="kvs durable 150000 -c 16 -P 64 lpush list $value"
    [zadd]="kvs durable 100000 -c 16 -P 64 zadd ranks __rand_int__ member:__rand_int__"
    [eval]="kvs durable 100000 -c 16 -P 64 eval $script 1 key:__rand_int__ $value"
    [later_piped]="interval everysec 300000 -c 16 -P 64 set key:__rand_int__ $value"
    [later]="interval everysec 50000 -c 50 set key:__rand_int__ $value"
    [later_alone]="interval everysec 20000 -c 1 set key:__rand_int__ $value")
# The same for large values and collections, of which only the processor time is measured.
declare -A large=(
    [bitfield]="kvs durable 3200 -c 1 -P 64 bitfield bits incrby u8 4000000 1"
    [sintercard]="kvs durable 3200 -c 1 -P 64 sintercard 2 left right"
    [zunionstore]="kvs durable 640 -c 1 -P 64 zunionstore both 2 low high"
    [get_large]="kvs durable 3200 -c 1 -P 64 get page")
# Changes of a string of 10 MB, which kvs keeps in pieces: the number below which {} is chosen, and the command.
declare -A changes=(
    [setbit]="80000000 setbit long {} 1"
    [setrange]="9999990 setrange long {} 0123456789"
    [bitfield]="79999990 bitfield long incrby u8 {} 1"
    [append]="1 append long 0123456789")

kvs_start() { # NAME [--set ..]
    port[$1]=$(free_port)
    start_kvsd "$1" --set "plugins.transport.resp.listen=127.0.0.1:${port[$1]}" --set 'plugins.procedure.redis={}' "${@:2}"
    pid[$1]=$kvs_pid
}

redis_start() { # NAME OPTIONS..
    start_redis "$1" --save '' "${@:2}"
    port[$1]=$redis_port pid[$1]=$redis_pid
}

send() { # SERVER COUNT FORMAT: sends a command for each number below COUNT, which it may contain twice
    seq -f %012.0f 0 $(($2 - 1)) | awk -v format="$3" '{ printf format "\r\n", $1, $1 }' |
        redis-cli -h 127.0.0.1 -p "${port[$1]}" --pipe >/dev/null
}

servers_fill() { for name in "${!pid[@]}"; do send "$name" 100000 "set key:%s $value"; done; }

servers_start() {
    kvs_start kvs
    kvs_start interval --set plugins.transport.resp.tables.durability=interval
    redis_start volatile --appendonly no
    redis_start durable --appendonly yes --appendfsync always --auto-aof-rewrite-percentage 0
    redis_start everysec --appendonly yes --appendfsync everysec --auto-aof-rewrite-percentage 0
    servers_fill
}

servers_stop() {
    for name in "${!pid[@]}"; do
        stop "${pid[$name]}"
        rm -rf "${work:?}/$name"
    done
    pid=()
}

load_read() { # LOAD: sets ours, theirs, requests and the array options
    read -ra options <<<"${loads[$1]:-${large[$1]}}"
    ours=${options[0]} theirs=${options[1]} requests=$((DURATION * options[2])) options=("${options[@]:3}")
}

run() { redis_port=${port[$1]} run_redis "$1_$2" '' "$requests" "${options[@]}"; } # SERVER LOAD

rates() {
    servers_start
    for _ in $(seq "$RUNS"); do
        for what in "${!loads[@]}"; do
            load_read "$what"
            run "$ours" "$what"
            run "$theirs" "$what"
        done
    done
    servers_stop
}

processor_times() {
    for n in 1 2 8; do kvs_start loops$n --set node.threads=$n; done
    servers_fill
    for _ in $(seq "$RUNS"); do
        for what in get set; do
            load_read $what
            for name in loops1 loops2 loops8; do cost ${name}_$what "${pid[$name]}" "$requests" run $name $what; done
        done
    done
    servers_stop
}

large_times() {
    kvs_start kvs
    redis_start durable --appendonly yes --appendfsync always --auto-aof-rewrite-percentage 0
    for name in kvs durable; do
        send $name 1 "setbit bits 8388607 1"
        send $name 1 "setrange page 131071 x"
        for key in left right; do send $name 1000 "sadd $key member:%s"; done
        for key in low high; do send $name 1000 "zadd $key %s $key:%s"; done
    done
    for _ in $(seq "$RUNS"); do
        for what in "${!large[@]}"; do
            load_read "$what"
            for name in kvs durable; do cost "${name}_$what" "${pid[$name]}" "$requests" run $name "$what"; done
        done
    done
    servers_stop
}

long_strings() {
    local limit command
    kvs_start kvs --set plugins.transport.resp.tables.split_above_bytes=16KiB
    redis_start durable --appendonly yes --appendfsync always --auto-aof-rewrite-percentage 0
    for _ in $(seq "$RUNS"); do
        for what in "${!changes[@]}"; do
            read -r limit command <<<"${changes[$what]}"
            for name in kvs durable; do
                head -c 10000000 /dev/urandom | redis-cli -h 127.0.0.1 -p "${port[$name]}" -x set long >/dev/null
                send $name 1 "append long x"
                run_load "${name}_long_$what" -p "${port[$name]}" -o command -u "$command" -k "$limit" -b 1 -c 50
            done
        done
    done
    servers_stop
}

instructions() {
    wrap=("${callgrind[@]}")
    servers_start
    for what in "${!loads[@]}"; do
        load_read "$what"
        for name in "$ours" "$theirs"; do
            count "${name}_$what" "${pid[$name]}" 8192 \
                redis-benchmark -h 127.0.0.1 -p "${port[$name]}" -r 100000 -n 8192 "${options[@]}"
        done
    done
    kill -KILL "${pid[@]}"
    servers_stop 2>/dev/null
    wrap=()
}

compare() { # WHAT LOAD
    load_read "$2"
    versus "$1" "${ours}_$2" "${theirs}_$2"
}

memory() { # WHAT FORMAT
    local -A bytes
    kvs_start kvs
    redis_start volatile --appendonly no
    for name in kvs volatile; do
        send $name 1 "$2"
        bytes[$name]=$(rss_kib "${pid[$name]}")
        send $name 1000000 "$2"
        sleep 2
        bytes[$name]=$((($(rss_kib "${pid[$name]}") - bytes[$name]) * 1024 / 1000000))
    done
    servers_stop
    printf '| %s | %s bytes | | %s bytes | | %s |\n' "resident memory for each of a million $1" \
        "${bytes[kvs]}" "${bytes[volatile]}" "$(ratio "${bytes[kvs]}" "${bytes[volatile]}")"
}

replicas_start() { # a primary and two replicas
    local durable=(--appendonly yes --appendfsync always --auto-aof-rewrite-percentage 0 --repl-diskless-sync-delay 0)
    redis_start 1 "${durable[@]}"
    for name in 2 3; do redis_start $name "${durable[@]}" --replicaof 127.0.0.1 "${port[1]}"; done
    wait_for 60 "${pid[1]}" "$work/1.log" has_replicas 1
}

# With WAITAOF, a SET is on three disks on both sides. There is no row for one client, whose WAITAOF often takes a second.
replicated() {
    local leader follower cluster faster=waitaof
    replicas_start
    if [ -z "$(redis-cli -h 127.0.0.1 -p "${port[1]}" command info waitaof)" ]; then
        note "$redis has no WAITAOF: leaving out the rows for three replicas"
        servers_stop
        return
    fi
    # shellcheck disable=SC2016 # cluster.sh sets them
    coproc TMPDIR=$work bash tests/integration/redis/cluster.sh "$PWD" "$(realpath "$BUILD")" \
        sh -c 'echo $LEADER_PORT $REDIS_PORT; read -r end'
    cluster=$! pids+=("$!")
    read -r -u "${COPROC[0]}" leader follower
    for _ in $(seq "$RUNS"); do
        run_load leader -p "$leader" -o set -c 50
        for way in waitaof piped; do run_load $way -p "${port[1]}" -o $way -c 50; done
        run_load follower -p "$follower" -o set -c 50
        run_load unconfirmed -p "${port[1]}" -o set -c 50
    done
    echo >&"${COPROC[1]}"
    wait "$cluster"
    servers_stop
    [ "$(of waitaof 1)" -ge "$(of piped 1)" ] || faster=piped
    versus "SET with three replicas, compared with two replicas and WAITAOF, 50 connections" leader $faster
    versus "the same, through a server that does not lead" follower $faster
    versus "SET with three replicas, compared with two replicas that nobody waits for" leader unconfirmed
}

sentinels_start() { # three that wait for one second
    replicas_start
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
    printf '| a job queue whose leader is killed: %s | %s | | %s | | |\n' "$1" \
        "$(jq -r "$2" "$work/ours")" "$(jq -r "$2" "$work/theirs")"
}

rates
processor_times
large_times
long_strings
instructions
compare "GET, pipelines of 64, compared with $redis" get_piped
compare "SET, pipelines of 64 on 16 connections, compared with appendfsync always" set_piped
compare "GET, 50 connections" get
compare "SET, 50 connections" set
for what in hset lpush zadd; do
    compare "${what^^} on one key, pipelines of 64 on 16 connections" $what
done
compare "EVAL of a script with one SET, pipelines of 64 on 16 connections" eval
compare "SET with durability: interval, compared with appendfsync everysec, pipelines of 64 on 16 connections" later_piped
compare "the same, 50 connections" later
compare "the same, one client" later_alone
for what in setbit setrange bitfield append; do
    versus "${what^^} on a string of 10 MB with split_above_bytes, 50 connections" {kvs,durable}_long_$what
done
replicated
for what in get set; do
    costs "${what^^}, 50 connections, two event loops and one" loops2_$what loops1_$what
    costs "${what^^}, 50 connections, eight event loops and one" loops8_$what loops1_$what
done
costs "BITFIELD that changes one byte of 1 MiB, pipelines of 64" {kvs,durable}_bitfield
costs "SINTERCARD of two sets of 1,000, the same" {kvs,durable}_sintercard
costs "ZUNIONSTORE of 2,000 members, the same" {kvs,durable}_zunionstore
costs "GET of 128 KiB, the same" {kvs,durable}_get_large
memory "strings of 100 bytes" "set key:%s $value"
memory "hashes of five fields" "hset user:%s name Ann-Example mail ann@example.org age 41 city Lisbon plan premium"
memory "elements of 15 bytes in a list" "rpush list id:%s"
memory "entries of a stream, with a value of 20 bytes" "xadd stream * field payload:%s"
bash tests/bench/shapes/run.sh
DEFAULTS=1 KILLS=1 bash tests/integration/redis/cluster.sh "$PWD" "$(realpath "$BUILD")" |
    jq -s first >"$work/ours" # that of the list
sentinel_queue
queue_row "acknowledged jobs missing, compared with Sentinel" '"\(.missing) of \(.acknowledged)"'
queue_row "INCRs lost or counted twice" '.counts_lost + .counted_twice'
note "its longest pause: $(jq .longest_pause_ms "$work/ours") ms; with Sentinel $(jq .longest_pause_ms "$work/theirs") ms"
