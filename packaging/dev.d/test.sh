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
    local folder guards=() area='^tests/((unit|integration)/)?[^/]+' shared='^tests/(lib|data|lint|bench)'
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

build_tests() { # [cmake --build options]
    local hash seed
    hash=$(git rev-parse HEAD 2>/dev/null) || hash=100000
    seed=$((16#${hash:0:6}))
    stage build "warnings are errors; the simulator seeds of this commit begin at $seed"
    configure build -DCMAKE_BUILD_TYPE=Release -DKVS_WERROR=ON -DKVS_SEED=$seed
    build_in build "$@"
    build_pages
    build_javascript
}

# Shows that every part of the product works. tests/quick.cmake chooses the tests.
test_quickly() {
    install_packages packaging/packages/test-quick.txt
    build_tests --target "${programs[@]}" quick-tests
    stage "the quick tests"
    ctest_in build -L '^quick$'
    stages_end
    say "the quick tests passed in $(elapsed); $(count_tests build -LE '^quick$') tests were left out"
    cat <<'TEXT'
  packaging/dev test .        adds the other end-to-end tests and simulator seeds, injected faults, fuzzing, earlier releases
  packaging/dev test FOLDER   runs the part of them that guards a folder, such as plugins/transport/resp
  packaging/dev test --all    also adds the long tests
  .ci/run                     runs what every change must pass; `packaging/dev help` has its stages
TEXT
}

# Runs real servers that are built like the packaged ones. tests/CMakeLists.txt chooses the tests.
test_profiled() {
    install_for_tests
    stage "profiled: build"
    build_profiled
    build_javascript
    stage "profiled: tests"
    ctest_in build-profiled -L '^profiled$'
}

# Without optimization, the compiler warns of other things, and keeps calls that a release build removes.
test_debug() {
    install_for_tests
    stage "debug: build"
    configure build-debug -DCMAKE_BUILD_TYPE=Debug -DKVS_WERROR=ON
    build_in build-debug
    build_pages
    build_javascript
    stage "debug: the quick tests"
    ctest_in build-debug -L '^quick$'
}

verb_test() { # [--all] [FOLDER..] | --profiled | --debug
    local lists=() chosen=() less=(-LE '^long$') which="all but the long tests"
    if [ $# = 0 ]; then
        test_quickly
        return
    fi
    if [ "$*" = --profiled ]; then
        test_profiled
        return
    fi
    if [ "$*" = --debug ]; then
        test_debug
        return
    fi
    if [ "$1" = --all ]; then
        lists=(packaging/packages/test-all.txt tests/clients/packages-all.txt) less=() which=all
        shift
    fi
    if [ $# -gt 0 ]; then
        choose_tests "$@"
        which+=" that guard $*"
    fi
    install_for_tests "${lists[@]}"
    build_tests
    stage tests "$which"
    ctest_in build "${less[@]}" "${chosen[@]}"
    stages_end
    say "the tests passed in $(elapsed)"
}
