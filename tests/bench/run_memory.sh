#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# A million items with 16-byte keys and 100-byte values, compared with Redis: memory in addition to keys and values,
# and the time to load them at the start (snapshot and journal; Redis: RDB). Measures the resident memory of the
# process, so everything is included.
set -euo pipefail
# shellcheck source=tests/bench/bench_lib.sh
. "$(dirname "$0")/bench_lib.sh"

items=${ITEMS:-1000000}
beyond() { awk -v k="$1" -v n="$items" 'BEGIN { printf "%.1f", k * 1024 / n - 116 }'; }

start_kvsd kvs --set plugins.persistence.wal.snapshot_interval=24h
create_table t '"partitions":8'
before=$(rss_kib "$kvs_pid")
fill t "$items"
sleep 3
ours=$(beyond $(($(rss_kib "$kvs_pid") - before)))
stop "$kvs_pid"

start_redis redis --save '' --appendonly no
before=$(rss_kib "$redis_pid")
"$load" -o resp -k "$items" | redis-cli -p "$redis_port" --pipe >/dev/null
sleep 1
theirs=$(beyond $(($(rss_kib "$redis_pid") - before)))
redis-cli -p "$redis_port" save >/dev/null
stop "$redis_pid"
row "memory per item in addition to key and value, 1 M items" "$ours bytes" "Redis: $theirs bytes" \
    "$(ratio "$ours" "$theirs")"

# Waits until no further snapshot is due. The rest stays in the journal.
start_kvsd kvs --set plugins.persistence.wal.snapshot_interval=1s
last=none
until [ "$(find "$work/kvs/snapshots" -name '*.snap' | sort | md5sum)" = "$last" ] &&
    [ "$(find "$work/kvs/snapshots" -name '*.snap' | wc -l)" -ge 8 ]; do
    last=$(find "$work/kvs/snapshots" -name '*.snap' | sort | md5sum)
    sleep 3
done
stop "$kvs_pid"
for _ in $(seq "$RUNS"); do
    start_kvsd kvs --set plugins.persistence.wal.snapshot_interval=24h
    sed -n 's/.*event=recovered.* ms=\([0-9]*\).*/\1/p' "$work/kvs.log" >>"$work/ours.ms"
    stop "$kvs_pid"
    start_redis redis --save '' --appendonly no
    sed -n 's/.*loaded from disk: \([0-9.]*\) seconds.*/\1/p' "$work/redis.log" |
        awk '{ print $1 * 1000 }' >>"$work/theirs.ms"
    stop "$redis_pid"
done
ours=$(median <"$work/ours.ms")
theirs=$(median <"$work/theirs.ms")
row "recovery of 1 M items compared with Redis loading its RDB" "$ours ms" "$theirs ms" \
    "$(ratio "$ours" "$theirs")"
