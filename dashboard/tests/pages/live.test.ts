/* SPDX-License-Identifier: MIT
 *
 * An open page of items while others write: it shows what they do, and leaves alone what the user does. */
import type { Page } from 'playwright-core';
import { beforeAll, expect, test } from 'vitest';
import { REPLICAS } from './failover.ts';
import { startCluster, until } from './harness.ts';
import { button, Stage } from './stage.ts';

const stage = new Stage(() => startCluster(1, 1));
const row = (page: Page, name: string) => page.getByRole('link', { name });
const value = (page: Page) => page.getByLabel('Value', { exact: true });

/* Somebody else. */
async function write(method: 'PUT' | 'DELETE', key: string, body?: string): Promise<void> {
  const url = () => `${stage.storage.url}/v1/tables/notes/items/${key}`;

  await until(true, async () => (await fetch(url(), { method, body })).ok);
}

beforeAll(async () => {
  await until(
    201,
    async () =>
      (
        await fetch(`${stage.servers.url}/v1/tables`, {
          method: 'POST',
          headers: { 'Content-Type': 'application/json' },
          body: JSON.stringify({ name: 'notes', partitions: 2, replication_factor: REPLICAS }),
        })
      ).status,
  );
  await write('PUT', 'first', 'one');
});

async function appearsChangesDisappears(page: Page): Promise<void> {
  await write('PUT', 'guest', 'hello');
  await row(page, 'guest hello').waitFor();
  await write('PUT', 'guest', 'bye');
  await row(page, 'guest bye').waitFor();
  await write('DELETE', 'guest');
  await row(page, 'guest').waitFor({ state: 'detached' });
}

test('items of others appear, change and disappear, also after a restart of the server', async () => {
  const { page, errors } = await stage.open('viewer', 'items?table=notes');
  const following = () => page.waitForRequest(/\/notes\/changes\?.*after=/);

  await row(page, 'first one').waitFor();
  await appearsChangesDisappears(page);
  await stage.servers.storage[0]!.restart();
  await following();
  await appearsChangesDisappears(page);
  expect(errors).toEqual([]);
});

test('a change is shown when it happens, not when the page asks the next time', async () => {
  const { page } = await stage.open('viewer', 'plugins');

  /* Polls, which wait two seconds or more, do not come again. */
  await page.addInitScript(() => {
    const timer = window.setTimeout.bind(window);

    window.setTimeout = ((act: () => void, ms = 0) =>
      ms < 2000 ? timer(act, ms) : 0) as typeof setTimeout;
  });
  await page.goto(stage.address('items?table=notes'));
  await page.reload();
  await row(page, 'first one').waitFor();
  await page.waitForRequest(/\/notes\/changes\?.*after=/);
  await appearsChangesDisappears(page);
});

test('what is being edited stays, whatever happens to the item', async () => {
  const { page } = await stage.open('writer', 'items?table=notes&key=first');

  await button(page, 'Edit').click();
  await value(page).fill('long work');
  const { y } = (await value(page).boundingBox())!;

  await write('PUT', 'aaa', 'above it'); // in the list
  await row(page, 'aaa above it').waitFor();
  await write('PUT', 'first', 'two');
  await page.getByText('Since you opened it, this item was changed.').waitFor();
  await write('DELETE', 'first');
  await page.getByText('Since you opened it, this item was deleted').waitFor();
  expect(await value(page).inputValue()).toBe('long work');
  expect((await value(page).boundingBox())!.y).toBe(y);
  expect(await value(page).evaluate((e) => e === document.activeElement)).toBe(true);

  await button(page, 'Save').click();
  await page.getByText(/^Nothing was saved/).waitFor();
  await page.getByLabel(/^Only if the version/).uncheck();
  await button(page, 'Save').click();
  await row(page, 'first long work').waitFor();
});

test('an item that is written again after its deletion is shown, without the question', async () => {
  await write('PUT', 'again', 'one');
  const { page } = await stage.open('writer', 'items?table=notes&key=again');

  await button(page, 'Delete').click();
  await button(page, 'Delete').click();
  await page.getByText(/^There is no such item/).waitFor();
  await write('PUT', 'again', 'two');
  await page.locator('pre.value', { hasText: 'two' }).waitFor();
});

test('the only item found stays when others match, too', async () => {
  await write('PUT', 'first', 'one');
  const { page } = await stage.open('writer', 'items?table=notes&prefix=fir');

  await button(page, 'Edit').click();
  await value(page).fill('more work');
  await write('PUT', 'fir', 'a tree');
  await row(page, 'fir a tree').waitFor();
  expect(await value(page).inputValue()).toBe('more work');
});
