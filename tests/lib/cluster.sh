# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2154,SC2034
#
# Functions for integration scripts: real servers, each at its own address, which can be killed, paused and cut off
# from each other. Do not use it together with server.sh.
#
#   source_dir=$1 build_dir=$2
#   . "$source_dir/tests/lib/cluster.sh"
#   cluster_start 3 3            metadata-1..3, storage-1..3; cluster_standalone: standalone-1
#   cluster_joined 3             standalone-1..3, each with metadata and storage
#   node_kill storage-1          also _stop _pause _continue _start _restart _wipe; -9 is _kill
#   net_cut storage-1 metadata-1; net_heal
#   load_start -c 12; load_wait 500; ...; load_end
#
# KVS_NET=netns     a network namespace for each node, and a bridge; requires root. Packets are really lost.
# KVS_NET=proxy     loopback addresses, and proxies between the nodes. Packets arrive after healing.
# KVS_NET=plain     loopback addresses; nodes cannot be cut off.
# KVS_NET=auto      (default) netns if it works, else proxy
# KVS_TRANSPORT=rest|grpc  between storage servers; default: they decide
# KVS_LOGS=DIR      keeps the logs of all nodes, the history and the observations there
#
# Before cluster_start or node_start, a script can set
#   metadata_set=(--set a=b ..) storage_set=(..)      settings for all nodes of a kind
#   node_set[NAME]='--set a=b'                        arguments for one node
#   node_wrap[NAME]='env LD_PRELOAD=.. faketime ..'   a command that runs kvsd
#   node_build[NAME]=DIR                              a build other than $build_dir
#   first_server=NAME                                 the other standalone nodes join it, with etc/join.yaml
#   node_prepare() { .. }                             called with each NAME before its first start
# for example to mount a disk on its data directory, $work/NAME/data; or node_faults NAME, after which
#   node_fault NAME [sync=fail] [write=full] [delay=MS] [clock=SECONDS]     no arguments: ends all faults

# shellcheck source=tests/lib/jq.sh
. "$source_dir/tests/lib/jq.sh"
work=$(mktemp -d)
net='' subnet='' claim='' load_pid='' first_server=''
declare -A node_pid node_n node_set node_wrap node_build node_paused proxy_pid
metadata_set=() storage_set=() nodes=() net_lost=()
metadata_config=${metadata_config:-$source_dir/etc/metadata.yaml}
storage_config=${storage_config:-$source_dir/etc/storage.yaml}
standalone_config=${standalone_config:-$source_dir/etc/standalone.yaml}
table=${table:-t}
mortal=(setpriv --pdeathsig KILL) # starts a process that ends together with this shell
status=''
trap 'cluster_cleanup' EXIT
trap 'exit 143' TERM INT

skip() {
    echo "$(basename "$0"): skipped: $*"
    exit 77
}

fail() {
    echo "$(basename "$0"): $*" >&2
    for name in "${nodes[@]}"; do
        [ ! -s "$work/$name/log" ] || tail -n 15 "$work/$name/log" | sed "s/^/  $name: /" >&2
    done
    exit 1
}

cluster_cleanup() {
    local pid
    [ -z "$load_pid" ] || kill -KILL "$load_pid" 2>/dev/null || true
    for pid in "${node_pid[@]}" "${proxy_pid[@]}"; do
        kill -KILL "$pid" 2>/dev/null || true
    done
    for pid in "${node_pid[@]}" "${proxy_pid[@]}"; do
        wait "$pid" 2>/dev/null || true
    done
    if [ -n "${KVS_LOGS:-}" ]; then
        mkdir -p "$KVS_LOGS"
        for name in "${nodes[@]}"; do
            cp "$work/$name/log" "$KVS_LOGS/$name.log" 2>/dev/null || true
        done
        cp "$work"/{history,observed,partitions} "$KVS_LOGS" 2>/dev/null || true
    fi
    net_down
    rm -rf "$work"
}

# ---- addresses ------------------------------------------------------------------------------------

# In a chroot, a namespace can be created but not entered.
net_netns_works() {
    local status=0
    [ "$(id -u)" = 0 ] && command -v ip >/dev/null && ip netns add "kvs-probe-$$" 2>/dev/null || return 1
    ip netns exec "kvs-probe-$$" true 2>/dev/null || status=1
    ip netns del "kvs-probe-$$" && [ $status = 0 ] && ip link add "kvsp$$" type bridge 2>/dev/null &&
        ip link del "kvsp$$"
}

