#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Runs shellcheck on all shell scripts. A script that passed is skipped until it, or a script that it sources,
# changes. All checkouts of a user share the stamps.
#
#   shell.sh      JOBS in the environment
set -euo pipefail
cd "$(dirname "$0")/../.."
stamps=${XDG_CACHE_HOME:-$HOME/.cache}/kvs/lint
mkdir -p "$stamps"

# The script and all files that it sources, each once.
parts() {
    local name found=("$1") i
    for ((i = 0; i < ${#found[@]}; i++)); do
        while read -r name; do
            [ ! -f "$name" ] || [[ " ${found[*]} " == *" $name "* ]] || found+=("$name")
        done < <(sed -n 's/.*shellcheck source=\([^ ]*\).*/\1/p' "${found[i]}")
    done
    printf '%s\n' "${found[@]}"
}

one() {
    local key
    key=$({
        echo "$version"
        parts "$1" | xargs tail -n +1
    } | sha256sum | cut -d ' ' -f 1)
    [ ! -e "$stamps/$key" ] || return 0
    shellcheck -x -S warning "$1" && touch "$stamps/$key"
}

if [ "${1:-}" = --one ]; then
    one "$2"
    exit
fi
version=$(shellcheck --version)
export version
git ls-files -z '*.sh' packaging/dev packaging/tar/start .ci/run | xargs -0 -n 1 -P "${JOBS:-$(nproc)}" bash tests/lint/shell.sh --one
