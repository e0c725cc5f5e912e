#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The disk is full: writes are refused with 507, while deletes and reads still work. When there is space again,
# writes work without a restart. No acknowledged write is lost.
#
#   full_disk.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"

mkdir "$data"
if ! mount -t tmpfs -o size=64m kvs-test "$data" 2>"$work/why"; then
    echo "skipped: no small disk can be mounted here: $(cat "$work/why")"
    exit 77
fi
trap '[ -z "$server" ] || server_kill; umount "$data"; cleanup' EXIT
head -c 60000 /dev/urandom >"$work/large"

start() {
    server_start --set plugins.persistence.wal.segment_size=1MiB \
        --set plugins.persistence.wal.snapshot_interval=1s
}

fill() {
    dd if=/dev/zero of="$data/ballast" bs=64k 2>/dev/null || true
}

# Writes items until one is refused; "$acked" contains the acknowledged ones.
put_until_full() { # PREFIX
    local i
    for i in $(seq 100); do
        request PUT "/v1/tables/t/items/$1$i" --data-binary "@$work/large"
        [ "$status" = 201 ] || break
        acked="$acked $1$i"
    done
    expect_code 507 no_space
    expect_json '[.outcome,.retryable]' '["not_applied",true]'
}

# The codes of the reasons in the cluster's health.
until_health() { # [CODE]
    local end=$((SECONDS + 20))
    until request GET /v1/cluster && [ "$(jq -r '[.reasons[].code] | join(" ")' "$work/body")" = "${1:-}" ]; do
        [ $SECONDS -lt $end ] || fail "the cluster's health is not '${1:-}': $(cat "$work/body")"
        sleep 0.1
    done
}

check_acked() {
    local key
    for key in $acked; do
        request GET "/v1/tables/t/items/$key"
        expect 200
        cmp -s "$work/body" "$work/large" || fail "$key is not what was put"
    done
}

start
create_table '{"name":"t","partitions":4,"compression":"none"}'
for i in $(seq 300); do
    printf '{"op":"put","key":"small%s","value":"v"}\n' "$i"
done >"$work/operations"
request POST /v1/tables/t/batch -H 'Content-Type: application/x-ndjson' --data-binary "@$work/operations"
expect 200
acked=''
full=0
for round in a b; do
    request PUT "/v1/tables/t/items/${round}0" --data-binary "@$work/large"
    expect 201
    acked="$acked ${round}0"
    fill
    put_until_full "$round"
    request GET "/v1/tables/t/items/${round}0"
    expect 200
    request GET '/v1/tables/t/items?limit=10&values=false'
    expect_json '.items | length' 10
    # Further puts fail. A delete works, both alone and with a put in one batch.
    for i in $(seq 20); do
        request PUT /v1/tables/t/items/refused --data-binary "@$work/large"
        expect_code 507 no_space
        key=$i
        [ "$round" = a ] || key=$((100 + i))
        request DELETE "/v1/tables/t/items/small$key"
        expect 204
    done
    # The partition remembers a refusal for a fifth of a second, so both requests are sent immediately over one
    # connection. The put is too large for any space that may be left.
    printf '[{"op":"put","key":"refused","partition_key":"small%s","value":"%060000d"},
        {"op":"delete","key":"small%s"}]' $((key + 1)) 0 $((key + 1)) >"$work/batch"
    for _ in $(seq 20); do
        curl -s -o /dev/null -X PUT --data-binary "@$work/large" \
            "$url/v1/tables/t/items/refused?partition_key=small$((key + 1))" --next \
            -s -o "$work/body" -H 'Content-Type: application/json' --data-binary "@$work/batch" \
            "$url/v1/tables/t/batch"
        ! jq -e '[.[].status] == [507,204]' "$work/body" >/dev/null || break
    done
    expect_json '[.[].status]' '[507,204]'
    request GET /v1/tables/t/items/refused
    expect_code 404 not_found
    check_acked
    until_health disk_full
    # Snapshots fail, too, and the previous ones remain valid.
    end=$((SECONDS + 20))
    until grep -q 'event=snapshot_failed' "$work/log"; do
        [ $SECONDS -lt $end ] || fail "no snapshot was tried"
        sleep 0.1
    done
    full=$((full + 1))
    [ "$(grep -c 'event=journal_full' "$work/log")" = $full ] ||
        fail "the full disk is not reported exactly once each time"
    if [ "$round" = b ]; then # a start without space for a segment serves the existing data
        server_kill
        truncate -s -256K "$data/ballast" # space for endpoints.json
        start
        check_acked
        request PUT /v1/tables/t/items/refused --data-binary "@$work/large"
        expect_code 507 no_space
        request GET /v1/tables/t/items/small101
        expect_code 404 not_found
    fi
    rm "$data/ballast"
    end=$((SECONDS + 20))
    until put t "room-$round" v && [ "$status" = 201 ]; do
        expect_code 507 no_space
        [ $SECONDS -lt $end ] || fail "there is space, but writes are still refused"
        sleep 0.1
    done
    request GET /readyz
    expect 200
    sed 's/small/more/' "$work/operations" >"$work/more" # writes to every partition
    request POST /v1/tables/t/batch -H 'Content-Type: application/x-ndjson' --data-binary "@$work/more"
    expect 200
    until_health
done
grep -q 'event=journal_has_room' "$work/log" || fail "the end of the problem is not reported"
server_kill
start
check_acked
request GET /v1/tables/t/items/room-a
expect 200
for i in 1 20 21 101 120 121; do
    request GET "/v1/tables/t/items/small$i"
    expect_code 404 not_found
done
request GET /v1/tables/t/items/small299
expect 200
server_stop
echo "full_disk: $steps requests as expected"
