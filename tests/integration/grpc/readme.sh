#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Runs the commands in sdk/proto/README.md: gRPC with buf, Python, Node.js and Go.
#
#   readme.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"

server_start --set plugins.transport.grpc.listen=127.0.0.1:0
port=$(jq -r '.endpoints.grpc[0] | split(":") | last' "$data/endpoints.json")
sed -e "s/localhost:9300/localhost:$port/" -e "s|/tmp/|$work/|g" "$source_dir/sdk/proto/README.md" |
    awk -v to="$work/block" '/^```/ { n++; next } n % 2 { print > (to (n + 1) / 2) }'
[ -s "$work/block11" ] || fail "the README has blocks that this test does not know"

cd "$source_dir"
shown=([3]='"aGVsbG8="' [5]="b'hello from Python'" [7]='c hello from node' [11]='200 {"status":"closed"}')
if command -v protoc-gen-go-grpc >/dev/null && [ -e /usr/share/gocode/src/google.golang.org/grpc ]; then # half a gigabyte that nothing else here needs
    shown[9]='hello from Go <nil>'
else
    echo "without Go"
fi
skipped=0
for n in "${!shown[@]}"; do # 1 starts a server; the even ones download or create what the next one needs
    bash -e "$work/block$((n - 1))" >"$work/out" 2>&1 || {
        echo "skipped: $(head -n 1 "$work/block$((n - 1))"): $(tail -n 1 "$work/out")"
        skipped=77
        continue
    }
    bash -e "$work/block$n" >"$work/out" 2>&1 || fail "$(cat "$work/block$n" "$work/out")"
    grep -qF "${shown[n]}" "$work/out" || fail "$(cat "$work/block$n"): does not print ${shown[n]}"
done
server_stop
exit "$skipped"
