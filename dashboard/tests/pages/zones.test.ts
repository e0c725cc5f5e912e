/* SPDX-License-Identifier: MIT
 *
 * Three servers in two zones. */
import { beforeAll, expect, test } from 'vitest';
import type { Cluster, ClusterMap, Table } from '../../src/api/types.ts';
import { startJoined, until } from './harness.ts';
import { testLooks } from './look.ts';
import { button, see, Stage } from './stage.ts';

const stage = new Stage(() =>
  startJoined(['kvs-1', 'kvs-2', 'kvs-3'], ['node.zone=north'], { 'kvs-3': ['node.zone=south'] }),
);
const ask = stage.ask.bind(stage);
const leaderZone = async () => (await ask<ClusterMap>('/v1/metadata')).settings?.leader_zone;

beforeAll(async () => {
  await until(3, async () => (await ask<Cluster>('/v1/cluster')).nodes.active);
  await ask('/v1/tables', 'POST', { name: 'orders', partitions: 4, replication_factor: 3 });
  await until(true, async () => (await ask<Cluster>('/v1/cluster')).tolerates?.server);
});

test('the overview says which zone can be lost, what to do, and how far apart they are', async () => {
  const { page, errors } = await stage.open('viewer', 'overview');
  const zone = (name: string) => page.getByRole('group', { name });

  await zone('north').getByText('would not keep serving').waitFor();
  await zone('south').getByText('would keep serving').waitFor();
  await zone('south')
    .getByText(/^Round trip: .* ms to north$/)
    .waitFor();
  await see(page, /add a metadata server in a third zone/);
  expect(await page.getByText(/the quorum would stop/).count()).toBe(1);
  expect(errors).toEqual([]);
});

test('the leader zone of the cluster is set and reset', async () => {
  const { page, errors } = await stage.open('admin', 'configuration?find=leader_zone');
  const field = page.getByRole('textbox', { name: 'leader_zone' });

  await button(page, 'Change leader_zone, none').click();
  expect(await field.inputValue()).toBe('');
  await field.fill('south');
  await button(page, 'Save').click();
  await until('south', leaderZone);

  await page.goto(stage.address('partitions'));
  await see(page, /Every partition is led by its preferred server.* in the zone of the leaders/);

  await page.goto(stage.address('configuration?find=leader_zone'));
  await button(page, 'Change leader_zone, south').click();
  await button(page, 'Reset to none').click();
  await until(undefined, leaderZone);
  expect(errors).toEqual([]);
});

test('a table chooses its own leader zone, and gives it up', async () => {
  const { page, errors } = await stage.open('admin', 'tables?table=orders');

  for (const zone of ['south', '']) {
    await page.getByText('Change', { exact: true }).click();
    await page.getByRole('textbox', { name: 'Zone of the leaders' }).fill(zone);
    await button(page, 'Save').click();
    await until(zone, async () => (await ask<Table>('/v1/tables/orders')).leader_zone ?? '');
    await button(page, 'Save').waitFor({ state: 'detached' });
  }
  expect(errors).toEqual([]);
});

testLooks('two zones', stage, [['overview', '.zone .fact >> nth=0']]);
