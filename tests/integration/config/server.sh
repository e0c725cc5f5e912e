#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The config server with a real repository: merging, labels, versions, invalid files, an unavailable repository.
#
#   server.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
config=$source_dir/etc/config.yaml
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
repo=$work/repo
export GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1

in_repo() {
    git -C "$repo" -c user.name=test -c user.email=test@localhost "$@"
}

commit() { # MESSAGE: $head is the new commit
    in_repo add --all
    in_repo commit --quiet --message "$1"
    head=$(in_repo rev-parse HEAD)
}

refresh() {
    request POST /v1/config/refresh --max-time 100
    expect 200
}

make_repository() {
    git init --quiet --initial-branch main "$repo"
    printf 'color: red\nsize: 1\nlist: [1, two]\n' >"$repo/application.yaml"
    printf 'size: 2\ndb: {host: a, port: 5432}\n' >"$repo/orders.yaml"
    printf 'region: eu\n' >"$repo/application-eu.yaml"
    printf 'db:\n  host: b\nzip: 007\nmore: "1"\n' >"$repo/orders-prod.yaml"
    mkdir "$repo/nginx"
    printf 'listen 80;\n' >"$repo/nginx/site.conf"
    commit one
    first=$head
}

merges() {
    request GET /v1/config/orders/prod,eu
    expect 200 ETag
    expect_json .config '{"color":"red","size":2,"list":[1,"two"],"db":{"host":"b","port":5432},"zip":"007","more":"1","region":"eu"}'
    expect_json .sources '["application.yaml","orders.yaml","orders-prod.yaml","application-eu.yaml"]'
    expect_json .version "\"$head\""
    request GET '/v1/config/orders/prod?origins=true'
    expect_json '.origins["db.host"]' '"orders-prod.yaml:2:9"'
    expect_json '.origins["db.port"]' '"orders.yaml:2:21"'
    request GET /v1/config/unheard-of/dev
    expect_json .config '{"color":"red","size":1,"list":[1,"two"]}'
    request GET '/v1/config/or%2Fders/prod'
    expect_code 400 malformed
    request GET "/v1/config/orders/$(seq -s , 32)"
    expect 200
    request GET "/v1/config/orders/$(seq -s , 33)"
    expect_code 400 malformed
}

labels_and_versions() {
    in_repo tag v1
    in_repo branch team/blue
    sed -i s/red/blue/ "$repo/application.yaml"
    commit two
    refresh
    expect_json .version "\"$head\""
    expect_json .reachable true
    for label in v1 team%2Fblue "$first" "${first:0:10}"; do
        request GET "/v1/config/orders/prod/$label"
        expect 200
        expect_json '[.config.color, .version]' "[\"red\",\"$first\"]"
        request GET "/v1/config/orders/prod/$label" -H "If-None-Match: $(header ETag)"
        expect 304 ETag
    done
    request GET /v1/config/orders/prod/main
    expect_json .config.color '"blue"'
    for label in nothing 0123456 HEAD main~1 ..; do
        request GET "/v1/config/orders/prod/${label/../%2e%2e}"
        expect_code 404 not_found
    done
    request GET "/v1/config/orders/prod?after=$head&wait=10ms"
    expect 304 ETag
    request GET "/v1/config/orders/prod/v1?after=$first&wait=10ms"
    expect 304 ETag
}

wait_for_polls() { # COUNT [CURL ARGUMENTS]: until that many requests wait in the server
    for _ in $(seq 1200); do
        request GET /metrics "${@:2}"
        ! grep -qx "kvs_requests_in_flight $(($1 + 1))" "$work/body" || return 0
        sleep 0.05
    done
    fail "there are not $1 requests that wait"
}

long_polls() { # for the served label, and for another branch
    curl -s "$url/v1/config/orders/prod?after=$head&wait=60s" >"$work/served" &
    local served=$!
    curl -s "$url/v1/config/orders/prod/team%2Fblue?after=$first&wait=60s" >"$work/other" &
    local other=$!
    wait_for_polls 2
    sed -i s/blue/green/ "$repo/application.yaml"
    commit three
    in_repo branch --force team/blue
    refresh
    wait "$served" "$other"
    [ "$(jq -r .config.color "$work/served" "$work/other" | xargs)" = 'green green' ] ||
        fail "the long polls got $(cat "$work/served" "$work/other")"
}

