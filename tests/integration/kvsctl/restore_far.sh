#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# kvsctl restore reads the table back, also from a server that is too slow to begin the copies of all partitions within a
# second. Only a backup needs that.
#
#   restore_far.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
export PATH=$build_dir/bin:$PATH HOME=$work
unset XDG_CONFIG_HOME KVS_CONTEXT KVS_TOKEN
cd "$work"

read -r port < <(setpriv --pdeathsig KILL python3 "$source_dir/tests/lib/ports.py" 127.0.0.1 1)
server_start --set "plugins.transport.rest.advertise=http://127.0.0.1:$port" --set plugins.transport.grpc=null
read -r _ < <(setpriv --pdeathsig KILL "$build_dir/tests/proxy" -l "127.0.0.1:$port" -t "${url#http://}" -c control)
create_table '{"name": "notes", "partitions": 2}'
put notes first hello
expect 201
kvsctl backup monday --endpoint "$url" >said 2>&1 || fail "no backup: $(cat said)"

"$build_dir/tests/proxy" ctl control delay down 600 >/dev/null
kvsctl restore monday notes=again --endpoint "http://127.0.0.1:$port" >said 2>&1 || fail "no restore: $(cat said)"
request GET /v1/tables/again/items/first
expect_body hello
echo "restore_far: as expected"
