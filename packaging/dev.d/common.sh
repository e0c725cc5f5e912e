# SPDX-License-Identifier: MIT
# shellcheck shell=bash
#
# Functions shared by the verbs: messages, packages, configuring and building.

jobs_n=${KVS_JOBS:-$(nproc)}

# All checkouts share the compiler cache.
export CCACHE_BASEDIR=$PWD CCACHE_NOHASHDIR=1

say() { printf '\n== %s\n' "$*"; }
die() {
    echo "packaging/dev: $*" >&2
    exit 1
}

as_root() {
    if [ "$(id -u)" = 0 ]; then
        "$@"
    elif command -v sudo >/dev/null; then
        sudo "$@"
    else
        die "needs root or sudo to run: $*"
    fi
}

# install_packages [LIST..]: installs the missing packages of packaging/packages/build.txt and of those lists that
# exist. A list has one package per line, and comments.
install_packages() {
    local list names=()
    for list in packaging/packages/build.txt "$@"; do
        [ ! -e "$list" ] || mapfile -t -O ${#names[@]} names < <(awk '{ sub(/#.*/, "") } NF { print $1 }' "$list")
    done
    install_missing "${names[@]}"
}

# The tables with a type of the Python client need pydantic 2.10, but Debian 12 has only version 1. The tests of such
# tables add this folder to the path of the system's Python.
export KVS_PYDANTIC=${XDG_CACHE_HOME:-$HOME/.cache}/kvs/pydantic/modules
install_pydantic() {
    local version prefix=${KVS_PYDANTIC%/*}
    [ ! -d "$KVS_PYDANTIC" ] || return 0
    version=$(/usr/bin/python3 -c 'import sys; print("%d.%d" % sys.version_info[:2])')
    if micromamba create -qy -p "$prefix" -c conda-forge "python=$version" 'pydantic>=2.10' >/dev/null 2>&1; then
        ln -s "lib/python$version/site-packages" "$KVS_PYDANTIC"
    else
        say "micromamba is missing or could not install pydantic, which some tests of the Python client need"
    fi
}

install_for_tests() {
    install_packages packaging/packages/test{-quick,}.txt tests/clients/packages.txt "$@"
    install_pydantic
}

install_for_lint() { install_for_tests packaging/packages/lint.txt; }

# Without apt, names the programs that are missing. CMake does the same for the libraries.
say_missing_programs() {
    local program missing=()
    for program in cc cmake ninja pkg-config curl jq; do
        command -v $program >/dev/null || missing+=("$program")
    done
    [ ${#missing[@]} -eq 0 ] || die "install these programs first: ${missing[*]}"
    say "there is no apt, so nothing is installed; packaging/packages lists what Debian needs"
}

# disable_services PACKAGE.. Debian would start these servers at every boot. The tests only need their programs.
disable_services() {
    local name
    for name in "$@"; do
        [[ $name =~ ^(redis-server|nginx)$ ]] || continue
        as_root update-rc.d "$name" disable
        echo "the service $name is disabled, so that it does not take its port"
    done
}

# apt_get ARGUMENTS: runs it as root. Waits up to half an hour while another program holds one of its locks, as the
# automatic updates of a new machine do. apt itself can wait for only some of them.
apt_get() {
    local errors told='' end=$((SECONDS + 1800)) held='(Could not get lock|lock was locked by)[[:print:]]*'
    # With SYSTEMD_OFFLINE, systemctl ignores the requests of the packages to start their services.
    until errors=$(as_root env LC_ALL=C DEBIAN_FRONTEND=noninteractive SYSTEMD_OFFLINE=1 apt-get -q -y "$@" 2>&1 >/dev/null); do
        [[ $errors =~ $held && $SECONDS -lt $end ]] || die "apt-get $1 failed: $errors"
        [ -n "$told" ] || echo "waiting for apt: ${BASH_REMATCH[0]}" >&2
        told=1
        sleep 1
    done
}

# install_missing PACKAGE.. A package may be part of another one, as npm is in some nodejs packages.
install_missing() {
    local missing=()
    if ! command -v apt-get >/dev/null; then
        say_missing_programs
        return
    fi
    mapfile -t missing < <(
        comm -23 <(printf '%s\n' "$@" | sort -u) \
            <(dpkg-query -W -f '${db:Status-Abbrev} ${Package} ${Provides}\n' 2>/dev/null |
                awk '$1 == "ii" { gsub(/\([^)]*\)|,/, ""); for (i = 2; i <= NF; i++) print $i }' | sort -u)
    )
    [ ${#missing[@]} -eq 0 ] && return
    if [ "$(id -u)" != 0 ] && ! command -v sudo >/dev/null; then
        say "if the next steps fail, run this as root: apt-get install --no-install-recommends ${missing[*]}"
        return
    fi
    say "installing ${#missing[@]} packages: ${missing[*]}"
    apt_get update
    apt_get install --no-install-recommends "${missing[@]}"
    disable_services "${missing[@]}"
}

# configure DIR [cmake options]: runs cmake, whose output is only shown if it fails or leaves a part out.
configure() {
    local dir=$1
    shift
    local launcher=()
    command -v ccache >/dev/null && launcher=(-DCMAKE_C_COMPILER_LAUNCHER=ccache)
    cmake -S . -B "$dir" -G Ninja "${launcher[@]}" "$@" >"$dir.configure.log" 2>&1 || {
        cat "$dir.configure.log" >&2
        die "configuring $dir failed"
    }
    mv "$dir.configure.log" "$dir/configure.log"
    ! grep -q 'is left out' "$dir/configure.log" || left_out "$(grep 'is left out' "$dir/configure.log")"
}

# build_in DIR [cmake --build options]. A terminal shows each step in one line; a log gets every hundredth.
build_in() {
    local dir=$1
    shift
    if [ -t 1 ]; then
        cmake --build "$dir" -j "$jobs_n" "$@"
        return
    fi
    cmake --build "$dir" -j "$jobs_n" "$@" | while IFS= read -r line; do
        case $line in
            \[*00/*\]\ *) echo "  ${line%% *}" ;;
            \[[0-9]*/*\]\ * | 'ninja: no work to do.') ;;
            *) printf '%s\n' "$line" ;;
        esac
    done
}

