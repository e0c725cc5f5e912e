#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The clients of each language, compared with its plain HTTP client for single GETs, and with its usual Redis client
# for 64 concurrent durable writes from one process (appendfsync always). Debian has no Redis client for Java.
set -euo pipefail
# shellcheck source=tests/bench/bench_lib.sh
. "$(dirname "$0")/bench_lib.sh"
here=$PWD/tests/bench

compare() { # NAME WHAT HOW..: rows of `one`, `many`, `loop`
    local name=$1 redis=$2 what kvs other
    for what in one many loop; do
        kvs=$(awk -v what=$what '$1 == what { print $2 }' "$work/$name" | median)
        other=$(awk -v what=$what '$1 == what { print $3 }' "$work/$name" | median)
        [ -n "$kvs" ] && [ "${other%.*}" != 0 ] || continue # for Java, there is no Redis client to compare with
        kvs=${kvs%.*} other=${other%.*}
        case $what in
            one) row "$name client, one GET at a time, compared with its bare HTTP client" "$kvs us" "$other us" "$(ratio "$kvs" "$other")" ;;
            many) row "$name client, 64 durable PUTs at once, compared with $redis" "$kvs/s" "$other/s" \
                "$(ratio "$kvs" "$other")" ;;
            loop) row "$name client in an event loop, the same" "$kvs/s" "$other/s" "$(ratio "$kvs" "$other")" ;;
        esac
    done
}

start_kvsd kvs
start_redis redis --save '' --appendonly yes --appendfsync always --auto-aof-rewrite-percentage 0
kvs=http://127.0.0.1:$kvs_port
mkdir "$work/node" && (cd "$work/node" && npm install --silent ioredis@5 >/dev/null) || note "no ioredis: npm install failed"
[ ! -e "$BUILD/java/kvs-client.jar" ] || javac -cp "$BUILD/java/kvs-client.jar" -d "$work/java" "$here/programs/ClientSpeed.java"

for _ in $(seq "$RUNS"); do
    PYTHONPATH=sdk/python /usr/bin/python3 "$here/programs/client_speed.py" "$kvs" "$redis_port" >>"$work/Python"
    [ ! -e "$work/node/node_modules/ioredis" ] ||
        (cd "$work/node" && node "$here/programs/client_speed.mjs" "$kvs" "$redis_port") >>"$work/JavaScript"
    [ ! -e "$work/java" ] || java -cp "$BUILD/java/kvs-client.jar:$work/java" ClientSpeed "$kvs" >>"$work/Java"
done
compare Python redis-py
[ ! -e "$work/JavaScript" ] || compare JavaScript ioredis
[ ! -e "$work/Java" ] || compare Java ''
