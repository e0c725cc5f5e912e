#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# How long writes pause in the partition with the longest pause: when its leader is killed, with few and with many
# items; when the leader of the metadata servers is killed, and until tables can be created again; and when leaders
# move because a node is drained and returned to service. Clients follow 421 and 503. A connection that closes
# counts as a failure. pauses.sh measures what the client library sees.
set -euo pipefail
# shellcheck source=tests/bench/cluster_lib.sh
. "$(dirname "$0")/cluster_lib.sh"

items=${ITEMS:-1000000}
calm=1 # seconds before the event

bash "$(dirname "$0")/programs/pauses.sh"
cluster_begin "${TRANSPORT:-rest}"
for table in few many; do
    table_begin $table 1
done
table_begin t 8
cluster_fill few 1000
cluster_fill many "$items"
cluster_fill t 100000

# while_load NAME TABLE KEYS SECONDS COMMAND..: runs the command under load and keeps the result, including failures
while_load() {
    local ask name=$1 keys=$3 seconds=$4 loading
    asking "$2"
    "$load" "${ask[@]}" -o put -k "$keys" -c 16 -s "$seconds" >>"$work/$name.runs" &
    loading=$!
    sleep $calm
    "${@:5}"
    wait $loading
}

kill_leader() { # TABLE
    victim=$(partition_leader "$1" 0)
    node_kill "$victim"
}

again() { # NODE: starts it again
    node_start "$1"
    wait_ready "$1"
    for table in few many t; do wait_isr $table 3; done
}

# Kills the metadata leader, and measures the milliseconds until another one accepts a change.
kill_metadata_leader() {
    local begin name tried=0
    victim=$(quorum_leader)
    begin=$(date +%s%N)
    node_kill "$victim"
    until [ -n "${changed:-}" ]; do
        [ $((tried += 1)) -lt 1000 ] || fail "no metadata server takes a change"
        for name in $(names_of metadata); do
            [ "$name" = "$victim" ] || ! curl -sf --max-time 1 -o "$work/changed" \
                -H 'Content-Type: application/json' -d "{\"name\":\"after-$((made += 1))\",\"partitions\":1}" \
                "$(node_url "$name")/v1/tables" || changed=1
        done
        sleep 0.01
    done
    echo $((($(date +%s%N) - begin) / 1000000)) >>"$work/change.ms"
    changed=''
}
made=0

leads() { # NODE: number of partitions of t that it leads
    ask metadata /v1/tables/t/partitions | jq --arg n "$1" '[.partitions[] | select(.leader == $n)] | length'
}
leads_nothing() { [ "$(leads "$1")" = 0 ]; }
leads_something() { [ "$(leads "$1")" != 0 ]; }

drain_and_back() { # NODE
    ask metadata "/v1/nodes/$1/drain" -X POST -o "$work/answer" || fail "$1 cannot be drained"
    wait_for 30 "$1 to lead nothing" leads_nothing "$1"
    ask metadata "/v1/nodes/$1/undrain" -X POST -o "$work/answer" || fail "$1 cannot come back"
    ask metadata /v1/tables/t/elect-preferred -X POST -o "$work/answer" || fail "no preferred leaders"
    wait_for 30 "$1 to lead again" leads_something "$1"
}

for i in $(seq "$RUNS"); do
    note "run $i"
    for table in few many; do
        while_load killed_$table $table 1000 4 kill_leader $table
        again "$victim"
    done
    while_load calm t 100000 4 true
    while_load metadata t 100000 4 kill_metadata_leader
    node_start "$victim"
    wait_ready "$victim"
    while_load moved t 100000 5 drain_and_back storage-$((i % 3 + 1))
done

ms() { echo $((($1 + 500) / 1000)); }
worst() { sort -n -k"$2" "$work/$1.runs" | tail -n 1 | awk -v f="$2" '{ print $f }'; }
row "leader killed: until writes resume, partition with $items items compared with one with 1000" \
    "" "" "$(over killed_many killed_few 6)"
row "metadata leader killed: longest pause of writes, worst, compared with none killed" \
    "$(ms "$(worst metadata 6)") ms" "$(ms "$(worst calm 6)") ms" ""
row "metadata leader killed: until metadata can be changed, worst (median)" \
    "$(sort -n "$work/change.ms" | tail -n 1) ms ($(median <"$work/change.ms") ms)" "" ""
row "node drained, undrained, preferred leaders elected: longest pause of writes, worst (median)" \
    "$(ms "$(worst moved 6)") ms ($(ms "$(of moved 6)") ms)" "" ""
row "the same: failed requests, redirects followed" "$(awk '{ n += $8 } END { print n }' "$work/moved.runs")" \
    "$(awk '{ n += $7 } END { print n }' "$work/moved.runs")" ""
