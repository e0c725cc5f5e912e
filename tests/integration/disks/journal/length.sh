#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The journal stays short: a table that is no longer written pins it only until it is longer than journal_size_max.
#
#   length.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"

segments() { find "$data/journal" -name '*.seg' | wc -l; }

wal=plugins.persistence.wal
server_start --set $wal.segment_size=1MiB --set $wal.journal_size_max=4MiB --set $wal.snapshot_interval=24h
create_table '{"name":"quiet","partitions":1}'
create_table '{"name":"busy","partitions":4}'
put quiet k v
expect 201
head -c 900000 /dev/urandom >"$work/value"
for i in $(seq 40); do
    request PUT "/v1/tables/busy/items/k$((i % 8))" -H 'Content-Type: text/plain' --data-binary "@$work/value"
done
for _ in $(seq 600); do
    [ "$(segments)" -gt 10 ] || break
    sleep 0.05
done
[ "$(segments)" -le 10 ] || fail "the journal still has $(segments) segments of 1 MiB, 4 were allowed"
server_kill
server_start
request GET /v1/tables/quiet/items/k
expect 200
expect_body v
server_stop
