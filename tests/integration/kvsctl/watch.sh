#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# kvsctl watch: prints changes as they happen, or passes them to a command, across restarts of both sides.
#
#   watch.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
export PATH=$build_dir/bin:$PATH HOME=$work
unset XDG_CONFIG_HOME KVS_CONTEXT KVS_TOKEN
watcher=''
trap '[ -z "$watcher" ] || kill -KILL "$watcher" 2>/dev/null; cleanup' EXIT
cd "$work"

watch() { # STATE [ARGUMENTS]: runs in the background, starting with the next change, or after STATE
    kvsctl watch orders --state "$@" >>seen 2>>said &
    watcher=$!
    for _ in $(seq 600); do
        [ ! -s "$1" ] || return 0
        sleep 0.05
    done
    fail "it does not start: $(cat said)"
}

await() { # TEXT: keys of all changes received
    local keys=''
    for _ in $(seq 600); do
        keys=$(jq -rs 'map(.kind + " " + .key) | join(", ")' seen)
        [ "$keys" != "$1" ] || return 0
        sleep 0.05
    done
    fail "seen: '$keys', not '$1': $(cat said)"
}

end_watch() { # STATUS
    local rc=0
    kill -TERM "$watcher" 2>/dev/null || true
    wait "$watcher" || rc=$?
    watcher=''
    [ "$rc" = "$1" ] || fail "it exits with $rc, not $1: $(cat said)"
}

read -r port < <(setpriv --pdeathsig KILL python3 "$source_dir/tests/lib/ports.py" 127.0.0.1 1)
server_start --set "plugins.transport.rest.listen=127.0.0.1:$port"
export KVS_ENDPOINTS=$url
kvsctl tables create orders --partitions 1 >/dev/null

# One line for each change with the prefix.
watch eu --prefix eu:
kvsctl items put orders us:1 x >/dev/null
kvsctl items put orders eu:1 x >/dev/null
kvsctl items delete orders eu:1 >/dev/null
await 'put eu:1, delete eu:1'
end_watch 130

# With a state, nothing is missed while kvsctl is not running, and a failed command gets the same changes again.
rm seen
watch at
end_watch 130
kvsctl items put orders a 1 >/dev/null
kvsctl items put orders b 2 >/dev/null
rc=0
kvsctl watch orders --state at -- sh -c 'cat >/dev/null; exit 7' 2>said || rc=$?
[ "$rc" = 7 ] || fail "the status of the command is lost: $rc $(cat said)"
watch at -- sh -c 'cat >>handled'
await_handled() {
    for _ in $(seq 600); do
        [ "$(jq -rs 'map(.key) | join("")' handled 2>/dev/null)" != "$1" ] || return 0
        sleep 0.05
    done
    fail "handled: $(cat handled), not $1: $(cat said)"
}
await_handled ab

# The server is unavailable for a while.
server_stop
server_start --set "plugins.transport.rest.listen=127.0.0.1:$port"
kvsctl items put orders c 3 >/dev/null
await_handled abc
end_watch 130

# --after only matters at the first start. If the same command runs again, it continues where it
# stopped.
rm -f handled
watch whole --after start -- sh -c 'cat >>handled'
await_handled abcus:1
end_watch 130
kvsctl items put orders d 4 >/dev/null
watch whole --after start -- sh -c 'cat >>handled'
await_handled abcus:1d
end_watch 130

# The table is dropped.
kvsctl tables delete orders --confirm orders >/dev/null
rc=0
kvsctl watch orders --state at 2>said || rc=$?
[ "$rc" = 3 ] || fail "after the table was dropped it exits with $rc: $(cat said)"

# A new table with the same name has other changes. The advice can be used as printed.
kvsctl tables create orders >/dev/null
kvsctl items put orders z 9 >/dev/null
rc=0
kvsctl watch orders --after "$(cat whole)" --state whole -- sh -c 'cat >again' 2>said || rc=$?
[ "$rc" != 0 ] && grep -q 'rm whole' said && grep -q 'orders --state whole --after start -- sh -c' said ||
    fail "it does not say how to begin again: $rc $(cat said)"
rm whole handled
watch whole --after start -- sh -c 'cat >>handled'
await_handled z
end_watch 130

# A live query prints its result, and then the differences. If its table is replaced, the server starts
# again, but only what differs is printed.
: >seen
kvsctl tables create newer >/dev/null
kvsctl items put newer y '{"n":1}' >/dev/null
kvsctl items put orders a '{"n":1}' >/dev/null
kvsctl items list orders --where '@.n > 0' --live >seen 2>said &
watcher=$!
await 'enter a, ready '
kvsctl items patch orders a '{"n":2}' >/dev/null
await 'enter a, ready , change a, ready '
kvsctl tables rename newer orders --keep-as older >/dev/null
await 'enter a, ready , change a, ready , enter y, leave a, ready '
end_watch 130

# With a limit, the next item moves up.
: >seen
kvsctl items put orders z '{"n":1}' >/dev/null
kvsctl items list orders --live --limit 1 --order desc >seen 2>said &
watcher=$!
await 'enter z, ready '
kvsctl items delete orders z >/dev/null
await 'enter z, ready , enter y, leave z, ready '
end_watch 130
