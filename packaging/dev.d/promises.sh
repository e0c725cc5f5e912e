# SPDX-License-Identifier: MIT
# shellcheck shell=bash

# shellcheck source=/dev/null
. packaging/dev.d/soak.sh

verb_promises() { run_on_clusters tests/soak/promises/matrix.py "$@"; }
