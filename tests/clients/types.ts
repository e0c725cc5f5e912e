// SPDX-License-Identifier: MIT
// Checks what the types of the JavaScript client allow. Only compiled, never run.
import {
  connect,
  ConditionFailed,
  increment,
  where,
  type Page,
  type Item,
} from '../../sdk/javascript/dist/index.js';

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
    .put('1', {}, { ifVersion: version })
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
