#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The journal with real threads: appends, reads, truncations, resets and snapshots of eight streams on two event
# loops at random times, ended alternately by a clean stop and by SIGKILL. Every batch that is read or recovered was
# not truncated (tests/bench/programs/journal_load.c).
set -euo pipefail
build_dir=$(cd "$2" && pwd)
work=$(mktemp -d)
pid=''
trap '[ -z "$pid" ] || kill -KILL "$pid" 2>/dev/null || true; rm -rf "$work"' EXIT

fail() {
    echo "threads: $*" >&2
    cat "$work/out" >&2
    tail -n 30 "$work/log" >&2
    exit 1
}

cat >"$work/load.yaml" <<YAML
node:
  id: load
  data_dir: $work/data
  threads: 2
  plugin_dir: ["$build_dir/lib/kvs/plugins", "$build_dir/tests/journal"]
plugins:
  persistence: {wal: {segment_size: 1MiB}}
  service: {journal-load: {mode: torture, duration: 700ms, batch: 2KiB, read: 64KiB, streams: 4}}
YAML

# KILL: 1 to end it with SIGKILL while it is busy
run() {
    local rc=0
    : >"$work/out"
    "$build_dir/bin/kvsd" -c "$work/load.yaml" >"$work/out" 2>>"$work/log" &
    pid=$!
    if [ "$1" = 1 ]; then
        for _ in $(seq 600); do
            ! grep -q recovered "$work/out" || break
            kill -0 "$pid" 2>/dev/null || break
            sleep 0.05
        done
        sleep 0.3
        kill -KILL "$pid" 2>/dev/null || true
        wait "$pid" 2>/dev/null || true
    else
        wait "$pid" || rc=$?
    fi
    pid=''
    ! grep -q WRONG "$work/out" || fail "an invariant is violated"
    grep -q recovered "$work/out" || fail "no recovery"
    [ "$1" = 1 ] && return
    [ $rc = 0 ] || fail "kvsd ended with $rc"
    grep ' reads, ' "$work/out" >>"$work/counts"
}

for killed in 0 1 1 0 1 0; do
    run $killed
done
# All kinds of operations must have occurred.
awk '{reads += $1; cuts += $3; snapshots += $5} END {exit !(reads && cuts && snapshots)}' \
    "$work/counts" || fail "some operations did not occur: $(cat "$work/counts")"
