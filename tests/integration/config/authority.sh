#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Running programs trust a CA that is added to their file: a server with settings from a config server, and kvsctl.
#
#   authority.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
# shellcheck source=tests/lib/pki.sh
. "$source_dir/tests/lib/pki.sh"
clients=()
trap 'kill -KILL "${clients[@]}" 2>/dev/null || true; cleanup' EXIT
export CURL_CA_BUNDLE=$work/trusted.pem
read -r port < <(setpriv --pdeathsig KILL python3 "$source_dir/tests/lib/ports.py" 127.0.0.1 1)

serve_with() { # AUTHORITY
    pki_authority "$work" "$1"
    pki_certificate "$work" server "$1"
    cat "$work/$1.pem" >>"$work/trusted.pem"
    server_start --set "plugins.transport.rest={listen: '127.0.0.1:$port', tls: {certificate: $work/server.pem, key: $work/server.key}}" \
        --set "plugins.service.config={backend: directory, repository: $work/files, interval: 100ms}"
}

both_notice() { # NUMBER
    local changes
    changes=$(grep -c config_server_changed "$work/follower" || true)
    for i in $(seq 600); do
        if [ $((i % 20)) = 1 ]; then
            echo "node: {shutdown_timeout: $1${i}ms}" >"$work/new" && mv "$work/new" "$work/files/shop.yaml"
            put notes "step-$1" "$i"
        fi
        ! grep -q "step-$1" "$work/watch" || [ "$(grep -c config_server_changed "$work/follower")" = "$changes" ] || return 0
        sleep 0.1
    done
    fail "step $1 is not noticed: $(tail -n 2 "$work/follower" "$work/watch")"
}

mkdir "$work/files"
echo 'node: {shutdown_timeout: 30s}' >"$work/files/shop.yaml"
touch "$work/follower" "$work/watch"
serve_with old
create_table '{"name": "notes", "partitions": 1}'
"$build_dir/bin/kvsd" -c "$config" --set "node.data_dir=$work/follower.data" --set plugins.transport.rest.listen=127.0.0.1:0 \
    --set "config_server={url: '$url', application: shop, ca_file: $work/trusted.pem}" 2>"$work/follower" &
clients+=($!)
KVS_ENDPOINTS=$url KVS_CA_FILE=$work/trusted.pem "$build_dir/bin/kvsctl" watch notes >"$work/watch" 2>&1 &
clients+=($!)
both_notice 3000
server_kill
serve_with new
both_notice 4000
server_stop
