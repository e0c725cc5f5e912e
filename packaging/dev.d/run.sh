# SPDX-License-Identifier: MIT
# shellcheck shell=bash

# Uses real data: every package in the Debian package index of this machine becomes a JSON item, written with the
# batch API. A machine without such an index gets invented packages. Then prints five requests with their responses.

LOAD_CHUNK=500 # operations of one batch

# Prints packages in the format of the index, with the names, sections and sizes that five_requests asks for.
invented_packages() {
    local n name section
    for ((n = 1; n <= 3000; n++)); do
        name=libsample$n section=libs
        [ $((n % 100)) != 0 ] || name=shell$n section=shells
        [ $n != 100 ] || name=bash
        printf 'Package: %s\nVersion: 1.%d\nSection: %s\nMaintainer: Team %d\n' $name $n $section $((n % 20))
        printf 'Installed-Size: %d\nDescription: sample data\n\n' $((n * n / 5))
    done
}

# One batch line per package: {"op":"put","key":NAME,"content_type":"application/json","value":TEXT}.
packages_as_operations() { LC_ALL=C awk -f packaging/dev.d/packages.awk; }

api() { curl --silent --show-error --fail-with-body --max-time 60 "$@"; }

wait_until_ready() {
    local pid=$1 file=$2 waited=0
    while [ ! -s "$file" ] || ! url=$(jq -er '.endpoints.rest[0]' "$file" 2>/dev/null) ||
        ! curl --silent --fail --output /dev/null --max-time 5 "$url/readyz"; do
        kill -0 "$pid" 2>/dev/null || die "kvsd has exited; its log is above"
        sleep 0.1
        waited=$((waited + 1))
        [ $waited -lt 1200 ] || die "kvsd is not ready after 120 s: curl $url/readyz says why"
    done
}

progress() { # DONE TOTAL STARTED_NS
    local ns rate width=30 filled
    ns=$(($(date +%s%N) - $3 + 1))
    rate=$(($1 * 1000000000 / ns))
    filled=$(($1 * width / $2))
    printf '\r  [%-*s] %6d of %d packages, %d/s ' "$width" \
        "$(printf '%*s' "$filled" '' | tr ' ' '#')" "$1" "$2" "$rate"
}

load_packages() {
    local url=$1 work=$2 total=0 loaded=0 started failed chunk
    if apt-cache dumpavail 2>/dev/null | packages_as_operations >"$work/operations" && [ -s "$work/operations" ]; then
        say "loading this machine's package index"
    else
        say "loading invented packages, because this machine has no Debian package index"
        invented_packages | packages_as_operations >"$work/operations"
    fi
    total=$(wc -l <"$work/operations")
    rm -f "$work"/chunk.*
    split -l $LOAD_CHUNK -a 4 "$work/operations" "$work/chunk."
    started=$(date +%s%N)
    for chunk in "$work"/chunk.*; do
        api -H 'Content-Type: application/x-ndjson' --data-binary "@$chunk" \
            "$url/v1/tables/packages/batch" >"$work/results"
        failed=$(grep -cv '"status":20[014]' "$work/results" || true)
        [ "$failed" -eq 0 ] || {
            grep -v '"status":20[014]' "$work/results" | head -3 >&2
            die "$failed operations failed; the first are above"
        }
        loaded=$((loaded + $(wc -l <"$chunk")))
        progress $loaded "$total" "$started"
    done
    printf '\n'
    rm -f "$work"/chunk.* "$work/operations" "$work/results"
}

table_exists() { curl --silent --fail --output /dev/null "$1/v1/tables/packages"; }

create_table() {
    api -H 'Content-Type: application/json' --data '{
        "name": "packages", "partitions": 8, "indexes": [
            {"name": "section", "type": "string", "path": "/section"},
            {"name": "maintainer", "type": "string", "path": "/maintainer"},
            {"name": "installed_size", "type": "number", "path": "/installed_size"}]}' \
        "$1/v1/tables" >/dev/null
}

show() { # TITLE curl-arguments.. URL
    local title=$1 word
    shift
    printf '\n-- %s\n$ curl' "$title"
    for word; do
        case $word in
            *[!a-zA-Z0-9_.:/-]*) printf " '%s'" "$word" ;;
            *) printf ' %s' "$word" ;;
        esac
    done
    printf '\n'
    curl --silent --show-error --max-time 30 "$@" | tr -d '\r' | sed -E 's/^(.{400}).+/\1 .. and more/' | head -20
    printf '\n'
}

