#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Batches: results in order, atomic and malformed batches, limits.
#
#   batches.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"

lines() { # NDJSON [QUERY]
    printf '%s\n' "$1" >"$work/lines"
    request POST "/v1/tables/t/batch${2:-}" -H 'Content-Type: Application/X-NDJSON' \
        --data-binary "@$work/lines"
}

array() { # JSON [QUERY]
    printf '%s' "$1" >"$work/array"
    request POST "/v1/tables/t/batch${2:-}" -H 'Content-Type: application/json' \
        --data-binary "@$work/array"
}

expect_lines() { # one status per operation
    expect 200
    [ "$(jq -r .status "$work/body" | xargs)" = "$*" ] || fail "expected the results $*"
}

results() {
    lines '{"op":"put","key":"a","value":"1"}
{"op":"put","key":"a","value":"2"}
{"op":"get","key":"a"}
{"op":"touch","key":"a","ttl":"1h"}
{"op":"delete","key":"a"}
{"op":"get","key":"a"}
{"op":"delete","key":"a"}'
    expect_lines 201 204 200 204 204 404 404
    [ "$(jq -r 'select(.item) | .item.value' "$work/body")" = 2 ] || fail "get inside a batch"
    array '[{"op":"put","key":"b","value":"1","if_absent":true},
        {"op":"put","key":"b","value":"2","if_absent":true},
        {"op":"put","key":"c","value":"1","if_version":"7-7"},
        {"op":"put","key_base64":"AP8=","value_base64":"/wA=","content_type":"application/octet-stream"}]'
    expect 200
    expect_json '[.[].status]' '[201,412,412,201]'
    expect_json '.[1].problem.code' '"precondition_failed"'
    expect_json '[.[1].version == .[0].version, .[2].version]' '[true,null]' # what the item has instead
    request GET '/v1/tables/t/items/%00%ff'
    expect 200
    [ "$(od -An -tx1 "$work/body" | tr -d ' ')" = ff00 ] || fail "bytes of a value are changed"
    array '[{"op":"get","key_base64":"AP8="}]'
    expect_json '.[0].item | [.key_base64, .value_base64]' '["AP8=","/wA="]'
}

counters() {
    lines '{"op":"add","key":"n"}
{"op":"add","key":"n","by":41}
{"op":"add","key":"n","by":-50}
{"op":"add","key":"n","by":9223372036854775807}
{"op":"add","key":"n","by":9}'
    expect_lines 201 204 204 204 409
    [ "$(jq -r '.value // .problem.code' "$work/body" | xargs)" = "1 42 -8 9223372036854775799 not_a_number" ] ||
        fail "the sums are wrong"
    array '[{"op":"put","key":"n","value":"7","content_type":"application/x-count","ttl":"1h","indexes":{"tag":"c"}},
        {"op":"add","key":"n","ttl":"none"},{"op":"get","key":"n"},
        {"op":"put","key":"w","value":"seven"},{"op":"add","key":"w"},{"op":"get","key":"w"},
        {"op":"add","key":"n","value":"1"},{"op":"add","key":"n","by":1.5},{"op":"put","key":"n","value":"1","by":1}]'
    expect_json '[.[].status]' '[204,204,200,201,409,200,400,400,400]'
    expect_json '.[2].item | [.value, .content_type, .expires_at != null]' '["8","application/x-count",true]'
    expect_json '.[5].item.value' '"seven"'
    request GET '/v1/tables/t/indexes/tag/items?eq=c'
    expect_json '[.items[] | .key, .value]' '["n","8"]'
    # A retry gets the response of the first attempt, whatever was added since.
    request POST /v1/tables/t/batch --json '[{"op":"add","key":"n"}]' -H 'Idempotency-Key: once'
    request POST /v1/tables/t/batch --json '[{"op":"add","key":"n","by":100}]'
    request POST /v1/tables/t/batch --json '[{"op":"add","key":"n"}]' -H 'Idempotency-Key: once'
    expect_json '.[0].value' '"9"'
    request GET /v1/tables/t/items/n
    [ "$(cat "$work/body")" = 109 ] || fail "a repeated add counts twice"
}

