# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2034
#
# Shared by the benchmarks of a single server: starts servers, which stop at the end of the script.

work=$(mktemp -d "${KVS_BENCH_DIR:-/var/tmp}/kvs-bench.XXXXXX")
# shellcheck source=tests/bench/measure.sh
. "$(dirname "${BASH_SOURCE[0]}")/measure.sh"
[ ! -x "$BUILD/valkey/bin/valkey-server" ] || : "${REDIS:=$BUILD/valkey/bin/valkey-server}" # see `packaging/dev bench`
: "${REDIS:=redis-server}"
: "${ETCD:=etcd}"
redis=$("$REDIS" --version | sed 's/ server v=\([^ ]*\).*/ \1/') # "Redis 7.0.15"
pids=()
wrap=() # a command that runs the servers
auth=() # -H with a token, for servers that need one

finish() {
    local pid
    for pid in "${pids[@]}"; do
        kill "$pid" 2>/dev/null || true
    done
    wait
    rm -rf "$work"
}
trap finish EXIT

fail() {
    echo "bench: $*" >&2
    exit 1
}

free_port() { # chosen by the system
    /usr/bin/python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])'
}

# wait_for SECONDS PID LOG COMMAND..: repeats the command until it succeeds; fails if the process exits
wait_for() {
    local tries=$(($1 * 50)) pid=$2 log=$3
    shift 3
    until "$@" >/dev/null 2>&1; do
        tries=$((tries - 1))
        if [ $tries -eq 0 ] || ! kill -0 "$pid" 2>/dev/null; then
            tail -n 5 "$log" >&2
            fail "timeout, or the server stopped: $*"
        fi
        sleep 0.02
    done
}

stop() {
    local pid left=()
    kill -TERM "$1" 2>/dev/null || true
    wait "$1" || true
    for pid in "${pids[@]}"; do
        [ "$pid" = "$1" ] || left+=("$pid")
    done
    pids=("${left[@]}")
}

# start_kvsd DIR [--set ..]: sets kvs_pid and kvs_port.
start_kvsd() {
    local dir=$work/$1 url
    shift
    mkdir -p "$dir"
    rm -f "$dir/endpoints.json"
    "${wrap[@]}" "$BUILD/bin/kvsd" -c etc/standalone.yaml --set "node.data_dir=$dir" \
        --set plugins.transport.rest.listen=127.0.0.1:0 ${wrap:+"${while_counted[@]}"} "$@" >"$dir.log" 2>&1 &
    kvs_pid=$!
    pids+=("$kvs_pid")
    wait_for 60 "$kvs_pid" "$dir.log" test -s "$dir/endpoints.json"
    url=$(jq -er '.endpoints.rest[0]' "$dir/endpoints.json")
    kvs_port=${url##*:}
    wait_for 120 "$kvs_pid" "$dir.log" curl -sf "$url/readyz"
}

# create_table NAME [members of the body]
create_table() {
    curl -sf "${auth[@]}" -H 'Content-Type: application/json' -d "{\"name\":\"$1\"${2:+,$2}}" \
        "http://127.0.0.1:$kvs_port/v1/tables" >/dev/null || fail "table $1 cannot be created"
}

# fill TABLE ITEMS [load options]
fill() {
    local table=$1 items=$2
    shift 2
    note "filling $table with $items items"
    "$load" -p "$kvs_port" -o fill -u "/v1/tables/$table/batch" -k "$items" -c 8 -b 200 "${auth[@]}" "$@" >/dev/null
}

# start_redis DIR [redis-server options]: sets redis_pid, redis_port
start_redis() {
    local dir=$work/$1
    shift
    mkdir -p "$dir"
    redis_port=$(free_port)
    "${wrap[@]}" "$REDIS" --port "$redis_port" --bind 127.0.0.1 --dir "$dir" --daemonize no "$@" \
        >"$dir.log" 2>&1 &
    redis_pid=$!
    pids+=("$redis_pid")
    wait_for 120 "$redis_pid" "$dir.log" grep -q 'Ready to accept' "$dir.log"
}

start_etcd() {
    local dir=$work/etcd peer
    etcd_port=$(free_port)
    peer=$(free_port)
    "$ETCD" --data-dir "$dir" --listen-client-urls "http://127.0.0.1:$etcd_port" \
        --advertise-client-urls "http://127.0.0.1:$etcd_port" \
        --listen-peer-urls "http://127.0.0.1:$peer" \
        --initial-advertise-peer-urls "http://127.0.0.1:$peer" \
        --initial-cluster "default=http://127.0.0.1:$peer" --logger zap >"$dir.log" 2>&1 &
    pids+=("$!")
    wait_for 30 "$!" "$dir.log" curl -sf "http://127.0.0.1:$etcd_port/health"
}
