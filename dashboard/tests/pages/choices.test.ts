/* SPDX-License-Identifier: MIT
 *
 * A form comes back whole, and work does not end unseen. */
import type { Page } from 'playwright-core';
import { expect, test } from 'vitest';
import type { Item, Table } from '../../src/api/types.ts';
import { startKvsd } from './harness.ts';
import { backUp, button, holdBack, see, Stage } from './stage.ts';

const stage = new Stage(() => startKvsd('standalone-1', 'standalone.yaml'));
const row = (page: Page, name: string) => page.locator('[data-row]', { hasText: name }).first();
const notice = (page: Page, hasText: string | RegExp) => page.locator('.work', { hasText });
const put = (path: string, key: string, json: unknown) =>
  stage.ask(`/v1/tables/${path}`, 'POST', [{ op: 'put', key, json }]);
const valueOf = async (table: string, key: string) =>
  (await stage.ask<Item>(`/v1/tables/${table}/items/${key}?format=envelope`)).value;
const names = async () =>
  (await stage.ask<{ tables: Table[] }>('/v1/tables')).tables.map((t) => t.name);

async function create(name: string): Promise<void> {
  await stage.ask('/v1/tables', 'POST', { name, partitions: 2 });
  await put(`${name}/batch`, 'ann', 100);
  await put(`${name}/batch`, 'bob', 200);
}

async function beginRestore(page: Page, file: string, name: string): Promise<void> {
  await page.getByRole('link', { name: 'Restore', exact: true }).click();
  await page.getByLabel('Backup of a table').setInputFiles(file);
  await page.getByLabel('Name of the table').fill(name);
  await button(page, 'Restore').click();
}

test('a batch comes back with All or nothing, and so is not applied in part', async () => {
  await create('bank');
  const { page, errors } = await stage.open('writer', 'items?table=bank');

  await button(page, 'Run a batch').click();
  await page
    .getByLabel(/^Operations/)
    .fill('{"op":"put","key":"ann","json":0}\n{"op":"put","key":"bob","json":0,"if_absent":true}');
  await page.getByLabel('All or nothing').check();
  await row(page, 'ann').click();
  await button(page, 'Edit').waitFor();
  await button(page, 'Run a batch').click();
  expect(await page.getByLabel('All or nothing').isChecked()).toBe(true);
  await button(page, 'Run').click();
  await page.locator('.results, .trouble').waitFor();
  expect(await valueOf('bank', 'ann')).toBe('100');
  expect(errors).toEqual([]);
});

