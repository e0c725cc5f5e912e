/* SPDX-License-Identifier: MIT
 *
 * A server whose writes fail and whose archive is late: the pages say so, and name the table. */
import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { startKvsd } from './harness.ts';
import { testLooks } from './look.ts';
import { Stage } from './stage.ts';

const folder = mkdtempSync(join(tmpdir(), 'kvs-pages-'));
const archive = join(folder, 'archive');
const stage = new Stage(() =>
  startKvsd('standalone-1', 'standalone.yaml', [
    `plugins.service.backup={to: ${archive}, tables: [orders-*, full], changes_every: 200ms, late_after: 2s}`,
  ]),
);
let client: ReturnType<typeof setInterval> | undefined;

afterAll(async () => {
  clearInterval(client);
  await stage.servers.kill(); // or it would write the archive again
  rmSync(folder, { recursive: true, force: true });
});

const item = (table: string, key: string, method = 'GET') =>
  fetch(`${stage.servers.url}/v1/tables/${table}/items/${key}`, {
    method,
    body: method === 'PUT' ? 'value' : undefined,
  }).then(
    (answer) => answer.text(),
    () => '',
  );

test('the archive shows what can be restored, and is loud when it is late', async () => {
  await stage.ask('/v1/tables', 'POST', { name: 'orders-of-all-northern-shops', partitions: 12 });
  await stage.ask('/v1/tables', 'POST', { name: 'sessions', partitions: 1, when_full: 'evict' });
  const { page, errors } = await stage.open('viewer', 'archive');

  await page.getByRole('row', { name: /orders.* ago/ }).waitFor();
  expect(await page.locator('.command pre').allTextContents()).toEqual([
    expect.stringContaining(`kvsctl restore ${archive} `),
    expect.stringMatching(/^kvsctl restore \S+ [^= ]+ --replace --dry-run$/),
  ]);
  await page.getByText(/It keeps the last 14 d.*, and takes about \d/).waitFor();
  await page.goto(stage.address('tables'));
  await page.getByRole('link', { name: /^sessions cache, not archived 1 1 / }).waitFor();
  await page.getByRole('link', { name: /^orders-of-all-northern-shops 12 1 / }).waitFor();
  renameSync(archive, `${archive}.away`);
  writeFileSync(archive, 'not a folder');
  await page.goto(stage.address('overview'));
  await page.getByRole('heading', { name: 'The archive is late' }).waitFor();
  await page.getByRole('link', { name: 'Show the archive' }).click();
  await page.getByText('The last attempt failed.').waitFor();
  expect(errors).toEqual([]);
});

test('a table shows its requests, errors and hits', async () => {
  await stage.ask('/v1/tables', 'POST', { name: 'full', partitions: 1, max_items: 1 });
  await item('full', 'a', 'PUT');
  client = setInterval(
    () => void Promise.all([item('full', 'b', 'PUT'), item('full', 'a'), item('full', 'b')]),
    200,
  );
  const { page, errors } = await stage.open('viewer', 'tables?table=full');
  const fact = (name: string, value: RegExp) =>
    page.locator(`dt:text-is("${name}") + dd`).filter({ hasText: value }).waitFor();

  await fact('Errors', /[1-9]/);
  await fact('Gets that hit', /^[45]\d %$/);
  await page.locator('.chart', { hasText: /^Errors.*failed [1-9].*\/s/ }).waitFor();
  await page.locator('.chart', { hasText: /^Requests.*reads [1-9].*writes 0\/s/ }).waitFor();
  await page.locator('.chart', { hasText: /^p99 latency.*reads [^a-z]+ m?s/ }).waitFor();
  await page.locator('.chart', { hasText: /^Memory.*all replicas [1-9]/ }).waitFor();
  expect(errors).toEqual([]);
});

testLooks('while writes fail', stage, [
  ['overview', '.chart b:text-is("Errors")'],
  ['archive', '.harm'],
  ['tables', 'text=cache, not archived'],
  ['tables?table=full', 'dd:text-matches("%$")'],
]);
