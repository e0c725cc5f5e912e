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

count_tests() { ctest -N --test-dir "$@" 2>/dev/null | sed -n 's/^Total Tests: //p'; } # DIR [ctest options]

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

# second_try DIR: runs the failed tests once more, if each has the label second_try (tests/gate.cmake). The file
# $KVS_SECOND_TRIES, which only the gate has, lists those that then passed: at most three in all its runs of ctest.
# The output of their failures is kept, since about one in eight of them shows a bug of the product.
second_try() {
    local notes=$1/Testing/Temporary names name pattern
    mapfile -t names < <(cut -d : -f 2- "$notes/LastTestsFailed.log")
    ((${#names[@]} + $(wc -l <"$KVS_SECOND_TRIES") <= 3)) || return 1
    pattern="^($(IFS='|' && echo "${names[*]}"))\$" # --rerun-failed goes by numbers, which filters change
    cp "$notes/LastTest.log" "$notes/FirstTry.log"  # even counting overwrites it
    [ "$(count_tests "$1" -R "$pattern" -L '^second_try$')" = ${#names[@]} ] || return 1
    say "a second try: ${names[*]}"
    KVS_SECOND_TRIES='' ctest_in "$1" -R "$pattern" || return 1
    mkdir -p "$cache_dir/flaky"
    for name in "${names[@]}"; do
        awk -v name="$name" '/^[0-9]+\/[0-9]+ Testing: / { inside = $3 == name } inside' "$notes/FirstTry.log" \
            >>"$cache_dir/flaky/$name" || return 1
        echo "FLAKY: $name passed only on its second try. Find the cause in $cache_dir/flaky/$name" |
            tee -a "$KVS_SECOND_TRIES"
    done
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
    PATH=$(path_without_launcher) KVS_SECOND_TRIES='' \
        ctest --test-dir "$dir" --output-on-failure --no-tests=error --no-label-summary -j $((3 * processors)) \
        --resource-spec-file "$PWD/$notes/processors.json" "$@" || status=1
    [ ! -e "$notes/CTestCostData.txt" ] || cp "$notes/CTestCostData.txt" "$times"
    [ ! -e "$notes/LastTest.log" ] || say_slowest "$notes/LastTest.log"
    [ ! -s "$failed" ] || say_ends "$failed" 8
    if [ -s "$skipped" ]; then
        say "skipped tests: $(wc -l <"$skipped")${CI:+; in CI, every test must run}"
        say_ends "$skipped" 1
        [ -z "${CI:-}" ] || status=1
    elif [ -s "$failed" ] && [ -n "${KVS_SECOND_TRIES:-}" ] && second_try "$dir"; then
        status=0
    fi
    return $status
}
