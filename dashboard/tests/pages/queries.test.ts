/* SPDX-License-Identifier: MIT
 *
 * Filters, counts, compound indexes and patches, on a dashboard server of its own. */
import { readFileSync } from 'node:fs';
import type { Page } from 'playwright-core';
import { beforeAll, expect, test } from 'vitest';
import type { Item, Table } from '../../src/api/types.ts';
import { REPLICAS } from './failover.ts';
import { startCluster, until } from './harness.ts';
import { testLooks } from './look.ts';
import { button, Stage } from './stage.ts';

const TICKETS = 25_000; // a search with a filter needs three responses
const INBOX = { name: 'inbox', path: '$.owner,$.status,$.n', type: 'string,string,number' };
const stage = new Stage(() => startCluster(1, 1, ['plugins.service.storage.memory_limit=256MiB']));
const keyOf = (n: number) => `t${String(n).padStart(5, '0')}`;
const address = (values: Record<string, string>) =>
  `items?${Object.entries(values)
    .map(([k, v]) => `${k}=${encodeURIComponent(v)}`)
    .join('&')}`;
const shown = (page: Page) =>
  page.locator('[data-row]').evaluateAll((rows) => rows.map((row) => row.getAttribute('title')));
const ask = <A>(path: string, body?: object) =>
  fetch(`${stage.storage.url}/v1/tables/${path}`, {
    method: body ? 'POST' : 'GET',
    headers: { 'Content-Type': 'application/json' },
    body: body && JSON.stringify(body),
  }).then((answer) => answer.json() as Promise<A>);

async function create(name: string, tickets: number): Promise<void> {
  await stage.ask('/v1/tables', 'POST', { name, replication_factor: REPLICAS, indexes: [INBOX] });
  await until(true, async () => 'items' in (await ask<object>(`${name}/items`)));
  for (let from = 0; from < tickets; from += 5000) {
    const puts = Array.from({ length: Math.min(5000, tickets - from) }, (_, i) => from + i).map(
      (n) => ({
        op: 'put',
        key: keyOf(n),
        json: { owner: `u${n % 100}`, status: n % 200 < 100 ? 'open' : 'closed', n },
      }),
    );

    await ask(`${name}/batch`, puts);
  }
}

beforeAll(() => create('desk', TICKETS));

testLooks('queries', stage, [
  [
    address({ table: 'desk', by: 'inbox', eq: 'u3', where: '@.n > 9', count: '1' }),
    'text=249 matching',
  ],
  [address({ table: 'desk', where: '@.n = 9' }), '.trouble'],
]);

test('a filter goes on through empty pages, and can be stopped and continued', async () => {
  const { page, errors } = await stage.open('viewer', 'items?table=desk');

  await page.route(/where=.*cursor=/, () => {}); // the second response never comes
  await page.getByLabel('Filter').fill('@.n >= 24998');
  await page.getByLabel('Members to show').fill('$.n');
  await button(page, 'Find').click();
  await page.getByText(/^Searching: 0 found, [\d,]+ entries examined/).waitFor();
  await button(page, 'Stop').click();
  await page.unrouteAll();
  await button(page, 'Next').click();
  await page.getByText(/^2 found/).waitFor();
  expect(await page.locator('[data-row] .faint').allTextContents()).toEqual([
    'n: 24998',
    'n: 24999',
  ]);
  await page.getByLabel('Order').selectOption('desc');
  await button(page, 'Count').click();
  await page.getByText('2 matching items.').waitFor();
  await page.getByText('2 found, 25,000 entries examined.').waitFor();
  expect(await shown(page)).toEqual(['t24999', 't24998']);
  expect(errors).toEqual([]);
});

test('a malformed filter or selection is explained, and deletes nothing', async () => {
  const { page } = await stage.open('writer', address({ table: 'desk', where: '@.n = 1' }));

  await page
    .getByRole('alert')
    .getByText(/filter at byte 5/)
    .waitFor();
  await button(page, 'Delete matching').click();
  await page.locator('.detail').getByRole('alert').waitFor();
  expect(await page.locator('.confirm').count()).toBe(0);
  await page.goto(stage.address(address({ table: 'desk', select: 'title' })));
  await page.getByRole('alert').getByText('$.title,$.owner.name').waitFor();
});

