#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The JSON commands beside valkey-json with `appendfsync always`. JSON_MODULE is the path of its libjson.so.
set -euo pipefail
# shellcheck source=tests/bench/bench_lib.sh
. "$(dirname "$0")/../bench_lib.sh"
[ -f "${JSON_MODULE:-}" ] || fail "set JSON_MODULE to the path of valkey-json's libjson.so"
declare -A port pid

# An order with so many lines of 100 bytes. The member `status` is in the middle.
order() {
    jq -nc --argjson n "$1" '
        def lines: [range($n / 2) | {sku: "SKU-\(. * 7919 + 100000)", title: "Green tea from Uji, tin of \(. + 50) g",
            count: (. % 9 + 1), price: (. + 9.25), gift: (. % 2 == 0)}];
        {id: 90210417, customer: {name: "Ada Lovelace", email: "ada@example.org", city: "London", street: "12 St James Square"},
            shipped: lines, status: "paid", pending: lines, tags: ["tea", "express"], created: "2026-05-04T10:15:00Z", note: null}'
}

documents_add() { # FIRST END
    local name
    for name in kvs valkey; do
        seq -f %012.0f "$1" $(($2 - 1)) |
            awk -v d="$document" '{ printf "*4\r\n$8\r\nJSON.SET\r\n$14\r\nd:%s\r\n$1\r\n$\r\n$%d\r\n%s\r\n", $1, length(d), d }' |
            redis-cli -h 127.0.0.1 -p "${port[$name]}" --pipe >/dev/null
    done
    sleep 12 # until buffers are returned to the system
}

compare() { # WHAT REQUESTS CONNECTIONS PIPELINE COMMAND ARGUMENTS..
    local name how="$3 connections"
    [ "$4" = 1 ] || how="pipelines of $4"
    rm -f "$work"/*.runs
    for _ in $(seq "$RUNS"); do
        for name in kvs valkey; do
            redis_port=${port[$name]} cost $name "${pid[$name]}" "$2" \
                run_redis $name '' "$2" -r "$keys" -c "$3" -P "$4" "$5" d:__rand_int__ "${@:6}"
        done
    done
    row "$size: $5 of $1, $how" "$(of kvs 1)/s, $(ratio "$(of kvs.cost 1)" 1000) us" \
        "$(of valkey 1)/s, $(ratio "$(of valkey.cost 1)" 1000) us" "$(over kvs valkey 1)"
}

rates() { # REQUESTS CONNECTIONS PIPELINE
    compare "the document" $((3 * $1)) "${@:2}" JSON.GET '$'
    compare "a member" $((3 * $1)) "${@:2}" JSON.GET '$.status'
    compare "the document" "$@" JSON.SET '$' "$document"
    compare "a member" "$@" JSON.SET '$.status' '"sent"'
}

# Only the second half of the documents counts for the memory, so that buffers of a fixed size cancel out.
servers_start() { # SIZE LINES KEYS
    local ours theirs half=$(($3 / 2))
    size=$1 document=$(order "$2") keys=$3 port[kvs]=$(free_port)
    start_kvsd "kvs-$2" --set "plugins.transport.resp.listen=127.0.0.1:${port[kvs]}" --set 'plugins.procedure.redis={}' \
        --set 'plugins.command.json={}'
    start_redis "valkey-$2" --save '' --appendonly yes --appendfsync always --auto-aof-rewrite-percentage 0 \
        --loadmodule "$(realpath "$JSON_MODULE")"
    port[valkey]=$redis_port pid=([kvs]=$kvs_pid [valkey]=$redis_pid)
    documents_add 0 $half
    ours=$(rss_kib "$kvs_pid") theirs=$(rss_kib "$redis_pid")
    documents_add $half "$keys"
    ours=$((($(rss_kib "$kvs_pid") - ours) * 1024 / half)) theirs=$((($(rss_kib "$redis_pid") - theirs) * 1024 / half))
    row "$size: resident memory for a document of ${#document} bytes" "$ours bytes" "$theirs bytes" "$(ratio $ours $theirs)"
}

servers_start "1 KB" 8 100000
rates 20000 50 1
rates 51200 16 64
stop "$kvs_pid"
stop "$redis_pid"
servers_start "100 KB" 1010 1000
rates 1000 50 1
