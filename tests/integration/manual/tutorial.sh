#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The commands of the tutorial print what it says, and its program counts through the failover.
#
#   tutorial.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/integration/manual/isolated.sh
. "$source_dir/tests/integration/manual/isolated.sh"
export PYTHONPATH=$source_dir/sdk/python PYTHONDONTWRITEBYTECODE=1

# The tutorial describes what a terminal shows, which is more than a pipe gets.
on_terminal() { script -qec "stty cols 80; kvsctl --color never $*" /dev/null </dev/null; }
kvsctl() { if [[ $1 =~ ^(partitions|outages)$ ]]; then on_terminal "$@"; else command kvsctl "$@"; fi; }
# When the program has ended, the tutorial invites the reader to look at the status.
wait() {
    builtin wait "$@" || return
    [ "$*" != "${program:-}" ] || on_terminal cluster status || true
}

run_page guides/tutorial
unset -f wait
printed '1 partition of tickets, all healthy' 'has a replica that is behind' 'server-1  *is down'
# After three seconds, the server is recorded as down, and its crash is no outage of its own.
printed 'server-1  *\(crashed\|was down\)'
printed 'Lost badge' '^KVS-Expires-At' '^\["t1","t2","t3"]$' '^\["t4"]$' '^t1 Printer jams$' '^t3 No coffee$'
[ "$(grep -xE '[0-9]+' "$work/out")" = "$(seq 20 && seq 20)" ] || fail "the program has miscounted: $(cat "$work/out")"
