// SPDX-License-Identifier: MIT
// Tests of the JavaScript client: operators, and complete and live queries.
// KVS_URL is the address of a real server.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';

import * as kvs from '../../sdk/javascript/dist/index.js';

const {
  append,
  exactly,
  ifMissing,
  increment,
  maximum,
  minimum,
  NOW,
  union,
  without,
} = kvs;
const client = kvs.connect(process.env.KVS_URL);
const range = (count) => Array.from({ length: count }, (_, n) => n);
const next = async (iterator) => (await iterator.next()).value;
let tableCount = 0;
after(() => client.close());

async function newTable(t, partitions = 4) {
  const name = `documents-${tableCount++}`;
  const indexes = { inbox: '$.state,$.n:string,number' };
  await client.createTable(name, { partitions, indexes });
  t.after(() => client.deleteTable(name));
  return client.table(name);
}

const fill = (table, count, valueOf) =>
  range(count)
    .reduce((batch, n) => batch.put(`k${1000 + n}`, valueOf(n)), table.batch())
    .run();

test('operators and plain members take effect together', async (t) => {
  const table = await newTable(t);
  const patch = {
    title: 'a',
    'a/b': { '~': increment(0.1), plain: 1 },
    tags: union('x', 'y'),
    log: append(1),
    since: ifMissing(NOW),
    low: minimum(3),
    at: maximum(new Date(0)),
    none: exactly(null),
  };
  assert.equal(await table.patch('p', patch), null);
  assert.equal(
    (await table.patch('p', patch, { upsert: true })).value,
    undefined,
  );
  const { since } = (await table.get('p')).value;
  await table.batch().patch('p', patch).patch('p', patch).run();
  await client
    .operations()
    .patch(table, 'p', { tags: without('x'), seen: NOW })
    .commit();
  const { seen, ...value } = (await table.get('p')).value;
  assert.ok(seen >= since);
  assert.deepEqual(value, {
    title: 'a',
    'a/b': { plain: 1, '~': 0.3 },
    tags: ['y'],
    log: [1, 1, 1],
    since,
    low: 3,
    at: '1970-01-01T00:00:00.000Z',
    none: null,
  });
});

test('upserts in every kind of call', async (t) => {
  const table = await newTable(t);
  const [count, upsert] = [{ n: increment() }, { upsert: true }];
  await Promise.all([
    table.patch('a', count, upsert),
    table.patch('b', count, upsert),
  ]);
  await client.transaction((tx) => tx.patch(table, 'c', count, upsert));
  const newer = { upsert: true, where: '!@.n || @.n < 1' };
  await table.put('d', { n: 1 }, newer);
  await assert.rejects(table.put('d', { n: 1 }, newer), kvs.ConditionFailed);
  assert.equal(await table.count({ where: '@.n == 1' }), 4);
});

test('an operator is refused wherever it would be data', async (t) => {
  const table = await newTable(t);
  for (const a of [
    [NOW],
    union(NOW),
    exactly({ a: append(1) }),
    increment('/a'),
  ])
    await assert.rejects(table.patch('p', { a }, { upsert: true }), /as data/);
  await assert.rejects(table.put('p', { a: increment(1) }), /as data/);
  await assert.rejects(table.patch('p', increment(1)), /as data/);
  await assert.rejects(table.patch('p', { a: exactly(undefined) }), /no value/);
  assert.equal(await table.get('p'), null);
});

test('concurrent gets return what they do alone', async (t) => {
  const table = await newTable(t);
  await fill(table, 8, (n) =>
    n % 2 ? { state: 'a', n } : new Uint8Array([255, n]),
  );
  const keys = range(10).map((n) => `k${1000 + n}`);
  const alone = [];
  for (const key of keys) alone.push(await table.get(key));
  const together = await Promise.all(keys.map((key) => table.get(key)));
  assert.equal(JSON.stringify(together), JSON.stringify(alone));
  const missing = client.table('none');
  for (const get of keys.map((key) => missing.get(key).catch((e) => e)))
    assert.equal((await get).code, 'table_not_found');
});

