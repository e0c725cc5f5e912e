# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2154

# shellcheck source=packaging/dev.d/soak.sh
. packaging/dev.d/soak.sh

# Debian 12 has no Valkey: installs it from conda-forge to build-profiled/valkey, where the benchmarks look for it,
# unless REDIS names a program. Without micromamba, they use Debian's Redis.
bench_valkey() {
    local dir=$PWD/build-profiled/valkey
    if [ -z "${REDIS:-}" ] && [ ! -x "$dir/bin/valkey-server" ] && command -v micromamba >/dev/null; then
        say "fetching Valkey"
        micromamba create -y -p "$dir" -c conda-forge valkey-server >/dev/null ||
            say "Valkey could not be installed: comparing with Redis"
    fi
}

# etcd 3.5 is in the next release of Debian: downloads it from the same mirror to build/etcd, unless ETCD names a
# program.
bench_etcd() {
    local dir=$PWD/build/etcd apt mirror
    apt=(-o "Dir::State::lists=$dir/lists" -o "Dir::Cache=$dir/cache" -o "Dir::Etc::sourcelist=$dir/sources.list"
        -o Dir::Etc::sourceparts=/dev/null -o APT::Sandbox::User=root)
    if [ -z "${ETCD:-}" ] && [ ! -x "$dir/usr/bin/etcd" ]; then
        say "fetching etcd 3.5"
        mkdir -p "$dir"/{lists,cache}/partial
        mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Codename: bookworm' | head -n 1)
        echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror trixie main" >"$dir/sources.list"
        (cd "$dir" && apt-get "${apt[@]}" update -q >/dev/null && apt-get "${apt[@]}" download etcd-server >/dev/null &&
            dpkg -x etcd-server_*.deb .)
    fi
    export ETCD=${ETCD:-$dir/usr/bin/etcd}
}

# bench_publish NAME TABLE: puts a table between the marks of this name in the README
bench_publish() {
    local begin="^<!-- begin $1:" readme=tests/bench/README.md
    sed -i -e "/$begin/,/^<!-- end/{/^<!--/!d}" -e "/$begin/r $2" "$readme"
    echo "written to $readme"
}

# bench_versus NAME SCRIPT..: runs scripts that also count instructions, and writes their table
bench_versus() {
    local table=build/bench-$1.md script
    build_profiled --target sdk/all core/all plugins/all load load_client load_etcd mhd_bare disk_and_wire
    printf '| what | kvs | instructions | compared with | instructions | ratio |\n' >"$table"
    printf '|---|---|---|---|---|---|\n' >>"$table"
    for script in "${@:2}"; do
        say "bench: $script"
        BUILD=$PWD/build-profiled DURATION=${DURATION:-1} bash "tests/bench/run_$script.sh" >>"$table"
    done
    cat "$table"
    bench_publish "$1" "$table"
}

bench_loops() {
    build_profiled --target core/all plugins/all load load_client
    BUILD=$PWD/build-profiled DURATION=${DURATION:-1} bash tests/bench/run_loops.sh | tee build/bench-loops.md
    bench_publish loops build/bench-loops.md
}

bench_slots() {
    build_profiled --target core/all plugins/all load
    printf '| what | kvs | compared with | ratio |\n|---|---|---|---|\n' >build/bench-slots.md
    BUILD=$PWD/build-profiled DURATION=${DURATION:-1} bash tests/bench/slots/run.sh | tee -a build/bench-slots.md
    bench_publish slots build/bench-slots.md
}

bench_beside() { # FOLDER PEER
    build_profiled --target core/all plugins/all
    printf '| what | kvs | %s | ratio |\n|---|---|---|---|\n' "$2" >"build/bench-$1.md"
    BUILD=$PWD/build-profiled bash "tests/bench/$1/run.sh" | tee -a "build/bench-$1.md"
    bench_publish "$1" "build/bench-$1.md"
}

