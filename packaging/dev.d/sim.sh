# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2154

# sim [SEEDS | A-B] [options of cluster_sim]: a single number N means seeds 1 to N.
verb_sim() {
    local seeds=${1:-1000}
    [ $# -eq 0 ] || shift
    [[ $seeds =~ ^[0-9]+(-[0-9]+)?$ ]] || die "sim: how many seeds, or which? packaging/dev sim 1000, packaging/dev sim 5000-6000"
    [[ $seeds = *-* ]] || seeds=1-$seeds
    install_for_tests
    configure build -DCMAKE_BUILD_TYPE=Release
    build_in build --target cluster_sim
    # Huge pages save a third of the time, because each seed is a process that allocates its memory again.
    GLIBC_TUNABLES=glibc.malloc.hugetlb=1 build/tests/cluster_sim --seeds "$seeds" "$@"
}
