#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Scenarios for a cluster of three metadata and three storage servers: load, a fault, more load, the end of the
# fault, all invariants. There is a function for each.
#
#   scenarios.sh SOURCE_DIR BUILD_DIR NAME        KVS_TRANSPORT=rest|grpc carries replication
#   scenarios.sh SOURCE_DIR BUILD_DIR             prints the names
set -euo pipefail
source_dir=$1 build_dir=$2 name=${3:-}
# shellcheck source=tests/lib/cluster.sh
. "$source_dir/tests/lib/cluster.sh"
# shellcheck source=tests/lib/invariants.sh
. "$source_dir/tests/lib/invariants.sh"

LOAD=300 # acknowledged writes, before the fault and after it
partitions=8

# Starts the cluster, a table and the load. The fault follows.
begin() { # [STORAGE [ARGUMENTS OF history]]
    cluster_start 3 "${1:-3}"
    wait_quorum
    table_create '{"name":"t","partitions":'$partitions',"replication_factor":3,"min_in_sync_replicas":2,
        "indexes":[{"name":"n","type":"number","path":"/n"},{"name":"v","type":"string","path":"/v"}]}'
    wait_isr t 3
    invariants_begin
    load_start -c 12 -I -g 3000 -m get=35,any=10,put=20,cas=12,del=8,batch=5,ttl=10 "${@:2}"
    load_wait $LOAD
    load_mark
}

# Everything is repaired and the load continues; then everything is checked.
end() {
    wait_isr t 3
    load_wait $LOAD
    invariants_end $LOAD
}


# ---- a node fails -----------------------------------------------------------------------------------

leads_nothing() { # a storage server that only follows: start with fewer partitions than servers
    comm -23 <(names_of storage | sort) <(ask metadata /v1/tables/t/partitions |
        jq -r '.partitions[].leader' | sort) | head -n 1
}

gone() { # NAME: until it counts as dead; others take over, so the load continues
    [[ $1 = metadata-* ]] || wait_node_state "$1" fenced
    load_wait $LOAD 20
}

killed() { # NAME
    node_kill "$1"
    gone "$1"
    node_start "$1"
    wait_ready "$1"
}

paused() { # NAME
    node_pause "$1"
    gone "$1"
    node_continue "$1"
}

# A server that stops cleanly ends its session first (R13), so no leader waits for it.
stopped() { # NAME
    node_stop "$1"
    [[ $1 = metadata-* ]] || [ "$(node_get "$(quorum_leader)" "/v1/nodes/$1" | jq -r .state)" = fenced ] ||
        fail "$1 has stopped, but others wait for it"
}

restarted() { # NAME: stops it cleanly, then starts it before it counts as dead
    stopped "$1"
    load_wait $LOAD
    node_start "$1"
    wait_ready "$1"
    load_wait $LOAD
    node_restart "$1" kill
}

of_leader() { # COMMAND NAME
    begin
    "$1" "$(partition_leader t 0)"
    end
}

of_follower() { # COMMAND NAME
    partitions=2
    begin
    "$1" "$(leads_nothing)"
    end
}

of_quorum() { # COMMAND NAME
    begin
    "$1" "$(quorum_leader)"
    wait_quorum
    end
}

leader_kill() { of_leader killed; }
leader_pause() { of_leader paused; }
leader_restart() { of_leader restarted; }
follower_kill() { of_follower killed; }
follower_pause() { of_follower paused; }
follower_restart() { of_follower restarted; }
quorum_leader_kill() { of_quorum killed; }
quorum_leader_pause() { of_quorum paused; }
quorum_leader_restart() { of_quorum restarted; }

# The metadata cannot change, but data can, as long as no storage server is lost.
quorum_lost() {
    local one two
    begin
    one=$(quorum_leader)
    two=$(names_of metadata | grep -v "^$one\$" | head -n 1)
    node_kill "$one"
    node_kill "$two"
    load_wait $LOAD
    sleep 3
    ! ask metadata /v1/tables -X POST -H 'Content-Type: application/json' \
        -d '{"name":"u","partitions":1}' >/dev/null 2>&1 || fail "a table was created without a quorum"
    node_start "$one"
    node_start "$two"
    wait_quorum
    wait_for 30 "changes of metadata" ask metadata /v1/tables -X POST -H 'Content-Type: application/json' \
        -d '{"name":"u","partitions":1}' -o /dev/null
    end
}

