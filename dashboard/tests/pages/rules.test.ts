/* SPDX-License-Identifier: MIT
 *
 * Checks, unique indexes and previous values are chosen in the form of a table, and shown. */
import { expect, test } from 'vitest';
import type { Table } from '../../src/api/types.ts';
import { startKvsd } from './harness.ts';
import { button, Stage } from './stage.ts';

const MAIL = { name: 'mail', path: '$.mail', unique: 'table' };

const stage = new Stage(() => startKvsd('standalone-1', 'standalone.yaml'));

const put = (path: string, key: string, json: object) =>
  stage.ask(`/v1/tables/${path}`, 'POST', [{ op: 'put', key, json }]);

test('a table gets its rules, and keeps them when another index changes', async () => {
  const { page, errors } = await stage.open('operator', 'tables?new=table');

  await page.getByLabel('Name', { exact: true }).fill('users');
  await page.getByText('More settings').click();
  await page.getByLabel('Check for new values').fill('@.age >= 0');
  await page.getByLabel('Removed items in the change feed').selectOption('true');
  await button(page, 'Add an index').click();
  await page.locator('.index').getByLabel('Name').fill('mail');
  await page.getByLabel('Path').fill('$.mail');
  await page.getByLabel('Unique').selectOption('partition_key');
  await button(page, 'Create table').click();
  await page.getByText('unique in each partition key').waitFor();
  await page.locator('code', { hasText: '@.age >= 0' }).waitFor();

  await button(page, 'Change').click();
  await page.getByLabel('Unique').selectOption('table');
  await button(page, 'Save').click();
  await button(page, 'Change').waitFor();
  expect(await stage.ask<Table>('/v1/tables/users')).toMatchObject({
    check: '@.age >= 0',
    keep_previous: true,
    indexes: [MAIL],
  });
  expect(errors).toEqual([]);
});

test('a check that a stored item fails is shown as refused', async () => {
  await stage.ask('/v1/tables', 'POST', { name: 'stock', partitions: 1 });
  await put('stock/batch', 'tea', { left: -1 });
  const { page } = await stage.open('operator', 'tables?table=stock');

  await button(page, 'Change').click();
  await page.getByLabel('Check for new values').fill('@.left = 0');
  await button(page, 'Save').click();
  await page.getByText(/to compare two values/).waitFor();
  await page.getByLabel('Check for new values').fill('@.left >= 0');
  await button(page, 'Save').click();
  await page.getByText(/the item 'tea' does not pass it/).waitFor();
  expect((await stage.ask<Table>('/v1/tables/stock')).check).toBeUndefined();
});

test('the duplicates of a restore are shown until a scan finds none', async () => {
  const table = await stage.ask('/v1/tables', 'POST', { name: 'saved', indexes: [MAIL] });
  const { id } = await stage.ask<{ id: number }>('/v1/tables/twins/restores', 'POST', { table });

  for (const key of ['ann', 'bob']) {
    await put(`twins/batch?restore=${id}`, key, { mail: 'a' });
  }
  await stage.ask(`/v1/tables/twins/restores/${id}`, 'POST', {});
  const { page, errors } = await stage.open('operator', 'tables?table=twins');
  const pair = page.getByText(/In the unique index mail, .* have the same value/);

  await pair.waitFor();
  await put('twins/batch', 'bob', { mail: 'b' });
  await button(page, 'Scan again').click();
  await pair.waitFor({ state: 'hidden' });
  expect(errors).toEqual([]);
});
