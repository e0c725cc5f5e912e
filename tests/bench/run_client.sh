#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The client library, compared with the load generator of these benchmarks and with libcurl alone. Also ring look-ups.
set -euo pipefail
# shellcheck source=tests/bench/bench_lib.sh
. "$(dirname "$0")/bench_lib.sh"

figure() { # FILE WHAT: the median of what a program printed
    grep -F -e "$2" "$work/$1" | awk '{ print $NF }' | median
}

start_kvsd kvs --set plugins.transport.grpc.listen=127.0.0.1:0
kvs=http://127.0.0.1:$kvs_port
"$BUILD/tests/bench_client" "$kvs" 0.1 >/dev/null # creates the table and its item

for _ in $(seq "$RUNS"); do
    run_load get -p "$kvs_port" -o get -u /v1/tables/bench/items/k -k 1 -c 64
    "$BUILD/tests/bench_client" "$kvs" "$DURATION" >"$work/client.out"
    cat "$work/client.out" >>"$work/client"
    awk '/64 at once, a second/ { print $NF }' "$work/client.out" >>"$work/library.runs"
    "$BUILD/tests/bench_hashing" >>"$work/hashing"
done

row "client library, one thread, 64 GETs in flight, compared with the generator of these benchmarks" \
    "$(of library 1)/s" "$(of get 1)/s" "$(ratio "$(of library 1)" "$(of get 1)")"
row "client library, one GET at a time, compared with libcurl alone" "$(figure client 'us, libkvs-client') us" \
    "$(figure client 'us, libcurl alone') us" ""
row "client library, memory of an idle client, compared with libcurl alone" "$(figure client 'idle client, KiB') KiB" \
    "$(figure client 'idle libcurl, KiB') KiB" ""
row "ring look-up, 1,000 servers" "$(figure hashing '1000 servers, ns') ns" "" ""
