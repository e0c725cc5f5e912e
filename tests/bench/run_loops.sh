#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# What a durable PUT with three replicas costs its storage servers with 1, 2 and 8 event loops. Unlike the rates, the
# counts depend little on the machine.
set -euo pipefail
# shellcheck source=tests/bench/cluster_lib.sh
. "$(dirname "$0")/cluster_lib.sh"

# Of all storage servers so far: nanoseconds of processor time, syncs, fetches, wake-ups, crossings
counts() {
    local name
    for name in $(names_of storage); do
        echo "used $(used_ns "${node_pid[$name]}")"
        node_get "$name" /metrics
    done | awk '/^used/ { n[1] += $NF } /^kvs_wal_fsync_seconds_count/ { n[2] += $NF }
        /^kvs_requests_total.*replica.fetch/ { n[3] += $NF }
        /^kvs_loop_wakeups_total/ { n[4] += $NF } /^kvs_loop_crossings_total/ { n[5] += $NF }
        END { printf "%.0f %d %d %d %d\n", n[1], n[2], n[3], n[4], n[5] }'
}

# measure NAME REQUESTS PROGRAM [options]: keeps its rate, and the counts for a thousand requests
measure() {
    local before
    before=$(counts)
    load=$BUILD/tests/$3 run_load "$1" "${@:4}" -o put -n "$2" -s 600
    echo "$before $(counts)" | awk -v n="$2" '{ for (i = 1; i <= 5; i++) printf "%.0f ", ($(i + 5) - $i) * 1000 / n
        print "" }' >>"$work/$1.counts.runs"
}

restart_with() { # LOOPS
    local name
    cluster_end
    storage_set=(--set "node.threads=$1")
    for name in "${nodes[@]}"; do
        node_start "$name"
    done
    for name in "${nodes[@]}"; do
        wait_ready "$name"
    done
    table_begin t 8
    cluster_fill t 100000
}

cluster_start 3 3
for _ in $(seq "$RUNS"); do
    for n in 1 2 8; do
        restart_with $n
        measure library$n $((DURATION * 30000)) load_client -e "$(node_url storage-1)"
        for name in $(names_of storage); do # each leads another share of the partitions
            measure address$n $((DURATION * 6000)) load -e "$(node_address "$name"):9201" -u '/v1/tables/t/items/k{}' -w 0
        done
        measure lone$n $((DURATION * 1500)) load_client -e "$(node_url storage-1)" -c 1
    done
done

declare -A title=([library]='client library' [address]='through one address' [lone]='one client')
echo '| PUT, three replicas | loops | rate | processor time | syncs | fetches | wake-ups | crossings |'
echo '|---|---|---|---|---|---|---|---|'
for what in library address lone; do
    for n in 1 2 8; do
        printf '| %s | %s | %s/s | %s us | %s | %s | %s | %s |\n' "${title[$what]}" $n "$(of $what$n 1)" \
            "$(($(of $what$n.counts 1) / 1000000))" "$(of $what$n.counts 2)" "$(of $what$n.counts 3)" \
            "$(of $what$n.counts 4)" "$(of $what$n.counts 5)"
    done
done
