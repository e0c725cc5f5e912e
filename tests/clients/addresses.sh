#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Runs the situations in which a name has two addresses, which shim.so resolves, for each client that opens sockets.
#
#   addresses.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2 status=0
# shellcheck source=tests/clients/adapters.sh
. "$source_dir/tests/clients/adapters.sh"
[ -e "$build_dir/tests/shim.so" ]
for name in c python asyncio javascript java; do
    if adapter_of $name; then
        echo "$name:"
        python3 "$here/suite.py" --only 'two addresses' env "LD_PRELOAD=$build_dir/tests/shim.so" "${adapter[@]}"
    else
        echo "$name: skipped: $why"
        status=77
    fi
done
exit $status
