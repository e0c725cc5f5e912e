#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Runs clang-tidy on the product with .clang-tidy. What has passed gets stamps, which all checkouts of a user share:
#
#   inputs    the checksums of a file and of all that it includes: while they are the same, nothing runs
#   text      the preprocessor output of a file, without paths and line numbers: comments do not repeat the analysis
#   code      the file and what it compiles to: a new declaration in a header does not repeat the file's analysis
#   header    a changed header is checked with the first file that includes it
#
#   analyse.sh BUILD_DIR      needs its compile_commands.json; JOBS in the environment
set -euo pipefail
# How far the analyser follows the paths of a function: a third of the default, beyond which it took half of the
# time and found nothing.
depth=(-Xclang -analyzer-config -Xclang max-nodes=75000)
# These checks cannot change the result, yet take a third of the time: aliases of bugprone-reserved-identifier, and
# models of other languages and platforms.
idle=(cert-dcl37-c cert-dcl51-cpp
    clang-analyzer-{{,optin.}{osx,cplusplus},optin.mpi,fuchsia,webkit,apiModeling.{google,llvm}}.'*')
build_dir=$(cd "$1" && pwd)
cd "$(dirname "$0")/../.."
stamps=${XDG_CACHE_HOME:-$HOME/.cache}/kvs/lint

stamp_of() { # standard input
    echo "$stamps/$({ echo "$rules" && sed "s|$PWD/||g"; } | sha256sum | cut -d ' ' -f 1)"
}

new_headers() { # FILE FLAGS..: prints the missing stamps of its headers
    local hash
    cc -MM "$@" | awk -v RS='[ \n]' '/\.h$/' | xargs -r sha256sum | while read -r hash _; do
        [ -e "$stamps/${rules:0:16}-$hash" ] || echo "$stamps/${rules:0:16}-$hash"
    done
}

tidy() { # FILE CHECKS_TO_SKIP..
    # The number of suppressed warnings goes to standard error, the relevant ones to standard output.
    local notes=$build_dir/lint.$$
    GLIBC_TUNABLES=glibc.malloc.hugetlb=1 clang-tidy -p "$build_dir" --quiet --checks="$(printf -- '-%s,' "${@:2}")" \
        "${depth[@]/#/--extra-arg=}" "$1" 2>"$notes" || {
        grep -E 'error:' "$notes" >&2 || true
        return 1
    }
    rm "$notes"
}

one() { # FILE COMMAND
    local words flags=(-w -D__LINE__=0) included=$build_dir/included.$$ i inputs sums text
    inputs=$(stamp_of <<<"${2//"$PWD"/}$(<"$1")")
    ! sha256sum --check --strict --status "$inputs" 2>/dev/null || return 0
    eval "words=($2)"
    for i in "${!words[@]}"; do
        case ${words[i]} in
            -D* | -I* | -std=*) flags+=("${words[i]}") ;;
            -isystem) flags+=(-isystem "${words[i + 1]}") ;;
        esac
    done
    # Without comments, of which only NOLINT matters.
    text=$({ cc -E -P -MD -MF "$included" "${flags[@]}" "$1" && { grep -A 1 NOLINT "$1" || true; }; } | stamp_of)
    sums=$(sed "s/^[^ ]*://; s/\\\\$//; s|$PWD/||g" "$included" | xargs sha256sum)
    rm "$included"
    [ -e "$text" ] || analyse "$1" "${flags[@]}"
    touch "$text"
    echo "$sums" >"$inputs.$$"
    mv "$inputs.$$" "$inputs"
}

analyse() { # FILE FLAGS..
    local flags=("${@:2}") code headers
    code=$({ cat "$1" && clang -S -emit-llvm -o - -fmacro-prefix-map="$PWD/=" "${flags[@]}" "$1"; } | stamp_of)
    mapfile -t headers < <(new_headers "$1" "${flags[@]}")
    if [ ! -e "$code" ]; then
        tidy "$1" "${idle[@]}"
    elif [ ${#headers[@]} -gt 0 ]; then
        tidy "$1" "${idle[@]}" 'clang-analyzer-*'
    fi
    touch "$code" "${headers[@]}"
}

if [ "${2:-}" = --one ]; then
    one "$3" "$4"
    exit
fi
mkdir -p "$stamps"
rules=$({
    cat .clang-tidy
    clang-tidy --version
    echo "${depth[*]}"
    git grep -h -A 1 NOLINT -- '*.h' || true
} | sha256sum)
export rules
jq -j --arg top "$PWD/" '.[] | select(.file | startswith($top + "core/", $top + "plugins/", $top + "sdk/")) |
    .file, "\u0000", .command, "\u0000"' "$build_dir/compile_commands.json" |
    xargs -0 -r -n 2 -P "${JOBS:-$(nproc)}" bash tests/lint/analyse.sh "$build_dir" --one