# build_release [cmake --build options]
build_release() {
    install_packages
    configure build -DCMAKE_BUILD_TYPE=Release
    build_in build "$@"
    build_pages
}

# Builds everything except the tests, which are almost half of the work and not needed to try a server.
programs=(sdk/all core/all plugins/all packaging/all example-shop)
build_programs() { build_release --target "${programs[@]}"; }

# build_profiled [cmake --build options]: builds into build-profiled/ as the packages are built. Any change of the
# sources needs a new training.
build_profiled() {
    local trained=build-profiled/trained
    install_packages packaging/packages/test-quick.txt
    if [ ! -e $trained ] || [ -n "$(find core plugins sdk tests/training -newer $trained \
        \( -name '*.[ch]' -o -name '*.cmake' -o -name CMakeLists.txt -o -name train.py \) -print -quit)" ]; then
        say "training the programs, which takes some minutes"
        rm -f $trained
        configure build-profiled -DCMAKE_BUILD_TYPE=Release
        packaging/train build-profiled -j "$jobs_n" >build-profiled/train.log 2>&1 || {
            tail -n 40 build-profiled/train.log >&2
            die "the training failed: see build-profiled/train.log"
        }
        touch $trained
    fi
    build_in build-profiled "$@"
    build_pages
}

# left_out TEXT: a server works without some parts, but CI must build them all.
left_out() {
    [ -z "${CI:-}" ] || die "$*"
    echo "$*" >&2
}

# Checks that the tools for building the dashboard are there, and prints what is missing.
can_build_pages() {
    local version
    version=$(node --version 2>/dev/null) || version=none
    if command -v npm >/dev/null && printf 'v18\n%s\n' "$version" | sort -C -V; then
        return 0
    fi
    left_out "the dashboard's pages are left out: they need npm and node 18 or newer, here is node $version"
    return 1
}

# Installs the modules in package-lock.json of this folder.
install_modules() {
    cmp -s package-lock.json node_modules/.installed && return
    npm ci --silent --prefer-offline || npm ci --silent || return
    cp package-lock.json node_modules/.installed
}

# Builds the dashboard into dashboard/dist, where the kvsd of this checkout finds it. Everything else works without
# it.
build_pages() (
    can_build_pages || return 0
    cd dashboard || exit
    if ! install_modules; then
        left_out "the dashboard's pages are left out: npm ci failed in dashboard/, run it there to see why"
        return 0
    fi
    if [ ! -e dist/index.html ] ||
        [ -n "$(find src index.html vite.config.ts package-lock.json -newer dist/index.html -print -quit)" ]; then
        npm run --silent build -- --logLevel warn || die "the dashboard's pages do not build"
    fi
)

# Builds the JavaScript client into sdk/javascript/dist.
build_javascript() (
    can_build_pages || return 0
    cd sdk/javascript || exit
    if ! install_modules; then
        left_out "the client for JavaScript is left out: npm ci failed in sdk/javascript/, run it there to see why"
        return 0
    fi
    if [ ! -e dist/cjs/package.json ] ||
        [ -n "$(find src ./*.json -newer dist/cjs/package.json -print -quit)" ]; then
        npm run --silent build || die "sdk/javascript does not build"
    fi
)

# Prints the time since this script began, such as "3 min 20 s".
elapsed() { echo "$((SECONDS / 60)) min $((SECONDS % 60)) s"; }
