#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# What a JWT and the audit trail cost a GET over HTTP, compared with a token of kvs. FORMER names the build directory of
# another release, whose instructions are compared with those of a server without these plugins.
set -euo pipefail
# shellcheck source=tests/bench/bench_lib.sh
. "$(dirname "$0")/../bench_lib.sh"

encode() { basenc --base64url -w 0 | tr -d =; }

# An issuer with one RSA key, and a JWT of about 900 bytes.
issuer=127.0.0.1:$(free_port)
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=issuer -addext subjectAltName=IP:127.0.0.1 -keyout "$work/key" -out "$work/ca" 2>/dev/null
modulus=$(openssl rsa -in "$work/key" -noout -modulus | cut -d = -f 2 | basenc --base16 -d | encode)
echo "{\"keys\":[{\"kty\":\"RSA\",\"kid\":\"1\",\"e\":\"AQAB\",\"n\":\"$modulus\"}]}" >"$work/keys"
(cd "$work" && exec openssl s_server -quiet -WWW -accept "$issuer" -cert ca -key key >/dev/null 2>&1) &
pids+=("$!")
jwt=$(echo -n '{"alg":"RS256","kid":"1"}' | encode).$(printf '{"iss":"https://%s","aud":"kvs","sub":"shop","exp":%d,"more":"%0300d"}' \
    "$issuer" $(($(date +%s) + 86400)) 0 | encode)
jwt+=.$(echo -n "$jwt" | openssl dgst -sha256 -sign "$work/key" | encode)
token=$("$BUILD/bin/kvsd" token new --role admin --name admin --file "$work/tokens")
auth=(-H "Authorization: Bearer $token")

declare -A pid port credential=([jwt]=$jwt)
declare -A plugins=([token]='{}' [changes]='{audit: {}}' [reads]='{audit: {record: reads}}'
    [jwt]="{oidc: {issuer: 'https://$issuer', jwks_url: 'https://$issuer/keys', audience: kvs, ca_file: $work/ca}}")

get() { # NAME [load options]
    "$load" -p "${port[$1]}" -o get -u '/v1/tables/t/items/k{}' -k 1000 -H "Authorization: Bearer ${credential[$1]:-$token}" -s 600 "${@:2}"
}

start() { # NAME
    local sets=(--set node.threads=1 --set "node.access.tokens_file=$work/tokens"
        --set plugins.transport.resp.listen=127.0.0.1:0 --set 'plugins.procedure.redis={}')
    [ "${plugins[$1]:-{\}}" = '{}' ] || sets+=(--set "plugins.access=${plugins[$1]}")
    [ "$1" != jwt ] || sets+=(--set 'node.access.grants=[viewer * oidc user shop]')
    rm -rf "${work:?}/$1"
    start_kvsd "$1" "${sets[@]}"
    pid[$1]=$kvs_pid port[$1]=$kvs_port
    create_table t '"partitions":1'
    fill t 1000
    wait_for 60 "$kvs_pid" "$work/$1.log" curl -sf -H "Authorization: Bearer ${credential[$1]:-$token}" "http://127.0.0.1:$kvs_port/v1/tables/t"
}

names=(token jwt changes reads)
for name in "${names[@]}"; do
    start "$name"
done
pid[twin]=${pid[jwt]} port[twin]=${port[jwt]} # the same server, with a token
for _ in $(seq $((RUNS * 30))); do
    for name in $(shuf -e twin "${names[@]}"); do
        cost "$name" "${pid[$name]}" 4000 get "$name" -w 0 -n 4000 >/dev/null
    done
done
for name in "${names[@]}"; do
    stop "${pid[$name]}"
done

note "counting instructions"
wrap=("${callgrind[@]}") ROUND_TO=10
for name in "${names[@]}" ${FORMER:+former}; do
    if [ "$name" = former ]; then BUILD=$FORMER start former; else start "$name"; fi
    count "$name" "${pid[$name]}" 10000 get "$name" -w 0 -n 10000
    if [[ $name = token || $name = former ]]; then
        redis_port=$(jq -r '.endpoints.resp[0] | split(":")[-1]' "$work/$name/endpoints.json")
        run_redis warm set 1000 -a "$token" -r 1000
        count "${name}_redis" "${pid[$name]}" 20000 run_redis counted get 20000 -a "$token" -r 1000 -c 16
    fi
    stop "${pid[$name]}"
done

declare -A title=([jwt]='a JWT' [changes]='`record: changes`' [reads]='`record: reads`')
for name in jwt changes reads; do
    other=token
    [ $name != jwt ] || other=twin
    row "GET with ${title[$name]}: instructions; requests for the same processor time" "$(cat "$work/$name.instructions")" \
        "$(cat "$work/token.instructions")" "$(paired "$other.cost" "$name.cost")"
done
if [ -n "${FORMER-}" ]; then
    for kind in '' _redis; do
        now=$(cat "$work/token$kind.instructions") before=$(cat "$work/former$kind.instructions")
        row "GET${kind:+ of Redis} with a token: instructions, and those of the other release" "$now" "$before" "$(ratio "$now" "$before")"
    done
fi
