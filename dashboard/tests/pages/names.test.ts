/* SPDX-License-Identifier: MIT
 *
 * A table is renamed, or replaced by its backup, and that is undone. */
import type { Page } from 'playwright-core';
import { expect, test } from 'vitest';
import type { Table } from '../../src/api/types.ts';
import { startKvsd } from './harness.ts';
import { button, Stage } from './stage.ts';

const stage = new Stage(() => startKvsd('standalone-1', 'standalone.yaml'));
const ask = stage.ask.bind(stage);
const put = (table: string, key: string) =>
  ask(`/v1/tables/${table}/batch`, 'POST', [{ op: 'put', key, value: 'x' }]);
const keysOf = async (table: string) =>
  (await ask<{ items: { key: string }[] }>(`/v1/tables/${table}/items`)).items.map((i) => i.key);
const namesLike = async (start: string) =>
  (await ask<{ tables: Table[] }>('/v1/tables')).tables
    .map((t) => t.name)
    .filter((name) => name.startsWith(start))
    .sort();
const heading = (page: Page, name: string) =>
  page.getByRole('heading', { name, exact: true }).waitFor();

/* The table gets the item a, is backed up, and gets b. The page then offers to replace it. */
async function offerReplacement(name: string) {
  await ask('/v1/tables', 'POST', { name, partitions: 1 });
  await put(name, 'a');
  const seen = await stage.open('operator', `tables?table=${name}`);
  const download = seen.page.waitForEvent('download');

  await button(seen.page, 'Back up').click();
  const file = await (await download).path();

  await put(name, 'b');
  await seen.page.getByRole('link', { name: 'Restore', exact: true }).click();
  await seen.page.getByLabel('Backup of a table').setInputFiles(file);
  await button(seen.page, 'Restore').click();
  return seen;
}

test('Keep ends a replacement that has begun', async () => {
  const { page } = await offerReplacement('kept');
  const canceled = page.waitForResponse((r) => r.request().method() === 'DELETE');

  await page.route(/\/kept\/batch/, async (route) => {
    await button(page, 'Keep').click();
    await route.continue();
  });
  await button(page, 'Replace the table').click();
  await canceled;
  expect([await namesLike('kept'), await keysOf('kept')]).toEqual([['kept'], ['a', 'b']]);
});

test('a table is replaced by its backup, and that is undone', async () => {
  const { page, errors } = await offerReplacement('orders');

  await page.getByText(/needs about \d.* of memory.* stay in orders_replaced until/).waitFor();
  expect(await namesLike('orders')).toEqual(['orders']);
  await button(page, 'Replace the table').click();
  await heading(page, 'orders');
  expect([await keysOf('orders'), await keysOf('orders_replaced')]).toEqual([['a'], ['a', 'b']]);
  expect((await ask<Table>('/v1/tables/orders')).hash).toEqual(
    (await ask<Table>('/v1/tables/orders_replaced')).hash,
  );

  await page.goto(stage.address('tables?table=orders_replaced'));
  await heading(page, 'orders_replaced');
  await button(page, 'Rename').click();
  await page.getByLabel('New name').fill('orders');
  await button(page, 'Rename the table').click();
  await page.getByText(/already exists/).waitFor();
  await page.getByLabel('keep it as').fill('orders_restored');
  await button(page, 'Rename the table').click();
  await heading(page, 'orders');
  expect([await keysOf('orders'), await keysOf('orders_restored')]).toEqual([['a', 'b'], ['a']]);
  expect(errors).toEqual([]);
});

test('a replacement whose response is lost is repeated, and takes effect once', async () => {
  await ask('/v1/tables', 'POST', { name: 'carts_replaced', partitions: 1 });
  const { page } = await offerReplacement('carts');

  await page.route(/\/restores\/\d+$/, (route) => route.fetch().then(() => route.abort()), {
    times: 1,
  });
  await button(page, 'Replace the table').click();
  await page.getByText('The dashboard server is not responding').first().waitFor();
  await button(page, 'Replace the table').click();
  await heading(page, 'carts');
  expect(await namesLike('carts')).toEqual(['carts', 'carts_replaced', 'carts_replaced-2']);
  expect([await keysOf('carts'), await keysOf('carts_replaced-2')]).toEqual([['a'], ['a', 'b']]);
});

test('a table gets a free name, but not from a viewer', async () => {
  await ask('/v1/tables', 'POST', { name: 'notes', partitions: 1 });
  const viewer = await stage.open('viewer', 'tables?table=notes');

  await heading(viewer.page, 'notes');
  expect(await button(viewer.page, 'Rename').count()).toBe(0);
  const { page, errors } = await stage.open('operator', 'tables?table=notes');

  await button(page, 'Rename').click();
  await page.getByLabel('New name').fill('notes-2');
  await button(page, 'Rename the table').click();
  await heading(page, 'notes-2');
  expect(await namesLike('notes')).toEqual(['notes-2']);
  expect(errors).toEqual([]);
});