test('a compound index has a field for each member, and bounds for the next', async () => {
  const { page, errors } = await stage.open('viewer', 'items?table=desk');

  await page.getByLabel('Find by').selectOption('inbox');
  expect(await page.getByLabel('$.status equals').isDisabled()).toBe(true);
  await page.getByLabel('$.owner equals').fill('u3');
  await page.getByLabel('Begins with').fill('cl');
  await button(page, 'Count').click();
  await page.getByText('125 matching items.').waitFor();
  await page.getByLabel('$.status equals').fill('open');
  await page.getByLabel('Below').fill('500');
  await page.getByLabel('Order').selectOption('desc');
  await button(page, 'Find').click();
  await page.getByText('3 items').waitFor();
  expect(await shown(page)).toEqual(['t00403', 't00203', 't00003']);
  expect(errors).toEqual([]);
});

test('another table is searched by key again', async () => {
  const indexes = [{ name: 'n', path: '$.n', type: 'number' }];

  await stage.ask('/v1/tables', 'POST', { name: 'next', replication_factor: REPLICAS, indexes });
  const { page } = await stage.open('viewer', address({ table: 'desk', by: 'inbox' }));

  await page.getByLabel('Table').fill('next');
  await page.getByLabel('Table').blur();
  await page.getByRole('option', { name: 'n (number)' }).waitFor({ state: 'attached' });
  expect(await page.getByLabel('Find by').locator(':checked').allInnerTexts()).toEqual(['key']);
});

test('an export and a deletion concern only what passes the filter', async () => {
  await create('few', 10);
  const question = { table: 'few', where: '@.n >= 7', select: '$.owner', order: 'desc' };
  const { page } = await stage.open('writer', address(question));
  const download = page.waitForEvent('download');

  await button(page, 'Export').click();
  await page.locator('form').getByRole('button', { name: 'Export' }).click();
  const lines = readFileSync(await (await download).path(), 'utf8')
    .trim()
    .split('\n');

  expect(lines.map((line) => JSON.parse(JSON.parse(line).value).n)).toEqual([9, 8, 7]);
  await button(page, 'Delete matching').click();
  await page.locator('.confirm').getByText('@.n >= 7').waitFor();
  await page.getByLabel('to confirm').fill('3');
  await button(page, 'Delete 3 items').click();
  await page.getByText('No item passes this filter').waitFor();
  expect((await ask<{ items: Item[] }>('few/items')).items).toHaveLength(7);
});

test('a patch keeps its digits and the changes of others, and obeys its condition', async () => {
  await create('patched', 1);
  const { page, errors } = await stage.open('writer', 'items?table=patched&key=t00000');

  await button(page, 'Patch').click();
  await ask('patched/batch', [{ op: 'patch', key: 't00000', merge: { owner: 'other' } }]);
  await page.getByLabel('Members to set').fill('{"id": 12345678901234567890, "status": null');
  await button(page, 'Apply').click();
  await page.getByText('The patch is not valid JSON').waitFor();
  await page.getByLabel('Members to set').fill('{"id": 12345678901234567890, "status": null}');
  await page.getByLabel('Only if').fill('@.n == 1');
  await button(page, 'Apply').click();
  await page.getByText('does not pass the filter').waitFor();
  await page.getByLabel('Only if').fill('@.n == 0');
  await button(page, 'Apply').click();
  await button(page, 'Patch').click();
  await page.getByLabel('Members to set').fill('null');
  await button(page, 'Apply').click();
  await page.getByText('must be an object or an array').waitFor();
  await page.getByLabel('Members to set').fill(' [{"op": "increment", "path": "/n", "value": 2}]');
  await button(page, 'Apply').click();
  await button(page, 'Patch').waitFor();
  expect((await ask<Item>('patched/items/t00000?format=envelope')).value).toBe(
    '{"owner":"other","n":2,"id":12345678901234567890}',
  );
  expect(errors).toEqual([]);
});

