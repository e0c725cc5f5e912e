#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The API sections Tables and Cluster, and the effect of a table's settings on its items.
#
#   settings.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
json='Content-Type: application/json'

alter() { # TABLE JSON
    request PATCH "/v1/tables/$1" -H "$json" -d "$2"
}

batch() { # TABLE JSON [CURL ARGUMENTS]
    local table=$1
    printf '%s' "$2" >"$work/operations"
    shift 2
    request POST "/v1/tables/$table/batch" -H "$json" --data-binary "@$work/operations" "$@"
}

limits() {
    create_table '{"name":"small","partitions":1,"max_items":3,"max_bytes":100,"max_value_bytes":50}'
    for key in a b c; do
        put small $key v
        expect 201
    done
    put small d v
    expect_code 507 table_full
    put small a other
    expect 204
    put small a "$(printf '%051d' 0)"
    expect_code 413 too_large
    expect_json .limit 50
    batch small '[{"op":"put","key":"e","value":"v"},{"op":"delete","key":"b"},{"op":"put","key":"e","value":"v"}]'
    expect_json '[.[].status]' '[507,204,201]'
    alter small '{"max_items":0}'
    expect 200
    put small f "$(printf '%050d' 0)"
    expect 201
    put small g "$(printf '%050d' 0)"
    expect_code 507 table_full
    request DELETE /v1/tables/small/items/f
    expect 204
    put small g "$(printf '%050d' 0)"
    expect 201
}

alterations() {
    alter small '{"partitions":2,"acks":"all"}'
    expect_code 400 invalid_body
    alter small '{"min_in_sync_replicas":2}'
    expect_code 400 invalid_body
    alter small '{"drop_indexes":["none"]}'
    expect_code 404 index_not_found
    alter small '{"add_indexes":[{"name":"i","type":"date"}]}'
    expect 400
    grep -q "'date'" "$work/body" || fail "the wrong word is not named"
    alter small '{"add_indexes":[{"name":"i","path":"/a~2"}]}'
    expect 400
    alter none '{"ttl":"1s"}'
    expect_code 404 table_not_found
    alter small '[]'
    expect 400
    alter small '{"acks":"leader","ttl":"1h","max_value_bytes":"1MiB","indexes":[{"name":"i"}]}'
    expect 200
    expect_json '[.acks,.ttl,.ttl_ms,.max_value_bytes,.indexes[0].name,.indexes[0].type]' \
        '["leader","1h",3600000,1048576,"i","string"]'
    server_kill
    server_start
    request GET /v1/tables/small
    expect_json '[.acks,.ttl,.max_value_bytes,.indexes[0].name]' '["leader","1h",1048576,"i"]'
    put small i v -H 'KVS-Index: i=x'
    expect 201 KVS-Expires-At
    request GET '/v1/tables/small/indexes/i/items?eq=x'
    expect_json '[.items[].key]' '["i"]'
    for body in '{"name":"u","index":"none"}' '{"name":"u","compression":"none-such"}' \
        '{"name":"u","partitions":4097}' '{"name":"u","max_value_bytes":"17MiB"}' \
        '{"name":"u","ttl":"36501d"}' '{"name":"u","min_in_sync_replicas":2}' '{}' '[]'; do
        request POST /v1/tables -H "$json" -d "$body"
        expect 400
    done
    request POST /v1/tables -H "$json" -d '{"name":"u","replication_factor":3}'
    expect_code 409 not_enough_nodes
}

# null means the default; members without a default refuse it.
defaults() {
    create_table '{"name":"null","replication_factor":1,"compression":null,"max_items":null}'
    expect_json '[.compression,.max_items]' '["lz4",0]'
    alter null '{"acks":"none","ttl":"1h","max_items":7,"max_bytes":"1MiB","max_value_bytes":9,
        "unclean_recovery":"proactive","indexes":[{"name":"i"}]}'
    expect 200
    alter null '{"acks":null,"ttl":null,"max_items":null,"max_bytes":null,"max_value_bytes":null,
        "unclean_recovery":null,"min_in_sync_replicas":null}'
    expect_json '[.acks,.ttl,.max_items,.max_bytes,.max_value_bytes,.unclean_recovery,.min_in_sync_replicas]' \
        '["all","none",0,0,1048576,"manual",1]'
    alter null '{"indexes":null}'
    expect_code 400 invalid_body
    alter null '{"partitions":null}'
    expect_code 400 invalid_body
}

