# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2154
#
# Runs ctest, and reports what failed, what was skipped and what took longest.

# say_ends LIST LINES: prints the last lines of each test in that list of ctest again, without indented ones (logs of
# servers).
say_ends() {
    awk -v lines="$2" 'FNR == NR { sub(/^[0-9]+:/, ""); listed[$0]; next }
        /^[0-9]+\/[0-9]+ Testing: / { name = $3; n = 0; inside = 0; next }
        /^<end of output>/ {
            for (i = n > lines ? n - lines : 0; i < n && name in listed; i++) print name ": " line[i]
        }
        inside && !/^( |-+$|$)/ { line[n++] = $0 }
        /^Output:/ { inside = 1 }' "$1" "${1%/*}/LastTest.log" >&2
}

cache_dir=${XDG_CACHE_HOME:-$HOME/.cache}/kvs # shared by all checkouts of a user

say_slowest() { # LastTest.log
    say "the slowest tests"
    awk '/^[0-9]+\/[0-9]+ Testing: / { name = $3 } /^Test time = / { printf "%7.0f s  %s\n", $4, name }' "$1" |
        sort -rn | sed -n 1,10p
}

# Whether programs with a normal priority use more than a third of the processors, over one second.
machine_is_busy() {
    { head -n 1 /proc/stat && sleep 1 && head -n 1 /proc/stat; } |
        awk '{ user = $2 - user; all = $2 + $3 + $4 + $5 + $6 - all } END { exit !(3 * user > all) }'
}

# Prints a PATH that finds the Python of the system. A launcher such as pyenv takes ten times as long to start, and its
# builds are not optimized.
path_without_launcher() {
    if [ -x /usr/bin/python3 ]; then
        mkdir -p "$cache_dir/bin"
        [ -e "$cache_dir/bin/python3" ] || ln -sf /usr/bin/python3 "$cache_dir/bin"
        printf %s: "$cache_dir/bin"
    fi
    echo "$PATH"
}

# repeat_late DIR: after a failed run in CI. If up to three tests have only run out of time, which a crowded machine can
# cause, runs them again alone. Each gets that chance once for a commit.
repeat_late() {
    local dir=$1 listed=$cache_dir/late-tests late=() name commit
    mapfile -t late < <(awk -f "${BASH_SOURCE[0]%/*}/late.awk" "$dir/Testing/Temporary/printed.log")
    ((${#late[@]} > 0 && ${#late[@]} <= 3)) || return 1
    commit=$(git rev-parse HEAD) || return 1
    for name in "${late[@]}"; do
        if grep -qsxF "$commit $name" "$listed"; then
            say "$name has run out of time before with this commit: mend it"
            return 1
        fi
        echo "$commit $name" >>"$listed"
    done
    say "these ran out of time, and run again alone: ${late[*]}"
    PATH=$(path_without_launcher) ctest --test-dir "$dir" --output-on-failure --no-tests=error --no-label-summary -j 1 \
        -R "^($(printf '%s\n' "${late[@]}" | paste -sd '|'))\$" || return 1
    say "passed only alone, and listed in $listed: ${late[*]}"
}

# ctest_in DIR [ctest options]. Most tests wait for disks and clocks, so three run for each processor; of those that
# only compute, one. On a busy machine, half as many. Long tests begin first, by the times of earlier runs in any
# checkout. A test that skips itself is named; in CI it is a failure.
ctest_in() {
    local dir=$1 status=0 notes=$1/Testing/Temporary times=$cache_dir/times-$1
    local failed=$notes/LastTestsFailed.log skipped=$notes/LastTestsDisabled.log
    local processors=$jobs_n
    shift
    if machine_is_busy; then
        processors=$(((jobs_n + 1) / 2))
        echo "this machine is busy, so only $((3 * processors)) tests run at once"
    fi
    mkdir -p "$notes" "$cache_dir"
    rm -f "$failed" "$skipped"
    [ ! -e "$times" ] || cp "$times" "$notes/CTestCostData.txt"
    jq -n --argjson n "$processors" '{version: {major: 1, minor: 0}, local: [{processors: [{id: "all", slots: $n}]}]}' \
        >"$notes/processors.json"
    PATH=$(path_without_launcher) \
        ctest --test-dir "$dir" --output-on-failure --no-tests=error --no-label-summary -j $((3 * processors)) \
        --resource-spec-file "$PWD/$notes/processors.json" "$@" | tee "$notes/printed.log" || status=1
    [ ! -e "$notes/CTestCostData.txt" ] || cp "$notes/CTestCostData.txt" "$times"
    [ ! -e "$notes/LastTest.log" ] || say_slowest "$notes/LastTest.log"
    [ ! -s "$failed" ] || say_ends "$failed" 8
    if [ -s "$skipped" ]; then
        say "skipped tests: $(wc -l <"$skipped")${CI:+; in CI, every test must run}"
        say_ends "$skipped" 1
        [ -z "${CI:-}" ] || status=1
    elif [ $status = 1 ] && [ -n "${CI:-}" ] && repeat_late "$dir"; then
        status=0
    fi
    return $status
}
