#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Start and stop with obstacles: the data directory, the address, the disk, the time limit.
#
#   directory.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"

# A second server must exit with status 1 and print why.
refused() { # TEXT [ARGUMENTS]
    local text=$1 rc=0
    shift
    asked="start: $text"
    timeout 30 "$build_dir/bin/kvsd" -c "$config" --set "node.data_dir=$data" \
        --set plugins.transport.rest.listen=127.0.0.1:0 "$@" 2>"$work/second" || rc=$?
    status=$rc
    steps=$((steps + 1))
    grep -qF -e "$text" "$work/second" || {
        sed 's/^/  > /' "$work/second" >&2
        fail "'$text' is not reported"
    }
    [ "$rc" = 1 ] || fail "expected exit status 1"
}

in_use() {
    server_start
    refused "in use by another kvsd, process $server"
    [ -s "$data/endpoints.json" ] || fail "the second kvsd took endpoints.json of the first"
    refused "address ${url#http://} is in use by another process" --set "node.data_dir=$work/other" \
        --set "plugins.transport.rest.listen=${url#http://}"
    [[ "$(tail -n 1 "$work/second")" = *"plugins.transport.rest.listen: address ${url#http://} "* ]] ||
        fail "the last line does not name address and setting: $(tail -n 1 "$work/second")"
    server_stop
}

# The maximum number of loops, with the addresses of a standalone server.
large_machine() {
    server_start --set node.threads=64 \
        --set 'plugins.transport.rest.listen=["127.0.0.1:0", "127.0.0.1:0/dashboard"]'
    server_stop
}

foreign() {
    refused "belongs to node 'standalone-1'" --set node.id=somebody-else
    cp "$data/format" "$work/format"
    echo 'kvs 99' >"$data/format"
    refused "install the version that wrote it or later"
    echo 'ext4' >"$data/format"
    refused "contains 'ext4': this is not a kvs data directory"
    cp "$work/format" "$data/format"
    touch "$work/file"
    refused "cannot open data directory '$work/file': Not a directory" --set "node.data_dir=$work/file"
    refused "cannot create data directory '$work/file/below': Not a directory. Set node.data_dir to another" \
        --set "node.data_dir=$work/file/below"
    server_start # none of this has affected it
    server_stop
}

# root can write everywhere unless it gives up that right, but must still be able to read this folder.
not_writable() {
    local rc=0 as=()
    [ "$(id -u)" != 0 ] || as=(setpriv --bounding-set=-dac_override --inh-caps=-dac_override)
    "${as[@]}" "$build_dir/bin/kvsd" --version >/dev/null 2>&1 || {
        echo "directory: root cannot give up its rights here: the directory that is not writable is not tried"
        return
    }
    mkdir -m 555 "$work/readonly"
    "${as[@]}" "$build_dir/bin/kvsd" -c "$config" --set "node.data_dir=$work/readonly" 2>"$work/second" || rc=$?
    [ "$rc" = 1 ] && grep -qi 'permission' "$work/second" ||
        fail "a directory that is not writable: exit $rc, $(tail -n 1 "$work/second")"
}

# The server is running, does not serve the partition, says why, and stops cleanly.
not_served() { # TEXT..
    local text
    server_start
    for text in "$@"; do
        grep 'event=recovery_failed partition=t/0' "$work/log" | grep -qF -e "$text" || fail "the log does not say '$text'"
    done
    request GET /v1/tables/t/items/k20
    expect 503
    request GET /v1/cluster
    expect_json 'any(.reasons[]; .subject == "t/0" and .code == "no_leader")' true
    server_stop
}

# While data is being read, here from a disk that hangs, the server is running and reports it.
recovering() {
    server_start
    create_table '{"name":"slow","partitions":1}'
    put slow k v
    server_stop
    mv "$data/manifest" "$work/manifest"
    mkfifo "$data/manifest"
    "$build_dir/bin/kvsd" -c "$config" --set "node.data_dir=$data" \
        --set plugins.transport.rest.listen=127.0.0.1:0 2>>"$work/log" &
    server=$!
    for _ in $(seq 600); do
        [ ! -s "$data/endpoints.json" ] || break
        sleep 0.05
    done
    url=$(jq -r '.endpoints.rest[0]' "$data/endpoints.json")
    for _ in $(seq 600); do
        request GET /readyz
        expect 503
        ! grep -q 'reading snapshots and journal' "$work/body" || break
        sleep 0.05
    done
    expect_json '.conditions[] | select(.name == "service.storage.data") | [.ok, .reason]' \
        '[false,"reading snapshots and journal"]'
    request GET /v1/tables/slow/items/k
    expect 503
    request GET /healthz
    expect 200
    server_kill
    mv "$work/manifest" "$data/manifest"
    server_start
    request GET /v1/tables/slow/items/k
    expect 200
    expect_body v
    server_stop
}

# Damaged data in the journal is never served: file and offset are reported.
damaged() {
    server_start
    create_table '{"name":"t","partitions":1}'
    local i
    for i in $(seq 20); do put t "k$i" "value $i"; done
    server_kill
    local segment
    segment=$(find "$data/journal" -name '*.seg' | sort | tail -n 1)
    cp -r "$data" "$work/saved"
    printf '\xff\xff\xff\xff' | dd of="$segment" bs=1 seek=1600 conv=notrunc status=none
    not_served "$(basename "$segment")" offset
    rm -rf "$data"
    cp -r "$work/saved" "$data"
    server_start
    request GET /v1/tables/t/items/k20
    expect 200
    expect_body 'value 20'
    server_stop
    rm -rf "$work/saved"
}

# SIGTERM: requests in progress are answered and the journal is clean; no acknowledged write is lost.
stop_under_load() {
    server_start
    local pids=() i k
    for i in 1 2 3 4; do
        (for k in $(seq 5000); do
            code=$(curl -s -o /dev/null -w '%{http_code}' -X PUT -d "v$k" "$url/v1/tables/t/items/load$i") || exit 0
            [ "$code" != 201 ] && [ "$code" != 204 ] || echo "$k" >"$work/acked.$i"
        done) &
        pids+=($!)
    done
    for i in 1 2 3 4; do
        for _ in $(seq 600); do
            [ ! -s "$work/acked.$i" ] || break
            sleep 0.05
        done
    done
    server_stop
    wait "${pids[@]}" || true
    server_start
    grep 'event=recovered' "$work/log" | tail -n 1 | grep -q 'clean=true' ||
        fail "after a clean shutdown the journal is not clean"
    for i in 1 2 3 4; do
        request GET "/v1/tables/t/items/load$i"
        expect 200
        k=$(sed 's/^v//' "$work/body")
        [ "$k" -ge "$(cat "$work/acked.$i")" ] ||
            fail "write $(cat "$work/acked.$i") of load$i was acknowledged, there is $k"
    done
    server_stop
}

server_start
server_stop
in_use
large_machine
foreign
not_writable
recovering
damaged
stop_under_load
echo "directory: as expected"
