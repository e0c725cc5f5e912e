#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The rates of a standalone server with two event loops and with one. As in ../run_loops.sh, they take turns.
set -euo pipefail
# shellcheck source=tests/bench/bench_lib.sh
. "$(dirname "$0")/../bench_lib.sh"

port=()
for n in 1 2; do
    start_kvsd loops$n --set node.threads=$n
    port[n]=$kvs_port
    create_table t '"partitions":8'
    fill t 100000 -v 100
done

turn() { # library|http get|put LOOPS
    case $1 in
        library) load=$BUILD/tests/load_client run_load "$1$2$3" -e "http://127.0.0.1:${port[$3]}" -o "$2" -s 1 ;;
        http) run_load "$1$2$3" -p "${port[$3]}" -u '/v1/tables/t/items/k{}' -w 0 -o "$2" -s 1 ;;
    esac
}

compare() { # TITLE library|http get|put
    for _ in $(seq $((RUNS * DURATION))); do
        for n in $(shuf -e 1 2); do
            turn "$2" "$3" "$n"
        done
    done
    row "$1" "$(of "$2${3}2" 1)/s" "$(of "$2${3}1" 1)/s" "$(paired "$2${3}2" "$2${3}1")"
}

row 'one server' 'two loops' 'one loop' ratio
echo '|---|---|---|---|'
compare 'GET, client library' library get
compare 'durable PUT, client library' library put
compare 'GET over HTTP' http get
compare 'durable PUT over HTTP' http put