files() {
    request GET /v1/config/orders/prod/main/files/nginx%2Fsite.conf
    expect 200 ETag
    expect_body 'listen 80;'
    request GET /v1/config/orders/prod/main/files/nginx/site.conf
    expect 200 ETag X-Content-Type-Options Content-Security-Policy
    expect_body 'listen 80;'
    request GET /v1/config/orders/prod/main/files/nginx%2Fsite.conf -H "If-None-Match: $(header ETag)"
    expect 304
    ln -s /etc/passwd "$repo/passwd"
    ln -s /etc "$repo/etc"
    printf 'a\0b' >"$repo/binary"
    head -c 5000000 /dev/zero | tr '\0' x >"$repo/huge"
    commit files
    refresh
    for path in passwd etc%2Fpasswd ..%2f..%2fetc%2fpasswd %2Fetc%2Fpasswd ../main nginx .git%2Fconfig; do
        request GET "/v1/config/orders/prod/main/files/$path"
        expect_code 404 not_found
    done
    request GET /v1/config/orders/prod/main/files//etc/passwd
    expect_code 404 resource_not_found
    request GET /v1/config/orders/prod/main/files/huge
    expect_code 413 too_large
    request GET /v1/config/orders/prod/main/files/binary
    expect_code 415 unsupported_media
}

broken() { # FILE LINE COLUMN WORDS [SERVING]: the file is named, and its last valid version is served
    local version=$good # responses that need no invalid file are from the new commit
    commit "bad $1"
    [ "$1" = orders.yaml ] || version=$head
    refresh
    expect_json .version "\"$head\""
    expect_json .refused.version "\"$head\""
    expect_json '.refused.problems[0] | [.file, .line, .column, .serving]' "[\"$1\",$2,$3,\"${5:-nothing}\"]"
    jq -r '.refused.problems[0].detail' "$work/body" | grep -qF -e "$4" || fail "'$4' is not reported"
    request GET /v1/config/orders/prod
    expect_json '[.version, .config.size]' "[\"$version\",2]"
    in_repo reset --quiet --hard "$good"
}

bad_files() {
    local lkg='last good version'
    good=$head
    printf 'a: 1\nb: [1, 2\nc: 3\n' >"$repo/orders.yaml"
    broken orders.yaml 3 2 'sequence that begins in line 2' "$lkg"
    printf 'a: 1\na: 2\n' >"$repo/orders.yaml"
    broken orders.yaml 2 1 duplicate "$lkg"
    printf 'a: 1\na: 2\n' >"$repo/"$'\377.yaml' # git accepts any name, JSON does not
    broken '?.yaml' 2 1 duplicate
    printf 'a: 1\nb: *x\n' >"$repo/new.yaml"
    broken new.yaml 2 4 'no anchor'
    printf 'a: \377\n' >"$repo/new.yaml"
    broken new.yaml 0 0 UTF-8
    ln -s orders.yaml "$repo/new.yaml"
    broken new.yaml 0 0 'symbolic link'
    head -c 5000000 /dev/zero | tr '\0' x >"$repo/new.yaml"
    broken new.yaml 0 0 'bytes'
    request GET /v1/config/new/prod # this label was never served before, so there is no valid version
    expect_code 409 conflict
    request GET /new/prod # never a 404, because clients would start without a configuration
    expect 500
    refresh # a forced push removes the invalid commit: there are no problems any more
    expect_json .refused null
    expect_json .version "\"$good\""
}

