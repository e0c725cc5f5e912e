# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2154

# Prints which lines and branches the tests reach, by folder. Processes that end by SIGKILL or abort write no
# counts; orderly exits do. For details of a file, open build-coverage/coverage.html.
verb_coverage() { # [LABELS-REGEX]
    local labels=${1:-unit|contract|fault|integration}
    install_for_tests
    install_missing gcovr
    say "coverage: build with counters, run ${labels//|/, }"
    configure build-coverage -DCMAKE_BUILD_TYPE=Debug -DKVS_COVERAGE=ON \
        -DCMAKE_C_FLAGS_DEBUG="-O1 -g"
    build_in build-coverage
    build_pages
    build_javascript
    find build-coverage -name '*.gcda' -delete
    # The template is built outside of the source tree, where nothing is counted. The long tests would take an hour.
    ctest_in build-coverage -L "^($labels)$" -LE '^long$' -E sdk_template
    build-coverage/tests/raft_sim --nodes 3 --seeds 1-50
    gcovr -r . -j "$jobs_n" -f core/ -f plugins/ -f sdk/ --exclude-unreachable-branches \
        --json-summary build-coverage/coverage.json --html-details build-coverage/coverage.html \
        build-coverage >build-coverage/coverage.log 2>&1 || {
        cat build-coverage/coverage.log >&2
        die "gcovr failed"
    }
    jq -r '
        def percent($a; $b): if $b == 0 then "-" else "\($a * 1000 / $b | round / 10)%" end;
        def row($name): (map(.line_covered) | add) as $l | (map(.line_total) | add) as $L |
            (map(.branch_covered) | add) as $b | (map(.branch_total) | add) as $B |
            [$name, "\($l)/\($L)", percent($l; $L), "\($b)/\($B)", percent($b; $B)];
        ["folder", "lines", "", "branches", ""],
        (.files | group_by(.filename | sub("/[^/]*$"; ""))[] |
            row(.[0].filename | sub("/[^/]*$"; ""))),
        (.files | row("all")) | @tsv' build-coverage/coverage.json |
        awk -F '\t' '{ printf "  %-26s %12s %7s %14s %7s\n", $1, $2, $3, $4, $5 }'
}
