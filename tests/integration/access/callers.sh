#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Runs callers.py with a real issuer, oidc-provider, and a real directory, slapd.
#
#   callers.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/node_modules.sh
. "$source_dir/tests/lib/node_modules.sh"

skip() {
    echo "skipped: $*"
    exit 77
}

export PATH=$PATH:/usr/sbin
command -v slapd >/dev/null && command -v ldapmodify >/dev/null || skip "slapd and ldap-utils are not installed"
node_modules access
MODULES=$modules exec python3 -B "$source_dir/tests/integration/access/callers.py" "$source_dir" "$build_dir"
