/* SPDX-License-Identifier: MIT
 *
 * The three servers of the manual, with an archive. Two of them are lost. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Archive, Cluster, ClusterMap, Quorum } from '../../src/api/types.ts';
import { startJoined, until } from './harness.ts';
import { Stage } from './stage.ts';

const folder = mkdtempSync(join(tmpdir(), 'kvs-pages-'));
const IDS = ['standalone-1', 'kvs-2', 'kvs-3'];
const stage = new Stage(() =>
  startJoined(IDS, [`plugins.service.backup={to: ${folder}, changes_every: 200ms}`]),
);
const ask = stage.ask.bind(stage);
const archives = async () => (await ask<{ archives: Archive[] }>('/v1/cluster/archives')).archives;
let survivor = ''; // the table that the remaining server leads

afterAll(async () => {
  stage.servers.all[0]!.pause(); // or it would write the archive again
  rmSync(folder, { recursive: true, force: true });
});

beforeAll(async () => {
  const voters = async () =>
    (await ask<Quorum>('/v1/quorum')).members.filter((m) => m.role === 'voter').length;

  await until(3, async () => (await ask<Cluster>('/v1/cluster')).nodes.active);
  await until(3, voters);
  for (const name of ['carts', 'orders', 'users']) {
    await ask('/v1/tables', 'POST', { name, partitions: 1, replication_factor: 3 });
  }
  await until(3, async () => (await archives())[0]?.tables.filter((t) => t.from).length);
  const { tables, partitions } = await ask<ClusterMap>('/v1/metadata');

  survivor = tables.find((t) => t.id === partitions.find((p) => p.leader === IDS[0])!.table)!.name;
  await Promise.all(stage.servers.all.slice(1).map((s) => s.kill()));
  await until(null, async () => (await ask<Quorum>('/v1/quorum')).leader);
});

test('the overview says that reads fail in all tables, as they do', async () => {
  const { url, token } = stage.servers;
  const headers = { Authorization: `Bearer ${token}` };
  const { page } = await stage.open('viewer', 'overview');

  await until(
    503,
    async () => (await fetch(`${url}/v1/tables/${survivor}/items/k`, { headers })).status,
  );
  await page.getByRole('heading', { name: 'kvs-2 and kvs-3 are down' }).waitFor();
  expect(await page.locator('.verdict p').innerText()).toMatch(/^Reads and writes fail in all 3/);
});

test('an archive whose state is unknown is not called missing', async () => {
  const { page } = await stage.open('viewer', 'archive');
  const told = page.locator('main').getByText(/No server reports|archives to|unknown|no leader/i);

  expect(await told.first().innerText()).toMatch(/no leader/);
});
