#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Runs live.toml and the tests of each language on a real server.
#
#   live.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
# shellcheck source=tests/clients/adapters.sh
. "$source_dir/tests/clients/adapters.sh"

server_start
export KVS_URL=$url
for name in "${clients[@]}"; do
    if ! adapter_of "$name"; then
        echo "clients_live: without $name: $why"
        continue
    fi
    for table in t orders orders-copy; do request DELETE "/v1/tables/$table"; done
    create_table '{"name": "t", "partitions": 4, "max_value_bytes": "4MiB",
        "indexes": [{"name": "customer", "type": "string", "path": "/customer"},
        {"name": "total", "type": "number", "path": "/total"}, {"name": "tag", "type": "string"}]}'
    python3 "$here/suite.py" "${suite[@]}" --live "$url" "${adapter[@]}" >"$work/said" 2>&1 ||
        fail "$name: $(grep -v '^ok' "$work/said")"
    case $name in
        python) python3 "$here/test_python.py" >"$work/said" 2>&1 ;;
        javascript)
            node --test "$here/test_javascript.mjs" >"$work/said" 2>&1
            ;;
        java)
            { java -cp "$build_dir/java/kvs-client.jar:$build_dir/java" TestJava &&
                bash "$here/java.sh" "$source_dir/sdk/java" "$build_dir/java/kvs-client.jar" "$url"; } >"$work/said" 2>&1
            ;;
    esac || fail "the tests of $name: $(grep -A 30 "^not ok" "$work/said" || tail -n 40 "$work/said")"
    echo "clients_live: $name passed"
done
server_stop