# A valid version is kept across other changes and a restart, until the file is corrected.
keeps_good_versions() {
    printf 'size: 3\nmode: new\nlist: [' >"$repo/orders.yaml"
    commit broken
    refresh
    printf 'color: pink\nsize: 1\nlist: [1, two]\n' >"$repo/application.yaml"
    commit 'another file'
    refresh
    expect_json '.refused.problems | length' 1
    request GET /v1/config/orders/dev
    expect_json '[.config.size, .config.color, .config.mode]' '[2,"pink",null]'
    server_stop
    server_start "${options[@]}"
    refresh
    expect_json '.refused.problems[0].serving' '"last good version"'
    request GET /v1/config/orders/dev
    expect_json '[.config.size, .config.color]' '[2,"pink"]'
    printf 'size: 3\ndb: {host: a, port: 5432}\n' >"$repo/orders.yaml"
    commit mended
    refresh
    expect_json .refused null
    request GET /v1/config/orders/dev
    expect_json .config.size 3
    in_repo reset --quiet --hard "$good"
    refresh
}

named() { # APPLICATION VERSION: a request for that commit returns the same response
    local answer
    request GET "/v1/config/$1/dev"
    expect_json .version "\"$2\""
    answer=$(jq -cS '[.config, .sources]' "$work/body")
    request GET "/v1/config/$1/dev/$2"
    expect 200
    [ "$(jq -cS '[.config, .sources]' "$work/body")" = "$answer" ] || fail "$1 is not that of $2: $answer"
    request GET "/$1/dev"
    expect_json .version "\"$2\""
}

# Imported files are checked, too, even in folders that are not read. One that was deleted is kept.
imports() {
    mkdir "$repo/shared"
    echo 'pool: 1' >"$repo/shared/db.yaml"
    echo 'spring.config.import: shared/db.yaml' >"$repo/importer.yaml"
    commit imports
    refresh
    expect_json .refused null
    echo 'pool: [' >"$repo/shared/db.yaml"
    commit 'the imported file is broken'
    refresh
    expect_json '.refused.problems[] | [.file, .serving]' '["shared/db.yaml","last good version"]'
    request GET /v1/config/importer/dev
    expect_json .config.pool 1
    in_repo rm --quiet shared/db.yaml
    commit 'the imported file is gone'
    refresh
    expect_json '.refused.problems[] | [.file, .serving]' '["importer.yaml","last good version"]'
    request GET /v1/config/importer/dev
    expect_json .config.pool 1
    in_repo reset --quiet --hard "$good"
    refresh
}

# While files are invalid, the version of a response is still a commit that gives it. Only clients that get
# something new are woken.
versions() {
    local sound shop etag
    printf 'size: 1\n' >"$repo/shop.yaml"
    commit sound
    sound=$head
    refresh
    request GET /v1/config/orders/dev
    etag=$(header ETag)
    curl -s "$url/v1/config/orders/dev?after=$sound&wait=60s" >"$work/waits" &
    local waits=$!
    curl -s "$url/v1/config/shop/dev?after=$sound&wait=60s" >"$work/woken" &
    local woken=$!
    wait_for_polls 2
    printf 'size: [' >"$repo/orders.yaml"
    printf 'size: 2\n' >"$repo/shop.yaml"
    commit 'orders are broken'
    shop=$head
    refresh
    wait "$woken"
    [ "$(jq -r .version "$work/woken")" = "$shop" ] || fail "shop got $(cat "$work/woken")"
    named orders "$sound"
    named shop "$shop"
    request GET /v1/config/orders/dev -H "If-None-Match: $etag"
    expect 304
    printf 'size: [' >"$repo/shop.yaml"
    commit 'both are broken'
    refresh
    named orders "$sound"
    named shop "$shop"
    named other "$head"
    server_stop_waiting "$waits"
    server_start "${options[@]}"
    refresh
    named orders "$sound"
    named shop "$shop"
    curl -s "$url/v1/config/orders/dev?after=$sound&wait=60s" >"$work/waits" &
    waits=$!
    wait_for_polls 1
    cp "$repo/application.yaml" "$work/application.yaml"
    echo 'more: 1' >>"$repo/application.yaml" # no commit contains both this and valid orders
    commit 'everybody gets more'
    refresh
    wait "$waits"
    [ "$(jq -r '.version, .config.more' "$work/waits" | xargs)" = "$head 1" ] ||
        fail "orders got $(cat "$work/waits")"
    cp "$work/application.yaml" "$repo/application.yaml"
    commit 'everybody gets less'
    refresh
    named orders "$sound"
    in_repo reset --quiet --hard "$good"
    refresh
    named orders "$good"
}

