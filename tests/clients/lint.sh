#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Formats and types of the clients and their tests. `packaging/dev lint` installs the tools, builds sdk/javascript
# and runs this.
set -euo pipefail
cd "$(dirname "$0")/../.."

flake8 --max-line-length 100 sdk/python tests/clients
mypy --strict --python-version 3.9 --cache-dir build/mypy sdk/python/kvs
(cd sdk/javascript && npm run --silent check && npm run --silent types)