rolling_restart() {
    local name
    begin
    for name in $(names_of storage) $(names_of metadata); do
        stopped "$name"
        node_start "$name"
        wait_ready "$name"
        wait_quorum
        wait_isr t 3
        load_wait 100
    done
    end
}

# Upgrades from a released version, server by server, with the old settings files. KVS_RELEASED: the built sources
# of that version.
rolling_upgrade() {
    local name
    [ -n "${KVS_RELEASED:-}" ] || skip "KVS_RELEASED names no released version that was built"
    metadata_config=$KVS_RELEASED/etc/metadata.yaml storage_config=$KVS_RELEASED/etc/storage.yaml
    node_prepare() { node_build[$1]=$KVS_RELEASED/build; }
    begin
    for name in $(names_of "${KVS_FIRST:-storage}") $(names_of metadata) $(names_of storage); do
        [ -n "${node_build[$name]}" ] || continue
        stopped "$name"
        node_build[$name]=''
        node_start "$name"
        wait_ready "$name"
        wait_quorum
        wait_isr t 3
        load_wait 100
    done
    wait_for 30 "all to know what this version knows" says '.feature_level == 12' metadata /v1/cluster
    end
}

power_cut() {
    local name
    begin
    for name in "${nodes[@]}"; do
        node_signal "$name" KILL
    done
    for name in "${nodes[@]}"; do
        node_ended "$name" || true
    done
    for name in "${nodes[@]}"; do
        node_start "$name"
    done
    wait_quorum
    wait_leaders t
    end
}

# ---- the network ------------------------------------------------------------------------------------

net_cut_sets() { # "A .." "B ..": cuts off the nodes of one side from those of the other
    local a b
    for a in $1; do
        for b in $2; do
            net_cut "$a" "$b"
        done
    done
}

others() { # NAME ..: all nodes except these
    printf '%s\n' "${nodes[@]}" | grep -vxF -f <(printf '%s\n' "$@")
}

# A partition leader is isolated.
minority_partition() {
    local leader
    begin
    leader=$(partition_leader t 0)
    net_isolate "$leader"
    gone "$leader"
    net_heal
    end
}

# The metadata leader and a partition leader are on the smaller side.
majority_partition() {
    local leader quorum
    begin
    leader=$(partition_leader t 0)
    quorum=$(quorum_leader)
    net_cut_sets "$leader $quorum" "$(others "$leader" "$quorum")"
    gone "$leader"
    net_heal
    wait_quorum
    end
}

one_way() { # leader|follower leader|follower: cuts one direction
    local -A node
    begin
    node[leader]=$(partition_leader t 0)
    node[follower]=$(names_of storage | grep -v "^${node[leader]}\$" | head -n 1)
    net_drop "${node[$1]}" "${node[$2]}"
    load_wait $LOAD
    wait_for 60 "the ISR without the isolated server, or another leader" says \
        ".partitions[0] | (.isr | length == 2) or .leader != \"${node[leader]}\"" metadata /v1/tables/t/partitions
    load_wait $LOAD
    net_heal
    end
}

drop_to_follower() { one_way leader follower; }
drop_to_leader() { one_way follower leader; }

# Clients and other storage servers still reach it; it must not answer strong reads once another node leads.
leader_without_metadata() {
    local leader key
    begin
    leader=$(partition_leader t 0)
    net_cut_kind "$leader" metadata
    wait_node_state "$leader" fenced
    for key in $(seq 100); do
        ! node_get "$leader" "/v1/tables/t/items/stable-$(printf %05d "$key")" -H 'KVS-Route: direct' \
            -o /dev/null 2>/dev/null || fail "$leader answers a strong read without a lease"
    done
    for key in $(seq 8); do # "not found" is the result of a strong read, too
        [ "$(curl -s -o /dev/null -w '%{http_code}' --max-time 1 -X DELETE -H 'KVS-Route: direct' \
            "$(node_url "$leader")/v1/tables/t/items/nobody-$key")" != 404 ] ||
            fail "$leader reports a missing item without a lease"
    done
    load_wait $LOAD
    net_heal
    end
}

# ---- disks and clocks -------------------------------------------------------------------------------

with_faults() { # faults can be injected into the nodes of the cluster
    node_prepare() { [[ $1 != storage-* ]] || node_faults "$1"; }
    begin "$@"
}

