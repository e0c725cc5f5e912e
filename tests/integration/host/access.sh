#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# Access control: tokens, roles, tables, the secret of the cluster, and what is refused by default.
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
tokens=$work/tokens
kvsd=$build_dir/bin/kvsd

token() { # NAME ROLE [ARGUMENTS]: prints it
    "$kvsd" token new --name "$1" --role "$2" --file "$tokens" "${@:3}" 2>>"$work/verbs"
}

as() { # TOKEN METHOD PATH [CURL ARGUMENTS]
    request "$2" "$3" -H "Authorization: Bearer $1" "${@:4}"
}

refused() { # TEXT ARGUMENTS: kvsd refuses the configuration and prints the text
    local out rc=0
    out=$("$kvsd" -c "$config" --set "node.data_dir=$data" --print-config "${@:2}" 2>&1) || rc=$?
    [ $rc = 2 ] || fail "${*:2}: status $rc, expected 2"
    [[ $out == *"$1"* ]] || fail "${*:2}: no '$1' in: $out"
}

# root writes into a directory of the server's user, who may have placed a link there.
links() {
    echo precious >"$work/precious"
    ln -s precious "$tokens.new"
    token linked viewer >/dev/null || fail "no token is created: $(cat "$work/verbs")"
    [ "$(cat "$work/precious")" = precious ] || fail "a link was followed, and what it names overwritten"
    grep -q '^linked viewer' "$tokens" || fail "the token is not in its file"
    "$kvsd" token delete linked --file "$tokens" >/dev/null 2>&1 || fail "it cannot be deleted"
}

# Files that people have edited.
edited() {
    token first viewer >/dev/null
    echo "copy $(sed -n 's/^first //p' "$tokens")" >>"$tokens"
    ! "$kvsd" token delete first --file "$tokens" 2>"$work/out" || fail "a copy keeps the token alive in silence"
    grep -q "line 2 .* as 'copy'" "$work/out" || fail "the copy is not named: $(cat "$work/out")"
    sed -i '1a cut viewer 12ab 2026-01-01 *' "$tokens"
    ! "$kvsd" token list --file "$tokens" >"$work/out" 2>&1 || fail "a malformed hash is not reported"
    grep -q 'line 2: the hash is malformed' "$work/out" && grep -q '^copy ' "$work/out" || fail "$(cat "$work/out")"
    ! token second viewer || fail "a token was added to a file that servers refuse"
}

