#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Load tests and mock data of the dashboard: they have the rights of the user who starts them, report errors, can be
# stopped, and their results are kept across restarts.
#
#   runs.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
kvsd=$build_dir/bin/kvsd

me() { # METHOD PATH [CURL ARGUMENTS]: a request of the user who is logged in
    request "$1" "$2" -b "$work/jar" -H 'KVS-Dashboard: 1' "${@:3}"
}

log_in() {
    rm -f "$work/jar"
    request POST /session -H 'KVS-Dashboard: 1' -c "$work/jar" -d "{\"name\":\"$1\",\"password\":\"$1-password\"}"
    expect 200
}

start() { # WITH-DASHBOARD
    server_start --set 'plugins.transport.rest.listen=[127.0.0.1:0, 127.0.0.1:0/dashboard]'
    url=$(jq -r .services.dashboard "$data/endpoints.json")
}

until_over() { # PATH: waits until this run has ended
    for _ in $(seq 600); do
        me GET "$1"
        [ "$(jq -r .state "$work/body")" = running ] || return 0
        sleep 0.05
    done
    fail "it does not end"
}

mock_data() {
    me GET /mockdata
    expect_json .mockdata '[]'
    me POST /mockdata -d '{"kind":"orders","table":"sales","count":1234,"seed":7}'
    expect 202
    until_over /mockdata/1
    expect_json '[.state, .written, .kind, .table, .seed]' '["done",1234,"orders","sales",7]'
    me GET /v1/tables/sales/items/order:0001233
    expect 200
    expect_json '(.lines | length > 0) and (.total == ([.lines[] | .quantity * .price] | add * 100 | round / 100))' true
    cp "$work/body" "$work/first"
    me GET "/v1/tables/sales/indexes/by_customer/items?eq=$(jq -r .customer "$work/first")&values=false"
    expect_json '[.items[].key] | index("order:0001233") != null' true

    # The same seed results in the same rows.
    me POST /mockdata -d '{"kind":"orders","table":"again","count":1234,"seed":7}'
    until_over /mockdata/2
    me GET /v1/tables/again/items/order:0001233
    cmp -s "$work/first" "$work/body" || fail "the same seed made other rows"
    for kind in users products; do
        me POST /mockdata -d "{\"kind\":\"$kind\",\"count\":3}"
        until_over "/mockdata/$(jq .id "$work/body")"
        expect_json .state '"done"'
        me GET "/v1/tables/$kind/items"
        expect_json '.items | length' 3
        expect_json '[.items[].value | fromjson | .name] | unique | length > 1' true
    done

    me POST /mockdata -d '{"kind":"orders","table":"again","count":1300,"seed":8,"if_absent":true}'
    until_over "/mockdata/$(jq .id "$work/body")"
    expect_json '[.state, .written, .kept]' '["done",66,1234]'
    me GET /v1/tables/again/items/order:0001233
    cmp -s "$work/first" "$work/body" || fail "if_absent has replaced an item"

    me POST /mockdata -d '{"kind":"cats"}'
    expect_code 400 malformed
    me POST /mockdata -d '{"kind":"users","rows":5}'
    grep -q "no setting 'rows'" "$work/body" || fail "a wrong setting is not named"
    me POST /mockdata -d '{"kind":"users","count":100000000}'
    me POST "/mockdata/$(jq .id "$work/body")/stop"
    expect 202
    until_over "/mockdata/$(jq .id "$work/body")"
    expect_json .state '"stopped"'
}

load_test() {
    me POST /loadtests -d '{"read_percent":50,"clients":7,"keys":500,"value_bytes":40,"duration":"2s","distribution":"zipfian"}'
    expect 202
    expect_json '[.id, .state, .duration_ms]' '[1,"running",2000]'
    until_over /loadtests/1
    expect_json '[.state, .errors, (.operations == .reads.count + .writes.count), (.series | length > 0)]' '["done",0,true,true]'
    expect_json '.reads.count > 0 and .writes.count > 0 and .reads.p50_ms <= .reads.p99_ms and .reads.p99_ms <= .reads.max_ms' true
    me GET /v1/tables
    expect_json '[.tables[].name | select(startswith("load-test"))]' '[]'

    # A load test with a limited rate in an existing table, which is stopped early.
    me POST /loadtests -d '{"table":"users","read_percent":0,"clients":4,"keys":10,"rate":200,"duration":"1h"}'
    expect 202
    me POST /loadtests -d '{}'
    expect_code 409 conflict
    me DELETE /loadtests/2
    expect_code 409 conflict
    for _ in $(seq 200); do
        me GET /loadtests/2
        [ "$(jq .operations "$work/body")" = 0 ] || break
        sleep 0.05
    done
    me POST /loadtests/2/stop
    until_over /loadtests/2
    expect_json '[.state, .settings.table, .settings.duration, .errors]' '["stopped","users","1h",0]'
    expect_json '.per_second < 260' true
    me GET '/v1/tables/users/items?prefix=load-test:&limit=1'
    expect_json '.items[0].expires_at > 0' true
    me POST /loadtests -d '{"duration":"forever"}'
    expect_code 400 malformed
}

start
for who in admin viewer writer; do
    echo "$who-password" | "$kvsd" user new "$who" --role "$who" --file "$data/users"
done
log_in admin
mock_data
load_test

# A user who may not create tables can still add mock data to existing ones.
log_in viewer
me GET /loadtests
expect_json '[.loadtests[].id]' '[2,1]'
me POST /mockdata -d '{"kind":"users"}'
expect_code 403 forbidden
log_in writer
me POST /loadtests -d '{}'
expect_code 403 forbidden
me POST /mockdata -d '{"kind":"users","table":"other","count":5}'
expect 202
until_over "/mockdata/$(jq .id "$work/body")"
expect_json '.state' '"failed"'
grep -q role "$work/body" || fail "the error does not name the missing role"

# When the server stops, it ends running load tests and keeps their results. It does not wait until a client's next
# request is due, which takes up to 16 minutes here.
log_in admin
me POST /loadtests -d '{"clients":1000,"rate":1,"keys":10,"duration":"1h"}'
expect 202
sleep 0.7
server_stop
start
log_in admin
me GET /loadtests
expect_json '[.loadtests[] | [.id, .state]]' '[[3,"stopped"],[2,"stopped"],[1,"done"]]'
me DELETE /loadtests/2
expect 204
me GET /loadtests/2
expect_code 404 not_found
me GET /v1/tables
expect_json '[.tables[].name | select(startswith("load-test"))]' '[]'
server_stop
[ ! -e "$data/dashboard/loadtests-2.json" ] || fail "a deleted result is still on disk"
echo "$steps requests: as they must be"
