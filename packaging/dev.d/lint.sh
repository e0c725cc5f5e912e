# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2154

# Everything that needs no build.
lint_style() {
    say "lint: tidy"
    bash tests/lint/tidy.sh
    say "lint: the format of C sources (packaging/dev fmt corrects it)"
    git ls-files '*.c' '*.h' | xargs -n 50 -P "$jobs_n" clang-format --dry-run -Werror
    say "lint: spelling"
    git ls-files | grep -vE '^tests/(data|fuzz/corpus)/|package-lock.json' |
        xargs codespell -q 3 -I tests/lint/words.txt
    say "lint: shell and Python scripts"
    JOBS=$jobs_n bash tests/lint/shell.sh
    git ls-files '*.py' | xargs flake8 --select E9,F
    say "lint: the clients"
    build_javascript
    bash tests/clients/lint.sh
    say "lint: the dashboard"
    (cd dashboard && install_modules && npm run --silent check)
}

lint_analysis() {
    say "lint: static analysis"
    configure build -DCMAKE_BUILD_TYPE=Release
    build_in build --target generated
    JOBS=$jobs_n bash tests/lint/analyse.sh build
}

verb_lint() { # [style | analysis]
    [[ ${1:-} =~ ^(|style|analysis)$ ]] || die "lint takes style, analysis or nothing"
    install_for_lint
    [ "${1:-}" = analysis ] || lint_style
    [ "${1:-}" = style ] || lint_analysis
}
