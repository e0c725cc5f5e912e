#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Certificates and tokens: without them, a client must say at once what is missing. It follows a token file.
#
#   secure.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
# shellcheck source=tests/lib/pki.sh
. "$source_dir/tests/lib/pki.sh"
# shellcheck source=tests/clients/adapters.sh
. "$source_dir/tests/clients/adapters.sh"

mkdir "$work/pki"
pki_authority "$work/pki" ca
pki_certificate "$work/pki" server ca
token=$("$build_dir/bin/kvsd" token new --name client --role admin --file "$work/tokens" 2>"$work/said")
viewer=$("$build_dir/bin/kvsd" token new --name viewer --role viewer --file "$work/tokens" 2>"$work/said")
export CURL_CA_BUNDLE=$work/pki/ca.pem
server_start --set "node.access.tokens_file=$work/tokens" \
    --set "plugins.transport.rest.tls.certificate=$work/pki/server.pem" \
    --set "plugins.transport.rest.tls.key=$work/pki/server.key"

# NAME COMMAND..: runs the command with URL, CA file and token, then without the token, then without the CA file. Then it
# begins with a file that has a wrong token, writes the right one there, and tries until that works.
says_what_is_missing() {
    local name=$1
    shift
    echo kvs_wrong >"$work/token"
    "$@" "$url" "$work/pki/ca.pem" "$token" "$work/token" >"$work/said" 2>&1 || fail "$name: $(cat "$work/said")"
    diff - "$work/said" <<<$'hello\nunauthenticated\nno_answer\nfollowed' >&2 || fail "$name"
    echo "clients_secure: $name passed"
}

cat >"$work/secure.py" <<'PYTHON'
import pathlib, sys, time, kvs
url, ca, token, file = sys.argv[1:]
client = kvs.connect(url, ca_file=ca, token=token)
client.create_table("secure", if_absent=True)
client.table("secure").put("k", "hello")
print(client.table("secure").get("k").value)
for options in ({"ca_file": ca}, {"token": token}):
    try:
        kvs.connect(url, **options).tables()
    except kvs.AccessDenied as e:
        print(e.code)
client = kvs.connect(url, ca_file=ca, token_file=file)
pathlib.Path(file).write_text(token + "\n")
while True:
    try:
        client.tables()
        break
    except kvs.AccessDenied:
        time.sleep(0.5)
print("followed")
PYTHON
says_what_is_missing python python3 "$work/secure.py"

# A viewer's function gets over a conflict, although it may not reserve.
python3 - "$url" "$work/pki/ca.pem" "$token" "$viewer" <<'PYTHON' || fail "the function of a viewer"
import sys, kvs
admin, viewer = (kvs.connect(sys.argv[1], ca_file=sys.argv[2], token=t) for t in sys.argv[3:])
table = viewer.table("secure")
def both(tx):
    first = tx.get(table, "first")
    if first is None:
        admin.table("secure").put("first", "new")
    return tx.get(table, "k").value, first.value
assert viewer.transaction(both) == ("hello", "new")
PYTHON

if adapter_of javascript; then
    cat >"$work/secure.mjs" <<JS
import { readFileSync, writeFileSync } from 'node:fs';
import { AccessDenied, connect } from '$source_dir/sdk/javascript/dist/index.js';
const [url, file, token, tokenFile] = process.argv.slice(2);
const tls = { ca: readFileSync(file) };
const client = connect(url, { tls, token });
await client.createTable('secure', { ifAbsent: true });
await client.table('secure').put('k', 'hello');
console.log((await client.table('secure').get('k')).value);
for (const options of [{ tls }, { token }]) {
  await connect(url, options).tables().catch((e) => console.log(e instanceof AccessDenied ? e.code : e));
}
const follower = connect(url, { tls, tokenFile });
writeFileSync(tokenFile, token);
while (!(await follower.tables().catch(() => null))) await new Promise((go) => setTimeout(go, 500));
console.log('followed');
JS
    says_what_is_missing javascript node "$work/secure.mjs"
fi

if adapter_of java; then
    cat >"$work/Secure.java" <<'JAVA'
import static kvs.client.Option.*;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import kvs.client.*;

class Secure {
    public static void main(String[] args) throws Exception {
        Client client = Client.connect(args[0], caFile(args[1]), token(args[2]), timeout(Duration.ofMinutes(1)));
        client.createTable("secure", Map.of());
        client.table("secure").put("k", "hello");
        System.out.println(client.table("secure").get("k").orElseThrow().text());
        Option[] noToken = {caFile(args[1]), timeout(Duration.ofMinutes(1))}, noCa = {token(args[2])};
        for (Option[] options : List.of(noToken, noCa)) {
            try {
                Client.connect(args[0], options).tables();
            } catch (KvsException e) {
                System.out.println(e.code);
            }
        }
        client = Client.connect(args[0], caFile(args[1]), tokenFile(args[3]), timeout(Duration.ofMinutes(1)));
        java.nio.file.Files.writeString(java.nio.file.Path.of(args[3]), args[2] + "\n");
        while (true) {
            try {
                client.tables();
                break;
            } catch (KvsException e) {
                Thread.sleep(500);
            }
        }
        System.out.println("followed");
    }
}
JAVA
    says_what_is_missing java java -XX:TieredStopAtLevel=1 -cp "$build_dir/java/kvs-client.jar" "$work/Secure.java"
fi
server_stop
