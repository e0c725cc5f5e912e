/* SPDX-License-Identifier: MIT
 *
 * What an administrator does to the servers of a cluster: the page says what became of it, and so
 * does the cluster. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import type { ClusterMap, Node, Quorum } from '../../src/api/types.ts';
import { startCluster, until } from './harness.ts';
import { button, Stage } from './stage.ts';

const PARTITIONS = 6;

const stage = new Stage(() => startCluster(3, 3));
const ask = stage.ask.bind(stage);

const stateOf = async (id: string) => (await ask<Node>(`/v1/nodes/${id}`)).state;

/* How many partitions each server leads, and how many it has a replica of. */
async function carried(id: string): Promise<{ leads: number; replicas: number }> {
  const { partitions } = await ask<ClusterMap>('/v1/metadata');

  return {
    leads: partitions.filter((p) => p.leader === id).length,
    replicas: partitions.filter((p) => p.replicas.includes(id)).length,
  };
}

const inSync = async () =>
  (await ask<ClusterMap>('/v1/metadata')).partitions.every((p) => p.isr.length === 2);

beforeAll(async () => {
  await until(3, async () => (await ask<{ nodes: Node[] }>('/v1/nodes')).nodes.length);
  /* Leaderships go back when a button asks for it, not by themselves. */
  await ask('/v1/configuration', 'PATCH', { leader_imbalance_max: 100 });
  await ask('/v1/tables', 'POST', {
    name: 'orders',
    partitions: PARTITIONS,
    replication_factor: 2,
  });
});

test('a server is drained and taken back, then leads again what it prefers', async () => {
  const { page, errors } = await stage.open('admin', 'storage?server=storage-1');
  const row = page.locator('tr[data-id=storage-1]');

  await until(true, inSync);
  const before = await carried('storage-1');

  expect(before.leads).toBeGreaterThan(0);
  await button(page, 'Drain').click();
  await row.getByText('Draining').waitFor();
  await row.getByText(`0 leaders, ${before.replicas} followers`).waitFor();
  expect(await stateOf('storage-1')).toBe('draining');
  expect(await carried('storage-1')).toEqual({ leads: 0, replicas: before.replicas });

  await button(page, 'Return to service').click();
  await row.getByText('Active').waitFor();
  expect(await stateOf('storage-1')).toBe('active');

  await page.goto(stage.address('partitions'));
  await page.getByText(/not led by the preferred server \(storage-1\)/).waitFor();
  await button(page, 'Elect preferred leaders').click();
  await page.getByText('Every partition is led by its preferred server').waitFor();
  expect(await carried('storage-1')).toEqual(before);
  expect(errors).toEqual([]);
});

test('a server writes all it holds to snapshots', async () => {
  const { page, errors } = await stage.open('admin', 'storage?server=storage-2');
  const folder = join(stage.servers.storage[1]!.data, 'snapshots');
  const { leads } = await carried('storage-2');
  const operations = Array.from({ length: 100 }, (_, i) => ({ op: 'put', key: `${i}`, value: '' }));
  const put = await page.request.post(`${stage.servers.dashboard}/v1/tables/orders/batch`, {
    headers: { 'KVS-Dashboard': '1' },
    data: operations,
  });

  expect(put.status()).toBe(200);
  expect(leads).toBeGreaterThan(0);
  expect(readdirSync(folder)).toEqual([]);
  await button(page, 'Snapshot now').click();
  await page.getByText('Everything is in snapshots.').waitFor();
  expect(readdirSync(folder).length).toBeGreaterThanOrEqual(leads);
  expect(await ask('/v1/nodes/storage-2/snapshot')).toMatchObject({ done: true, failed: 0 });
  expect(errors).toEqual([]);
});

test('the metadata servers get another leader', async () => {
  const { page, errors } = await stage.open('admin', 'metadata');
  const { leader } = await ask<Quorum>('/v1/quorum');

  await page.getByRole('row', { name: new RegExp(`${leader} .*Leader`) }).waitFor();
  await button(page, 'Transfer leadership').click();
  await page.getByRole('row', { name: new RegExp(`^(?!${leader} ).*Leader`) }).waitFor();
  await page.getByRole('row', { name: new RegExp(`${leader} .*Follower`) }).waitFor();
  expect((await ask<Quorum>('/v1/quorum')).leader).not.toBe(leader);
  expect(errors).toEqual([]);
});

test('a metadata leader that hangs does not take the pages with it', async () => {
  const { leader } = await ask<Quorum>('/v1/quorum');
  const hangs = stage.servers.metadata.find((m) => m.id === leader)!;

  hangs.pause();
  const { page } = await stage.open('viewer', 'overview');

  await page.getByRole('heading', { name: `${leader} is down` }).waitFor();
  hangs.resume();
  await page.getByRole('heading', { name: 'The cluster is healthy' }).waitFor();
});

test('a server is removed once others have its replicas', async () => {
  const { page, errors } = await stage.open('admin', 'storage?server=storage-3');

  await until(true, inSync);
  await button(page, 'Remove').click();
  expect(await button(page, 'Remove the server').isDisabled()).toBe(true);
  await page.getByLabel('Type storage-3 to confirm').fill('storage-3');
  await button(page, 'Remove the server').click();
  await page.locator('tr[data-id=storage-3]').waitFor({ state: 'detached' });
  await page.getByText('2 servers in 2 zones').waitFor();
  await page.getByText('storage-3 is not part of the cluster').waitFor();
  expect((await ask<{ nodes: Node[] }>('/v1/nodes')).nodes.map((n) => n.id).sort()).toEqual([
    'storage-1',
    'storage-2',
  ]);
  expect(await carried('storage-3')).toEqual({ leads: 0, replicas: 0 });
  expect(await inSync()).toBe(true);

  await page.goto(stage.address('storage?server=storage-2'));
  await button(page, 'Remove').click();
  await page.getByLabel('Type storage-2 to confirm').fill('storage-2');
  await button(page, 'Remove the server').click();
  await page
    .getByRole('alert')
    .getByText(/not_enough_nodes/)
    .waitFor();
  expect(await stateOf('storage-2')).toBe('active');
  expect(errors).toEqual([]);
});

test('metadata servers that die are seen, also when they are most of them', async () => {
  const { page } = await stage.open('viewer', 'overview');
  const [, second, third] = stage.servers.metadata;

  await second!.kill();
  await page.getByRole('link', { name: 'Show metadata-2' }).waitFor();
  await third!.kill();
  await page.getByRole('heading', { name: 'metadata-2 and metadata-3 are down' }).waitFor();
});
