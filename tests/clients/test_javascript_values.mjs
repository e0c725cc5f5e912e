// SPDX-License-Identifier: MIT
// Tests of the JavaScript client: what a program stores is what it reads back.
// KVS_URL is the address of a real server, and KVS_SEED chooses the generated types.
import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import { after, test } from 'node:test';

import * as kvs from '../../sdk/javascript/dist/index.js';

const require = createRequire(
  new URL('../../sdk/javascript/', import.meta.url),
);
const { z } = require('zod');
const v = require('valibot');

const client = kvs.connect(process.env.KVS_URL);
await client.createTable('values', { ifAbsent: true, indexes: { tag: '' } });
after(() => client.close());
const plain = client.table('values');
const typed = (schema) => client.table('values', { schema });
const valueIn = async (table) => (await table.get('k')).value;
const storedText = async () =>
  Buffer.from((await plain.get('k')).data).toString();
const LONG = '0.12345678901234567890123';
const AS_JSON = { contentType: 'application/json' };

let state = Number(process.env.KVS_SEED ?? 1);
const below = (n) => (state = (state * 48271) % 2147483647) % n;
const oneOf = (...choices) => choices[below(choices.length)];
const some = (make) => Array.from({ length: below(3) }, make);

/** Returns a schema and a function that makes its values. `facts.isPlain` says that JSON
 * can hold all of them. */
function anyType(depth, facts) {
  const shape = depth ? below(7) : 0;
  if (shape < 2) {
    const scalars = [
      [z.number(), () => oneOf(0.1, -7, 2 ** 60, 1e300, below(1e9) * 2 ** 40)],
      [z.string(), () => oneOf('', '7', '\xe9')],
      [z.boolean(), () => !below(2)],
      [z.coerce.date(), () => new Date(below(1e9) * 1001)],
      [z.coerce.bigint(), () => BigInt(below(1e9)) ** BigInt(below(5))],
    ];
    if (below(12) > 0) return oneOf(...scalars);
    facts.isPlain = false;
    return oneOf(
      [z.date(), () => new Date(0)],
      [z.any(), () => oneOf(5n, new Date(0))],
    );
  }
  if (shape === 2) return objectType(depth - 1, facts);
  const [schema, make] = anyType(depth - 1, facts);
  if (shape === 3) return [z.array(schema), () => some(make)];
  if (shape === 4)
    return [z.record(z.string(), schema), () => ({ ...some(make) })];
  if (shape === 5) return [schema.nullable(), () => oneOf(make(), null)];
  facts.isPlain = false;
  const [other, makeOther] = anyType(depth - 1, facts);
  return [z.union([schema, other]), () => oneOf(make, makeOther)()];
}

function objectType(depth, facts) {
  const parts = [...'abc'.slice(below(3))].map((name) => [
    name,
    ...anyType(depth, facts),
  ]);
  const each = (of) =>
    Object.fromEntries(parts.map((part) => [part[0], of(part)]));
  return [
    z.object(each(([, schema]) => schema)),
    () => each(([, , make]) => make()),
  ];
}

test('a value reads back equal, or is refused', async () => {
  for (let round = 0; round < 150; round++) {
    const facts = { isPlain: true };
    const [schema, make] = objectType(3, facts);
    const [table, value, other] = [typed(schema), make(), make()];
    try {
      await table.put('k', value);
    } catch (e) {
      if (facts.isPlain || !(e instanceof kvs.WrongType)) throw e;
      continue;
    }
    assert.deepEqual(await valueIn(table), value);
    if (!facts.isPlain) continue;
    await plain.patch('k', { extra: 1 });
    await table.update('k', () => other);
    assert.deepEqual(await valueIn(table), other);
    assert.equal((await valueIn(plain)).extra, 1);
  }
});

test('a large number stays a number, and an array keeps its elements', async () => {
  await plain.put('k', [2 ** 60, 2n ** 60n]);
  assert.deepEqual(await valueIn(plain), [2 ** 60, 2n ** 60n]);
  await assert.rejects(plain.put('k', [undefined]), kvs.InvalidRequest);
});

