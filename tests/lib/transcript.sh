# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2154
#
# Runs a transcript on a terminal with 80 columns: lines that begin with "$ " are commands, and the following lines
# are their exact output; "[exit N]" if the status is not 0. Times, cursors and measurements are masked, and so are versions,
# which depend on the seed of the table. Progress lines are removed, as on a terminal.
#
#   transcript FILE     after . server.sh; in $work, with kvsctl in PATH

transcript_mask() {
    sed -E -e 's/\r$//' -e 's/.*\x1b\[K//' -e 's/[0-9]{2}:[0-9]{2}:[0-9]{2}/HH:MM:SS/g' -e 's/, [0-9.]+ s(\.|$)/, N s\1/' \
        -e 's/\(([0-9]+) s\)/(N s)/' -e 's|(http://127.0.0.1:)[0-9]+|\1N|g' -e 's/fetched [0-9.]+ s ago/fetched N s ago/' -e 's/(version +)[0-9]+-[0-9]+/\11-N/g' -e 's/^(  standalone-1  leader     1) +[0-9]+  [0-9.]+$/\1           N  N.N.N/' \
        -e 's/(add --cursor ).*/\1CURSOR/' -e 's/^(  SERVER        STATE   LEADS  HOLDS ).*/\1../' -e 's/^(  standalone-1  active      6      6 ).*/\1../'
}

transcript_check() { # COMMAND EXPECTED
    local got rc=0
    got=$(script -qec "$1" /dev/null </dev/null | transcript_mask && exit "${PIPESTATUS[0]}") || rc=$?
    [ "$rc" = 0 ] || got+="${got:+$'\n'}[exit $rc]"
    [ "$got" = "$2" ] || {
        diff <(echo "$2") <(echo "$got") >&2 || true
        fail "not as written: $1"
    }
}

transcript() { # FILE
    local line command='' expected=''
    export COLUMNS=80 NO_COLOR=1 TERM=xterm SHELL=/bin/bash LC_ALL=C.UTF-8
    while IFS= read -r line || [ -n "$line" ]; do
        if [[ $line = '$ '* ]]; then
            [ -z "$command" ] || transcript_check "$command" "${expected%$'\n'}"
            command=${line#'$ '} expected=''
        else
            expected+=$line$'\n'
        fi
    done <"$1"
    transcript_check "$command" "${expected%$'\n'}"
}
