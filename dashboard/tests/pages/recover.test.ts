/* SPDX-License-Identifier: MIT
 *
 * A bad hour: replicas are moved, jobs watched, and a leader is elected that is out of sync. */
import type { Page } from 'playwright-core';
import { afterEach, beforeAll, expect, test } from 'vitest';
import type { ClusterMap, Job, Node } from '../../src/api/types.ts';
import { startCluster, until } from './harness.ts';
import { button, Stage } from './stage.ts';

const stage = new Stage(() => startCluster(1, 3));
const partition = async () => (await stage.ask<ClusterMap>('/v1/metadata')).partitions[0]!;
const server = (id: string) => stage.servers.storage.find((s) => s.id === id)!;
const openPartition = (page: Page) => page.goto(stage.address('partitions?find=orders/0'));

beforeAll(async () => {
  await until(3, async () => (await stage.ask<{ nodes: Node[] }>('/v1/nodes')).nodes.length);
  await stage.ask('/v1/tables', 'POST', {
    name: 'orders',
    partitions: 1,
    replication_factor: 2,
    min_in_sync_replicas: 1,
  });
  await until(2, async () => (await partition()).isr.length);
});

afterEach(() => stage.servers.storage.forEach((s) => s.resume()));

test('a replica is moved to another server, and the job is seen', async () => {
  const { page, errors } = await stage.open('operator', 'overview');
  const { replicas } = await partition();
  const free = ['storage-1', 'storage-2', 'storage-3'].find((id) => !replicas.includes(id))!;

  await openPartition(page);
  await button(page, 'Move replicas').click();
  await page.getByLabel('Replica 2').selectOption(replicas[0]!);
  await page.getByText('Each replica must be on a different server.').waitFor();
  await page.getByLabel('Replica 2').selectOption(free);
  await button(page, 'Move').click();
  await until(`${replicas[0]},${free}`, async () => (await partition()).replicas.join());
  await page.goto(stage.address('jobs'));
  await page.getByRole('row', { name: /Move orders\/0.*Done/ }).waitFor();
  expect((await stage.ask<{ jobs: Job[] }>('/v1/jobs')).jobs).toHaveLength(1);
  expect(errors).toEqual([]);
});

test('a leader out of sync is elected only by who accepts the loss', async () => {
  const { page, errors } = await stage.open('admin', 'overview');

  await until(2, async () => (await partition()).isr.length);
  const { leader, isr } = await partition();
  const follower = isr.find((id) => id !== leader)!;

  server(follower).pause();
  await until(leader, async () => (await partition()).isr.join());
  server(leader!).pause();
  await until(null, async () => (await partition()).leader);
  server(follower).resume();
  await page.goto(stage.address('items?table=orders'));
  await page.getByRole('heading', { name: 'There is no leader right now' }).waitFor();
  await openPartition(page);
  await button(page, 'Elect an out-of-sync replica').click();
  await page.getByText(`Writes that exist only on ${leader} will be lost`).waitFor();
  expect(await button(page, `Elect ${follower}`).isDisabled()).toBe(true);
  await page.getByLabel('Type orders/0 to confirm').fill('orders/0');
  await button(page, `Elect ${follower}`).click();
  await until(follower, async () => (await partition()).leader);
  await page.getByText(`${follower} leader`).waitFor();

  await page.goto(stage.address(`storage?server=${leader}`));
  await page.getByText(/If it is lost permanently, add a new server/).waitFor();
  expect(errors).toEqual([]);
});

test('a job that hangs is cancelled', async () => {
  const { page, errors } = await stage.open('operator', 'jobs');

  await until(2, async () => (await partition()).isr.length);
  const { replicas } = await partition();
  const free = ['storage-1', 'storage-2', 'storage-3'].find((id) => !replicas.includes(id))!;

  server(free).pause(); // what it should hold never arrives
  await stage.ask('/v1/tables/orders/partitions/0/reassign', 'POST', {
    replicas: [replicas[0], free],
  });
  await page.getByRole('row', { name: /Move orders\/0.*Running/ }).waitFor();
  await button(page, 'Cancel').click();
  await page.getByRole('row', { name: /Move orders\/0.*Cancelled/ }).waitFor();
  expect((await partition()).replicas).toEqual(replicas);
  expect(errors).toEqual([]);
});

test('a server that is lost permanently is removed, and others get its replicas', async () => {
  const { page, errors } = await stage.open('admin', 'overview');

  await page.getByText('The cluster is healthy').waitFor();
  const lost = (await partition()).replicas[1]!;

  await server(lost).kill();
  await page.getByRole('heading', { name: `${lost} is down` }).waitFor();
  await page.getByRole('link', { name: `Show ${lost}` }).click();
  await button(page, 'Remove').click();
  await page.getByLabel(`Type ${lost} to confirm`).fill(lost);
  await button(page, 'Remove the server').click();
  await page.getByText(`${lost} is not part of the cluster`).waitFor();
  await page.goto(stage.address('overview'));
  await page.getByText('The cluster is healthy').waitFor();
  expect((await partition()).isr).toHaveLength(2);
  expect(errors).toEqual([]);
});
