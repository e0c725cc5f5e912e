#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# What more partitions cost at full load: the servers' processor time for an operation with 16 and 32 partitions,
# compared with 8. default_partitions is the largest of these that costs less than 5 % more in every row.
set -euo pipefail
# shellcheck source=tests/bench/cluster_lib.sh
. "$(dirname "$0")/cluster_lib.sh"

items=${ITEMS:-100000} requests=$((DURATION * 20000))
counts=(8 16 32)

# per_request KIND OPERATION PARTITIONS: keeps the nanoseconds per operation of the servers of that kind
per_request() {
    local name pids=() before
    ask=(-e "$(node_address "$1-1"):9200" -u "/v1/tables/p$3/items/k{}")
    [ "$1" = standalone ] || asking "p$3"
    for name in $(names_of "$1"); do pids+=("${node_pid[$name]}"); done
    before=$(used_ns "${pids[@]}")
    run_load rate "${ask[@]}" -o "$2" -k "$items" -w 0 -s 600 -n "$requests"
    echo $((($(used_ns "${pids[@]}") - before) / requests)) >>"$work/$1-$2-$3.runs"
}

compare() { # KIND OPERATION WHAT
    local n
    for _ in $(seq "$RUNS"); do
        for n in $(shuf -e "${counts[@]}"); do per_request "$1" "$2" "$n"; done
    done
    for n in "${counts[@]:1}"; do
        row "processor time of $3, $n compared with 8 partitions" "$(ratio "$(of "$1-$2-$n" 1)" 1000) us" \
            "$(ratio "$(of "$1-$2-8" 1)" 1000) us" "$(over "$1-$2-$n" "$1-$2-8" 1)"
    done
}

cluster_begin
for n in "${counts[@]}"; do
    table_begin "p$n" "$n"
    cluster_fill "p$n" "$items"
done
compare storage put "a PUT with three replicas"
compare storage get "a GET in a cluster"
cluster_end

cluster_standalone
for n in "${counts[@]}"; do
    table_create "{\"name\":\"p$n\",\"partitions\":$n}"
    "$load" -e "$(node_address standalone-1):9200" -o fill -u "/v1/tables/p$n/batch" -k "$items" -c 8 -b 200 >"$work/fill"
done
compare standalone put "a PUT on one server"
