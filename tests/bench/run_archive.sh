#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# An archive in a folder, with the default settings: how far it is behind under load, what it costs writers, and the
# speed and memory of a restore.
set -euo pipefail
# shellcheck source=tests/bench/bench_lib.sh
. "$(dirname "$0")/bench_lib.sh"
: "${ITEMS:=1000000}"
DURATION=${ARCHIVE_DURATION:-10} # a run must cover several files of changes
export TMPDIR=$work

until_ms() { curl -sf "http://127.0.0.1:$kvs_port/v1/cluster/archives" | jq '.archives[0].tables[0].until // 0'; }
has_reached() { [ "$(until_ms)" -gt "$1" ]; }
archived() { wait_for 300 "$kvs_pid" /dev/null has_reached "$(date +%s%3N)"; }

# Each run has a new server, because the archive cannot be paused.
put_run() { # NAME [--set ..]
    start_kvsd "$@"
    create_table t '"partitions":8'
    [ $# = 1 ] || archived
    while sleep 0.5; do echo $(($(date +%s%3N) - $(until_ms))); done >"$work/$1.ages" &
    pids+=("$!")
    run_load "$1" -p "$kvs_port" -o put -u '/v1/tables/t/items/k{}'
    stop "$!"
    stop "$kvs_pid"
    rm -rf "${work:?}/$1" "$work/archive"
}

for _ in $(seq "$RUNS"); do
    put_run without
    put_run with --set "plugins.service.backup.to=$work/archive"
    cat "$work/with.ages" >>"$work/ages"
done
row "changes missing from the archive under load, at most" "$(sort -n "$work/ages" | tail -n 1) ms" "" ""
row "PUT with an archive, compared with none" "$(of with 1)/s" "$(of without 1)/s" "$(over with without 1)"

# Writes items per second and the peak memory in MiB to $work/restored. All items are changes, which is the harder case.
restore_run() { # ITEMS
    start_kvsd source --set "plugins.service.backup.to=$work/archive"
    create_table t '"partitions":8'
    archived
    fill t "$1"
    archived
    stop "$kvs_pid"
    start_kvsd target
    /usr/bin/python3 - "$1" "$BUILD/bin/kvsctl" restore "$work/archive" -q --endpoint "http://127.0.0.1:$kvs_port" \
        >"$work/restored" <<'END'
import resource, subprocess, sys, time
begin = time.monotonic()
subprocess.run(sys.argv[2:], check=True, stdout=subprocess.DEVNULL)
print(round(int(sys.argv[1]) / (time.monotonic() - begin)), resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss >> 10)
END
    stop "$kvs_pid"
    rm -rf "$work/source" "$work/target" "$work/archive"
}

restore_run $((ITEMS / 4))
read -r _ small <"$work/restored"
restore_run "$ITEMS"
read -r rate large <"$work/restored"
row "restore of $ITEMS items from an archive, with its verification" "$rate/s" "" ""
row "memory of that restore, compared with a quarter of the items" "$large MiB" "$small MiB" "$(ratio "$large" "$small")"
