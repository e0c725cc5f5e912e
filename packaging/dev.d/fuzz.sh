# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2154

# Runs one target with its corpus. Its output is only shown if it finds something.
fuzz_one() { # TARGET SECONDS
    local name corpus
    name=$(basename "$1")
    mkdir -p "build-fuzz/corpus/$name"
    corpus=("build-fuzz/corpus/$name")
    [ -d "tests/fuzz/corpus/${name#fuzz_}" ] && corpus+=("tests/fuzz/corpus/${name#fuzz_}")
    if "$1" -max_total_time="$2" -timeout=10 -rss_limit_mb=2048 -verbosity=0 -print_final_stats=1 \
        -artifact_prefix="build-fuzz/findings/$name-" "${corpus[@]}" >"build-fuzz/$name.log" 2>&1; then
        printf '%-20s %s inputs, nothing found\n' "$name" \
            "$(awk '/number_of_executed_units/ { print $2 }' "build-fuzz/$name.log")"
    else
        cat "build-fuzz/$name.log"
        echo "packaging/dev: $name found something: see build-fuzz/findings" >&2
        return 1
    fi
}

# Runs as many targets at a time as there are processors. Findings are kept in build-fuzz/findings, and make the run
# fail.
verb_fuzz() {
    local seconds=${1:-5} targets
    install_for_tests
    install_missing clang libclang-rt-dev
    configure build-fuzz -DCMAKE_C_COMPILER=clang -DCMAKE_BUILD_TYPE=Debug -DKVS_SANITIZE=asan \
        -DKVS_FUZZ=ON -DCMAKE_C_FLAGS_DEBUG="-O1 -g1"
    build_in build-fuzz --target fuzzers
    mkdir -p build-fuzz/findings
    mapfile -t targets < <(find build-fuzz/tests -maxdepth 1 -name 'fuzz_*' -executable | sort)
    [ ${#targets[@]} -gt 0 ] || die "no fuzz target was built"
    say "fuzz: ${#targets[@]} targets, $seconds s each"
    export -f fuzz_one
    printf '%s\0' "${targets[@]}" |
        xargs -0 -P "$jobs_n" -I '{}' bash -c 'fuzz_one "$1" "$2"' fuzz '{}' "$seconds" ||
        die "the fuzz targets found something"
}
