# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2154
#
# Shared by the benchmarks: runs the load generator, computes medians, prints table rows. The caller sets $work. A
# benchmark prints rows "| what | kvs | compared with | ratio | goal |" on stdout and progress on stderr.

: "${BUILD:=build}"
: "${RUNS:=5}"    # number of runs; the median is reported
: "${DURATION:=3}" # seconds per run
load=$BUILD/tests/load

note() { echo "   $*" >&2; }

# run_load NAME [load options]: runs load once, and keeps its result under this name
run_load() {
    local name=$1 line
    shift
    line=$("$load" -s "$DURATION" "$@")
    [ "${line##* }" = 0 ] || fail "$name: ${line##* } requests failed"
    echo "$line" >>"$work/$name.runs"
}

# run_library NAME URL TABLE OPERATION CLIENTS KEYS: runs kvsctl bench, which uses the client library, and keeps the
# result in the same form; OPERATION is get or put
run_library() {
    local kind=writes read=0
    [ "$4" = put ] || kind=reads read=100
    "$BUILD/bin/kvsctl" bench --endpoint "$2" --table "$3" --read $read --clients "$5" --keys "$6" \
        --seconds "$DURATION" --warm-up 1 -o json |
        jq -r --arg kind $kind '.errors as $errors | .per_second as $rate | .[$kind] |
            "\($rate | round) \(.p50_ms * 1000 | round) \(.p99_ms * 1000 | round) 0 0 0 0 \($errors)"' >"$work/line"
    [ "$(awk '{ print $NF }' "$work/line")" = 0 ] || fail "$1: $(cat "$work/line")"
    cat "$work/line" >>"$work/$1.runs"
}

# run_redis NAME TEST REQUESTS [redis-benchmark options]: runs redis-benchmark once, with 64 connections by default, and
# keeps the result in the same form
run_redis() {
    redis-benchmark -p "$redis_port" -c 64 -d 100 -r 100000 -n "$3" -t "$2" --csv "${@:4}" 2>/dev/null |
        tail -n 1 | tr -d '"' |
        awk -F, '{ printf "%.0f %.0f %.0f 0 %.0f 0 0 0\n", $2, $5 * 1000, $7 * 1000, $8 * 1000 }' \
            >>"$work/$1.runs"
}

median() { sort -n | awk '{ v[NR] = $1 } END { print v[int((NR + 1) / 2)] }'; }

# of NAME FIELD: the median of its runs; fields: 1 rate, 2 p50, 3 p99, 4 p99.9, 5 maximum, 6 longest pause (all in
# us), 7 redirects, 8 failures
of() { awk -v f="$2" '{ print $f }' "$work/$1.runs" | median; }

# over NAME OTHER FIELD: the median of the ratios of paired runs
over() {
    paste "$work/$1.runs" "$work/$2.runs" | awk -v f="$3" '{ print $f / $(f + NF / 2) }' | median |
        awk '{ printf "%.2f", $1 }'
}

ratio() { awk -v a="$1" -v b="$2" 'BEGIN { printf "%.2f", a / b }'; }
used_ns() { # PID..: processor time so far
    local pid
    for pid in "$@"; do cat /proc/"$pid"/task/*/schedstat; done | awk '{ n += $1 } END { printf "%.0f\n", n }'
}
rss_kib() { awk '/^VmRSS/ { print $2 }' "/proc/$1/status"; }
row() { printf '| %s | %s | %s | %s | %s |\n' "$@"; }
