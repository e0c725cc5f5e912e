#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# One server with 64 requests at once: GET and durable PUT, with the client library on one connection and over HTTP on
# 64. They are compared with Redis and with libmicrohttpd alone, and then with themselves: with a token, with values of
# 16 KiB, and with 1, 2 and 8 event loops instead of the default. At the end, the servers run once more to count their
# instructions.
set -euo pipefail
# shellcheck source=tests/bench/bench_lib.sh
. "$(dirname "$0")/bench_lib.sh"

loads=(library_get library_put http_get http_put)
declare -A port pid
token=$("$BUILD/bin/kvsd" token new --name bench --role admin --file "$work/tokens" 2>&1 | grep -om1 'kvs_[A-Za-z0-9_-]*')
large_keys=2000 value=$(od -An -N50 -tx1 /dev/urandom | tr -d ' \n')

# server NAME KEYS VALUE_BYTES [--set ..]
server() {
    start_kvsd "$1" "${@:4}"
    port[$1]=$kvs_port pid[$1]=$kvs_pid
    create_table t '"partitions":8'
    fill t "$2" -v "$3"
}

servers_start() {
    server plain 100000 100
    auth=(-H "Authorization: Bearer $token")
    server token 100000 100 --set "node.access.tokens_file=$work/tokens"
    auth=()
    server large $large_keys 16384
    "${wrap[@]}" "$BUILD/tests/mhd_bare" >"$work/bare" &
    pids+=("$!") pid[bare]=$!
    wait_for 30 "$!" "$work/bare" test -s "$work/bare"
    port[bare]=$(cat "$work/bare")
    start_redis volatile --save '' --appendonly no
    port[volatile]=$redis_port pid[volatile]=$redis_pid
    start_redis durable --save '' --appendonly yes --appendfsync always --auto-aof-rewrite-percentage 0
    port[durable]=$redis_port pid[durable]=$redis_pid
    for name in volatile durable; do
        "$load" -o resp -k 100000 -v 100 | redis-cli -p "${port[$name]}" --pipe >/dev/null
    done
}

# command_of SERVER LOAD: sets the array `command`
command_of() {
    if [[ $2 = library_* ]]; then
        command=("$BUILD/tests/load_client" -e "http://127.0.0.1:${port[$1]}")
        [ "$1" != token ] || command+=(-T "$token")
    else
        command=("$load" -p "${port[$1]}" -u '/v1/tables/t/items/k{}')
        [ "$1" != token ] || command+=(-H "Authorization: Bearer $token")
    fi
    [ "$1" != large ] || command+=(-k "$large_keys" -v 16384)
    command+=(-o "${2#*_}")
}

run() { # SERVER LOAD
    command_of "$@"
    load=${command[0]} run_load "$1_$2" "${command[@]:1}"
}

# run_loops SERVER LOAD: the same for a fixed number of requests, to measure processor time
run_loops() {
    local -A rates=([library_get]=300000 [library_put]=100000 [http_get]=50000 [http_put]=30000)
    local n=$((DURATION * rates[$2]))
    command_of "$@"
    [[ $2 = library_* ]] || command+=(-w 0)
    load=${command[0]} cost "$1_$2" "${pid[$1]}" $n run_load "$1_$2" "${command[@]:1}" -n $n -s 600
}

# redis_load LOAD: sets what Redis does in its place. The keys are those of the load generator.
redis_load() {
    case $1 in
        *_get) redis_server=volatile words=(get k000__rand_int__) per_second=70000 ;;
        *_put) redis_server=durable words=(set k000__rand_int__ "$value") per_second=50000 ;;
    esac
    redis_port=${port[$redis_server]}
    case $1 in
        library_get) words=(-c 1 -P 64 "${words[@]}") per_second=500000 ;;
        library_put) words=(-c 1 -P 64 "${words[@]}") per_second=100000 ;;
        *) words=(-c 64 "${words[@]}") ;;
    esac
}

servers_start
for n in 1 2 8; do
    server loops$n 100000 100 --set node.threads=$n
done
for _ in $(seq "$RUNS"); do
    for what in "${loads[@]}"; do
        redis_load "$what"
        run_redis "redis_$what" '' $((DURATION * per_second)) "${words[@]}"
        [ "$what" != http_get ] || run bare http_get
        for name in plain token; do
            run $name "$what"
        done
        for n in 1 2 8; do
            run_loops loops$n "$what"
        done
    done
done
# These come last, because the disk needs time for what they write.
for _ in $(seq $(((RUNS + 1) / 2))); do
    for what in "${loads[@]}"; do
        command_of plain "$what"
        load=${command[0]} run_load "small_$what" "${command[@]:1}"
        run large "$what"
    done
done

note "counting instructions"
for name in "${!pid[@]}"; do
    stop "${pid[$name]}"
    rm -rf "${work:?}/$name"
done
pid=()
wrap=("${callgrind[@]}")
servers_start
for what in "${loads[@]}"; do
    for name in plain token large bare; do
        [ $name != bare ] || [ "$what" = http_get ] || continue
        n=2000
        [[ $what = http_* || $name = large ]] || n=12000
        command_of $name "$what"
        count "${name}_$what" "${pid[$name]}" $n "${command[@]}" -n $n -s 600
    done
    cp "$work/plain_$what.instructions" "$work/small_$what.instructions"
    redis_load "$what"
    count "redis_$what" "${pid[$redis_server]}" 6400 redis-benchmark -h 127.0.0.1 -p "$redis_port" -r 100000 -n 6400 \
        "${words[@]}"
done
kill -KILL "${pid[@]}"
wait 2>/dev/null

declare -A title=([library_get]='GET, client library' [library_put]='durable PUT, client library'
    [http_get]='GET over HTTP' [http_put]='durable PUT over HTTP')
versus "${title[library_get]}, compared with $redis, pipelines of 64" plain_library_get redis_library_get
versus "${title[library_put]}, compared with the same and appendfsync always" plain_library_put redis_library_put
versus "${title[http_get]}, compared with libmicrohttpd alone" plain_http_get bare_http_get
versus "${title[http_get]}, compared with $redis, 64 connections" plain_http_get redis_http_get
versus "${title[http_put]}, compared with the same and appendfsync always" plain_http_put redis_http_put
for what in "${loads[@]}"; do
    versus "${title[$what]}, with a token and without" "token_$what" "plain_$what"
done
for what in "${loads[@]}"; do
    costs "${title[$what]}, two event loops and one" "loops2_$what" "loops1_$what"
    costs "${title[$what]}, eight event loops and one" "loops8_$what" "loops1_$what"
done
for what in "${loads[@]}"; do
    versus "${title[$what]}, 16 KiB and 100 bytes" "large_$what" "small_$what"
done
