#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Runs situations.toml for one client.
#
#   suite.sh SOURCE_DIR BUILD_DIR CLIENT [OPTIONS OF suite.py]
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/clients/adapters.sh
. "$source_dir/tests/clients/adapters.sh"
adapter_of "$3" || {
    echo "clients_$3: skipped: $why"
    exit 77
}
exec python3 "$here/suite.py" "${suite[@]}" --without names "${@:4}" "${adapter[@]}"
