/* SPDX-License-Identifier: MIT
 *
 * A page offers exactly what the server allows. */
import type { Page } from 'playwright-core';
import { beforeAll, expect, test } from 'vitest';
import type { Token } from '../../src/api/types.ts';
import { startJoined, until, visit } from './harness.ts';
import { backUp, button, see, Stage } from './stage.ts';

const stage = new Stage(() => startJoined(['standalone-1']));

async function openWith(token: Pick<Token, 'name' | 'role'> & Partial<Token>): Promise<Page> {
  const made = await stage.ask<Token>('/v1/tokens', 'POST', token);
  const { page } = await visit(stage.browser, stage.address('tables?table=orders'));

  await page.getByLabel('User name').fill(token.name);
  await page.getByLabel('Password or token').fill(made.token!);
  await button(page, 'Sign in').click();
  await button(page, 'Change').waitFor();
  return page;
}

beforeAll(() => stage.ask('/v1/tables', 'POST', { name: 'orders', partitions: 1 }).then(() => {}));

test.each(['viewer', 'writer'])('a %s backs a table up', async (role) => {
  const { page, errors } = await stage.open(role, 'tables?table=orders');

  await backUp(page);
  await see(page, /^Saved orders-/);
  expect(errors).toEqual([]);
});

test.each(['operator', 'admin'] as const)(
  'an %s of some tables is offered nothing that gives 403',
  async (role) => {
    const page = await openWith({ name: `shop-${role}`, role, tables: 'orders*' });
    const refused: string[] = [];

    page.on('response', (r) => r.status() === 403 && refused.push(r.url()));
    for (const link of await page.locator('nav a[href^="#"]').all()) {
      await link.click();
      await page.getByRole('heading', { level: 1 }).waitFor();
      await until(0, () => page.locator('[aria-busy=true]').count());
    }
    await page.goto(stage.address('storage?server=standalone-1'));
    await see(page, /Listens on/);
    expect(await page.getByRole('button', { name: /^(Drain|Remove|Snapshot)/ }).count()).toBe(0);
    await page.goto(stage.address('configuration'));
    await see(page, 'session_timeout');
    expect(await page.getByRole('button', { name: /^Change/ }).count()).toBe(0);
    expect(refused).toEqual([]);
  },
);

test('an operator who is denied Redis commands is not offered to replace tables', async () => {
  const page = await openWith({ name: 'careful', role: 'operator', deny: 'flushdb' });

  expect(
    await button(page, 'Rename')
      .or(page.getByRole('link', { name: 'Restore' }))
      .count(),
  ).toBe(0);
});

test('nor to back up, change or delete a Redis database', async () => {
  await stage.ask('/v1/tables', 'POST', { name: 'redis-7', partitions: 1 });
  const page = await openWith({ name: 'wary', role: 'operator', deny: 'flushdb' });
  const acts = page.getByRole('button', { name: /^(Back up|Change|Delete)$/ });

  expect(await acts.count()).toBe(3);
  await page.goto(stage.address('tables?table=redis-7'));
  await page.getByRole('heading', { name: 'redis-7' }).waitFor();
  expect(await acts.count()).toBe(0);
});

test('an administrator who is limited to some channels is not offered to create tokens', async () => {
  const page = await openWith({ name: 'talker', role: 'admin', channels: 'shop:*' });

  await page.goto(stage.address('users'));
  await button(page, 'Delete talker').waitFor();
  expect(await button(page, 'New token').count()).toBe(0);
});

test('a token cannot get the name of one in the tokens file', async () => {
  const { name } = await stage.ask<{ name: string }>('/v1/whoami');
  const { page } = await stage.open('admin', 'users');

  await button(page, 'New token').click();
  await page.getByLabel(/^Name/).fill(name);
  await button(page, 'Create token').click();
  await see(page, `has a token named '${name}', which would keep the new one from signing in`);
});
