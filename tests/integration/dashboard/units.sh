#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The types and the unit tests of the dashboard's pages, without a browser.
#
#   units.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
cd "$1/dashboard"
if [ ! -d node_modules ]; then
    echo "units.sh: skipped: the modules are not installed: (cd dashboard && npm ci)"
    exit 77
fi
exec npm run --silent test
