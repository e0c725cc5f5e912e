# SPDX-License-Identifier: MIT
# shellcheck shell=bash
#
# A whole cluster on loopback for experiments: three metadata and three storage servers, each with its own data
# directory and free ports, a table with eight partitions and three replicas that contains the package index of this
# machine, the Redis protocol, and a dashboard. Then prints the status when it changes, and reads commands from the
# keyboard.

# shellcheck source=packaging/dev.d/run.sh
. packaging/dev.d/run.sh

CLUSTER_METADATA=3
CLUSTER_STORAGE=3
cluster_keep='' cluster_configuration='' cluster_status=''
declare -A cluster_pid=() cluster_rest=() cluster_raft=() cluster_redis=()

cluster_help() {
    cat <<'TEXT'
commands: kill NODE | pause NODE | resume NODE | start NODE | stop NODE | nodes | help | quit
          NODE is one of those above, as in: kill storage-2
TEXT
}

cluster_port() {
    local port chosen=" ${cluster_rest[*]} ${cluster_raft[*]} ${cluster_redis[*]} "
    while port=$((20000 + RANDOM % 12000)); do
        [[ $chosen == *" $port "* ]] || (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null || break
    done
    echo "$port"
}

cluster_list() { # KIND COUNT FUNCTION: "[a, b, c]", what the function prints for each server
    local i list=
    for i in $(seq "$2"); do
        list+="${list:+, }$($3 "$1-$i")"
    done
    echo "[$list]"
}
cluster_member() { echo "$1@127.0.0.1:${cluster_raft[$1]}"; }
cluster_address() { echo "127.0.0.1:${cluster_rest[$1]}"; }
cluster_rest_of() { echo "http://$(cluster_address "$1")"; }

cluster_has_redis() { [ -e build/lib/kvs/plugins/transport-resp.so ]; }

# A repository with a document for each kind of server. The config server is notified of each commit.
cluster_repository() {
    local kind
    git init -q -b main "$cluster_configuration"
    git -C "$cluster_configuration" config user.name "${USER:-me}"
    git -C "$cluster_configuration" config user.email "${USER:-me}@localhost"
    for kind in metadata storage; do
        echo 'node: {log: {level: info}}' >"$cluster_configuration/$kind.yaml"
    done
    git -C "$cluster_configuration" add .
    git -C "$cluster_configuration" commit -qm 'the first configuration'
    printf '#!/bin/sh\nexec curl -s -o /dev/null -X POST %s/v1/config/refresh\n' "$(cluster_rest_of config)" \
        >"$cluster_configuration/.git/hooks/post-commit"
    chmod +x "$cluster_configuration/.git/hooks/post-commit"
}

cluster_start() { # NODE
    local node=$1 args
    args=(--set "node.id=$node" --set "node.data_dir=$cluster_dir/$node" --set node.threads=1
        --set "plugins.transport.rest.listen=127.0.0.1:${cluster_rest[$node]}")
    if [ -n "$cluster_configuration" ]; then
        case $node in
            metadata-* | storage-*)
                args+=(--set "config_server={url: \"$(cluster_rest_of config)\", application: ${node%-*}}")
                ;;
        esac
    fi
    case $node in
        config)
            args=(-c etc/config.yaml "${args[@]}"
                --set "plugins.service.config.repository=$cluster_configuration")
            ;;
        metadata-*)
            args=(-c etc/metadata.yaml "${args[@]}"
                --set "plugins.consensus.raft.listen=127.0.0.1:${cluster_raft[$node]}"
                --set "plugins.consensus.raft.members=$(cluster_list metadata $CLUSTER_METADATA cluster_member)")
            ;;
        dashboard)
            args=(-c etc/dashboard.yaml "${args[@]}/dashboard"
                --set "plugins.service.dashboard.users_file=$cluster_dir/users"
                --set "plugins.service.dashboard.cluster=$(cluster_list metadata $CLUSTER_METADATA cluster_rest_of)")
            ;;
        *)
            args=(-c etc/storage.yaml "${args[@]}"
                --set "plugins.service.storage.metadata=$(cluster_list metadata $CLUSTER_METADATA cluster_address)")
            ! cluster_has_redis ||
                args+=(--set "plugins.transport.resp.listen=127.0.0.1:${cluster_redis[$node]}" --set 'plugins.procedure.redis={}'
                    --set 'plugins.command.json={}')
            [ -z "$cluster_transport" ] ||
                args+=(--set "plugins.service.storage.replication.transport=$cluster_transport")
            ;;
    esac
    mkdir -p "$cluster_dir"
    build/bin/kvsd "${args[@]}" >>"$cluster_dir/$node.log" 2>&1 &
    cluster_pid[$node]=$!
    disown # otherwise the shell reports when a server is killed manually
}

