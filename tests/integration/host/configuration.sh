#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Valid and invalid configurations: each error is reported with file:line:col, all errors together, and the exit
# status is 2.
#
#   configuration.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
kvsd=$build_dir/bin/kvsd

run() { # EXIT-STATUS ARGUMENTS: output in $work/out
    local want=$1 got=0
    shift
    asked="kvsd $*"
    "$kvsd" "$@" >"$work/out" 2>&1 || got=$?
    status=$got
    steps=$((steps + 1))
    [ "$got" = "$want" ] || { sed 's/^/  > /' "$work/out" >&2 && fail "expected exit status $want"; }
}

says() { # TEXT..
    for text in "$@"; do
        grep -qF -e "$text" "$work/out" || {
            sed 's/^/  > /' "$work/out" >&2
            fail "'$text' is not reported"
        }
    done
}

wrong() { # TITLE TEXT.. <CONFIGURATION
    cat >"$work/c.yaml"
    asked="--check of $1"
    shift
    run 2 --check "$work/c.yaml"
    says "$@"
}

wrong_ones() {
    wrong "an unknown key" 'c.yaml:3:3: error: node.dat_dir' "Did you mean 'data_dir'" <<'YAML'
node:
  id: a
  dat_dir: /tmp/x
YAML
    says '  dat_dir: /tmp/x' '^'
    wrong "three errors at once" 'node.threads' 'segment_size' 'sync' <<'YAML'
node: {id: a, data_dir: /tmp/x, threads: many}
plugins:
  persistence:
    wal: {segment_size: 64MB, sync: sometimes}
YAML
    says "Did you mean '64MiB'"
    wrong "addresses that nobody can reach" "advertise: 'kvs-1:9200' is not a URL" \
        "advertise: 'http://kvs-1:9300' is not a URL" <<'YAML'
node: {id: a, data_dir: /tmp/x}
plugins:
  transport:
    rest: {advertise: ["https://kvs-1:9200", "kvs-1:9200"]}
    grpc: {advertise: "http://kvs-1:9300"}
YAML
    wrong "YAML that is none" 'c.yaml:2:' 'error' <<'YAML'
node: {id: a
plugins: [
YAML
    wrong "a blank from a web page" 'c.yaml:1:6: error: a no-break space' <<YAML
node:$(printf '\302\240')
  id: a
YAML
    wrong "a key given twice" 'c.yaml:3:3: error: duplicate key' <<'YAML'
node:
  id: a
  id: b
YAML
    wrong "no id" 'node.id' <<'YAML'
node: {data_dir: /tmp/x}
YAML
    wrong "a missing plugin" 'transport-carrier-pigeon' <<'YAML'
node: {id: a, data_dir: /tmp/x}
plugins: {transport: {carrier-pigeon: {}}}
YAML
    wrong "a plugin name with a path" 'error' <<'YAML'
node: {id: a, data_dir: /tmp/x}
plugins: {transport: {../../evil: {}}}
YAML
    wrong "a plugin twice" 'c.yaml:2:30: error: duplicate key' <<'YAML'
node: {id: a, data_dir: /tmp/x}
plugins: {index: {btree: {}, btree: {}}}
YAML
    wrong "a second document" 'c.yaml:3:1: error: a second document starts here' <<'YAML'
node: {id: a, data_dir: /tmp/x}
---
plugins: {index: {btree: {}}}
YAML
    wrong "levels of nobody" "Did you mean 'index.btree'?" <<'YAML'
node: {id: a, data_dir: /tmp/x, log: {levels: [index.btre=debug]}}
plugins: {index: {btree: {}}}
YAML
    wrong "several plugins without what they need" "plugins.service.storage: needs a plugin of kind 'persistence'" \
        "plugins.service.metadata: needs a plugin of kind 'consensus'" "node.id: is required" <<'YAML'
node: {data_dir: /tmp/x}
plugins: {service: {storage: {}, metadata: {}}}
YAML
    wrong "a kind that does not exist" 'transports' "Did you mean 'transport'" <<'YAML'
node: {id: a, data_dir: /tmp/x}
plugins: {transports: {rest: {}}}
YAML
    wrong "an environment variable that is not set" 'KVS_NOT_SET' <<'YAML'
node: {id: a, data_dir: "${KVS_NOT_SET}"}
YAML
    wrong "what a plugin finds by itself" 'heartbeat_timeout' <<'YAML'
node: {id: a, data_dir: /tmp/x}
plugins: {consensus: {raft: {heartbeat_timeout: 1s, election_timeout: 1s}}}
YAML
    run 2 --check "$work/does-not-exist.yaml"
    says 'does-not-exist.yaml'
    run 2 -c "$source_dir/etc/standalone.yaml" --set node.nope=1
    says 'nope'
    echo >"$work/c.yaml"
    run 2 -c "$work/c.yaml" --set node.data_dir=/tmp/x
    says 'c.yaml: error: node.id: is required'
    run 2 --nonsense
    run 2
    says 'settings file'
}

# A file that is not a plugin, one with another ABI, and one with a missing symbol: the real reason is printed.
plugin_files() {
    mkdir -p "$work/plugins"
    cat >"$work/c.yaml" <<YAML
node: {id: a, data_dir: $work/d, plugin_dir: [$work/plugins]}
plugins: {compression: {odd: {}}}
YAML
    echo 'not a shared object' >"$work/plugins/compression-odd.so"
    run 2 --check "$work/c.yaml"
    says 'compression-odd.so'
    echo 'int missing(void); int kvs_plugin_entry(void); int kvs_plugin_entry(void) { return missing(); }' |
        "${CC:-cc}" -x c -shared -fPIC -o "$work/plugins/compression-odd.so" -
    run 2 --check "$work/c.yaml"
    says 'undefined symbol: missing'
    cat >"$work/odd.c" <<'C'
#include "kvs/compression.h"
static const struct kvs_plugin odd = {.size = sizeof odd, .abi_major = 99, .abi_minor = 0,
    .kind = KVS_KIND_COMPRESSION, .name = "odd", .version = "1", .summary = "of the future"};
KVS_EXPORT const struct kvs_plugin *kvs_plugin_entry(void);
const struct kvs_plugin *kvs_plugin_entry(void) { return &odd; }
C
    "${CC:-cc}" -I "$source_dir/sdk/include" -shared -fPIC -o "$work/plugins/compression-odd.so" \
        "$work/odd.c"
    run 2 --check "$work/c.yaml"
    says '99' 'ABI'
    # Plugins that cannot be loaded are listed with the reason, next to the others.
    run 0 --list-plugins --set "node.plugin_dir=$work/plugins"
    says 'compression-odd.so       broken: ' 'was built for plugin ABI 99.0' 'persistence-wal'
    cp "$build_dir/lib/kvs/plugins/index-hash.so" "$work/plugins/compression-odd.so"
    run 2 --check "$work/c.yaml"
    says "compression-odd.so' must be named index-hash.so: rename the file"
    echo 'int unrelated(void); int unrelated(void) { return 1; }' |
        "${CC:-cc}" -x c -shared -fPIC -o "$work/plugins/compression-odd.so" -
    run 2 --check "$work/c.yaml"
    says "is not a kvs plugin: it exports no 'kvs_plugin_entry'"
}

# Options of a plugin: errors found by its own check have a position, and its secrets are never shown.
plugin_options() {
    cat >"$work/c.yaml" <<YAML
node: {id: a, data_dir: $work/d, plugin_dir: [$build_dir/tests/odd]}
plugins:
  service:
    odd:
      token: hunter2
      lag: 2h
YAML
    run 2 --check "$work/c.yaml"
    says 'c.yaml:6:12: error: plugins.service.odd.lag: must not be above lag_max' '        lag: 2h'
    sed -i 's/lag: 2h/fixed: 13/' "$work/c.yaml"
    run 2 --check "$work/c.yaml"
    says 'c.yaml:4:5: error: plugins.service.odd: 13 brings bad luck'
    sed -i 's/fixed: 13/fixed: ${ODD_FIXED:-5}/' "$work/c.yaml"
    ODD_FIXED=6 run 0 -c "$work/c.yaml" --print-config --set plugins.service.odd.lag_max=5m
    says 'plugins.service.odd.token: *** ' 'plugins.service.odd.fixed: 6 ' \
        "c.yaml:6:14 (environment ODD_FIXED)" 'plugins.service.odd.lag_max: 5m ' '# --set'
    run 0 -c "$work/c.yaml" --print-config
    says 'plugins.service.odd.fixed: 5 '
    ! grep -q hunter2 "$work/out" || fail "a secret is printed"
    run 2 -c "$work/c.yaml" --set plugins.service.odd.fixed=101 --print-config
    says "--set plugins.service.odd.fixed: error: plugins.service.odd.fixed: '101' is out of range (0 to 100)"
    run 2 -c "$work/c.yaml" --set plugins.service.od.fixed=1 --check "$work/c.yaml"
    says "no file 'service-od.so'"
    run 0 --help-plugin service-odd -c "$work/c.yaml"
    says 'service-odd 1.2.3 (plugin ABI 1.11)' 'fixed: number, 0 to 100, default 7' \
        'lag: duration, default 0ms, SIGHUP applies a change'
}

# A full disk is reported as a failure.
output() {
    asked='--print-config >/dev/full'
    local rc=0
    "$kvsd" -c "$source_dir/etc/standalone.yaml" --print-config \
        >/dev/full 2>"$work/out" || rc=$?
    [ "$rc" = 1 ] || fail "exit status $rc"
    says 'standard output: No space left on device'
}

# Members of a quorum are written as id@host:port.
wrong_id() {
    run 1 -c "$source_dir/etc/standalone.yaml" --set "node.data_dir=$work/id" --set node.id=kvs@1 \
        --set plugins.transport.rest.listen=127.0.0.1:0
    says "node.id 'kvs@1' must not contain"
}

# Each commented setting is valid without its #, alone and with all others; only the files it names are missing.
uncommented() { # FILE
    local lines
    ! grep -E '^ +# +[a-z_]+:( |$)' "$1" || fail "$1: a blank after the # breaks the indentation"
    while read -r lines; do
        sed -E "${lines}s/^( +)#([a-z_]+:)/\1\2/; s|/etc/kvs/|/nowhere/|g" "$1" >"$work/all.yaml"
        "$kvsd" --check "$work/all.yaml" >"$work/out" 2>&1 || true
        ! grep 'error:' "$work/out" | grep -v "'/nowhere/[a-z0-9.]*': No such file or directory" ||
            fail "$1: the errors above, after removing the # in line $lines"
    done < <(grep -nE '^ +#[a-z_]+:' "$1" | cut -d : -f 1 && echo '1,$')
}

right_ones() {
    local file
    for file in "$source_dir"/etc/*.yaml; do
        run 0 --check "$file"
        uncommented "$file"
    done
    mkdir -p "$work/conf/conf.d"
    cp "$source_dir/etc/standalone.yaml" "$work/conf/kvs.yaml"
    echo 'node: {log: {level: debug}}' >"$work/conf/conf.d/10-log.yaml"
    run 0 -c "$work/conf/kvs.yaml" --set node.data_dir=/srv/x --print-config
    says 'node.data_dir' '/srv/x' '--set' '10-log.yaml:1' 'debug'
    mv "$work/conf/conf.d/10-log.yaml" "$work/conf/conf.d/10-log.yml"
    run 0 --check "$work/conf/kvs.yaml"
    says conf.d/10-log.yml
    # NAME.d follows conf.d, and is read for NAME.yaml alone.
    mkdir "$work/conf/kvs.d"
    cp "$source_dir/etc/config.yaml" "$work/conf"
    echo 'plugins: {service: {storage: {memory_limit: 3GiB}}}' >"$work/conf/conf.d/memory.yaml"
    echo 'plugins: {service: {storage: {memory_limit: 4GiB}}}' >"$work/conf/kvs.d/a.yaml"
    run 0 -c "$work/conf/kvs.yaml" --print-config
    says 4GiB kvs.d/a.yaml:1
    run 2 --check "$work/conf/config.yaml"
    says 'conf.d applies to every settings file'
    rm "$work/conf/conf.d/memory.yaml"
    run 0 --check "$work/conf/config.yaml"
    run 0 --list-plugins
    says 'persistence-wal' 'transport-rest'
    run 0 --help-plugin persistence-wal
    says 'sync' 'segment_size'
    run 2 --help-plugin persistence-wall
    says "no file 'persistence-wall.so'" 'Plugins of this kind:' 'wal'
    mkdir -p "$work/alone/bin"
    cp "$build_dir/bin/kvsd" "$work/alone/bin"
    kvsd=$work/alone/bin/kvsd run 2 --help-plugin persistence-wal
    says 'Set node.plugin_dir'
    run 2 --help-plugin wal
    says 'the name of a plugin is <kind>-<name>'
    run 0 --version
    says 'kvsd'
    run 0 --help
    says 'Examples:'
}

# SIGHUP applies changes to a running server.
reload() {
    cp "$source_dir/etc/standalone.yaml" "$work/live.yaml"
    config=$work/live.yaml
    server_start
    sed -i 's/level: info/level: debug/' "$work/live.yaml"
    kill -HUP "$server"
    for _ in $(seq 100); do
        ! grep -q 'event=reloaded' "$work/log" || break
        sleep 0.05
    done
    grep -q 'event=reloaded' "$work/log" || fail "SIGHUP changed nothing"
    echo 'node: [' >"$work/live.yaml"
    kill -HUP "$server"
    for _ in $(seq 100); do
        ! grep -q 'event=reload_refused' "$work/log" || break
        sleep 0.05
    done
    grep -q 'event=reload_refused' "$work/log" || fail "a wrong configuration on SIGHUP is not refused"
    request GET /healthz
    [ "$status" = 200 ] || fail "a wrong configuration on SIGHUP must not harm"
    server_stop
}

zone() {
    config=$source_dir/etc/standalone.yaml
    run 2 -c "$config" --set node.zone=a --set node.rack=b --check
    says "node.zone: 'a' differs from node.rack"
    run 0 -c "$config" --set node.zone=a --set node.rack=a --check
    server_start --set node.zone=west --set 'node.rack=""'
    request GET /v1/nodes
    [ "$(jq -r '.nodes[0].rack' "$work/body")" = west ] || fail "the server is not in its zone: $(cat "$work/body")"
    server_stop
}

wrong_ones
plugin_files
plugin_options
output
wrong_id
right_ones
reload
zone
echo "configuration: $steps runs as expected"