disk_full_follower() {
    local name
    partitions=2
    with_faults
    name=$(leads_nothing)
    node_fault "$name" write=full
    load_wait $LOAD
    node_fault "$name"
    end
}

# It hands over what it can no longer write, and becomes a follower when there is space again.
disk_full_leader() {
    local name
    with_faults
    name=$(partition_leader t 0)
    node_fault "$name" write=full
    wait_for 30 "another leader" says ".partitions[0].leader != \"$name\"" metadata /v1/tables/t/partitions
    load_wait $LOAD
    node_fault "$name"
    end
}

failed_fsync_leader() {
    local name
    with_faults
    name=$(partition_leader t 0)
    node_fault "$name" sync=fail
    load_wait $LOAD
    wait_for 30 "another leader" says ".partitions[0].leader != \"$name\"" metadata /v1/tables/t/partitions
    node_fault "$name"
    node_restart "$name" kill
    end
}

slow_disk_follower() {
    local name
    partitions=2
    with_faults
    name=$(leads_nothing)
    node_fault "$name" delay=15000
    wait_for 60 "the slow follower to leave the ISR" says \
        '.partitions | all(.isr | length == 2)' metadata /v1/tables/t/partitions
    load_wait $LOAD
    node_fault "$name"
    end
}

# A leader whose disk hangs hands over; otherwise everything would wait as long as it hangs.
hung_disk_leader() {
    local name
    with_faults
    name=$(partition_leader t 0)
    node_fault "$name" delay=30000
    wait_for 20 "another leader" says ".partitions[0].leader != \"$name\"" metadata /v1/tables/t/partitions
    load_wait $LOAD
    node_fault "$name"
    end
}

# The other members store what it cannot write, so the cluster still has a leader.
hung_disk_metadata() {
    local name hung
    node_prepare() { node_faults "$1"; }
    begin
    hung=$(quorum_leader)
    node_fault "$hung" delay=30000
    name=$(partition_leader t 0)
    node_kill "$name"
    wait_for 15 "another leader" says ".partitions[0].leader | . != null and . != \"$name\"" metadata /v1/tables/t/partitions
    curl -sS -m 10 -H 'Content-Type: application/json' -d '{"name":"meanwhile"}' -o "$work/made" "$(node_url "$hung")/v1/tables"
    jq -e .id "$work/made" >/dev/null || fail "no table can be created: $(cat "$work/made")"
    load_wait $LOAD
    node_fault "$hung"
    node_start "$name"
    end
}

# Names cannot be resolved: members use the previous addresses.
names_gone() {
    local name other
    raft_names=at-
    node_prepare() { [[ $1 != metadata-* ]] || node_faults "$1"; }
    begin
    name=$(quorum_leader)
    for other in $(names_of metadata); do
        [ "$other" = "$name" ] || node_fault "$other" names=none
    done
    node_restart "$name" kill
    wait_ready "$name"
    wait_quorum
    other=$(quorum_leader)
    node_kill "$other" # the remaining two are a majority only together
    wait_quorum 10
    load_wait $LOAD
    node_fault "$other"
    node_start "$other"
    end
}

# R24: the jump ends no item's life.
clock_jump() {
    local name
    with_faults 3 -m get=35,any=10,put=20,cas=15,del=8,batch=7,ttl=5 -x 600000
    name=$(partition_leader t 0)
    node_fault "$name" clock=3600
    load_wait $LOAD
    node_fault "$name"
    end
}

disk_wiped_follower() {
    local name
    partitions=2
    begin
    name=$(leads_nothing)
    node_kill "$name"
    node_wipe "$name"
    gone "$name"
    node_start "$name"
    wait_ready "$name"
    end
}

# ---- the set of nodes -------------------------------------------------------------------------------

job_done() { # ID
    says '.state == "done"' metadata "/v1/jobs/$1"
}

node_added() {
    local p job
    begin
    cluster_nodes storage-4
    for p in 0 1 2 3; do
        job=$(ask metadata "/v1/tables/t/partitions/$p/reassign" -X POST \
            -H 'Content-Type: application/json' -d '{"replicas":["storage-4","storage-2","storage-3"]}' |
            jq -r .id) || fail "partition $p cannot be moved"
        wait_for 60 "partition $p to have moved" job_done "$job"
    done
    load_wait $LOAD
    end
}

