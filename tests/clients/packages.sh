#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Installs the packages of each language outside the source tree, and uses them.
#
#   packages.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"

bash "$source_dir/packaging/dev.d/clients.sh" "$work/packages" >"$work/said" 2>&1 || fail "$(cat "$work/said")"
cat "$work/said"
server_start
mkdir "$work/app" && cd "$work/app"

/usr/bin/python3 -m pip install -q --no-index --no-deps --target site "$work"/packages/kvs-*.whl >"$work/said" 2>&1 ||
    fail "pip: $(cat "$work/said")"
PYTHONPATH=site /usr/bin/python3 - "$url" >"$work/said" 2>&1 <<'PYTHON' || fail "Python: $(cat "$work/said")"
import dataclasses, sys, kvs, kvs.asyncio
client = kvs.connect(sys.argv[1])
client.create_table("notes")
client.table("notes").put("python", "hello")
assert client.table("notes").get("python").value == "hello"
sys.modules["pydantic"] = None  # as if it were not installed
client.table("notes").put("record", dataclasses.make_dataclass("Note", ["text"])("hi"))
try:
    client.table("notes", int)
    sys.exit("a table with a type works without pydantic")
except ImportError as error:
    assert "pip install" in str(error), error
PYTHON

# The helpers for tests start servers of their own, and must leave nothing behind.
export KVSD=$build_dir/bin/kvsd TMPDIR=$work/tmp
mkdir "$TMPDIR"
awk '/^```/ { inside = $0 == "```python"; next } inside && /^def test_/ { found = 1 } inside && found' \
    "$source_dir/sdk/python/README.md" >test_readme.py
PYTHONPATH=site /usr/bin/python3 -m pytest -q test_readme.py >"$work/said" 2>&1 || fail "pytest: $(cat "$work/said")"

if [ -e "$(echo "$work"/packages/kvs-*.tgz)" ]; then
    echo '{"private": true}' >package.json
    npm install --silent --offline --no-audit --no-fund "$work"/packages/kvs-*.tgz >"$work/said" 2>&1 ||
        fail "npm: $(cat "$work/said")"
    cat >common.cjs <<'JS'
const { connect } = require('kvs');
connect(process.argv[2]).table('notes').put('node', 'hello');
JS
    cat >module.mjs <<'JS'
import { connect } from 'kvs';
const item = await connect(process.argv[2]).table('notes').get('node');
if (item.value !== 'hello') throw new Error(item.value);
JS
    awk '/^```/ { inside = $0 == "```mjs"; next } inside' "$source_dir/sdk/javascript/README.md" >readme.test.mjs
    { node common.cjs "$url" && node module.mjs "$url" && node --test readme.test.mjs; } >"$work/said" 2>&1 ||
        fail "node: $(cat "$work/said")"
fi

jar=$(find "$work/packages" -name 'kvs-client-*.jar' ! -name '*-sources.jar')
if [ -n "$jar" ]; then
    cat >Notes.java <<'JAVA'
import kvs.client.Client;

class Notes {
    public static void main(String[] args) {
        try (Client client = Client.connect(args[0])) {
            client.table("notes").put("java", "hello");
            System.out.println(client.table("notes").get("java").orElseThrow().text());
        }
    }
}
JAVA
    java -XX:TieredStopAtLevel=1 -cp "$jar" Notes.java "$url" >"$work/said" 2>&1 || fail "Java: $(cat "$work/said")"
    [ "$(cat "$work/said")" = hello ] || fail "Java: $(cat "$work/said")"
    [ -n "$(jar --list --file "$jar" META-INF/README.md)" ] || fail "the jar has no README"
    junit=$jar:$(printf '/usr/share/java/%s.jar:' junit-jupiter-{api,engine} junit-platform-{console,launcher,reporting} picocli)
    awk '/^```/ { inside = $0 == "```Java"; next } inside' "$source_dir/sdk/java/README.md" >OrdersTest.java
    { javac -J-XX:TieredStopAtLevel=1 -cp "$junit" OrdersTest.java &&
        java -XX:TieredStopAtLevel=1 -Djava.io.tmpdir="$TMPDIR" -cp "$junit." org.junit.platform.console.ConsoleLauncher \
            --fail-if-no-tests -c OrdersTest; } >"$work/said" 2>&1 || fail "JUnit: $(cat "$work/said")"
    JARS=$TMPDIR bash "$source_dir/sdk/java/build.sh" bare >"$work/said" 2>&1 || fail "the JDK alone: $(cat "$work/said")"
fi
[ -z "$(find "$TMPDIR" -name 'kvs-*')" ] || fail "a helper for tests has left its data"
cd /
server_stop
echo "clients_packages: passed"
