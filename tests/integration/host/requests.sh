#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The life of a request in a real server: it stays valid after it was completed, which a sanitizer checks, and its
# wait ends with the time, its client or the server, on its own event loop and on another.
#
#   requests.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
config=$work/odd.yaml
clients=()
trap 'kill "${clients[@]}" 2>/dev/null || true; cleanup' EXIT

cat >"$config" <<YAML
node: {id: odd-1, data_dir: $data, threads: 2, plugin_dir: [$build_dir/tests/odd]}
plugins: {transport: {rest: {}}, service: {odd: {}}}
YAML

await() { # TEXT
    for _ in $(seq 1200); do
        ! grep -qF -e "$1" "$work/log" || return 0
        sleep 0.05
    done
    fail "no '$1' in the log"
}

post() { # WHAT BODY
    [ "$(curl -s -o /dev/null -w '%{http_code}' --max-time 120 -d "$2" "$url/v1/odd/$1")" = 204 ] || fail "no answer to $1"
}

# Starts a request that waits for hours, each for another time; $! is its client. If that is killed, its
# connection is reset, so the server cannot take it for one that has only finished sending.
hold() { # WHAT
    local ms=$((10000000 + ${#clients[@]}))
    python3 -c 'import http.client, socket, struct, sys
c = http.client.HTTPConnection(sys.argv[1])
c.connect()
c.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
c.request("POST", sys.argv[2], sys.argv[3])
sys.exit(c.getresponse().status != 204)' "${url#*//}" "/v1/odd/$1" "$ms" &
    clients+=($!)
    await "event=odd_suspended ms=$ms"
}

server_start
for what in late late-timer late-away; do
    post $what x
    await "event=odd_used what=$what status=204"
done
for what in wait wait-away; do
    post $what 10
    await "what=$what why=time"
    hold $what
    kill $!
    await "what=$what why=canceled"
done
hold wait
hold wait-away
kill -TERM "$server"
server_wait 60 || fail "kvsd ended with $?"
for client in "${clients[@]: -2}"; do
    wait "$client" || fail "a waiting request got no answer when the server stopped"
done
await 'what=wait why=stopping'
await 'what=wait-away why=stopping'
