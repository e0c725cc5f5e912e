#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The plugin template can be built outside the source tree with an installed SDK: with find_package(kvs), and with
# pkg-config and cc (the commands of its README), from a prefix that was moved after the installation.
#
#   template.sh SOURCE_DIR BUILD_DIR
set -euo pipefail

source_dir=$1 build_dir=$2
work=$(mktemp -d)
server=
trap '[ -z "$server" ] || kill -KILL "$server" 2>/dev/null || true; rm -rf "$work"' EXIT

fail() {
    echo "template: $*" >&2
    [ ! -s "$work/log" ] || sed 's/^/  kvsd: /' "$work/log" >&2
    exit 1
}

export CC="${CC:-cc}" CFLAGS="-Wall -Wextra -Werror"

install_moved() {
    "${CMAKE:-cmake}" --install "$build_dir" --prefix "$work/first" >"$work/install.log" 2>&1 ||
        { cat "$work/install.log" >&2 && fail "installing failed"; }
    mv "$work/first" "$work/kvs"
    KVS="$work/kvs"
    export KVS
    if grep -rlF -e "$source_dir/" -e "$work/first" "$KVS/lib"*/{cmake,pkgconfig,*/cmake,*/pkgconfig} \
        2>/dev/null | grep .; then
        fail "the files above contain the path of the build or of the first installation"
    fi
}

