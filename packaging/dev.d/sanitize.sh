# SPDX-License-Identifier: MIT
# shellcheck shell=bash

export ASAN_OPTIONS=detect_leaks=1:strict_string_checks=1:detect_stack_use_after_return=1
# With the default sizes, page faults take a fifth of the time.
ASAN_OPTIONS+=:quarantine_size_mb=32:max_uar_stack_size_log=17
export UBSAN_OPTIONS=print_stacktrace=1
export TSAN_OPTIONS=halt_on_error=1:second_deadlock_stack=1:suppressions=$PWD/tests/lint/tsan.supp
# Up to GCC 13, both runtimes misread thread-local data of a plugin at one address in 256, and crash.
ASAN_OPTIONS+=:intercept_tls_get_addr=0
TSAN_OPTIONS+=:intercept_tls_get_addr=0

sanitize_configure() { # asan|tsan
    local linker=()
    ! command -v ld.gold >/dev/null || linker=(-DCMAKE_EXE_LINKER_FLAGS=-fuse-ld=gold) # for its speed
    configure "build-$1" -DCMAKE_BUILD_TYPE=Debug -DKVS_SANITIZE="$1" -DCMAKE_C_FLAGS_DEBUG="-O1 -g1" "${linker[@]}"
}

verb_sanitize() { # asan|tsan [--build]
    [[ $* =~ ^[at]san( --build)?$ ]] || die "sanitize what? packaging/dev sanitize asan|tsan [--build]"
    install_for_tests
    stage "$1: build"
    sanitize_configure "$1"
    build_in "build-$1"
    [ $# = 1 ] || return 0
    stage "$1: tests"
    ctest_in "build-$1" -L sanitized # tests/CMakeLists.txt chooses them
}
