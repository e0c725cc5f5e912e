#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# An installation with `cmake --install`: the programs run from their new location, manual pages and completion
# contain every option, and the settings files are valid.
#
#   installed.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
build_dir=$2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

fail() {
    echo "installed: $*" >&2
    exit 1
}

"${CMAKE:-cmake}" --install "$build_dir" --prefix "$work/kvs" >"$work/log" 2>&1 ||
    fail "installing failed: $(cat "$work/log")"
share=$work/kvs/share
export PATH=$work/kvs/bin:$PATH

options() { "$1" --help | grep -oE '(^|[ ,])--[a-z-]+' | tr -d ' ,' | sort -u; }

manual() { # PROGRAM SECTION
    local page=$share/man/man$2/$1.$2 option text
    [ -s "$page" ] || fail "no manual page $1($2)"
    ! grep -qE '@[A-Z_]+@' "$page" || fail "$1($2) contains placeholders that CMake should have replaced"
    if ! command -v groff >/dev/null; then
        echo "installed: no groff: the layout of $1($2) is not tested"
        return
    fi
    text=$(groff -man -Tascii -ww -P-cbou "$page" 2>"$work/groff") || fail "groff refuses $1($2)"
    [ ! -s "$work/groff" ] || fail "$1($2): $(cat "$work/groff")"
    for option in $(options "$1"); do
        grep -qE -e "$option\b" <<<"$text" || fail "$1($2) does not know $option"
    done
}

complete_it() { # WORDS..: the completions of the last word
    COMP_WORDS=("$@") COMP_CWORD=$(($# - 1))
    "_${1//-/_}"
    printf '%s\n' "${COMPREPLY[@]}"
}

offers() { # TEXT WORDS..
    local text=$1 got
    shift
    got=$(complete_it "$@")
    grep -qxF -e "$text" <<<"$got" || fail "completion of '$*' does not offer '$text': $got"
}

completion() {
    local option
    # shellcheck source=packaging/completion/kvsd.bash
    . "$share/bash-completion/completions/kvsd"
    # shellcheck source=packaging/completion/kvs-plugin-check.bash
    . "$share/bash-completion/completions/kvs-plugin-check"
    for program in kvsd kvs-plugin-check; do
        for option in $(options "$program"); do
            offers "$option" "$program" "${option%?}"
        done
    done
    offers --print-config kvsd -c x.yaml --print
    offers persistence-wal kvsd --help-plugin = pers
    offers persistence-wal kvsd --help-plugin pers
    offers node.data_dir= kvsd -c "$work/kvs/etc/kvs/standalone.yaml" --set node.d
    offers plugins.transport.rest.listen= kvsd --config = "$work/kvs/etc/kvs/standalone.yaml" -s plugins.t
    offers "$work/kvs/etc/kvs/standalone.yaml" kvsd --check = "$work/kvs/etc/kvs/sta"
    offers consensus kvs-plugin-check --kind = con
    offers "$work/kvs/lib/" kvs-plugin-check "$work/kvs/li"
}

for file in "$work"/kvs/etc/kvs/*.yaml; do
    kvsd --check "$file" >"$work/out" 2>&1 || fail "$(cat "$work/out")"
done
# Plugins are loaded from the installation, not from the build.
kvsd --help-plugin index-btree | grep -xF "$(dirname "$(find "$work/kvs" -name index-btree.so)")/index-btree.so" \
    >/dev/null || fail "the plugin comes from elsewhere: $(kvsd --help-plugin index-btree | sed -n 3p)"
(unset LD_LIBRARY_PATH && kvsctl --version >"$work/out" 2>&1) || fail "kvsctl: $(cat "$work/out")"
# So are the pages of the dashboard.
mkdir -p "$share/kvs/dashboard"
echo moved >"$share/kvs/dashboard/index.html"
kvsd -c "$work/kvs/etc/kvs/standalone.yaml" --set "node.data_dir=$work/data" --set plugins.transport.rest.listen=127.0.0.1:0 \
    2>"$work/log" &
until grep -q 'event=ready' "$work/log" || ! kill -0 $! 2>/dev/null; do sleep 0.05; done
kill $!
wait $!
grep -q "event=pages directory=$(realpath "$work")/kvs/" "$work/log" || fail "$(grep event=pages "$work/log")"
manual kvsd 8
manual kvs-plugin-check 1
completion
echo "installed: manual pages, completion and $(find "$work/kvs/etc" -name '*.yaml' | wc -l) compositions are right"
