# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2154
#
# Runs the `sh` blocks of a page of the manual in this shell, in an empty folder. The first command that fails ends
# the test.
#
#   run_page backups                    all blocks of sdk/manual/backups.md
#   printed PATTERN..                   fails unless that page has printed each
#   eventually COMMAND                  repeats the command until it succeeds
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
mkdir "$work/bin" "$work/reader"
cd "$work/reader" || exit
export PATH=$work/bin:$build_dir/bin:$PATH HOME=$work
unset XDG_CONFIG_HOME KVS_CONTEXT KVS_TOKEN KVS_CA_FILE KVS_ENDPOINTS
exec 3>&2

# The default timeout is too short for a busy machine. Options must precede the command that `lock` runs.
cat >"$work/bin/kvsctl" <<END
#!/bin/sh
exec "$build_dir/bin/kvsctl" --timeout 100s "\$@"
END
chmod +x "$work/bin/kvsctl"

run_page() { # PAGE
    awk '/^```/ { shell = $0 == "```sh"; next } shell' "$source_dir/sdk/manual/$1.md" >"$work/lines"
    [ -s "$work/lines" ] || fail "$1.md has no commands"
    page=$1.md
    set -E
    trap 'fail "$page: $BASH_COMMAND: $(tail -n 8 "$work/out")" 2>&3' ERR
    # shellcheck source=/dev/null # the page
    . "$work/lines" >"$work/out" 2>&1
    trap - ERR
    set +E
}

printed() {
    local pattern
    for pattern; do
        grep -q "$pattern" "$work/out" || fail "$page does not print $pattern: $(cat "$work/out")"
    done
}

eventually() {
    local end=$((SECONDS + 100))
    until "$@" >"$work/last" 2>&1; do
        [ $SECONDS -lt $end ] || fail "does not become true: $*: $(cat "$work/last")"
        sleep 0.2
    done
}
