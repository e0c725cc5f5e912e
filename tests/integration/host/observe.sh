#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Information about a running server: the log in every format, levels and options changed with SIGHUP, /metrics and
# their history, /healthz, /readyz, /version, /v1/plugins, endpoints.json.
#
#   observe.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
config=$work/live.yaml

configure() { # OPTIONS-OF-ODD [NODE-SETTINGS]
    cat >"$config" <<YAML
node: {id: odd-1, data_dir: $data, threads: 1, plugin_dir: [$build_dir/tests/odd]${2:-}}
plugins:
  transport: {rest: {}}
  compression: {none: {}}
  service: {odd: {token: hunter2$1}}
YAML
}

# Waits until the log has that many lines with TEXT after the last `mark`.
mark() { marked=$(wc -c <"$work/log"); }
since() { tail -c "+$((marked + 1))" "$work/log"; }
await() { # TEXT
    for _ in $(seq 200); do
        ! since | grep -F -e "$1" >/dev/null || return 0
        sleep 0.05
    done
    fail "the log does not contain '$1'"
}

hangup() { # TEXT THAT ENDS IT
    mark
    kill -HUP "$server"
    await "$1"
}

odd() { # WHAT BODY
    request POST "/v1/odd/$1" --data-binary "$2"
    expect 204
}

json_log() {
    configure '' ', log: {format: json}'
    server_start
    mark
    # Bytes that need escapes; a text that must be truncated; one that looks like additional fields.
    odd log $'a "quote" \\ back\nline\ttab \x01\x1f\x7f g\xc3\xbcn \xff\xfe end'
    odd log "$(head -c 9000 /dev/zero | tr '\0' '"')"
    odd log "it's' level=error x='y"
    await 'event":"odd_text","text":"it'
    jq -e -R 'fromjson' "$work/log" >/dev/null || fail "a line of the log is not JSON"
    since | sed -n 1p | jq -e '.text == "a \"quote\" \\ back\nline\ttab \u0001\u001f\u007f gün \ufffd\ufffd end"
        and .lag_ms == 0 and .level == "warn" and .component == "service.odd"' >/dev/null ||
        fail "the text has changed in the log: $(since | sed -n 1p)"
    since | tail -n 1 | jq -e '.level == "warn" and (.text | startswith("it"))' >/dev/null ||
        fail "a value became a field: $(since | tail -n 1)"
    jq -e -n -R --arg url "$url" '[inputs | fromjson | select(.event == "ready") | [.node, .rest]] ==
        [["odd-1", $url]]' "$work/log" >/dev/null || fail "no one ready line in JSON"
    server_stop
}

logfmt_log() {
    configure ''
    mark
    server_start
    odd log 'two words, a "quote"'
    await 'level=warn component=service.odd event=odd_text text="two words, a \"quote\"" lag_ms=0'
    [ "$(since | grep -c " event=ready node=odd-1 rest=$url\$")" = 1 ] || fail "no one ready line"
    [ "$(jq -r '.endpoints.rest[0]' "$data/endpoints.json")" = "$url" ] &&
        [ "$(jq -r .pid "$data/endpoints.json")" = "$server" ] &&
        [ "$(jq -r .node_id "$data/endpoints.json")" = odd-1 ] || fail "endpoints.json is wrong"
    [ "${url##*:}" -gt 0 ] || fail "port 0 is shown instead of the actual port"
    server_stop
    [ ! -e "$data/endpoints.json" ] || fail "endpoints.json is still there"
}

