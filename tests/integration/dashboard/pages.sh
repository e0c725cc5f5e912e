#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The server side of the dashboard: its pages, the login, and access to the cluster's API with the role of the user.
# Once in the same process as the store, and once as a separate server for a cluster that requires tokens.
#
#   pages.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
kvsd=$build_dir/bin/kvsd
front='' # process of the second server
trap '[ -z "$front" ] || kill -KILL "$front" 2>/dev/null || true; cleanup' EXIT

user() { # NAME ROLE: the password is NAME-password
    echo "$1-password" | "$kvsd" user new "$1" --role "$2" --file "$work/users"
}

pages() { # creates files like those of the build
    mkdir -p "$work/pages/assets"
    printf '<!doctype html><title>kvs</title>%s' "$(seq 200)" >"$work/pages/index.html"
    printf 'console.log("%s")' "$(seq 200)" >"$work/pages/assets/index-1a2b.js"
    echo brotli >"$work/pages/assets/index-1a2b.js.br"
    echo '{}' >"$work/pages/assets/index-1a2b.js.map"
}

log_in() { # NAME [PASSWORD]: the cookie is in $work/jar
    rm -f "$work/jar"
    request POST /session -H 'KVS-Dashboard: 1' -c "$work/jar" -H 'Content-Type: application/json' \
        -d "{\"name\":\"$1\",\"password\":\"${2:-$1-password}\"}"
}

me() { # METHOD PATH [CURL ARGUMENTS]: a request of the user who is logged in
    request "$1" "$2" -b "$work/jar" -H 'KVS-Dashboard: 1' "${@:3}"
}

static() {
    request GET /
    expect 200 Content-Security-Policy ETag X-Content-Type-Options
    [ "$(header Cache-Control)" = no-cache ] || fail "index.html may be cached"
    [[ $(header Content-Security-Policy) != *unsafe* ]] || fail "the policy is not strict"
    cmp -s "$work/body" "$work/pages/index.html" || fail "the response is not index.html"
    request GET / -H "If-None-Match: $(header ETag)"
    expect 304
    request GET /tables/orders?sort=name
    cmp -s "$work/body" "$work/pages/index.html" || fail "a path of the application does not return its page"
    request GET /assets/index-1a2b.js -H 'Accept-Encoding: gzip'
    expect 200
    [ "$(header Content-Encoding)" = gzip ] || fail "not compressed"
    [[ $(header Cache-Control) == *immutable* ]] || fail "a file with a hash in its name is not cached"
    gzip -dc <"$work/body" | cmp -s - "$work/pages/assets/index-1a2b.js" || fail "compressed to something else"
    request GET /assets/index-1a2b.js -H 'Accept-Encoding: gzip, br'
    expect_body brotli
    request GET /assets/index-1a2b.js -H 'Accept-Encoding: gzip;q=0, br;q=0.0'
    cmp -s "$work/body" "$work/pages/assets/index-1a2b.js" || fail "compressed though it is not wanted"
    request GET /assets/old.js
    expect_code 404 not_found
    for path in /../users /%2e%2e/users //users /.. /assets/../../users; do
        request GET "$path"
        ! grep -q argon2 "$work/body" || fail "a file outside is served"
    done
}

sessions() {
    request GET /session
    expect_code 401 unauthenticated
    request GET /v1/nodes
    expect_code 401 unauthenticated
    for command in tables 'items put notes first x'; do
        # shellcheck disable=SC2086 # words
        ! "$build_dir/bin/kvsctl" $command --endpoint "$url" 2>"$work/said" || fail "kvsctl can use the API without a login"
        grep -q "^kvsctl: $url is a dashboard, for browsers. Use the address of the API:" "$work/said" ||
            fail "kvsctl does not report that this is the address of the pages: $(cat "$work/said")"
    done
    request POST /session -d '{"name":"alice","password":"alice-password"}'
    expect_code 403 forbidden # forms of other sites cannot set the header KVS-Dashboard
    log_in alice wrong-password
    expect_code 401 unauthenticated
    log_in nobody
    expect_code 401 unauthenticated
    request POST /session -H 'KVS-Dashboard: 1' -d '{"name":1}'
    expect_code 400 malformed
    log_in alice
    expect 200 Set-Cookie
    expect_json '[.name, .role, .cluster]' '["alice","admin","the shop"]'
    [[ $(header Set-Cookie) == *HttpOnly*SameSite=Strict* ]] || fail "the cookie can be stolen"
    # Browsers send a cookie to all ports of a host. A login at another one must not replace this one's.
    me POST /session -H 'Host: 127.0.0.1:1' -c "$work/jar" -d '{"name":"eve","password":"eve-password"}'
    expect 200
    me GET /session
    expect_json .name '"alice"'
}

version() { # NODE: asks this server for its version
    me GET "/v1/nodes/$1/version"
    expect 200
    expect_json '.version | type' '"string"'
}

