#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# kvsctl with a cluster that requires https, a client certificate and a token: all of them come from the context,
# and each missing or wrong one is reported.
#
#   contexts.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
# shellcheck source=tests/lib/pki.sh
. "$source_dir/tests/lib/pki.sh"
export PATH=$build_dir/bin:$PATH HOME=$work
unset XDG_CONFIG_HOME KVS_CONTEXT KVS_TOKEN KVS_ENDPOINTS
cd "$work"
mkdir .config
for name in ours others; do pki_authority .config "$name"; done
pki_certificate .config server ours
pki_certificate .config ada ours
pki_certificate .config eve others
token=$("$build_dir/bin/kvsd" token new --name ada --role writer --file "$work/tokens" 2>/dev/null)
echo "$token" >.config/ada.token
cat >.curlrc <<RC
cacert = "$work/.config/ours.pem"
cert = "$work/.config/ada.pem"
key = "$work/.config/ada.key"
RC
"$build_dir/bin/kvsd" token new --name bob --role viewer --file "$work/tokens" >/dev/null 2>&1
sed -i '/^bob /s/$/ rate=5 expire=2020-01-01T00:00:00Z/' "$work/tokens"
server_start --set "plugins.transport.rest.tls={certificate: $work/.config/server.pem, key: $work/.config/server.key, client_ca: $work/.config/ours.pem}" \
    --set "node.access.tokens_file=$work/tokens"
[[ $url == https://* ]] || fail "the server is at $url"
grep -q 'event=token_option_unknown .*token=bob ' "$work/log" || fail "no warning about a misspelled option"
# Names, files next to the contexts, and what each context lacks.
cat >.config/kvs.yaml <<YAML
default: whole
contexts:
  whole:     {endpoints: ["$url"], ca_file: ours.pem, cert_file: ada.pem, key_file: ada.key, token_file: ada.token}
  distrusts: {endpoints: ["$url"], ca_file: others.pem, cert_file: ada.pem, key_file: ada.key, token_file: ada.token}
  stranger:  {endpoints: ["$url"], ca_file: ours.pem, cert_file: eve.pem, key_file: eve.key, token_file: ada.token}
  nobody:    {endpoints: ["$url"], ca_file: ours.pem, cert_file: ada.pem, key_file: ada.key}
  no-file:   {endpoints: ["$url"], ca_file: absent.pem}
YAML

refused() { # CONTEXT EXIT_CODE TEXT: "" means the environment
    local rc=0
    kvsctl items get notes first ${1:+--context "$1"} --timeout 10s >said 2>&1 || rc=$?
    if [ "$rc" != "$2" ] || ! grep -qF -- "$3" said; then
        fail "$1: exited with $rc, not $2 and '$3': $(cat said)"
    fi
}

kvsctl cluster status -o table >said 2>&1 || fail "the default context: $(cat said)"
kvsctl cluster status -o table --context whole >said 2>&1 || fail "a context: $(cat said)"
grep -q 'kvsctl --context whole tables create' said || fail "the next command is for another cluster: $(cat said)"
refused whole 3 "there is no table 'notes'"
refused distrusts 6 'certificate'
refused stranger 5 'a client certificate signed by the configured CA is required'
refused nobody 5 'not allowed'
KVS_TOKEN=$token refused nobody 5 'KVS_TOKEN is not used'
refused no-file 2 'absent.pem'
export KVS_ENDPOINTS=$url KVS_CA_FILE=$work/.config/ours.pem
refused '' 5 'a client certificate signed by the configured CA is required'
KVS_CA_FILE=$work/.config/others.pem
refused '' 6 'Is KVS_CA_FILE the CA certificate'
at_endpoint() { # KVS_ENDPOINTS TEXT
    ! KVS_ENDPOINTS=$1 KVS_CA_FILE=$work/.config/ours.pem kvsctl nodes --endpoint "$url" --timeout 10s 2>said ||
        fail "--endpoint needs no client certificate"
    grep -qF "$2" said || fail "--endpoint with KVS_ENDPOINTS=$1: $(cat said)"
}
at_endpoint '' 'a client certificate signed by'
at_endpoint "$url/other,$url" 'a client certificate signed by'
at_endpoint "$url/other" "export KVS_ENDPOINTS=$url KVS_CA_FILE="
KVS_ENDPOINTS=http${url#https}
refused '' 6 'Does it need https?'
server_stop

# The cause is told even if the last attempt runs out of time. This server closes connections until it has seen a
# request for an item, or any request, and is silent from then on.
for last in /items/ /; do
    : >port
    python3 -c 'import socket, sys, time
server = socket.create_server(("127.0.0.1", 0))
print(server.getsockname()[1], flush=True)
while sys.argv[1].encode() not in server.accept()[0].recv(9999):
    pass
time.sleep(100)' "$last" >port &
    silent=$!
    until [ -s port ]; do sleep 0.05; done
    KVS_ENDPOINTS=http://127.0.0.1:$(cat port)
    refused '' 6 'Does it need https?'
    kill "$silent"
done

# A file without clusters does no harm; an unknown word in it is reported.
unset KVS_ENDPOINTS KVS_CA_FILE
for text in '' '# contexts:' $'contexts:\n  # north: ..' 'contexts: {}'; do
    echo "$text" >.config/kvs.yaml
    kvsctl contexts >said 2>&1 || fail "contexts, of '$text': $(cat said)"
done
echo 'defalt: north
contexts: {north: {endpoints: ["http://127.0.0.1:1"]}}' >.config/kvs.yaml
refused '' 2 "Did you mean 'default'?"
echo "contexts: as expected"