# Lists of the cluster's resources: complete, or in pages that contain every entry once.
pages() {
    local list next got whole
    for list in tables nodes jobs events; do
        request GET "/v1/$list"
        expect_json .next null
        whole=$(jq -c "[.${list}[] | .name // .id]" "$work/body") got='' next=''
        while request GET "/v1/$list?limit=2$next" && expect 200; do
            [ "$(jq ".$list | length" "$work/body")" -le 2 ] || fail "more than requested"
            got+=$(jq -c ".${list}[] | .name // .id" "$work/body")$'\n'
            next=$(jq -r '.next // empty' "$work/body")
            [ -n "$next" ] || break
            next="&cursor=$next"
        done
        [ "$(jq -sc . <<<"$got")" = "$whole" ] || fail "the pages of $list contain $got, not $whole"
    done
    request GET '/v1/tables?max_bytes=1'
    expect_json '.tables | length' 1
    next=$(jq -r .next "$work/body")
    request GET "/v1/tables?cursor=$next"
    expect 200
    for next in tables.a nodes.a "${next}A" "A$next" "${next%?????}AAAAA"; do
        request GET "/v1/tables?cursor=$next"
        expect_code 400 malformed
    done
    request GET '/v1/events?limit=1'
    request GET "/v1/tables?cursor=$(jq -r .next "$work/body")"
    expect_code 400 malformed
    request GET '/v1/tables?limit=0'
    expect 400
}

# A table's ttl applies to puts and touches without their own.
time_to_live() {
    create_table '{"name":"ttl","partitions":2,"ttl":"1h"}'
    batch ttl '[{"op":"put","key":"a","value":"v"},{"op":"put","key":"b","value":"v","ttl":"none"},
        {"op":"touch","key":"b"},{"op":"touch","key":"a","ttl":"none"},{"op":"touch","key":"none"},
        {"op":"touch","key":"a","ttl":"0s"},{"op":"touch","key":"a","ttl":"99999999999d"}]'
    expect_json '[.[].status]' '[201,201,204,204,404,400,400]'
    expect_json '[.[] | has("expires_at")]' '[true,false,true,false,false,false,false]'
    request GET /v1/tables/ttl/items/a
    [ -z "$(header KVS-Expires-At)" ] || fail "a touch with ttl=none kept the deadline"
    request GET /v1/tables/ttl/items/b
    expect 200 KVS-Expires-At
    alter ttl '{"ttl":"300ms"}'
    expect 200
    put ttl c v
    expect 201 KVS-Expires-At
    # The removal of expired items is written to the log, so hw increases, and they are no longer in the number of items.
    local end=$((SECONDS + 30))
    while request GET /v1/tables/ttl/partitions &&
        [ "$(jq -c '[.partitions[].replica_status[]] | [(map(.items) | add), (map(.hw) | add)]' \
            "$work/body")" != '[2,6]' ]; do
        [ $SECONDS -lt $end ] || fail "the expired item is not removed, or its removal not committed"
        sleep 0.1
    done
    server_kill
    server_start
    request GET /v1/tables/ttl/items/c
    expect_code 404 not_found
    request GET /v1/tables/ttl/partitions
    expect_json '[.partitions[].replica_status[].hw] | add' 6
    expect_json '[.partitions[].replica_status[].reads] | add' 1
}

hash_index() {
    create_table '{"name":"hash","partitions":2,"index":"hash","indexes":[{"name":"tag"}]}'
    put hash a v -H 'KVS-Index: tag=x'
    put hash b v -H 'KVS-Index: tag=x'
    request GET /v1/tables/hash/items
    expect 400
    grep -q 'hash index' "$work/body" || fail "the refusal does not say why"
    request GET '/v1/tables/hash/items?partition_key=a'
    expect 400
    request GET '/v1/tables/hash/indexes/tag/items?eq=x'
    expect_json '[.items[].key]' '["a","b"]'
    server_kill
    server_start
    request GET '/v1/tables/hash/indexes/tag/items?eq=x'
    expect_json '[.items[].key]' '["a","b"]'
}

