#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# With a codec that sees all data, no key or value reaches the disk in the clear, not even if the codec fails.
#
#   cipher.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
mkdir "$work/plugins"
ln -s "$build_dir"/lib/kvs/plugins/*.so "$build_dir/tests/journal/compression-cipher.so" "$work/plugins"
settings=(--set "node.plugin_dir=$work/plugins" --set 'plugins.compression.cipher={}')
start() { server_start "${settings[@]}"; }

start
for table in even odd; do
    create_table "{\"name\": \"$table\", \"partitions\": 1, \"compression\": \"cipher\"}"
    put $table hidden-1 "hidden-$table"
    expect 201
done
"$build_dir/bin/kvsctl" snapshot --endpoint "$url" >/dev/null
put even hidden-2 hidden-cipher-fails
expect 507
put even hidden-3 hidden
expect 201
server_kill
! grep -rl hidden "$data" || fail "these files have data in the clear"

# With the wrong key, nothing counts as damaged, and no data is changed.
sums() { find "$data/snapshots" "$data/journal" -type f -exec sha256sum {} + | sort; }
before=$(sums)
for key in detected undetected; do
    CIPHER_WRONG_KEY=$key "$build_dir/bin/kvsd" -c "$config" --set "node.data_dir=$data" \
        --set plugins.transport.rest.listen=127.0.0.1:0 "${settings[@]}" 2>"$work/log-$key" &
    server=$!
    for _ in $(seq 600); do
        ! grep -qs 'is intact.* its key' "$work/log-$key" || break
        sleep 0.05
    done
    server_stop
    grep -q 'is intact.* its key' "$work/log-$key" || fail "the cause is not named: $(tail -n 5 "$work/log-$key")"
    [ "$(sums)" = "$before" ] || fail "files have changed"
done

start
grep -q 'event=recovered snapshots=2 ' "$work/log" || fail "the snapshots are not read"
request GET /v1/tables/even/items
expect_json '[.items[].value]' '["hidden-even","hidden"]'
request GET /v1/tables/odd/items/hidden-1
expect_body hidden-odd
server_stop
