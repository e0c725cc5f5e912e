/* SPDX-License-Identifier: MIT
 *
 * What the pages do to the servers of tests/production, which runs this file. */
import { beforeAll, beforeEach, expect, test } from 'vitest';
import type { Cluster, ClusterMap, Job, Node, Quorum, Table } from '../../src/api/types.ts';
import { GIVEN, signIn, until, visit } from '../pages/harness.ts';
import { button, see, Stage } from '../pages/stage.ts';
import { eventually, serverOf, sh, systemctl } from './machines.ts';

const IDS = ['standalone-1', 'kvs-2', 'kvs-3', 'kvs-4', 'kvs-5'];
const stage = new Stage(async () => GIVEN!);
const ask = stage.ask.bind(stage);
const stateOf = async (id: string) => (await ask<Node>(`/v1/nodes/${id}`)).state;
const jobs = async () => (await ask<{ jobs: Job[] }>('/v1/jobs')).jobs;
const isIdle = async () => (await jobs()).every((j) => j.state !== 'running');
const set = (settings: object) => ask('/v1/configuration', 'PATCH', settings);

const partition = async (table: string) =>
  (await ask<Pick<ClusterMap, 'partitions'>>(`/v1/tables/${table}/partitions`)).partitions[0]!;

beforeAll(async () => {
  await set({ leader_imbalance_max: 100 }); // only a button gives leaderships back
  await ask('/v1/tables', 'POST', { name: 'orders', partitions: 10 });
  const { page } = await stage.open('admin', 'plugins');

  await stage.run(page, 'mockdata', { kind: 'orders', table: 'orders', count: 4000, seed: 1 });
});

beforeEach(async () => {
  await eventually('healthy', async () => (await ask<Cluster>('/v1/cluster')).status);
  await eventually(true, isIdle);
});

test('every page gets all its answers', async () => {
  const { page, errors } = await stage.open('admin', 'plugins');

  page.on('response', (r) => r.status() >= 400 && errors.push(`${r.status()} ${r.url()}`));
  await see(page, /plugins on 5 servers/);
  for (const link of await page.locator('nav a[href^="#"]').all()) {
    await link.click();
    await page.getByRole('heading', { level: 1 }).waitFor();
    await until(0, () => page.locator('[aria-busy=true]').count());
    expect(await page.locator('main').innerText(), page.url()).not.toContain('no response');
  }
  expect(errors).toEqual([]);
});

test('the commands on the pages work as printed', async () => {
  const { page } = await stage.open('admin', 'archive');
  const printed = (text: string | RegExp) => page.locator('pre', { hasText: text }).innerText();

  await see(page, 'set AWS_ENDPOINT_URL');
  sh(await printed('_before'));
  sh(await printed('--replace'));
  const copy = sh('kvsctl tables list -o name | grep _before').trim();

  sh(`kvsctl tables delete ${copy} --confirm ${copy}`);
  await page.goto(stage.address('items?table=accounts&key=first'));
  expect(sh(await printed(/curl.*https:/s))).toBe('hello');
  await page.goto(stage.address('encryption'));
  await page
    .getByRole('row', { name: /^kvs-5/ })
    .first()
    .waitFor();
  sh(await printed('kvsctl encryption'));
  await page.goto(stage.address('users'));
  const machine = (await serverOf(page, stage.servers.dashboard)).replace('standalone', 'kvs');

  sh(`echo bob-password | ssh ${machine} ${(await printed('user new')).replace('NAME', 'bob')}`);
  await signIn((await visit(stage.browser, stage.address('tables'))).page, 'bob');
});

test('a server is drained, returns to service, and leads again', async () => {
  const { page, errors } = await stage.open('admin', 'storage?server=kvs-2');

  await button(page, 'Drain').click();
  await page
    .locator('tr[data-id=kvs-2]')
    .getByText(/^0 leaders/)
    .waitFor();
  await button(page, 'Return to service').click();
  await eventually('active', () => stateOf('kvs-2'));
  await page.goto(stage.address('partitions'));
  await button(page, 'Elect preferred leaders').click();
  await see(page, 'Every partition is led by its preferred server');
  expect(errors).toEqual([]);
});

test.each(IDS)('%s writes snapshots', async (id) => {
  const { page } = await stage.open('admin', `storage?server=${id}`);

  await button(page, 'Snapshot now').click();
  await see(page, 'Everything is in snapshots.');
  expect(await ask(`/v1/nodes/${id}/snapshot`)).toMatchObject({ done: true, failed: 0 });
});

test('the quorum gets another leader', async () => {
  const { page } = await stage.open('admin', 'metadata');
  const { leader } = await ask<Quorum>('/v1/quorum');

  await button(page, 'Transfer leadership').click();
  await page.getByRole('row', { name: new RegExp(`^(?!${leader} ).*Leader`) }).waitFor();
  await eventually(false, async () => (await ask<Quorum>('/v1/quorum')).leader === leader);
});

