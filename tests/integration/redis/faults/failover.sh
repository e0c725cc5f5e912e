#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# A client whose server stays up does not notice a failover. Leaders are killed, paused and cut off, while a job queue
# runs, and then while replies are compared with those of redis-server, and then under pipelines and fan-outs in a database
# with slots. If the clients' server leads, it is deposed, too.
#
#   failover.sh SOURCE_DIR BUILD_DIR [QUEUE_FAILOVERS COMPARED_FAILOVERS SLOTS_FAILOVERS]
set -euo pipefail
# shellcheck disable=SC2034 # for cluster.sh
source_dir=$1 build_dir=$2 KVS_NET=${3:+proxy}
KVS_NET=${KVS_NET:-plain} # the first three faults need no proxies, which are slow on a busy machine
# shellcheck source=tests/lib/cluster.sh
. "$source_dir/tests/lib/cluster.sh"
command -v redis-server >/dev/null || skip "there is no redis-server"
# shellcheck disable=SC2034 # for cluster.sh
metadata_set=(--set plugins.service.metadata.session_timeout=1500ms)
read -r port < <("${mortal[@]}" python3 "$source_dir/tests/lib/ports.py" 127.0.0.1 1)
tests=$source_dir/tests/integration/redis
own=storage-1 faults=(strand pause kill cut mute) fault_count=0

node_prepare() {
    [[ $1 = storage-* ]] || return 0
    node_set[$1]='--set plugins.procedure.redis.commands.timeout=1m --set plugins.procedure.redis.scripts.timeout=1m'
    # A busy machine may take long to elect a leader.
    [ "$1" != $own ] ||
        node_set[$1]+=" --set plugins.transport.resp.listen=127.0.0.1:$port --set plugins.transport.resp.retry_timeout=1m"
}

rounds() { cat "$work/rounds" 2>/dev/null || echo 0; }
has_rounds() { # COUNT
    kill -0 "$load_pid" 2>/dev/null || fail "the clients have noticed failover $fault_count"
    [ "$(rounds)" -ge "$1" ]
}
more_rounds() { wait_for 120 "the clients to continue" has_rounds $(($(rounds) + 2)); }
is_deposed() { says ".partitions[0].leader | . != null and . != \"$leader\"" metadata "/v1/tables/$1/partitions"; }
has_preferred() { # TABLE
    ask metadata "/v1/tables/$1/elect-preferred" -X POST >/dev/null
    says '.partitions[0] | .leader == "storage-2" and (.isr | length) == 3' metadata "/v1/tables/$1/partitions"
}
# A server that fails again and again is sidelined for minutes. Electing the preferred leaders of any table ends that.
has_settled() { # TABLE
    says 'all(.partitions[]; .leader != null and (.isr | length) == 3)' metadata "/v1/tables/$1/partitions" || {
        ask metadata /v1/tables/unused/elect-preferred -X POST >/dev/null
        false
    }
}
settle() {
    local table
    for table in redis-0 redis-channels redis-1; do
        wait_for 120 "3 replicas in sync of table $table" has_settled $table
    done
}

fail_over() { # TABLE
    local fault=${faults[fault_count++ % ${#faults[@]}]} third
    leader=$(partition_leader "$1" 0)
    [ -n "$leader" ] || return 0 # a busy machine has caused one by itself
    third=$(names_of storage | grep -vx -e $own -e "$leader" | head -n 1)
    case $leader:$fault in
        "$own":mute | *:cut) net_isolate "$leader" ;;
        "$own":* | *:pause) node_pause "$leader" ;;
        *:kill) node_kill "$leader" ;;
        *:mute) # it gets requests, but its responses are lost
            net_drop "$leader" $own
            net_cut "$leader" metadata-1
            ;;
        *:strand) # writes reach the followers, but cannot be committed before the leader dies
            node_pause "$third"
            sleep 0.1
            node_kill "$leader"
            node_continue "$third"
            ;;
    esac
    wait_for 120 "the successor of $leader" is_deposed "$1"
    [ "$leader" = $own ] || more_rounds
    net_heal
    [ -z "${node_paused[$leader]:-}" ] || node_continue "$leader"
    node_runs "$leader" || node_start "$leader"
    settle
    more_rounds
}

run() { # LOAD TABLE FAILOVERS
    rm -f "$work/rounds" "$work/stop"
    PYTHONPATH=$tests "${mortal[@]}" python3 -B "$tests/faults/failover_load.py" "$source_dir" "$build_dir" \
        "$1" "$work" "$port" "$(node_url $own)" &
    load_pid=$!
    more_rounds
    for i in $(seq "$3"); do
        fail_over "$2"
        [ $((i % 7)) != 0 ] || fail_over redis-channels
    done
    touch "$work/stop"
    wait "$load_pid" || fail "the clients have noticed a failover"
    load_pid=''
}

cluster_start 1 3
for name in redis-0 redis-channels; do # both begin with the same leader
    table_create "{\"name\":\"$name\",\"partitions\":1,\"max_value_bytes\":\"16MiB\"}"
    ask metadata "/v1/tables/$name/partitions/0/reassign" --json '{"replicas":["storage-2","storage-3","storage-1"]}' >/dev/null
    wait_for 60 "the leader of $name" has_preferred $name
done
table_create '{"name":"redis-1","partitions":4,"slots":"on"}'
table_create '{"name":"unused","partitions":1}'
run queue redis-0 "${3:-2}"
run compare redis-0 "${4:-1}"
[ -n "${5:-}" ] || faults=(strand)
run slots redis-1 "${5:-1}"
repeats=$(node_get $own /metrics | awk '$1 == "kvs_redis_repeated_total" { print $2 }')
[ "$repeats" -gt 0 ] || fail "no command was in doubt"
echo "$fault_count failovers, $repeats requests in doubt"
