#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Builds and loads the example of sdk/README.md, a service with an option that reads a table, and that of
# sdk/manual/security.md.
#
#   plugin.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"

sed -n '/^#include <stddef.h>/,/^```/p' "$source_dir/sdk/README.md" | sed '$d' >"$work/motd.c"
"${CC:-cc}" -std=c11 -Wall -Wextra -Werror -shared -fPIC -fvisibility=hidden -I "$source_dir/sdk/include" \
    "$work/motd.c" "$build_dir/lib/libkvs-support.a" -o "$work/service-motd.so"
sed -n '/^#include "kvs.access.h"/,/^```/p' "$source_dir/sdk/manual/security.md" | sed '$d' >"$work/sesame.c"
"${CC:-cc}" -std=c11 -Wall -Wextra -Werror -shared -fPIC -fvisibility=hidden -I "$source_dir/sdk/include" \
    "$work/sesame.c" "$build_dir/lib/libkvs-support.a" -o "$work/access-sesame.so"
: >"$work/tokens"
server_start --set "node.plugin_dir=$work" --set 'plugins.access.sesame={}' --set "node.access.tokens_file=$work/tokens" \
    --set 'node.access.grants=[viewer * sesame group visitors]'
request GET /v1/whoami -H 'Authorization: Bearer open-sesame'
expect_json .name '"sesame:ali"'
server_stop

rm "$data/tokens-required" # the next server runs without tokens
server_start --set "node.plugin_dir=$work" --set plugins.service.motd.table=notes
request GET /v1/motd
expect_code 503 not_ready
create_table '{"name": "notes", "partitions": 1}'
put notes motd hello
expect 201
request GET /v1/motd
expect 200
expect_body hello
server_stop
echo "ok: the example plugin"