# Removes what a killed script left behind. Its processes died with it (setpriv). Another script may do the same at
# the same time.
net_reap() {
    local at pid
    for at in "${TMPDIR:-/tmp}"/kvs-[0-9]*-[0-9]*/pid; do
        pid=$(cat "$at" 2>/dev/null) || continue
        [ -z "$pid" ] || kill -0 "$pid" 2>/dev/null || rm -rf "$(dirname "$at")"
    done
    [ "$net" = netns ] || return 0
    for at in /sys/class/net/kvs-[0-9]*-[0-9]*/ifalias; do
        pid=$(cat "$at" 2>/dev/null) || continue
        if [ -n "$pid" ] && ! kill -0 "$pid" 2>/dev/null; then
            at=$(basename "$(dirname "$at")")
            ip netns list 2>/dev/null | awk -v at="$at-" 'index($1, at) == 1 { print $1 }' |
                xargs -rn1 ip netns del 2>/dev/null || true
            ip link del "$at" 2>/dev/null || true
        fi
    done
}

# Reserves a subnet that no other cluster on this machine uses. Creating a bridge or folder with
# the name of the subnet fails if another cluster has reserved it.
net_up() {
    net=${KVS_NET:-auto}
    if [ "$net" = auto ]; then
        net=proxy
        ! net_netns_works || net=netns
    fi
    net_reap
    for _ in $(seq 100); do
        local x=$((RANDOM % 100 + 100)) y=$((RANDOM % 250 + 1))
        claim=kvs-$x-$y
        if [ "$net" = netns ]; then
            subnet=10.$x.$y
            ip route get "$subnet.1" 2>/dev/null | grep -q 'dev kvs-' && continue
            ip link add "$claim" type bridge 2>/dev/null || continue
            ip link set "$claim" alias $BASHPID
            ip addr add "$subnet.254/24" dev "$claim"
            ip link set "$claim" up
        else
            subnet=127.$x.$y
            mkdir "${TMPDIR:-/tmp}/$claim" 2>/dev/null || continue
            echo $BASHPID >"${TMPDIR:-/tmp}/$claim/pid"
        fi
        return 0
    done
    claim=''
    fail "no free subnet"
}

net_down() {
    [ -n "$claim" ] || return 0
    if [ "$net" = netns ]; then
        for name in "${nodes[@]}"; do
            ip netns del "$claim-${node_n[$name]}" 2>/dev/null || true
        done
        ip link del "$claim" 2>/dev/null || true
    else
        rm -rf "${TMPDIR:-/tmp}/$claim"
    fi
    claim=''
}

net_mac() { # N
    printf '02:6b:76:73:00:%02x' "$1"
}

# The network of a node: a namespace, or proxies in front of it.
net_join() { # NAME
    local n=${node_n[$1]} port
    if [ "$net" = netns ]; then
        local ns=$claim-$n
        ip netns add "$ns"
        ip link add "${claim}v$n" type veth peer name eth0 netns "$ns"
        ip link set "${claim}v$n" master "$claim" up
        ip -n "$ns" link set eth0 address "$(net_mac "$n")"
        ip -n "$ns" addr add "$subnet.$n/24" dev eth0
        ip -n "$ns" link set lo up
        ip -n "$ns" link set eth0 up
    elif [ "$net" = proxy ]; then
        for port in $(node_ports "$1"); do
            "${mortal[@]}" "$build_dir/tests/proxy" -l "$subnet.$((n + 100)):$port" -t "$subnet.$n:$port" \
                -c "$work/$1/$port" >"$work/$1/$port.up" &
            proxy_pid[$1:$port]=$!
            wait_for 10 "the proxy of $1" test -s "$work/$1/$port.up"
        done
    fi
}

node_ports() { # NAME
    case $1 in
        metadata-*) echo 9200 9300 9310 ;;
        storage-*) echo 9201 9301 ;;
        *) echo 9200 9300 ;;
    esac
}

node_address() { # NAME: the address at which this script reaches it
    echo "$subnet.${node_n[$1]}"
}

