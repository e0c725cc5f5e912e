#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Runs the commands in sdk/manual/recipes.md.
#
#   recipes.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
export PATH=$build_dir/bin:$PATH HOME=$work
unset XDG_CONFIG_HOME KVS_CONTEXT KVS_TOKEN
cd "$work"

server_start # the cluster that receives the copy
copy=$server COPY=$url
trap 'kill -KILL $copy 2>/dev/null || true; cleanup' EXIT
export COPY
data=$work/here
server_start
export KVS_ENDPOINTS=$url URL=$url
awk -v to="$work/block" '/^```/ { n++; next } n % 2 { print > (to (n + 1) / 2) }' "$source_dir/sdk/manual/recipes.md"

# Every recipe that reads a whole table meets the items that the others leave.
cat >odd.sh <<'END'
odd_items() { # TABLE
    kvsctl items put "$1" touched v --ttl 1h && kvsctl items touch "$1" touched --ttl 2h
    kvsctl items put "$1" binary "$(printf '\377')"
    kvsctl items put "$1" "$(printf 'h\377')" v
    kvsctl items put "$1" expired v --ttl 10ms
}
END
printf '%s\n' '. odd.sh; odd_items flags' >>block4
sed -i 's/^worker & worker/. odd.sh; odd_items jobs; kvsctl items delete jobs expired; &/' block5
printf '%s\n' '. odd.sh; odd_items colors' 'kvsctl items put colors fox grey --partition-key arctic' >>block7
cat >colors.wanted <<'END'
{"fox": "blue", "touched": "v", "binary": {"base64": "/w=="},
 "{\"key\":\"fox\",\"partition_key\":\"arctic\"}": "grey", "{\"key_base64\":\"aP8=\"}": "v"}
END

# Changes of all kinds after the recipe that copies a table, some of them while the copying process is stopped.
tail -n 1 block8 >copy.start
sed -i 's|^kvsctl tables create carts|& --index n:number:/n|' block8
cat >>block8 <<'END'
carts() { kvsctl export carts "$@" | jq -cS 'del(.version)'; }
same() { [ "$(carts)" = "$(carts --endpoint "$COPY")" ] && [ "$(carts | jq -r '.key // .key_base64' | xargs)" = "$1" ]; }
await() { for _ in $(seq 400); do ! same "$1" || return; sleep 0.05; done; }
kvsctl items put carts ann '{"tea": 1}' --ttl 1h
kvsctl items put carts bob tea --partition-key x
await 'ann bob'
kill $!
wait $!
kvsctl items delete carts ann
kvsctl items put carts cleo "$(printf 'a\377b')"
kvsctl items put carts dan tea --ttl 10ms
kvsctl items put carts eve tea --ttl 1h
until curl -sSf "$URL/v1/tables/carts/batch" --json '[{"op": "put", "key": "eva", "value": "{\"n\": 1}", "ttl": "200ms"},
    {"op": "touch", "key": "eva", "ttl": "1h"}]' | jq -e '.[1].status == 204'; do :; done
sleep 0.2 # the deadline of its put has passed when the copy gets it
. copy.start
await 'bob cleo eva eve'
kvsctl items touch carts eve --ttl none
kvsctl items put carts fay tea --ttl 10ms
kvsctl items put carts gus tea
kvsctl items put carts "$(printf 'h\377')" tea
END

# The condition that must become true after the commands of each recipe.
shown=(
    [1]='grep -q ann out && [ -z "$(kvsctl items list sessions)" ]'
    [2]='[ "$(render() { :; }; page index)" = "the page index" ]'
    [3]='grep -q welcome out && ! allowed ann 1'
    [4]='[ "$(grep checkout flags.log | tail -n 1)" = "checkout is new" ] && grep -qx "expired is not set" flags.log &&
        [ "$(grep touched flags.log)" = "touched is v" ]'
    [5]='[ "$(sort jobs.log | grep -v ^h)" = "$(printf "%s is done\n" binary cat dog fox touched)" ] && [ -z "$(kvsctl items list jobs)" ]'
    [6]='[ "$(sort leader.log)" = "$(printf "%s leads\n" a b)" ]'
    [7]='[ "$(present | jq -S .)" = "$(jq -S . colors.wanted)" ]'
    [8]='same "bob cleo eva eve gus aP8="'
)
[ ! -e "block$((${#shown[@]} + 1))" ] || fail "there are more recipes than this test knows"
for n in "${!shown[@]}"; do
    {
        cat "block$n"
        printf 'for i in $(seq 400); do\n    ! %s || { trap "" TERM; kill 0; exit 0; }\n    sleep 0.05\ndone\nkill 0\n' \
            "${shown[n]}"
    } >"run$n"
    setsid --wait bash "run$n" >out 2>&1 || fail "block $n: $(cat "block$n" out) $(cat ./*.log 2>/dev/null)"
done
server_stop
server=$copy
server_stop
echo "ok: ${#shown[@]} recipes"
