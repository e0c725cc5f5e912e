#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Requests that a cluster refuses with a clear error, while everything else continues to work: nodes of another
# cluster, a second process with the id of a node, peers and data of another version, tables and removals that would
# lose data.
#
#   bad_input.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/cluster.sh
. "$source_dir/tests/lib/cluster.sh"
KVS_NET=plain

logs() { # NAME TEXT
    grep -qF -- "$2" "$work/$1/log"
}

never_ready() { # NAME TEXT: the server reports it and serves no requests
    wait_for 20 "$1 to say '$2'" logs "$1" "$2"
    ! node_get "$1" /readyz >/dev/null 2>&1 || fail "$1 is ready"
}

problem() { # STATUS CODE TEXT NAME METHOD PATH [BODY]
    local out
    out=$(curl -s -m 20 -w '\n%{http_code}' -X "$5" "$(node_url "$4")$6" \
        -H 'Content-Type: application/json' ${7:+--data "$7"})
    [ "${out##*$'\n'}" = "$1" ] && [[ $out == *"\"code\":\"$2\""* ]] && [[ $out == *"$3"* ]] ||
        fail "$5 $6: expected $1 $2 '$3', got: $out"
}

# A single peer call: u8 version, u8 flags, varint arguments, varint length of the type; body.
peer_call() { # NAME METHOD BYTES (printf)
    # shellcheck disable=SC2059
    printf "$3" | curl -s -m 20 -X POST "$(node_url "$1")/v1/peer/$2" \
        -H "Authorization: Peer $(<"$work/secret")" \
        -H 'Content-Type: application/vnd.kvs.peer' --data-binary @-
}

says_text() { # TEXT COMMAND ..
    local out
    out=$("${@:2}")
    [[ $out == *"$1"* ]] || fail "${*:2}: no '$1' in: $out"
}

peers() {
    says_text '"code":"peer_version"' peer_call storage-1 replica.fetch '\x02\x00\x00\x00'
    says_text 'this server uses version 1' peer_call storage-1 replica.fetch '\x02\x00\x00\x00'
    says_text 'not a peer call' peer_call storage-1 replica.fetch '\x01\x00\xff'
    # Bodies in that envelope: a fetch of version 2, one of cluster "x", and an invalid one.
    says_text '"code":"peer_version"' peer_call storage-1 replica.fetch \
        '\x01\x00\x00\x00\x02\x01\x01\x00\x00\x00\x00\x00________________x_'
    says_text '"code":"foreign_cluster"' peer_call storage-1 replica.fetch \
        '\x01\x00\x00\x00\x01\x01\x01\x00\x00\x00\x00\x00________________x_'
    says_text '"code":"malformed"' peer_call storage-1 replica.fetch \
        '\x01\x00\x00\x00\x01\x01\x01\x00\xff\xff\x00\x00________________x_'
    says_text '"code":"foreign_cluster"' peer_call storage-1 replica.snapshot \
        '\x01\x00\x00\x00\x01\x01\x01\x00\x00\x00\x00\x00________________x_'
}

tables() {
    local path=/v1/tables
    problem 409 not_enough_nodes 'needs more replicas than there are active storage servers (3)' \
        metadata-1 POST $path '{"name":"a","replication_factor":4}'
    problem 400 invalid_body "'min_in_sync_replicas' (3) must not be above 'replication_factor' (2)" \
        metadata-1 POST $path '{"name":"a","replication_factor":2,"min_in_sync_replicas":3}'
    problem 400 invalid_body "'min_in_sync_replicas' (4) must not be above 'replication_factor' (3)" \
        metadata-1 PATCH $path/t '{"min_in_sync_replicas":4}'
}

in_sync() { # COUNT
    wait_for 40 "$1 replicas in sync" says \
        "(.partitions | length == 2) and all(.partitions[]; (.isr | length) == $1)" metadata \
        /v1/tables/t/partitions
}