# A table with the name of a dropped one starts empty and shares nothing with it.
created_again() {
    create_table '{"name":"again","partitions":3}'
    local first cursor
    first=$(jq .id "$work/body")
    for i in $(seq 20); do
        put again "k$i" old -H "Idempotency-Key: $i"
        expect 201
    done
    request GET '/v1/tables/again/items?limit=5'
    cursor=$(jq -r .next "$work/body")
    request DELETE /v1/tables/again
    expect 204
    request GET /v1/tables/again/items
    expect_code 404 table_not_found
    create_table '{"name":"again","partitions":5}'
    [ "$(jq .id "$work/body")" != "$first" ] || fail "an id was given twice"
    request GET "/v1/tables/again/items?limit=5&cursor=$cursor"
    expect 400
    for _ in 1 2; do
        request GET /v1/tables/again/items
        expect_json .items '[]'
        server_kill
        server_start
    done
    put again k1 new -H 'Idempotency-Key: 1'
    expect 201
    server_kill
    server_start
    request GET /v1/tables/again/items
    expect_json '[.items[].value]' '["new"]'
}

# A repeated batch gets the first response; its key cannot be used for another request.
idempotent_batches() {
    create_table '{"name":"i","partitions":4}'
    local body='[{"op":"put","key":"a","value":"1","ttl":"1h"},{"op":"put","key":"b","value":"1"},
        {"op":"get","key":"a"}]' first=''
    for _ in 1 2 3; do
        batch i "$body" -H 'Idempotency-Key: one'
        expect 200
        [ -z "$first" ] || [ "$(cat "$work/body")" = "$first" ] || fail "the answer changed from $first"
        first=$(cat "$work/body")
        sleep 0.01
        if [ -s "$work/once" ]; then
            server_kill
            server_start
        fi
        echo >"$work/once"
    done
    local key
    for key in a c d e f g; do # whichever partition it would go to
        batch i "[{\"op\":\"put\",\"key\":\"$key\",\"value\":\"2\"}]" -H 'Idempotency-Key: one'
        expect_code 422 idempotency_reused
        expect_json .outcome '"not_applied"'
        put i $key 2 -H 'Idempotency-Key: one'
        expect_code 422 idempotency_reused
        expect 422 KVS-Partition KVS-Served-By
        request DELETE /v1/tables/i/items/$key -H 'Idempotency-Key: one'
        expect_code 422 idempotency_reused
    done
    request GET /v1/tables/i/items
    expect_json '[.items[] | .key + .value]' '["a1","b1"]'
    put i "k?ttl=1h" v -H 'Idempotency-Key: two'
    expect 201 KVS-Expires-At
    first=$(header KVS-Expires-At)
    sleep 0.01
    put i "k?ttl=1h" v -H 'Idempotency-Key: two'
    expect 201 KVS-Replayed
    [ "$(header KVS-Expires-At)" = "$first" ] || fail "a retry returns another deadline"
    put i "k?ttl=1h" v -H 'Idempotency-Key: two' -H 'If-Match: "1-1"'
    expect_code 422 idempotency_reused
    put i "k?ttl=2h" v -H 'Idempotency-Key: two'
    expect_code 422 idempotency_reused
    for key in m n o p q; do
        put i "$key?ttl=1h" v -H 'Idempotency-Key: two'
        expect_code 422 idempotency_reused
    done
    request DELETE /v1/tables/i/items/k -H 'Idempotency-Key: three'
    expect 204
    request DELETE /v1/tables/i/items/k -H 'Idempotency-Key: three'
    expect 204 KVS-Replayed
    put i k v -H "Idempotency-Key: $(printf '%0129d' 0)"
    expect 400
}

acks_and_reads() {
    create_table '{"name":"levels","partitions":2,"indexes":[{"name":"tag"}]}'
    local acks read
    for acks in none leader all; do
        put levels "$acks?acks=$acks" v
        expect 201 ETag
        for read in committed uncommitted any 'any&max_lag=1s'; do
            request GET "/v1/tables/levels/items/$acks?read=$read"
            [ "$acks" = none ] || expect 200
        done
    done
    put levels none v
    expect 204
    request GET '/v1/tables/levels/items?read=uncommitted&values=false'
    expect_json '[.items[].key]' '["all","leader","none"]'
    request GET '/v1/tables/levels/items?read=any'
    expect_json '.items | length' 3
    for list in items indexes/tag/items; do
        request GET "/v1/tables/levels/$list?read=any&max_lag=1s"
        expect 400
    done
    request GET '/v1/tables/levels/items/all?read=newest'
    expect 400
    request GET '/v1/tables/levels/items/all?max_lag=long'
    expect 400
    put levels 'k?acks=some' v
    expect 400
    request GET /v1/tables/levels/items/all -H 'KVS-Route: DIRECT'
    expect 200
    request GET /v1/tables/levels/items/all -H 'KVS-Route: dirct'
    expect 200
}

