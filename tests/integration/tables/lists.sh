#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Lists in key order over all partitions, cursors, and queries by secondary index. For concurrent writes see
# passes.sh.
#
#   lists.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
count=500

fill() {
    create_table '{"name":"t","partitions":5,"indexes":[{"name":"color","type":"string"},
        {"name":"size","type":"number","path":"/size"},{"name":"tags","type":"string","path":"/tags"}]}'
    for i in $(seq -w 0 $((count - 1))); do
        printf '{"op":"put","key":"k%s","content_type":"application/json","value":"{\\"size\\":%s,\\"tags\\":[\\"a\\",\\"m%s\\"]}","indexes":{"color":"c%s"}}\n' \
            "$i" "$((10#$i - 100))" "$((10#$i % 5))" "$((10#$i % 7))"
    done >"$work/operations"
    request POST /v1/tables/t/batch -H 'Content-Type: application/x-ndjson' \
        --data-binary "@$work/operations"
    expect 200
    [ "$(grep -c '"status":201' "$work/body")" = $count ] || fail "not every item was created"
}

# All keys of a list or query, page by page. RESTART=1: the server is killed after each page.
walk() { # PATH-WITH-QUERY [WHAT OF EACH PAGE]
    local cursor='' next
    : >"$work/keys"
    while :; do
        request GET "$1${cursor:+&cursor=$cursor}"
        expect 200
        jq -r "${2:-.items[].key}" "$work/body" >>"$work/keys"
        next=$(jq -r '.next // empty' "$work/body")
        [ -n "$next" ] || break
        cursor=$next
        if [ "${RESTART:-0}" = 1 ]; then
            server_kill
            server_start
        fi
    done
}

expect_keys() { # FILE
    cmp -s "$1" "$work/keys" || fail "the keys differ: $(diff "$1" "$work/keys" | head -5)"
}

lists() {
    seq -f 'k%03g' 0 $((count - 1)) >"$work/all"
    walk "/v1/tables/t/items?limit=37&values=false"
    expect_keys "$work/all"
    RESTART=1 walk "/v1/tables/t/items?limit=150&values=false"
    expect_keys "$work/all"
    walk "/v1/tables/t/items?limit=1000&max_bytes=4000"
    expect_keys "$work/all"
    walk "/v1/tables/t/items?prefix=k12&limit=3"
    grep '^k12' "$work/all" >"$work/wanted"
    expect_keys "$work/wanted"
    walk "/v1/tables/t/items?start=k100&end=k200&limit=33"
    awk '$0 >= "k100" && $0 < "k200"' "$work/all" >"$work/wanted"
    expect_keys "$work/wanted"
    request GET "/v1/tables/t/items?limit=2" -H 'Accept: application/x-ndjson'
    expect 200
    [ "$(wc -l <"$work/body")" = 2 ] || fail "NDJSON must have one item per line"
    local next
    next=$(header KVS-Next)
    [ -n "$next" ] || fail "an NDJSON page has no cursor"
    request GET "/v1/tables/t/items?limit=2&cursor=$next" -H 'Accept: application/x-ndjson'
    [ "$(jq -r .key "$work/body" | xargs)" = 'k002 k003' ] || fail "the second NDJSON page is different"
    request GET "/v1/tables/t/items?start=k499" -H 'Accept: application/x-ndjson'
    [ -z "$(header KVS-Next)" ] || fail "the last NDJSON page has a cursor"
    request GET "/v1/tables/t/items?limit=1001"
    expect 400
    request GET "/v1/tables/t/items?cursor=AAAA"
    expect 400
    request GET "/v1/tables/t/items?partition_key=k007"
    expect 200
    expect_json '[.items[].key] | contains(["k007"])' true
}