const Line = z.object({ sku: z.string(), count: z.number().default(1) });
const Order = z.object({
  lines: z.array(Line).default([]),
  done: z.array(Line).default([]),
  credits: z.number().default(10),
  roles: z.array(z.string()).default(['reader']),
  limit: z.number().nullable().default(5),
  at: z.coerce.date().optional(),
});
const orders = typed(Order);

test('every read applies the schema, but not to a selection', async () => {
  const mine = orders.within('reads');
  await plain.within('reads').put('k', { at: new Date(5) });
  const items = [
    ...(await Promise.all([mine.get('k'), mine.get('k'), mine.wait('k')])),
    ...(await mine.batch().get('k').run()),
    ...(await mine.page()).items,
    ...(await mine.live().next()).value.items,
    (await (await mine.watch('', { after: 'start' })).next()).value,
    await client.transaction((tx) => tx.get(mine, 'k')),
  ];
  for (const item of items) assert.deepEqual(item.value.at, new Date(5));
  const { value } = await mine.get('k', { select: '$.at' });
  assert.deepEqual(value, { at: new Date(5).toJSON() });
});

test('what does not fit, or would be lost, names its member', async () => {
  await assert.rejects(orders.put('k', { credits: '1' }), /value.credits/);
  await assert.rejects(
    orders.put('k', { mail: 'a' }),
    /value.mail would be read/,
  );
  await assert.rejects(
    orders.patch('k', { lines: kvs.append({}) }),
    /lines.0.sku/,
  );
  await assert.rejects(typed(Line).patch('k', { sku: null }), /value.sku/);
  await plain.put('k', { credits: 'many' });
  await assert.rejects(valueIn(orders), /item 'k', value.credits/);
  await assert.rejects(
    orders.update('k', () => ({})),
    /asPut/,
  );
  await assert.rejects(
    typed(Line.refine(async () => true)).put('k', { sku: '' }),
    /asynchronous/,
  );
  assert.throws(() => typed({}), kvs.WrongType);
});

test('a default that differs each time is stored', async () => {
  const jobs = typed(z.object({ id: z.number().default(Math.random) }));
  await jobs.put('k', {});
  assert.deepEqual(await valueIn(jobs), await valueIn(jobs));
  await plain.put('k', {});
  assert.deepEqual(
    await jobs.update('k', ({ value }) => value),
    await valueIn(jobs),
  );
});

test('a patch starts from what the program reads, or fails', async () => {
  await plain.put('k', {});
  const less = { credits: kvs.increment(-1) };
  const other = typed(v.object({ credits: v.optional(v.number(), 10) }));
  await assert.rejects(other.patch('k', less), kvs.PatchFailed);
  await orders.patch('k', { ...less, roles: kvs.union('writer'), limit: null });
  await other.patch('k', less);
  const { credits, roles, limit } = await valueIn(orders);
  assert.deepEqual([credits, roles, limit], [8, ['reader', 'writer'], null]);
});