envelope() {
    create_table '{"name":"envelope","partitions":2,"indexes":[{"name":"tag"},{"name":"n","type":"number"}]}'
    put envelope '%00%ff?partition_key=p&ttl=1h' "$(printf 'caf\xc3\xa9')" -H 'KVS-Index: tag=b%3Dc' \
        -H 'KVS-Index: tag=a' -H 'KVS-Index: n=1e3'
    expect 201
    local etag expires
    etag=$(header ETag) expires=$(header KVS-Expires-At)
    request GET '/v1/tables/envelope/items/%00%ff?partition_key=p&format=envelope'
    expect 200 ETag
    expect_json '[.key_base64,.partition_key,.value,.content_type,.indexes.tag,.indexes.n,.expires_at]' \
        "[\"AP8=\",\"p\",\"café\",\"text/plain\",[\"b=c\",\"a\"],[1000],$expires]"
    [ "\"$(jq -r .version "$work/body")\"" = "$etag" ] || fail "version and ETag differ"
    request GET '/v1/tables/envelope/items/%00%ff?partition_key=p&format=xml'
    expect 400
}

# Clients with an older map are informed with every response, others are not.
map_version() {
    local version path
    request GET /v1/metadata
    version=$(jq .version "$work/body")
    for path in GET:items/all GET:items GET:items/none DELETE:items/none; do
        request "${path%%:*}" "/v1/tables/levels/${path#*:}" -H "KVS-Map-Version: $((version - 1))"
        [ "$(header KVS-Map-Version)" = "$version" ] || fail "the newer map is not named"
        request "${path%%:*}" "/v1/tables/levels/${path#*:}" -H "KVS-Map-Version: $version"
        [ -z "$(header KVS-Map-Version)" ] || fail "a map is named that the client has"
    done
    request GET /v1/tables/none/items/k -H 'KVS-Map-Version: 1'
    expect_code 404 table_not_found
    [ "$(header KVS-Map-Version)" = "$version" ] || fail "the newer map is not named with a 404"
    put levels all v -H 'KVS-Map-Version: 1'
    expect 204 KVS-Map-Version
    put levels all v -H 'KVS-Map-Version: new'
    expect 400
    batch levels '[]' -H 'KVS-Map-Version: 1'
    expect 200 KVS-Map-Version
    for path in metadata nodes tables tables/levels cluster jobs quorum configuration tables/none nodes/none; do
        request GET "/v1/$path" -H "KVS-Map-Version: $((version - 1))"
        [ "$(header KVS-Map-Version)" = "$version" ] || fail "the newer map is not named"
        request GET "/v1/$path" -H "KVS-Map-Version: $version"
        [ -z "$(header KVS-Map-Version)" ] || fail "a map is named that the client has"
    done
}

# A waiting request returns when something changes; otherwise it ends empty.
long_poll() {
    request GET /v1/metadata
    expect 200 ETag
    local version etag
    version=$(jq .version "$work/body") etag=$(header ETag)
    expect_json '[.tables[].name] | contains(["again","hash"])' true
    expect_json '[.partitions[].leader] | unique' '["standalone-1"]'
    request GET /v1/metadata -H "If-None-Match: $etag"
    expect 304
    request GET "/v1/metadata?after=$version&wait=50ms"
    expect 304
    (
        sleep 0.3
        curl -s -o /dev/null -X POST -H "$json" -d '{"name":"late"}' "$url/v1/tables"
    ) &
    request GET "/v1/metadata?after=$version&wait=25s"
    wait $!
    expect 200
    [ "$(jq .version "$work/body")" -gt "$version" ] || fail "the version did not increase"
    expect_json '[.tables[].name] | contains(["late"])' true
    ! grep -q secret "$work/body" || fail "clients receive the cluster's secret"
    request GET "/v1/metadata?after=$version&wait=10m"
    expect 400
}

