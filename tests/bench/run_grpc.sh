#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# GET of a 100-byte value over gRPC with one event loop, compared with a bare nghttp2 handler that sends the same
# bytes and trailers: with single calls on 64 connections, and with 64 calls on one connection.
set -euo pipefail
# shellcheck source=tests/bench/bench_lib.sh
. "$(dirname "$0")/bench_lib.sh"

ticks() { awk '{ print $14 + $15 }' "/proc/$1/stat"; }

# calls NAME PID PORT [h2load options]: runs once, and keeps the rate and the rate per second of the server's
# processor time under this name
calls() {
    local name=$1 pid=$2 port=$3 count=$((DURATION * 50000)) before
    shift 3
    before=$(ticks "$pid")
    h2load -t 1 -n "$count" -d "$work/get" -H 'content-type: application/grpc' -H 'te: trailers' "$@" \
        "http://127.0.0.1:$port/kvs.v1.Items/Get" >"$work/h2load"
    grep -q " $count succeeded, 0 failed" "$work/h2load" || fail "$name: $(grep ^requests: "$work/h2load")"
    sed -n 's|^finished in .* \([0-9]*\)[.0-9]* req/s.*|\1|p' "$work/h2load" |
        awk -v n="$count" -v ticks=$(($(ticks "$pid") - before)) -v hz="$(getconf CLK_TCK)" \
            '{ printf "%d %d\n", $1, n * hz / ticks }' >>"$work/$name.runs"
}

# GetRequest{table: "t", key: "k000000000000007"}, after the five bytes of gRPC
printf '\0\0\0\0\x15\x0a\x01t\x12\x10k000000000000007' >"$work/get"
start_kvsd kvs --set plugins.transport.grpc.listen=127.0.0.1:0
grpc_port=$(jq -r '.endpoints.grpc[0] | split(":") | last' "$work/kvs/endpoints.json")
create_table t '"partitions":8'
fill t 1000
"$BUILD/tests/nghttp2_bare" >"$work/bare" &
bare_pid=$!
pids+=("$bare_pid")
wait_for 5 "$bare_pid" "$work/bare" test -s "$work/bare"
bare_port=$(cat "$work/bare")

for _ in $(seq "$RUNS"); do
    calls kvs "$kvs_pid" "$grpc_port" -c 64 -m 1
    calls bare "$bare_pid" "$bare_port" -c 64 -m 1
    calls kvs-one "$kvs_pid" "$grpc_port" -c 1 -m 64
    calls bare-one "$bare_pid" "$bare_port" -c 1 -m 64
done

rows() { # WHAT SUFFIX
    row "GET 100 bytes over gRPC, $1, compared with nghttp2 alone" "$(of "kvs$2" 1)/s" "$(of "bare$2" 1)/s" \
        "$(over "kvs$2" "bare$2" 1)"
    row "the same, calls for a second of the server's processor time" "$(of "kvs$2" 2)" "$(of "bare$2" 2)" \
        "$(over "kvs$2" "bare$2" 2)"
}
rows "64 connections" ""
rows "64 calls on one connection" -one
