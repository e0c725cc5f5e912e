/* SPDX-License-Identifier: MIT
 *
 * The dashboard of a server that does not lead, while a voter is down. What it does not know, it
 * must not show as fine. */
import type { Route } from 'playwright-core';
import { beforeAll, test } from 'vitest';
import type { Cluster, Quorum } from '../../src/api/types.ts';
import { startJoined, until } from './harness.ts';
import { Stage } from './stage.ts';

const stage = new Stage(() => startJoined(['standalone-1', 'kvs-2', 'kvs-3']));
const ask = stage.ask.bind(stage);
const quorum = () => ask<Quorum>('/v1/quorum');
const refuse = (route: Route) => route.fulfill({ status: 503, json: { code: 'busy' } });

beforeAll(async () => {
  await until(3, async () => (await ask<Cluster>('/v1/cluster')).nodes.active);
  await until(3, async () => (await quorum()).members.filter((m) => m.role === 'voter').length);
  await stage.servers.all[2]!.kill();
  await until('kvs-2', async () => {
    await ask('/v1/quorum/transfer', 'POST', { id: 'kvs-2' }).catch(() => null);
    return (await quorum()).leader;
  });
});

test('the leader tells which metadata servers are down, or else that is unknown', async () => {
  const { page } = await stage.open('viewer', 'metadata');

  await page.getByText('1 of 3 servers is down').waitFor();
  await page.route('**/v1/nodes/*/quorum', refuse);
  await page.getByText('The state of kvs-2 and kvs-3 is unknown').waitFor();
});

test('slow requests and settings say that a server is missing', async () => {
  const { page } = await stage.open('admin', 'requests');

  await page.getByText('There is no response from kvs-3').waitFor();
  await page.route('**/v1/nodes/*/requests', refuse);
  await page.getByText('No storage server is responding').waitFor();
  await page.route('**/v1/nodes/*/plugins', refuse);
  await page.goto(stage.address('configuration?show=differ'));
  await page.getByText('the settings of some servers are unknown').waitFor();
});

test('values that cannot be updated have their time', async () => {
  const { page } = await stage.open('viewer', 'jobs');

  await page.getByText('No jobs yet').waitFor();
  await page.route('**/v1/jobs', refuse);
  await page.getByText('could not be updated').waitFor();
});
