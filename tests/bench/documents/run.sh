#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The server's processor time for work with JSON documents, beside MongoDB and PostgreSQL. PEERS is the folder with
# their programs and a Python that has their drivers; packaging/dev bench documents installs it.
set -euo pipefail
# shellcheck source=tests/bench/bench_lib.sh
. "$(dirname "$0")/../bench_lib.sh"

peers=${PEERS:-$BUILD/documents/bin}
[ -x "$peers/mongod" ] || fail "$peers has no mongod: run packaging/dev bench documents"
start_kvsd kvs
PYTHONPATH=sdk/python "$peers/python" -B tests/bench/documents/compare.py "$peers" "$work" "$kvs_pid" \
    "http://127.0.0.1:$kvs_port" "${ITEMS:-100000}" "$RUNS"
