# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2154

# Prints the folders of the tests that guard a folder of the source tree.
guards_of() { # FOLDER
    awk -v folder="$1/" '
        /^#/ || !NF { next }
        index(folder, $1 "/") == 1 { is_listed = 1 }
        index(folder, $1 "/") == 1 || index($1, folder) == 1 { for (i = 2; i <= NF; i++) print "tests/" $i "/" }
        END { if (!is_listed) print "tests/" }' tests/guards.txt
}

# Sets $chosen to the options with which ctest runs what guards these folders.
choose_tests() { # FOLDER..
    local folder guards=() area='^tests/((unit|integration)/)?[^/]+' shared='^tests/(lib|worlds|data|lint|bench)'
    for folder in "$@"; do
        [ -d "$folder" ] || die "test takes --all and folders such as plugins/transport/resp; there is no folder '$folder'"
        folder=$(realpath --relative-to=. "$folder")
        if [[ ! $folder =~ $shared && $folder =~ $area ]]; then
            guards+=("${BASH_REMATCH[0]}/")
        else
            mapfile -t -O ${#guards[@]} guards < <(guards_of "$folder")
        fi
    done
    chosen=(-L "^($(printf '%s\n' "${guards[@]}" | sort -u | paste -sd '|'))")
}

# Builds once and runs the tests. With --all also the long ones, such as whole clusters under faults. .ci/run sets
# KVS_ASAN_FOLLOWS, which leaves out the tests that it runs under AddressSanitizer.
verb_test() { # [--all] [FOLDER..]
    local lists=() chosen=() less=(-LE '^long$') which="all but the long tests" hash seed
    [ -z "${KVS_ASAN_FOLLOWS:-}" ] || less=(-LE '^(long|asan)$') which+=" and those that run under AddressSanitizer"
    if [ "${1:-}" = --all ]; then
        lists=(packaging/packages/test-all.txt tests/clients/packages-all.txt) less=() which=all
        shift
    fi
    if [ $# -gt 0 ]; then
        choose_tests "$@"
        which+=" that guard $*"
    fi
    install_for_tests "${lists[@]}"
    hash=$(git rev-parse HEAD 2>/dev/null) || hash=100000
    seed=$((16#${hash:0:6}))

    stage build "warnings are errors"
    configure build -DCMAKE_BUILD_TYPE=Release -DKVS_WERROR=ON -DKVS_SEED=$seed
    build_in build
    stage "build: the dashboard and the client for JavaScript"
    build_pages
    build_javascript

    if [[ ($# = 0 || " $*" = *' dashboard'*) && -e dashboard/node_modules/.installed ]]; then
        stage "tests: the dashboard's pages, without a browser"
        (cd dashboard && npm run --silent test)
    fi

    stage tests "$which; the simulator seeds of this commit begin at $seed"
    ctest_in build "${less[@]}" "${chosen[@]}"
    stages_end
    say "the tests passed in $(elapsed)"
}