server_stop_waiting() { # PID of a long poll, which must end without having received anything
    kill -0 "$1" 2>/dev/null || fail "the long poll of an answer that stayed ended: $(cat "$work/waits")"
    server_stop
    wait "$1"
    [ ! -s "$work/waits" ] || fail "the long poll got $(cat "$work/waits")"
}

values() { # placeholders and encrypted values
    local sealed
    request POST /v1/config/seal --data-binary 's3cret: "x"'
    expect 200
    sealed=$(cat "$work/body")
    case $sealed in '{cipher}'*) ;; *) fail "this is not encrypted: $sealed" ;; esac
    cat >"$repo/shop.yaml" <<YAML
port: 8080
url: "http://\${host:-localhost}:\${port}/"
same: \${port}
far: \${list.of.none:-}
client: \$\${HOME}
password: '$sealed'
again: \${password}
YAML
    commit values
    refresh
    request GET /v1/config/shop/dev
    expect_json .config.url '"http://localhost:8080/"'
    expect_json .config.same 8080
    expect_json .config.client '"${HOME}"'
    expect_json '[.config.password, .config.again]' '["s3cret: \"x\"","s3cret: \"x\""]'
    good=$head
    printf "a: 1\nb: '{cipher}AAAA'\n" >"$repo/shop.yaml"
    commit 'sealed by others'
    refresh
    expect_json '.refused.problems[0] | [.file, .line, .serving]' '["shop.yaml",2,"last good version"]'
    request GET /v1/config/shop/dev
    expect_json '[.version, .config.same, .config.invalid]' "[\"$good\",8080,null]"
    printf 'a: ${nowhere}\nb: ${c}\nc: ${b}\nd: ${PORT:8080}\n' >"$repo/lost.yaml" # clients may know this name
    in_repo reset --quiet --hard "$good"
    commit lost
    refresh
    expect_json .refused null
    request GET /v1/config/lost/dev
    expect_json '[.config.a, .config.d]' '["${nowhere}",8080]'
}

history() {
    request GET '/v1/config/orders/prod/main/history/application.yaml?limit=2'
    expect_json '[.commits[].message]' '["three","two"]'
    request GET /v1/config/orders/prod/main/history/never.yaml
    expect_code 404 not_found
    request GET "/v1/config/orders/prod/main/changes?from=$first"
    expect_json .changes '[{"name":"color","from":"red","to":"green"}]'
    in_repo tag empty "$(in_repo commit-tree -m empty "$(in_repo mktree </dev/null)")"
    refresh
    request GET "/v1/config/shop/prod/main/changes?from=empty"
    expect_json '[.changes[].name]' '["color","size","list"]'
}

hook() { # STATUS BODY SECRET
    local mac
    mac=$(printf %s "$2" | openssl dgst -sha256 -hmac "$3" -r)
    request POST /v1/config/refresh -d "$2" -H "X-Hub-Signature-256: sha256=${mac%% *}"
    expect "$1"
}

compositions() { # configurations for kvsd are validated like kvsd does
    cat >"$repo/storage.yaml" <<'YAML'
plugins:
  persistence:
    wal: {segment_size: 32MiB}
  transport:
    rest: {listen: '$${KVS_NO_SUCH_VARIABLE}'}
YAML
    commit storage
    refresh
    expect_json .refused null
    good=$head
    sed -i 's/32MiB/32MB/' "$repo/storage.yaml"
    broken storage.yaml 3 25 "Did you mean '32MiB'" 'last good version'
    printf 'plugins:\n  persistence:\n    wal: {segment_sice: 1}\n' >"$repo/storage-prod.yaml"
    broken storage-prod.yaml 3 25 segment_size
}