cluster_nodes() { # the config server first, because the others need it when they start
    local i
    [ -z "$cluster_configuration" ] || echo config
    for i in $(seq $CLUSTER_METADATA); do echo "metadata-$i"; done
    for i in $(seq $CLUSTER_STORAGE); do echo "storage-$i"; done
    echo dashboard
}

cluster_end() {
    local node
    trap - INT TERM EXIT
    for node in "${!cluster_pid[@]}"; do
        kill -CONT "${cluster_pid[$node]}" 2>/dev/null || true
        kill -TERM "${cluster_pid[$node]}" 2>/dev/null || true
    done
    for node in "${!cluster_pid[@]}"; do
        while kill -0 "${cluster_pid[$node]}" 2>/dev/null; do sleep 0.1; done
    done
    [ -n "$cluster_keep" ] || rm -rf "$cluster_dir"
}

# The response of any metadata server, or nothing.
cluster_ask() {
    local i
    for i in $(seq $CLUSTER_METADATA); do
        curl --silent --fail --max-time 2 "http://127.0.0.1:${cluster_rest[metadata-$i]}$1" 2>/dev/null && return
    done
    return 1
}

cluster_wait() { # SECONDS WHAT COMMAND..
    local left=$(($1 * 5)) what=$2
    shift 2
    until "$@" >/dev/null 2>&1; do
        left=$((left - 1))
        if [ $left -le 0 ]; then
            cluster_keep=1 # the logs contain the reason
            die "$what: timed out; the logs are in $cluster_dir"
        fi
        sleep 0.2
    done
}

cluster_has_nodes() { [ "$(cluster_ask /v1/nodes | jq '[.nodes[] | select(.state == "active")] | length')" = $CLUSTER_STORAGE ]; }

# Prints the status if it has changed.
cluster_show_status() {
    local verdict map
    verdict=$(cluster_ask /v1/cluster | jq -r '.status + (if (.reasons | length) > 0 then ": " + .reasons[0].subject + " " + .reasons[0].text else "" end)') ||
        verdict='no metadata server responds'
    map=$(cluster_ask /v1/metadata | jq -r '
        ([.partitions[].leader] | group_by(.) | map((.[0] // "none") + " leads " + (length | tostring)) | join(", ")) +
        ", in sync " + ([.partitions[].isr | length] | add | tostring) + "/" +
        ([.partitions[].replicas | length] | add | tostring)') || map=
    [ "$verdict  $map" != "$cluster_status" ] || return 0
    cluster_status="$verdict  $map"
    printf '%s  %s\n' "$(date +%T)" "$cluster_status"
}

cluster_command() {
    local verb=${1:-} node=${2:-}
    case $verb in
        kill | pause | resume | start | stop)
            [ -n "${cluster_rest[${node:-none}]:-}" ] || {
                echo "which node? $(cluster_nodes | tr '\n' ' ')"
                return
            }
            ;;&
        pause | resume | stop | kill)
            kill -0 "${cluster_pid[$node]}" 2>/dev/null || {
                echo "$node is not running. Start it: start $node"
                return
            }
            ;;&
        kill) kill -KILL "${cluster_pid[$node]}" && echo "killed $node" ;;
        pause) kill -STOP "${cluster_pid[$node]}" && echo "paused $node" ;;
        resume) kill -CONT "${cluster_pid[$node]}" && echo "resumed $node" ;;
        stop) kill -TERM "${cluster_pid[$node]}" && echo "$node hands over its partitions and stops" ;;
        start)
            if kill -0 "${cluster_pid[$node]}" 2>/dev/null; then
                echo "$node is already running"
            else
                cluster_start "$node" && echo "started $node"
            fi
            ;;
        nodes) cluster_ask /v1/nodes | jq -r '.nodes[] | .id + " " + .state + " " + (.endpoints | join(" "))' ;;
        quit | exit) return 1 ;;
        '') ;;
        *) cluster_help ;;
    esac
    return 0
}