test('a filtered list follows the table, on one page and beyond it', async () => {
  const put = (...numbers: number[]) =>
    ask(
      'lively/batch',
      numbers.map((n) => ({ op: 'put', key: keyOf(n), json: { n } })),
    );
  const shows = (...numbers: number[]) =>
    until(numbers.map(keyOf).join(), async () => (await shown(page)).join());
  const range = (from: number, length: number) => Array.from({ length }, (_, i) => from - i);

  await create('lively', 10);
  const question = { table: 'lively', where: '@.n >= 8', order: 'desc' };
  const { page, errors } = await stage.open('viewer', address(question));
  const searches: string[] = [];

  await shows(9, 8);
  page.on('request', (r) => /\/items\?.*where=/.test(r.url()) && searches.push(r.url()));
  await put(3, 20);
  await shows(20, 9, 8);
  await ask('lively/batch', [
    { op: 'patch', key: keyOf(9), merge: { n: 0 } },
    { op: 'delete', key: keyOf(8) },
  ]);
  await shows(20);
  expect(searches).toEqual([]);

  await put(...range(159, 60));
  await shows(...range(159, 50));
  await put(200);
  await shows(200, ...range(159, 49));
  await button(page, 'Next').click();
  await shows(...range(110, 11), 20);
  expect(errors).toEqual([]);
});

test('a count sums a member over all its responses, and says if that is no number', async () => {
  const { page, errors } = await stage.open('viewer', 'items?table=desk');

  await page.getByLabel('Member to sum').fill('$.n');
  await button(page, 'Count').click();
  await page.getByText('25,000 matching items, in which $.n adds up to 312487500.').waitFor();
  expect(errors).toEqual([]);
  await page.getByLabel('Member to sum').fill('$.owner');
  await button(page, 'Count').click();
  await page.getByRole('alert').getByText('$.owner').waitFor();
});

test('a batch takes effect in all partitions or in none', async () => {
  const lines = (...more: object[]) =>
    [...Array.from({ length: 20 }, (_, n) => ({ op: 'put', key: keyOf(n), json: n })), ...more]
      .map((op) => JSON.stringify(op))
      .join('\n');
  const stored = async () => (await ask<{ items?: Item[] }>('wide/items')).items?.length;

  await stage.ask('/v1/tables', 'POST', {
    name: 'wide',
    partitions: 4,
    replication_factor: REPLICAS,
  });
  await until(0, stored);
  const { page } = await stage.open('writer', 'items?table=wide');

  await button(page, 'Run a batch').click();
  await page.getByLabel('All or nothing').check();
  await page.getByLabel(/^Operations/).fill(lines({ op: 'check', key: 'none', if_present: true }));
  await button(page, 'Run').click();
  await page.getByText('21 operations, 21 failed.').waitFor();
  await until(0, stored);
  await page.getByLabel(/^Operations/).fill(lines());
  await button(page, 'Run').click();
  await page.getByText('20 operations, all succeeded.').waitFor();
  await until(20, stored);
});

test('a viewer gets several items', async () => {
  const { page } = await stage.open('viewer', 'items?table=desk');

  await button(page, 'Get several items').click();
  await page.getByLabel('Operations').fill('{"op":"get","key":"t00007","select":"$.n"}');
  await button(page, 'Run').click();
  await page.getByText('{"n":7}').waitFor();
});

test('a table is created with a compound index, and a likely mistake is refused', async () => {
  const { page, errors } = await stage.open('operator', 'tables?new=table');

  await page.getByLabel('Name').fill('made');
  await page.getByText('More settings').click();
  await page.getByLabel('Replicas', { exact: true }).fill('1');
  for (const [name, path] of [
    ['sku', '/lines/*/sku'],
    ['recent', '$.tags[*],$.at'],
  ] as const) {
    await button(page, 'Add an index').click();
    await page.locator('.index').last().getByLabel('Name').fill(name);
    await page.locator('.index').last().getByLabel('Path').fill(path);
  }
  await page.getByLabel('Type of $.at').selectOption('number');
  await button(page, 'Create table').click();
  await page.getByRole('alert').getByText('$.lines[*].sku').waitFor();
  await page.locator('.index').first().getByLabel('Path').fill('$.lines[*].sku');
  await button(page, 'Create table').click();
  await page.getByText('$.tags[*], string; $.at, number').waitFor();
  expect((await stage.ask<Table>('/v1/tables/made')).indexes[1]).toMatchObject({
    path: '$.tags[*],$.at',
    type: 'string,number',
  });
  expect(errors).toEqual([]);
});
