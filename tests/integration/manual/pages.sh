#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Runs the commands of the manual's pages that need only one server, and the retry loop through failures.
#
#   pages.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/integration/manual/page.sh
. "$source_dir/tests/integration/manual/page.sh"
server_start
export KVS_ENDPOINTS=$url URL=$url

value_is() { # TABLE KEY VALUE
    [ "$(kvsctl items get "$1" "$2")" = "$3" ] || fail "$1/$2 is not $3"
}

# Runs kvs_write with a curl whose first attempts go wrong, one for each word: lost (after the server has executed
# it), refused, partly (a batch with an operation to repeat), or a status with an outcome.
returns() { # EXIT_STATUS FAULTS ARGUMENTS OF kvs_write
    local rc=0
    tr ' ' '\n' <<<"$2" >faults
    (
        sleep() { :; }
        curl() {
            local fault
            fault=$(head -n 1 faults && sed -i 1d faults)
            case $fault in
            '') command curl "$@" ;;
            lost) command curl "$@" >/dev/null && return 52 ;;
            refused) return 7 ;;
            partly) printf '[{"status": 503, "problem": {"retryable": true}}]200' ;;
            *) printf '{"outcome": "%s"}%s' "${fault#*:}" "${fault%:*}" ;;
            esac
        }
        kvs_write "${@:3}"
    ) >"$work/out" 2>&1 || rc=$?
    [ $rc = "$1" ] || fail "kvs_write after '$2' returns $rc, not $1: $(cat "$work/out")"
}

run_page concepts
run_page reference/tables
value_is quotes 42 '{"status": "paid", "total": 10}'
printed '@.left >= 0. is false' "index 'mail' is unique" "'nick' was not added"
value_is shelves tea '{"name": "Tea", "left": 1}'

! kvsctl lock thumbnails nightly -- true 2>"$work/out" || fail "a cache holds a lock"
grep -q when_full=refuse "$work/out" || fail "a lock in a cache: $(cat "$work/out")"

run_page reference/queries
printed '{"count":2,"examined":2}' '{"votes":1}' '{"votes":0}' '"json":{"title":"Laptop"}' '"json":{"status":"open"}'

run_page reference/transactions
printed '"value":"35"' '"value":"170"'
value_is holds seat20 '{"customer": "bob"}'

run_page rules

run_page guarantees
value_is stock coffee 4
returns 0 'refused partly lost 503:not_applied 429:not_applied lost 504:unknown' \
    POST /v1/tables/stock/batch --json '[{"op": "add", "key": "coffee", "by": 1}]'
value_is stock coffee 5
returns 0 lost PUT /v1/tables/stock/items/milk -H 'If-None-Match: *' -d 1
returns 1 lost PUT /v1/tables/stock/items/milk -H 'If-None-Match: *' -d 2
returns 1 'refused 507:not_applied' PUT /v1/tables/stock/items/milk -d 3
returns 7 'lost 507:not_applied' PUT /v1/tables/stock/items/milk -d 4

run_page backups
for table in orders orders-monday orders-2; do value_is $table 42 paid; done

run_page migrating
value_is cache fox red
value_is settings fox red
value_is people ann '{"id":"ann","age":41}'

run_page growing
value_is visits ann apples

run_page reference/errors
grep -q table_not_found "$work/out" || fail "errors.md: $(cat "$work/out")"

run_page reference/live
printed '"key":"t2"'
run_page changes
grep -qE 'fence [0-9]+' "$work/out" || fail "changes.md: no fence: $(cat "$work/out")"
eventually grep -q copied posts.ndjson
eventually grep -q copied posts.events
server_stop # also ends the streams
wait
echo "ok: the commands of the manual"
