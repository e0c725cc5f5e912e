#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Snapshots of a table whose settings were changed: partitions exist longer than the description they were created
# from. AddressSanitizer and ThreadSanitizer make this test strict.
#
#   snapshot_after_alter.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"

snapshot_newer_than() { # FILE
    for _ in $(seq 600); do
        [ -z "$(find "$data" -name '*.snap*' -newer "$1")" ] || return 0
        kill -0 "$server" 2>/dev/null || fail "kvsd exited"
        sleep 0.05
    done
    fail "no snapshot within 30 s"
}

server_start --set plugins.persistence.wal.snapshot_interval=1s
create_table '{"name":"t","partitions":1}'
put t k v
expect 201
for hours in 1 2; do
    request PATCH /v1/tables/t -H 'Content-Type: application/json' -d "{\"ttl\":\"${hours}h\"}"
    expect 200
    touch "$work/since" # before the write: only a change causes a snapshot
    put t "k$hours" v
    expect 201
    snapshot_newer_than "$work/since"
done
server_kill
server_start
for key in k k1 k2; do
    request GET "/v1/tables/t/items/$key"
    expect 200
    expect_body v
done
server_stop