still_serves() {
    wait_for 20 'the item to be there' says_item
}

says_item() {
    [ "$(node_get storage-1 /v1/tables/t/items/k)" = precious ]
}

# Another process uses the id of a running node.
duplicate() {
    node_add storage-4
    node_set[storage-4]='--set node.id=storage-1'
    node_start storage-4
    never_ready storage-4 'another process in the cluster uses the node.id'
    still_serves
    node_kill storage-4
}

# Two of three replicas are down: operations that would remove the last one are refused.
last_in_sync() {
    local node isr job
    for node in storage-2 storage-3; do
        node_kill "$node"
    done
    in_sync 1
    problem 409 not_enough_nodes 'no other server is up to take the replica of table' \
        metadata-1 DELETE /v1/nodes/storage-1
    # A move to nodes that are down waits, and removes nothing in the meantime.
    job=$(node_get metadata-1 /v1/tables/t/partitions/0/reassign -X POST \
        -H 'Content-Type: application/json' -d '{"replicas":["storage-2","storage-3"]}' | jq .id)
    isr=$(node_get metadata-1 /v1/tables/t/partitions | jq -c '[.partitions[].isr]')
    [ "$isr" = '[["storage-1"],["storage-1"]]' ] || fail "the ISR is $isr"
    node_get metadata-1 "/v1/jobs/$job/cancel" -X POST >/dev/null
    for node in storage-2 storage-3; do
        node_start "$node"
        wait_ready "$node"
    done
    in_sync 3
    still_serves
}

# Another metadata service, as after its disks were lost: the nodes keep their data.
foreign() {
    node_stop storage-3
    node_kill metadata-1
    mv "$work/metadata-1/data" "$work/metadata-1/kept"
    mkdir "$work/metadata-1/data"
    node_start metadata-1
    wait_ready metadata-1
    node_start storage-3
    never_ready storage-3 'the data on this server belongs to cluster '
    wait_for 20 'storage-1 to be refused' logs storage-1 'refuses this server: the server belongs to cluster'
    node_stop storage-3
    node_kill metadata-1
    rm -r "$work/metadata-1/data"
    mv "$work/metadata-1/kept" "$work/metadata-1/data"
    for node in metadata-1 storage-3; do
        node_start "$node"
        wait_ready "$node"
    done
    in_sync 3
    still_serves
}

refuses() { # NAME TEXT: starts it; it must fail
    node_start "$1"
    wait_for 20 "the end of $1" node_is_gone "$1"
    ! node_ended "$1" || fail "$1 exited with 0"
    logs "$1" "$2" || fail "$1 does not report '$2'"
}

# Data written by a newer version remains unchanged.
newer_format() {
    local file
    node_stop metadata-1
    for file in identity peers; do
        file=$work/metadata-1/data/consensus/$file
        [ -f "$file" ] || continue
        cp "$file" "$work/kept"
        sed -i -e '1s/[0-9]*$/99/' -e '/^#/d' "$file" "$file.copy" # with their checksums, they would be damaged
        refuses metadata-1 'was written by a newer version'
        tee "$file" "$file.copy" <"$work/kept" >/dev/null
    done
    node_stop storage-2
    file=$work/storage-2/data/format
    cp "$file" "$work/kept"
    echo 'kvs 99' >"$file"
    refuses storage-2 'install the version that wrote it or later'
    cp "$work/kept" "$file"
    for node in metadata-1 storage-2; do
        node_start "$node"
        wait_ready "$node"
    done
    in_sync 3
    still_serves
}

cluster_start 1 3
node_get metadata-1 /v1/tables -X POST -H 'Content-Type: application/json' \
    -d '{"name":"t","partitions":2,"replication_factor":3}' >/dev/null
in_sync 3
node_get storage-1 /v1/tables/t/items/k -X PUT -d precious >/dev/null
peers
tables
duplicate
last_in_sync
foreign
newer_format
echo "bad_input: ok"