five_requests() {
    local items="$1/v1/tables/packages/items" indexes="$1/v1/tables/packages/indexes" page next etag
    say "five requests"
    show "1. get one item" -i "$items/bash"
    page=$(api "$items?prefix=lib&limit=3&values=false")
    next=$(jq -r .next <<<"$page")
    show "2. list by prefix, a page of three" "$items?prefix=lib&limit=3&values=false"
    show "   and the next page, by its cursor" \
        "$items?prefix=lib&limit=3&values=false&cursor=$next"
    show "3. query by index: a section" "$indexes/section/items?eq=shells&limit=3&values=false"
    show "   and by number range: 1 to 2 GiB installed, largest first" \
        "$indexes/installed_size/items?from=1048576&to=2097152&order=desc&limit=3&values=false"
    curl --silent --output /dev/null -X PUT -H 'Content-Type: text/plain' --data 'first' "$items/a-note"
    etag=$(curl --silent --head "$items/a-note" | tr -d '\r' | awk 'tolower($1) == "etag:" { print $2 }')
    show "4. conditional put: only if the version is still $etag" -i -X PUT \
        -H "If-Match: $etag" -H 'Content-Type: text/plain' --data 'second' "$items/a-note"
    show "   once more with the same condition: the version has moved on" -i -X PUT \
        -H "If-Match: $etag" -H 'Content-Type: text/plain' --data 'third' "$items/a-note"
    show "5. put with a time to live" -i -X PUT -H 'Content-Type: text/plain' --data 'gone soon' \
        "$items/a-note?ttl=5s"
    show "   read it back: KVS-Expires-At says when it expires" -i "$items/a-note"
}

# Creates a dashboard user once, with a random password that only the owner of the file can read.
dashboard_user() { # DIRECTORY of the file `users`
    [ -e "$1/dashboard-password" ] && [ -e "$1/users" ] && return
    (umask 077 && head -c 15 /dev/urandom | base64 | tr '+/' '-_' >"$1/dashboard-password")
    build/bin/kvsd user delete admin --file "$1/users" >/dev/null 2>&1 || true
    build/bin/kvsd user new admin --role admin --file "$1/users" <"$1/dashboard-password" >/dev/null
}

dashboard_tell() { # URL DIRECTORY; URL is empty if the server was given other addresses
    [ -n "$1" ] || return 0
    printf '  dashboard     %s\n  log in as     admin, password ' "$1"
    if [ -t 1 ]; then
        printf '%s (kept in %s)\n' "$(<"$2/dashboard-password")" "$2/dashboard-password"
    else
        printf 'in %s\n' "$2/dashboard-password"
    fi
}

# Prints an argument of kvsd. If it replaces the addresses of the API, the dashboard gets a free port.
with_dashboard() { # ARGUMENT
    local value=${1#*plugins.transport.rest.listen=} addresses
    addresses=$(sed -E 's/^ *\[(.*)\] *$/\1/' <<<"$value")
    if [ "$value" = "$1" ] || [[ $value == */dashboard* ]]; then
        printf '%s\n' "$1"
    else
        printf '%s\n' "${1%"$value"}[$addresses, 127.0.0.1:0/dashboard]"
    fi
}

# Prints the usual port of Redis if nothing listens on it, or else 0, which selects a free one.
redis_port() { grep -qs '^ *[0-9]*: [0-9A-F]*:18EB [0-9A-F:]* 0A ' /proc/net/tcp{,6} && echo 0 || echo 6379; }

verb_run() {
    local data=${KVS_DATA_DIR:-$PWD/build/standalone} url='' argument arguments=()
    say "building: some minutes the first time"
    build_programs
    command -v redis-cli >/dev/null || install_missing redis-tools
    mkdir -p "$data"
    data=$(cd "$data" && pwd)
    rm -f "$data/endpoints.json"
    dashboard_user "$data"
    say "starting build/bin/kvsd -c etc/standalone.yaml, data in $data"
    [ ! -e build/lib/kvs/plugins/transport-resp.so ] ||
        set -- --set "plugins.transport.resp.listen=127.0.0.1:$(redis_port)" --set 'plugins.procedure.redis={}' \
            --set 'plugins.command.json={}' "$@"
    [ ! -e build/lib/kvs/plugins/transport-resp.so ] || [ ! -e build/lib/kvs/plugins/command-search.so ] ||
        set -- --set 'plugins.command.search={}' "$@"
    for argument; do arguments+=("$(with_dashboard "$argument")"); done
    build/bin/kvsd -c etc/standalone.yaml --set "node.data_dir=$data" "${arguments[@]}" &
    run_pid=$! # not local: traps outlive this function
    # After Ctrl-C the server needs a moment for its shutdown.
    trap 'kill -TERM $run_pid 2>/dev/null; wait $run_pid; exit $?' INT TERM
    trap 'kill -TERM $run_pid 2>/dev/null || true' EXIT
    wait_until_ready "$run_pid" "$data/endpoints.json"
    if [ -e "$data/packages.loaded" ] && table_exists "$url"; then
        say "found the table from the last run; nothing to load"
    else
        # If the previous load was interrupted, it is repeated: writing existing items again changes nothing else.
        table_exists "$url" || create_table "$url"
        load_packages "$url" "$data"
        touch "$data/packages.loaded"
    fi
    five_requests "$url"
    say "serving at $url until Ctrl-C"
    cat <<TEXT
  try           build/bin/kvsctl top --endpoint $url
  the API       $url/openapi.json
  metrics       $url/metrics
TEXT
    jq -r '.endpoints.resp[0] // empty | "  as Redis      redis-cli -u \(.) incr visits"' "$data/endpoints.json"
    dashboard_tell "$(jq -r '.services.dashboard // ""' "$data/endpoints.json")" "$data"
    wait "$run_pid"
}
