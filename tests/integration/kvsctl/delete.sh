#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# kvsctl items delete --prefix: counts, asks, and deletes only the items with that prefix.
#
#   delete.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
export PATH=$build_dir/bin:$PATH HOME=$work
unset XDG_CONFIG_HOME KVS_CONTEXT KVS_TOKEN

deletes() { # STATUS TEXT ARGUMENTS
    local rc=0
    kvsctl items delete --timeout 100s "${@:3}" </dev/null >"$work/said" 2>&1 || rc=$?
    if [ $rc != "$1" ] || ! grep -qF -- "$2" "$work/said"; then
        fail "delete ${*:3}: exit $rc: $(cat "$work/said")"
    fi
}

typed() { # ANSWER ARGUMENTS: on a terminal
    echo "$1" | python3 -c 'import pty, sys; pty.spawn(sys.argv[1:])' kvsctl items delete --timeout 100s "${@:2}"
}

server_start
export KVS_ENDPOINTS=$url
create_table '{"name": "t", "partitions": 4}'
create_table '{"name": "loose", "partitions": 1, "index": "hash"}'
seq 2500 | jq -c '{key: "a/\(.)", value: "x"}' | kvsctl import t --timeout 100s -q >/dev/null
for item in 'a/1 --partition-key p' 'a/2 --partition-key q' 'a/\xff -e' a a0 b/1 b/2; do
    # shellcheck disable=SC2086 # a key with options
    kvsctl items put t $item x --timeout 100s >/dev/null
done

deletes 2 "deletes 2,503 items of t with the prefix 'a/'" t --prefix a/
deletes 2 "the table is 't'" t --prefix a/ --confirm u
deletes 2 '--prefix is empty' t --prefix '' --confirm t
deletes 2 'takes no KEY' t a --prefix a/ --confirm t
deletes 2 'KEY is missing' t
deletes 3 missing missing --prefix a/ --confirm missing
deletes 1 hash loose --prefix a/ --confirm loose
deletes 0 '{"deleted":0}' t --prefix z
deletes 2 "deletes 1 item of t" t --prefix a/ --partition-key p # not the whole partition
deletes 0 '{"deleted":1}' t --prefix a/ --partition-key p --confirm t
deletes 0 '{"deleted":2502}' t --prefix a/ --confirm t
[[ $(typed no t --prefix b/) == *"2 items of t"*"not deleted"* ]] || fail "a wrong answer must delete nothing"
[[ $(typed t t --prefix b/) == *"deleted 2 items"* ]] || fail "the name of the table must confirm"
[ "$(kvsctl items list t -o name --timeout 100s | xargs)" = 'a a0' ] || fail "other items were deleted"
kvsctl items put t '\xffm' -e x --type application/x.kvs-part --timeout 100s >/dev/null
deletes 0 '{"deleted":0}' t -e --prefix '\xff' --confirm t # a Redis key would lose members
kvsctl items put t '\xffm' -e x --partition-key p --type application/x.kvs-part --timeout 100s >/dev/null
deletes 0 '{"deleted":1}' t -e --prefix '\xff' --confirm t # nothing else would delete it
server_stop
echo "ok: items delete --prefix"