peer_address() { # NAME: the address at which the other nodes reach it
    local n=${node_n[$1]}
    [ "$net" != proxy ] || n=$((n + 100))
    echo "$subnet.$n"
}

node_url() { # NAME
    local ports
    read -ra ports <<<"$(node_ports "$1")"
    echo "http://$(node_address "$1"):${ports[0]}"
}

# ---- nodes ----------------------------------------------------------------------------------------

node_add() { # NAME
    nodes+=("$1")
    node_n[$1]=${#nodes[@]}
    mkdir -p "$work/$1/data"
    net_join "$1"
}

names_of() { # KIND: the nodes whose names start with KIND
    printf '%s\n' "${nodes[@]}" | grep "^$1-" || true
}

comma() { # joins lines with commas
    paste -sd, -
}

# Sets $arguments to the settings of a node.
node_arguments() { # NAME
    local at name members='' metadata=''
    at=$(node_address "$1")
    for name in $(names_of metadata); do
        members+="${members:+, }$name@${raft_names:-}$(peer_address "$name"):9310"
        metadata+="${metadata:+, }\"http://$(peer_address "$name"):9200\""
    done
    # Nodes authenticate each other with a secret, because the network of namespaces is not loopback.
    [ -s "$work/secret" ] || echo "the nodes of one test: $claim" | tr ' ' - >"$work/secret"
    arguments=(--set "node.id=$1" --set "node.data_dir=$work/$1/data"
        --set "node.access.cluster_secret_file=$work/secret")
    [ "$net" != netns ] || arguments+=(--set node.access.insecure=true)
    case $1 in
        metadata-*)
            arguments=(-c "$metadata_config" "${arguments[@]}"
                --set "plugins.transport.rest.listen=$at:9200"
                --set "plugins.consensus.raft.listen=$at:9310"
                --set "plugins.consensus.raft.members=[$members]" "${metadata_set[@]}")
            ;;
        storage-*)
            arguments=(-c "$storage_config" "${arguments[@]}"
                --set "plugins.transport.rest.listen=$at:9201"
                --set "plugins.service.storage.metadata=[$metadata]" "${storage_set[@]}")
            ;;
        *)
            arguments=(-c "$standalone_config" "${arguments[@]}"
                --set "plugins.transport.rest.listen=$at:9200" "${storage_set[@]}")
            if [ "$1" = "$first_server" ]; then
                arguments+=(--set "plugins.consensus.raft.listen=$at:9310")
            elif [ -n "$first_server" ]; then
                arguments[1]=$source_dir/etc/join.yaml
            fi
            ;;
    esac
    local ports
    read -ra ports <<<"$(node_ports "$1")"
    if [[ $1 = storage-* && -n ${KVS_TRANSPORT:-} ]]; then
        arguments+=(--set "plugins.service.storage.replication.transport=$KVS_TRANSPORT")
    fi
    if [[ " ${arguments[*]}" = *replication.transport=grpc* ]] || grep -qE '^ +grpc:' "${arguments[1]}"; then
        arguments+=(--set "plugins.transport.grpc.listen=$at:${ports[1]}")
        [ "$net" != proxy ] ||
            arguments+=(--set "plugins.transport.grpc.advertise=grpc://$(peer_address "$1"):${ports[1]}")
    fi
    [ "$net" != proxy ] ||
        arguments+=(--set "plugins.transport.rest.advertise=http://$(peer_address "$1"):${ports[0]}")
    # shellcheck disable=SC2206
    arguments+=(${node_set[$1]:-})
}

node_start() { # NAME: does not wait; see wait_ready
    local arguments wrap=()
    [ -z "${node_pid[$1]:-}" ] || fail "$1 is already running"
    node_arguments "$1"
    [ -z "$first_server" ] || wrap=(env "KVS_IP=$(node_address "$1")" "KVS_JOIN=$(node_url "$first_server")")
    # shellcheck disable=SC2206
    wrap=("${mortal[@]}" "${wrap[@]}" ${node_wrap[$1]:-})
    [ "$net" != netns ] || wrap=(ip netns exec "$claim-${node_n[$1]}" "${wrap[@]}")
    rm -f "$work/$1/data/endpoints.json"
    "${wrap[@]}" "${node_build[$1]:-$build_dir}/bin/kvsd" "${arguments[@]}" >>"$work/$1/log" 2>&1 &
    node_pid[$1]=$!
    net_apply
}

