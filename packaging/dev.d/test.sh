# SPDX-License-Identifier: MIT
# shellcheck shell=bash

# Builds once and runs the tests. With --all also the long ones, such as whole clusters under faults.
verb_test() { # [--all]
    local lists=() less=(-LE long) hash seed
    case ${1:-} in
        '') ;;
        --all) lists=(packaging/packages/test-all.txt tests/clients/packages-all.txt) less=() ;;
        *) die "test takes --all or nothing" ;;
    esac
    install_for_tests "${lists[@]}"
    hash=$(git rev-parse HEAD 2>/dev/null) || hash=100000
    seed=$((16#${hash:0:6}))

    say "build: warnings are errors"
    configure build -DCMAKE_BUILD_TYPE=Release -DKVS_WERROR=ON -DKVS_SEED=$seed
    build_in build
    say "build: the dashboard and the client for JavaScript"
    build_pages
    build_javascript

    say "test: the dashboard's pages, without a browser"
    [ ! -e dashboard/node_modules/.installed ] || (cd dashboard && npm run --silent test)

    say "test: ${1:-all but the long tests}; the simulator seeds of this commit begin at $seed"
    ctest_in build "${less[@]}"
    say "the tests passed in $(elapsed)"
}
