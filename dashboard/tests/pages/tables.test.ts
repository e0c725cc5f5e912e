/* SPDX-License-Identifier: MIT
 *
 * A thousand tables and a hundred thousand items: what is wanted is found, and what is chosen is seen. */
import { beforeAll, expect, test } from 'vitest';
import { closePages, startKvsd } from './harness.ts';
import { testLooks } from './look.ts';
import { button, Stage } from './stage.ts';

const TABLES = 998; // with mock data, and one that is restored: a cluster may hold so many
const ITEMS = 100_000;

/* Addresses, and what is there once the page has all its answers. */
const PAGES = [
  ['overview', '.charts canvas >> nth=3'],
  ['tables?table=users', `dd:has-text("${ITEMS.toLocaleString('en-US')}")`],
  ['partitions', '.part >> nth=9'],
  ['items?table=users', '[data-row] >> nth=9'],
  ['items?table=users&by=by_city&key=user%3A0000001', '.tree'],
  ['requests', 'td[data-l="Took"] >> nth=0'],
  ['load', 'form'],
] as const;

const stage = new Stage(() => startKvsd('standalone-1', 'standalone.yaml'));

beforeAll(async () => {
  for (let i = 0; i < TABLES; i++) {
    await stage.ask('/v1/tables', 'POST', { name: `table-${i}`, partitions: 1 });
  }
  const operations = ['a', 'b', 'c'].map((key) => ({ op: 'put', key, value: 'x' }));

  await stage.ask('/v1/tables/table-777/batch', 'POST', operations);
  await stage.ask('/v1/tables/table-555/batch', 'POST', operations.slice(1));
  const { page } = await stage.open('admin', 'plugins');

  await stage.run(page, 'mockdata', { kind: 'users', table: 'users', count: ITEMS });
  await closePages(stage.browser);
});

testLooks('pages hold that much', stage, PAGES);

test.each([390, 1024, 1440])('a table is chosen and seen at %i pixels', async (width) => {
  const { page, errors } = await stage.open('admin', 'tables', {
    viewport: { width, height: 800 },
  });
  const rows = page.locator('[data-row]');

  await page.getByText('999 tables.').waitFor();
  expect(await rows.count()).toBeLessThan(200);
  await rows.nth(3).click();
  await page.getByRole('heading', { name: 'table-3' }).waitFor();
  expect(
    await page
      .getByRole('heading', { name: 'table-3' })
      .evaluate((e) => e.getBoundingClientRect().bottom < innerHeight),
  ).toBe(true);
  expect(await rows.first().isVisible()).toBe(width > 390);
  expect(errors).toEqual([]);
});

test('tables are found by name and sorted by what they hold', async () => {
  const { page } = await stage.open('viewer', 'tables');
  const first = page.locator('[data-row]').first();

  await page.getByRole('button', { name: 'Items' }).click();
  await first.getByText('users').waitFor();
  expect(await page.locator('[data-row]').nth(1).textContent()).toContain('table-777');
  expect(await page.locator('[data-row]').nth(2).textContent()).toContain('table-555');
  await page.getByRole('button', { name: 'Table', exact: true }).click();
  await first.getByText('table-0').waitFor();
  await page.getByLabel('Find a table').fill('99');
  await page.getByText('17 matches').waitFor();
  await first.getByText('table-99').waitFor();
});

test('a table is backed up to a file and restored under another name', async () => {
  const { page, errors } = await stage.open('operator', 'tables?table=table-777');
  const download = page.waitForEvent('download');

  await button(page, 'Back up').click();
  const file = await (await download).path();

  await page.getByText(/Saved table-777-/).waitFor();
  await page.getByRole('link', { name: 'Restore' }).click();
  await page.getByLabel('Backup of a table').setInputFiles(file);
  await button(page, 'Restore').click();
  await page.getByText(/already exists/).waitFor();
  await page.getByLabel('Name of the table').fill('restored');
  await button(page, 'Restore').click();
  await page.getByRole('heading', { name: 'restored' }).waitFor();
  expect((await stage.ask<{ items: object[] }>('/v1/tables/restored/items')).items).toHaveLength(3);
  expect(errors).toEqual([]);
});
