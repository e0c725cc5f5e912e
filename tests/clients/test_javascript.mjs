// SPDX-License-Identifier: MIT
// Tests of what only the JavaScript client has. KVS_URL is the address of a real server.
import assert from 'node:assert/strict';
import { execFile, execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import http from 'node:http';
import { after, test } from 'node:test';
import { promisify } from 'node:util';

import * as kvs from '../../sdk/javascript/dist/index.js';
import { KEY_MAX, partition } from '../../sdk/javascript/dist/hashing.js';
import { TableLayout } from '../../sdk/javascript/dist/map.js';
import { fromJson, toJson } from '../../sdk/javascript/dist/values.js';

const url = process.env.KVS_URL;
const here = new URL('.', import.meta.url);
const client = kvs.connect(url);
await client.createTable('javascript', { ifAbsent: true, partitions: 4 });
const table = client.table('javascript');
after(() => client.close());

test('hashes as the servers do', () => {
  const { vectors } = JSON.parse(
    readFileSync(new URL('../data/hashing.json', here)),
  ).buckets;
  const known = vectors.filter(
    (v) => v.key_hex && v.key_hex.length <= 2 * KEY_MAX,
  );
  assert.ok(known.length > 50);
  for (const { key_hex, seed, count, bucket } of known) {
    assert.equal(
      partition(Buffer.from(key_hex, 'hex'), BigInt(seed), count),
      bucket,
    );
  }
});

test('finds the keys of a table that was split', () => {
  const { vectors, ...hash } = JSON.parse(
    readFileSync(new URL('../data/hashing.json', here)),
  ).buckets2;
  for (const { key_hex, seed, roots, count, bucket } of vectors) {
    const key = Buffer.from(key_hex, 'hex');
    const layout = new TableLayout({
      partitions: count,
      roots,
      hash: { ...hash, seed },
    });
    const isKnown = key.length <= KEY_MAX;
    if (key.length === 0) continue;
    assert.equal(layout.partition(key), isKnown ? bucket : -1);
    assert.equal(
      layout.root(key),
      isKnown ? Math.floor((bucket * roots) / count) : -1,
    );
  }
});

test('a bound that no put could store is refused', async () => {
  const text = { toString: () => 'a' };
  const invalid = { toJSON: () => null };
  for (const bound of [['a', 'b'], [], [text], text, invalid, NaN, () => 1]) {
    for (const name of ['eq', 'start', 'end', 'prefix']) {
      await assert.rejects(
        async () =>
          client
            .table('t')
            .query('tag', { [name]: bound })
            .next(),
        kvs.InvalidRequest,
      );
    }
  }
});

test('filters, patches and within refuse what could be misread', async () => {
  const mine = table.within('mine');
  assert.equal(
    kvs.where`@.a == ${'"'} && @.b < ${2n ** 64n}`,
    '@.a == "\\"" && @.b < 18446744073709551616',
  );
  for (const call of [
    () => kvs.where('@.a == {}', undefined),
    () => kvs.where('@.a == {}', ['a']),
    () => kvs.where('@.a == {}', NaN),
    () => kvs.where`@.a == "${'a'}"`,
    () => table.delete('k', { where: null }),
    () => table.get('k', { where: '@.a' }),
    () => table.patch('k', '{"a":1}'),
    () => table.page('tag', { eq: [] }),
    () => table.page('tag', { eq: ['a', undefined] }),
    () => table.page({ limit: 0 }),
    () => mine.get('k', { partitionKey: 'yours' }),
  ]) {
    await assert.rejects(async () => call(), kvs.InvalidRequest, String(call));
  }
});

test('selections keep large integers, and a failed patch has a class', async () => {
  const big = 2n ** 62n + 1n;
  const mine = table.within('large');
  await mine.put('k', { n: big });
  const [patched] = await mine
    .batch()
    .patch('k', kvs.increment('/n', 2n), { select: '$.n' })
    .run();
  assert.deepEqual(patched.value, { n: big + 2n });
  assert.deepEqual((await mine.page({ select: '$' })).items[0].value, {
    n: big + 2n,
  });
  await assert.rejects(mine.patch('k', kvs.increment('/n/b')), kvs.PatchFailed);
  await mine.delete('k');
});

test('objects select what they have stored', async (t) => {
  const warn = t.mock.method(console, 'warn', () => {});
  const seed = process.env.KVS_SEED ?? '1';
  const number = createHash('sha256').update(seed).digest().readBigInt64BE();
  const found = client.table('t');
  const finds = async (index, options) =>
    !(await found.query(index, options).next()).done;
  class Day {
    date = new Date(Number(number >> 24n));
    toJSON = () => this.date.toISOString();
    toString = () => this.date.toUTCString();
  }
  for (const [index, thing] of [
    ['customer', new Day()],
    ['customer', new URL(`https://example.com/${number} ?`)],
    ['customer', { toJSON: () => `${number}` }],
    ['customer', number > 0n],
    ['total', { toJSON: () => Number(number), toString: () => 'much' }],
    ['total', number],
    ['total', number ** 3n],
    ['total', 1 / Number(number)],
  ]) {
    await found.put('found', { [index]: thing });
    assert.ok(await finds(index, { eq: thing }), String(thing));
  }
  assert.equal(warn.mock.callCount(), 0);

  await found.put('found', { customer: new Day() });
  assert.ok(await finds('customer', { start: new Day() }));
  await found.put('found', { customer: String(new Day()) });
  assert.ok(!(await finds('customer', { eq: new Day() })));

  const cut = '\u{1F600}'.slice(0, 1);
  await assert.rejects(async () => found.put('found', cut), /surrogate pair/);
  await found.put('found', { preview: cut });
  await found.batch().put('found', { preview: cut }).run();
  assert.equal((await found.get('found')).value.preview, cut);
  await found.delete('found');
});

test('arguments in the wrong place are refused', async () => {
  for (const mistake of [
    () => table.query('tag', 'red'),
    () => table.query('tag', { eq: undefined }),
    () => table.query('tag', { from: 'a' }),
    () => table.query('tag', { eq: new Date() }),
    () => table.query('tag', { eq: new Set(['a']) }),
    () => table.query('tag', { start: new Date() }),
    () => table.list('', { end: new Date() }),
    () => table.watch(new Date()),
    () => table.list({ prefix: 'a' }),
    () => table.get('k', { partition_key: 'a' }),
    () => table.put('k', 1, 60),
    () => table.delete('k', '1-1'),
    () => table.add('k', ''),
    () => table.watch('a', 'start'),
    () => table.batch(true),
    () => table.batch().put('k', 1).run({ atomic: true }),
    () => client.table(undefined),
  ]) {
    await assert.rejects(
      async () => mistake(),
      kvs.InvalidRequest,
      `${mistake}`,
    );
  }
});

test('calls can share options, and an update can be async', async () => {
  const options = { partitionKey: 'ann', ttl: '1h' };
  await table.update('shared', async () => 7, options);
  assert.equal((await table.get('shared', options)).value, 7);
  assert.ok(await table.delete('shared', options));
});

test('values keep their type', async () => {
  const values = [
    '',
    'é',
    new Uint8Array(),
    Uint8Array.of(255, 0),
    null,
    true,
    -0.1,
    [],
    { é: [1, null] },
  ];
  const numbers = [
    2n ** 64n,
    { 'a "1234567890123456789"': [12345678901234567890n, 1.5e300, -1] },
  ];
  for (const value of [...values, ...numbers]) {
    await table.put('v', value);
    const { value: listed } = await table.list('v').next();
    for (const item of [
      await table.get('v'),
      listed,
      ...(await table.batch().get('v').run()),
    ]) {
      assert.deepEqual(item.value, value);
    }
  }
});

test('integers beyond 2^53 are exact, also next to a long text', () => {
  const value = { text: 'x'.repeat(15e6), n: 2n ** 64n };
  assert.equal(fromJson(toJson(value)).n, value.n);
});

test('a long integer is found wherever it is', () => {
  for (let pad = 0; pad < 40; pad++) {
    for (const n of [2n ** 53n + 1n, -(2n ** 70n)]) {
      const id = '7'.repeat(pad);
      for (const value of [n, [id, n], { [id]: n }, [pad, n, 1]])
        assert.deepEqual(fromJson(' '.repeat(pad % 3) + toJson(value)), value);
    }
  }
});

test('a value that fits no index is refused', async () => {
  await assert.rejects(
    client.table('t').put('odd', { total: '7' }),
    /index 'total' cannot hold/,
  );
});

test('an existing table keeps its settings', async () => {
  for (const ttl of ['30m', '1h']) {
    assert.equal(
      (await client.createTable('kept', { ifAbsent: true, ttl })).ttl,
      '30m',
    );
  }
  assert.equal(
    (await client.request('PATCH', '/v1/tables/kept', { ttl: '1h' })).ttl,
    '1h',
  );
  await client.deleteTable('kept');
});

test('keys that are not text', async () => {
  const key = Buffer.from([255, 47, 0]);
  await table.put(key, 'bytes');
  for await (const item of table.list()) {
    if (item.value === 'bytes')
      assert.deepEqual(Buffer.from(item.keyBytes), key);
  }
  assert.equal(await table.delete(key), true);
});

test('wrong arguments', async () => {
  const wrong = [
    () => table.get(''),
    () => table.get(42),
    () => table.put('k', undefined),
    () => table.put('k', { a: NaN }),
    ...[
      new Map([[1, 2]]),
      new Set([1]),
      Promise.resolve(1),
      Float32Array.of(1),
    ].flatMap((lost) => [
      () => table.put('k', lost),
      () => table.put('k', { in: [lost] }),
    ]),
    () => table.put('k', 1, { ttl: 30 }),
    () => table.put('k', 1, { if_absent: true }),
    () => table.put('k', 'v', { contentType: 'a\r\nb: c' }),
    () => client.request('GET', 'v1'),
    async () => client.table('A'),
    async () => kvs.connect('http://a/b'),
    async () => kvs.connect('a:65536'),
    async () => kvs.connect('http://a,https://b'),
    async () => kvs.connect(url, { token: 'a\nb' }),
  ];
  for (const call of wrong)
    await assert.rejects(call, kvs.InvalidRequest, String(call));
  await assert.rejects(
    () => table.put('k', 1, { ifVersion: '' }),
    kvs.ConditionFailed,
  );
});

test('keys that were cut inside a character', async () => {
  const wrong = [
    () => table.get('\ud800'),
    () => table.put('\udc00', 1),
    () => table.put('k', 1, { partitionKey: 'a\ud800' }),
    async () => table.batch().get('\ud800'),
    () => table.list('\ud800').next(),
    () => table.query('total', { eq: '\ud800' }).next(),
    () => table.watch('\ud800'),
  ];
  const expected = {
    name: 'InvalidRequest',
    message: /surrogate pair: use whole/,
  };
  for (const call of wrong) await assert.rejects(call, expected, String(call));
});

test('many calls at once, large batches', async () => {
  await table.delete('n');
  await Promise.all(Array.from({ length: 300 }, () => table.add('n')));
  assert.equal(await table.add('n', 0), 300);
  assert.equal(await table.add('n', 2n ** 60n), 2n ** 60n + 300n);
  const batch = table.batch();
  for (let i = 0; i < 25000; i++) batch.put(`many${i}`, i);
  assert.equal((await batch.run()).length, 25000);
  let count = 0;
  for await (const item of table.list('many', { values: false }))
    count += item.value === undefined;
  assert.equal(count, 25000);
});

test('concurrent updates all count', async () => {
  const visit = (found) => ({ n: found ? found.value.n + 1 : 1 });
  const options = { partitionKey: 'ann' };
  await table.delete('visits', options);
  await Promise.all(
    Array.from({ length: 16 }, () => table.update('visits', visit, options)),
  );
  assert.deepEqual(await table.update('visits', visit, options), { n: 17 });
});

test('an update does not restore a deleted item', async () => {
  await table.put('session', 'ann');
  const item = `${url}/v1/tables/javascript/items/session`;
  const update = table.update('session', (found) => {
    // This function cannot await, and the deletion must come before the write.
    if (found) execFileSync('curl', ['-sSf', '-X', 'DELETE', item]);
    return found && 'bob';
  });
  assert.equal(await update, null);
  assert.equal(await table.get('session'), null);
});

test('long polls do not hold up other calls', async () => {
  const keys = Array.from({ length: 100 }, (_, i) => `awaited${i}`);
  await Promise.all(keys.map((key) => table.delete(key)));
  const waits = keys.map((key) => table.wait(key));
  await Promise.all(keys.map((key) => table.put(key, 'x')));
  assert.deepEqual(
    (await Promise.all(waits)).map(({ key }) => key),
    keys,
  );
});

test('the end of the copies has neither key nor version', async () => {
  const { value } = await (
    await table.watch('nothing', { after: 'start' })
  ).next();
  assert.deepEqual([value.kind, value.key, value.version], ['copied', '', '']);
});

test('writes that wait for others go together', async () => {
  const metrics = async () => {
    const text = await (await fetch(`${url}/metrics`)).text();
    const of = (method) =>
      Number(
        text.match(`seconds_count{method="items.${method}"} (\\d+)`)?.[1] ?? 0,
      );
    return of('put') + of('delete') + of('batch');
  };
  const before = await metrics();
  const writes = Array.from({ length: 64 }, (_, i) =>
    table.put(`w${i}`, `${i}`),
  );
  const wrong = assert.rejects(
    table.put('w1', 'x', { ifVersion: '1-1' }),
    kvs.ConditionFailed,
  );
  const versions = await Promise.all(writes);
  await wrong;
  assert.equal(versions.filter(Boolean).length, 64);
  assert.equal((await table.get('w63')).value, '63');
  assert.deepEqual(
    await Promise.all([table.delete('w1'), table.delete('w1')]),
    [true, false],
  );
  const after = await metrics();
  assert.ok(after - before <= 12, `${after - before} requests`);
});

test('writes that shared a request are repeated one by one, and count once', async (t) => {
  let lost = true;
  const proxy = http.createServer((req, res) => {
    const { method, headers } = req;
    const to = http.request(url + req.url, { method, headers }, (answer) => {
      if (lost && req.url.includes('/batch')) {
        answer.destroy(); // otherwise the connection keeps this process alive
        return req.socket.destroy();
      }
      res.writeHead(answer.statusCode, answer.headers);
      answer.pipe(res);
    });
    req.pipe(to);
  });
  await new Promise((go) => proxy.listen(0, '127.0.0.1', go));
  const own = kvs.connect(`http://127.0.0.1:${proxy.address().port}`, {
    timeout: '4s',
  });
  t.after(() => {
    own.close();
    proxy.close();
  });
  const counters = own.table('javascript');
  await table.delete('twice');
  const writes = [];
  for (let i = 0; i < 100; i++) {
    // They may fail before this loop ends, and must have a handler by then.
    writes.push(
      Promise.allSettled([1, 2].map((by) => counters.add('twice', by))),
    );
    await new Promise((go) => setImmediate(go)); // the next ones share another request
  }
  const first = (await Promise.all(writes)).flat();
  lost = false;
  const patient = own.table('javascript', { timeout: '60s' });
  for (const [i, { reason }] of first.entries()) {
    assert.ok(reason instanceof kvs.OutcomeUnknown, String(reason));
    await patient.add('twice', (i % 2) + 1, {
      idempotencyKey: reason.idempotencyKey,
    });
  }
  assert.equal(await patient.add('twice', 0), 300);
});

test('a program ends though the client is open; a closed client says so', async () => {
  const dist = new URL('../../sdk/javascript/dist/index.js', here);
  const program = `const { connect } = await import('${dist}');
    console.log(typeof await connect('${url}').tables());`;
  const { stdout } = await promisify(execFile)(process.execPath, [
    '--input-type=module',
    '-e',
    program,
  ]);
  assert.equal(stdout, 'object\n');
  const closed = kvs.connect(url);
  closed.close();
  await assert.rejects(() => closed.tables(), /closed/);
});

test('concurrent gets of a function see one moment', async () => {
  const move = async (tx) => {
    const [a, b] = await Promise.all([
      tx.get(table, 'tx-a'),
      tx.get(table, 'tx-b'),
    ]);
    assert.equal(a.value + b.value, 0);
    tx.put(table, 'tx-a', a.value - 1).put(table, 'tx-b', b.value + 1);
  };
  await client
    .operations()
    .put(table, 'tx-a', 0)
    .put(table, 'tx-b', 0)
    .commit();
  await Promise.all(Array.from({ length: 20 }, () => client.transaction(move)));
  assert.equal((await table.get('tx-b')).value, 20);
});

test('a function cannot lose a write or a condition', async () => {
  const ended = await client.transaction((tx) => tx);
  assert.throws(() => ended.put(table, 'tx-c', 1), /await missing/);
  await assert.rejects(
    client.transaction((tx) => tx.get(table, 'tx-c', { where: '@.a' })),
    kvs.InvalidRequest,
  );
  await table.put('tx-c', [1]);
  const again = await client.transaction(async (tx) => {
    (await tx.get(table, 'tx-c')).value.push(2);
    return (await tx.get(table, 'tx-c')).value;
  });
  assert.deepEqual(again, [1]);
});

test('functions take turns, and one without a turn does not begin', async () => {
  const begun = [];
  let open;
  const isOpen = new Promise((resolve) => (open = resolve));
  const call = (number, options) =>
    client.transaction(() => begun.push(number) && isOpen, options);
  const numbers = Array.from({ length: 70 }, (_, number) => number);
  const calls = Promise.all(numbers.map((n) => call(n, { timeout: '1h' })));
  await table.put('tx-d', 1);
  await assert.rejects(call('late', { timeout: '10ms' }), { code: 'busy' });
  await assert.rejects(call('gone', { signal: AbortSignal.abort() }), {
    code: 'interrupted',
  });
  assert.equal(begun.length, 64);
  open();
  await calls;
  assert.deepEqual(begun, numbers);
});

test('an aborted function releases its items', async (t) => {
  const controller = new AbortController();
  const sent = t.mock.method(client.session.transport, 'exchange');
  let runs = 0;
  const work = async (tx) => {
    await tx.get(table, 'tx-e');
    if (++runs === 1) {
      const other = kvs.connect(process.env.KVS_URL);
      await other.table(table.name).put('tx-e', 1);
      other.close();
    } else controller.abort();
    tx.put(table, 'tx-e', 2);
  };
  await assert.rejects(
    client.transaction(work, { signal: controller.signal }),
    { code: 'interrupted' },
  );
  const { path, body } = sent.mock.calls
    .map((call) => call.arguments[0])
    .findLast(({ verb }) => verb === 'POST');
  assert.match(path, /reservation=[^&]*$/);
  assert.equal(JSON.parse(body).op, 'check');
});

test('a function that leaves a call behind writes nothing', async () => {
  for (const isKnown of [false, true]) {
    const work = async (tx) => {
      if (isKnown) await tx.get(table, 'tx-stock');
      tx.put(table, 'tx-order', 1);
      tx.get(table, 'tx-stock')
        .then(() => tx.put(table, 'tx-stock', 4))
        .catch(() => {});
    };
    await assert.rejects(client.transaction(work), /still running/);
  }
  assert.equal(await table.get('tx-order'), null);
});

test('the README says what works', async () => {
  const folder = new URL('../../sdk/javascript/', here);
  const text = readFileSync(new URL('README.md', folder), 'utf8');
  const blocks = [...text.matchAll(/^```js\n(.*?)^```/gms)].map((match) =>
    match[1].replace('http://127.0.0.1:9200', url),
  );
  const sessions = readFileSync(
    new URL('examples/sessions.mjs', folder),
    'utf8',
  ).replace('http://127.0.0.1:9200', url);
  const program = new URL('dist/readme.mjs', folder); // in the package, so that it finds kvs and express
  const run = async (code) => {
    writeFileSync(program, code);
    return (await promisify(execFile)(process.execPath, [program.pathname]))
      .stdout;
  };
  const said = await run(blocks.join('\n'));
  const visits = await run(`${sessions.replace('listen(3000', 'listen(0')}
    const cookies = {};
    const ask = async (path, method = 'GET') => {
      const options = { method, headers: cookies, redirect: 'manual' };
      const answer = await fetch('http://127.0.0.1:' + server.address().port + path, options);
      cookies.cookie ??= answer.headers.get('set-cookie')?.split(';')[0];
      return answer.text();
    };
    await ask('/login', 'POST');
    console.log(await ask('/') + ', ' + await ask('/'));
    await ask('/logout', 'POST');
    console.log((await ask('/')).includes('Log in'));
    server.close();`);
  assert.match(
    said,
    /^10 \d+-\d+ \d{4}-.*\n(42 10 .*\n){ title: 'Printer' } null 1\n1 \d+-\d+\n2 2\n1 enter\n1970\nDuplicate mail\nput 45\nfalse\n$/,
  );
  assert.equal(visits, 'visit 1, visit 2\ntrue\n');
});

test('a write that cannot be encoded fails alone', async () => {
  const results = await Promise.allSettled([
    table.put('beside', 1),
    table.put('wrong', 1, { indexes: { stars: NaN } }),
  ]);
  assert.deepEqual(
    results.map((r) => r.status),
    ['fulfilled', 'rejected'],
  );
});

test('any text with a long number is parsed or refused', () => {
  const value = { ['a\\"1'.repeat(20)]: '12345678901234567890', n: 2n ** 60n };
  const text = toJson({ first: 2n ** 60n, note: 'x'.repeat(99), ...value });
  for (let end = 0; end < text.length; end++) {
    assert.throws(() => fromJson(text.slice(0, end)), SyntaxError);
  }
  value['x\n'.repeat(1 << 20)] = 1;
  assert.deepEqual(fromJson(toJson(value)), value);
});

test('a document with a long key', async () => {
  const key = Buffer.from(`\xff\x01\x01${'d'.repeat(32)}`, 'latin1');
  const data = Buffer.from(`\x80\x10${'k'.repeat(2048)}[1]`, 'latin1');
  await table.put(key, data, { contentType: 'application/json' });
  assert.deepEqual((await table.get(key)).value, [1]);
  await assert.rejects(
    table.update(key, (item) => item.value),
    kvs.InvalidRequest,
  );
});

test('an operator is never stored', async () => {
  const more = kvs.increment('/n');
  await table.put('votes', { n: 41 });
  for (const call of [
    () => table.patch('votes', { s: 'hot', n: more }),
    () => table.patch('votes', more[0]),
    () => table.patch('votes', [{ op: 'add', path: '/n', value: more }]),
    () =>
      table
        .batch()
        .patch('votes', { a: { n: more } })
        .run(),
    () => table.put('votes', more),
    () => table.update('votes', () => ({ n: [...more] })),
  ]) {
    await assert.rejects(async () => call(), /stored as data/, String(call));
  }
  await table.patch('votes', [more, ...more]);
  assert.deepEqual((await table.get('votes')).value, { n: 43 });
});

test('an invalid date changes nothing', async () => {
  await table.put('task', { due: new Date(0) });
  const ofLibrary = { toJSON: () => null, valueOf: () => NaN };
  for (const due of [new Date('31.03.2027'), ofLibrary]) {
    await assert.rejects(table.patch('task', { due }), /invalid date/);
    await assert.rejects(table.put('task', [due]), /invalid date/);
  }
  assert.equal((await table.get('task')).value.due, new Date(0).toJSON());
});

test('the JSON of an item has its value', async () => {
  for (const [value, expected] of [
    [{ n: [2n ** 64n, 1] }, { value: { n: ['18446744073709551616', 1] } }],
    ['text', { value: 'text' }],
    [Uint8Array.of(255), { valueBase64: '/w==' }],
  ]) {
    const version = await table.put('shown', value);
    const item = await table.get('shown');
    assert.deepEqual(JSON.parse(JSON.stringify(item)), {
      key: 'shown',
      partitionKey: 'shown',
      contentType: item.contentType,
      version,
      indexes: {},
      ...expected,
    });
  }
});

test('numbers keep their text', async () => {
  const [x, y] = ['1.00000000000000000001', '1.00000000000000000002'];
  const text = (item) => Buffer.from(item.data).toString();
  const updated = async (old, change) => {
    await table.put('exact', old, { contentType: 'application/json' });
    await table.update('exact', (item) => change(item.value));
    return text(await table.get('exact'));
  };
  const odd = `"a":${x},"json":[1.0,1e999,-0],"s":"\\",\\"json\\":1.0"`;
  const expected = `{${odd},"n":1}`;
  assert.equal(
    await updated(`{${odd},"n":2.50}`, (v) => ({ ...v, n: 1 })),
    expected,
  );
  const page = await table.page({ prefix: 'exact', select: '$' });
  const [got] = await table.batch().get('exact', { select: '$' }).run();
  assert.deepEqual([text(page.items[0]), text(got)], [expected, expected]);
  assert.equal(
    await updated(`[[${x}],[${y}]]`, (v) => v.reverse()),
    `[[${y}],[${x}]]`,
  );
  assert.equal(await updated(`{"a":${x}}`, (v) => ({ b: v.a })), `{"b":${x}}`);
  await assert.rejects(
    updated(`[${x},${y}]`, (v) => v.slice(1)),
    /lose digits/,
  );
});