validates() { # documents that are not in a repository yet; every problem is reported once
    local type='Content-Type: application/json'
    request POST /v1/config/validate -H "$type" \
        -d '{"files":{"application.yaml":"a: }\n","shop.yaml":"c: 1\nc: 2\n","x.yaml":"d: [1\n"}}'
    expect 200
    expect_json '[.problem_count, (.problems[] | .file)]' '[3,"application.yaml","shop.yaml","x.yaml"]'
    request POST /v1/config/validate -H "$type" -d '{"files":{"shop.yaml":"a: 1\n","notes.txt":""}}'
    expect_json . '{"problem_count":0,"problems":[],"hints":[],"left_out_count":0,"left_out":[]}'
    request POST /v1/config/validate -H "$type" -d '{"files":{"shop.yml":"u: ${db.hots}${HOST}${x:1}${db}${p}","shop-a.yml":"p: 1","application.yml":"db: {host: 1}"}}'
    expect_json '[.problem_count, (.hints[] | .file, .column)]' '[0,"shop.yml",4]'
    jq -e '.hints[0].detail | endswith("Did you mean '"'db.host'"'?")' "$work/body" >"$work/out" || fail "no hint"
    request POST /v1/config/validate -H "$type" -d '{"files":{"a/b/shop.yml":"a: 1\n","a/notes.txt":""}}'
    expect_json .left_out '["a/b/shop.yml"]'
    request POST /v1/config/validate -H "$type" \
        -d '{"files":{"shop.yml":"spring.config.import: [a/b.yml, no.yml, \"optional:no\"]","a/b.yml":""}}'
    expect_json '[(.problems[] | .file, .column), .left_out_count]' '["shop.yml",33,0]'
    for body in '{}' '[]' '{"files":1}' '{"files":{"a.yaml":1}}' '{"files":{"../a.yaml":""}}' '{"files":{}' \
        '{"files":{"":""}}' '{"files":{".git":""}}' '{"files":{"a\u0000.yaml":""}}' '{"files":{},"more":1}'; do
        request POST /v1/config/validate -H "$type" -d "$body"
        expect_code 400 malformed
    done
    request GET /v1/config/orders/prod
    expect_json .version "\"$head\""
}

metrics() {
    request GET /metrics
    grep -qx 'kvs_config_reachable 1' "$work/body" || fail "no metric says that git was reached"
    grep -qx 'kvs_config_refused 1' "$work/body" || fail "no metric reports invalid files"
    awk -v now="$(date +%s)" '$1 == "kvs_config_synced_seconds" && $2 > now - 600 && $2 <= now { found = 1 }
        END { exit !found }' "$work/body" || fail "no metric says when git was reached"
    refresh
    request GET /metrics
    grep -qx 'kvs_config_refused 0' "$work/body" || fail "a metric still reports invalid files"
}

webhooks() {
    hook 200 '{"push":1}' hush
    hook 409 '{"push":1}' hush # the same webhook again
    hook 403 '{"push":2}' guess
    hook 200 '{"push":2}' hush
    mv "$repo" "$repo.away"
    hook 200 '{"push":3}' hush
    expect_json .reachable false
    mv "$repo.away" "$repo"
    hook 200 '{"push":3}' hush # it is sent again, because nothing was fetched
    expect_json .reachable true
    hook 409 '{"push":3}' hush
    request POST /v1/config/refresh -H 'X-Hub-Signature-256: sha256=00'
    expect 403
}

# Long histories of files that never existed do not delay configurations. They are made longer until all of them
# take longer than five configurations, so the test does not depend on the speed of the machine.
long_history() {
    local i commits=10000 asking
    while :; do
        for i in $(seq $commits); do
            printf 'commit refs/heads/long\ncommitter t <t@t> %d +0000\ndata 0\n' "$i"
            printf 'M 644 inline application.yaml\ndata 10\na: %07d\n' "$i"
        done | git -C "$repo" fast-import --quiet --force
        refresh
        asking=()
        for i in $(seq 40); do
            curl -s --max-time 100 -o "$work/asked-$i" "$url/v1/config/orders/prod/long/history/never-$i" &
            asking+=($!)
        done
        for i in $(seq 5); do
            request GET /v1/config/new/prod/long
            expect 200
        done
        ! kill -0 "${asking[@]}" 2>/dev/null || break
        commits=$((commits * 4))
    done
    server_stop
    wait "${asking[@]}" || true
    server_start "${options[@]}"
}

