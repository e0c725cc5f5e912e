#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# What a durable PUT with three replicas costs its storage servers with 1, 2 and 8 event loops. The differences are
# smaller than the drift of a machine, so three clusters run side by side and take short turns. Each run has new ones.
set -euo pipefail
# shellcheck source=tests/bench/cluster_lib.sh
. "$(dirname "$0")/cluster_lib.sh"

# run_loops.sh hold LOOPS DIR: runs a cluster, lists its storage servers in DIR/servers, and ends when that is removed
if [ "${1:-}" = hold ]; then
    storage_set+=(--set "node.threads=$2")
    cluster_start 1 3
    table_begin t 8
    cluster_fill t 100000
    for name in $(names_of storage); do
        echo "$(node_address "$name"):9201 ${node_pid[$name]}"
    done >"$3/listing"
    mv "$3/listing" "$3/servers"
    while [ -e "$3/servers" ]; do sleep 1; done
    exit
fi

# counts LOOPS: of all storage servers so far, nanoseconds of processor time, syncs, fetches, wake-ups, crossings
counts() {
    local address pid
    while read -r address pid; do
        echo "used $(used_ns "$pid")"
        curl -fsS "http://$address/metrics"
    done <"$work/$1/servers" | awk '/^used/ { n[1] += $NF } /^kvs_wal_fsync_seconds_count/ { n[2] += $NF }
        /^kvs_requests_total.*replica.fetch/ { n[3] += $NF }
        /^kvs_loop_wakeups_total/ { n[4] += $NF } /^kvs_loop_crossings_total/ { n[5] += $NF }
        END { printf "%.0f %d %d %d %d\n", n[1], n[2], n[3], n[4], n[5] }'
}

declare -A requests=([library]=12000 [address]=8000 [lone]=600) # of a turn

turn() { # LOAD LOOPS SERVER
    local address options=(-o put -n "${requests[$1]}" -s 600)
    address=$(awk -v n="$3" 'NR == n { print $1 }' "$work/$2/servers")
    case $1 in
        library) run_library "$1$2" -e "http://$address" "${options[@]}" ;;
        address) run_load "$1$2" -e "$address" -u '/v1/tables/t/items/k{}' -w 0 "${options[@]}" ;;
        lone) run_library "$1$2" -e "http://$address" -c 1 "${options[@]}" ;;
    esac
}

# measure LOAD: keeps the rate of each turn, and the counts for a thousand requests
measure() {
    local i n before=() turns=$((3 * DURATION))
    for n in 1 2 8; do
        before[n]=$(counts $n)
    done
    for i in $(seq $turns); do
        for n in $(shuf -e 1 2 8); do
            turn "$1" "$n" $((i % 3 + 1)) # each server leads another share of the partitions
        done
    done
    for n in 1 2 8; do
        echo "${before[n]} $(counts $n)" | awk -v n=$((turns * requests[$1])) '{
            for (i = 1; i <= 5; i++) printf "%.0f ", ($(i + 5) - $i) * 1000 / n
            print "" }' >>"$work/$1$n.counts.runs"
    done
}

for _ in $(seq "$RUNS"); do
    holders=()
    for n in $(shuf -e 1 2 8); do
        mkdir -p "$work/$n"
        bash "$0" hold "$n" "$work/$n" &
        holders+=($!)
        wait_for 120 "the cluster with $n loops" test -e "$work/$n/servers"
    done
    for what in library address lone; do
        measure $what
    done
    rm "$work"/*/servers
    wait "${holders[@]}"
done

declare -A title=([library]='client library' [address]='through one address' [lone]='one client')
echo '| PUT, three replicas | loops | rate | ratio to one loop | processor time | syncs | fetches | wake-ups | crossings |'
echo '|---|---|---|---|---|---|---|---|---|'
for what in library address lone; do
    for n in 1 2 8; do
        printf '| %s | %s | %s/s | %s | %s us | %s | %s | %s | %s |\n' "${title[$what]}" $n "$(of $what$n 1)" \
            "$([ $n = 1 ] || paired $what$n ${what}1)" "$(($(of $what$n.counts 1) / 1000000))" \
            "$(of $what$n.counts 2)" "$(of $what$n.counts 3)" "$(of $what$n.counts 4)" "$(of $what$n.counts 5)"
    done
done
echo
bash "$(dirname "$0")/loops/alone.sh"
