#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# gRPC: a cluster that is not healthy says why. Uses python3-grpcio.
#
#   reasons.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
# shellcheck source=tests/lib/grpc_python.sh
. "$source_dir/tests/lib/grpc_python.sh"

config=$work/alone.yaml
cat >"$config" <<'YAML'
node: {id: metadata-1}
plugins:
  transport: {rest: {}, grpc: {}}
  consensus: {raft: {}}
  service: {metadata: {}}
YAML
grpc_start
grpc_python reasons.py
server_stop
