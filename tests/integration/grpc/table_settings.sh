#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Every setting of a table gets through gRPC, kvsctl and each kind of restore. Uses python3-grpcio.
#
#   table_settings.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
# shellcheck source=tests/lib/grpc_python.sh
. "$source_dir/tests/lib/grpc_python.sh"

grpc_start --set "plugins.service.backup.to=$work/archive"
grpc_python table_settings.py "$url" "$build_dir/bin/kvsctl" "$work"
server_stop
