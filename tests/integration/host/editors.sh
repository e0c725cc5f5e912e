#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Files written by people have the same meaning with any editor: \r\n, a byte order mark.
# A file that is not UTF-8 is refused with its name.
#
#   editors.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
export PATH=$build_dir/bin:$PATH HOME=$work
unset XDG_CONFIG_HOME KVS_CONTEXT KVS_TOKEN KVS_ENDPOINTS

save() { # FORM FILE.. : converts each file as that editor would save it
    local form=$1 file
    shift
    for file; do
        sed -i 's/$/\r/' "$file"
        [ "$form" != mark ] || sed -i $'1s/^/\xef\xbb\xbf/' "$file"
    done
}

# Settings, tokens, the secret of the cluster, users, a password, contexts.
store() { # FORM
    local dir=$work/$1
    mkdir -p "$dir" "$work/.config"
    sed "s/^node:.*/&\n  # ä/" "$source_dir/etc/standalone.yaml" >"$dir/kvs.yaml"
    kvsd token new --role admin --file "$dir/tokens" >"$dir/token" 2>/dev/null
    echo 'the nodes of one test' | tr ' ' - >"$dir/secret"
    echo 'correct hörse' >"$dir/password"
    save "$1" "$dir/password"
    kvsd user new ann --role viewer --file "$dir/users" <"$dir/password" >/dev/null
    save "$1" "$dir"/{kvs.yaml,tokens,token,secret,users}
    config=$dir/kvs.yaml data=$dir/data
    server_start --set "node.access={tokens_file: $dir/tokens, cluster_secret_file: $dir/secret}" \
        --set 'plugins.transport.rest.listen=["127.0.0.1:0", "127.0.0.1:0/dashboard"]' \
        --set "plugins.service.dashboard.users_file=$dir/users" --set "plugins.service.dashboard.token_file=$dir/token"
    printf 'default: here\ncontexts:\n  here: {endpoints: ["%s"], token_file: %s}\n' "$url" "$dir/token" >"$work/.config/kvs.yaml"
    save "$1" "$work/.config/kvs.yaml"
    kvsctl tables create notes --partitions 1 >"$work/said" 2>&1 || fail "$1: $(cat "$work/said")"
    request POST /v1/peer/metadata.get --data-binary $'\1' -H 'Authorization: Peer the-nodes-of-one-test' \
        -H 'Content-Type: application/vnd.kvs.peer'
    [ "$status" = 400 ] || fail "$1: the secret of the cluster is another" # otherwise it would check the call
    url=$(jq -r .services.dashboard "$data/endpoints.json")
    request POST /session -H 'KVS-Dashboard: 1' -H 'Content-Type: application/json' \
        -d '{"name": "ann", "password": "correct hörse"}'
    [ "$status" = 200 ] || fail "$1: ann cannot log in"
    server_stop
}

# The key of a config server, and a secret encrypted with it.
sealed() { # FORM
    local dir=$work/$1 sealed
    openssl rand -hex 32 >"$dir/key"
    echo 's3 cret' >"$dir/plain"
    save "$1" "$dir/key" "$dir/plain"
    mkdir "$dir/documents"
    echo 'currency: EUR' >"$dir/documents/shop.yaml"
    config=$source_dir/etc/config.yaml data=$dir/config
    server_start --set plugins.service.config.backend=directory --set "plugins.service.config.repository=$dir/documents" \
        --set "plugins.service.config.cipher_key_file=$dir/key"
    sealed=$(kvsctl config encrypt --endpoint "$url" <"$dir/plain")
    echo "password: '$sealed'" >"$dir/documents/shop.yaml"
    request POST /v1/config/refresh
    request GET /v1/config/shop/default
    expect_json .config.password '"s3 cret"'
    server_stop
}

# refused FILE COMMAND..: writes $work/bad as that file in each encoding, and expects the command to say what to do.
refused() {
    local file=$work/mark/$1 coding
    shift
    for coding in UTF-16 UTF-16LE UTF-16BE UTF-32 LATIN1; do
        { echo '# ä' && sed $'1s/^\xef\xbb\xbf//' "$file"; } | iconv -f UTF-8 -t $coding >"$work/bad"
        cp "$work/bad" "$work/.config/kvs.yaml"
        cp "$work/bad" "$work/before"
        ! "$@" <"$work/bad" >"$work/said" 2>&1 || fail "$file in $coding is accepted by: $*"
        grep -qE "(/bad'|/kvs.yaml'|standard input'?): .*: save it as UTF-8" "$work/said" ||
            fail "$file in $coding, $*: $(cat "$work/said")"
        cmp "$work/bad" "$work/before"
    done
}

check() { kvsd --check "$source_dir/etc/$1.yaml" --set "node.data_dir=$work/mark/${1/standalone/data}" "${@:2}"; } # KIND OPTIONS..

other_encodings() {
    local setting
    touch "$work/bad" "$work/none.tokens"
    chmod 600 "$work/bad"
    refused kvs.yaml kvsd --check "$work/bad"
    refused tokens check standalone --set "node.access.tokens_file=$work/bad"
    refused tokens kvsd token new --role admin --file "$work/bad"
    refused secret check standalone --set "node.access={tokens_file: $work/none.tokens, cluster_secret_file: $work/bad}"
    refused key check standalone --set "node.encryption.key_file=$work/bad"
    refused users kvsd user list --file "$work/bad"
    refused password kvsd user new bob --role viewer --file "$work/new.users"
    refused token kvsctl contexts
    for setting in cipher_key_file encrypt_key_file webhook_secret_file; do
        refused key check config --set "plugins.service.config={repository: $work, $setting: $work/bad}"
    done
}

for form in returns mark; do
    store "$form"
    sealed "$form"
done
other_encodings
echo "editors: $steps requests as expected"