node_runs() { # NAME
    [ -n "${node_pid[$1]:-}" ] && kill -0 "${node_pid[$1]}" 2>/dev/null
}

node_signal() { # NAME SIGNAL
    [ -n "${node_pid[$1]:-}" ] || fail "$1 does not run"
    kill "-$2" "${node_pid[$1]}"
}

node_ended() { # NAME: waits until it has exited; returns its exit status
    local rc=0
    wait "${node_pid[$1]}" 2>/dev/null || rc=$?
    unset "node_pid[$1]" "node_paused[$1]"
    return "$rc"
}

node_stop() { # NAME: sends SIGTERM; fails unless it exits with 0
    [ -z "${node_paused[$1]:-}" ] || fail "$1 is paused"
    node_signal "$1" TERM
    wait_for 40 "the end of $1" node_is_gone "$1"
    node_ended "$1" || fail "$1 exited with $? after SIGTERM"
}

node_is_gone() { # NAME: cleans up after it has exited
    ! kill -0 "${node_pid[$1]}" 2>/dev/null ||
        [ "$(awk '{ print $3 }' "/proc/${node_pid[$1]}/stat" 2>/dev/null)" = Z ]
}

node_kill() { # NAME
    node_signal "$1" KILL
    node_ended "$1" || true
}

