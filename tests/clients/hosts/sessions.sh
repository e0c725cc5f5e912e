#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The session examples in real application servers. They reach kvs through nginx, which compresses,
# and which responds with 502 while kvs restarts.
#
#   sessions.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
# shellcheck source=tests/clients/adapters.sh
. "$source_dir/tests/clients/adapters.sh"
PATH=$PATH:/usr/sbin
for program in nginx uwsgi_python3 gunicorn; do
    command -v $program >/dev/null || {
        echo "clients_sessions: skipped: $program is not installed; see packages-all.txt"
        exit 77
    }
done

proxy='' app=''
trap 'kill -INT $proxy $app 2>/dev/null || true; cleanup' EXIT

free_port() {
    python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])'
}

wait_for() { # PID URL
    until curl -sf -o /dev/null "$2"; do
        kill -0 "$1" 2>/dev/null || fail "nothing serves $2: $(cat "$work/said")"
        sleep 0.1
    done
}

# FILE in sdk: prints this example, for the address of nginx.
example() {
    sed "s|http://127.0.0.1:9200|$proxy_url|" "$source_dir/sdk/$1"
}

# NAME COMMAND..: starts the application on $port, and restarts kvs while users visit it.
serves() {
    local name=$1 visitors keep_going
    shift
    "$@" >"$work/said" 2>&1 &
    app=$!
    wait_for "$app" "http://127.0.0.1:$port/"
    rm -f input output
    mkfifo input output
    python3 "$here/hosts/visitors.py" "http://127.0.0.1:$port" <input >output &
    visitors=$!
    exec {keep_going}>input
    {
        read -r _
        server_stop
        server_start --set "plugins.transport.rest.listen=${url#http://}" {keep_going}>&-
        exec {keep_going}>&-
        echo "clients_sessions: $name: $(cat)"
    } <output
    wait "$visitors" || fail "$name: $(tail -n 20 "$work/said")"
    kill -INT "$app"
    wait "$app" || true
    app=''
}

server_start
cd "$work"
proxy_url=http://127.0.0.1:$(free_port)
cat >nginx.conf <<NGINX
daemon off;
master_process off;
pid $work/nginx.pid;
events {}
http {
    access_log off;
    client_body_temp_path $work/nginx; proxy_temp_path $work/nginx; fastcgi_temp_path $work/nginx;
    uwsgi_temp_path $work/nginx; scgi_temp_path $work/nginx;
    gzip on; gzip_types *; gzip_min_length 1;
    server {
        listen ${proxy_url#http://};
        location / { proxy_pass $url; proxy_set_header Host \$http_host; }
    }
}
NGINX
nginx -c "$work/nginx.conf" -e "$work/nginx.log" >"$work/said" 2>&1 &
proxy=$!
wait_for "$proxy" "$proxy_url/readyz"

example python/examples/sessions.py >app.py
port=$(free_port)
serves uWSGI uwsgi_python3 --http-socket "127.0.0.1:$port" --master --processes 4 --module app:app --disable-logging
port=$(free_port)
serves "gunicorn with gevent" gunicorn --bind "127.0.0.1:$port" --workers 2 --worker-class gevent app:app
port=$(free_port)
serves "the same, preloaded" gunicorn --bind "127.0.0.1:$port" --workers 2 --worker-class gevent --preload app:app

if adapter_of javascript; then
    mkdir node_modules
    ln -s "$source_dir/sdk/javascript" node_modules/kvs
    ln -s "$source_dir/sdk/javascript/node_modules/express" node_modules/express
    port=$(free_port)
    example javascript/examples/sessions.mjs | sed "s/listen(3000/listen($port, '127.0.0.1'/" >app.mjs
    serves Express node app.mjs
    # Like a browser, this one accepts compressed responses, which have weak ETags.
    port=$(free_port)
    sed -i "s|from 'kvs'|from './node_modules/kvs/dist/browser.js'|; s/listen([0-9]*/listen($port/" app.mjs
    serves "Express with fetch" node app.mjs
fi
grep -q 'connect() failed' nginx.log || echo "clients_sessions: no request arrived during a restart"
server_stop
