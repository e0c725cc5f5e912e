/* SPDX-License-Identifier: MIT
 *
 * The cluster that the manual builds, whose dashboards have no settings: healthy, while a replica
 * moves, with a server down, and without a quorum. The tests follow each other. */
import { execFileSync } from 'node:child_process';
import type { Page } from 'playwright-core';
import { beforeAll, expect, test } from 'vitest';
import type { Cluster, ClusterMap, Job, Quorum } from '../../src/api/types.ts';
import { closePages, startJoined, until } from './harness.ts';
import { PICTURES } from './look.ts';
import { Stage } from './stage.ts';

const IDS = ['standalone-1', 'kvs-2', 'kvs-3', 'kvs-4'];
const stage = new Stage(() => startJoined(IDS));
const ask = stage.ask.bind(stage);
const tile = (page: Page, id: string) => page.locator(`[data-tile=${id}]`);
const heading = (page: Page, name: string) => page.getByRole('heading', { name }).waitFor();
const kill = (id: string) => stage.servers.all.find((s) => s.id === id)!.kill();
const voters = async () =>
  (await ask<Quorum>('/v1/quorum')).members.flatMap((m) => (m.role === 'voter' ? [m.id] : []));

async function picture(page: Page, name: string): Promise<void> {
  if (PICTURES) {
    await page.screenshot({ path: `${PICTURES}/joined-${name}.png` });
  }
}

beforeAll(async () => {
  await until(4, async () => (await ask<Cluster>('/v1/cluster')).nodes.active);
  await until(3, async () => (await voters()).length);
  await ask('/v1/tables', 'POST', { name: 'orders', partitions: 4, replication_factor: 3 });
  const { page } = await stage.open('admin', 'plugins');

  await stage.run(page, 'mockdata', { kind: 'orders', table: 'orders', count: 4000, seed: 1 });
  await closePages(stage.browser);
});

test('a dashboard sees all servers, with the role of its user', async () => {
  const { page, errors } = await stage.open('viewer', 'plugins');
  const status = async (what: string) =>
    (await page.request.get(`${stage.servers.dashboard}/v1/nodes/kvs-2/${what}`)).status();

  await page.getByText(/plugins on 4 servers/).waitFor();
  expect(await page.locator('main').innerText()).not.toContain('no response');
  expect([await status('history?from=0&to=1'), await status('requests')]).toEqual([200, 403]);
  expect(await status('encryption')).toBe(200);
  await page.goto(stage.address('overview'));
  await page.getByText("A full bar is the server's memory limit.").waitFor();
  for (const id of IDS) {
    const part = tile(page, id).locator('[data-colour="0"]:not([style="width: 0%;"])');

    await part.waitFor({ state: 'attached' });
    expect(await part.evaluate((i) => parseFloat(i.style.width))).toBeLessThan(10);
  }
  await picture(page, 'healthy');
  expect(errors).toEqual([]);
});

test('the command for an item works as printed, also for the key ..', async () => {
  await ask('/v1/tables/orders/batch', 'POST', [{ op: 'put', key: '..', value: 'dots' }]);
  const { page } = await stage.open('viewer', 'items?table=orders&key=..');
  const command = await page.locator('pre', { hasText: /curl.*http:\/\/.*real_key/s }).innerText();
  const env = { PATH: process.env['PATH'], KVS_TOKEN: stage.servers.token };

  expect(execFileSync('sh', ['-c', command], { env, stdio: 'pipe' }).toString()).toBe('dots');
});

test('a planned move is no warning, and its event names the table', async () => {
  const { page } = await stage.open('viewer', 'overview');
  const { partitions } = await ask<ClusterMap>('/v1/metadata');
  const event = (text: string) => page.locator('.events li', { hasText: text }).waitFor();
  const move = ({ partition, replicas }: (typeof partitions)[0]) =>
    ask<Job>(`/v1/tables/orders/partitions/${partition}/reassign`, 'POST', {
      replicas: [...replicas.slice(0, 2), IDS.find((id) => !replicas.includes(id))],
    });

  await move(partitions[0]!);
  await event('Table orders had a partition moved');
  await ask('/v1/configuration', 'PATCH', { replica_move_bytes_per_second: 100 }); // it lasts
  const { id } = await move(partitions[1]!);

  await page.getByText('4 partitions, 1 being moved.').waitFor();
  await page.getByText('Replicas: 1 arriving').waitFor();
  await until(0, () => page.locator('.icon.warn').count());
  await ask(`/v1/jobs/${id}/cancel`, 'POST');
  await event('Table orders did not have its partition moved: the job was cancelled');
});

test('a server that is down is named once, with the service that it runs', async () => {
  const { page } = await stage.open('viewer', 'overview');
  const id = (await voters()).findLast((one) => one !== IDS[0])!;

  await kill(id);
  await heading(page, `${id} is down`);
  await page.getByText('sudo systemctl restart kvs@join').waitFor();
  await page.getByText('If one more voter fails, there can be no failover.').waitFor();
  await picture(page, 'down');
  expect(await page.locator('.reasons li', { hasText: 'went down' }).count()).toBe(1);
});

test('without a quorum it names what fails, and blames no running server', async () => {
  const { page, errors } = await stage.open('admin', 'overview');
  const dead = (await voters()).filter((id) => id !== IDS[0]).sort();

  await Promise.all(dead.map(kill));
  await heading(page, `${dead.join(' and ')} are down`);
  await page.getByText(/writes fail in table orders.* No server takes over/i).waitFor();
  for (const id of IDS) {
    await tile(page, id)
      .getByText(dead.includes(id) ? /^Down/ : 'memory unknown')
      .waitFor();
  }
  await picture(page, 'no-quorum');
  expect(await page.locator('.map').innerText()).not.toMatch(/\b0 B/);
  await page.goto(stage.address('storage'));
  await page.getByText('4 servers. 2 are down.').waitFor();
  await picture(page, 'no-quorum-storage');
  await page.goto(stage.address('partitions'));
  await page.getByText(/^4 partitions.*(no leader|refuses? writes)/).waitFor();
  await picture(page, 'no-quorum-partitions');
  expect(errors).toEqual([]);
});
