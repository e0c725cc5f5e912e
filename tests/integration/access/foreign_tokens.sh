#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# A storage server without the metadata service asks the other servers for newer tokens. It ignores those of another
# cluster that has the same secret, and by now the address of one of them, or that of the metadata service.
#
#   foreign_tokens.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
KVS_NET=plain
# shellcheck source=tests/lib/cluster.sh
. "$source_dir/tests/lib/cluster.sh"
json=(-H 'Content-Type: application/json')

is() { # STATUS TOKEN NAME
    [ "$(curl -qs -o /dev/null -w '%{http_code}' -H "Authorization: Bearer $2" "$(node_url "$3")/v1/plugins")" = "$1" ]
}

create() { # NAME: prints a new token of that server's cluster
    node_get "$1" /v1/tokens "${json[@]}" -d '{"name": "shop", "role": "writer"}' | jq -er .token
}

version() { # NAME
    node_get "$1" /v1/metadata | jq -e .version
}

# The versions of the tokens are those of the metadata.
overtakes() {
    node_get standalone-1 /v1/tokens/shop -X PATCH "${json[@]}" -d "{\"rate\": $((1000 + RANDOM))}" -o /dev/null &&
        [ "$(version standalone-1)" -gt "$own_version" ]
}

questions() { # prints how often the server at the address of storage-2 was asked for its tokens
    node_get storage-2 /metrics | awk '/^kvs_requests_total.*"storage.tokens".*2xx/ { n = $NF } END { print n + 0 }'
}

# One question is open at a time, so a later one shows that an answer has been dealt with.
was_asked() { # COUNT
    [ "$(questions)" -ge "$1" ]
}

admin=$("$build_dir/bin/kvsd" token new --name root --role admin --file "$work/tokens" 2>/dev/null)
echo "header = \"Authorization: Bearer $admin\"" >"$work/.curlrc"
export CURL_HOME=$work
metadata_set=(--set "node.access.tokens_file=$work/tokens") storage_set=("${metadata_set[@]}")
cluster_nodes metadata-1 storage-1 storage-2 standalone-1
wait_for 30 "a token" create metadata-1 >"$work/own"
wait_for 30 "a token of the other cluster" create standalone-1 >"$work/foreign"
own=$(cat "$work/own") foreign=$(cat "$work/foreign") own_version=$(version metadata-1)
wait_for 30 "the token at storage-1" is 200 "$own" storage-1
wait_for 60 "newer tokens in the other cluster" overtakes

for name in metadata-1 storage-2 standalone-1; do
    node_kill "$name"
done
node_set[standalone-1]="--set plugins.transport.rest.listen=$(node_address storage-2):9201"
node_start standalone-1
wait_for 60 "the other cluster at the address of storage-2" is 200 "$foreign" storage-2
wait_for 60 "further questions for tokens" was_asked $(($(questions) + 2))
is 401 "$foreign" storage-1 || fail "storage-1 accepts a token of another cluster"
is 200 "$own" storage-1 || fail "storage-1 has forgotten the tokens of its cluster"

# It starts while the other cluster has the address of its metadata service, and goes on once its own is back. The
# control is a start with its own.
for first in metadata-1 standalone-1; do
    for name in "${!node_pid[@]}"; do
        node_kill "$name"
    done
    node_set[standalone-1]="--set plugins.transport.rest.listen=$(node_address metadata-1):9200"
    node_start "$first"
    node_start storage-1
    if [ "$first" = standalone-1 ]; then
        wait_for 60 "storage-1 to refuse the other cluster" node_explains storage-1 'belongs to cluster'
        node_kill standalone-1
        node_start metadata-1
    fi
    wait_ready storage-1
    is 401 "$foreign" storage-1 || fail "after a start with $first, storage-1 accepts a token of another cluster"
    is 200 "$own" storage-1 || fail "after a start with $first, storage-1 refuses a token of its cluster"
done
echo "foreign_tokens: those of another cluster are ignored"
