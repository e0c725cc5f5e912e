/* SPDX-License-Identifier: MIT
 *
 * A split that is running, on the map and on the page of its table. grow.test.ts starts one from
 * the pages. */
import { beforeAll, expect, test } from 'vitest';
import type { Node, Table } from '../../src/api/types.ts';
import { closePages, startCluster, until } from './harness.ts';
import { testLooks } from './look.ts';
import { button, Stage } from './stage.ts';

const PATH = '/v1/tables/orders';
const RECEIVERS = ['storage-2', 'storage-3'];

const stage = new Stage(() => startCluster(1, 3));
const ask = stage.ask.bind(stage);
const setRate = (rate: number) =>
  ask('/v1/configuration', 'PATCH', { replica_move_bytes_per_second: rate });

beforeAll(async () => {
  await until(3, async () => (await ask<{ nodes: Node[] }>('/v1/nodes')).nodes.length);
  await ask('/v1/tables', 'POST', { name: 'orders', partitions: 4, replication_factor: 2 });
  const { page } = await stage.open('admin', 'plugins');

  await stage.run(page, 'mockdata', { kind: 'orders', table: 'orders', count: 8000, seed: 1 });
  await closePages(stage.browser);
  await setRate(1000); // so that the split lasts
  await ask(PATH, 'PATCH', { partitions: 8, servers: RECEIVERS });
  await until(true, async () => (await ask<Table>(PATH)).split!.progress > 0);
});

testLooks('a running split', stage, [
  ['overview?split=1', '.map:has(.legend a) .tile .progress >> nth=0'],
  ['tables?table=orders&split=1', '.plot canvas >> nth=2'],
]);

test('the page of the table offers nothing that a split forbids', async () => {
  const { page } = await stage.open('operator', 'tables?table=orders');

  await page.getByText('Its settings cannot change meanwhile').waitFor();
  expect(
    await button(page, 'Change').or(button(page, 'Split')).or(button(page, 'Rename')).count(),
  ).toBe(0);
});

test('the warnings of a dry run and of the split itself are shown', async () => {
  await ask('/v1/tables', 'POST', { name: 'carts', partitions: 1 });
  const { page } = await stage.open('operator', 'plugins');
  const servers = [{ name: 'storage-1', replicas: 2, bytes: 1 }];

  await page.route(/\/v1\/tables\/carts/, (route) =>
    route.request().method() === 'PATCH'
      ? route.fulfill({
          json: { servers, warnings: [route.request().url().includes('dry') ? 'would' : 'will'] },
        })
      : route.continue(),
  );
  await page.goto(stage.address('overview?plan=split&table=carts&partitions=2'));
  await page.locator('.plan').getByText('Warning: would.').waitFor();
  await button(page, 'Start the split').click();
  await page.getByText('Warning: will.').waitFor();
  await button(page, 'Dismiss').click();
  await page.locator('.warnings').waitFor({ state: 'detached' });
  await fetch(`${stage.servers.url}/v1/tables/carts`, { method: 'DELETE' });
});

test('the map shows which servers get the new partitions, until the split ends', async () => {
  const { page, errors } = await stage.open('viewer', 'overview');
  const tile = (id: string) => page.locator(`[data-tile=${id}]`);

  for (const id of RECEIVERS) {
    const line = tile(id).getByRole('progressbar');

    await tile(id).getByText('Split of orders: 8 replicas arriving').waitFor();
    expect(Number(await line.getAttribute('aria-valuenow'))).toBeGreaterThan(0);
  }
  expect(await tile('storage-1').innerText()).not.toContain('Split');
  await page.locator('.legend').getByText('other, with the copy of orders').waitFor();

  await setRate(0);
  await tile('storage-1').getByText('0 leaders, 0 replicas').waitFor();
  await page.locator('.tile .progress').first().waitFor({ state: 'detached' });
  expect(errors).toEqual([]);
});
