#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# A firewall rejects the connections of all other servers to a leader, and holds back its heartbeats. It looks dead,
# but clients still reach it. Once its successor has acknowledged a write, it must not return the old value (R14).
# The lease is long, so a successor that did not wait for its end would be noticed on a slow machine, too.
#
#   rejected.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
KVS_NET=proxy
# shellcheck source=tests/lib/cluster.sh
. "$source_dir/tests/lib/cluster.sh"
metadata_set=(--set plugins.service.metadata.session_timeout=10m)

direct() { # NAME PATH [CURL ARGUMENTS]
    node_get "$1" "/v1/tables/t$2" -H 'KVS-Route: direct' "${@:3}"
}

is_heard_since() { # MILLISECONDS since 1970
    says ".heard_ms_ago != null and .heard_ms_ago < $(($(date +%s%3N) - $1))" metadata "/v1/nodes/$leader"
}

successor_writes() {
    local name
    for name in $(names_of storage | grep -vx "$leader"); do
        ! direct "$name" /items/a -X PUT -d new -o /dev/null || return 0
    done
    return 1
}

cluster_start 1 3
table_create '{"name":"t","partitions":1,"replication_factor":3,"min_in_sync_replicas":2}'
wait_isr t 3
wait_for 60 "early fencing" says '.configuration[] | select(.name == "heartbeat_interval") | .value == "100ms"' \
    metadata /v1/configuration
ask metadata /v1/configuration -X PATCH --json '{"lease": "5s"}' -o /dev/null || fail "the lease cannot be set"
leader=$(partition_leader t 0)
for _ in 1 2; do # the response to the first brings the lease, and only then is the second sent
    wait_for 60 "a heartbeat" is_heard_since "$(date +%s%3N)"
done
wait_for 60 "the first write" direct "$leader" /items/a -X PUT -d old -o /dev/null

# Not net_cut, which takes longer than the lease on a busy machine.
proxy_ctl metadata-1 9200 from "${node_pid[$leader]}" stall both
# A heartbeat that arrived after a refused call would show that the server lives, and it would not be fenced early.
wait_for 60 "its last heartbeat" says '.heard_ms_ago > 300' metadata "/v1/nodes/$leader"
for port in $(node_ports "$leader"); do
    proxy_ctl "$leader" "$port" refuse
    proxy_ctl "$leader" "$port" reset
done
wait_for 60 "a write of the successor" successor_writes
! direct "$leader" /items/a || fail "the former leader answers a get"
[[ $(direct "$leader" /items) != *'"old"'* ]] || fail "the former leader lists the old value"
[ "$(direct "$leader" '/items/a?read=any')" = old ] ||
    fail "the former leader does not have the old value, so nothing was tested"

proxy_ctl metadata-1 9200 heal
for port in $(node_ports "$leader"); do proxy_ctl "$leader" "$port" heal; done
wait_isr t 3
[ "$(node_get "$leader" /v1/tables/t/items/a --retry 20)" = new ] || fail "the write of the successor is lost"
echo "rejected: as expected"
