#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Transcripts of kvsctl config, with a config server named by the context. Commits always have the same ids, because
# their dates are fixed.
#
#   config.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
config=$source_dir/etc/config.yaml
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
# shellcheck source=tests/lib/transcript.sh
. "$source_dir/tests/lib/transcript.sh"
export PATH=$build_dir/bin:$PATH HOME=$work GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1
export GIT_AUTHOR_NAME=ada GIT_AUTHOR_EMAIL=ada@localhost GIT_COMMITTER_NAME=ada
export GIT_COMMITTER_EMAIL=ada@localhost
unset XDG_CONFIG_HOME KVS_CONTEXT KVS_TOKEN
cd "$work"

cat >commit <<'SH'
#!/bin/sh
git -C repo add --all
GIT_AUTHOR_DATE="@$1 +0000" GIT_COMMITTER_DATE="@$1 +0000" git -C repo commit --quiet --message "$2"
SH
chmod +x commit
git init --quiet --initial-branch main repo
printf 'payment:\n  timeout: 5s\n' >repo/shop-production.yaml
printf 'motto: "no: never"\n' >repo/application.yaml
./commit 1700000000 'The shop opens'
openssl rand -hex 32 >cipher.key
chmod 600 cipher.key

server_start --set "plugins.service.config.repository=$work/repo" \
    --set "plugins.service.config.cipher_key_file=$work/cipher.key"
mkdir .config
printf 'default: north-1\ncontexts:\n  north-1: {endpoints: ["http://127.0.0.1:1"], config_endpoints: ["%s"]}\n' \
    "$url" >.config/kvs.yaml
TZ=UTC transcript "$source_dir/tests/integration/kvsctl/config.txt"

[[ $(kvsctl config encrypt </dev/null 2>&1) == *'the secret is empty'* ]] || fail "no warning of an empty secret"
printf 's3cret\n' | kvsctl config encrypt >sealed
printf "password: '%s'\n" "$(cat sealed)" >repo/shop.yaml
./commit 1700000300 'A secret'
kvsctl config refresh >/dev/null || fail "an encrypted value is refused"
[ "$(kvsctl config show shop production | jq -r .password)" = s3cret ] || fail "the decrypted value is different"

# A request for tables gets a clear error.
rc=0
kvsctl tables --endpoint "$url" -o table 2>said || rc=$?
[ "$rc" = 3 ] || fail "tables of a config server: exit status $rc"
[ "$(cat said)" = "kvsctl: $url is a kvs server without tables. Use the address of one with tables:
  kvsctl tables -o table --endpoint http://HOST:9200" ] || fail "it prints: $(cat said)"
server_stop
echo "config: as written"
