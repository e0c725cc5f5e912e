#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Deletes work on a full btrfs disk, although btrfs needs new space whenever a block is written again.
#
#   btrfs.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"

mkdir "$data"
truncate -s 160M "$work/image"
if ! { mkfs.btrfs -q "$work/image" && mount -o loop "$work/image" "$data"; } >"$work/why" 2>&1; then
    echo "skipped: btrfs cannot be mounted here: $(tail -n 1 "$work/why")"
    exit 77
fi
trap '[ -z "$server" ] || server_kill; umount "$data"; cleanup' EXIT
head -c 200000 /dev/urandom >"$work/large"

server_start --set plugins.persistence.wal.segment_size=4MiB
create_table '{"name":"t","partitions":1}'
for i in $(seq 20); do
    put t "small$i" v
    expect 201
done
for size in 1M 4k; do
    dd if=/dev/zero of="$data/ballast$size" bs=$size 2>/dev/null || true
    sync -f "$data"
done
for i in $(seq 100); do
    request PUT "/v1/tables/t/items/large$i" --data-binary "@$work/large"
    [ "$status" = 201 ] || break
done
expect_code 507 no_space
for i in $(seq 20); do
    request DELETE "/v1/tables/t/items/small$i"
    expect 204
done
server_stop
echo "btrfs: $steps requests as expected"
