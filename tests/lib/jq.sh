# SPDX-License-Identifier: MIT
# shellcheck shell=bash
#
# Scripts start jq thousands of times, and jq 1.6 takes eight times as long to start as gojq. So gojq replaces it where
# it is installed. gojq sorts the members of objects: where their order matters, write `command jq`. Commands from the
# manual run in shells of their own, and get jq itself.
if command -v gojq >/dev/null; then
    jq() {
        local status=0
        case $1 in
            -S) gojq "${@:2}" ;;
            -cS) gojq -c "${@:2}" ;;
            *) gojq "$@" ;;
        esac || status=$?
        # gojq writes line by line, so `grep -q` and `head` can end it with SIGPIPE.
        return $((status == 141 ? 0 : status))
    }
fi