reload() {
    configure ''
    server_start --set node.reload_interval=0s # each reload in the log is that of a signal
    configure ', lag: 5s, fixed: 8' ', log: {level: warn, levels: [service.odd=error, host=debug]}'
    hangup 'event=reloaded file='
    since | grep >/dev/null 'event=needs_restart option=plugins.service.odd.fixed' || fail "fixed needs a restart"
    since | grep >/dev/null 'event=reloaded plugin=service.odd options_changed=1' || fail "lag was not applied"
    request GET /v1/plugins
    expect_json '.plugins[] | select(.name == "odd").options | map({(.name): .value}) | add | [.lag, .fixed]' \
        '["5s",7]'
    expect_json '.node | map({(.name): .value}) | add | [."log.level", .shutdown_timeout]' '["warn","30s"]'
    mark
    odd log hidden
    configure ', lag: 5s' ', log: {levels: [host=debug]}' # the level of service.odd is info again
    hangup 'event=reloaded file='
    ! since | grep >/dev/null hidden || fail "service.odd=error was not applied"
    mark
    odd log shown
    await 'text=shown lag_ms=5000'

    # If anything is wrong, all errors are reported and nothing changes.
    configure ', lag: 2h, fixd: 1' ', log: {levels: [service.od=debug]}, shutdown_timeot: 1s'
    hangup 'event=reload_refused'
    for text in 'plugins.service.odd.fixd: unknown key' "node.shutdown_timeot: unknown key" \
        "no component 'service.od' is configured. Did you mean 'service.odd'?"; do
        since | grep >/dev/null -F -e "$text" || fail "SIGHUP: '$text' is not reported"
    done
    configure ', lag: 2h'
    hangup 'event=reload_refused'
    since | grep >/dev/null -F 'plugins.service.odd.lag: must not be above lag_max' ||
        fail "the plugin's own check is not run on SIGHUP"
    echo 'node: [' >"$config"
    hangup 'event=reload_refused'
    mv "$config" "$config.away"
    hangup 'event=reload_refused'
    configure ', lag: 666ms'
    hangup "event=reload_failed plugin=service.odd error=\"not today\""
    mark
    odd log unchanged
    await 'text=unchanged lag_ms=5000'

    # Plugins cannot be added or removed while the server is running, which is reported. But it is checked that the
    # next start will not fail because of them.
    configure ''
    sed -i 's/  compression: {none: {}}/  index: {hsh: {}}/' "$config"
    hangup 'event=reload_refused'
    since | grep >/dev/null -F "no file 'index-hsh.so'" || fail "a plugin that does not exist was accepted"
    sed -i 's/{hsh: {}}/{hash: {buckets: 1}}/' "$config"
    hangup 'event=reload_refused'
    since | grep >/dev/null -F 'plugins.index.hash.buckets: unknown key' || fail "its options were not checked"
    configure ''
    sed -i 's/service: {/service: {metadata: {}, /' "$config"
    hangup 'event=reload_refused'
    since | grep >/dev/null -F "needs a plugin of kind 'consensus'" || fail "what it needs was not checked"
    configure ''
    sed -i 's/  compression: {none: {}}/  index: {hash: {}}/' "$config"
    hangup 'event=reloaded file='
    since | grep >/dev/null 'event=needs_restart option=plugins.compression.none change=removed' || fail "removed"
    since | grep >/dev/null 'event=needs_restart option=plugins.index.hash change=added' || fail "added"
    request GET /v1/plugins
    expect 200
    server_stop
}

plugins() {
    configure ', lag: "${ODD_LAG:-1s}"'
    ODD_LAG=3s server_start --set plugins.service.odd.fixed=9
    request GET /v1/plugins
    expect 200
    ! grep -q hunter2 "$work/body" || fail "a secret is shown"
    jq -e --arg file "$config" --arg dir "$build_dir/tests/odd" '
        (.plugins[] | select(.name == "odd")) as $p | $p.kind == "service" and $p.version == "1.2.3"
        and $p.abi == "1.11" and $p.state == "started" and $p.path == $dir + "/service-odd.so"
        and ($p.options | map({(.name): [.value, .origin]}) | add) == {
            token: ["***", $file + ":5:26"], lag: ["3s", $file + ":5:41 (environment ODD_LAG)"],
            lag_max: ["1h", "default"], fixed: [9, "--set"], stubborn: [false, "default"]}' \
        "$work/body" >/dev/null || fail "the options of odd are wrong: $(jq -c ".plugins[] | select(.name == \"odd\")" "$work/body")"
    expect_json '[.plugins[] | select(.name == "odd").options[] | .default]' '[null,"0ms","1h",7,false]'
    expect_json '[.node[] | select(.name == "access.tokens_file" or .name == "log.levels").value]' '[[],""]'
    jq -e '[.node[], .plugins[].options[] | select(.origin == "default" and has("default")
        and .value != .default)] == []' "$work/body" >/dev/null || fail "a default is written in two ways"
    server_stop
    ! grep -q hunter2 "$work/log" || fail "a secret is in the log"
}

