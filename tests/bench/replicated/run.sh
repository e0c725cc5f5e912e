#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Work with JSON documents on three servers, beside three of MongoDB and of PostgreSQL. PEERS is the folder with
# their programs and a Python that has their drivers; packaging/dev bench replicated installs it.
set -euo pipefail
# shellcheck source=tests/bench/cluster_lib.sh
. "$(dirname "$0")/../cluster_lib.sh"

peers=${PEERS:-$BUILD/documents/bin}
[ -x "$peers/mongod" ] || fail "$peers has no mongod: run packaging/dev bench replicated"
storage_set=() # with snapshots, as by default
cluster_joined 3
pids=$(for name in "${nodes[@]}"; do echo "${node_pid[$name]}"; done | comma)
urls=$(for name in "${nodes[@]}"; do node_url "$name"; done | comma)
PYTHONPATH=sdk/python "$peers/python" -B tests/bench/documents/compare.py "$peers" "$work" "$pids" "$urls" \
    "${ITEMS:-100000}" "$RUNS"