test('a patch is refused if its members would not be read back', async () => {
  const cents = (n) => n / 100;
  const kinds = [
    z.object({ k: z.literal('a'), n: z.number() }),
    z.object({ k: z.literal('b') }),
  ];
  const inZod = (n) => z.object({ k: z.string(), n });
  const inValibot = (n) => v.object({ k: v.string(), n });
  await plain.put('k', { k: 'a', n: 1 });
  for (const [schema, ...patches] of [
    [
      inZod(z.int()),
      { m: 2 },
      { n: kvs.increment(0.5) },
      { k: kvs.increment() },
      { n: { a: 1 } },
    ],
    [inZod(z.int()).strict(), { m: 2 }, { k: kvs.append('a') }],
    [
      inValibot(v.pipe(v.number(), v.integer())),
      { m: 2 },
      { n: kvs.increment(0.5) },
    ],
    [z.discriminatedUnion('k', kinds), { n: 'x' }, { k: 'b' }],
    [v.variant('k', [inValibot(v.number())]), { n: 'x' }],
    [
      inZod(z.number().min(0).transform(cents)),
      { n: 7 },
      { n: kvs.increment(-7) },
    ],
    [inValibot(v.pipe(v.number(), v.transform(cents))), { n: 7 }],
    [
      inZod(z.number()).transform((all) => ({ ...all, n: cents(all.n) })),
      { n: 7 },
    ],
    [inZod(z.array(z.string().trim()).min(2)), { n: kvs.append(' a') }],
  ]) {
    for (const patch of patches)
      await assert.rejects(
        typed(schema).patch('k', patch),
        kvs.WrongType,
        JSON.stringify(patch),
      );
  }
  await typed(z.discriminatedUnion('k', kinds)).patch('k', { n: 3 });
  await typed(inZod(z.int().min(2))).patch('k', {
    n: kvs.increment(-1),
    m: null,
  });
  await typed(inZod(z.int()).loose()).patch('k', { m: { a: 1 } });
  await typed(z.object({ k: z.string(), at: z.coerce.date() })).patch('k', {
    at: kvs.NOW,
  });
  const { at, ...rest } = await valueIn(plain);
  assert.deepEqual(rest, { k: 'a', n: 2, m: { a: 1 } });
});

test('a counter begins in a record', async () => {
  for (const lib of [z, v]) {
    const votes = lib.record(lib.string(), lib.number());
    const table = typed(lib.object({ votes, n: lib.optional(lib.number()) }));
    await table.put('k', { votes: {} });
    await table.patch('k', {
      votes: { ann: kvs.increment() },
      n: kvs.increment(),
    });
    assert.deepEqual(await valueIn(table), { votes: { ann: 1 }, n: 1 });
  }
});

