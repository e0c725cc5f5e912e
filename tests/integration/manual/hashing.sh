#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The programs of sdk/hashing/README.md build, and find a key where the server has put it.
#
#   hashing.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/integration/manual/page.sh
. "$source_dir/tests/integration/manual/page.sh"
server_start
export KVS_ENDPOINTS=$url CPATH=$source_dir/sdk/include {LD_,}LIBRARY_PATH=$build_dir/lib

key_is_in() { # PARTITION
    request GET /v1/tables/parcels/items/o-1042
    grep -qw "^KVS-Partition: $1" "$work/head" || fail "the key is not in partition $1"
}

run_page ../hashing/README
printed '^owner cache-., backup \(cache-.\), new owner \1$'
kvsctl items put parcels o-1042 sent
key_is_in "$(tail -n 1 "$work/out")"
kvsctl tables change parcels --partitions 32
key_is_in "$(tail -n 1 "$work/lines" | bash)"
server_stop