# Prints the commands in a section of the template's README.
readme_commands() { # HEADING
    awk -v heading="## $1" '$0 == heading { here = 1; next } /^## / { here = 0 }
        /^```/ { inside = !inside; next } here && inside' "$source_dir/sdk/template/README.md"
}

build_by_readme() { # HEADING FOLDER
    cp -r "$KVS/share/kvs/template" "$work/$2"
    readme_commands "$1" >"$work/$2.sh"
    [ -s "$work/$2.sh" ] || fail "README.md has no commands under '$1'"
    (cd "$work/$2" && bash -eu "$work/$2.sh") >"$work/$2.log" 2>&1 ||
        { cat "$work/$2.log" >&2 && fail "building as README.md says under '$1' failed"; }
}

one_symbol() { # FILE
    local symbols
    symbols=$(nm -D --defined-only "$1" | awk '$3 !~ /^_/ { print $3 }')
    [ "$symbols" = kvs_plugin_entry ] || fail "$1 exports more than kvs_plugin_entry: $symbols"
}

start_kvsd() { # FOLDER_WITH_PLUGIN
    : >"$work/log"
    rm -rf "$work/data"
    "$KVS/bin/kvsd" -c "$KVS/share/kvs/template/hello.yaml" --set "node.plugin_dir=$1" \
        --set "node.data_dir=$work/data" --set plugins.transport.rest.listen=127.0.0.1:0 \
        >"$work/log" 2>&1 &
    server=$!
    for _ in $(seq 200); do
        url=$(jq -er '.endpoints.rest[0]' "$work/data/endpoints.json" 2>/dev/null) && return
        kill -0 "$server" 2>/dev/null || fail "kvsd exited during the start"
        sleep 0.05
    done
    fail "no endpoint after 10 s"
}

get() { curl --silent --show-error --fail-with-body --max-time 10 "$url$1"; }

try_plugin() { # FILE
    local rc=0
    one_symbol "$1"
    start_kvsd "$(dirname "$1")"
    get /v1/plugins | jq -e --arg path "$1" '.plugins[] |
        select(.kind == "service" and .name == "hello" and .state == "started" and .path == $path)' \
        >/dev/null || fail "GET /v1/plugins does not show $1 as started: $(get /v1/plugins)"
    [ "$(get /v1/hello | jq -r .message)" = hello ] || fail "GET /v1/hello does not say hello"
    get /openapi.json | jq -e '.paths["/v1/hello"].get' >/dev/null ||
        fail "/openapi.json does not know the method"
    kill -TERM "$server"
    wait "$server" || rc=$?
    server=
    [ $rc -eq 0 ] || fail "kvsd exits with $rc after SIGTERM"
    echo "ok: $1"
}

# A unit test outside the source tree can use kvs::mock, kvs::hashing and the objects of the plugin.
consumer() {
    cp -r "$source_dir/tests/integration/sdk/consumer" "$work/consumer"
    {
        "${CMAKE:-cmake}" -S "$work/consumer" -B "$work/consumer/build" -DCMAKE_PREFIX_PATH="$KVS" \
            -DTEMPLATE="$work/packaged" &&
            "${CMAKE:-cmake}" --build "$work/consumer/build" && "$work/consumer/build/consumer"
    } >"$work/consumer.log" 2>&1 || { cat "$work/consumer.log" >&2 && fail "the unit test fails"; }
    echo "ok: unit test with kvs::mock and kvs::hashing"
}

# A plugin in C++ can use the functions of the SDK, and kvsd can load it.
in_cpp() {
    if ! command -v c++ >/dev/null; then
        echo "not tested: a plugin in C++, because there is no compiler"
        return
    fi
    local flags libs
    local -x PKG_CONFIG_PATH
    PKG_CONFIG_PATH=$(dirname "$(find "$KVS" -name kvs.pc)")
    read -ra flags <<<"$(pkg-config --variable=plugin_flags kvs) $(pkg-config --cflags kvs)"
    read -ra libs <<<"$(pkg-config --libs kvs)"
    {
        c++ -std=c++20 -Wall "${flags[@]}" "$source_dir/tests/integration/sdk/consumer/greet.cc" \
            -o "$work/service-greet.so" "${libs[@]}" &&
            "$KVS/bin/kvs-plugin-check" "$work/service-greet.so"
    } >"$work/cpp.log" 2>&1 || { cat "$work/cpp.log" >&2 && fail "a plugin in C++ is refused"; }
    one_symbol "$work/service-greet.so"
    build_by_readme "In C++" cpp
    try_plugin "$work/cpp/service-hello.so"
    echo "ok: a plugin in C++"
}

# The manual shows the template of a command, and how to build it.
with_command() {
    local page=$source_dir/sdk/manual/commands.md
    [ -e "$build_dir/lib/kvs/plugins/procedure-redis.so" ] || return 0
    block() { awk -v start='```'"$1" '/^```/ { inside = $0 == start; next } inside' "$page"; }
    diff <(block c) <(sed -n '/^#include/,$p' "$KVS/share/kvs/template/command/rate.c") || fail "commands.md differs from rate.c"
    (cd "$work" && bash -euc "$(block sh)") >"$work/rate.log" 2>&1 ||
        { cat "$work/rate.log" >&2 && fail "building as commands.md says failed"; }
    echo "ok: a command"
    {
        "${CMAKE:-cmake}" -S "$KVS/share/kvs/template/keyless" -B "$work/keyless" -DCMAKE_PREFIX_PATH="$KVS" &&
            "${CMAKE:-cmake}" --build "$work/keyless" &&
            "$KVS/bin/kvs-plugin-check" "$work/keyless/command-prefix.so"
    } >"$work/keyless.log" 2>&1 || { cat "$work/keyless.log" >&2 && fail "the commands without a key are refused"; }
    echo "ok: commands without a key"
}

# The flags of a service are in the installed headers. ../access/test_flags.py tests what they do.
with_flags() {
    {
        "${CMAKE:-cmake}" -S "$KVS/share/kvs/template/guarded" -B "$work/guarded" -DCMAKE_PREFIX_PATH="$KVS" &&
            "${CMAKE:-cmake}" --build "$work/guarded" &&
            "$KVS/bin/kvs-plugin-check" "$work/guarded/service-shelves.so"
    } >"$work/guarded.log" 2>&1 || { cat "$work/guarded.log" >&2 && fail "the service with flags is refused"; }
    echo "ok: a service with flags"
}

install_moved
with_command
with_flags
build_by_readme "With CMake" packaged
build_by_readme "With pkg-config and cc" plain
consumer
in_cpp
for file in "$work/plain/service-hello.so" "$work/packaged/build/service-hello.so"; do
    "$KVS/bin/kvs-plugin-check" --kind service "$file" >"$work/check.log" ||
        { cat "$work/check.log" >&2 && fail "kvs-plugin-check refuses the template"; }
done
try_plugin "$(find "$work/packaged/build" -name service-hello.so)"
try_plugin "$work/plain/service-hello.so"
