/* SPDX-License-Identifier: MIT
 *
 * An administrator gives a program a token, and takes it back. */
import { expect, test } from 'vitest';
import { startKvsd, until } from './harness.ts';
import { testLooks } from './look.ts';
import { button, Stage } from './stage.ts';

/* Requests need a token, and the file of the server has none. */
const stage = new Stage(() =>
  startKvsd('standalone-1', 'standalone.yaml', ['node.access.tokens_file=/dev/null']),
);

async function statusOf(token: string): Promise<number> {
  const headers = { Authorization: `Bearer ${token}` };

  return (await fetch(`${stage.servers.url}/v1/cluster`, { headers })).status;
}

test('a token is created, shown once and deleted', async () => {
  const { page, errors } = await stage.open('admin', 'users');

  await button(page, 'New token').click();
  await page.getByLabel(/^Name/).fill('shop');
  await page.getByLabel('Role').selectOption('writer');
  await page.getByLabel('Only these tables').fill('orders-*');
  await page.getByLabel('Expires after').fill('soon');
  await button(page, 'Create token').click();
  await page.getByText('“Expires after” must be a lifetime').waitFor();
  await page.getByLabel('Expires after').fill('90d');
  await page.getByLabel('Deny these Redis commands').fill('flushbd');
  await button(page, 'Create token').click();
  await page.getByText(/flushbd/).waitFor();
  await page.getByLabel('Deny these Redis commands').fill('flushdb, keys');
  await page.getByLabel('Only these Redis channels').fill('shop:*,news');
  await page.getByLabel('Requests per second').fill('1000');
  await button(page, 'Create token').click();
  await page.getByRole('heading', { name: 'The token shop' }).waitFor();

  const token = await page.locator('.command pre', { hasText: /^kvs_/ }).textContent();
  const row = page.getByRole('row', { name: /shop/ });

  await until(200, () => statusOf(token!));
  expect(await row.textContent()).toContain('writerorders-*; denies flushdb, keys');
  expect(await row.textContent()).toContain('shop:*, news');
  await row.getByRole('button', { name: /1,000\/s/ }).click();
  await page.getByLabel('Requests per second').fill('1');
  await button(page, 'Set the limit of shop').click();
  await until(429, () => statusOf(token!));
  await page.reload();
  await row.waitFor();
  expect(await page.locator('body').textContent()).not.toContain(token);

  await page.getByRole('button', { name: 'Delete shop' }).click();
  await button(page, 'Delete token').click();
  await row.waitFor({ state: 'detached' });
  await until(401, () => statusOf(token!));

  await button(page, 'New token').click();
  await page.getByLabel(/^Name/).fill('backup');
  await button(page, 'Create token').click();
  await page.getByRole('row', { name: /backup.*viewer.*all.*never/ }).waitFor();
  expect(errors).toEqual([]);
});

test('a person signs in with a token, and is signed out when it is deleted', async () => {
  const { page } = await stage.open('admin', 'users');

  await button(page, 'New token').click();
  await page.getByLabel(/^Name/).fill('alice');
  await page.getByLabel('Role').selectOption('admin');
  await button(page, 'Create token').click();

  const token = (await page.locator('.command pre', { hasText: /^kvs_/ }).textContent())!;

  await until(200, () => statusOf(token));
  await page.context().clearCookies();
  await page.reload();
  await page.getByLabel('User name').fill('alice');
  await page.getByLabel('Password or token').fill(token);
  await button(page, 'Sign in').click();
  await page.getByText('sign in as one of them').waitFor();
  await page.getByRole('link', { name: 'Mock data' }).click();
  await page.getByRole('button', { name: /^Generate/ }).waitFor();

  const other = (await stage.open('admin', 'users')).page;

  await other.getByRole('button', { name: 'Delete alice' }).click();
  await button(other, 'Delete token').click();
  await page.getByLabel('Password or token').waitFor();
});

testLooks('users and tokens', stage, [['users', 'td:has-text("backup")']]);
