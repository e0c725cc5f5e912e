#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The config server with a repository that uses https and a password: correct, wrong, and with an untrusted
# certificate.
#
#   https.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
config=$source_dir/etc/config.yaml
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
# shellcheck source=tests/lib/pki.sh
. "$source_dir/tests/lib/pki.sh"
# shellcheck source=tests/lib/config_source.sh
. "$source_dir/tests/lib/config_source.sh"

source_make
git --git-dir "$work/served.git" update-server-info
pki_authority "$work" authority
pki_certificate "$work" git authority
coproc web { exec python3 "$source_dir/tests/integration/config/https_server.py" "$work" "$work/git.pem" \
    "$work/git.key" 'config:s3 cret' 'x-access-token:s3 cret'; }
read -r port <&"${web[0]}"
echo 's3 cret' >"$work/password"
echo 'guess' >"$work/guess"

attempt() { # ERROR PASSWORD-FILE
    source_attempt "$1" "https://nobody@127.0.0.1:$port/served.git" username=config "password_file=$2"
    ! grep -qF -e 's3 cret' -e nobody@ "$work/log" "$work/body" || fail "a secret is shown"
}

attempt certificate "$work/password"
export GIT_SSL_CAINFO=$work/authority.pem
attempt 'Authentication failed' "$work/guess"
attempt '^null$' "$work/password"

# A password in the address does not occur in arguments of git, the log or responses.
in_address() { # ERROR USER:PASSWORD
    local looks printed setting address="https://$2@127.0.0.1:$port/served.git"
    while [ ! -e "$work/seen" ]; do
        cat /proc/[0-9]*/cmdline 2>/dev/null || true
    done | tr '\0' '\n' | grep "^https://.*:$port/" | sort -u >"$work/arguments" &
    looks=$!
    source_attempt "$1" "$address"
    touch "$work/seen"
    wait $looks
    rm "$work/seen"
    [ "$(cat "$work/arguments")" = "https://127.0.0.1:$port/served.git" ] ||
        fail "git gets $(cat "$work/arguments")"
    ! grep -qF -e "${2#*:}" "$work/log" "$work/body" || fail "a secret is shown"
    printed=$("$build_dir/bin/kvsd" -c "$config" --set "node.data_dir=$data" \
        --set "plugins.service.config.repository=$address" --print-config)
    [[ $printed == *'repository: '*'https://***@127.0.0.1:'* ]] || fail "expected *** in: $printed"
    for setting in "interval=$address" "url=$address" "repository=x$address"; do
        printed=$("$build_dir/bin/kvsd" -c "$config" --set "node.data_dir=$data" --print-config \
            --set "plugins.service.config.$setting" 2>&1) && fail "'$setting' is accepted"
        [[ $printed == *error* && $printed != *"${2#*:}"* ]] || fail "an error shows a secret: $printed"
    done
}

in_address 'Authentication failed' config:guess-it
in_address '^null$' config:s3%20cret
# After a restart with a new password, which is wrong here, the last version is still served.
server_start --set "plugins.service.config.repository=https://config:new@127.0.0.1:$port/served.git"
request GET /v1/config/a/b
expect_json .config '{"a":1}'
server_stop
in_address 'Authentication failed' token-without-a-name

# A token needs no user name.
source_attempt '^null$' "https://127.0.0.1:$port/served.git" "password_file=$work/password"
echo "$steps requests"
