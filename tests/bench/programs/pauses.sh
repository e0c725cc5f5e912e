#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Part of run_failover.sh: the slowest write of the client library while one of three servers fails. Each server has
# metadata and storage, default settings, and a network namespace, so that its packets can vanish. Needs root.
set -euo pipefail
# shellcheck source=tests/bench/cluster_lib.sh
. "$(dirname "$0")/../cluster_lib.sh"

KVS_NET=netns
if ! net_netns_works; then
    note "no network namespaces here (root is needed): failovers of the client library are not measured"
    exit
fi

killed() { node_kill "$1"; }
vanished() { ip link set "${claim}v${node_n[$1]}" nomaster; }

back() { # NAME
    ip link set "${claim}v${node_n[$1]}" master "$claim"
    node_runs "$1" || node_start "$1"
    wait_ready "$1"
    wait_isr t 3
    wait_for 30 "preferred leaders" ask metadata /v1/tables/t/elect-preferred -X POST -o /dev/null
    sleep 4 # until the leaders have moved
}

measure() { # killed|vanished leader|follower: what the server is in the metadata service
    local victim writing
    victim=$(quorum_leader)
    [ "$2" = leader ] || victim=$(names_of standalone | grep -vx "$victim" | shuf -n 1)
    "$BUILD/bin/kvsctl" bench --endpoint "$(for name in "${nodes[@]}"; do node_url "$name"; done | comma)" \
        --table t --read 0 --clients 16 --keys 1000 --seconds 6 --warm-up 0 -o json >"$work/written" &
    writing=$!
    sleep "1.$((RANDOM % 10))$((RANDOM % 10))"
    "$1" "$victim"
    wait $writing || true
    jq -r '"\(.writes.max_ms | round) \(.errors)"' "$work/written" | tee -a "$work/$1-$2.runs" | sed "s/^/   $1 $2: /" >&2
    back "$victim"
}

report() { # NAME WHAT: not a row, because these figures stand in the manual
    echo "$2: slowest write of the client library, median (worst); failed writes:" \
        "$(of "$1" 1) ms ($(sort -n "$work/$1.runs" | awk 'END { print $1 }') ms); $(
            awk '{ n += $2 } END { print n }' "$work/$1.runs")"
}

cluster_joined 3
table_begin t 8
sleep 4
for i in $(seq "$RUNS"); do
    note "run $i"
    for role in follower leader; do
        measure killed $role
        measure vanished $role
    done
done
report killed-follower "a server is killed"
report vanished-follower "its packets vanish"
report killed-leader "killed, and it also led the metadata service"
report vanished-leader "vanished, and it also led the metadata service"