test('a move is cancelled, then done, and a balance restores the zones', async () => {
  const { page, errors } = await stage.open('operator', 'plugins');
  const before = (await partition('orders')).replicas;
  const free = IDS.find((id) => !before.includes(id))!;
  const move = async () => {
    await page.goto(stage.address('partitions?find=orders/0'));
    await button(page, 'Move replicas').click();
    await page.getByLabel(`Replica ${before.indexOf('kvs-3') + 1}`).selectOption(free);
    await button(page, 'Move').click();
    await page.goto(stage.address('jobs'));
  };

  await set({ replica_move_bytes_per_second: 100 }); // so that it lasts
  await move();
  await button(page, 'Cancel').click();
  await page.getByRole('row', { name: /Move orders\/0.*Cancelled/ }).waitFor();
  await set({ replica_move_bytes_per_second: 0 });
  await move();
  await eventually(false, async () => (await partition('orders')).replicas.includes('kvs-3'));
  await page.goto(stage.address('storage'));
  await page.getByRole('link', { name: 'Plan a balance' }).click();
  await button(page, 'Start balancing').click();
  await eventually(true, async () => (await partition('orders')).replicas.includes('kvs-3'));
  expect(errors).toEqual([]);
});

test('a table gets more replicas, and the Redis database more partitions', async () => {
  const { page, errors } = await stage.open('operator', 'tables?table=orders');

  await button(page, 'Change').click();
  await page.getByLabel('Replicas', { exact: true }).fill('4');
  await button(page, 'Save').click();
  await eventually(4, async () => (await partition('orders')).isr.length);
  await eventually(true, isIdle);
  await page.goto(stage.address('tables?table=redis-0'));
  await page.getByRole('heading', { name: 'redis-0' }).waitFor();
  await button(page, 'Split').click();
  await button(page, 'Show the plan').click();
  await button(page, 'Start the split').click();
  await eventually(128, async () => (await ask<Table>('/v1/tables/redis-0')).partitions);
  expect(errors).toEqual([]);
});

test('a new table gets three replicas, also before the page knows the servers', async () => {
  const { page } = await stage.open('operator', 'tables?new=table');

  await page.route('**/v1/cluster', () => {});
  await page.reload();
  await page.getByLabel('Name', { exact: true }).fill('plain');
  await button(page, 'Create table').click();
  await eventually(3, async () => (await ask<Table>('/v1/tables/plain')).replication_factor);
});

test('mock data can be stopped', async () => {
  const { page, errors } = await stage.open('admin', 'mockdata');

  await page.getByLabel('Rows', { exact: true }).fill('10,000,000');
  await button(page, 'Generate rows').click();
  await button(page, 'Stop').click();
  await see(page, 'Stopped');
  expect(errors).toEqual([]);
});

test('when its server fails, the page says so, and the user signs in at another', async () => {
  const { page } = await stage.open('viewer', 'overview');
  const id = await serverOf(page, stage.servers.dashboard);

  systemctl('kill --signal=KILL', id);
  await see(page, 'You signed in at another server');
  await signIn(page, 'viewer');
  await page.getByRole('heading', { name: `${id} is down` }).waitFor();
  systemctl('start', id);
  await see(page, 'The cluster is healthy');
  expect(await serverOf(page, stage.servers.dashboard)).not.toBe(id);
});

test('a replica that is out of sync is elected, and the lost server is removed', async () => {
  const { page, errors } = await stage.open('admin', 'overview');
  const own = await serverOf(page, stage.servers.dashboard);
  const { members } = await ask<Quorum>('/v1/quorum');
  const other = (role: string) => members.find((m) => m.role === role && m.id !== own)!.id;
  const [lost, behind] = [other('standby'), other('voter')];
  const table = { name: 'pair', partitions: 1, replication_factor: 2, min_in_sync_replicas: 1 };

  await ask('/v1/tables', 'POST', table);
  if (`${(await partition('pair')).replicas}` !== `${lost},${behind}`) {
    await ask('/v1/tables/pair/partitions/0/reassign', 'POST', { replicas: [lost, behind] });
  }
  await eventually([lost, behind].sort(), async () => (await partition('pair')).isr.sort());
  systemctl('stop', behind);
  await eventually([lost], async () => (await partition('pair')).isr);
  systemctl('kill --signal=KILL', lost);
  await eventually(null, async () => (await partition('pair')).leader);
  systemctl('start', behind);
  await page.goto(stage.address('partitions?find=pair/0'));
  await button(page, 'Elect an out-of-sync replica').click();
  await page.getByLabel('Type pair/0 to confirm').fill('pair/0');
  await button(page, `Elect ${behind}`).click();
  await eventually(behind, async () => (await partition('pair')).leader);

  await page.goto(stage.address(`storage?server=${lost}`));
  await button(page, 'Remove').click();
  await page.getByLabel(`Type ${lost} to confirm`).fill(lost);
  await button(page, 'Remove the server').click();
  await button(page, 'Finish the removal').click();
  await page.getByLabel(`Type ${lost} to confirm`).fill(lost);
  await button(page, 'Remove it from the quorum').click();
  await see(page, `${lost} is not part of the cluster`);
  expect(errors).toEqual([]);
});
