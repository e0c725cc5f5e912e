#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# An fsync of the journal fails: no more writes are accepted, even if they would work, and the reason is reported
# clearly. Reads still work, and acknowledged writes are there after a restart.
#
#   failed_sync.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"

refused() { # OUTCOME
    expect_code 503 storage_failed
    expect_json "[.outcome,.retryable]" "[\"$1\",true]"
}

export KVS_FAIL_SYNC=$work/trigger KVS_FAIL_SYNC_PATH=/journal/
LD_PRELOAD=$build_dir/tests/fail_sync.so server_start
create_table '{"name":"t","partitions":2}'
put t a 1
expect 201
request GET /readyz
expect 200
touch "$work/trigger"
put t a 2
refused unknown
put t b 1 # its partition already knows of the failure, or learns of it by this write, whose outcome is then unknown
expect_code 503 storage_failed
put t b 1
refused not_applied
rm "$work/trigger"
for _ in 1 2; do # fsync works again, but the state of the failed write is unknown, so it is never retried
    for key in a b c d e f; do
        put t $key 3
        [ "$status" = 503 ] || fail "a write is accepted after a failed fsync"
        request DELETE /v1/tables/t/items/a
        [ "$status" = 503 ] || fail "a delete is accepted after a failed fsync"
    done
done
printf '[{"op":"put","key":"a","value":"4"},{"op":"get","key":"a"}]' >"$work/operations"
request POST /v1/tables/t/batch -H 'Content-Type: application/json' --data-binary "@$work/operations"
expect_json '.[0].status' 503
request GET /v1/tables/t/items/a
expect 200
expect_body 1
request GET /v1/tables/t/items
expect_json '[.items[].key]' '["a"]'
request GET /readyz
expect 503
jq -e '[.conditions[] | select(.ok | not) | .reason] | join(" ") | contains("fsync")' "$work/body" \
    >/dev/null || fail "/readyz does not say why"
request GET /healthz
expect 200
[ "$(grep -c 'level=error .*event=journal_failed' "$work/log")" = 1 ] || fail "it is not reported exactly once"
kill -TERM "$server"
server_wait 30 || true # its exit status does not matter, but it must exit
server_start
request GET /v1/tables/t/items/a
expect 200
case $(cat "$work/body") in
    1 | 2) ;; # the write with the unknown outcome may have reached the disk
    *) fail "a refused write took effect" ;;
esac
for key in c d e f; do
    request GET "/v1/tables/t/items/$key"
    expect_code 404 not_found
done
put t c 5
expect 201
server_stop
echo "failed_sync: $steps requests as expected"
