#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# A server that gets its configuration from a config server: origins of values, changes while it is running, and an
# unavailable config server. Then the commands in README.md.
#
#   client.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
repo=$work/repo config_server=''
export GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1
trap '[ -z "$config_server" ] || kill -KILL "$config_server"; cleanup' EXIT

commit() { # DOCUMENT
    cat >"$repo/shop.yaml"
    git -C "$repo" add --all
    git -C "$repo" -c user.name=test -c user.email=test@localhost commit --quiet --message change
}

config_server_start() {
    config=$source_dir/etc/config.yaml data=$work/config
    server_start --set "plugins.service.config.repository=$repo" \
        --set plugins.service.config.interval=200ms --set plugins.service.config.timeout=100s
    config_server=$server config_url=$url server=''
    config=$source_dir/etc/standalone.yaml data=$work/client
    client=(--set "config_server.url=$config_url" --set config_server.application=shop)
}

logged() { # WORDS: within 30 s
    for _ in $(seq 600); do
        ! grep -qE -e "$1" "$work/log" || return 0
        sleep 0.05
    done
    fail "'$1' is not in the log"
}

origins() {
    "$build_dir/bin/kvsd" -c "$config" --set "node.data_dir=$data" "${client[@]}" --print-config \
        >"$work/printed"
    grep -qE '^node.rack: r7 +# shop.yaml:1:14 \(config server, [0-9a-f]{8}\)$' "$work/printed" ||
        fail "no origin: $(grep node.rack "$work/printed")"
    steps=$((steps + 1))
}

in_effect() { # the newest version, as reported by the cluster
    local head end=$((SECONDS + 30))
    head=$(git -C "$repo" rev-parse HEAD)
    until request GET /v1/cluster &&
        jq -e --arg v "$head" '.configurations == {($v): ["standalone-1"]}' "$work/body" >"$work/out"; do
        [ $SECONDS -lt $end ] || fail "not in /v1/cluster: $(cat "$work/body")"
        sleep 0.1
    done
    request GET /version
    expect_json .configuration "\"$head\""
}

while_it_runs() {
    server_start "${client[@]}"
    commit <<<'node: {rack: r8, log: {level: debug}}'
    logged 'event=needs_restart option=node.rack'
    logged 'event=reloaded .*node_options_changed=1'
    in_effect
    request GET /readyz
    expect_json '[.ready, .restart_needed]' '[true,["node.rack"]]'
    request GET /metrics
    grep -qx 'kvs_restart_needed 1' "$work/body" || fail "no metric says that a restart is needed"
    server_stop
}

# The section config_server can be added to the file of a running server, which then gets new versions, too. If it is
# changed later, the server says that this needs a restart.
added_later() {
    local before=$config
    config=$work/later.yaml
    cp "$before" "$config"
    server_start
    printf 'config_server: {url: %s, application: shop}\n' "$config_url" >>"$config"
    : >"$work/log"
    kill -HUP "$server"
    logged 'event=reloaded file='
    commit <<<'node: {log: {level: warn}}'
    logged 'event=config_server_changed'
    in_effect
    sed -i 's/application: shop/application: shop, profile: prod/' "$config"
    kill -HUP "$server"
    logged 'event=needs_restart option=config_server.profile'
    server_stop
    config=$before
}

server_down() {
    kill -TERM "$config_server"
    wait "$config_server" || fail "the config server exited with $?"
    config_server=''
    client+=(--set config_server.timeout=1s)
    server_start "${client[@]}"
    logged 'event=config_server_silent .*using=config-server.json'
    server_stop
    data=$work/other # nothing is cached there
    if "$build_dir/bin/kvsd" -c "$config" --set "node.data_dir=$data" "${client[@]}" 2>"$work/err"; then
        fail "it starts without the required configuration"
    fi
    grep -q 'error: config_server: http' "$work/err" || fail "$(cat "$work/err")"
    server_start "${client[@]}" --set config_server.required=false
    server_stop
}