# bench_documents FOLDER HEADINGS..: installs MongoDB, PostgreSQL and their drivers from conda-forge, unless PEERS names
# a folder with them, and writes a table with these further columns.
bench_documents() {
    local headings=(what kvs MongoDB PostgreSQL "the best peer divided by kvs" "${@:2}")
    build_profiled --target core/all plugins/all
    if [ -z "${PEERS:-}" ] && [ ! -x build-profiled/documents/bin/mongod ]; then
        command -v micromamba >/dev/null || { say "$1: skipped, because micromamba is missing"; return; }
        say "fetching MongoDB and PostgreSQL"
        micromamba create -y -p "$PWD/build-profiled/documents" -c conda-forge python=3.12 mongodb=8 postgresql=18 \
            pymongo psycopg psycopg-c >/dev/null
    fi
    {
        printf '| %s ' "${headings[@]}"
        printf '|\n'
        printf '|---%.0s' "${headings[@]}"
        printf '|\n'
    } >"build/bench-$1.md"
    BUILD=$PWD/build-profiled bash "tests/bench/$1/run.sh" | tee -a "build/bench-$1.md"
    bench_publish "$1" "build/bench-$1.md"
}

bench_paced() {
    build_profiled --target core/all plugins/all load load_paced
    BUILD=$PWD/build-profiled bash tests/bench/paced/run.sh | tee build/bench-paced.md
    bench_publish paced build/bench-paced.md
}

bench_split() {
    build_profiled --target sdk/all core/all plugins/all load
    printf '| what | kvs | compared with | ratio |\n|---|---|---|---|\n' >build/bench-split.md
    BUILD=$PWD/build-profiled bash tests/bench/split/run.sh | tee -a build/bench-split.md
    bench_publish split build/bench-split.md
}

bench_release() {
    build_former
    build_profiled --target core/all plugins/all load load_client
    FORMER=$former DURATION=${DURATION:-3} bench_rows release release
    bench_publish release build/bench-release.md
}

# bench_rows NAME SCRIPT..: runs scripts, and writes their rows to the table build/bench-NAME.md
bench_rows() {
    local table=build/bench-$1.md script file
    printf '| what | kvs | compared with | ratio |\n|---|---|---|---|\n' >"$table"
    for script in "${@:2}"; do
        say "bench: $script"
        file=tests/bench/run_$script.sh
        [ -e "$file" ] || file=tests/bench/$script/run.sh
        BUILD=$PWD/build-profiled bash "$file" | tee "build/bench-$script.out"
        grep '^|' "build/bench-$script.out" >>"$table" || true
    done
}

# bench [NAME..]: writes the tables of the README that have these names, or all of them. Any other NAME runs
# tests/bench/run_<NAME>.sh or <NAME>/run.sh, and only prints its rows; `cluster` includes failover and catchup.
verb_bench() {
    local -A tables=([server]="get put cache memory snapshot pages growth"
        [servers]="cluster failover catchup partitions metadata" [queries]=queries [search]=search)
    local name scripts
    install_for_tests
    install_missing python3-redis nghttp2-client valgrind # what the benchmarks compare and measure with
    mkdir -p build # for the tables
    bench_valkey
    bench_etcd
    [ $# -gt 0 ] || set -- release speed loops redis cliffs large paced slots ${JSON_MODULE:+json} search documents replicated queries server servers split
    for name in "$@"; do
        case $name in
            speed) bench_versus speed speed replicas; continue ;;
            release) bench_release; continue ;;
            loops) bench_loops; continue ;;
            redis) bench_versus redis redis; continue ;;
            paced) bench_paced; continue ;;
            documents) bench_documents documents; continue ;;
            replicated) bench_documents replicated "wait: kvs" MongoDB PostgreSQL ratio; continue ;;
            json) bench_beside json valkey-json; continue ;;
            cliffs) bench_beside cliffs Valkey; continue ;;
            large) bench_beside large Valkey; continue ;;
            slots) bench_slots; continue ;;
            split) bench_split; continue ;;
            cluster) scripts=(cluster failover catchup) ;;
            *) read -ra scripts <<<"${tables[$name]:-$name}" ;;
        esac
        build_profiled --target all bench-programs
        build_javascript
        bench_rows "$name" "${scripts[@]}"
        [ -z "${tables[$name]:-}" ] || bench_publish "$name" "build/bench-$name.md"
    done
}