snapshot() { # NODE: requests a snapshot, and waits for its file
    me POST "/v1/nodes/$1/snapshot"
    expect 202
    for _ in $(seq 200); do
        [ -z "$(find "$data" -name '*.snap')" ] || return 0
        sleep 0.05
    done
    fail "no snapshot came"
}

cluster() {
    local node
    me GET /v1/nodes
    expect 200
    expect_json '.nodes | length' 1
    node=$(jq -r '.nodes[0].id' "$work/body")
    me POST /v1/tables -H 'Content-Type: application/json' -d '{"name":"orders","partitions":1}'
    expect 201
    request POST /v1/tables -b "$work/jar" -H 'Content-Type: application/json' -d '{"name":"evil"}'
    expect_code 403 forbidden
    me PUT /v1/tables/orders/items/a%2Fb -H 'Content-Type: text/html' -d '<script>1</script>'
    expect 201 ETag
    me PUT /v1/tables/orders/items/a%2Fb -H 'If-None-Match: *' -d x
    expect_code 412 precondition_failed
    me GET /v1/tables/orders/items/a%2Fb
    expect_body '<script>1</script>'
    [[ $(header Content-Security-Policy) == *sandbox* ]] || fail "scripts in a value could run as part of the dashboard"
    me GET '/v1/tables/orders/items?limit=1'
    expect_json '.items[0].key' '"a/b"'
    me GET /v1/nope
    expect_code 404 resource_not_found
    snapshot "$node"
    version "$node"
    me POST /v1/peer/metadata.get
    [ "$status" != 200 ] || fail "a user can call methods for nodes"
    me POST /v1/./peer/metadata.get # the path is forwarded unchanged
    expect_code 404 resource_not_found
    me PUT /v1/tables/orders/items/.. -d dots
    expect 201
    me PUT /v1/tables/orders/items/.. -H 'If-Match;' -d 'without its condition'
    expect_code 412 precondition_failed
    me GET /v1/tables/orders/items/..
    expect_body dots
    me DELETE /v1/tables/orders/items/..
    expect 204
    for path in /version /metrics /openapi.json; do
        me GET $path
        expect 200
    done
    me DELETE /session
    expect 204
    me GET /v1/nodes
    expect_code 401 unauthenticated

    log_in eve
    expect_json .role '"viewer"'
    me GET /v1/nodes
    expect 200
    me DELETE /v1/tables/orders
    expect_code 403 forbidden
    expect_json '[.role, .needs]' '["viewer","operator"]'
    me DELETE /v1/tables/orders -H 'KVS-Role: admin'
    expect_code 403 forbidden
}

# When a user is deleted from the file, a SIGHUP ends the session and refuses its waiting requests.
forgotten() {
    me GET /v1/metadata
    cp "$work/jar" "$work/eve"
    local waits poll
    poll="$url/v1/metadata?after=$(jq .version "$work/body")"
    local ask=(curl -s -b "$work/eve" -H 'KVS-Dashboard: 1' -o "$work/waited" -w '%{http_code}')
    [ "$("${ask[@]}" "$poll&wait=1ms")" = 304 ] || fail "no long poll: $(cat "$work/waited")"
    "${ask[@]}" "$poll&wait=2m" >"$work/waited.status" &
    waits=$!
    "$kvsd" user delete eve --file "$work/users"
    kill -HUP "$1"
    for _ in $(seq 100); do
        me GET /session
        [ "$status" != 401 ] || break
        sleep 0.05
    done
    [ "$status" = 401 ] || fail "a deleted user still has a session"
    log_in alice
    me POST /v1/tables -H 'Content-Type: application/json' -d '{"name":"news","partitions":1}' # ends the wait
    expect 201
    wait $waits
    [ "$(cat "$work/waited.status")" = 401 ] || fail "a deleted user got $(cat "$work/waited.status")"
}

# Administrators can add and delete users if the file of users is in the dashboard's data directory.
users() {
    log_in alice
    me GET /users
    expect_json '[.writable, (.users | map([.name, .role]))]' '[true,[["alice","admin"]]]'
    for bad in '{"name":"bob","role":"viewer"}' '{"name":"bob","role":"king","password":"bob-password"}' \
        '{"name":"bob","password":"bob-password"}' '{"name":"b b","role":"viewer","password":"bob-password"}' \
        '{"name":"bob","role":"viewer","password":"short"}'; do
        me POST /users -d "$bad"
        expect_code 400 malformed
    done
    me POST /users -d '{"name":"bob","role":"viewer","password":"bob-password"}'
    expect 201
    me POST /users -d '{"name":"bob","role":"admin","password":"bob-password"}'
    expect_code 409 exists
    grep -q 'event=user_added who=alice user=bob' "$work/log" || fail "no audit line"
    "$kvsd" user list --file "$data/users" | grep -q '^bob  *viewer  *20' || fail "kvsd user does not see him"
    # A malformed line is named, and locks nobody else out. A user may have two lines.
    sed -i -e '/^bob /p' -e '1a carol admin' "$data/users"
    me GET /users
    expect_json '[.flaw, .users[].name]' '["line 2: the line is incomplete","alice","bob","bob"]'
    cp "$work/jar" "$work/alice"
    log_in bob
    expect_json .role '"viewer"'
    me GET /users
    expect_code 403 forbidden
    mv "$work/jar" "$work/bob"
    mv "$work/alice" "$work/jar"
    me DELETE /users/alice
    expect_code 400 malformed # nobody can delete their own account, so an administrator always remains
    me DELETE /users/bob
    expect 204
    me DELETE /users/bob
    expect_code 404 not_found
    me GET /users
    expect_json '.users | length' 1
    mv "$work/bob" "$work/jar"
    me GET /session
    expect_code 401 unauthenticated
}

