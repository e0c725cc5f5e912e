# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2154
#
# Commands that use the processor time that the tests leave over. Their files are in the folder $notes.

declare -A beside_pid=()

# beside NAME COMMAND..: starts it with the lowest priority. Its output is shown at once if it fails.
beside() {
    local name=$1
    shift
    set -m # a process group of its own
    (KVS_STAGES=$notes/$name.stages nice -n 19 "$@" >"$notes/$name.log" 2>&1 || {
        cat "$notes/$name.log" >&2
        touch "$notes/failed"
        die "'$*' failed"
    }) </dev/null &
    set +m
    beside_pid[$name]=$!
}

# beside_wait NAME: fails if this or any other command has failed. Root can give it the normal priority again.
beside_wait() {
    local began=$SECONDS
    if [ ! -e "$notes/failed" ]; then
        renice -n 0 -g "${beside_pid[$1]}" >/dev/null 2>&1 || true
        say "waiting for $1"
        wait "${beside_pid[$1]}" || touch "$notes/failed"
        unset "beside_pid[$1]"
    fi
    [ ! -e "$notes/failed" ] || die "a check beside the tests failed: $(grep -hE 'error:|packaging/dev:' "$notes"/*.log)"
    sed 's/$/, beside the tests/' "$notes/$1.stages" >>"$KVS_STAGES"
    printf '%7d s %9s  %s\n' $((SECONDS - began)) '' "waiting for $1" >>"$KVS_STAGES"
}

beside_stop() {
    local pid
    for pid in "${beside_pid[@]}"; do
        kill -- "-$pid" 2>/dev/null || true
    done
}
