#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Transcripts of kvsctl with a real server, and with one that simulates a cluster of nine servers with problems; the
# commands in the README; the live screen.
#
#   transcripts.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
# shellcheck source=tests/lib/transcript.sh
. "$source_dir/tests/lib/transcript.sh"
export PATH=$build_dir/bin:$PATH HOME=$work
unset XDG_CONFIG_HOME KVS_CONTEXT KVS_TOKEN
TZ=noon$(($(date -u +%-H) - 12)) # items that expire in half an hour must expire today
export TZ
mock=''
trap '[ -z "$mock" ] || kill "$mock" 2>/dev/null; cleanup' EXIT

read -r GONE_1 GONE_2 < <(setpriv --pdeathsig KILL python3 "$source_dir/tests/lib/refusing.py")
export GONE_1 GONE_2 # no server is there
mkdir "$work/.config"
cat >"$work/.config/kvs.yaml" <<YAML
default: dev
contexts:
  dev: {endpoints: ["$GONE_1"]}
  north-1: {endpoints: ["$GONE_1", "$GONE_2"]}
YAML
head -c 48201 /dev/urandom >"$work/photo"
cd "$work"

server_start
export KVS_ENDPOINTS=$url
transcript "$source_dir/tests/integration/kvsctl/standalone.txt"

# The README, section "By hand", which continues in the next section.
sed -n '/^## By hand/,/^## Command line/ { s|http://127.0.0.1:9200|'"$url"'|; /^curl /p }' "$source_dir/README.md" >readme
[ "$(wc -l <readme)" = 4 ] || fail "the README has requests that this test does not know"
sed 's/^curl/curl --fail-with-body/' readme | bash -e >out 2>&1 || fail "README.md, section By hand: $(cat out)"
grep -q '"value":"hello"' out || fail "the README's first item is not in its last answer: $(cat out)"

# The README, section "Command line": every line of its first block.
awk '/^## / { on = /^## Command line/ } on && /^```/ { if (inside) exit; inside = 1; next }
    on && inside' "$source_dir/README.md" >readme
[ -s readme ] || fail "the README has no section 'Command line' with a block"
while IFS= read -r line; do
    [[ $line != 'kill $!'* ]] || continue # this server is still needed
    bash -c "${line/--seconds 10/--seconds 1}" >out 2>&1 </dev/null || fail "README: $line: $(cat out)"
done <readme
[ "$(kvsctl items get notes first)" = hello ] || fail "the README's first item is not there"

# A reader that stops, as with `| head`: kvsctl ends silently like other programs. A full disk is reported.
(
    trap '' PIPE
    while printf x 2>/dev/null; do :; done
    rc=0
    kvsctl tables 2>said || rc=$?
    echo "$rc" >ended
) | true
[ "$(cat ended said)" = 141 ] || fail "without a reader it exits with $(cat ended said)"
! kvsctl tables >/dev/full 2>said || fail "a failed write is not reported"
grep -q 'No space left' said || fail "a full disk is reported as: $(cat said)"

# Each kind of load performs operations, on a busy machine after a while, and leaves no table.
for how in '--workload a' '--workload d' '--workload e' '--workload f' '--batch 20' '--rate 200' \
    '--rate 200 --batch 20 --clients 2'; do
    for seconds in 1 5 25; do
        # shellcheck disable=SC2086 # words
        kvsctl bench $how --seconds $seconds --warm-up 0 --keys 200 -o json >out 2>&1 || fail "bench $how: $(cat out)"
        ! jq -e '.operations > 0 and .reads.count > 0 and .writes.count > 0' out >/dev/null || break
    done
    jq -e '.errors == 0 and .operations > 0 and .reads.count > 0 and .writes.count > 0' out >/dev/null ||
        fail "bench $how: $(cut -c1-600 out)"
done
jq -e '(.reads.histogram | map(.[1]) | add) == .reads.count' out >/dev/null || fail "bench: no histogram: $(cut -c1-600 out)"
kvsctl bench --seconds 1 --warm-up 0 --keys 200 -o json --histogram >out
jq -e '(.reads.histogram | map(.[1]) | add) == .reads.count' out >/dev/null || fail "bench --histogram: $(cut -c1-600 out)"
! kvsctl tables -o name | grep bench || fail "bench leaves its table"
# Without its own table, bench deletes none.
kvsctl settings change --table-count-max 1 >said
! kvsctl bench --seconds 1 >said 2>&1 || fail "bench creates more tables than allowed"
[ "$(grep -c '^kvsctl: ' said)" = 1 ] || fail "bench reports one problem twice: $(cat said)"

python3 "$source_dir/tests/integration/kvsctl/north.py" >north &
mock=$!
for _ in $(seq 200); do
    [ ! -s north ] || break
    sleep 0.05
done
KVS_ENDPOINTS=$(cat north)
# Waits until the list of servers is on the screen, then presses q.
(for _ in $(seq 100); do
    sleep 0.1
    ! grep -q 'storage-6' screen 2>/dev/null || break
done; printf q) | script -qefc 'stty rows 40 cols 80; kvsctl top' screen >/dev/null ||
    fail "top exits with $?"
for words in 'north-1: one partition refuses writes' 'LAST 5 MINUTES' '█ LEADS ░ FOLLOWS' 'q quit'; do
    grep -q "$words" screen || fail "top does not show '$words'"
done
transcript "$source_dir/tests/integration/kvsctl/north.txt"
server_stop
echo "transcripts: as expected"
