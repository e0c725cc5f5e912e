#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Runs live.toml and the tests of one client on a real server.
#
#   live.sh SOURCE_DIR BUILD_DIR CLIENT
set -euo pipefail
source_dir=$1 build_dir=$2 name=$3
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
# shellcheck source=tests/clients/adapters.sh
. "$source_dir/tests/clients/adapters.sh"

adapter_of "$name" || {
    echo "clients_live_$name: skipped: $why"
    exit 77
}
server_start
export KVS_URL=$url
python3 "$here/replaced.py" "$build_dir/bin/kvsctl" "$url" "${adapter[@]}" >"$work/said" 2>&1 ||
    fail "$name: $(tail -n 20 "$work/said")"
create_table '{"name": "t", "partitions": 4, "max_value_bytes": "4MiB",
    "indexes": [{"name": "customer", "type": "string", "path": "/customer"},
    {"name": "total", "type": "number", "path": "/total"}, {"name": "tag", "type": "string"}]}'
python3 "$here/suite.py" "${suite[@]}" --live "$url" "${adapter[@]}" >"$work/said" 2>&1 ||
    fail "$name: $(grep -v '^ok' "$work/said")"
case $name in
    cxx) "$build_dir/tests/clients_test_cxx" >"$work/said" 2>&1 ;;
    python) (cd "$here" && python3 -m unittest test_python{,_documents,_values}) >"$work/said" 2>&1 ;;
    javascript)
        node --test "$here"/test_javascript{,_documents,_values}.mjs >"$work/said" 2>&1
        ;;
    java)
        { java -XX:TieredStopAtLevel=1 -cp "$build_dir/java/kvs-client.jar:$build_dir/java" TestJava &&
            java -XX:TieredStopAtLevel=1 -cp "$build_dir/java/kvs-client.jar:$build_dir/java" TestJavaDocuments &&
            java -XX:TieredStopAtLevel=1 -cp "$build_dir/java/kvs-client.jar:$build_dir/java" TestJavaValues &&
            bash "$here/java.sh" "$source_dir/sdk/java" "$build_dir/java/kvs-client.jar" "$url"; } >"$work/said" 2>&1
        ;;
esac || fail "the tests of $name: $(grep -A 30 "^not ok" "$work/said" || tail -n 40 "$work/said")"
server_stop