# Unprotected addresses cannot be reached by other machines; errors in files are reported with their line.
closed_by_default() {
    local listen=plugins.transport.rest.listen
    refused "other machines can reach '0.0.0.0:0'" --set "$listen=0.0.0.0:0"
    refused "other machines can reach '[::]:0'" --set "$listen=[127.0.0.1:0, '[::]:0']"
    refused "reach '0.0.0.0:0': set node.access.cluster_secret_file" \
        --set plugins.consensus.raft.listen=0.0.0.0:0
    # The option of a third-party transport may be a single address instead of a list.
    mkdir "$work/plugins"
    ln -s "$build_dir"/lib/kvs/plugins/*.so "$build_dir/tests/broken/transport-broken.so" "$work/plugins"
    refused "other machines can reach '0.0.0.0:1'" --set "node.plugin_dir=$work/plugins" \
        --set plugins.transport.broken.listen=0.0.0.0:1
    refused '1 error in the configuration' --set "$listen=localhosst:99999"
    refused 'kvsd token new' --set "node.access.tokens_file=$work/absent"
    refused "other machines can reach 'kvs.example.org:1'" --set "$listen=kvs.example.org:1" \
        --set "node.access.tokens_file=$tokens"
    printf '# none\nmallory admin\n' >"$work/broken"
    refused 'line 2: the line is incomplete' --set "node.access.tokens_file=$work/broken"
    echo short >"$work/broken"
    refused '16 to 512 characters' --set "node.access.cluster_secret_file=$work/broken"
    openssl rand -hex 32 >"$work/cluster"
    refused "other servers cannot reach this one at '*:1'" --set "$listen='*:1'" \
        --set node.access.insecure=true --set "node.access.cluster_secret_file=$work/cluster"
    "$kvsd" -c "$config" --set "node.data_dir=$data" --print-config --set "plugins.transport.resp.listen='*:1'" \
        --set 'plugins.procedure.redis={}' --set node.access.insecure=true \
        --set "node.access.cluster_secret_file=$work/cluster" >/dev/null || fail "Redis needs no address for other servers"
    server_start --set "$listen=0.0.0.0:0" --set node.access.insecure=true
    grep -q 'event=insecure' "$work/log" || fail "an open server does not warn"
    url=http://127.0.0.1:${url##*:}
    request GET /v1/nodes
    expect 200
    request GET /v1/nodes -H 'Host: kvs.example.org'
    expect 200
    request GET /v1/nodes -H 'Host: kvs.example.org' -H 'Origin: https://evil.example.org'
    expect_code 403 forbidden
    request GET /v1/nodes -H 'Host: proxied' -H 'Origin: https://kvs.example.org' -H 'Sec-Fetch-Site: same-origin'
    expect 200
    peer metadata.get 401
    # Clients keep the address they used: on another machine 0.0.0.0 would be the client itself.
    request POST /v1/tables -H 'Content-Type: application/json' -d '{"name":"notes"}'
    expect 201
    "$build_dir/bin/kvsctl" items put notes first hello -v --endpoint "$url" >"$work/out" 2>&1 ||
        fail "$(cat "$work/out")"
    grep -q "^PUT $url/" "$work/out" || fail "the client went elsewhere: $(cat "$work/out")"
    server_stop
}

# The same for the address of a bridge without other members, if the kernel supports that.
address_add() { # ADDRESS
    local link=lo
    ip link add idle type bridge 2>/dev/null && ip address add 172.17.0.1/16 dev idle
    if ip link add here type veth peer name there 2>/dev/null; then
        ip link set here up
        ip link set there up
        link=here
    fi
    ip address add "$1/24" dev $link
}

# Without a route to other networks, a server on all addresses still advertises one that others can reach, not
# 0.0.0.0; if there is none, the loopback address.
without_routes() {
    local want listen=plugins.transport.rest.listen
    ip link set lo up
    for want in 127.0.0.1 10.9.8.7; do
        [ $want = 127.0.0.1 ] || address_add $want
        server_start --set "$listen=0.0.0.0:0" --set node.access.insecure=true
        url=http://127.0.0.1:${url##*:}
        request GET /v1/nodes
        expect_json '.nodes[0].endpoints[0]' "\"http://$want:${url##*:}\""
        server_stop
    done
}

peer() { # METHOD STATUS [HEADER]: as another node, without arguments and body
    printf '\1\0\0\0' >"$work/peer"
    local how=()
    [ $# -lt 3 ] || how=(-H "$3")
    request POST "/v1/peer/$1" --data-binary "@$work/peer" -H 'Content-Type: application/vnd.kvs.peer' "${how[@]}"
    [ "$status" = "$2" ] || fail "a peer's call is not answered $2"
}

# Without tokens every client on this machine is an administrator, but web pages are not.
pages_of_elsewhere() { # [ARGUMENTS OF KVSD]
    server_start "$@"
    request GET /v1/nodes
    expect 200
    request GET /v1/nodes -H 'Host: kvs.example.org'
    expect_code 403 forbidden
    request POST /v1/nodes/standalone-1/drain -H 'Origin: https://example.org'
    expect_code 403 forbidden
    request GET /v1/nodes -H "Origin: $url"
    expect 200
    request GET /healthz -H 'Host: kvs.example.org'
    expect 200
    request GET /v1/nodes -H 'KVS-Role: king'
    expect_code 400 malformed
    peer metadata.get 200
    peer metadata.get 403 'Origin: https://example.org'
    peer metadata.get 403 'Host: kvs.example.org'
    request POST /v1/tables -H 'Content-Type: application/json' -H 'KVS-User: alice' -d '{"name":"t"}'
    expect 201
    logged 'event=tables.create who=anybody role=admin .* table=t ' # any client can send this
    server_stop
    rm -rf "$data"
}

# Names that clients may use, for example with a proxy.
names() {
    server_start --set node.access.hosts=kvs.example.org,b.example.org "$@"
    url=http://127.0.0.1:${url##*:}
    request GET /v1/nodes -H 'Host: KVS.example.org:80' -H 'Origin: http://kvs.example.org:80'
    expect 200
    request GET /v1/nodes -H 'Host: proxied' -H 'Origin: https://b.example.org'
    expect 200
    request GET /v1/nodes -H 'Host: evil.example.org'
    expect_code 403 forbidden
    server_stop
    rm -rf "$data"
}

logged() { # WORDS
    grep -q "$1" "$work/log" || fail "'$1' is not in the log: $(grep component=audit "$work/log")"
}

roles() {
    local admin operator writer viewer
    admin=$(token root admin) operator=$(token ops operator) viewer=$(token eye viewer)
    writer=$(token shop writer --tables 'orders-*,carts')
    ! grep -qF "$admin" "$tokens" || fail "the file holds a token"
    [ "$("$kvsd" token list --file "$tokens" | wc -l)" = 4 ] || fail "token list does not show four"
    ! token root viewer || fail "two tokens have one name"
    echo 'the-nodes-know-each-other' >"$work/secret"
    server_start --set "node.access.tokens_file=$tokens" --set "node.access.cluster_secret_file=$work/secret"

    request GET /v1/nodes
    expect_code 401 unauthenticated
    [ "$(header WWW-Authenticate)" = 'Bearer realm="kvs"' ] || fail "WWW-Authenticate"
    # With two tokens, a proxy could check one of them and kvsd the other.
    as "$viewer" GET /v1/nodes -H "Authorization: Bearer $admin"
    expect_code 400 malformed
    peer metadata.get 400 $'Authorization: Peer the-nodes-know-each-other\r\nAuthorization: Peer x'
    as "${admin}x" GET /v1/nodes
    expect_code 401 unauthenticated
    [[ $(header WWW-Authenticate) == *invalid_token* ]] || fail "a wrong token is not reported as such"
    for open in /healthz /readyz /version /openapi.json; do
        request GET $open
        expect 200
    done
    jq -e '.components.securitySchemes.token.scheme == "bearer" and
        .paths["/healthz"].get.security == [] and .paths["/v1/nodes"].get.security == [{token: []}]' \
        "$work/body" >/dev/null || fail "the document does not contain the scheme"
    request GET /metrics
    expect_code 401 unauthenticated
    as "$viewer" GET /metrics
    expect 200

    for name in orders-1 other; do
        as "$operator" POST /v1/tables -H 'Content-Type: application/json' -d "{\"name\":\"$name\",\"partitions\":1}"
        expect 201
    done
    as "$writer" PUT /v1/tables/orders-1/items/a -d 1
    expect 201
    as "$writer" GET /v1/tables/orders-1/items/a
    expect_body 1
    as "$writer" GET /v1/tables/other/items/a
    expect_code 403 forbidden
    as "$writer" PUT /v1/tables/other/items/a -d 1
    expect_code 403 forbidden
    as "$writer" GET /v1/tables
    expect_json '[.tables[].name]' '["orders-1"]'
    as "$writer" GET /v1/metadata
    expect_json '[[.tables[].name], [.partitions[].partition]]' '[["orders-1"],[0]]'
    as "$writer" GET '/v1/metadata?after=1&delta=true'
    expect_json '[.delta, (.table_ids | length)]' '[true,1]'
    as "$viewer" GET /v1/tables
    expect_json '[.tables[].name]' '["orders-1","other"]'
    local owner
    owner=$(token owner admin --tables 'orders-*')
    kill -HUP "$server"
    await_status 200 "$owner"
    as "$owner" POST /v1/tables -H 'Content-Type: application/json' -d '{"name":"orders-2","partitions":1}'
    expect 201
    as "$owner" DELETE /v1/tables/orders-2
    expect 204
    as "$owner" POST /v1/tables/orders-1/backup
    expect 200
    cp "$work/body" "$work/orders"
    as "$owner" POST '/v1/restore?table=orders-2' --data-binary "@$work/orders"
    expect 201
    as "$owner" POST '/v1/restore?table=other-2' --data-binary "@$work/orders"
    expect_code 403 forbidden
    expect_json .outcome '"not_applied"'
    as "$owner" POST /v1/restore --data-binary "@$work/orders" # under the name in the backup, which exists
    expect_code 409 already_exists
    as "$owner" DELETE /v1/tables/orders-1
    expect 204
    as "$owner" POST /v1/restore --data-binary "@$work/orders"
    expect 201
    as "$viewer" POST /v1/restore --data-binary "@$work/orders"
    expect_code 403 forbidden
    as "$owner" POST /v1/tables -H 'Content-Type: application/json' -d '{"name":"other-2","partitions":1}'
    expect_code 403 forbidden
    as "$owner" POST /v1/tables -H 'Content-Type: application/json' -d '{"partitions":1}'
    expect_code 400 invalid_body
    as "$owner" PATCH /v1/configuration -H 'Content-Type: application/json' -d '{}'
    expect_code 403 forbidden
    as "$writer" DELETE /v1/tables/orders-1
    expect_code 403 forbidden
    expect_json '[.role, .needs, .outcome]' '["writer","operator","not_applied"]'
    as "$viewer" PUT /v1/tables/orders-1/items/a -d 2
    expect_code 403 forbidden
    as "$admin" DELETE /v1/tables/orders-1/items/a -H 'KVS-Role: viewer'
    expect_code 403 forbidden
    expect_json '[.role, .needs]' '["viewer","writer"]'
    as "$viewer" PUT /v1/tables/orders-1/items/a -d 2 -H 'KVS-Role: admin'
    expect_code 403 forbidden

    as "$admin" PATCH /v1/configuration -H 'Content-Type: application/json' -H 'KVS-User: alice' \
        -d '{"default_partitions":3," who":"x who=y"}'
    read -r gone _ < <(setpriv --pdeathsig KILL python3 "$source_dir/tests/lib/refusing.py")
    gone=${gone#http://}
    as "$admin" POST /v1/quorum/members -H 'Content-Type: application/json' -d '{"id":"m9","address":"'"$gone"'"}'
    peer quorum.snapshot 200 'Authorization: Peer the-nodes-know-each-other'
    logged 'component=audit event=tables.create who=ops role=operator from=127.0.0.1:[0-9]* status=201 table=orders-1 set.partitions=1 '
    logged 'event=tables.restore who=owner .* status=201 table=orders-2 '
    logged 'event=tables.restore who=owner .* status=201 table=orders-1 '
    logged 'event=tables.drop who=shop role=writer from=[0-9.:]* status=403 table=orders-1'
    logged 'event=configuration.set who=root/alice role=admin .* set.default_partitions=3 set._20who="x%20who=y" '
    logged 'event=quorum.add who=root .* id=m9 set.address='"$gone "
    logged 'event=quorum.snapshot who=cluster role=peer from=127.0.0.1'
    ! grep -qE 'kvs_[A-Za-z0-9_-]{43}' "$work/log" || fail "a token is in the log"

    peer metadata.get 401
    peer items.get 401 "Authorization: Peer $admin"
    peer metadata.get 200 'Authorization: Peer the-nodes-know-each-other'

    # SIGHUP: a deleted token becomes invalid, and an invalid file changes nothing.
    "$kvsd" token delete root --file "$tokens"
    kill -HUP "$server"
    await_status 401 "$admin"
    cp "$tokens" "$work/good"
    echo nonsense >>"$tokens"
    kill -HUP "$server"
    for _ in $(seq 100); do ! grep -q 'event=reload_refused' "$work/log" || break; sleep 0.05; done
    grep -q 'event=reload_refused' "$work/log" || fail "an invalid file was accepted"
    as "$viewer" GET /v1/nodes
    expect 200
    # But it does not keep a deleted token alive, not even one with two lines after the invalid one.
    grep '^ops ' "$work/good" >>"$tokens"
    "$kvsd" token delete ops --file "$tokens" 2>"$work/out" || fail "an invalid line prevents a deletion"
    grep -q "line $(grep -c '' "$tokens"): expected" "$work/out" || fail "the line is not named: $(cat "$work/out")"
    kill -HUP "$server"
    await_status 401 "$operator"
    as "$viewer" GET /v1/nodes
    expect 200

    # Wrong tokens are answered slowly; a correct one from the same address is not delayed.
    for _ in $(seq 100); do
        as wrong GET /v1/nodes
        [ "$status" != 429 ] || break
    done
    expect_code 429 too_many
    [ "$(header Retry-After)" -gt 0 ] || fail "the response does not say how long to wait"
    as "$viewer" GET /v1/nodes
    expect 200
    server_stop
}

# When a token is deleted, its waiting requests and unfinished responses end; those of other tokens continue.
open_answers() {
    local keeps leaves expires version i waits
    keeps=$(token keeps viewer) leaves=$(token leaves admin)
    server_start --set "node.access.tokens_file=$tokens"
    as "$leaves" POST /v1/tables -H 'Content-Type: application/json' -d '{"name":"large","partitions":1}'
    expect 201
    head -c 1000000 /dev/urandom >"$work/value"
    for i in $(seq 60); do
        as "$leaves" PUT "/v1/tables/large/items/$i" --data-binary "@$work/value"
        expect 201
    done
    expires=$(token expires viewer --expires 6s)
    "$kvsd" token list --file "$tokens" | grep -q '^expires .* expires 20' || fail "token list shows no expiry"
    kill -HUP "$server"
    await_status 200 "$expires"
    as "$keeps" GET /v1/metadata
    version=$(jq .version "$work/body")
    for i in keeps leaves expires; do
        curl -s -o "$work/$i" -w '%{http_code}' --max-time 130 -H "Authorization: Bearer ${!i}" \
            "$url/v1/metadata?after=$version&wait=2m" >"$work/$i.status" &
        waits="${waits:-} $!"
    done
    curl -s -o "$work/backup" --max-time 30 --limit-rate 4M -H "Authorization: Bearer $leaves" \
        -X POST "$url/v1/tables/large/backup" &
    local reads=$!
    for _ in $(seq 600); do [ -s "$work/backup" ] || sleep 0.05; done
    "$kvsd" token delete leaves --file "$tokens"
    kill -HUP "$server"
    ! wait "$reads" || fail "the backup went on without its token: $(wc -c <"$work/backup") bytes"
    [ -s "$work/backup" ] || fail "the backup did not begin"
    await_status 401 "$expires"
    for i in leaves expires; do
        for _ in $(seq 400); do
            [ ! -s "$work/$i.status" ] || break
            sleep 0.05
        done
        [ "$(cat "$work/$i.status")" = 401 ] || fail "$i: $(cat "$work/$i.status") $(cat "$work/$i")"
        [ "$(jq -r .code "$work/$i")" = unauthenticated ] || fail "$i: $(cat "$work/$i")"
    done
    [ ! -s "$work/keeps.status" ] || fail "another token's long poll ended: $(cat "$work/keeps")"
    leaves=$(token leaves admin)
    kill -HUP "$server"
    await_status 200 "$leaves"
    as "$leaves" DELETE /v1/tables/large
    # shellcheck disable=SC2086
    wait $waits
    [ "$(cat "$work/keeps.status")" = 200 ] || fail "the long poll got $(cat "$work/keeps")"
    server_stop
}

# As in the package: a server that accepts everyone requires tokens after a reload. Only then can it create tokens
# for its cluster, and a name in its file hides the token of that name.
closes() {
    local token made create=(POST /v1/tokens -H 'Content-Type: application/json' -d '{"name":"a","role":"viewer"}')
    mkdir "$work/etc"
    cp "$config" "$work/etc/kvs.yaml"
    config=$work/etc/kvs.yaml server_start
    request GET /v1/nodes
    expect 200
    request "${create[@]}"
    expect_code 409 conflict
    ! "$kvsd" token require --file "$work/etc/tokens" 2>/dev/null || fail "no client may change anything"
    token=$("$kvsd" token new --role admin --file "$work/etc/tokens" 2>/dev/null)
    (cd "$work/etc" && "$kvsd" token require --file tokens >"$work/out") || fail "it is not required: $(cat "$work/out")"
    kill -HUP "$server"
    await_status 401 no-token
    as "$token" "${create[@]}"
    expect 201
    made=$(jq -r .token "$work/body")
    as "$made" GET /v1/nodes
    expect 200
    "$kvsd" token new --role viewer --name a --file "$work/etc/tokens" >/dev/null 2>&1
    kill -HUP "$server"
    await_status 401 "$made"
    as "$token" GET /v1/nodes
    expect 200
    server_stop
}

await_status() { # STATUS TOKEN
    for _ in $(seq 100); do
        as "$2" GET /v1/cluster
        [ "$status" != "$1" ] || return 0
        sleep 0.05
    done
    fail "SIGHUP changed nothing"
}

if [ "${3:-}" = without_routes ]; then
    without_routes
    exit
elif unshare --map-root-user --net ip link >/dev/null 2>&1; then
    unshare --map-root-user --net bash "$0" "$source_dir" "$build_dir" without_routes
else
    echo "skipped: a server without routes, for this machine gives no network namespace"
fi
touch "$tokens"
links
edited
rm "$tokens"
closed_by_default
rm -rf "$data"
pages_of_elsewhere
pages_of_elsewhere --set node.access.insecure=true # no effect while only this machine can connect
names
names --set node.access.insecure=true --set plugins.transport.rest.listen=0.0.0.0:0
rm -rf "$data" "$tokens"
roles
rm -rf "$data" "$tokens"
open_answers
rm -rf "$data"
closes
echo "$steps requests: as they must be"