# Thousands of documents, each of which is checked by a kvsd process, delay neither new commits nor the shutdown.
long_validation() {
    local checking
    jq -cn '{files: ([range(3000) | {"x\(.)-a-b-c.yaml": "plugins: {transport: {rest: {}}}"}] | add)}' \
        >"$work/files" # kvsd checks each of them, in each of its profiles
    curl -s --max-time 60 -o "$work/checked" -H 'Content-Type: application/json' --data-binary "@$work/files" \
        "$url/v1/config/validate" &
    checking=$!
    until compgen -G "$data/config/part-*" >"$work/out"; do # the first ones are being checked
        kill -0 $checking 2>/dev/null || fail "it was not checked: $(head -c 300 "$work/checked")"
        sleep 0.01
    done
    request POST /v1/config/refresh
    expect 200
    server_stop
    wait "$checking" || true
    grep -q '"stopping"' "$work/checked" || fail "it was checked too quickly: $(head -c 300 "$work/checked")"
    server_start "${options[@]}"
}

without_git() {
    local tip
    in_repo branch --move main gone
    refresh
    expect_json '[.reachable, .version, .error]' \
        "[true,\"$good\",\"there is no branch, tag or commit 'main'\"]"
    tip=$(in_repo rev-parse team/blue)
    mv "$repo" "$repo.away"
    refresh
    expect_json '[.reachable, .version]' "[false,\"$good\"]"
    request GET /v1/config/orders/prod/pushed-meanwhile
    expect 404
    expect_json '.detail | contains("does not respond")' true
    request GET /orders/prod/pushed-meanwhile
    expect 404
    server_stop
    server_start "${options[@]}"
    request GET /v1/config/orders/prod
    expect_json .version "\"$good\""
    rm -f "$data/config/mirror.git/objects/${tip:0:2}/${tip:2}"
    refresh # a damaged mirror is kept while there is no other one
    request GET /v1/config/orders/not-asked-before
    expect_json .version "\"$good\""
    mv "$repo.away" "$repo"
    in_repo branch --move gone main
    find "$data/config/mirror.git/objects" -type f -exec truncate --size 0 {} +
    printf 'size: 4\n' >"$repo/orders.yaml"
    commit healed
    refresh # the damaged mirror is replaced
    request GET /v1/config/orders/dev
    expect_json '[.version, .config.size]' "[\"$head\",4]"
    truncate --size 0 "$data/config/mirror.git/HEAD" # like after a power failure
    printf 'size: 5\n' >"$repo/orders.yaml"
    commit "healed again"
    refresh
    request GET /v1/config/orders/dev
    expect_json '[.version, .config.size]' "[\"$head\",5]"
    server_stop
}

shallow() { # with a depth, there are only the latest commits
    local data=$work/shallow
    server_start --set "plugins.service.config.repository=file://$repo" --set plugins.service.config.depth=2
    request GET /v1/config/orders/prod/main/history/orders.yaml
    expect_json '[.commits[].message]' '["healed again","healed"]'
    server_stop
}

directory() {
    mkdir "$work/plain"
    echo 'a: 1' >"$work/plain/application.yaml"
    echo '# as everybody' | tee "$work/plain/orders.yaml" >"$work/plain/shop.yaml"
    # Credentials are only needed for a repository.
    server_start --set "plugins.service.config.repository=$work/plain" \
        --set plugins.service.config.backend=directory --set "plugins.service.config.key_file=$work/none" \
        --set "plugins.service.config.password_file=$work/none"
    request GET /v1/config/orders/dev
    expect_json .config '{"a":1}'
    first=$(jq -r .version "$work/body")
    echo 'a: 2' >"$work/plain/application.yaml"
    refresh
    request GET /v1/config/orders/dev
    expect_json .config '{"a":2}'
    request GET "/v1/config/orders/dev/$first"
    expect_json .config '{"a":1}'
    server_stop
}

