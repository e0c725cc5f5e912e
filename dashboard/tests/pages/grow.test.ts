/* SPDX-License-Identifier: MIT
 *
 * An operator changes the number of replicas and balances the servers: the page shows the job, and
 * the cluster does it. */
import type { Page } from 'playwright-core';
import { beforeAll, expect, test } from 'vitest';
import type { ClusterMap, Job, Node, Table } from '../../src/api/types.ts';
import { startCluster, until } from './harness.ts';
import { PICTURES } from './look.ts';
import { button, Stage } from './stage.ts';

const TABLE = 'orders-of-the-northern-region';
const PARTITIONS = 12;

const stage = new Stage(() => startCluster(1, 3));
const ask = stage.ask.bind(stage);

const partitions = async () => (await ask<ClusterMap>('/v1/metadata')).partitions;
const isIdle = async () =>
  (await ask<{ jobs: Job[] }>('/v1/jobs')).jobs.every((j) => j.state !== 'running');

beforeAll(async () => {
  await until(3, async () => (await ask<{ nodes: Node[] }>('/v1/nodes')).nodes.length);
  await ask('/v1/tables', 'POST', { name: TABLE, partitions: PARTITIONS, replication_factor: 1 });
});

async function picture(page: Page, name: string): Promise<void> {
  if (PICTURES) {
    await page.screenshot({ path: `${PICTURES}/grow-${name}.png` });
  }
}

async function setReplicas(page: Page, count: number): Promise<void> {
  await button(page, 'Change').click();
  await page.getByLabel('Replicas', { exact: true }).fill(String(count));
  await button(page, 'Save').click();
}

test('a table gets more replicas, and fewer again', async () => {
  const { page, errors } = await stage.open('operator', `tables?table=${TABLE}`);

  for (const [count, needed] of [
    [3, 2],
    [1, 1],
  ] as const) {
    await setReplicas(page, count);
    await page.getByText(`${count}, at least ${needed} in sync to write`).waitFor();
    await picture(page, `replicas-${count}`);
    await until(true, isIdle);
    expect((await partitions()).map((p) => p.isr.length)).toEqual(Array(PARTITIONS).fill(count));
  }
  expect(errors).toEqual([]);
});

test('more replicas than servers are refused beside the button', async () => {
  const { page } = await stage.open('operator', `tables?table=${TABLE}`);

  await setReplicas(page, 4);
  await page
    .getByRole('alert')
    .getByText(/not_enough_nodes/)
    .waitFor();
  await picture(page, 'refused');
  expect((await ask<Table>(`/v1/tables/${TABLE}`)).replication_factor).toBe(1);
});

test('servers that are balanced have equally many replicas', async () => {
  for (let i = 0; i < PARTITIONS; i++) {
    if ((await partitions())[i]!.replicas[0] !== 'storage-1') {
      await ask(`/v1/tables/${TABLE}/partitions/${i}/reassign`, 'POST', {
        replicas: ['storage-1'],
      });
    }
  }
  await until(true, isIdle);
  const { page, errors } = await stage.open('operator', 'storage');

  await page.getByRole('link', { name: 'Plan a balance' }).click();
  await page.getByText(/Balancing changes 8 partitions and copies 8 replicas/).waitFor();
  await page.locator('[data-tile=storage-1]', { hasText: /12 replicas.*−8 replicas/ }).waitFor();
  await page.getByRole('group', { name: 'r2' }).getByText('+4 replicas').waitFor();
  await picture(page, 'plan');
  expect(await isIdle()).toBe(true);
  await button(page, 'Start balancing').click();
  await page.locator('[data-tile=storage-1]', { hasText: '4 leaders, 4 replicas' }).waitFor();
  await page.goto(stage.address('jobs'));
  await page.getByRole('row', { name: /Balance the servers.*8 of 8 partitions moved/ }).waitFor();
  await picture(page, 'balanced');
  await until(true, isIdle);
  const holders = (await partitions()).flatMap((p) => p.replicas);

  expect([1, 2, 3].map((n) => holders.filter((id) => id === `storage-${n}`).length)).toEqual([
    4, 4, 4,
  ]);
  expect(errors).toEqual([]);
});

test('on a phone, partitions of a table with a long name can be told apart', async () => {
  const { page } = await stage.open('viewer', 'partitions', {
    viewport: { width: 390, height: 860 },
  });
  const name = page.getByTitle(`${TABLE}/11`);

  await name.waitFor();
  await picture(page, 'phone');
  expect(await name.evaluate((e) => e.scrollWidth - e.clientWidth)).toBeLessThanOrEqual(0);
});

test('a split shows its plan, then its progress; it can be cancelled, and started again', async () => {
  const { page, errors } = await stage.open('operator', `tables?table=${TABLE}`);
  const job = page.locator('.activity li', { hasText: `Split ${TABLE} into 24 partitions` });
  const table = () => ask<Table>(`/v1/tables/${TABLE}`);
  const slow = stage.servers.storage[2]!;

  await button(page, 'Split').click();
  await button(page, 'Show the plan').click();
  await page.locator('[data-tile=storage-3]', { hasText: /\+\d+ replicas/ }).waitFor();
  await picture(page, 'split-plan');
  expect((await table()).split).toBeUndefined();
  const plan = page.url();

  slow.pause(); // so that the split lasts
  await button(page, 'Start the split').click();
  await job.getByText(/% copied/).waitFor();
  await picture(page, 'splitting');
  await button(page, 'Cancel').click();
  await job.waitFor({ state: 'detached' });
  slow.resume();
  await until(true, async () => {
    const { state, heard_ms_ago } = await ask<Node>('/v1/nodes/storage-3');

    return state === 'active' && (heard_ms_ago ?? Infinity) < 500;
  });
  expect((await table()).partitions).toBe(PARTITIONS);

  await page.goto(plan);
  await button(page, 'Start the split').click();
  await until(24, async () => (await table()).partitions);
  await page.goto(plan.replace('partitions=24', 'partitions=25'));
  await page
    .getByRole('alert')
    .getByText(/try 48/)
    .waitFor();
  expect(errors).toEqual([]);
});
