#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The commands of "Settings from git", and a restart while the config server is down.
#
#   from_git.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/integration/manual/isolated.sh
. "$source_dir/tests/integration/manual/isolated.sh"
export GIT_{AUTHOR,COMMITTER}_{NAME=reader,EMAIL=reader@localhost}

run_page guides/settings-from-git
printed 'memory_limit.*2GiB.*config server'

kvsd -c server.yaml --set config_server.timeout=100ms 2>"$work/log" &
server=$!
eventually curl -sf http://127.0.0.1:9601/readyz
kvsd -c server.yaml --set config_server.timeout=100ms --print-config >"$work/out" 2>&1
printed 'memory_limit.*3GiB'
server_stop
