#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Each method of gRPC with each role, on its own table and a foreign one. Uses python3-grpcio.
#
#   rights.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
# shellcheck source=tests/lib/grpc_python.sh
. "$source_dir/tests/lib/grpc_python.sh"

tokens=("$("$build_dir/bin/kvsd" token new --role admin --file "$work/tokens" 2>>"$work/log")")
for role in viewer writer operator admin; do
    tokens+=("$("$build_dir/bin/kvsd" token new --role $role --tables own --file "$work/tokens" 2>>"$work/log")")
done
grpc_start --set "node.access.tokens_file=$work/tokens"
grpc_python rights.py "${tokens[@]}"
server_stop