test('pages of several values lead forwards and back', async (t) => {
  const table = await newTable(t);
  await fill(table, 30, (n) => ({ state: ['open', 'paid', 'lost'][n % 3], n }));
  const query = { anyOf: ['paid', 'open'], descending: true, limit: 8 };
  const numbers = ({ items }) => items.map(({ value }) => value.n);
  const pages = [await table.page('inbox', query)];
  while (pages.at(-1).next)
    pages.push(
      await table.page('inbox', { ...query, cursor: pages.at(-1).next }),
    );
  assert.deepEqual(
    pages.flatMap(numbers),
    range(30)
      .filter((n) => n % 3 < 2)
      .reverse(),
  );
  assert.equal(pages[0].previous, null);
  let now = pages.pop();
  for (const expected of pages.reverse()) {
    now = await table.page('inbox', { ...query, before: now.previous });
    assert.deepEqual(numbers(now), numbers(expected));
    assert.ok(now.next);
  }
  for (const anyOf of [[], 'open', null])
    await assert.rejects(table.page('inbox', { anyOf }), kvs.InvalidRequest);
});

test('statistics add up several pages exactly', async (t) => {
  const table = await newTable(t);
  // A page ends at 1,000 groups.
  await fill(table, 3300, (n) => ({
    n: n % 1100,
    price: n % 1100 ? 0.1 : -0.05,
  }));
  const groups = await table.stats({ of: '$.price', groupBy: '$.n' });
  assert.equal(groups.size, 1100);
  assert.equal(groups.get(0).exactSum, '-0.15');
  const { average, ...one } = groups.get(7);
  assert.deepEqual(one, {
    count: 3,
    numberCount: 3,
    sum: 0.3,
    exactSum: '0.3',
    min: 0.1,
    max: 0.1,
  });
  assert.equal((await table.stats({ of: '$.price' })).sum, 329.55);
  assert.equal(
    (await table.stats({ of: '$.price', prefix: 'x' })).average,
    null,
  );
  assert.equal(
    (await table.stats({ groupBy: '$.n,$.x' })).get('[7,null]').count,
    3,
  );
});

test('escaped text matches only itself', async (t) => {
  const table = await newTable(t);
  const title = 'a.b\\[c]-^$ {1}(|)*+?\n';
  await table.put('odd', { title });
  const count = (text) =>
    table.count({ where: kvs.where`match(@.title, ${kvs.escape(text)})` });
  assert.deepEqual([await count(title), await count('.*')], [1, 0]);
});

test('snapshots follow writes, and resets', async (t) => {
  const table = await newTable(t);
  const mine = table.within('ann');
  const query = { anyOf: ['open', 'paid'], where: '@.n > 2', descending: true };
  const live = mine.live('inbox', query);
  const versions = (items) =>
    items.map(({ key, version }) => `${key} ${version}`);
  let shown = await next(live);
  assert.deepEqual(shown, { items: [], changes: [] });
  for (const step of range(40)) {
    const key = `o${(step * 5) % 6}`;
    await table.put(key, { state: 'open', n: 5 });
    if (step % 7 === 6) await mine.delete(key);
    else
      await mine.put(key, {
        state: ['open', 'paid', 'x'][(step % 5) % 3],
        n: (step * 4) % 9,
      });
    if (step % 10 === 9) live.cursor = 'start'; // the server then resets the result
    const expected = versions((await mine.page('inbox', query)).items);
    if (String(expected) === String(versions(shown.items))) continue;
    const old = shown.items.find((item) => item.key === key) ?? null;
    shown = await next(live);
    assert.deepEqual(versions(shown.items), expected);
    const item = shown.items.find((one) => one.key === key) ?? null;
    const kind = old ? (item ? 'change' : 'leave') : 'enter';
    assert.equal(
      JSON.stringify(shown.changes),
      JSON.stringify([{ kind, item, old }]),
    );
  }
});

test('a live result of several pages, until its signal', async (t) => {
  const table = await newTable(t);
  await fill(table, 200, (n) => ({ n, text: 'x'.repeat(5000) }));
  const stop = new AbortController();
  const live = table.live({ prefix: 'k', signal: stop.signal });
  assert.deepEqual(
    (await next(live)).items.map(({ value }) => value.n),
    range(200),
  );
  const waiting = live.next();
  stop.abort();
  await assert.rejects(waiting, { code: 'interrupted' });
});

