# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2154
#
# Shared by the benchmarks: runs the load generator, computes medians, prints table rows. The caller sets $work. A
# benchmark prints rows "| what | kvs | compared with | ratio |" on stdout and progress on stderr.

: "${BUILD:=build}"
: "${RUNS:=5}"    # number of runs; the median is reported
: "${DURATION:=3}" # seconds per run
load=$BUILD/tests/load

note() { echo "   $*" >&2; }

set -E
trap 'echo "bench: status $? at ${BASH_SOURCE[0]}:$LINENO: $BASH_COMMAND" >&2' ERR

# run_load NAME [load options]: runs load once, and keeps its result under this name
run_load() {
    local name=$1 line
    shift
    line=$("$load" -s "$DURATION" "$@")
    [ "${line##* }" = 0 ] || fail "$name: ${line##* } requests failed"
    echo "$line" >>"$work/$name.runs"
}

# run_library NAME [load_client options]: the same with the client library
run_library() { load=$BUILD/tests/load_client run_load "$@"; }

# run_redis NAME TEST REQUESTS [redis-benchmark options]: runs redis-benchmark once, with 64 connections by default, and
# keeps the result in the same form; without TEST, the options end with a command
run_redis() {
    redis-benchmark -h 127.0.0.1 -p "$redis_port" -c 64 -d 100 -r 100000 -n "$3" ${2:+-t "$2"} --csv "${@:4}" |
        tail -n 1 | awk -F '","' '{ printf "%.0f %.0f %.0f 0 %.0f 0 0 0\n", $(NF - 6), $(NF - 3) * 1000, $(NF - 1) * 1000, $NF * 1000 }' \
            >>"$work/$1.runs"
}

median() { sort -n | awk '{ v[NR] = $1 } END { print v[int((NR + 1) / 2)] }'; }

# of NAME FIELD: the median of its runs; fields: 1 rate, 2 p50, 3 p99, 4 p99.9, 5 maximum, 6 longest pause (all in
# us), 7 redirects, 8 failures
of() { awk -v f="$2" '{ print $f }' "$work/$1.runs" | median; }

# over NAME OTHER FIELD: the quotient of their medians
over() { ratio "$(of "$1" "$3")" "$(of "$2" "$3")"; }

# paired NAME OTHER: the geometric mean of the quotients of their rates, run by run, and its standard error
paired() {
    awk 'FNR == NR { rate[NR] = $1; next } { d = log(rate[FNR] / $1); sum += d; squares += d * d }
        END { mean = sum / FNR; printf "%.2f ± %.2f", exp(mean), sqrt((squares / FNR - mean * mean) / FNR) }' \
        "$work/$1.runs" "$work/$2.runs"
}

ratio() { awk -v a="$1" -v b="$2" 'BEGIN { printf "%.2f", a / b }'; }
used_ns() { # PID..: processor time so far
    local pid
    for pid in "$@"; do cat /proc/"$pid"/task/*/schedstat; done | awk '{ n += $1 } END { printf "%.0f\n", n }'
}
rss_kib() { awk '/^VmRSS/ { print $2 }' "/proc/$1/status"; }
row() { printf '| %s | %s | %s | %s |\n' "$@"; }

# ---- processor time

sleeps() { cat /proc/"$1"/task/*/status | awk '/^voluntary_ctxt_switches/ { n += $2 } END { print n }'; }

# cost NAME PID REQUESTS COMMAND..: keeps the nanoseconds that the server needs for each request of the command, kernel
# included, and how often its threads go to sleep for a thousand of them
cost() {
    local name=$1 server=$2 requests=$3 ns slept
    shift 3
    ns=$(used_ns "$server") slept=$(sleeps "$server")
    "$@"
    echo $((($(used_ns "$server") - ns) / requests)) $((($(sleeps "$server") - slept) * 1000 / requests)) \
        >>"$work/$name.cost.runs"
}

# cost_row WHAT NAME OTHER: a row with two of these
cost_row() { row "$1" "$(ratio "$(of "$2.cost" 1)" 1000) us" "$(ratio "$(of "$3.cost" 1)" 1000) us" "$(over "$2.cost" "$3.cost" 1)"; }

# costs WHAT NAME OTHER: the same as a row like those of `versus`, with the sleeps
costs() {
    local name cells=()
    for name in "$2" "$3"; do
        cells+=("$(ratio "$(of "$name.cost" 1)" 1000) us, $(ratio "$(of "$name.cost" 2)" 1000) sleeps")
    done
    printf '| processor time of a %s | %s | | %s | | %s |\n' "$1" "${cells[@]}" "$(over "$2.cost" "$3.cost" 1)"
}

# ---- instructions

# Servers that this command runs can be counted. Without the setting, callgrind counts each byte of a large memset.
# shellcheck disable=SC2034
callgrind=(env GLIBC_TUNABLES=glibc.cpu.x86_rep_stosb_threshold=1000000000:glibc.cpu.x86_rep_movsb_threshold=1000000000
    valgrind -q --tool=callgrind --instr-atstart=no "--callgrind-out-file=$work/callgrind.%p")
# They are so slow then that their sessions would expire, and snapshots would count.
# shellcheck disable=SC2034
while_counted=(--set plugins.persistence.wal.snapshot_interval=24h --set plugins.service.metadata.session_timeout=60s)

# count NAME 'PID..' OPERATIONS COMMAND..: keeps how many instructions these servers need together for each operation of
# the command, outside the kernel
count() {
    local name=$1 servers=$2 operations=$3 pid
    shift 3
    for pid in $servers; do
        callgrind_control -i on "$pid" >/dev/null 2>&1
        callgrind_control -z "$pid" >/dev/null 2>&1
    done
    "$@" >"$work/line" 2>&1 || fail "$name: $(cat "$work/line")"
    for pid in $servers; do
        callgrind_control -d "$pid" >/dev/null 2>&1
    done
    awk -v n="$operations" -v step="${ROUND_TO:-100}" '/^totals:/ { sum += $2 } END { printf "%.0f", int(sum / n / step + 0.5) * step }' \
        "$work"/callgrind.*.* >"$work/$name.instructions"
    rm "$work"/callgrind.*.*
}

# versus WHAT NAME OTHER [FIELD]: a row with two rates, or latencies, and the instructions that were counted
versus() {
    local field=${4:-1} name cells=()
    for name in "$2" "$3"; do
        cells+=("$(of "$name" "$field")$([ "$field" = 1 ] && echo /s || echo ' us')"
            "$(cat "$work/$name.instructions" 2>/dev/null || true)")
    done
    printf '| %s | %s | %s | %s | %s | %s |\n' "$1" "${cells[@]}" "$(over "$2" "$3" "$field")"
}
