/* SPDX-License-Identifier: MIT
 *
 * A storage server dies, then the rest: the pages say so, and old values stay. */
import { beforeAll, expect, test } from 'vitest';
import { startCluster, until } from './harness.ts';
import { Stage } from './stage.ts';

const stage = new Stage(() => startCluster(1, 2));

beforeAll(async () => {
  /* Both storage servers must have joined first. */
  const make = () =>
    fetch(`${stage.servers.url}/v1/tables`, {
      method: 'POST',
      headers: { 'Content-Type': 'application/json' },
      body: '{"name":"orders","partitions":4,"replication_factor":2,"min_in_sync_replicas":2}',
    });

  await until(201, async () => (await make()).status);
});

test('a dead storage server is seen, and so is a cluster that does not answer', async () => {
  const { metadata, storage } = stage.servers;
  const { page } = await stage.open('admin', 'overview');

  await page.getByRole('heading', { name: 'The cluster is healthy' }).waitFor();
  await storage[1]!.kill();
  await page.getByRole('heading', { name: 'storage-2 is down' }).waitFor();
  await page.getByText('Writes fail in table orders. All reads work.').waitFor();
  expect(await page.locator('.reasons li').allTextContents()).toEqual([
    expect.stringMatching(
      /storage-2 went down\. On storage-2, run sudo systemctl restart kvs@storage/,
    ),
    expect.stringMatching(
      /4 partitions refuse writes: too few replicas are in sync\. Affected: orders\./,
    ),
  ]);
  await page.goto(stage.address('tables?table=orders'));
  await page.getByText(/All refuse writes\.$/).waitFor();
  await page.goto(stage.address('storage'));
  await page.getByText(/^\s*Down for/).waitFor();
  await page.goto(stage.address('partitions?find=orders/2'));
  await page.getByText('1 of 2 in sync, 2 needed').waitFor();

  await storage[0]!.kill();
  await page.goto(stage.address('items?table=orders'));
  await page.getByRole('heading', { name: 'No storage server is responding' }).waitFor();
  await page.goto(stage.address('partitions?find=orders/2'));
  await page.getByText('no leader', { exact: true }).waitFor();
  await metadata[0]!.kill();
  await page.getByText(/The cluster has not responded for/).waitFor();
  expect(await page.getByText('no leader', { exact: true }).isVisible()).toBe(true);
  await page.goto(stage.address('configuration'));
  await page.getByRole('button', { name: 'Try again' }).waitFor();
});