atomic() {
    lines '{"op":"put","key":"x","partition_key":"p","value":"1"}
{"op":"put","key":"y","partition_key":"p","value":"1"}' '?atomic=true'
    expect_lines 201 201
    lines '{"op":"put","key":"x","partition_key":"p","value":"2"}
{"op":"put","key":"y","partition_key":"p","value":"2","if_absent":true}' '?atomic=true'
    expect_lines 409 412
    request GET '/v1/tables/t/items/x?partition_key=p'
    expect_body 1
    local many='' i
    for i in $(seq 20); do
        many="$many{\"op\":\"put\",\"key\":\"m$i\",\"value\":\"1\"}
"
    done
    lines "$many" '?atomic=true'
    expect 200
    request GET /v1/tables/t/items/m1
    expect_body 1
    # An atomic batch is executed at once, so it must be smaller than others: 600 items with 64 index keys each.
    jq -nc '[range(600) as $i | {op: "put", key: "k\($i)", partition_key: "p", value: "",
        indexes: {tag: [range(64) | tostring]}}]' >"$work/much"
    request POST '/v1/tables/t/batch?atomic=true' --json "@$work/much"
    expect_code 413 too_large
    request GET '/v1/tables/t/items/k0?partition_key=p'
    expect 404
    request POST /v1/tables/t/batch --json "@$work/much"
    expect_json '[.[].status] | unique' '[201]'
}

malformed() {
    lines '{"op":"put","key":"ok","value":"1"}
{"op":"put","kee":"k","value":"1"}
{"op":"put","key":"","value":"1"}
{"op":"put","key":"k"}
{"op":"fetch","key":"k"}
{"op":"put","key":"k","value":"1","content_type":"text/plain\r\nX-Injected: 1"}
7'
    expect_lines 201 400 400 400 400 400 400
    jq -r 'select(.problem) | .problem.detail' "$work/body" | grep -q "Did you mean 'key'" ||
        fail "the nearest member is not named"
    lines '{"op":"put","key":"ok2","value":"1"}
{"op":"put",'
    expect_code 400 malformed
    request GET /v1/tables/t/items/ok2
    expect 404
    array '[{"op":"put","key":"k","value":"1","indexes":{"tags":"x"}}]'
    expect_json '.[0].problem | [.status, .detail]' "[400,\"the table has no index 'tags'. Did you mean 'tag'?\"]"
    array '{"op":"get"}'
    expect_code 400 malformed
    array '[{"op":"get","key":"\ud800"}]'
    expect_code 400 malformed
    request POST /v1/tables/t/batch -H 'Content-Type: text/plain' -d x
    expect 415
    request POST /v1/tables/none/batch -H 'Content-Type: application/json' -d '[]'
    expect 404
    array '[]'
    expect 200
    expect_json . '[]'
}

limits() {
    local line='{"op":"get","key":"nothing"}'
    awk -v line="$line" 'BEGIN { for (i = 0; i < 10000; i++) print line }' >"$work/lines"
    request POST /v1/tables/t/batch -H 'Content-Type: application/x-ndjson' \
        --data-binary "@$work/lines"
    expect 200
    [ "$(wc -l <"$work/body")" = 10000 ] || fail "10,000 operations have 10,000 results"
    echo "$line" >>"$work/lines"
    request POST /v1/tables/t/batch -H 'Content-Type: application/x-ndjson' \
        --data-binary "@$work/lines"
    expect_code 413 too_large
    expect_json .limit 10000
    head -c 17825793 /dev/zero | tr '\0' ' ' >"$work/large"
    request POST /v1/tables/t/batch -H 'Content-Type: application/json' -H 'Expect:' \
        --data-binary "@$work/large"
    expect_code 413 too_large
}

idempotency() {
    printf '[{"op":"put","key":"once","value":"1"},{"op":"put","key":"twice","value":"1"}]' >"$work/b"
    local answer i
    for i in 1 2; do
        request POST /v1/tables/t/batch -H 'Content-Type: application/json' -H 'Idempotency-Key: b1' \
            --data-binary "@$work/b"
        expect 200 KVS-Served-By
        [ "$(header KVS-Replayed)" = "$([ "$i" = 1 ] || echo true)" ] || fail "KVS-Replayed of answer $i"
        [ "$i" = 1 ] || [ "$(cat "$work/body")" = "$answer" ] || fail "the second answer differs"
        answer=$(cat "$work/body")
    done
    # A large batch is written in slices, each remembered separately; some keys occur twice.
    jq -nc '[range(1200) | {op: "add", key: "n\(. % 700)", partition_key: "big"}]' >"$work/b"
    for i in 1 2; do
        request POST /v1/tables/t/batch --json "@$work/b" -H 'Idempotency-Key: b2'
        [ "$(header KVS-Replayed)" = "$([ "$i" = 1 ] || echo true)" ] || fail "KVS-Replayed of answer $i"
        expect_json '[.[].value] | group_by(.) | map(length)' '[700,500]'
    done
}

server_start
create_table '{"name":"t","partitions":4,"indexes":[{"name":"tag","type":"string"}]}'
results
counters
atomic
malformed
limits
idempotency
server_stop
echo "batches: $steps requests as expected"
