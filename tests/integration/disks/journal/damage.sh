#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Damaged files of a whole server: it reports file and offset and does not serve what is incomplete. A torn tail is removed and
# reported.
#
#   damage.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
whole=$work/whole

start() {
    server_start --set plugins.persistence.wal.segment_size=1MiB \
        --set plugins.persistence.wal.snapshot_interval=1h
}

await() { # PATH FILTER: until that is true of the response
    local end=$((SECONDS + 60))
    until request GET "$1" && [ "$status" = 200 ] && jq -e "$2" "$work/body" >/dev/null; do
        [ $SECONDS -lt $end ] || fail "timeout while waiting for $1: $2"
        sleep 0.05
    done
}

# Flips all bits of a byte.
flip() { # FILE OFFSET
    local byte
    byte=$(od -An -tu1 -j "$2" -N 1 "$1" | tr -d ' ')
    # shellcheck disable=SC2059
    printf "$(printf '\\%03o' $((255 - byte)))" |
        dd of="$1" bs=1 seek="$2" count=1 conv=notrunc 2>/dev/null
}

# Starts a server with the damaged copy. It must exit or refuse to list the table, and print all words.
expect_refusal() { # WORDS..
    local word end=$((SECONDS + 30))
    : >"$work/log"
    rm -f "$data/endpoints.json"
    "$build_dir/bin/kvsd" -c "$config" --set "node.data_dir=$data" \
        --set plugins.transport.rest.listen=127.0.0.1:0 2>>"$work/log" &
    server=$!
    until grep -q 'level=error' "$work/log" || ! kill -0 "$server" 2>/dev/null; do
        [ $SECONDS -lt $end ] || fail "it neither reports an error nor exits: $*"
        sleep 0.05
    done
    for word in "$@"; do
        grep -q -- "$word" "$work/log" || fail "the log does not contain '$word'"
    done
    while kill -0 "$server" 2>/dev/null && [ ! -s "$data/endpoints.json" ]; do
        [ $SECONDS -lt $end ] || fail "it neither exits nor responds: $*"
        sleep 0.05
    done
    if [ -s "$data/endpoints.json" ]; then
        url=$(jq -r '.endpoints.rest[0]' "$data/endpoints.json")
        await /readyz true
        await /v1/cluster 'any(.reasons[]; .text | contains("are damaged"))'
        request GET /v1/tables/t/items
        expect_code 503 no_leader
        kill -TERM "$server"
    fi
    server_wait 30 || true
}

# Starts a server with the damaged copy. It must name the file, and have everything from other files.
expect_repair() { # FILE
    : >"$work/log"
    start
    grep -q "event=file_damaged.*$1" "$work/log" || fail "the log does not name $1"
    request GET /v1/tables/t/items
    [ "$(grep -o 'newer ' "$work/body" | wc -l)" = 24 ] || fail "items are missing after damage to $1"
    server_stop
}

copy() {
    rm -rf "$data"
    cp -r "$whole" "$data"
}

last_frame() { # FILE: prints the offset of its newest frame
    LC_ALL=C grep -obUaP 'KVFM' "$1" | tail -1 | cut -d: -f1
}

start
await /v1/cluster '.feature_level_held_by == []'
create_table '{"name":"t","partitions":2}'
for i in $(seq 24); do
    put t "k$i" "value $i"
done
request POST /v1/nodes/standalone-1/snapshot
expect 202
await /v1/nodes/standalone-1/snapshot .done
[ "$(find "$data/snapshots" -name '*.snap' | wc -l)" = 2 ] || fail "no snapshot is written"
for i in $(seq 24); do # written after the snapshots, so it is only in the journal
    put t "k$i" "newer $i"
done
server_kill
mv "$data" "$whole"
segment=$(cd "$whole" && find journal -name '*.seg' | sort | tail -1)
snapshot=$(cd "$whole" && find snapshots -name '*.snap' | sort | head -1)

# The undamaged copy serves everything.
copy
start
request GET /v1/tables/t/items/k10
expect_body 'newer 10'
server_stop

# The newest write is only half on disk: it is removed and reported, and everything before it is served.
copy
flip "$data/$segment" $(($(last_frame "$data/$segment") + 60))
: >"$work/log"
start
grep -q 'event=torn_tail_cut' "$work/log" || fail "the removal is not reported"
request GET /v1/tables/t/items/k23
expect_body 'newer 23'
request GET /v1/tables/t/items/k24
expect_body 'value 24'
put t k24 again
expect 204
server_kill
start
request GET /v1/tables/t/items/k24
expect_body again
server_stop

# After a clean shutdown nothing may be torn, so the same state counts as damage.
copy
server_start
put t k1 last
server_stop
segment=$(cd "$data" && find journal -name '*.seg' | sort | tail -1)
flip "$data/$segment" $(($(last_frame "$data/$segment") + 60))
expect_refusal "$segment" offset

segment=$(cd "$whole" && find journal -name '*.seg' | sort | tail -1)
for at in 2 100 552 1100; do # magic, header, the first frames
    copy
    flip "$data/$segment" $at
    expect_refusal "$segment" offset
done
for cut in 0 300 600 4096; do
    copy
    truncate -s $cut "$data/$segment"
    expect_refusal "$segment"
done
size=$(stat -c %s "$whole/$snapshot")
for at in 1 40 $((size / 2)) $((size - 1)); do
    copy
    flip "$data/$snapshot" "$at"
    expect_repair "$snapshot"
done
copy
truncate -s $((size - 1)) "$data/$snapshot"
expect_repair "$snapshot"
log=$(cd "$whole" && find consensus/log -name '*-*' -o -name 'open-*' | sort | head -1)
copy
flip "$data/$log" 30
expect_refusal "$(basename "$log")"
copy
flip "$data/consensus/identity" 0
expect_repair identity
echo "damage: $steps requests as expected"