# A cursor can only be used for the query that returned it.
foreign_cursors() {
    create_table '{"name":"u","partitions":5,"indexes":[{"name":"color"}]}'
    local list query path at
    request GET '/v1/tables/t/items?limit=10&prefix=k1&values=false'
    list=$(jq -r .next "$work/body")
    request GET '/v1/tables/t/indexes/color/items?limit=10&from=c1&values=false'
    query=$(jq -r .next "$work/body")
    for path in "t/items?cursor=$list" "t/items?prefix=k2&cursor=$list" \
        "t/items?prefix=k1&start=k11&cursor=$list" "t/items?prefix=k1&end=k2&cursor=$list" \
        "t/items?prefix=k1&partition_key=k1&cursor=$list" "u/items?prefix=k1&cursor=$list" \
        "t/indexes/color/items?from=c1&cursor=$list" "t/items?cursor=$query" \
        "t/indexes/color/items?from=c2&cursor=$query" "t/indexes/color/items?eq=c1&cursor=$query" \
        "t/indexes/color/items?from=c1&to=c3&cursor=$query" \
        "t/indexes/color/items?from=c1&order=desc&cursor=$query" \
        "t/indexes/tags/items?from=c1&cursor=$query" "u/indexes/color/items?from=c1&cursor=$query"; do
        request GET "/v1/tables/$path"
        expect_code 400 malformed
    done
    for at in 0 4 10 20 30 $((${#list} - 2)); do # with any single character changed
        local other=A
        [ "${list:at:1}" != A ] || other=B
        request GET "/v1/tables/t/items?prefix=k1&cursor=${list:0:at}$other${list:at+1}"
        expect_code 400 malformed
    done
    request GET "/v1/tables/t/items?prefix=k1&cursor=${list:0:${#list}-4}"
    expect_code 400 malformed
    # Size and format may change from page to page.
    request GET "/v1/tables/t/items?prefix=k1&cursor=$list&limit=3&read=any"
    expect_json '[.items[].key]' '["k110","k111","k112"]'
    request GET "/v1/tables/t/indexes/color/items?from=c1&cursor=$query&limit=1"
    expect_json '.items | length' 1
}

# First the largest parameters that a query can have.
queries() {
    local by="/v1/tables/t/indexes"
    walk "$by/color/items?eq=c3&limit=10"
    awk '{ if (substr($0, 2) % 7 == 3) print }' "$work/all" >"$work/wanted"
    expect_keys "$work/wanted"
    walk "$by/size/items?from=-5&to=20&limit=4&values=false"
    seq -f 'k%03g' 95 119 >"$work/wanted"
    expect_keys "$work/wanted"
    walk "$by/size/items?from=-5&to=20&limit=4&order=desc&values=false"
    tac "$work/wanted" >"$work/down"
    expect_keys "$work/down"
    RESTART=1 walk "$by/tags/items?eq=m2&limit=60&values=false"
    awk '{ if (substr($0, 2) % 5 == 2) print }' "$work/all" >"$work/wanted"
    expect_keys "$work/wanted"
    request GET "$by/none/items?eq=1"
    expect 404
    request GET "$by/size/items?eq=abc"
    expect 400
    request GET "$by/size/items?eq=1&from=2"
    expect 400
}

# Changed items are found under their new values only.
changes() {
    request PUT /v1/tables/t/items/k000 -H 'Content-Type: application/json' -d '{"size":7777}' \
        -H 'KVS-Index: color=blue'
    expect 204
    request GET "/v1/tables/t/indexes/size/items?eq=7777"
    expect_json '[.items[].key]' '["k000"]'
    request GET "/v1/tables/t/indexes/size/items?eq=-100"
    expect_json '.items' '[]'
    request GET "/v1/tables/t/indexes/color/items?eq=blue"
    expect_json '[.items[].key]' '["k000"]'
    request DELETE /v1/tables/t/items/k000
    request GET "/v1/tables/t/indexes/color/items?eq=blue"
    expect_json '.items' '[]'
    request PATCH /v1/tables/t -H 'Content-Type: application/json' \
        -d '{"add_indexes":[{"name":"first","type":"string","path":"/tags/1"}]}'
    expect 200
    for _ in $(seq 1200); do
        request GET "/v1/tables/t/indexes/first/items?eq=m1&limit=1000&values=false"
        [ "$status" != 200 ] || break
        sleep 0.05
    done
    expect 200
    expect_json '.items | length' 100
    request PATCH /v1/tables/t -H 'Content-Type: application/json' -d '{"drop_indexes":["first"]}'
    expect 200
    request GET "/v1/tables/t/indexes/first/items?eq=m1"
    expect 404
}

# One key with several partition keys means several items: a pass with any page size returns each once.
same_keys() {
    create_table '{"name":"same","partitions":7,"indexes":[{"name":"tag"}]}'
    local i limit path
    for i in $(seq 30); do
        printf '{"op":"put","key":"k%s","partition_key":"p%s","value":"v","indexes":{"tag":"t%s"}}\n' \
            $((i % 5)) "$i" $((i % 2))
    done >"$work/operations"
    request POST /v1/tables/same/batch -H 'Content-Type: application/x-ndjson' \
        --data-binary "@$work/operations"
    expect 200
    for path in '/v1/tables/same/items?' '/v1/tables/same/indexes/tag/items?' \
        '/v1/tables/same/indexes/tag/items?order=desc&'; do
        request GET "${path}limit=1000"
        expect 200
        jq -r '.items[] | .key + " " + .partition_key' "$work/body" >"$work/wanted"
        [ "$(wc -l <"$work/wanted")" -gt 10 ] || fail "too few items for this test"
        for limit in 1 3; do
            walk "${path}limit=$limit&values=false" '.items[] | .key + " " + .partition_key'
            expect_keys "$work/wanted"
        done
    done
}

await_left_out() { # 'INDEX COUNT ..': the metrics of the table redis-9
    local shown until=$((SECONDS + 60))
    while :; do
        shown=$(curl -sS "$url/metrics" |
            sed -n 's/^kvs_index_left_out_items{table="redis-9",index="\(.*\)"}/\1/p' | sort | xargs)
        [ "$shown" != "$1" ] || return 0
        [ $SECONDS -lt $until ] || fail "the metrics of items that are left out are '$shown', not '$1'"
        sleep 0.05
    done
}

# A value that an index cannot hold is refused, and counted.
not_indexed() {
    create_table '{"name":"strict","partitions":1,"indexes":[{"name":"n","type":"number","path":"/n"},
        {"name":"tag","path":"/tag"}]}'
    put strict a '{"n":"many","tag":"red"}'
    expect 400
    expect_json '.detail | contains("needs a number")' true
    request POST /v1/tables/strict/batch -H 'Content-Type: application/json' \
        -d '[{"op":"put","key":"b","value":"{\"n\":true,\"tag\":7}"},{"op":"put","key":"c","value":"{\"n\":1}"}]'
    expect 200
    expect_json 'map(.status)' '[400,201]'
    request GET /v1/tables/strict/items
    expect_json '.items | map(.key)' '["c"]'
    request GET /metrics
    grep -qx 'kvs_storage_not_indexed_total 2' "$work/body" || fail "/metrics does not count two of them"
}

# In a Redis database, a new index leaves such values out.
left_out() {
    create_table '{"name":"redis-9","partitions":1}'
    put redis-9 b '{"n":true,"tag":7}'
    put redis-9 c '{"n":1}'
    request PATCH /v1/tables/redis-9 -H 'Content-Type: application/json' \
        -d '{"add_indexes":[{"name":"tag","path":"/tag"},{"name":"text","path":"/n"}]}'
    expect 200
    await_left_out 'tag 1 text 1'
    request GET /v1/tables/redis-9/partitions
    expect_json '.partitions[0].replica_status[0].left_out' '[{"index":"tag","items":1},{"index":"text","items":1}]'
    request GET '/v1/tables/redis-9/indexes/text/items?eq=true'
    expect_json '.items | map(.key)' '["b"]'
    put redis-9 b '{"tag":"blue"}'
    await_left_out 'text 1'
    request DELETE /v1/tables/redis-9
    await_left_out ''
}

server_start
fill
lists
foreign_cursors
queries
changes
same_keys
not_indexed
left_out
server_stop
echo "lists: $steps requests as expected"
