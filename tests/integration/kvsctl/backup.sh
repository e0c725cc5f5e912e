#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# kvsctl backup and restore: a backup contains the items of one moment while writes continue, is restored unchanged,
# and is refused when anything is missing or damaged. An interrupted backup never looks complete, and nothing is
# overwritten.
#
#   backup.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
export PATH=$build_dir/bin:$PATH HOME=$work
unset XDG_CONFIG_HOME KVS_CONTEXT KVS_TOKEN
writer=''
trap '[ -z "$writer" ] || kill "$writer" 2>/dev/null; cleanup' EXIT
cd "$work"

patient=(--timeout 2m) # large values take long on a busy machine

await() { # COMMAND ..
    local until=$((SECONDS + 60))
    until "$@"; do
        [ $SECONDS -lt $until ] || fail "timeout while waiting for: $*"
        sleep 0.05
    done
}

ctl() { # EXIT_CODE ARGUMENTS: the output is in `said`
    local want=$1 rc=0
    shift
    [ "$want" != 0 ] || set -- "$@" "${patient[@]}"
    kvsctl "$@" >said 2>&1 </dev/null || rc=$?
    [ "$rc" = "$want" ] || fail "kvsctl $*: exited with $rc, not $want: $(cat said)"
}

says() { grep -qF -- "$1" said || fail "it does not print '$1' but: $(cat said)"; }

items() { # TABLE: the items as listed, without the members that a new write changes
    kvsctl export "$1" "${patient[@]}" 2>/dev/null | LC_ALL=C sed 's/"version":"[0-9-]*"//'
}

server_start --set plugins.service.metadata.session_timeout=10m
export KVS_ENDPOINTS=$url
create_table '{"name": "orders", "partitions": 4, "ttl": "24h", "max_value_bytes": 16000000,
    "indexes": [{"name": "n", "type": "number", "path": "/n"}, {"name": "tag", "type": "string"}]}'
create_table '{"name": "points", "partitions": 2, "index": "hash"}'
seq 20000 | jq -c '{key: "k\(.)", value: {n: .}, indexes: {tag: ["t\(. % 5)"]}}' >many
ctl 0 import orders <many || true
kvsctl import orders "${patient[@]}" <many >/dev/null || fail "the items cannot be written"
for i in $(seq 50); do put points "p$i" "$i"; done
request PUT '/v1/tables/orders/items/%00%22,%22version%22:%221?partition_key=%FF&ttl=none' --data-binary $'\x00\xff' \
    -H 'KVS-Index: tag=%FF%00' -H 'KVS-Index: tag=a%00b' -H 'Content-Type: a/b'
expect 201
head -c 14000000 /dev/urandom >large # too large for a batch as JSON
request PUT '/v1/tables/orders/items/large' --data-binary @large -H 'KVS-Index: tag=a%00b' -H 'KVS-Index: tag=%FF'
expect 201
head -c 2000000 /dev/zero >zeros # text for JSON, where each byte takes six
request PUT '/v1/tables/orders/items/zeros%00' --data-binary @zeros
expect 201

# ---- the items of one moment, while writes continue --------------------------------------------------
python3 "$source_dir/tests/integration/kvsctl/pairs.py" "$url" orders >pairs 2>&1 &
writer=$!
await test -s pairs
for i in 1 2 3 4 5; do
    ctl 0 backup "busy$i" orders
    grep -F -- '-pair"' "busy$i/orders.ndjson" | jq -r .value | sort | uniq -c >seen
    [ "$(awk '{ print $1 }' seen)" = 20 ] || fail "the items of one write are from several moments: $(cat seen)"
done
kill -0 "$writer" || fail "the writer exited: $(cat pairs)"
kill -USR1 "$writer"
wait "$writer" || fail "the writer failed: $(cat pairs)"
writer=''

# ---- a cancelled backup does not block the next one --------------------------------------------------
for i in 1 2 3; do
    request POST '/v1/tables/orders/backup?partition=0'
    expect 201
    request DELETE "/v1/tables/orders/backup?partition=0&cursor=$(jq -r .cursor "$work/body")"
    expect 204
done

# ---- backup and restore ------------------------------------------------------------------------------
ctl 0 backup all
[ "$(jq -r '.tables | map(.name) | join(" ")' all/manifest.json)" = 'orders points' ] || fail "not all tables"
ctl 0 restore all orders=orders-2 points=points-2
items orders >before
items orders-2 >after
[ "$(wc -l <before)" = 20023 ] || fail "$(wc -l <before) items were there"
cmp before after >/dev/null || fail "the restored table differs from orders"
for i in 1 25 50; do
    request GET "/v1/tables/points-2/items/p$i"
    expect_body "$i"
done
request GET /v1/tables/orders-2
expect_json '[.ttl, .partitions, (.indexes | map(.name))]' '["1d",4,["n","tag"]]'

# The single file that the API returns is a backup, too.
curl -sS --fail -X POST "$url/v1/tables/orders/backup" -o single
ctl 0 restore single orders=orders-3
items orders-3 | cmp - before >/dev/null || fail "the table from a single file differs from orders"
head -n -1 single >short
ctl 1 restore short orders=new
says 'short is incomplete'
sed '2s/"version":"/&1/' single >changed
ctl 1 restore changed orders=new
says 'changed is damaged'
ctl 1 restore many orders=new
says 'many is not a backup'

