/* SPDX-License-Identifier: MIT
 *
 * What people do in a day, in a browser, against one real server. */
import type { Page } from 'playwright-core';
import { expect, test } from 'vitest';
import type { Item } from '../../src/api/types.ts';
import { GIVEN, signIn, startKvsd, until, visit } from './harness.ts';
import { button, Stage } from './stage.ts';

const stage = new Stage(() => startKvsd('standalone-1', 'standalone.yaml'));

const see = (page: Page, text: string | RegExp) => page.getByText(text).first().waitFor();

test('a wrong password is refused, the right one shows the page that was asked for', async () => {
  const { page, errors } = await visit(stage.browser, stage.address('plugins'));

  await page.getByLabel('User name').fill('admin');
  await page.getByLabel('Password').fill('wrong');
  await page.getByRole('button', { name: 'Sign in' }).click();
  await see(page, 'Wrong name or password');
  await signIn(page, 'admin');
  await page.getByRole('heading', { name: 'Plugins' }).waitFor();
  await page.getByRole('button', { name: 'Sign out' }).click();
  await page.getByLabel('Password').waitFor();
  expect(errors).toEqual([]);
});

test('make a table, put an item, find it by key and by index, change it, delete it, delete the table', async () => {
  const { page, errors } = await stage.open('admin', 'tables');

  await page.getByRole('link', { name: 'New table' }).first().click();
  await page.waitForFunction(() => document.activeElement?.getAttribute('name') === 'name');
  await page.getByLabel('Name', { exact: true }).fill('carts');
  expect(await page.getByLabel('Replicas', { exact: true }).isVisible()).toBe(false);
  await page.getByText('More settings').click();
  await page.getByLabel('Replicas', { exact: true }).fill('2');
  await page.getByRole('button', { name: 'Add an index' }).click();
  expect(await page.getByLabel('Replicas', { exact: true }).inputValue()).toBe('2');
  await page.getByLabel('Replicas', { exact: true }).fill('1');
  await page.getByLabel('Name', { exact: true }).nth(1).fill('by_total');
  await page.getByLabel('Path').fill('/total');
  await page.getByLabel('Type').selectOption('number');
  await page.getByRole('button', { name: 'Create table' }).click();
  await page.getByRole('link', { name: 'Show items' }).click();
  await see(page, 'carts is empty');

  await page.getByRole('button', { name: 'New item' }).click();
  await page.getByLabel(/^Key \(/).fill('cart:\\x00:1');
  await page.getByLabel('Value', { exact: true }).fill('{"total":148.5,"big":9007199254740993}');
  await page.getByRole('button', { name: 'Save' }).click();
  await page.getByRole('heading', { name: 'cart:\\x00:1' }).waitFor();
  await see(page, '9007199254740993');

  await page.getByRole('link', { name: 'by_total' }).click();
  await page.getByRole('link', { name: /^148.5 cart:/ }).click();
  await page.getByRole('button', { name: 'Edit' }).click();
  await page.getByLabel('Value', { exact: true }).fill('plain');
  await page.getByRole('button', { name: 'Save' }).click();
  await page.locator('pre.value', { hasText: 'plain' }).waitFor();

  await button(page, 'Delete').click();
  await button(page, 'Delete').click();
  await see(page, /There is no such item/);

  await page.goto(stage.address('tables?table=carts'));
  await page.getByRole('button', { name: 'Delete' }).click();
  expect(await page.getByRole('button', { name: 'Delete the table' }).isDisabled()).toBe(true);
  await page.getByLabel('Type carts to confirm').fill('carts');
  await page.getByRole('button', { name: 'Delete the table' }).click();
  await see(page, 'No tables yet');
  expect(errors).toEqual([]);
});

test('a full table takes items again when its limit is raised, and gets an index meanwhile', async () => {
  const { page, errors } = await stage.open('admin', 'tables?new=table');
  const put = async (key: string) => {
    const answer = await fetch(`${stage.servers.url}/v1/tables/small/items/${key}`, {
      method: 'PUT',
      headers: { 'Content-Type': 'application/json' },
      body: '{"size":7}',
    });

    return answer.status;
  };

  await page.getByLabel('Name', { exact: true }).fill('small');
  await page.getByText('More settings').click();
  await page.getByLabel('Partitions').fill('0');
  await page.getByText('More settings').click();
  await page.getByRole('button', { name: 'Create table' }).click(); // unfolds the invalid field
  await page.getByLabel('Partitions').fill('1');
  await page.getByLabel('Maximum number of items').fill('many');
  await page.getByRole('button', { name: 'Create table' }).click();
  await see(page, 'The number of items must be a whole number');
  await page.getByLabel('Maximum number of items').fill('1');
  await page.getByRole('button', { name: 'Create table' }).click();
  await see(page, '1 item, 1 MiB per value');
  await until(201, () => put('a'));
  expect(await put('b')).toBe(507);

  await page.getByRole('button', { name: 'Change' }).click();
  await page.getByLabel('Maximum number of items').fill('2,000');
  await page.getByRole('button', { name: 'Add an index' }).click();
  await page.getByLabel('Name', { exact: true }).fill('by_size');
  await page.getByLabel('Path').fill('/size');
  await page.getByLabel('Type').selectOption('number');
  await page.getByRole('button', { name: 'Save' }).click();
  await see(page, /^2,000 items/);
  await until(201, () => put('b'));

  await see(page, 'refuse writes');
  await page.getByRole('button', { name: 'Change' }).click();
  await page.getByLabel('When full').selectOption('evict');
  await page.getByLabel('Durability').selectOption('interval');
  await page.getByRole('button', { name: 'Save' }).click();
  await page.locator('.settings-list').getByText('evict items that are rarely read').waitFor();
  await page.locator('.settings-list').getByText('on disk shortly after the reply').waitFor();

  await page.goto(stage.address('items?table=small&by=by_size&eq=7'));
  await page.getByRole('link', { name: /^7 b/ }).waitFor();
  expect(errors).toEqual([]);
});

test('an item that somebody else wrote meanwhile is not overwritten', async () => {
  const { page } = await stage.open('writer', 'overview');
  const put = (value: string) =>
    fetch(`${stage.servers.url}/v1/tables/notes/items/a`, { method: 'PUT', body: value });

  await fetch(`${stage.servers.url}/v1/tables`, {
    method: 'POST',
    headers: { 'Content-Type': 'application/json' },
    body: '{"name":"notes"}',
  });
  await until(201, async () => (await put('first')).status);
  await page.goto(stage.address('items?table=notes&key=a'));
  await page.getByRole('button', { name: 'Edit' }).click();
  await put('second');
  await page.getByRole('button', { name: 'Save' }).click();
  await see(page, /412/);
  expect(await (await fetch(`${stage.servers.url}/v1/tables/notes/items/a`)).text()).toBe('second');
});

test('a batch does what its lines say, or nothing at all', async () => {
  const { page, errors } = await stage.open('writer', 'items?table=list');
  const items = `${stage.servers.url}/v1/tables/list/items`;
  const put = (key: string) => fetch(`${items}/${key}`, { method: 'PUT', body: 'old' });
  const keys = async () => {
    const list = await stage.ask<{ items: Item[] }>('/v1/tables/list/items');

    return list.items.map((i) => `${i.key} ${i.value}`);
  };
  const run = async (...lines: object[]) => {
    await page.getByLabel(/^Operations/).fill(lines.map((l) => JSON.stringify(l)).join('\n'));
    await button(page, 'Run').click();
  };

  await stage.ask('/v1/tables', 'POST', { name: 'list', partitions: 1 });
  await until(201, async () => (await put('gone')).status);
  await button(page, 'Run a batch').click();
  await run(
    { op: 'put', key: 'milk', value: 'two', content_type: 'text/plain' },
    { op: 'delete', key: 'gone' },
    { op: 'touch', key: 'never-there', ttl: '1h' },
  );
  await see(page, '3 operations, 1 failed.');
  expect(await keys()).toEqual(['milk two']);
  await page.getByRole('link', { name: /^milk/ }).waitFor();

  await page.getByLabel(/^All or nothing/).check();
  await run(
    { op: 'put', key: 'eggs', value: 'six' },
    { op: 'put', key: 'milk', value: 'three', if_absent: true },
  );
  await see(page, /failed/);
  expect(await keys()).toEqual(['milk two']);

  await page.getByLabel(/^Operations/).fill('{"op":"put"}\nmilk');
  await button(page, 'Run').click();
  await see(page, /Line 2 is not a JSON object/);
  expect(errors).toEqual([]);
});

test('a viewer sees everything and no button that changes it', async () => {
  const { page } = await stage.open('viewer', 'items?table=notes&key=a');

  await page.getByRole('button', { name: 'Copy as curl' }).waitFor();
  for (const address of [
    'items?table=notes&key=a',
    'tables?table=notes',
    'tables?new=table',
    'storage?server=standalone-1',
    'configuration',
    'load',
  ]) {
    await page.goto(stage.address(address));
    await page.getByRole('heading', { level: 1 }).waitFor();
    const names = await page.locator('main button').allTextContents();

    expect(names.join(' '), address).not.toMatch(
      /Edit|Delete|New|batch|Change|Create|Drain|Remove|Start/,
    );
  }
});

test.skipIf(GIVEN)('an administrator lets somebody in, and out again', async () => {
  const { page, errors } = await stage.open('admin', 'users');

  await button(page, 'New user').click();
  await page.getByLabel('User name').fill('alice');
  await page.getByLabel('Role').selectOption('writer');
  await page.getByLabel(/^Password/).fill('alice-password');
  await button(page, 'Create user').click();
  await see(page, '5 users can sign in.');
  expect(await page.getByRole('row', { name: /alice/ }).textContent()).toContain('writer');
  const { page: hers } = await visit(stage.browser, stage.address('tables'));

  await signIn(hers, 'alice');
  await hers.getByRole('heading', { name: 'Tables', exact: true }).waitFor();
  expect(await hers.getByRole('link', { name: 'Users' }).count()).toBe(0);
  await page.getByRole('button', { name: 'Delete alice' }).click();
  await button(page, 'Delete user').click();
  await see(page, '4 users can sign in.');
  await hers.getByLabel('Password').waitFor();
  await page.getByRole('heading', { name: 'Requests need no token' }).waitFor();
  expect(errors).toEqual([]);
});

test('mock data arrives, a load test runs and can be stopped', async () => {
  const { page, errors } = await stage.open('admin', 'mockdata');

  await page.getByLabel('Rows', { exact: true }).fill('1,200');
  await page.getByRole('button', { name: 'Generate rows' }).click();
  await see(page, 'Done');
  await page.getByLabel('Rows', { exact: true }).fill('1,300');
  await page.getByRole('button', { name: 'Generate rows' }).click();
  await see(page, /^The table products already exists/);
  await button(page, 'Add mock rows').click();
  await see(page, /^1.200 existing items kept/);
  await page.getByRole('link', { name: 'products' }).first().click();
  await page.getByRole('link', { name: /^product:0000000/ }).waitFor();
  await page.getByRole('button', { name: 'Next' }).click();
  await page.getByRole('link', { name: /^product:0000050/ }).waitFor();
  await page.getByRole('button', { name: 'Previous' }).click();
  await page.getByRole('link', { name: /^product:0000000/ }).waitFor();

  await page.goto(stage.address('load'));
  await page.getByLabel('Keys', { exact: true }).fill('1,000');
  await page.getByRole('button', { name: 'Start' }).click();
  await see(page, /^[1-9]\d* s of 30 s/);
  await page.getByRole('button', { name: 'Stop run 1' }).click();
  await see(page, /^Stopped after/);
  await see(page, /run 1, latest/);
  await page.getByRole('columnheader', { name: 'Average per second' }).waitFor();
  await page.goto(stage.address('storage'));
  await see(page, /Memory \((no limit|limit: .+)\)/); // a container has one
  expect(errors).toEqual([]);
});

test('a load test that misses its rate says so, and shows no latency', async () => {
  const { page, errors } = await stage.open('operator', 'load');

  await page.getByLabel('Keys', { exact: true }).fill('1,000');
  await page.getByLabel('Clients', { exact: true }).fill('2');
  await page.getByLabel('Duration', { exact: true }).fill('3s');
  await page.getByLabel(/^Target rate/).fill('10,000,000');
  await button(page, 'Start').click();
  await see(page, /^Done after/);
  await see(page, /operations per second instead of 10,000,000\.$/);
  await see(page, /All 2 clients were always busy/);
  expect(await page.locator('.result').textContent()).not.toContain('p50');
  expect(await page.getByRole('row', { name: /10,000,000/ }).textContent()).toMatch(
    /target missed\D*$/,
  );
  expect(errors).toEqual([]);
});

test('events tell of tables that people make, not of those of load tests', async () => {
  const { page } = await stage.open('viewer', 'overview');
  const events = page.locator('.events');

  /* Of many tables made at the same time, the first by name are named. */
  for (const name of ['load-test-0123abcd', 'a-first']) {
    await stage.ask('/v1/tables', 'POST', { name, partitions: 1 });
  }
  await events.getByText(/Tables? a-first\b/).waitFor();
  expect(await events.textContent()).not.toContain('load-test-');
});

test('settings of the cluster change, and a wrong value says what is right', async () => {
  const { page } = await stage.open('admin', 'configuration?find=lease');

  await page.getByRole('button', { name: 'Change lease' }).click();
  await page.getByRole('textbox', { name: 'lease', exact: true }).fill('1h');
  await page.getByRole('button', { name: 'Save' }).click();
  await see(page, /'lease' must be/);
  await page.getByRole('textbox', { name: 'lease', exact: true }).fill('1s');
  await page.getByRole('button', { name: 'Save' }).click();
  await page.getByRole('button', { name: 'Change lease, 1s' }).waitFor();
});

/* As the servers tell it: four tables of 2,500 partitions, three replicas each on twelve servers. */
function largeMap() {
  const node = (i: number) => `storage-${(i % 12) + 1}`;
  const all = Array.from({ length: 10_000 }, (_, i) => ({
    table: Math.floor(i / 2500),
    partition: i % 2500,
    leader: node(i),
    leader_epoch: 1,
    partition_epoch: 1,
    replicas: [node(i), node(i + 1), node(i + 2)],
    isr: [node(i), node(i + 1), node(i + 2)],
    elr: [],
    adding: [],
    removing: [],
  }));

  return {
    version: 1,
    members: [],
    nodes: Array.from({ length: 12 }, (_, i) => ({ id: node(i), state: 'active', endpoints: [] })),
    tables: [0, 1, 2, 3].map((id) => ({ id, name: `table-${id}`, min_in_sync_replicas: 2 })),
    partitions: all,
  };
}

test('of 10,000 partitions only those near the window are on the page', async () => {
  const { page, errors } = await stage.open('viewer', 'overview');
  const rows = page.locator('.part');

  await page.route('**/v1/metadata', (r) => r.fulfill({ json: largeMap() }));
  await page.route('**/v1/tables/*/partitions', (r) => r.fulfill({ json: { partitions: [] } }));
  await page.goto(stage.address('partitions'));
  await see(page, 'All 10,000');
  await see(page, 'table-0/0');
  expect(await rows.count()).toBeLessThan(200);
  await page.evaluate(() => scrollTo(0, document.body.scrollHeight));
  await page.getByText('table-3/2499').waitFor();
  expect(await rows.count()).toBeLessThan(200);
  await page.getByLabel('Find a partition').fill('table-2/77');
  await see(page, 'All 1');
  expect(errors).toEqual([]);
});

test('the overview asks how the cluster is before it knows who asks, and for other pages afterwards', async () => {
  const { page, errors } = await stage.open('viewer', 'plugins');
  const asked: string[] = [];
  const early = page.waitForRequest('**/v1/cluster');

  await page.goto('about:blank');
  page.on('request', (r) => asked.push(new URL(r.url()).pathname.replace(/-.*/, '')));
  await page.route('**/session', async (route) => {
    await early;
    await route.continue();
  });
  await page.goto(stage.address('overview'));
  await see(page, 'The cluster is healthy');
  await until(true, async () => asked.includes('/assets/more'));
  expect(asked.indexOf('/assets/more')).toBeGreaterThan(asked.indexOf('/v1/cluster'));
  expect(errors).toEqual([]);
});

test('the first page is small, and so are all together, compressed', async () => {
  const { page } = await visit(stage.browser, 'about:blank');
  const sizes: Promise<[url: string, size: number]>[] = [];

  page.on('requestfinished', (r) =>
    sizes.push(r.sizes().then((s) => [r.url(), s.responseBodySize + s.responseHeadersSize])),
  );
  const rest = page.waitForEvent('requestfinished', (r) => r.url().includes('/more-'));

  await page.goto(stage.servers.dashboard);
  await rest;
  await page.getByLabel('Password').waitFor();
  await page.waitForLoadState('networkidle');

  const all = await Promise.all(sizes);
  const sum = (list: typeof all) => list.reduce((n, [, size]) => n + size, 0);

  expect(all.some(([url]) => url.includes('/more-'))).toBe(true);
  expect(sum(all.filter(([url]) => !url.includes('/more-')))).toBeLessThan(60_000);
  expect(sum(all)).toBeLessThan(120_000);
});