# Forty attempts with a wrong password arrive at the same time. Each must count on arrival, not after its password was
# checked. Some are still delayed when curl gives up, which does not matter here.
guesses() {
    curl -sS --no-progress-meter --parallel --parallel-max 40 --max-time 20 -H 'KVS-Dashboard: 1' -w '%{http_code} %header{retry-after}\n' \
        -d '{"name":"alice","password":"wrong-password"}' "$url/session?[1-40]" >"$work/guesses" 2>/dev/null || true
    grep -qE '429 [0-9]+$' "$work/guesses" || fail "guessing costs no time: $(cat "$work/guesses")"
    # Behind a proxy, another browser has the same address.
    [ "$(curl -sS -o /dev/null -w '%{http_code}' -H 'KVS-Dashboard: 1' -H 'X-Forwarded-For: 192.0.2.1' \
        -d '{"name":"alice","password":"wrong-password"}' "$url/session")" = 401 ] || fail "one visitor locks out another"
}

all() { # PID
    static
    sessions
    cluster
    forgotten "$1"
}

dashboard_set=(--set "plugins.service.dashboard={users_file: $work/users, pages: $work/pages, name: the shop}")
pages

# In the same process as the store. Without users, the response says how to add one.
server_start --set 'plugins.transport.rest.listen=[127.0.0.1:0, 127.0.0.1:0/dashboard]' "${dashboard_set[@]}"
url=$(jq -r .services.dashboard "$data/endpoints.json")
log_in alice
expect_code 401 unauthenticated
grep -q 'kvsd user new NAME' "$work/body" || fail "the response does not say how to add a user"
mkdir "$work/users"
log_in alice
expect_code 401 unauthenticated
grep -q 'users file cannot be read' "$work/body" || fail "the response does not say what is wrong"
rmdir "$work/users"
user alice admin
user eve viewer
all "$server"
log_in alice
me GET /users
expect_json '[.writable, .users[].name]' '[false,"alice"]'
me POST /users -d '{"name":"bob","role":"viewer","password":"bob-password"}'
expect_code 400 malformed # the file of users is not in the data directory
guesses
grep -q 'event=tables.create who=alice role=admin from=local status=201' "$work/log" || fail "no audit line"
server_stop

server_start --set 'plugins.transport.rest.listen=[127.0.0.1:0, 127.0.0.1:0/dashboard]'
url=$(jq -r .services.dashboard "$data/endpoints.json")
echo alice-password | "$kvsd" user new alice --role admin --file "$data/users"
users
server_stop

# As a separate server. The first endpoint of the cluster does not respond, and the second one requires a token.
read -r gone _ < <(setpriv --pdeathsig KILL python3 "$source_dir/tests/lib/refusing.py")
rm -rf "$data"
user eve viewer
"$kvsd" token new --name dashboard --role admin --file "$work/tokens" >"$work/token" 2>/dev/null
server_start --set "node.access.tokens_file=$work/tokens"
"$kvsd" -c "$source_dir/etc/dashboard.yaml" --set "node.data_dir=$work/front" "${dashboard_set[@]}" \
    --set plugins.transport.rest.listen=127.0.0.1:0/dashboard \
    --set "plugins.service.dashboard.cluster=['$gone', '$url']" \
    --set "plugins.service.dashboard.token_file=$work/token" 2>>"$work/front.log" &
front=$!
for _ in $(seq 200); do [ ! -s "$work/front/endpoints.json" ] || break; sleep 0.05; done
url=$(jq -r .services.dashboard "$work/front/endpoints.json") || fail "it does not start: $(cat "$work/front.log")"
all "$front"
grep -q 'event=tables.create who=dashboard/alice role=admin' "$work/log" || fail "no audit line"
kill -TERM "$front"
wait "$front" || fail "the dashboard ended with $?: $(tail -n 5 "$work/front.log")"
front=''
server_stop
echo "$steps requests: as they must be"
