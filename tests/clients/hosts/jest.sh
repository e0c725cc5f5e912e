#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# `npm install` of a fresh copy of sdk/javascript builds the package, and it works under Jest with jsdom. Needs the
# npm registry.
#
#   jest.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
[ -e "$source_dir/sdk/javascript/dist" ] || {
    echo "clients_jest: skipped: sdk/javascript is not built"
    exit 77
}

mkdir "$work/clone" "$work/app"
(cd "$source_dir/sdk/javascript" && cp -r README.md package.json package-lock.json src tsconfig.json "$work/clone")
cd "$work/app"
echo '{"private": true}' >package.json
npm install --prefer-offline --no-audit --no-fund ../clone jest@29 jest-environment-jsdom@29 >"$work/said" 2>&1 ||
    fail "npm: $(cat "$work/said")"
cat >notes.test.js <<'JS'
const { connect } = require('kvs');

test('text and bytes', async () => {
  const client = connect(process.env.KVS_URL, { timeout: '1m' });
  await client.createTable('notes');
  const notes = client.table('notes');
  await notes.put('ü', Buffer.from([255]));
  expect([...(await notes.get('ü')).value]).toEqual([255]);
  await Promise.all([notes.put('a', { n: 1 }), notes.put('b', 'text')]);
  expect((await notes.get('a')).value).toEqual({ n: 1 });
  client.close();
}, 120000);
JS
server_start
KVS_URL=$url npx jest --env jsdom --cacheDirectory "$work/cache" >"$work/said" 2>&1 || fail "Jest: $(cat "$work/said")"
server_stop
echo "clients_jest: passed"
