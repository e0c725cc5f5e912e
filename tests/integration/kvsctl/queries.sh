#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# kvsctl with JSON values: compound indexes, filters, selections, counts and patches.
#
#   queries.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
# shellcheck source=tests/lib/transcript.sh
. "$source_dir/tests/lib/transcript.sh"
export PATH=$build_dir/bin:$PATH HOME=$work
unset XDG_CONFIG_HOME KVS_CONTEXT KVS_TOKEN
cd "$work"

server_start
export KVS_ENDPOINTS=$url
transcript "$source_dir/tests/integration/kvsctl/queries.txt"
transcript "$source_dir/tests/integration/kvsctl/transact.txt"
transcript "$source_dir/tests/integration/kvsctl/documents.txt"
server_stop
