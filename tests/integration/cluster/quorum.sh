#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Three metadata servers with etc/metadata.yaml: they find each other, one is killed, and the others continue. It
# returns at another address, which is not in the settings of the others, and has all data.
#
#   quorum.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
work=$(mktemp -d)
# Own addresses, so that several scripts can run at the same time.
net=127.$((200 + $$ / 65536 % 50)).$(($$ / 256 % 256)).$(($$ % 256))
port=("" 9310 9320 9330)
declare -A pid url

cleanup() {
    local i
    for i in "${!pid[@]}"; do kill -KILL "${pid[$i]}" 2>/dev/null || true; done
    rm -rf "$work"
}
trap cleanup EXIT

fail() {
    local i
    echo "quorum: $*" >&2
    for i in 1 2 3; do
        [ ! -s "$work/log$i" ] || tail -n 15 "$work/log$i" | sed "s/^/  metadata-$i: /" >&2
    done
    exit 1
}

start() { # NUMBER
    local members="[metadata-1@$net:${port[1]}, metadata-2@$net:${port[2]}, metadata-3@$net:${port[3]}]"
    rm -f "$work/data$1/endpoints.json"
    "$build_dir/bin/kvsd" -c "$source_dir/etc/metadata.yaml" \
        --set "node.id=metadata-$1" --set "node.data_dir=$work/data$1" \
        --set plugins.transport.rest.listen=127.0.0.1:0 \
        --set "plugins.consensus.raft.listen=$net:${port[$1]}" \
        --set "plugins.consensus.raft.members=$members" 2>>"$work/log$1" &
    pid[$1]=$!
}

await() { # WHAT COMMAND..: repeats the command until it succeeds
    local what=$1
    shift
    for _ in $(seq 600); do
        ! "$@" || return 0
        sleep 0.1
    done
    fail "$what"
}

is_ready() { # NUMBER
    [ -s "$work/data$1/endpoints.json" ] || return 1
    url[$1]=$(jq -r '.endpoints.rest[0]' "$work/data$1/endpoints.json")
    curl -sf -o /dev/null --max-time 5 "${url[$1]}/readyz"
}

leads() { # NUMBER: as reported by that server
    [ "$(curl -s --max-time 5 "${url[$1]}/v1/quorum" | jq -r .state)" = leader ]
}

find_leader() {
    for leader in "${!pid[@]}"; do
        ! leads "$leader" || return 0
    done
    return 1
}

leader_hears_all() {
    find_leader && curl -s --max-time 5 "${url[$leader]}/v1/quorum" |
        jq -e '[.members[] | select(.online and .match_index > 0)] | length == 3' >/dev/null
}

set_timeout() { # DURATION: as a cluster setting, on the leader
    find_leader || return 1
    curl -sf -o /dev/null --max-time 20 -X PATCH -H 'Content-Type: application/json' \
        -d "{\"session_timeout\": \"$1\"}" "${url[$leader]}/v1/configuration"
}

timeout_is() { # NUMBER DURATION: as known to that server
    curl -s --max-time 5 "${url[$1]}/v1/configuration" >"$work/settings"
    grep -q "\"$2\"" "$work/settings"
}

is_upgraded() { # NUMBER
    [ "$(curl -s --max-time 5 "${url[$1]}/v1/cluster" | jq -c .feature_level_held_by)" = '[]' ]
}

takes_snapshot() { # NUMBER
    curl -sf -o /dev/null --max-time 20 -X POST "${url[$1]}/v1/quorum/snapshot"
}

for i in 1 2 3; do start $i; done
for i in 1 2 3; do await "metadata-$i is not ready" is_ready $i; done
await 'the leader does not hear from all' leader_hears_all
curl -s "${url[$((leader % 3 + 1))]}/v1/quorum" >"$work/quorum"
[ "$(jq -c '[.members[].online] | sort' "$work/quorum")" = '[null,null,true]' ] ||
    fail "a follower reports the state of the others: $(cat "$work/quorum")"

await 'the leader takes no change' set_timeout 7s
for i in 1 2 3; do await "metadata-$i does not see the change" timeout_is "$i" 7s; done
await 'the feature level does not rise' is_upgraded "$leader"
for i in 1 2 3; do takes_snapshot "$i" || fail "metadata-$i takes no snapshot in an idle cluster"; done

killed=$leader
kill -KILL "${pid[$killed]}"
wait "${pid[$killed]}" 2>/dev/null || true
unset "pid[$killed]"
await 'no new leader' find_leader
for i in "${!pid[@]}"; do await "metadata-$i is not ready again" is_ready "$i"; done

await 'the new leader takes no change' set_timeout 9s
port[killed]=9340
start "$killed"
await "metadata-$killed is not ready" is_ready "$killed"
await "metadata-$killed does not see what it missed" timeout_is "$killed" 9s
for i in "${!pid[@]}"; do
    kill -TERM "${pid[$i]}"
    wait "${pid[$i]}" || fail "metadata-$i did not stop cleanly"
    unset "pid[$i]"
done
echo "quorum: as expected"
