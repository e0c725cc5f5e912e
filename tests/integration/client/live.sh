#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# libkvs-client with a real server: all calls, without and with gRPC, without TLS and with certificates on both
# sides; and the examples as described in their README.
#
#   live.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
# shellcheck source=tests/lib/pki.sh
. "$source_dir/tests/lib/pki.sh"

example() { # EXPECTED NAME ARGUMENTS..
    local out expected=$1
    shift
    out=$("$build_dir/examples/$1" "${@:2}" 2>&1) || fail "example $1 exited with $?: $out"
    [ "$out" = "$expected" ] || fail "example $1 prints: $out"
}

sed '/^    grpc:/,/^  compression:/{/^  compression:/!d}' "$config" >"$work/rest.yaml"
whole=$config config=$work/rest.yaml
server_start
"$build_dir/tests/test_client_live" "$url" 2>&1 || fail "test_client_live without gRPC"
server_stop
rm -rf "$data"
config=$whole
server_start
export KVS_ENDPOINTS=$url
example $'wrote version 1-0\nhello, world\nand gone' first
example 20 counter 20
"$build_dir/examples/counter" 50 >/dev/null & # sent together with the next one: none may be lost
other=$!
"$build_dir/examples/counter" 50 >/dev/null
wait "$other"
example 121 counter
example 'imported 2 of 2' import countries < <(printf 'de\tGermany\nfr\tFrance\n')
example $'red\n  apple {"color":"red","price":3}\n  cherry {"color":"red","price":12}
from 3 on, dearest first\n  cherry {"color":"red","price":12}\n  lemon {"color":"yellow","price":4}
  apple {"color":"red","price":3}' query
example "$(printf '%s\n' '4 tickets' '{"title":"Printer '{5,4,2,1}'"}' '3 tickets' '{"title":"Printer '{4,2,1}'"}')" desk
example '500 writes, 0 failed' many 500
create_table '{"name": "news", "partitions": 1}'
put news a 1
put news b 2
example $'copy a\ncopy b\ncopied ' follow news 3
"$build_dir/tests/test_client_live" "$url" 2>&1 || fail "test_client_live with gRPC"
"$build_dir/tests/test_client_documents" "$url" 2>&1 || fail "test_client_documents"
server_stop

pki_mutual "$work" transport.rest
printf '%s = "%s"\n' cacert "$work/ca.pem" cert "$work/client.pem" key "$work/client.key" >"$work/.curlrc"
export CURL_HOME=$work # used by server.sh
server_start "${tls[@]}"
[[ $url == https://* ]] || fail "the server does not support TLS"
"$build_dir/tests/test_client_live" "$url" "$work"/{ca.pem,client.pem,client.key,other.pem} 2>&1 ||
    fail "test_client_live over TLS"
server_stop
echo "client_live: as expected"