cluster() {
    request GET /v1/cluster
    expect_json '[.status,.nodes.total,.nodes.active,.partitions.offline,.partitions.under_replicated]' \
        '["healthy",1,1,0,0]'
    request GET /v1/nodes
    expect_json '.nodes | length' 1
    expect_json '.nodes[0] | [.id,.state,(.endpoints | length > 0)]' '["standalone-1","active",true]'
    request GET /v1/nodes/standalone-1
    expect_json .state '"active"'
    request GET /v1/nodes/none
    expect_code 404 node_not_found
    request GET /v1/quorum
    expect_json '[.leader,(.term > 0),(.members | length)]' '["standalone-1",true,1]'
    request GET /v1/configuration
    expect_json '[.configuration[] | select(.value != .default or .origin != "default")]' '[]'
    expect_json '[.configuration[] | has("unit") and has("help") and has("needs_restart")] | all' true
    request PATCH /v1/configuration -H "$json" -d '{"session_timeout":"5s"}'
    expect 200
    server_kill
    server_start
    request GET /v1/configuration
    expect_json '.configuration[] | select(.name == "session_timeout") | [.value,.default,.origin]' \
        '["5s","3s","cluster"]'
    request PATCH /v1/configuration -H "$json" -d '{"session_timeout":null}'
    expect_json '.configuration[] | select(.name == "session_timeout") | .origin' '"default"'
    request PATCH /v1/configuration -H "$json" -d '{"sesion_timeout":"5s"}'
    expect_code 400 unknown_setting
    grep -q "Did you mean 'session_timeout'" "$work/body" || fail "the nearest setting is not named"
    request PATCH /v1/configuration -H "$json" -d '{"session_timeout":"5 s"}'
    expect_code 400 invalid_setting
    request PATCH /v1/configuration -H "$json" -d '{"session_timeout":"1ms","lease":"1s"}'
    expect 400
    for body in '{"lease":"3s"}' '{"heartbeat_interval":"3s"}' '{"session_timeout":"2s"}' \
        '{"session_timeout":"500ms","heartbeat_interval":"1s","lease":"200ms"}'; do
        request PATCH /v1/configuration -H "$json" -d "$body"
        expect_code 400 invalid_setting
    done
    request PATCH /v1/configuration -H "$json" -d '{"session_timeout":"6s","lease":"5s"}'
    expect 200
    request PATCH /v1/configuration -H "$json" -d '{"session_timeout":null}'
    expect_code 400 invalid_setting
    request PATCH /v1/configuration -H "$json" -d '{"session_timeout":null,"lease":null}'
    expect 200
    request GET /v1/configuration
    expect_json '[.configuration[] | select(.origin != "default")]' '[]'
}

# A server at its memory limit refuses puts, also in batches; deletes free memory.
memory_limit() {
    local i end=$((SECONDS + 30))
    server_stop
    server_start --set plugins.service.storage.memory_limit=1MiB
    create_table '{"name":"memory","partitions":2}'
    head -c 300000 /dev/urandom >"$work/large"
    for i in 1 2 3 4; do
        request PUT "/v1/tables/memory/items/k$i" --data-binary "@$work/large"
    done
    until put memory more v && [ "$status" = 507 ]; do # it is updated ten times per second
        [ $SECONDS -lt $end ] || fail "the limit is exceeded"
        sleep 0.05
    done
    expect_code 507 memory_limit
    curl -sf "$url/metrics" | grep '^kvs_request_failed_seconds_count{method="items.put"} [1-9]' >/dev/null ||
        fail "the refusal does not count as a failure"
    expect_json '[.outcome,.retryable]' '["not_applied",true]'
    batch memory '[{"op":"put","key":"more","value":"v"},{"op":"get","key":"k1"},{"op":"delete","key":"k1"}]'
    expect_json '[.[].status]' '[507,200,204]'
    request DELETE /v1/tables/memory/items/k2
    expect 204
    until put memory more v && [ "$status" != 507 ]; do
        [ $SECONDS -lt $end ] || fail "there is memory, but puts are refused"
        sleep 0.05
    done
    request GET /v1/tables/memory/items/more
    expect 200
}

server_start
limits
alterations
defaults
pages
time_to_live
hash_index
created_again
idempotent_batches
acks_and_reads
map_version
envelope
long_poll
cluster
memory_limit
server_stop
echo "settings: $steps requests as expected"