test('an operator has one meaning', async () => {
  await plain.put('k', { n: 5 });
  const patch = { n: kvs.increment(2), at: kvs.ifMissing(kvs.NOW) };
  await plain.patch('k', structuredClone(patch));
  await plain.patch('k', { n: { ...patch.n } });
  await plain.patch('k', { n: kvs.increment(0) });
  const forged = { ...patch.n, 'kvs operator': 'guess' };
  for (const call of [
    () => plain.patch('k', { n: kvs.increment(undefined) }),
    () => plain.patch('k', kvs.increment('/n', undefined)),
    () => plain.patch('k', { list: kvs.append(undefined) }),
    () => plain.patch('k', { n: forged }),
    () => plain.put('k', structuredClone(patch)),
    () => plain.add('counter', undefined),
    () => client.operations().add(plain, 'counter', undefined).commit(),
  ]) {
    await assert.rejects(async () => call(), kvs.InvalidRequest);
  }
  assert.match(await storedText(), /^{"n":9,"at":"[^"]+Z"}$/);
});

const change = (work) =>
  client.transaction((tx) =>
    tx.update(orders, 'k', ({ value }) => (work(value), value)),
  );

test('other members stay with their elements, or the update is refused', async () => {
  const engravings = { ring: 'Ann', pen: 'Bob', cup: undefined };
  const lines = Object.entries(engravings).map(([sku, engraving]) => ({
    sku,
    engraving,
  }));
  const copyFirst = (order) =>
    (order.lines[0] = { ...order.lines[0], count: 9 });
  const safe = [
    (order) => order.lines[0].count++,
    (order) => order.lines.reverse(),
    (order) => order.done.push(order.lines.pop()),
  ];
  const others = [
    copyFirst,
    (order) => order.lines.shift(),
    (order) => order.lines.unshift({ sku: 'mug', count: 1 }),
    (order) => (order.lines = structuredClone(order.lines)),
  ];
  for (let round = 0; round < 80; round++) {
    const steps = [
      ...new Set([0, ...some(() => 0)].map(() => oneOf(...safe, ...others))),
    ];
    await plain.put('k', { lines });
    await change((order) => steps.forEach((step) => step(order))).catch((e) => {
      assert.ok(e instanceof kvs.WrongType, e);
      assert.ok(steps.some((step) => !safe.includes(step)));
      assert.ok(steps.length > 1 || steps[0] === copyFirst);
    });
    const { lines: kept, done = [] } = await valueIn(plain);
    for (const { sku, engraving } of [...kept, ...done])
      assert.equal(engraving, engravings[sku]);
  }
});

test('other members stay with their elements if the schema sorts', async () => {
  const byCount = (lines) => lines.sort((a, b) => a.count - b.count);
  const table = typed(z.array(Line).transform(byCount));
  const more = ({ value }) => (
    value.forEach((line) => (line.count += 10)),
    value
  );
  const [ann, bob] = [
    { sku: 'a', count: 2, by: 'ann' },
    { sku: 'b', by: 'bob' },
  ];
  await plain.put('k', [ann, bob]);
  await table.update('k', more);
  assert.deepEqual(await valueIn(plain), [
    { ...bob, count: 11 },
    { ...ann, count: 12 },
  ]);
  await plain.put('k', [ann, { ...bob, sku: 'a' }]);
  await assert.rejects(table.update('k', more), /reorders/);
});

test('elements that look alike can change places', async () => {
  const lines = [...'ab'].map((by) => ({ sku: 'ring', by }));
  await plain.put('k', { lines });
  await change((order) => order.lines.reverse());
  assert.deepEqual(await valueIn(plain), { lines: lines.reverse() });
});

test('a new object gets nothing from one that has moved', async () => {
  await plain.put('k', { a: { sku: 'ring', for: 'ann' } });
  const move = ({ value }) => ({ a: { sku: 'mug', count: 1 }, b: value.a });
  await assert.rejects(
    typed(z.record(z.string(), Line)).update('k', move),
    /moved/,
  );
});

test('only the changed member differs', async () => {
  const text = (n) =>
    `{"mail":${LONG},"limit":${LONG},"lines":[{"x":1.0,"sku":"${n}"}]}`;
  await plain.put('k', text('a'), AS_JSON);
  await change((order) => (order.lines[0].sku = 'b'));
  assert.equal(await storedText(), text('b'));
});

test('an update in a transaction keeps the expiry and the index entries', async () => {
  const more = ({ value }) => value + 1;
  const find = async () => (await plain.page('tag', { eq: 'red' })).items[0];
  await client.transaction(async (tx) => {
    tx.put(plain, 'k', 7, { indexes: { tag: 'red' }, ttl: '1h' });
    await tx.update(plain, 'k', more);
  });
  const { expiresAt } = await find();
  await client.transaction(async (tx) => {
    await tx.update(plain, 'k', more);
    await tx.update(plain, 'k', more);
  });
  assert.ok(expiresAt);
  assert.deepEqual(
    [(await find()).value, (await find()).expiresAt],
    [10, expiresAt],
  );
  await client.transaction((tx) =>
    tx.touch(plain, 'k', 'none').update(plain, 'k', more),
  );
  assert.equal((await find()).expiresAt, undefined);
  const twice = (tx) =>
    Promise.all([0, 1].map(() => tx.update(plain, 'k', more)));
  await assert.rejects(client.transaction(twice), /await missing/);
});

test('an unknown option is an error', async () => {
  for (const odd of [{ partitions: '0-3' }, { colour: false }]) {
    for (const call of [
      () => kvs.connect(process.env.KVS_URL, odd),
      () => client.table('values', odd),
      () => client.request('GET', '/v1/tables', undefined, odd),
      () => client.transaction((tx) => tx.get(plain, 'k', odd)),
      () => plain.get('k', odd),
      () => plain.batch().get('k', odd),
      () => plain.wait('k', odd),
      () => plain.watch('', odd),
      () => plain.lock('l', () => {}, odd),
    ]) {
      await assert.rejects(async () => call(), /unknown option/);
    }
  }
});
