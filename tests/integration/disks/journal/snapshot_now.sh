#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# `kvsctl snapshot`: earlier writes are in snapshots afterwards, and a failing disk is reported.
#
#   snapshot_now.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
ctl() { KVS_ENDPOINTS=$url "$build_dir/bin/kvsctl" "$@"; }

server_start --set node.threads=2
ctl tables create notes --partitions 3 -q >/dev/null
for key in a {1..99}; do printf '{"key":"%s","value":"1"}\n' "$key"; done | ctl import notes -q >/dev/null # each partition gets some items
ctl snapshot >/dev/null || fail "nothing is written"
saved=("$data"/snapshots/*.snap)
[ ${#saved[@]} = 3 ] || fail "3 partitions, and these snapshots: ${saved[*]}"

ctl items put notes a 2 -q >/dev/null
mv "$data/snapshots" "$data/away"
: >"$data/snapshots"
! ctl snapshot 2>"$work/err" || fail "it cannot write, but reports success"
grep -q 'could not write 1 partition' "$work/err" || fail "$(cat "$work/err")"
rm "$data/snapshots"
mv "$data/away" "$data/snapshots"
ctl snapshot >/dev/null || fail "it does not retry"

server_kill
: >"$work/log"
server_start
grep -q 'event=recovered snapshots=3 ' "$work/log" || fail "they are not read"
[ "$(ctl items get notes a)" = 2 ] || fail "a is lost"
server_stop
echo "snapshot_now: written, refused, written"
