#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Formats and types of the clients and their tests. `packaging/dev lint` installs the tools, builds sdk/javascript
# and runs this.
#
#   lint.sh [--fix]
set -euo pipefail
cd "$(dirname "$0")/../.."

python=$(git ls-files {sdk/python/{kvs,examples},tests/clients}/'*.py' tests/bench/programs/client_speed.py)
mapfile -t java < <(git ls-files 'sdk/java/*.java' 'tests/clients/*.java')
black=(bash tests/lint/changed.sh black --check --diff) clang_format=(--dry-run --Werror) prettier=check
if [ "${1:-}" = --fix ]; then
    black=(xargs black) clang_format=(-i) prettier=fmt
fi

"${black[@]}" --quiet <<<"$python"
# black decides about blanks in slices (E203) and about line breaks at operators (W503).
bash tests/lint/changed.sh flake8 --max-line-length 88 --extend-ignore E203,W503 <<<"$python"
cache=${XDG_CACHE_HOME:-$HOME/.cache}/kvs/mypy
flock "$cache.lock" mypy --strict --python-version 3.9 --config-file sdk/python/pyproject.toml \
    --cache-dir "$cache" --no-error-summary sdk/python/kvs tests/clients/types_python.py
(cd sdk/javascript && npm run --silent "$prettier" && npm run --silent types)

version=$(sed -n 's/^project(kvs VERSION \([0-9.]*\).*/\1/p' CMakeLists.txt)
grep -qx "  <version>$version</version>" sdk/java/pom.xml || {
    echo "sdk/java/pom.xml: not version $version" >&2
    exit 1
}

# Each version of clang-format breaks lines of Java differently, so only that of Debian 12 is asked.
if [[ $(clang-format --version) == *'version 14.'* ]]; then
    clang-format --style=file:sdk/java/.clang-format "${clang_format[@]}" "${java[@]}"
fi
