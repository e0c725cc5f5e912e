#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# gRPC with the client python3-grpcio: strangers, late requests, and mTLS.
#
#   python.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
# shellcheck source=tests/lib/pki.sh
. "$source_dir/tests/lib/pki.sh"
# shellcheck source=tests/lib/grpc_python.sh
. "$source_dir/tests/lib/grpc_python.sh"

"$build_dir/bin/kvsd" token new --name a --role viewer --file "$work/tokens" >"$work/token" 2>&1
openssl rand -hex 32 >"$work/secret"
chmod 600 "$work/secret"
grpc_start --set "node.access.tokens_file=$work/tokens" --set "node.access.cluster_secret_file=$work/secret" \
    --set plugins.transport.grpc.bodies_size_max=20MiB --set plugins.transport.grpc.connections_max=64 \
    --set node.threads=8
grpc_python strangers.py
server_stop
rm "$data/tokens-required" # the next servers run without tokens

grpc_start --set plugins.transport.grpc.request_timeout=1s
grpc_python late.py
server_stop

pki_mutual "$work" transport.grpc
target=localhost:0
grpc_start "${tls[@]}"
grpc_python tls.py "$work"
server_stop

# Calls between nodes need no foreign client, so the check of the plugin is enough; here it uses mTLS.
"$build_dir/bin/kvs-plugin-check" --kind transport \
    "${tls[@]/#plugins.transport.grpc./}" "$build_dir/lib/kvs/plugins/transport-grpc.so" \
    >"$work/check" || {
    cat "$work/check" >&2
    fail "kvs-plugin-check with mTLS"
}
grep -q 'ok .*a call to itself: arguments' "$work/check" || fail "no call was made by mTLS"
