#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Runs clang-tidy on the product with .clang-tidy. A file that passed is skipped until anything it depends on
# changes: its stamp is the hash of the preprocessor output, without the path of the checkout and the numbers of lines.
# The analysis of paths takes most of the time. It has a second stamp, of the file and the code that it compiles to, so a
# new declaration in a header does not repeat it. All checkouts of a user share the stamps.
#
#   analyse.sh BUILD_DIR      needs its compile_commands.json; JOBS in the environment
set -euo pipefail
# How far the analyser follows the paths of a function: a third of the default, beyond which it took half of the
# time and found nothing.
depth=(-Xclang -analyzer-config -Xclang max-nodes=75000)
build_dir=$(cd "$1" && pwd)
cd "$(dirname "$0")/../.."
stamps=${XDG_CACHE_HOME:-$HOME/.cache}/kvs/lint
mkdir -p "$stamps"

stamp_of() { # standard input
    echo "$stamps/$({ echo "$rules" && sed "s|$PWD/||g"; } | sha256sum | cut -d ' ' -f 1)"
}

one() { # FILE COMMAND
    local words flags=(-w -D__LINE__=0) less=() i text code notes
    eval "words=($2)"
    for i in "${!words[@]}"; do
        case ${words[i]} in
            -D* | -I* | -std=*) flags+=("${words[i]}") ;;
            -isystem) flags+=(-isystem "${words[i + 1]}") ;;
        esac
    done
    # Without comments, of which only NOLINT matters.
    text=$({ clang -E -P "${flags[@]}" "$1" && { grep -A 1 NOLINT "$1" || true; }; } | stamp_of)
    [ ! -e "$text" ] || return 0
    code=$({ cat "$1" && clang -S -emit-llvm -o - -fmacro-prefix-map="$PWD/=" "${flags[@]}" "$1"; } | stamp_of)
    [ ! -e "$code" ] || less=('--checks=-clang-analyzer-*')
    # The number of suppressed warnings goes to standard error, the relevant ones to standard output.
    notes=$build_dir/lint.$$
    clang-tidy -p "$build_dir" --quiet "${less[@]}" "${depth[@]/#/--extra-arg=}" "$1" 2>"$notes" || {
        grep -E 'error:' "$notes" >&2 || true
        return 1
    }
    rm "$notes"
    touch "$text" "$code"
}

if [ "${2:-}" = --one ]; then
    one "$3" "$4"
    exit
fi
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
