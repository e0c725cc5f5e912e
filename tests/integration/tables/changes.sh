#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Follows the changes of a table page by page, on one server.
#
#   changes.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"

follow() { # [PARAMETERS]: the page after $cursor, which is then updated
    request GET "$changes?after=$cursor${1:+&$1}"
    expect 200
    cursor=$(jq -r .next "$work/body")
}

changed() { # TEXT: the kind and key of all changes on the page
    local got
    got=$(jq -r '[.changes[] | "\(.kind) \(.key)"] | join(", ")' "$work/body")
    [ "$got" = "$1" ] || fail "changes: '$got', not '$1'"
}

metric() { # NAME
    curl -s "$url/metrics" | awk -v name="$1" '$1 == name { print $2 }'
}

waiting() { # COUNT: waits until that many requests are waiting
    for _ in $(seq 600); do
        [ "$(metric kvs_changes_waiting)" != "$1" ] || return 0
        sleep 0.05
    done
    fail "there are never $1 waiting requests"
}

server_start
create_table '{"name": "notes", "partitions": 1, "indexes": [{"name": "color", "type": "string"}]}'
changes=/v1/tables/notes/changes
put notes before x
request GET "$changes"
expect 200
changed ''
cursor=$(jq -r .next "$work/body")

# Every kind, with the members that a copy needs.
put notes fox red -H 'KVS-Index: color=red'
expect 201
tag=$(header ETag)
put notes fox blue
request DELETE /v1/tables/notes/items/before
follow
changed 'put fox, put fox, delete before'
expect_json '.changes[0] | del(.version, .written_at)' \
    '{"partition":0,"kind":"put","key":"fox","value":"red","content_type":"text/plain","indexes":{"color":["red"]}}'
[ "\"$(jq -r '.changes[0].version' "$work/body")\"" = "$tag" ] || fail "the version is not the ETag"
jq -e '.changes[0].written_at > 1e12' "$work/body" >/dev/null || fail "no time"
follow
changed ''
put notes bin "$(printf 'x\001')"
follow values=false
changed 'put bin'
expect_json '.changes[0].value_bytes' 2
put notes 'short?ttl=1s' x
expect 201
kinds=''
while [[ $kinds != *expire* ]]; do
    follow wait=1m
    kinds+=$(jq -r '.changes[] | "\(.kind) \(.key),"' "$work/body")
done
[ "${kinds//$'\n'/}" = 'put short,expire short,' ] || fail "changes: '$kinds'"

# A page waits for the requested changes; others neither end the wait nor are returned.
request GET "$changes?prefix=user:"
cursor=$(jq -r .next "$work/body")
curl -sS --max-time 120 -o "$work/later" "$url$changes?prefix=user:&after=$cursor&wait=2m" &
waits=$!
waiting 1
put notes other x
put notes user:1 Ann
wait "$waits" || fail "curl failed"
[ "$(jq -r '.changes | map(.key) | join(" ")' "$work/later")" = user:1 ] || fail "got $(cat "$work/later")"
cursor=$(jq -r .next "$work/later")
put notes other y
follow 'prefix=user:&wait=100ms'
changed ''

# An atomic batch is never split, even if the page is small; there are no gaps between pages.
request GET "$changes"
cursor=$(jq -r .next "$work/body")
request POST "/v1/tables/notes/batch?atomic=true" -H 'Content-Type: application/json' \
    -d '[{"op":"put","key":"a","value":"1"},{"op":"put","key":"b","value":"2"},{"op":"put","key":"c","value":"3"}]'
expect 200
put notes d 4
follow max_bytes=1
changed 'put a, put b, put c'
follow max_bytes=1
changed 'put d'

[ "$(metric kvs_changes_sent_total)" = 11 ] || fail "$(metric kvs_changes_sent_total) changes were sent, not 11"
[ "$(metric kvs_changes_delay_seconds_count{})" -gt 0 ] || fail "no delay is measured"

# Across a restart, and with other parameters.
put notes e 5
server_stop
server_start
put notes f 6
follow
changed 'put e, put f'
request GET "$changes?after=$cursor&prefix=x"
expect_code 400 malformed
request GET "$changes?after=${cursor%?????}AAAAA"
expect_code 400 malformed
request GET "$changes?partitions=1"
expect_code 404 partition_not_found
request GET "$changes?partitions=3-1"
expect_code 400 malformed
request GET "/v1/tables/nothing/changes"
expect_code 404 table_not_found

# Two of four partitions; another table with the same name counts as a different one.
request DELETE /v1/tables/notes
create_table '{"name": "notes", "partitions": 4}'
request GET "$changes?after=$cursor"
expect_code 410 changes_gone
expect_json .reason '"new_table"'
[ "$(metric kvs_changes_gone_total)" = 1 ] || fail "a 410 is not counted"
request GET "$changes?partitions=1-2"
cursor=$(jq -r .next "$work/body")
for i in $(seq 80); do # so many keys leave no partition empty, whatever seed the table has
    put notes "k$i" x
done
follow partitions=1-2
expect_json '[.changes[].partition] | unique' '[1,2]'

# Many follow while others write.
python3 "$source_dir/tests/integration/tables/followers.py" "${url#http://}" notes || fail "clients that follow fail"
waiting 0 # the gauge may still count them

# The table is dropped while a request waits, and the server stops.
create_table '{"name": "dropped", "partitions": 2}'
curl -sS --max-time 120 -o "$work/dropped" "$url/v1/tables/dropped/changes?wait=2m" &
dropped=$!
curl -sS --max-time 120 -o "$work/stopped" "$url$changes?wait=2m" &
stopped=$!
waiting 2
request DELETE /v1/tables/dropped
wait "$dropped" || fail "curl failed"
[ "$(jq -r .code "$work/dropped")" = table_not_found ] || fail "got $(cat "$work/dropped")"
server_stop
wait "$stopped" || fail "curl failed"
[ "$(jq -r .code "$work/stopped")" = stopping ] || fail "got $(cat "$work/stopped")"
echo "ok: $steps requests"
