#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Servers with four event loops: those share a thread, and their fetches travel together.
#
#   loops.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
KVS_NET=plain
# shellcheck source=tests/lib/cluster.sh
. "$source_dir/tests/lib/cluster.sh"
storage_set=(--set node.threads=4)

total() { # PATTERN: the sum of these series on all servers
    local name
    for name in $(names_of standalone); do
        node_get "$name" /metrics
    done | awk -v p="^$1" '$0 ~ p { n += $NF } END { print n + 0 }'
}

share_threads() { [ "$(total kvs_loop_threads)" = 3 ]; }

# Each batch writes to every loop of every leader. So loops that fetch by themselves need 24 requests for it.
fetch_together() {
    local before
    before=$(total 'kvs_requests_total.*replica.fetch')
    node_get standalone-1 '/v1/tables/t/batch#[1-20]' -H 'Content-Type: application/json' -d "$batch" >/dev/null &&
        [ $(($(total 'kvs_requests_total.*replica.fetch') - before)) -lt $((20 * 18)) ]
}

batch=$(jq -nc '[range(200) | {op: "put", key: "k\(.)", value: "v"}]')
cluster_joined 3
table_create '{"name":"t","partitions":48,"replication_factor":3}'
wait_isr t 3
wait_for 60 "the loops to share a thread" share_threads
wait_for 90 "the loops to fetch together" fetch_together
echo "loops: as expected"
