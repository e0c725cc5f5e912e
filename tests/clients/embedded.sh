#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Uses kvs as part of another build, exactly as described in sdk/client/README.md, from a repository with the files of
# this source tree. Builds only the client library, and a C++ program with strict warnings that uses it.
#
#   embedded.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

fail() {
    echo "clients_embedded: $*" >&2
    exit 1
}

if ! command -v c++ >/dev/null; then
    echo "clients_embedded: skipped: no compiler for C++"
    exit 77
fi
mkdir "$work/kvs" "$work/app"
tar -c -C "$source_dir" --exclude=node_modules --exclude=dist CMakeLists.txt sdk | tar -x -C "$work/kvs"
git -C "$work/kvs" init -q -b main
git -C "$work/kvs" add .
git -C "$work/kvs" -c user.name=kvs -c user.email=kvs@localhost commit -qm kvs

awk '/^## / { on = /^## Inside another build/ }
    on && /^```$/ { exit }
    inside { print }
    on && /^```cmake/ { inside = 1 }' "$source_dir/sdk/client/README.md" |
    sed "s|https://[^ ]*|file://$work/kvs|" >"$work/app/CMakeLists.txt"
cp "$source_dir/sdk/examples/words.cc" "$work/app"
! command -v ccache >/dev/null ||
    export CMAKE_{C,CXX}_COMPILER_LAUNCHER=ccache CCACHE_BASEDIR=$work CCACHE_NOHASHDIR=1
{
    "${CMAKE:-cmake}" -S "$work/app" -B "$work/build" \
        -DCMAKE_CXX_FLAGS='-Wall -Wextra -Wpedantic -Wshadow -Wconversion -Werror' &&
        "${CMAKE:-cmake}" --build "$work/build" -j 2 &&
        "${CMAKE:-cmake}" --install "$work/build" --prefix "$work/installed"
} >"$work/log" 2>&1 || fail "$(tail -n 30 "$work/log")"

! KVS_ENDPOINTS=http://a/b "$work/build/words" </dev/null 2>"$work/said" || fail "a bad endpoint is taken"
grep -q "endpoint 'http://a/b'" "$work/said" || fail "words: $(cat "$work/said")"
for unwanted in kvsd kvsctl first; do
    [ -z "$(find "$work/build" -type f -name "$unwanted")" ] || fail "$unwanted is built, too"
done
[ -n "$(find "$work/installed" -name 'libkvs-client.so.*')" ] || fail "the library is not installed"
echo "clients_embedded: passed"
