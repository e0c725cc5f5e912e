# SPDX-License-Identifier: MIT
# shellcheck shell=bash

verb_fmt() {
    install_missing clang-format
    git ls-files '*.c' '*.h' | xargs clang-format -i
}
