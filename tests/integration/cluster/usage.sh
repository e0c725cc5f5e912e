#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Who does what: a request counts once, for its table, on the server that the client has called. A viewer cannot keep
# others from backing up.
#
#   usage.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
KVS_NET=plain
# shellcheck source=tests/lib/cluster.sh
. "$source_dir/tests/lib/cluster.sh"

is() { # STATUS NAME PATH [CURL ARGUMENTS]
    [ "$(curl -s -o "$work/answer" -w '%{http_code}' --max-time 30 "${@:4}" "$(node_url "$2")$3")" = "$1" ]
}

expect() { is "$@" || fail "${*:2}: expected $1: $(cat "$work/answer")"; }

adds_up() { # SERIES SUM: over both storage servers
    [ "$(curl -sf "$(node_url storage-1)/metrics" "$(node_url storage-2)/metrics" |
        awk -v series="$1" '$1 == series { sum += $2; seen = 1 } END { print seen ? sum : "none" }')" = "$2" ]
}

metric() { wait_for 30 "$1 = $2" adds_up "$@"; }

# A server that was sidelined for a moment may take long to return. The viewer's backup must not become idle meanwhile.
clocks_agree() {
    is 200 "$leader" "$begin&cursor=$first" "${viewer[@]}" || true
    says "[.reasons[] | select(.code == \"clock\") | .subject] - [\"metadata-1\"] == []" metadata /v1/cluster
}

# The clocks of both storage servers are the majority (R24). A lone metadata server is then the one that is wrong.
clocks_set() { # SECONDS
    node_fault storage-1 "clock=$1"
    node_fault storage-2 "clock=$1"
    wait_for 120 "the time of the cluster" clocks_agree
    sleep 0.5
}

node_prepare() { [[ $1 != storage-* ]] || ! faults_work || node_faults "$1"; }

cluster_start 1 2
table_create '{"name": "t", "partitions": 1, "replication_factor": 1, "max_items": 2}'
table_create '{"name": "cache", "partitions": 1, "replication_factor": 1, "max_items": 2, "when_full": "evict"}'
leader=$(partition_leader t 0)
other=storage-$((3 - ${leader#storage-}))

expect 201 "$other" /v1/tables/t/items/a -X PUT -d 12345
expect 201 "$leader" /v1/tables/t/items/b -X PUT -d 12345
expect 200 "$other" /v1/tables/t/items/a
metric 'kvs_table_sent_bytes_total{table="t"}' 5
expect 507 "$other" /v1/tables/t/items/c -X PUT -d 12345
expect 404 "$other" /v1/tables/t/items/c
expect 404 "$other" /v1/tables/unknown/items/c
for key in a b c; do
    expect 201 "$other" "/v1/tables/cache/items/$key" -X PUT -d 1
done
metric 'kvs_table_requests_total{table="t"}' 5
metric 'kvs_table_errors_total{table="t"}' 1
metric 'kvs_table_received_bytes_total{table="t"}' 15
metric 'kvs_table_hits_total{table="t"}' 1
metric 'kvs_table_misses_total{table="t"}' 1
metric 'kvs_table_evictions_total{table="cache"}' 1
metric 'kvs_table_requests_total{table="unknown"}' none
metric 'kvs_requests_total{method="items.put",status="2xx"}' 5
metric 'kvs_request_seconds_count{method="items.get"}' 3
metric 'kvs_request_failed_seconds_count{method="items.put"}' 1
wait_for 30 "the table's usage on both servers, though one has no replica" \
    says '[.usage[] | .requests] | sort == [1, 4]' metadata /v1/tables/t/partitions

# An operator's backup waits for that of a viewer, but has the next turn, and does not wait for ever.
begin='/v1/tables/t/backup?partition=0'
viewer=(-H 'KVS-Role: viewer')
cursor() { jq -r .cursor "$work/answer"; }
expect 201 "$other" "$begin" -X POST "${viewer[@]}"
first=$(cursor)
expect 429 "$other" "$begin" -X POST
expect 204 "$other" "$begin&cursor=$first" -X DELETE "${viewer[@]}"
expect 429 "$other" "$begin&yield=false" -X POST "${viewer[@]}"
expect 200 "$other" /v1/tables/t/backup -X POST
expect 201 "$other" "$begin" -X POST "${viewer[@]}"
first=$(cursor)
if faults_work; then
    for seconds in 20 40 60 80 100 120 140; do
        clocks_set "$seconds"
        expect 200 "$leader" "$begin&cursor=$first" "${viewer[@]}"
    done
    expect 429 "$other" "$begin" -X POST "${viewer[@]}"
    expect 201 "$other" "$begin" -X POST
    expect 404 "$leader" "$begin&cursor=$first" "${viewer[@]}"
    clocks_set 0
fi

# A hundred tables have series of their own. The place of a deleted one goes to the next.
for i in $(seq 3 101); do
    expect 201 metadata-1 /v1/tables -H 'Content-Type: application/json' \
        -d "{\"name\": \"t$i\", \"partitions\": 1, \"replication_factor\": 1}"
done
wait_for 30 "the last table" is 404 "$other" /v1/tables/t100/items/a
wait_for 30 "the last table" is 201 "$other" /v1/tables/t101/items/a -X PUT -d 123
metric 'kvs_table_received_bytes_total{table="(other)"}' 3
metric 'kvs_table_requests_total{table="t101"}' none
expect 204 metadata-1 /v1/tables/t -X DELETE
metric 'kvs_table_requests_total{table="t"}' none
metric 'kvs_table_requests_total{table="t101"}' 0
echo "usage: each request counts once, for its table"
