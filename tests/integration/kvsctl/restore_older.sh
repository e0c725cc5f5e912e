#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# A restore and an import keep Redis data of 0.6.0 out of a cluster of 0.5.0, also if an item that it can read comes first.
#
#   restore_older.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
export PATH=$build_dir/bin:$PATH HOME=$work
unset XDG_CONFIG_HOME KVS_CONTEXT KVS_TOKEN
cd "$work"

# The heads of a list with blocks (level 4), and of one with a selection (level 6).
cat >lists.ndjson <<'JSON'
{"key":"a","value_base64":"AQJ/","content_type":"application/x.redis-list"}
{"key":"b","value_base64":"AQR/","content_type":"application/x.redis-list"}
JSON
server_start
create_table '{"name": "lists", "partitions": 1}'
kvsctl import lists --endpoint "$url" <lists.ndjson >said 2>&1 || fail "no import: $(cat said)"
kvsctl backup monday --endpoint "$url" >said 2>&1 || fail "no backup: $(cat said)"
server_stop

read -r port < <(setpriv --pdeathsig KILL python3 "$source_dir/tests/integration/kvsctl/older.py")
refused() { # ARGUMENTS
    ! kvsctl "$@" --endpoint "http://127.0.0.1:$port" >said 2>&1 || fail "$1 has succeeded"
    grep -q 'only kvs 0.6.0 or later can read' said || fail "$1 does not say why: $(cat said)"
}
refused restore monday
refused import notes <lists.ndjson
echo "restore_older: refused"