test('a watch within a partition key', async (t) => {
  const table = await newTable(t);
  const watch = await table.within('ann').watch();
  await table.within('bob').put('b', 1);
  await table.within('ann').put('a', 1);
  assert.equal((await next(watch)).key, 'a');
});

test('a watch follows more partitions than a request', async (t) => {
  const table = await newTable(t, 260);
  const later = await table.watch();
  await fill(table, 300, () => 1);
  const copy = await table.watch('', { after: 'start' });
  for (const watch of [later, copy]) {
    const keys = new Set();
    for (const _ of range(300)) keys.add((await next(watch)).key);
    assert.equal(keys.size, 300);
  }
  assert.equal((await next(copy)).kind, 'copied');
  await table.delete('k1007');
  const resumed = await table.watch('', { after: copy.cursor });
  assert.equal((await next(resumed)).kind, 'delete');
});

test('queries of a function equal those of its table', async (t) => {
  const table = await newTable(t);
  await fill(table, 9, (n) => ({ state: 'abc'[n % 3], n }));
  const anyOf = ['a', new TextEncoder().encode('b')];
  const asked = { anyOf, start: 1, where: '@.n != 4', select: '$.n' };
  const grouped = { of: '$.n', groupBy: '$.state' };
  const found = await client.transaction(async (tx) => [
    (await tx.query(table, 'inbox', asked)).map(({ value }) => value.n),
    (await tx.list(table, 'k', { limit: 2 })).map(({ key }) => key),
    await tx.count(table, 'inbox', { eq: ['c', 2] }),
    await tx.stats(table, grouped),
  ]);
  const stats = await table.stats(grouped);
  assert.deepEqual(found, [[1, 3, 6, 7], ['k1000', 'k1001'], 1, stats]);
});

test('only the function itself must not bypass its transaction', async (t) => {
  const table = await newTable(t);
  let begin, end;
  const hasBegun = new Promise((resolve) => (begin = resolve));
  const call = client.transaction(async () => {
    await assert.rejects(table.batch().put('b', 1).run(), /bypass/);
    await assert.rejects(table.count(), /bypass/);
    begin();
    await new Promise((resolve) => (end = resolve));
    return [call.then(() => table.count())];
  });
  await Promise.race([hasBegun, call]);
  await table.put('a', 1);
  end();
  assert.equal(await (await call)[0], 1);
});

test('a batch stores bytes that are not text', async (t) => {
  const table = await newTable(t);
  const values = range(40).map((size) =>
    Uint8Array.of(255, ...range(size).map((n) => n * 37)),
  );
  const batch = table.batch();
  values.forEach((value, n) =>
    batch.put(Uint8Array.of(255, n), value, { partitionKey: 'p', ttl: '1h' }),
  );
  await batch.run();
  const { items } = await table.within('p').page();
  assert.deepEqual(
    items.map(({ value }) => value),
    values,
  );
});

test('a table has a check, a unique index and previous values', async (t) => {
  await client.createTable('rules', {
    indexes: { n: '$.n:number' },
    unique: { n: 'table' },
    check: '@.n > 0',
    keep_previous: true,
  });
  t.after(() => client.deleteTable('rules'));
  const table = client.table('rules');
  await table.put('a', { n: 1 });
  await assert.rejects(table.put('b', { n: 1 }), {
    name: 'Duplicate',
    index: 'n',
  });
  await assert.rejects(table.put('b', { n: 0 }), kvs.CheckFailed);
  const change = (check) => client.changeTable('rules', { check });
  await assert.rejects(change('@.n > 1'), { code: 'index_refused' });
  assert.equal((await change('@.n < 2')).check, '@.n < 2');
  const watch = await table.watch();
  await table.delete('a');
  const { value, previous } = await next(watch);
  assert.deepEqual(
    [value, previous.key, previous.value],
    [undefined, 'a', { n: 1 }],
  );
});

test('a live query with a limit fills its gaps', async (t) => {
  const table = await newTable(t);
  await fill(table, 4, (n) => ({ state: 'a', n }));
  const live = table.live('inbox', { eq: 'a', descending: true, limit: 2 });
  const shown = async () =>
    (await next(live)).items.map(({ value }) => value.n);
  assert.deepEqual(await shown(), [3, 2]);
  await table.delete('k1003');
  assert.deepEqual(await shown(), [2, 1]);
});
