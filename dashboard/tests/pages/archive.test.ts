/* SPDX-License-Identifier: MIT
 *
 * The commands of the page Archive work as they are printed. The tests follow each other. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import type { Page } from 'playwright-core';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Archive } from '../../src/api/types.ts';
import { BIN, startKvsd, until } from './harness.ts';
import { testLooks } from './look.ts';
import { see, Stage } from './stage.ts';

const folder = mkdtempSync(join(tmpdir(), "kvs pages' archive-"));
const stage = new Stage(() =>
  startKvsd('standalone-1', 'standalone.yaml', [
    `plugins.service.backup={to: "${folder}", changes_every: 1s}`,
  ]),
);
const ZONE = { timezoneId: 'Asia/Kolkata' };
const report = async () =>
  (await stage.ask<{ archives: Archive[] }>('/v1/cluster/archives')).archives[0];

const count = async (table: string) =>
  (await stage.ask<{ count: number }>(`/v1/tables/${table}/items?count=true`)).count;

/* Waits until the archive has all that has happened, also in whole seconds. */
async function archived(name = 'orders'): Promise<void> {
  const now = Date.now() + 1000;
  const table = async () => (await report())?.tables.find((t) => t.name === name);

  await until(true, async () => ((await table())?.until ?? 0) > now);
}

async function put(key: string): Promise<void> {
  await stage.ask('/v1/tables/orders/batch', 'POST', [{ op: 'put', key, value: 'paid' }]);
  await archived();
}

async function runPrinted(page: Page, nth = 0): Promise<string> {
  const command = await page.locator('.command pre').nth(nth).innerText();
  const env = {
    PATH: BIN + delimiter + process.env['PATH'],
    KVS_ENDPOINTS: stage.servers.url,
    TMPDIR: tmpdir(),
  };

  return String(execFileSync('sh', ['-c', command], { env, stdio: 'pipe' }));
}

beforeAll(async () => {
  await stage.ask('/v1/tables', 'POST', { name: 'orders', partitions: 1 });
  await archived();
  await put('first');
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

test('the command restores the latest time, or one that the page has shown', async () => {
  const { page, errors } = await stage.open('viewer', 'archive', ZONE);
  const shown = /^[\d-]+ [\d:]+ \+05:30/.exec(await page.locator('[data-l=Until]').innerText())![0];

  await put('second');
  await runPrinted(page);
  expect(await count('orders_before')).toBe(2);
  await runPrinted(page, 1);
  await see(page, 'orders=orders_before2');

  await page.getByLabel('As it was at').fill('2001-01-01 00:00');
  await page.getByText(/^Enter a time from/).waitFor();
  await page.getByLabel('As it was at').fill(shown);
  await runPrinted(page);
  expect(await count('orders_before2')).toBe(1);
  expect(errors).toEqual([]);
});

test('a deleted table stays on the page, and its command brings it back', async () => {
  const { page } = await stage.open('viewer', 'archive', ZONE);

  await fetch(`${stage.servers.url}/v1/tables/orders`, { method: 'DELETE' });
  await page.getByRole('cell', { name: 'orders deleted' }).waitFor();
  expect((await report())!.deleted_tables).toMatchObject([{ name: 'orders' }]);
  await page.getByLabel('Table to restore').selectOption('orders (deleted)');
  await runPrinted(page);
  expect(await count('orders')).toBe(2);
});

test('each of two deleted tables with one name can be restored', async () => {
  for (const keys of [['a'], ['b', 'c']]) {
    await stage.ask('/v1/tables', 'POST', { name: 'twice', partitions: 1 });
    await stage.ask(
      '/v1/tables/twice/batch',
      'POST',
      keys.map((key) => ({ op: 'put', key, value: '' })),
    );
    await archived('twice');
    await stage.ask('/v1/tables/twice', 'DELETE');
    await until(false, async () => (await report())!.tables.some((t) => t.name === 'twice'));
  }
  const { page } = await stage.open('viewer', 'archive', ZONE);
  const earlier = page.locator('option', { hasText: 'twice (deleted, until' });

  await page.getByLabel('Table to restore').selectOption((await earlier.textContent())!);
  await runPrinted(page);
  expect(await count('twice')).toBe(1);
  await page.getByLabel('Table to restore').selectOption('twice (deleted)');
  await see(page, 'twice=twice_before');
  await runPrinted(page);
  expect(await count('twice_before')).toBe(2);
});

test('tables that share transactions are taken back together', async () => {
  const commit = (...tables: string[]) =>
    stage.ask(
      '/v1/transactions',
      'POST',
      tables.map((table) => ({ table, op: 'put', key: 'k', value: '' })),
    );

  for (const name of ['pays', 'stock', 'mails']) {
    await stage.ask('/v1/tables', 'POST', { name, partitions: 1 });
    await archived(name);
  }
  await commit('pays', 'stock');
  await commit('stock', 'mails');
  const { page } = await stage.open('viewer', 'archive?table=pays', ZONE);

  await see(page, 'Transactions link pays with mails and stock, so they go back together.');
  await see(page, / pays mails stock --replace --dry-run$/);
  await runPrinted(page, 1);
});

testLooks('the archive', stage, [['archive', '.command >> nth=0']]);
