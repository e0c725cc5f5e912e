# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2154

# Builds the last release, which is the last commit with an earlier version number, and sets $former to its folder.
build_former() {
    local commit
    commit=$(git log -1 --format=%p -G '^project\(kvs VERSION' -- CMakeLists.txt 2>/dev/null) || true
    [ -n "$commit" ] || die "the last release is not in the history of this folder; use --no-upgrade or --former TREE"
    former=$(python3 -B tests/lib/harness/versions.py "$commit")
}

run_on_clusters() { # PROGRAM [OPTIONS]
    local former=''
    install_for_tests
    build_release --target sdk/all core/all plugins/all proxy shim check_history
    [[ " $*" =~ \ --(no-upgrade|former|version) ]] || build_former
    exec python3 -B "$1" . build ${former:+--former "$former"} "${@:2}"
}

verb_soak() { run_on_clusters tests/soak/soak.py "$@"; }