cluster_table() {
    api -H 'Content-Type: application/json' --data '{
        "name": "packages", "partitions": 8, "replication_factor": 3, "min_in_sync_replicas": 2,
        "indexes": [
            {"name": "section", "type": "string", "path": "/section"},
            {"name": "maintainer", "type": "string", "path": "/maintainer"},
            {"name": "installed_size", "type": "number", "path": "/installed_size"}]}' \
        "$1/v1/tables" >/dev/null
}

cluster_redis_leader() { cluster_ask /v1/tables/redis-0/partitions | jq -er '.partitions[0].leader // empty'; }

# Explains how to watch a counter through a failover. The client must not be connected to the server that is killed.
cluster_redis_tell() {
    local leader other=storage-1
    api -H 'Content-Type: application/json' --data '{"name": "redis-0", "partitions": 1, "replication_factor": 3}' \
        "$(cluster_rest_of metadata-1)/v1/tables" >/dev/null
    cluster_wait 60 "a leader for redis-0" cluster_redis_leader
    leader=$(cluster_redis_leader)
    [ "$leader" != $other ] || other=storage-2
    printf '  %-13s %s\n' 'count' "redis-cli -p ${cluster_redis[$other]} -r -1 -i 0.2 incr visits" \
        '' "Run that in another terminal, and kill the leader of the counter here: kill $leader"
    command -v redis-cli >/dev/null || printf '  %-13s %s\n' '' 'redis-cli is in the package redis-tools'
}

cluster_config_tell() {
    cat <<TEXT
  configuration $cluster_configuration, a git repository. A commit there is live on all servers:
    sed -i s/info/debug/ $cluster_configuration/storage.yaml
    git -C $cluster_configuration commit -am 'more to read'
TEXT
}

# cluster [--transport rest|grpc] [--config-server]
verb_cluster() {
    local node words
    cluster_transport=''
    while [ $# -gt 0 ]; do
        case $1 in
            --transport) cluster_transport=${2:-} && shift 2 ;;
            --config-server) cluster_configuration=yes && shift ;;
            *) die "cluster: there is no option '$1'; packaging/dev help lists them" ;;
        esac
    done
    case $cluster_transport in '' | rest | grpc) ;; *) die "cluster: --transport rest or grpc" ;; esac
    say "building: some minutes the first time"
    build_programs
    cluster_dir=$(mktemp -d "${TMPDIR:-/tmp}/kvs-cluster.XXXXXX")
    [ -z "$cluster_configuration" ] || cluster_configuration=$cluster_dir/configuration
    trap 'cluster_end; exit 0' INT TERM
    trap cluster_end EXIT
    for node in $(cluster_nodes); do
        cluster_rest[$node]=$(cluster_port)
        cluster_raft[$node]=$(cluster_port)
        cluster_redis[$node]=$(cluster_port)
    done
    say "starting $CLUSTER_METADATA metadata and $CLUSTER_STORAGE storage servers, data and logs in $cluster_dir"
    dashboard_user "$cluster_dir"
    [ -z "$cluster_configuration" ] || cluster_repository
    for node in $(cluster_nodes); do cluster_start "$node"; done
    cluster_wait 60 "three storage servers" cluster_has_nodes
    cluster_table "$(cluster_rest_of metadata-1)"
    load_packages "$(cluster_rest_of storage-1)" "$cluster_dir"
    say "the cluster is up"
    for node in $(cluster_nodes); do
        words=("$(cluster_rest_of "$node")")
        [[ $node != storage-* ]] || ! cluster_has_redis || words+=(" redis://127.0.0.1:${cluster_redis[$node]}")
        [ "$node" = dashboard ] || printf '  %-13s %s\n' "$node" "${words[*]}"
    done
    printf '  %-13s %s\n' 'try' "build/bin/kvsctl top --endpoint $(cluster_rest_of metadata-1)"
    ! cluster_has_redis || cluster_redis_tell
    dashboard_tell "$(cluster_rest_of dashboard)" "$cluster_dir"
    [ -z "$cluster_configuration" ] || cluster_config_tell
    cluster_help
    while :; do
        if read -r -t 1 -a words; then
            cluster_command "${words[@]}" || break
        elif [ $? -le 128 ]; then
            sleep 1 # standard input has ended
        fi
        cluster_show_status
    done
}
