/* SPDX-License-Identifier: MIT
 *
 * What the pages say while servers join and leave. The tests follow each other. */
import { beforeAll, expect, test } from 'vitest';
import type { Cluster, Event, Job, Node, Quorum, Table } from '../../src/api/types.ts';
import { signIn, startJoined, until, visit } from './harness.ts';
import { button, see, Stage } from './stage.ts';

const stage = new Stage(() => startJoined(['standalone-1', 'kvs-2', 'kvs-3']));
const ask = stage.ask.bind(stage);
const stateOf = async (id: string) => (await ask<Node>(`/v1/nodes/${id}`)).state;
const events = async () => (await ask<{ events: Event[] }>('/v1/events')).events;
const setMoveRate = (rate: number | null) =>
  ask('/v1/configuration', 'PATCH', { replica_move_bytes_per_second: rate });
const isIdle = async () =>
  (await ask<{ jobs: Job[] }>('/v1/jobs')).jobs.every((j) => j.state !== 'running');
const roleOf = async (id: string) =>
  (await ask<Quorum>('/v1/quorum')).members.find((m) => m.id === id)?.role;

beforeAll(async () => {
  await until(3, async () => (await ask<Cluster>('/v1/cluster')).nodes.active);
  await until('voter', () => roleOf('kvs-2'));
  await until('voter', () => roleOf('kvs-3'));
  await ask('/v1/tables', 'POST', { name: 'orders', partitions: 6, replication_factor: 2 });
  await stage.run((await stage.open('admin', 'plugins')).page, 'mockdata', {
    kind: 'orders',
    table: 'orders',
    count: 4000,
  });
});

test('a member that catches up gives events their own time', async () => {
  const late = stage.servers.all[2]!;

  late.pause();
  await until(false, async () =>
    [null, late.id].includes((await ask<Quorum>('/v1/quorum')).leader),
  );
  const { created_at: at } = await ask<Table>('/v1/tables', 'POST', {
    name: 'old',
    partitions: 1,
    replication_factor: 1,
  });

  await until('fenced', () => stateOf(late.id));
  late.resume();
  await until('active', () => stateOf(late.id));
  await until(true, async () => {
    const init = { method: 'POST', body: JSON.stringify({ id: late.id }) };
    const headers = {
      Authorization: `Bearer ${stage.servers.token}`,
      'Content-Type': 'application/json',
    };

    await fetch(`${stage.servers.url}/v1/quorum/transfer`, { ...init, headers });
    return (await ask<Quorum>('/v1/quorum')).leader === late.id;
  });
  const { page } = await visit(stage.browser, `${late.dashboard}/#overview`);

  await signIn(page, 'viewer');
  const time = page.locator('.events li', { hasText: /\bold\b.* created/ }).locator('time');

  expect(Date.parse((await time.getAttribute('datetime'))!)).toBe(at);
});

test('cancelling a removal leaves an earlier drain in place', async () => {
  await until('active', () => stateOf('kvs-2'));
  const { page } = await stage.open('admin', 'storage?server=kvs-2');

  await until(true, isIdle);
  await setMoveRate(100);
  await button(page, 'Drain').click();
  await button(page, 'Return to service').waitFor();
  await until(true, isIdle);
  await ask('/v1/nodes/kvs-2', 'DELETE');
  await page.locator('.job', { hasText: 'Being removed' }).getByRole('button').click();
  await until(true, isIdle);
  await button(page, 'Remove').waitFor();
  expect(await stateOf('kvs-2')).toBe('draining');
  await button(page, 'Return to service').click();
  await until('active', () => stateOf('kvs-2'));
  await setMoveRate(null);
});

test('the dashboard of a removed server says so, and the removal is one event', async () => {
  const { page } = await visit(stage.browser, `${stage.servers.all[1]!.dashboard}/#overview`);

  await signIn(page, 'viewer');
  await ask('/v1/nodes/kvs-2', 'DELETE');
  await until(true, isIdle);
  await ask('/v1/quorum/members/kvs-2', 'DELETE');
  await see(page, 'kvs-2 is not part of the cluster');
  await see(page, /use the dashboard of (standalone-1 or kvs-3|kvs-3 or standalone-1)/);
  expect(await page.locator('body').innerText()).not.toMatch(/down|no leader/);

  await ask('/v1/tables', 'POST', { name: 'later', partitions: 1 });
  const other = (await stage.open('viewer', 'overview')).page;

  await other.locator('.events li', { hasText: /later.* created/ }).waitFor();
  expect((await events()).filter((e) => e.text === 'was removed').length).toBe(1);
});