mounted() { # as Kubernetes mounts and updates a ConfigMap
    local volume=$work/volume n
    mkdir "$volume"
    ln -s ..data/shop.yml ..data/sub "$volume"
    echo 'secret: 1' >"$work/outside.yml"
    ln -s ../outside.yml "$volume/out.yml"
    ln -s "$work/outside.yml" "$volume/absolute.yml"
    ln -s . "$volume/circle"
    for n in 1 2; do
        mkdir -p "$volume/..$n/sub"
        echo 'spring.config.import: sub/db.yml' >"$volume/..$n/shop.yml"
        echo "a: $n" >"$volume/..$n/sub/db.yml"
        ln -sfn "..$n" "$volume/..data"
        rm -rf "$volume/..$((n - 1))"
        [ "$n" = 2 ] || server_start --set "plugins.service.config.repository=$volume" \
            --set plugins.service.config.backend=directory
        refresh
        expect_json '[.refused.problems[].file]' '["absolute.yml","out.yml"]'
        request GET /v1/config/shop/dev
        expect_json .config.a "$n"
    done
    "$build_dir/bin/kvsctl" config validate "$volume" --endpoint "$url" -o table >"$work/said"
    grep -q 'all 2 files are well-formed' "$work/said" || fail "validate does not follow links: $(cat "$work/said")"
    echo 'a: [' >"$volume/sub/db-prod.yml" # it is only read because db.yml is imported
    printf 'a: 2\na.b: 3\n' >"$volume/sub/db.yml"
    n=$(git -C "$data/config/mirror.git" rev-parse main)
    refresh
    expect_json '.refused.problems[2].file' '"sub/db-prod.yml"'
    request GET "/v1/config/shop/dev/main/changes?from=$n"
    expect_json .changes '[{"name":"a.b","to":3}]'
    server_stop
}

tokens() { # a token for one application cannot read the configuration of others
    local token path
    token=$("$build_dir/bin/kvsd" token new --name a --role viewer --tables orders \
        --file "$work/tokens" 2>/dev/null)
    server_start --set "plugins.service.config.repository=$work/plain" \
        --set plugins.service.config.backend=directory --set "node.access.tokens_file=$work/tokens"
    request GET /v1/config/orders/dev -H "Authorization: Bearer $token"
    expect 200
    request GET /v1/config/shop/dev -H "Authorization: Bearer $token"
    expect_code 403 forbidden
    for path in files/orders.yaml files/application.yaml history/orders.yaml; do
        request GET "/v1/config/orders/dev/$first/$path" -H "Authorization: Bearer $token"
        expect 200
    done
    for path in files/shop.yaml files/shop.yaml%2F history/shop.yaml; do
        request GET "/v1/config/orders/dev/$first/$path" -H "Authorization: Bearer $token"
        expect_code 403 forbidden
    done
    request POST /v1/config/refresh -H "Authorization: Bearer $token"
    expect_code 403 forbidden
    request GET /v1/config/orders/dev
    expect_code 401 unauthenticated
    curl -s -o "$work/waits" -H "Authorization: Bearer $token" \
        "$url/v1/config/orders/dev?after=$(git -C "$data/config/mirror.git" rev-parse main)&wait=60s" &
    local waits=$!
    wait_for_polls 1 -H "Authorization: Bearer $token"
    "$build_dir/bin/kvsd" token delete a --file "$work/tokens"
    kill -HUP "$server"
    wait "$waits" # it ends long before its timeout
    [ "$(jq -r .code "$work/waits")" = unauthenticated ] || fail "without its token it gets $(cat "$work/waits")"
    server_stop
    rm "$data/tokens-required" # the next server runs without tokens
}

make_repository
openssl rand -hex 32 >"$work/key"
echo hush >"$work/hook"
options=(--set "plugins.service.config.repository=file://$repo"
    --set "plugins.service.config.cipher_key_file=$work/key"
    --set "plugins.service.config.webhook_secret_file=$work/hook"
    --set plugins.service.config.interval=1h --set plugins.service.config.timeout=100s)
server_start "${options[@]}"
merges
labels_and_versions
long_polls
history
files
bad_files
keeps_good_versions
imports
versions
values
compositions
validates
metrics
webhooks
long_history
long_validation
without_git
shallow
directory
tokens
mounted
echo "$steps requests"