drain_and_remove() {
    local job
    begin 4
    job=$(ask metadata /v1/nodes/storage-1 -X DELETE | jq -r .id) || fail "storage-1 cannot be removed"
    wait_for 60 "storage-1 to be empty" job_done "$job"
    load_wait $LOAD
    node_stop storage-1
    end
}

member_gone() { # NAME
    ask metadata "/v1/quorum/members/$1" -X DELETE >/dev/null || true
    says "[.members[].id] | index(\"$1\") == null" metadata /v1/quorum
}

member_votes() { # NAME
    ask metadata /v1/quorum/members -X POST -H 'Content-Type: application/json' \
        -d "{\"id\":\"$1\",\"address\":\"$(peer_address "$1"):9310\"}" >/dev/null || true
    says "any(.members[]; .id == \"$1\" and .role == \"voter\")" metadata /v1/quorum
}

# A metadata server that lost its disk is replaced by an empty one, which gets a vote. So when another one is killed,
# there is still a majority.
metadata_disk_lost() {
    local name
    begin
    name=$(quorum_leader)
    node_kill "$name"
    node_wipe "$name"
    wait_for 60 "$name to be removed" member_gone "$name"
    node_set[$name]='--set plugins.consensus.raft.join=true'
    node_start "$name"
    wait_for 60 "$name to vote" member_votes "$name"
    wait_ready "$name"
    killed "$(quorum_leader)"
    wait_quorum
    end
}

# ---- random faults ----------------------------------------------------------------------------------

any_fault() {
    local storage=storage-$((RANDOM % 3 + 1)) other=storage-$((RANDOM % 3 + 1)) metadata=metadata-$((RANDOM % 3 + 1))
    case $((RANDOM % 12)) in
        0 | 1) set -- node_kill "$storage" ;;
        2) set -- node_pause "$storage" ;;
        3) set -- net_isolate "$storage" ;;
        4) set -- net_cut_kind "$storage" metadata ;;
        5 | 6) set -- net_drop "$storage" "$other" ;;
        7) set -- node_fault "$storage" write=full ;;
        8) set -- node_fault "$storage" "delay=$((RANDOM % 3000))" ;;
        9) set -- node_kill "$metadata" ;;
        10) set -- node_pause "$metadata" ;;
        11) set -- net_isolate "$metadata" ;;
    esac
    case $1 in
        node_kill | node_pause) node_runs "$2" && [ -z "${node_paused[$2]:-}" ] || return 0 ;;
        net_drop) [ "$2" != "$3" ] || return 0 ;;
        node_fault) faults_work || return 0 ;;
    esac
    echo "$(date +%T) $*"
    "$@"
}

all_well() {
    local name
    echo "$(date +%T) all well"
    net_heal
    for name in "${nodes[@]}"; do
        [[ $name != storage-* ]] || ! faults_work || node_fault "$name"
        [ -z "${node_paused[$name]:-}" ] || node_continue "$name"
        node_runs "$name" || node_start "$name"
    done
}

# One to three faults at a time, in random order, KVS_ROUNDS times. KVS_SEED repeats a run.
chaos() {
    RANDOM=${KVS_SEED:=$RANDOM}
    echo "KVS_SEED=$KVS_SEED"
    if faults_work; then with_faults; else begin; fi
    for _ in $(seq "${KVS_ROUNDS:-5}"); do
        for _ in $(seq $((RANDOM % 3 + 1))); do
            any_fault
            sleep $((RANDOM % 4)).$((RANDOM % 10))
        done
        all_well
        wait_quorum
        load_wait 50
    done
    end
}

scenarios=(leader_kill leader_pause leader_restart follower_kill follower_pause follower_restart
    quorum_leader_kill quorum_leader_pause quorum_leader_restart quorum_lost rolling_restart rolling_upgrade
    power_cut
    minority_partition majority_partition drop_to_follower drop_to_leader leader_without_metadata
    disk_full_follower disk_full_leader failed_fsync_leader slow_disk_follower hung_disk_leader hung_disk_metadata names_gone clock_jump
    disk_wiped_follower
    node_added drain_and_remove metadata_disk_lost chaos)

if [ -z "$name" ]; then
    printf '%s\n' "${scenarios[@]}"
    exit 0
fi
[[ " ${scenarios[*]} " = *" $name "* ]] || fail "there is no scenario '$name'"
"$name"
echo "scenarios: $name: as expected"
