# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2154
#
# Runs the `sh` blocks of a page of the manual in this shell, in an empty folder. The first command that fails ends
# the test.
#
#   run_page backups                    all blocks of sdk/manual/backups.md
#   run_sections cluster 'Add servers'  those under these headings
#   all_sections_ran cluster            fails if the page has a block that did not run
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

blocks() { # PAGE [HEADING]
    awk -v heading="${2-}" '/^```/ { code = !code; shell = code && $0 == "```sh"; next }
        !code && sub(/^##+ /, "") { here = $0 } shell && (heading == "" || heading == here)' "$source_dir/sdk/manual/$1.md"
}

run_blocks() { # PAGE [HEADING]
    blocks "$@" | tee -a "$work/ran-$1" >"$work/lines"
    [ -s "$work/lines" ] || fail "$1.md has no commands under '${2-}'"
    page=$1.md
    set -E
    trap 'fail "$page: $BASH_COMMAND: $(tail -n 8 "$work/out")" 2>&3' ERR
    # shellcheck source=/dev/null # the page
    . "$work/lines" >"$work/out" 2>&1
    trap - ERR
    set +E
}

run_page() {
    run_blocks "$1"
}

run_sections() {
    local heading
    for heading in "${@:2}"; do run_blocks "$1" "$heading"; done
}

all_sections_ran() {
    [ "$(blocks "$1" | sort)" = "$(sort "$work/ran-$1")" ] || fail "$1.md has commands that this test does not run"
}

eventually() {
    local end=$((SECONDS + 100))
    until "$@" >"$work/last" 2>&1; do
        [ $SECONDS -lt $end ] || fail "does not become true: $*: $(cat "$work/last")"
        sleep 0.2
    done
}
