#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# libkvs-client and libkvshash after an installation: they export exactly the symbols declared in their headers and
# depend on few libraries; programs outside the source tree can be built, even if the installation was moved; and
# the commands in sdk/client/README.md work.
#
#   installed.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"

symbols() { # LIBRARY HEADER
    local library=$build_dir/lib/lib$1.so
    nm -D --defined-only "$library" | awk '$2 == "T" { sub(/@.*/, "", $3); print $3 }' | sort >"$work/exported"
    "${CC:-cc}" -E -P -I"$source_dir/sdk/include" "$source_dir/sdk/include/kvs/$2.h" | tr '\n' ' ' |
        tr ';{}' '\n' | grep -v 'static inline' | grep -oE '\bkvs_[a-z0-9_]+ ?\(' | tr -d ' (' |
        grep -vE '^kvs_(slice.*|err|err_os|err_wrap|code_name|code_text)$' | sort -u >"$work/declared"
    diff "$work/declared" "$work/exported" >&2 || fail "kvs/$2.h and lib$1.so differ (<: declared, >: exported)"
    nm -D --defined-only "$library" | awk '$2 == "T" && $3 !~ /@@KVS[A-Z]+_1\.[0-9]+$/' | grep . &&
        fail "lib$1.so has symbols without a version"
    [ "$(objdump -p "$library" | grep -c NEEDED)" -le 10 ] || fail "lib$1.so needs more than 10 libraries"
}

symbols kvs-client client
symbols kvshash hashing
if [ -n "${KVS_SANITIZE:-}" ]; then
    echo "client_installed: symbols as declared; no build outside the tree with a sanitizer"
    exit 0
fi

"${CMAKE:-cmake}" --install "$build_dir" --prefix "$work/kvs" >"$work/log" 2>&1 || fail "installing failed: $(cat "$work/log")"
mv "$work/kvs" "$work/moved"
PKG_CONFIG_PATH=$(dirname "$(find "$work/moved" -name kvs-client.pc)")
export PKG_CONFIG_PATH
cat >"$work/ring.c" <<'C'
#include <kvs/hashing.h>
int main(void)
{
    struct kvs_ring *ring;
    int code = kvs_ring_new2(0, 0, &ring);
    code = code != 0 ? code : kvs_ring_add(ring, "a", 1);
    return code != 0 || strcmp(kvs_ring_find(ring, kvs_slice_str("k")), "a") != 0;
}
C
# shellcheck disable=SC2046
"${CC:-cc}" "$work/ring.c" $(pkg-config --cflags --libs kvs-hashing) -o "$work/ring" || fail "pkg-config"
cat >"$work/CMakeLists.txt" <<'TEXT'
cmake_minimum_required(VERSION 3.25)
project(outside LANGUAGES C)
find_package(kvs REQUIRED)
add_executable(many moved/share/kvs/examples/many.c)
target_link_libraries(many PRIVATE kvs::client)
TEXT
{
    "${CMAKE:-cmake}" -S "$work" -B "$work/build" -DCMAKE_PREFIX_PATH="$work/moved" &&
        "${CMAKE:-cmake}" --build "$work/build"
} >"$work/log" 2>&1 || fail "CMake: $(cat "$work/log")"
LD_LIBRARY_PATH=$(dirname "$(find "$work/moved" -name libkvs-client.so)")
export LD_LIBRARY_PATH
"$work/ring" || fail "libkvshash returns a wrong result"
! KVS_ENDPOINTS=http://a/b "$work/build/many" 2>"$work/log" || fail "an invalid endpoint is accepted"
grep -q "endpoint 'http://a/b'" "$work/log" || fail "many: $(cat "$work/log")"

