// SPDX-License-Identifier: MIT
// Checks what the types of the JavaScript client allow. Only compiled, never run.
import {
  connect,
  ConditionFailed,
  exactly,
  ifMissing,
  increment,
  maximum,
  NOW,
  union,
  where,
  type Page,
  type Item,
} from '../../sdk/javascript/dist/index.js';
import { z } from '../../sdk/javascript/node_modules/zod/index.js';

interface Order {
  customer: string;
  total: number;
}

export async function allowed(): Promise<void> {
  const client = connect(['http://a:9200', 'http://b:9200'], {
    timeout: '5s',
    token: 'secret',
  });
  const orders = client.table<Order>('orders', { read: 'any' });
  const version: string = await orders.put(
    '42',
    { customer: 'ann', total: 10 },
    { ttl: '30m' },
  );
  const found: Item<Order> | null = await orders.get('42');
  const total: number | undefined = found?.value.total;
  for await (const { value, key } of orders.query('total', { start: 5 }))
    console.log(key, value.total, total);
  const changed: Order | null = await orders.update(
    '42',
    (item) => item && { ...item.value, total: 11 },
  );
  const sum: number = await client.table('counts').add('n');
  const exact: bigint = await client.table('counts').add('n', 1n);
  await orders
    .batch({ atomic: true })
    .put('1', { customer: 'ann', total: 1 }, { ifVersion: version })
    .delete('2')
    .run();
  if (new Error() instanceof ConditionFailed) console.log(sum, exact, changed);

  const page: Page<Order> = await orders.within('eu').page('mine', {
    eq: ['ann', 5],
    where: where`@.total > ${total ?? 0}`,
    cursor: null,
  });
  await orders.page({ prefix: 'a', cursor: page.next });
  await orders.patch('42', { total: await orders.count() });
  await orders.patch('42', [increment('/total'), { op: 'remove', path: '/a' }]);

  const counts = client.table<number>('counts');
  const paid: number = await client.transaction(async (tx) => {
    const [order, count] = await tx.getMany([
      [orders, '42'],
      [counts, 'all'],
    ]);
    tx.put(counts, 'all', (count?.value ?? 0) + 1);
    // @ts-expect-error: not an order
    tx.put(orders, '42', 5);
    return order?.value.total ?? 0;
  });
  await client.operations().put(counts, 'paid', paid).commit();

  // @ts-expect-error: not a literal
  where('@.a == {}', { b: 1 });
  // @ts-expect-error: not an order
  await orders.put('42', { customer: 'ann' });
  // @ts-expect-error: seconds or milliseconds?
  await orders.put('42', { customer: 'ann', total: 10 }, { ttl: 30 });
  // @ts-expect-error: it may be null
  await orders.update('42', (item) => item.value);
  // @ts-expect-error: it may be null
  console.log((await orders.get('42')).value);
}

interface Ticket {
  votes: number;
  status: 'open' | 'paid';
  tags: string[];
  at: string;
  note?: string;
  owner: { name: string; age: number };
  by: Record<string, { cents: number }>;
}

export async function documents(): Promise<unknown[]> {
  const client = connect();
  const t = client.table<Ticket, 'inbox'>('t');
  const untyped = client.table('t');
  await t.patch(
    'k',
    {
      votes: increment(1),
      status: exactly('paid'),
      tags: union('a'),
      at: ifMissing(NOW),
      note: null,
      by: { '2027-01': { cents: increment(5) }, gone: null },
    },
    { upsert: true },
  );
  await t.patch('k', {
    at: maximum(NOW),
    votes: maximum(3),
    owner: { age: 1 },
  });
  await t.patch('k', increment('/votes'));
  await untyped.patch('k', { anything: increment(1), a: { b: null } });
  client.operations().patch(t, 'k', { votes: increment() }).get(t, 'k');
  const part = (await t.get('k', { select: '$.votes, $.owner.name' }))!.value;
  const allowed: [number, string, unknown, number | undefined, number] = [
    part.votes,
    part.owner.name,
    (await untyped.get('k', { select: '$.votes' }))!.value.other,
    (await t.stats('inbox', { of: '$.votes', groupBy: '$.status' })).get('open')
      ?.sum,
    (await t.stats({ of: '$.votes' })).sum,
  ];

  // @ts-expect-error: misspelt
  await t.patch('k', { vots: 1 });
  // @ts-expect-error: not a number
  await t.patch('k', { votes: 'many' });
  // @ts-expect-error: not a number
  await t.patch('k', { status: increment(1) });
  // @ts-expect-error: not a string
  await t.patch('k', { tags: union(1) });
  // @ts-expect-error: it is required
  await t.patch('k', { votes: null });
  // @ts-expect-error: not a ticket
  t.batch().put('k', { votes: 1 });
  const batch = t.within('p').batch();
  // @ts-expect-error: misspelt
  batch.patch('k', { owner: { nme: 'a' } });
  // @ts-expect-error: misspelt
  client.operations().patch(t, 'k', { vots: 1 });
  // @ts-expect-error: not selected
  console.log(part.status);
  // @ts-expect-error: not selected
  console.log(part.owner.age);
  // @ts-expect-error: no such index
  await t.page('inbx');
  // @ts-expect-error: no such option
  await t.page('inbox', { limt: 1 });
  for await (const item of t.list('', { values: false })) {
    // @ts-expect-error: it has no value
    console.log(item.value.votes);
  }
  for await (const change of await t.watch()) {
    if (change.kind === 'put') console.log(change.value.votes);
    // @ts-expect-error: it may be a delete
    console.log(change.value.votes);
  }
  for await (const now of t.live('inbox', { select: '$.votes' })) {
    // @ts-expect-error: not selected
    console.log(now.items[0]?.value.votes, now.items[0]?.value.at);
  }
  return allowed;
}

export async function withSchema(): Promise<Date | undefined> {
  const client = connect();
  const schema = z.object({ at: z.coerce.date(), votes: z.number() });
  const posts = client.table('posts', { schema });
  // @ts-expect-error
  await posts.put('a', { at: 'now', votes: 1 });
  // @ts-expect-error
  await posts.patch('a', { votes: increment(undefined) });
  // @ts-expect-error
  await client.transaction((tx) => tx.update(posts, 'a', () => 5));
  return (await posts.get('a'))?.value.at;
}

export async function withQueries(): Promise<number> {
  const client = connect();
  const orders = client.table<Order, 'customer'>('orders');
  for await (const change of await orders.watch())
    if (change.kind === 'delete') return change.previous?.value.total ?? 0;
  return client.transaction(async (tx) => {
    // @ts-expect-error: no such index
    await tx.count(orders, 'total');
    const [last] = await tx.query(orders, 'customer', { eq: 'ann', limit: 1 });
    const { sum } = await tx.stats(orders, { of: '$.total' });
    return sum + (last?.value.total ?? 0);
  });
}