test('a new item comes back with its file', async () => {
  await create('files');
  const { page } = await stage.open('writer', 'items?table=files');
  const file = { name: 'a.txt', mimeType: 'text/plain', buffer: Buffer.from('from the file') };

  await button(page, 'New item').click();
  await page.getByLabel(/^Key \(/).fill('upload');
  await page.getByLabel('Or upload a file').setInputFiles(file);
  await row(page, 'ann').click();
  await button(page, 'New item').click();
  await see(page, 'The file replaces the value above');
  await button(page, 'Save').click();
  await row(page, 'from the file').waitFor();
});

test('a restore comes back with its file and its choices', async () => {
  await create('later');
  const { page } = await stage.open('operator', 'tables?table=later');
  const file = await backUp(page);
  const open = () => page.getByRole('link', { name: 'Restore', exact: true }).click();

  await open();
  await page.getByLabel('Backup of a table').setInputFiles(file);
  await page.getByLabel('Name of the table').fill('at_last');
  await row(page, 'later').click();
  await button(page, 'Back up').waitFor();
  await open();
  expect(await page.getByLabel('Name of the table').inputValue()).toBe('at_last');
  await button(page, 'Restore').click();
  await page.getByRole('heading', { name: 'at_last' }).waitFor();
  await open();
  expect(await page.getByLabel('Name of the table').inputValue()).toBe('');
});

test('a filter that is being typed stays when an item is opened', async () => {
  await create('typed');
  const { page } = await stage.open('viewer', 'items?table=typed');

  await page.getByLabel('Filter').fill('@ > 1');
  await row(page, 'bob').click();
  await page.getByRole('heading', { name: /^bob/ }).waitFor();
  expect(await page.getByLabel('Filter').inputValue()).toBe('@ > 1');
});

test('Edit shows the change of another client, and replaces only the version that it shows', async () => {
  await create('shared');
  const { page } = await stage.open('writer', 'items?table=shared&key=ann');
  const theirs = page.locator('.changed-since');

  await button(page, 'Edit').click();
  await page.getByLabel('Value', { exact: true }).fill('101');
  await put('shared/batch', 'ann', 777);
  await button(page, 'Save').click();
  await see(page, /^Nothing was saved, because somebody has changed the item/);
  await theirs.getByText('777').waitFor();
  expect(await page.locator('.trouble').innerText()).not.toMatch(/anyway|clear/);

  const held = await holdBack(page, /\/shared\/batch/);

  await theirs.getByRole('button', { name: /^Replace version/ }).click();
  await held.arrived;
  await put('shared/batch', 'ann', 888);
  held.release();
  await theirs.getByText('888').waitFor();
  await see(page, /^Nothing was saved/);
  expect(await valueOf('shared', 'ann')).toBe('888');
  await theirs.getByRole('button', { name: /^Replace version/ }).click();
  await row(page, '101').waitFor();
});

test('a restore goes on after a click on a table, says how it ends, and can be cancelled', async () => {
  await create('saved');
  const { page, errors } = await stage.open('operator', 'tables?table=saved');
  const file = await backUp(page);

  for (const name of ['wanted', 'unwanted']) {
    const held = await holdBack(page, new RegExp(`/${name}/batch`));

    await beginRestore(page, file, name);
    await held.arrived;
    await row(page, 'saved').click();
    await notice(page, `The restore of ${name} is running.`).waitFor();
    if (name === 'unwanted') {
      await button(page, 'Cancel it').click();
    }
    held.release();
  }
  await notice(page, 'The table wanted is restored.').waitFor();
  await notice(page, 'You have cancelled it. Nothing was restored.').waitFor();
  expect(await valueOf('wanted', 'bob')).toBe('200');
  expect(await names()).not.toContain('unwanted');
  expect(page.url()).toContain('table=saved');
  expect(errors).toEqual([]);
});

test('a batch and a patch whose forms are closed still tell of their failures', async () => {
  await create('closed');
  await put('closed/batch', 'doc', { n: 1 });
  const { page } = await stage.open('writer', 'items?table=closed&key=doc');
  const held = await holdBack(page, /\/closed\/batch/);

  await button(page, 'Patch').click();
  await page.getByLabel(/^Members to set/).fill('[{"op":"remove","path":"/none"}]');
  await button(page, 'Apply').click();
  await button(page, 'Run a batch').click();
  await page.getByLabel(/^Operations/).fill('{"op":"put","key":"ann","json":0,"if_absent":true}');
  await button(page, 'Run').click();
  await row(page, 'bob').click();
  await notice(page, 'The batch for closed is running.').waitFor();
  held.release();
  await notice(page, '1 operation, 1 failed.').waitFor();
  await notice(page, /now closed has failed/).waitFor();
});

test('a restore waits for the scan of a unique index, and warns of duplicates', async () => {
  const indexes = [{ name: 'mail', path: '$.mail', unique: 'table' }];
  const table = await stage.ask('/v1/tables', 'POST', { name: 'unique', indexes });
  const { id } = await stage.ask<{ id: number }>('/v1/tables/twins/restores', 'POST', { table });

  await put(`twins/batch?restore=${id}`, 'ann', { mail: 'a' });
  await put(`twins/batch?restore=${id}`, 'bob', { mail: 'a' });
  await stage.ask(`/v1/tables/twins/restores/${id}`, 'POST', {});
  const { page } = await stage.open('operator', 'tables?table=twins');

  await beginRestore(page, await backUp(page), 'again');
  await see(page, 'again has all its items, but some break a unique index');
  expect((await stage.ask<Table>('/v1/tables/again')).scan).toBeUndefined();
});

test('a restore can do without the fingerprints that the servers have no room for', async () => {
  await create('recent');
  const { page } = await stage.open('operator', 'items?table=recent&key=ann');
  const json = { code: 'memory_limit', detail: 'there is no room for the fingerprints' };

  await button(page, 'Edit').click(); // the page writes with an idempotency key
  await button(page, 'Save').click();
  await button(page, 'Edit').waitFor();
  await page.goto(stage.address('tables?table=recent'));
  await page.route(/\/backup\/traces/, (route) => route.fulfill({ status: 507, json }));
  await beginRestore(page, await backUp(page), 'bare');
  await see(page, /no room .* choose “Leave out the fingerprints.* Nothing was restored/);
  await page.getByLabel(/^Leave out the fingerprints/).check();
  await button(page, 'Restore').click();
  await page.getByRole('heading', { name: 'bare' }).waitFor();
  expect(await valueOf('bare', 'bob')).toBe('200');
});
