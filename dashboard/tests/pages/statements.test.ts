/* SPDX-License-Identifier: MIT
 *
 * What the pages say about searches, counts and commands is true. */
import type { Page } from 'playwright-core';
import { expect, test } from 'vitest';
import type { LoadTest, Setting, Table } from '../../src/api/types.ts';
import { href } from '../../src/lib/route.ts';
import { startKvsd, until } from './harness.ts';
import { button, holdBack, see, Stage } from './stage.ts';

const stage = new Stage(() =>
  startKvsd('standalone-1', 'standalone.yaml', [
    'plugins.procedure.redis={}',
    'plugins.command.search={}',
  ]),
);
const items = (values: Record<string, string>) => href('items', values).slice(1);
const rows = (page: Page) => page.locator('[data-row]');
const following = (page: Page) => page.waitForRequest(/\/changes\?.*wait=/);

async function fill(table: string, from: number, to: number): Promise<void> {
  const puts = Array.from({ length: to - from }, (_, i) => ({
    op: 'put',
    key: `k${String(from + i).padStart(5, '0')}`,
    json: { n: from + i, a: 1, b: 2 },
  }));

  await stage.ask(`/v1/tables/${table}/batch`, 'POST', puts);
}

async function create(name: string, count: number, more: object = {}): Promise<void> {
  await stage.ask('/v1/tables', 'POST', { name, partitions: 1, ...more });
  for (let from = 0; from < count; from += 5000) {
    await fill(name, from, Math.min(count, from + 5000));
  }
}

const setHidden = (page: Page, hidden: boolean) =>
  page.evaluate((value) => {
    Object.defineProperty(document, 'hidden', { value, configurable: true });
    document.dispatchEvent(new Event('visibilitychange'));
  }, hidden);

test('a count is marked as outdated after a change while the tab was hidden', async () => {
  await create('hidden', 3);
  const { page } = await stage.open('viewer', 'plugins');

  await Promise.all([following(page), page.goto(stage.address('items?table=hidden&count=1'))]);
  await see(page, '3 matching items.');
  await setHidden(page, true);
  await page.waitForResponse(/\/changes\?.*wait=/); // the page now follows no more
  await fill('hidden', 3, 4);
  await setHidden(page, false);
  await see(page, 'The table has changed since.');
});

test('a count is marked as outdated after a change while the network was cut', async () => {
  await create('cut', 3);
  const { page } = await stage.open('viewer', 'plugins');

  await page.route(/\/changes\?.*after=/, (route) => route.abort());
  await page.goto(stage.address('items?table=cut&count=1'));
  await see(page, '3 matching items.');
  await see(page, 'The table may have changed since.');
  await fill('cut', 3, 4);
  await page.unrouteAll();
  await see(page, 'The table has changed since.');
});

test('a search that was stopped says so', async () => {
  await create('long', 25_000);
  const { page } = await stage.open('viewer', 'plugins');

  await holdBack(page, /where=.*cursor=/);
  await page.goto(stage.address(items({ table: 'long', where: '@.n == 1 || @.n == 24999' })));
  await button(page, 'Stop').click();
  await see(page, /^Stopped at 1 found, [\d,]+ entries examined\. There may be more\.$/);
});

test('two members to sum are refused', async () => {
  await create('sums', 3);
  const { page } = await stage.open('viewer', items({ table: 'sums', count: '1', sum: '$.a,$.b' }));

  await see(page, '“Member to sum” takes one member');
  await page.getByLabel('Member to sum').fill('$.b');
  await button(page, 'Count').click();
  await see(page, '3 matching items, in which $.b adds up to 6.');
});

test('a live list does not count old entries, and loses its rows with its index', async () => {
  await create('live', 30, { indexes: [{ name: 'n', path: '$.n', type: 'number' }] });
  const { page } = await stage.open('viewer', items({ table: 'live', by: 'n', where: '@.a == 1' }));

  await see(page, '30 found, 30 entries examined.');
  await fill('live', 30, 34);
  await see(page, /^34 found\.$/);
  await stage.ask('/v1/tables/live', 'PATCH', { drop_indexes: ['n'] });
  await see(page, 'There is no such index');
  expect(await rows(page).count()).toBe(0);
});

test('the empty page after exactly 50 matches has a way back', async () => {
  await create('fifty', 60);
  const { page } = await stage.open('viewer', items({ table: 'fifty', where: '@.n < 50' }));

  await button(page, 'Next').click();
  await see(page, 'No more items');
  await button(page, 'Previous').click();
  await until(50, () => rows(page).count());
});

test('the long poll of a table ends when the user leaves that table', async () => {
  await create('first', 1);
  await create('second', 1);
  const { page } = await stage.open('viewer', 'plugins');
  const [poll] = await Promise.all([
    following(page),
    page.goto(stage.address('items?table=first')),
  ]);

  await page.goto(stage.address('items?table=second'));
  expect(await poll.response()).toBeNull();
});

test('Settings refuses a fraction', async () => {
  const name = 'default_partitions';
  const { page } = await stage.open('admin', `configuration?find=${name}`);
  const { configuration } = await stage.ask<{ configuration: Setting[] }>('/v1/configuration');

  await page.getByRole('button', { name: `Change ${name}` }).click();
  await page.getByLabel(name).fill('2.6');
  await button(page, 'Save').click();
  await see(page, 'The value must be a whole number');
  expect(await stage.ask('/v1/configuration')).toMatchObject({ configuration });
});

test('a Redis database has no partition keys, and its errors show no internals', async () => {
  await create('redis-0', 0);
  const { page } = await stage.open('writer', 'items?table=redis-0');

  await button(page, 'New item').click();
  await page.getByLabel(/^Key \(/).waitFor();
  expect(await page.getByLabel('Partition key').count()).toBe(0);

  await button(page, 'New collection').click();
  await page.getByLabel('Key', { exact: true }).fill('board');
  await page.getByLabel('Type').selectOption('sorted set');
  await page.getByLabel('Score').fill('high');
  await button(page, 'Create').click();
  await see(page, /^Value is not a valid float\.$/);

  await page.goto(stage.address('console?table=redis-0'));
  await page.getByLabel('Command', { exact: true }).fill('FT.AGGREGATE i *');
  await page.keyboard.press('Enter');
  await see(page, /unknown command 'FT.AGGREGATE'/);
  expect(await page.getByRole('log').innerText()).not.toContain('plugin');
});

test('at 1280 pixels, Partitions shows ordinary names whole', async () => {
  await create('customer-notification-settings', 0, { partitions: 12 });
  const viewport = { width: 1280, height: 800 };
  const { page } = await stage.open('viewer', 'partitions?find=customer', { viewport });
  const name = page.locator('.part .name b span').first();

  expect(await name.evaluate((e) => e.scrollWidth - e.clientWidth)).toBe(0);
});

test('the table of a load test is deleted after its server was killed', async () => {
  const { page } = await stage.open('operator', 'load');
  const isLeft = async () =>
    (await stage.ask<{ tables: Table[] }>('/v1/tables')).tables.some((t) =>
      t.name.startsWith('load-test-'),
    );
  const settings: Partial<LoadTest['settings']> = { keys: 10, rate: 10, duration: '10m' };

  await stage.run(page, 'loadtests', settings, 'running');
  await see(page, / of 10 min, /);
  expect(await isLeft()).toBe(true);
  await stage.servers.restart();
  await expect.poll(isLeft, { timeout: 120_000 }).toBe(false);
});
