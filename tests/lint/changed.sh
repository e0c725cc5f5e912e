#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Runs a linter that judges each file on its own, and skips the files that have passed it with the same content, options,
# version and settings. All checkouts of a user share the stamps.
#
#   git ls-files '*.py' | changed.sh flake8 --select F      JOBS in the environment
set -euo pipefail
cd "$(dirname "$0")/../.."
settings=('*.clang-format' '*pyproject.toml' '*setup.cfg' '*tox.ini' '*.flake8' '*.codespellrc' tests/lint/words.txt)
rules=$({ echo "$*" && "$1" --version && git ls-files -z "${settings[@]}" | xargs -0 sha256sum; } | sha256sum)
passed=${XDG_CACHE_HOME:-$HOME/.cache}/kvs/lint/$1-${rules:0:16}
mkdir -p "${passed%/*}"
touch "$passed"

new=$(xargs -d '\n' sha256sum | awk 'FILENAME != "-" { passed[$0]; next } !($0 in passed)' "$passed" -)
[ -n "$new" ] || exit 0
cut -d ' ' -f 3- <<<"$new" | xargs -d '\n' -n 200 -P "${JOBS:-1}" "$@"
echo "$new" >>"$passed"
