#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# A config server with one event loop: responses, compared with libmicrohttpd alone that sends as many bytes; the
# time of a refresh of 10,000 documents in addition to `git fetch`; the memory of 10,000 waiting clients.
set -euo pipefail
# shellcheck source=tests/bench/bench_lib.sh
. "$(dirname "$0")/bench_lib.sh"
export GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1
repo=$work/repo
target=/v1/config/shop/prod

commit() { # MESSAGE
    git -C "$repo" add --all
    git -C "$repo" -c user.name=bench -c user.email=bench@localhost -c gc.auto=0 commit --quiet --message "$1"
}

start_bare() { # BYTES: sets bare_port
    rm -f "$work/bare.port"
    "$BUILD/tests/mhd_bare" "$1" >"$work/bare.port" &
    pids+=("$!")
    wait_for 5 "$!" "$work/bare.port" test -s "$work/bare.port"
    bare_port=$(cat "$work/bare.port")
}

ms_of() { # COMMAND..: prints its duration
    local begin=$EPOCHREALTIME
    "$@" >/dev/null
    awk -v a="$begin" -v b="$EPOCHREALTIME" 'BEGIN { printf "%.1f\n", (b - a) * 1000 }'
}

answers() {
    local etag size known_port
    etag=$(curl -sf -D - -o "$work/body" "$url$target" | sed -n 's/^ETag: \(.*\)\r$/\1/p')
    size=$(stat -c %s "$work/body")
    start_bare 0
    known_port=$bare_port
    start_bare "$size"
    for _ in $(seq "$RUNS"); do
        run_load cached -p "$port" -o get -u "$target" -k 1 -c 64
        run_load bare -p "$bare_port" -o get -u "$target" -k 1 -c 64
        run_load known -p "$port" -o get -u "$target" -k 1 -c 64 -H "If-None-Match: $etag"
        run_load bare-empty -p "$known_port" -o get -u "$target" -k 1 -c 64 -H "If-None-Match: $etag"
    done
    row "configuration, $size bytes, 64 connections, compared with libmicrohttpd alone" "$(of cached 1)/s" \
        "$(of bare 1)/s" "$(over cached bare 1)"
    row "configuration the client has (304), compared with libmicrohttpd alone" "$(of known 1)/s" \
        "$(of bare-empty 1)/s" "$(over known bare-empty 1)"
}

refreshes() {
    git clone --quiet --mirror "$repo" "$work/mirror"
    for i in $(seq $((RUNS * 3))); do
        echo "n: $i" >"$repo/a$i.yaml"
        commit "change $i"
        ms_of git -C "$work/mirror" fetch --quiet --prune >>"$work/fetch"
        ms_of curl -sf -X POST "$url/v1/config/refresh" >>"$work/refresh"
    done
    [ "$(curl -sf "$url/v1/config" | jq -r .version)" = "$(git -C "$repo" rev-parse HEAD)" ] ||
        fail "the newest commit is not served"
    row "refresh of 10,000 documents, one changed, compared with git fetch" "$(median <"$work/refresh") ms" \
        "$(median <"$work/fetch") ms" ""
}

# wait_together COUNT: this number of clients waits for another version; prints the memory of the server in KiB
wait_together() {
    python3 - "$port" "$pid" "$1" "$target?wait=5m&after=$(git -C "$repo" rev-parse HEAD)" <<'END'
import re, socket, sys, urllib.request
port, pid, count, target = sys.argv[1:]
clients = []
for _ in range(int(count)):
    clients.append(socket.create_connection(('127.0.0.1', int(port))))
    clients[-1].sendall(f'GET {target} HTTP/1.1\r\nHost: localhost\r\n\r\n'.encode())
under_way = 0
while under_way < int(count):
    metrics = urllib.request.urlopen(f'http://127.0.0.1:{port}/metrics').read().decode()
    under_way = int(float(re.search(r'^kvs_rest_connections (\S+)', metrics, re.M)[1]))
print(re.search(r'VmRSS:\s+(\d+)', open(f'/proc/{pid}/status').read())[1])
END
}

waiting() {
    local one all
    one=$(wait_together 1)
    all=$(wait_together 10000)
    row "memory of 10,000 clients that wait for another version" "$(((all - one) / 1024)) MiB" "" ""
}

git init --quiet --initial-branch main "$repo"
cp etc/sample/*.yaml "$repo"
for i in $(seq 9997); do
    echo "n: 0" >"$repo/a$i.yaml"
done
commit first
mkdir "$work/config"
"$BUILD/bin/kvsd" -c etc/config.yaml --set "node.data_dir=$work/config" \
    --set plugins.transport.rest.listen=127.0.0.1:0 --set "plugins.service.config.repository=$repo" \
    --set plugins.transport.rest.connections_max=20000 --set plugins.service.config.interval=1h \
    2>"$work/config.log" &
pid=$!
pids+=("$pid")
wait_for 60 "$pid" "$work/config.log" test -s "$work/config/endpoints.json"
url=$(jq -er '.endpoints.rest[0]' "$work/config/endpoints.json")
port=${url##*:}
wait_for 60 "$pid" "$work/config.log" curl -sf "$url/readyz"
answers
refreshes
waiting
