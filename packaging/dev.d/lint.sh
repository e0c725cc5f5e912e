# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2154

# Everything that needs no build.
lint_style() {
    stage "lint: tidy"
    bash tests/lint/tidy.sh
    stage "lint: the format of C sources" "packaging/dev fmt corrects it"
    git ls-files '*.c' '*.h' | xargs -n 50 -P "$jobs_n" clang-format --dry-run -Werror
    stage "lint: spelling"
    git ls-files | grep -vE '^tests/(data|fuzz/corpus)/|package-lock.json' |
        xargs codespell -q 3 -I tests/lint/words.txt
    stage "lint: shell and Python scripts"
    JOBS=$jobs_n bash tests/lint/shell.sh
    git ls-files '*.py' | xargs flake8 --select E9,F
    black --quiet --check --diff tests/soak tests/lib/resp.py
    MYPYPATH=tests/lib mypy --strict --cache-dir build/mypy-soak --no-error-summary tests/soak
    stage "lint: the clients"
    build_javascript
    bash tests/clients/lint.sh
    stage "lint: the dashboard"
    (cd dashboard && install_modules && npm run --silent check)
}

lint_analysis() {
    stage "lint: static analysis"
    configure build-lint -DCMAKE_BUILD_TYPE=Release -DKVS_TESTS=OFF # not build/, which may be in use meanwhile
    build_in build-lint --target generated
    JOBS=$jobs_n bash tests/lint/analyse.sh build-lint
}

verb_lint() { # [style | analysis]
    [[ ${1:-} =~ ^(|style|analysis)$ ]] || die "lint takes style, analysis or nothing"
    install_for_lint
    [ "${1:-}" = analysis ] || lint_style
    [ "${1:-}" = style ] || lint_analysis
}