node_is_paused() { # NAME: its threads go on until one of them has been scheduled and taken the signal
    ! grep -qs '^State:.[^TZX]' "/proc/${node_pid[$1]}"/task/*/status
}

node_pause() { # NAME
    node_signal "$1" STOP
    wait_for 60 "$1 to pause" node_is_paused "$1"
    node_paused[$1]=1
}

node_continue() { # NAME
    node_signal "$1" CONT
    unset "node_paused[$1]"
}

node_restart() { # NAME [stop|kill]
    "node_${2:-stop}" "$1"
    node_start "$1"
    wait_ready "$1"
}

node_wipe() { # NAME: replaces its disk by an empty one; it must not be running
    [ -z "${node_pid[$1]:-}" ] || fail "$1 runs: its disk cannot be replaced"
    find "$work/$1/data" -mindepth 1 -delete
}

faults_work() {
    [[ $(ldd "$build_dir/bin/kvsd") != *lib[at]san* ]]
}

# Call it before the start to be able to inject faults into disk and clock. See shim.c.
node_faults() { # NAME
    faults_work || skip "the shim cannot be loaded with a sanitizer"
    printf -- '--000000+00000000000-' >"$work/$1/shim"
    node_wrap[$1]="env LD_PRELOAD=$build_dir/tests/shim.so KVS_SHIM=$work/$1/shim ${node_wrap[$1]:-}"
}

node_fault() { # NAME [sync=fail] [write=full] [delay=MS] [clock=SECONDS] [names=none]
    local word sync=- write=- delay=0 clock=0 names=-
    [ -f "$work/$1/shim" ] || fail "call node_faults $1 before its start"
    for word in "${@:2}"; do
        case $word in
            sync=fail) sync=f ;;
            write=full) write=e ;;
            delay=*) delay=${word#*=} ;;
            clock=*) clock=${word#*=} ;;
            names=none) names=n ;;
            *) fail "there is no fault '$word'" ;;
        esac
    done
    printf '%s%s%06d%+012d%s' "$sync" "$write" "$delay" "$clock" "$names" |
        dd of="$work/$1/shim" conv=notrunc status=none
}

cluster_nodes() { # NAME ..: adds and starts nodes, and waits until they are ready
    local name
    [ -n "$net" ] || net_up
    for name in "$@"; do
        node_add "$name"
        ! declare -F node_prepare >/dev/null || node_prepare "$name"
    done
    for name in "$@"; do
        node_start "$name"
    done
    for name in "$@"; do
        wait_ready "$name"
    done
}

cluster_start() { # METADATA STORAGE: the number of nodes of each kind
    local file names=()
    for file in "$metadata_config" "$storage_config"; do
        [ -f "$file" ] || skip "there is no $file"
    done
    mapfile -t names < <(seq -f 'metadata-%g' "$1" && seq -f 'storage-%g' "$2")
    cluster_nodes "${names[@]}"
}

cluster_standalone() {
    cluster_nodes standalone-1
}

cluster_joined() { # COUNT: at least three
    local names
    first_server=standalone-1
    mapfile -t names < <(seq -f 'standalone-%g' "$1")
    cluster_nodes "${names[@]}"
    wait_for 60 "three voters" says '[.members[] | select(.role == "voter")] | length == 3' metadata /v1/quorum
}

# ---- the network between nodes --------------------------------------------------------------------

# Packets from A do not reach B.
net_drop() { # A B
    net_lost+=("$1 $2")
    net_block "$1" "$2"
}

net_cut() { # A B: neither reaches the other
    net_drop "$1" "$2"
    net_drop "$2" "$1"
}

net_cut_kind() { # NAME KIND: cuts it off from all nodes of a kind
    local other
    for other in $(names_of "$2"); do
        [ "$other" = "$1" ] || net_cut "$1" "$other"
    done
}

net_isolate() { # NAME: cuts it off from all other nodes; clients still reach it
    local other
    for other in "${nodes[@]}"; do
        [ "$other" = "$1" ] || net_cut "$1" "$other"
    done
}

net_block() { # A B
    case $net in
        netns)
            ip -n "$claim-${node_n[$1]}" neigh replace "$subnet.${node_n[$2]}" \
                lladdr 02:00:00:00:00:00 dev eth0 nud permanent
            ;;
        proxy)
            proxy_all "$2" "$1" up
            proxy_all "$1" "$2" down
            ;;
        *) fail "nodes cannot be cut off with KVS_NET=$net" ;;
    esac
}

net_apply() { # called again after a node starts, because proxies identify processes
    local pair
    for pair in "${net_lost[@]}"; do
        net_block "${pair% *}" "${pair#* }"
    done
}

proxy_all() { # AT FROM DIRECTION: stalls connections from FROM to AT
    local port
    node_runs "$2" || return 0
    for port in $(node_ports "$1"); do
        proxy_ctl "$1" "$port" from "${node_pid[$2]}" stall "$3"
    done
}

proxy_ctl() { # NAME PORT WORD ..: sends any command to the proxy in front of a node
    local answer
    answer=$("$build_dir/tests/proxy" ctl "$work/$1/$2" "${@:3}") || fail "proxy of $1: ${*:3}: $answer"
}

net_heal() {
    local pair a b port
    for pair in "${net_lost[@]}"; do
        read -r a b <<<"$pair"
        if [ "$net" = netns ]; then
            ip -n "$claim-${node_n[$a]}" neigh del "$subnet.${node_n[$b]}" dev eth0 2>/dev/null || true
        else
            for port in $(node_ports "$a"); do proxy_ctl "$a" "$port" heal; done
            for port in $(node_ports "$b"); do proxy_ctl "$b" "$port" heal; done
        fi
    done
    net_lost=()
}

# ---- requests and waiting -------------------------------------------------------------------------

# The pauses grow, because each attempt starts programs that take the processors from the servers.
wait_for() { # SECONDS WHAT COMMAND ..
    local until=$((SECONDS + $1)) what=$2 pause_ms=50
    shift 2
    until "$@"; do
        [ "$SECONDS" -lt "$until" ] || fail "timeout while waiting for $what"
        sleep "${pause_ms}e-3"
        [ "$pause_ms" -ge 300 ] || pause_ms=$((pause_ms + 50))
    done
}

node_get() { # NAME PATH [CURL ARGUMENTS]: prints the response; fails unless the status is 2xx
    curl -sf --max-time 10 "${@:3}" "$(node_url "$1")$2"
}

# The response of the first node of a kind that responds and is up to date; its headers are in $work/asked.head. A
# standalone server belongs to every kind.
ask() { # KIND PATH [CURL ARGUMENTS]
    local name age
    for name in $(names_of "$1") $(names_of standalone); do
        if node_runs "$name" && [ -z "${node_paused[$name]:-}" ] &&
            node_get "$name" "${@:2}" -D "$work/asked.head" >"$work/asked"; then
            age=$(awk 'tolower($1) == "kvs-map-age-ms:" { print $2 + 0 }' "$work/asked.head")
            [ "${age:-0}" -lt 1500 ] || continue # a metadata server that is cut off
            cat "$work/asked"
            return 0
        fi
    done
    return 1
}

says() { # JQ-FILTER KIND PATH: whether it is true of the response
    ask "$2" "$3" 2>/dev/null | jq -e "$1" >/dev/null 2>&1
}

node_ready() { # NAME
    node_runs "$1" || fail "$1 exited during the start"
    node_get "$1" /readyz -o /dev/null
}

node_explains() { # NAME TEXT: whether that is why it is not ready
    [[ $(curl -s --max-time 10 "$(node_url "$1")/readyz") = *"$2"* ]]
}

wait_ready() { # NAME [SECONDS]
    wait_for "${2:-60}" "$1 to be ready" node_ready "$1"
}

wait_quorum() { # [SECONDS]
    wait_for "${1:-30}" "a leader of the metadata servers" says '.leader != null' metadata /v1/quorum
}

quorum_leader() { # prints its name, after an election if one is under way
    wait_quorum 60
    jq -r .leader "$work/asked"
}

wait_healthy() { # [SECONDS]
    wait_for "${1:-60}" "a healthy cluster" says '.status == "healthy"' metadata /v1/cluster
}

partition_leader() { # TABLE PARTITION
    ask metadata "/v1/tables/$1/partitions" |
        jq -r --argjson p "$2" '.partitions[] | select(.id == $p) | .leader // empty'
}

wait_leaders() { # TABLE [SECONDS]: until every partition has a leader
    wait_for "${2:-30}" "leaders of table $1" says \
        '(.partitions | length > 0) and all(.partitions[]; .leader != null)' metadata \
        "/v1/tables/$1/partitions"
}

wait_isr() { # TABLE COUNT [SECONDS]: until every partition has that many replicas in sync
    wait_for "${3:-60}" "$2 replicas in sync of table $1" says \
        "(.partitions | length > 0) and all(.partitions[]; .leader != null and (.isr | length) == $2)" \
        metadata "/v1/tables/$1/partitions"
}

wait_node_state() { # NAME STATE [SECONDS]
    wait_for "${3:-30}" "$1 to be $2" says \
        ".nodes[] | select(.id == \"$1\") | .state == \"$2\"" metadata /v1/nodes
}

table_create() { # JSON: creates a table and waits for its leaders
    ask metadata /v1/tables -X POST -H 'Content-Type: application/json' -d "$1" >/dev/null ||
        fail "cannot create $1"
    wait_leaders "$(jq -r .name <<<"$1")"
}

# ---- load -----------------------------------------------------------------------------------------

load_start() { # [ARGUMENTS OF history]: runs on $table with all storage nodes; writes $work/history
    local endpoints
    endpoints=$(for name in $(names_of storage) $(names_of standalone); do
        echo "$name=$(node_url "$name")"
    done | comma)
    "${mortal[@]}" "$build_dir/tests/history" -e "$endpoints" -t "$table" -o "$work/history" "$@" \
        2>"$work/history.log" &
    load_pid=$!
}

load_acknowledged() { # number of writes so far
    awk '$1 !~ /^[#!]/ && $4 != "get" && $4 != "any" && $8 == "ok" { n++ } END { print n + 0 }' \
        "$work/history" 2>/dev/null || echo 0
}

load_reached() { # WRITES
    kill -0 "$load_pid" 2>/dev/null || fail "the load exited: $(cat "$work/history.log")"
    [ "$(load_acknowledged)" -ge "$1" ]
}

load_wait() { # WRITES [SECONDS]: until that many more writes are acknowledged
    local goal=$(($(load_acknowledged) + $1))
    wait_for "${2:-60}" "$1 more acknowledged writes" load_reached "$goal"
}

load_mark() { # marks the moment of the fault
    kill -USR1 "$load_pid"
}

# Ends the load and reads every key once more.
load_stop() {
    local rc=0
    kill -TERM "$load_pid"
    wait "$load_pid" || rc=$?
    load_pid=''
    cat "$work/history.log"
    [ $rc = 0 ] || fail "the load found an error"
}

load_check() { # [LEAST]: minimum number of acknowledged writes before the first mark; with less the run is invalid
    local rc=0
    "$build_dir/tests/check_history" -m "${1:-0}" "$work/history" || rc=$?
    [ $rc = 0 ] || fail "the history is inconsistent ($rc)"
}

load_end() { # [LEAST]
    load_stop
    load_check "$@"
}
