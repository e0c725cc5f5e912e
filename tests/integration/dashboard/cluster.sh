#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The dashboard of a cluster backs up a table and restores it, as its pages do: dashboard/src/api/backup.ts.
#
#   cluster.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
# shellcheck disable=SC2034 # for cluster.sh
source_dir=$1 build_dir=$2 KVS_NET=plain
# shellcheck source=tests/lib/cluster.sh
. "$source_dir/tests/lib/cluster.sh"
front=''
trap '[ -z "$front" ] || kill -KILL "$front" 2>/dev/null || true; cluster_cleanup' EXIT

me() { # METHOD PATH [CURL ARGUMENTS]: as a page
    curl -sS --fail-with-body -X "$1" -b "$work/jar" -c "$work/jar" -H 'KVS-Dashboard: 1' -D "$work/head" \
        -o "$work/body" "${@:3}" "$url$2" || fail "$1 $2: $(cat "$work/body")"
}

cluster_start 1 3
table_create '{"name":"orders","partitions":6,"replication_factor":2}'
wait_isr orders 2
seq 3000 | jq -c '{op: "put", key: "k\(.)", value: "v\(.)"}' |
    curl -sSf -o "$work/said" -H 'Content-Type: application/x-ndjson' --data-binary @- \
        "$(node_url storage-1)/v1/tables/orders/batch" || fail "no items: $(cat "$work/said")"

mkdir "$work/pages"
echo hello >"$work/pages/index.html"
echo alice-password | "$build_dir/bin/kvsd" user new alice --role admin --file "$work/users" >/dev/null
"$build_dir/bin/kvsd" -c "$source_dir/etc/dashboard.yaml" --set "node.data_dir=$work/front" \
    --set plugins.transport.rest.listen=127.0.0.1:0/dashboard \
    --set "plugins.service.dashboard={users_file: $work/users, pages: $work/pages, cluster: ['$(node_url metadata-1)']}" \
    2>"$work/front.log" &
front=$!
wait_for 20 "the dashboard" test -s "$work/front/endpoints.json"
url=$(jq -r .services.dashboard "$work/front/endpoints.json")
me POST /session -H 'Content-Type: application/json' -d '{"name":"alice","password":"alice-password"}'

me GET /v1/tables/orders
command jq -c '{format: "kvs-table-1", as_of: 1, table: .}' "$work/body" >"$work/saved"
items=0
for partition in 0 1 2 3 4 5; do
    me POST "/v1/tables/orders/backup?partition=$partition"
    items=$((items + $(jq .items "$work/body"))) cursor=$(jq -r .cursor "$work/body")
    while [ -n "$cursor" ]; do
        me GET "/v1/tables/orders/backup?partition=$partition&cursor=$cursor"
        cat "$work/body" >>"$work/saved"
        cursor=$(tr -d '\r' <"$work/head" | sed -n 's/^KVS-Next: //p')
    done
done
[ $items = 3000 ] || fail "$items items are saved"
crc=$(/usr/bin/python3 - "$work/saved" <<'PYTHON'
import sys

crc = 0xffffffff
for byte in open(sys.argv[1], 'rb').read():
    crc ^= byte
    for _ in range(8):
        crc = crc >> 1 ^ (0x82f63b78 if crc & 1 else 0)
print(f'{crc ^ 0xffffffff:08x}')
PYTHON
)
echo "{\"end\":true,\"items\":$items,\"crc32c\":\"$crc\"}" >>"$work/saved"
me POST '/v1/restore?table=again' --data-binary "@$work/saved"
[ "$(command jq -c . "$work/body")" = '{"name":"again","items":3000}' ] || fail "restored: $(cat "$work/body")"
wait_leaders again
me GET /v1/tables/again/items/k7
[ "$(cat "$work/body")" = v7 ] || fail "k7 is '$(cat "$work/body")'"
echo "$items items came back"
