/* SPDX-License-Identifier: MIT
 *
 * Opens the forms of all pages on laptops and on a phone, and checks that no field is cut off. With
 * SCREENSHOTS=folder the pictures are kept. */
import type { Page } from 'playwright-core';
import { beforeAll, expect, test } from 'vitest';
import { startJoined, startKvsd, until, visit } from './harness.ts';
import { cutFields, PICTURES } from './look.ts';
import { Stage } from './stage.ts';

const WIDTHS = [1366, 1280, 1024, 390];
const ITEM = 'items?table=desk&key=t1';
const HASH = 'items?table=redis-0&key=user';
const TABLE = 'tables?table=desk';

/* An address, and what to click there until the form is open. */
const FORMS: [string, ...(string | RegExp)[]][] = [
  ['tables?new=table', 'More settings', 'Add an index'],
  ['tables?new=restored'],
  [TABLE, 'Change'],
  [TABLE, 'Split'],
  [TABLE, 'Rename'],
  [TABLE, 'Delete'],
  ['items?table=desk'],
  ['items?table=desk&by=inbox'],
  ['items?table=hashed'],
  ['items?table=desk', 'New item'],
  ['items?table=desk', 'Run a batch'],
  ['items?table=desk', 'Export'],
  ['items?table=desk', 'Delete all'],
  [ITEM, 'Edit'],
  [ITEM, 'Patch'],
  [ITEM, 'Delete'],
  ['items?table=redis-0', 'New collection'],
  [HASH, 'Rename'],
  [HASH, 'Set expiry'],
  [HASH, 'Add field'],
  [HASH, 'Change field name'],
  [HASH, 'Remove field name'],
  ['console?table=redis-0'],
  ['partitions?find=desk/0', 'Move replicas'],
  ['mockdata'],
  ['load'],
  ['configuration', /^Change /],
  ['users', 'New user'],
  ['users', 'Delete viewer'],
  ['users', 'New token'],
  ['users', /100/],
];

const stage = new Stage(() => startJoined(['kvs-1', 'kvs-2'], ['plugins.procedure.redis={}']));

/* Users can be changed only where no other server has a dashboard. */
const alone = new Stage(() => startKvsd('standalone-1', 'standalone.yaml'));
const OF_USERS = ['users New user', 'users Delete viewer'];

beforeAll(async () => {
  const { url, token } = stage.servers;
  const post = async (path: string, body: string) =>
    (
      await fetch(`${url}/v1/tables/${path}`, {
        method: 'POST',
        headers: { Authorization: `Bearer ${token}`, 'Content-Type': 'application/json' },
        body,
      })
    ).ok;
  const path = '$.organisation,$.assignee.name,$.status,$.created_at';
  const indexes = [{ name: 'inbox', path, type: 'string,string,string,number' }, { name: 'tags' }];

  for (const table of [
    { name: 'desk', indexes },
    { name: 'hashed', index: 'hash' },
    { name: 'redis-0' },
  ]) {
    await stage.ask('/v1/tables', 'POST', { ...table, partitions: 1, replication_factor: 1 });
  }
  await stage.ask('/v1/tokens', 'POST', { name: 'shop', role: 'writer', rate: 100 });
  await until(true, () => post('redis-0/procedures/redis/run', 'HSET user name Ann'));
  await until(true, () =>
    post('desk/batch?atomic=true', '[{"op":"put","key":"t1","json":{"status":"open"}}]'),
  );
});

async function faultsOf(page: Page, name: string): Promise<string[]> {
  const found: string[] = [];

  for (const width of WIDTHS) {
    await page.setViewportSize({ width, height: 768 });
    await page.locator('form:visible').last().waitFor();
    found.push(...(await cutFields(page)).map((field) => `${field} at ${width} pixels`));
    if (PICTURES) {
      await page.screenshot({
        path: `${PICTURES}/form-${name.replace(/\W+/g, '-')}-${width}.png`,
        fullPage: true,
      });
    }
  }
  return found;
}

test('the form for signing in', async () => {
  const { page } = await visit(stage.browser, stage.address('overview'));

  expect(await faultsOf(page, 'sign in')).toEqual([]);
});

test.each(FORMS.map((steps) => [steps.join(' '), steps] as const))(
  '%s',
  async (name, [address, ...clicks]) => {
    const { page, errors } = await (OF_USERS.includes(name) ? alone : stage).open('admin', address);

    for (const text of clicks) {
      const main = page.locator('main');

      await (
        text === 'More settings'
          ? main.getByText(text)
          : main.getByRole('button', { name: text, exact: true })
      )
        .first()
        .click();
    }
    await page
      .locator(clicks.length > 0 ? 'form:not(.query)' : 'form')
      .first()
      .waitFor();
    expect(await faultsOf(page, name)).toEqual([]);
    expect(errors).toEqual([]);
  },
);