# fake_start EXPRESSION: starts a config server in Python; the expression is the status and body of response n
fake_start() {
    coproc fake { exec /usr/bin/python3 -c '
import http.server, itertools, sys, threading
numbers = itertools.count()
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        status, body = eval(sys.argv[1], {"n": next(numbers)})
        self.send_response(status)
        self.end_headers()
        self.wfile.write(body.encode())
    def log_message(self, *words):
        pass
server = http.server.HTTPServer(("127.0.0.1", 0), Handler)
print(server.server_port, flush=True)
threading.Thread(target=server.serve_forever, daemon=True).start()
sys.stdin.read()' "$1"; }
    read -r port <&"${fake[0]}"
    : >"$work/log"
    server_start --set "config_server.url=http://127.0.0.1:$port" --set config_server.application=shop
}

fake_stop() {
    # shellcheck disable=SC2154 # coproc sets it
    local pid=$fake_PID
    server_stop
    kill "$pid"
    wait "$pid" || true
    steps=$((steps + 1))
}

served_program() {
    local data=$work/encrypted
    fake_start '200, """{"version":"a","config":{"node.encryption.key_command":["echo","%s"]}}""" % ("ab" * 32)'
    logged 'event=settings_doubtful .*key_command: the config server chooses a program'
    fake_stop
}

# Two config servers behind one name may have different commits: a client must not switch between them without
# pauses.
two_minds() {
    local port count began=$SECONDS
    fake_start '200, "{\"version\":\"%d\",\"config\":{}}" % n'
    logged config_server_changed
    sleep 3
    count=$(grep -c config_server_changed "$work/log")
    [ "$count" -lt $((SECONDS - began + 5)) ] || fail "$count changes in $((SECONDS - began)) s"
    fake_stop
}

# Each outage is logged, even if there was no new version since the last one.
outages() {
    local port
    fake_start '(200, "{\"version\":\"1\",\"config\":{}}") if n == 0 else (503 if n % 2 else 304, "")'
    for _ in $(seq 600); do
        [ "$(grep -c config_server_silent "$work/log")" -lt 2 ] || break
        sleep 0.1
    done
    [ "$(grep -c config_server_silent "$work/log")" -ge 2 ] || fail "only the first outage was logged"
    fake_stop
}

# Runs each line of the section, with other ports and directories.
readme() {
    local line pid
    cd "$source_dir"
    awk '/^## / { on = /Try it/ } /^```/ { code = !code; next } on && code' plugins/service/config/README.md |
        sed -e "s|/tmp/kvs-|$work/readme-|g" -e "s|build/bin|$build_dir/bin|g" >"$work/lines"
    [ "$(wc -l <"$work/lines")" -ge 6 ] || fail "the README of service-config has no section 'Try it'"
    : >"$work/out"
    while read -r line; do
        asked=$line
        case $line in
            *'&')
                eval "${line% &} --set plugins.transport.rest.listen=127.0.0.1:0 &" 2>>"$work/log"
                pid=$! server=$!
                until [ -s "$work/readme-config/endpoints.json" ]; do
                    kill -0 "$pid" || fail "it exited"
                    sleep 0.1
                done
                url=$(jq -r '.endpoints.rest[0]' "$work/readme-config/endpoints.json")
                ;;
            'kill $!'*) ;; # server_stop does this
            *) eval "${line//http:\/\/127.0.0.1:8071/$url}" >>"$work/out" 2>"$work/err" ||
                fail "$(cat "$work/err")" ;;
        esac
        steps=$((steps + 1))
    done <"$work/lines"
    grep -q '^node.log.level: warn .*shop.yaml:4:' "$work/out" || fail "$(cat "$work/out")"
    server_stop
    data=$work/again config=etc/config.yaml
    server_start --set "plugins.service.config.repository=$work/readme-repository"
    request GET /v1/config/shop/prod
    expect_json '[.config.sign, .config.currency]' '["hello from the shop","USD"]'
    server_stop
}

git init --quiet --initial-branch main "$repo"
commit <<<'node: {rack: r7}'
config_server_start
origins
while_it_runs
added_later
server_down
two_minds
outages
served_program
readme
echo "$steps steps"
