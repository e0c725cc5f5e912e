#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The commands of plugins.md, and the settings at the top of the README. They have fixed ports, so this runs in a
# network of its own.
#
#   composing.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/integration/manual/isolated.sh
. "$source_dir/tests/integration/manual/isolated.sh"

run_page plugins
printed '<h1>Welcome</h1>' '"EUR"' '^transport-grpc$'

awk '/^```/ { yaml = $0 == "```yaml"; next } yaml' "$source_dir/README.md" >readme.yaml
kvsd -c readme.yaml --set node.id=one --set "node.data_dir=$work/one" 2>"$work/log" &
export KVS_ENDPOINTS=http://127.0.0.1:9200
eventually curl -sf $KVS_ENDPOINTS/readyz
kvsctl tables create notes
kvsctl items put notes first hello
[ "$(kvsctl items get notes first)" = hello ] || fail "the server of the README has lost an item"
kill $!
wait $!