# The commands of the README, in a source tree that contains only what was built.
unset PKG_CONFIG_PATH LD_LIBRARY_PATH
libdir=$(sed -n 's/^CMAKE_INSTALL_LIBDIR:.*=//p' "$build_dir/CMakeCache.txt")
awk '/^## / { on = /^## Your own program/ }
    !on { next }
    /^```cmake/ { print "cat >CMakeLists.txt <<END"; end = "END"; inside = 1; next }
    /^```sh/ { inside = 1; next }
    /^```/ { if (end) print end; end = ""; inside = 0; next }
    inside' "$source_dir/sdk/client/README.md" | sed "s|kvs/lib|kvs/$libdir|g" >"$work/readme"
mkdir "$work/tree" "$work/home"
ln -s "$build_dir" "$work/tree/build"
server_start
PATH=$(dirname "${CMAKE:-$(command -v cmake)}"):$PATH
(cd "$work/tree" && HOME=$work/home KVS_ENDPOINTS=$url bash -eu "$work/readme" >"$work/out" 2>&1) ||
    fail "the commands in the README of the client fail: $(tail -n 20 "$work/out")"
[ "$(grep -c '^hello, world' "$work/out")" = 2 ] || fail "its programs print: $(cat "$work/out")"

# C++: no header causes a warning. The examples work: `words` counts words, `sessions` counts visits, and of several
# `leader` processes only one prints the counted words. `rival` updates an item that another client always changes first,
# and `far` reads one that expires after the last time of the clock.
in_cpp() {
    local flags libs source name leader other visit cookie count cache=()
    local -x PKG_CONFIG_PATH LD_LIBRARY_PATH CCACHE_BASEDIR=$work
    ! command -v ccache >/dev/null || cache=(ccache)
    PKG_CONFIG_PATH=$(dirname "$(find "$work/moved" -name kvs-client.pc)")
    LD_LIBRARY_PATH=$(dirname "$PKG_CONFIG_PATH")
    read -ra flags <<<"-Wall -Wextra -Wpedantic -Werror $(pkg-config --cflags kvs-client)"
    read -ra libs <<<"$(pkg-config --libs kvs-client)"
    (cd "$work/moved/include" && printf '#include <%s>\n' kvs/*.h) >"$work/all.cc"
    c++ -std=c++11 "${flags[@]}" -fsyntax-only "$work/all.cc" || fail "the headers in C++"
    cat >"$work/rival.cc" <<'CC'
#include <kvs/client.hpp>
int main(int, char **argv)
{
    kvs_client_conf conf{};
    conf.timeout_ms = 1000;
    const kvs::client client(argv[1], conf);
    const kvs::table words = client.table("words");
    try {
        words.update("rival", [&](const auto &) {
            words.put("rival", "was faster");
            return std::optional<std::string>("too late");
        });
    } catch (const kvs::error &e) {
        return e.code == KVS_EPRECONDITION ? 0 : 1;
    }
    return 1;
}
CC
    cat >"$work/far.cc" <<'CC'
#include <kvs/client.hpp>
int main()
{
    kvs_item item{};
    item.expires_at_ms = 253402300799000; // the end of the year 9999
    return *kvs::item_of(item).expires_at > std::chrono::system_clock::now() ? 0 : 1;
}
CC
    for source in "$work"/moved/share/kvs/examples/*.cc "$work"/{rival,far}.cc; do
        name=$(basename "$source" .cc)
        (cd "$work" && "${cache[@]}" c++ -std=c++17 "${flags[@]}" -c "$source" -o "$name.o" &&
            c++ "$name.o" "${libs[@]}" -o "$name") || fail "$name in C++"
    done
    for _ in 1 2; do
        echo 'the cat and the hat' | KVS_ENDPOINTS=$url "$work/words" >"$work/out" || fail "words: $?"
    done
    [ "$(tr '\n' ' ' <"$work/out")" = 'and 2 cat 2 hat 2 the 4 ' ] || fail "words: $(cat "$work/out")"
    [ "$(KVS_ENDPOINTS=$url "$work/pay" | tr '\n' ' ')" = 'a has 40 b has 10 ' ] || fail "pay"
    for visit in 1 2 3; do
        read -r cookie count < <(KVS_ENDPOINTS=$url "$work/sessions" "${cookie:-unknown}")
        [ "$count" = "$visit" ] || fail "sessions: visit $visit is said to be the visit '$count'"
    done
    : >"$work/first"
    KVS_ENDPOINTS=$url "$work/leader" words 6 >"$work/first" 2>&1 &
    leader=$!
    until [ "$(wc -l <"$work/first")" = 5 ] || ! kill -0 "$leader" 2>/dev/null; do sleep 0.1; done
    KVS_ENDPOINTS=$url "$work/leader" words 1 >"$work/second" 2>&1 &
    other=$!
    put words dog 1
    wait "$leader" || fail "leader: $(cat "$work/first")"
    wait "$other" || fail "the next leader: $(cat "$work/second")"
    [ "$(sort "$work/first" | tr '\n' ' ')" = 'copied  copy and copy cat copy hat copy the put dog ' ] ||
        fail "leader: $(cat "$work/first")"
    [ "$(cut -c 1-4 "$work/second")" = copy ] || fail "the next leader: $(cat "$work/second")"
    "$work/far" || fail "an item that expires in the year 9999 seems to have expired"
    timeout 60 "$work/rival" "$url" || fail "an update that always loses does not stop at its timeout: $?"
}
if command -v c++ >/dev/null; then
    in_cpp
else
    echo "client_installed: no compiler for C++"
fi
server_stop
echo "client_installed: as expected"