# Limits may have been lowered below what a table has. With every byte escaped, this value exceeds 64 MiB.
create_table '{"name": "lowered", "partitions": 1, "max_value_bytes": 16777216}'
head -c 11500000 /dev/zero >zeros
request PUT /v1/tables/lowered/items/zeros --data-binary @zeros
put lowered small x
ctl 0 tables change lowered --max-items 1 --max-value-bytes 10
ctl 0 backup low lowered
ctl 0 restore low lowered=lowered-2
request GET /v1/tables/lowered-2
expect_json '[.max_items, .max_value_bytes]' '[1,10]'
for table in lowered lowered-2; do ctl 0 tables delete $table --confirm $table; done

# An export contains the same as a backup. Index entries are kept, or their item is refused.
head -c 3 /dev/zero | kvsctl items put orders coded-zeros -q >said
[ "$(kvsctl items get orders coded-zeros -o json | jq -r '.value | length')" = 3 ] || fail "an item with \\0 is not shown"
request PUT /v1/tables/orders/items/coded%00 --data-binary x -H 'KVS-Index: tag=%FFz'
expect 201
{
    kvsctl export orders --prefix coded
    echo '{"key": "one", "value": "x", "indexes": {"tag": "t"}}'
} >lines
create_table '{"name": "again", "indexes": [{"name": "tag", "type": "string"}]}'
kvsctl import again <lines >said 2>&1 || fail "an export is not accepted: $(cat said)"
kvsctl export again --prefix coded | jq -es 'length == 2 and .[0].indexes.tag == [{"base64": "/3o="}]' >/dev/null ||
    fail "an entry that is not text was changed: $(kvsctl export again --prefix coded)"
kvsctl export again --prefix one | jq -e '.indexes.tag == ["t"]' >/dev/null || fail "a single entry is lost"
echo '{"key": "a", "value": "x", "indexes": {"tag": [true]}}
{"key": "b", "value": "x", "expires_at": "tomorrow"}
{"key": "c", "value": "x", "ttl": "1h"}' >lines
! kvsctl import again <lines >said 2>&1 || fail "index entries that cannot be kept are accepted"
says "line 1: an entry of its 'indexes'"
says "line 2: its 'expires_at'"
says "line 3: 'ttl' is not supported here"

# ---- nothing is overwritten ------------------------------------------------------------------------
ctl 2 backup all
says 'choose a new folder'
ctl 1 restore all orders
says 'Restore into a new table, or replace it'
create_table '{"name": "bare"}'
ctl 1 restore all orders=bare
says 'its indexes differ from those in the backup'
ctl 2 restore all orders=x points=x
ctl 3 restore all order=x
says "Did you mean 'orders'?"
ctl 1 restore all points=more --replication-factor 5
says 'restore all points=more --replication-factor 1'
ctl 0 restore all points=bare
ctl 0 restore all points=dry --dry-run
request GET /v1/tables/dry
expect_code 404 table_not_found

# ---- damage ----------------------------------------------------------------------------------------
damaged() { # WORDS: the backup in `bad` is refused with these words, and nothing is written
    ctl "${2:-1}" restore bad orders=new points=new-2
    says "$1"
    request GET /v1/tables/new
    expect_code 404 table_not_found
    rm -rf bad
    cp -r all bad
}
cp -r all bad
printf X | dd of=bad/orders.ndjson bs=1 seek=100000 conv=notrunc 2>dd.log || fail "dd"
damaged 'its checksum does not match the manifest'
truncate -s -1 bad/points.ndjson
damaged 'is damaged: it has'
rm bad/points.ndjson
damaged 'No such file'
sed -i 's/"partitions": 4/"partitions": 5/' bad/manifest.json
damaged 'its checksum does not match'
sed -i 's/kvs-backup-1/kvs-backup-3/' bad/manifest.json
damaged 'a newer kvsctl may have written it'
truncate -s 100 bad/manifest.json
damaged 'cannot be read'
rm bad/manifest.json
damaged 'is not a complete backup'

# ---- an interrupted backup ---------------------------------------------------------------------------
request POST '/v1/tables/orders/backup?partition=0' # another backup, for which ours has to wait
expect 201
other=$(jq -r .cursor "$work/body")
kvsctl backup half >said 2>&1 &
half=$!
await test -e half/orders.ndjson
kill -TERM "$half"
wait "$half" && fail "an interrupted backup exits with 0"
says 'was removed'
[ ! -e half ] || fail "an interrupted backup leaves $(ls half)"

# ---- more tables than a process can open files by default --------------------------------------------
for i in $(seq 40); do create_table "{\"name\": \"t$i\", \"partitions\": 1}"; done
(ulimit -Sn 40 && ctl 0 backup everything) &
writer=$!
await test -e everything/orders.ndjson
sleep 2 # it waits for the other backup, and then has to begin again to get one moment
request DELETE "/v1/tables/orders/backup?partition=0&cursor=$other"
wait "$writer" || fail "40 tables cannot be backed up: $(cat said)"
writer=''
server_stop

# ---- a malicious server ------------------------------------------------------------------------------
mkdir -p deep/er
for table in '../../outside 1' 'notes 461168601842738790' 'notes 1 no-cursor'; do
    # shellcheck disable=SC2086 # words
    python3 "$source_dir/tests/integration/kvsctl/stranger.py" $table >port &
    writer=$!
    await test -s port
    KVS_ENDPOINTS=http://127.0.0.1:$(cat port) ctl 1 backup deep/er/there
    says 'Is it a kvs server?'
    [ ! -e deep/outside.ndjson ] || fail "a server chose where a file is written"
    kill "$writer"
    writer=''
    : >port
done
echo "backup: as expected"