health() {
    configure ''
    server_start
    request GET /healthz
    expect 200
    expect_json .status '"ok"'
    request GET /readyz
    expect 200
    expect_json .ready true
    odd unready 'the stars are "wrong"'
    request GET /readyz
    expect 503
    expect_json .ready false
    expect_json '.conditions[] | select(.name == "service.odd.mood") | [.ok, .reason]' \
        '[false,"the stars are \"wrong\""]'
    request GET /healthz
    expect 200
    odd ready ''
    request GET /readyz
    expect 200
    request GET /version
    expect 200
    [ "$(jq -r .version "$work/body")" = "$("$build_dir/bin/kvsd" --version | cut -d ' ' -f 2)" ] ||
        fail "two versions"
    [ "$(jq -r .build "$work/body")" = \
        "$(readelf -n "$build_dir/bin/kvsd" | awk '/Build ID/ { print $3 }')" ] || fail "two builds"
    server_stop
}

# The metrics of a whole server, after some activity of every kind.
metrics() {
    config=$source_dir/etc/standalone.yaml
    rm -rf "$data"
    server_start
    create_table '{"name":"t","partitions":2}'
    put t k v
    request GET /v1/tables/t/items/k
    request GET /v1/tables/t/items/absent
    request GET /metrics
    expect 200
    case $(header Content-Type) in
        'text/plain; version=0.0.4'*) ;;
        *) fail "the content type is $(header Content-Type)" ;;
    esac
    "$build_dir/tests/prometheus_check" <"$work/body" >"$work/checked" 2>&1 ||
        fail "not valid: $(cat "$work/checked")"
    for text in 'kvs_requests_total{method="items.get",status="4xx"} 1' \
        'kvs_request_seconds_count{method="items.put"} 1' '# TYPE kvs_wal_fsync_seconds histogram'; do
        grep -qF -e "$text" "$work/body" || fail "/metrics does not show: $text"
    done
    server_stop
}

# The values of a metric in the last two minutes, as JSON.
told() { # FIGURE
    local now
    now=$(date +%s%3N)
    request GET "/v1/history?from=$((now - 120000))&to=$((now + 2000))&step=2s&figures=$1"
    expect 200
    jq -c --arg figure "$1" '.figures[$figure] // [] | map(select(. != null))' "$work/body"
}
until_told() { # FIGURE FILTER
    until told "$1" | jq -e "$2" >/dev/null; do sleep 0.2; done
}

# Past values of metrics are still available after a restart.
history_of_metrics() {
    config=$source_dir/etc/standalone.yaml
    rm -rf "$data"
    server_start
    until_told kvs_storage_items 'index(0) != null'
    create_table '{"name":"t"}'
    put t k v
    until_told kvs_storage_items 'max == 1'
    request GET "/v1/history?from=0&to=1"
    expect 200
    request GET "/v1/history?from=0&to=$(date +%s%3N)"
    expect 400
    server_stop
    server_start
    until_told kvs_storage_items '.[-1] == 1 and index(0) != null'
    server_stop
}

# Hot keys and slow requests are reported.
busy_keys() {
    config=$source_dir/etc/standalone.yaml
    server_start
    put t k v
    curl -sf "$url/v1/tables/t/items/k#[1-400]" >/dev/null
    request GET /v1/requests
    expect 200
    expect_json '.hot[0] | [.table, .key, .samples > 2]' '["t","k",true]'
    expect_json '.slow | map(.ms) | . == (sort | reverse)' true
    server_stop
}

# Every settings file is not only valid but works. Only the ports are changed.
compositions() {
    local file
    for file in "$source_dir"/etc/*.yaml; do
        case ${file##*/} in
            # These files need metadata servers or a repository, see cluster/harness, dashboard/pages and
            # config/server.
            storage.yaml | join.yaml | dashboard.yaml | config.yaml) continue ;;
        esac
        config=$file
        rm -rf "$data"
        server_start --set plugins.consensus.raft.listen= --set 'plugins.consensus.raft.members=[]'
        request GET /v1/metadata
        expect 200
        server_stop
    done
}

json_log
logfmt_log
reload
plugins
health
metrics
history_of_metrics
busy_keys
compositions
echo "observe: $steps requests as expected; metrics: $(cat "$work/checked")"
