/* SPDX-License-Identifier: MIT
 *
 * Batches, live lists, backups and restores, through the balancer of tests/production, which runs this
 * file. Each test kills the leader of its table while the page needs it. */
import type { Page } from 'playwright-core';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { Partitions } from '../../src/api/partitions.ts';
import type { Cluster } from '../../src/api/types.ts';
import { GIVEN } from '../pages/harness.ts';
import { backUp, button, holdBack, see, Stage } from '../pages/stage.ts';
import { eventually, serverOf, systemctl } from './machines.ts';

const ITEMS = 6000; // more than one batch of a restore

const stage = new Stage(async () => GIVEN!);
const ask = stage.ask.bind(stage);
const countOf = async (table: string) =>
  (await ask<{ count: number }>(`/v1/tables/${table}/items?count=true`)).count;

let killed: string | undefined;

/* Every server leads a partition of it. */
async function create(name: string): Promise<void> {
  await ask('/v1/tables', 'POST', { name, partitions: 10 });
  for (let from = 0; from < ITEMS; from += 2000) {
    const puts = Array.from({ length: 2000 }, (_, i) => ({
      op: 'put',
      key: `k${from + i}`,
      json: { n: from + i },
    }));

    await ask(`/v1/tables/${name}/batch`, 'POST', puts);
  }
}

/* The session is on one server, so that one is spared. */
async function killLeader(page: Page, table: string): Promise<void> {
  const own = await serverOf(page, stage.servers.dashboard);
  const { partitions } = await ask<Partitions>(`/v1/tables/${table}/partitions`);

  killed = partitions.find((p) => p.leader !== own)!.leader!;
  systemctl('kill --signal=KILL', killed);
}

/* The first request for this address leaves the browser just after the leader has died. */
async function killAt(page: Page, url: RegExp, table: string): Promise<() => Promise<void>> {
  const held = await holdBack(page, url);

  return async () => {
    await held.arrived;
    await killLeader(page, table);
    held.release();
  };
}

beforeEach(() => eventually('healthy', async () => (await ask<Cluster>('/v1/cluster')).status));
afterEach(() => {
  if (killed) {
    systemctl('start', killed);
  }
  killed = undefined;
});

test.each([
  ['plain', false],
  ['atomic', true],
])('a batch that is %s takes effect once', async (table, isAtomic) => {
  await create(table);
  const { page, errors } = await stage.open('writer', `items?table=${table}`);
  const kill = await killAt(page, /\/batch\?/, table);
  const keys = Array.from({ length: 100 }, (_, i) => `sum${i}`);
  const where = encodeURIComponent('@ == 5');

  await button(page, 'Run a batch').click();
  await page
    .getByLabel(/^Operations/)
    .fill(keys.map((key) => JSON.stringify({ op: 'add', key, by: 5 })).join('\n'));
  await page.getByLabel('All or nothing').setChecked(isAtomic);
  await button(page, 'Run').click();
  await kill();
  await see(page, '100 operations, all succeeded.');
  await page.goto(stage.address(`items?table=${table}&prefix=sum&where=${where}&count=1`));
  await see(page, '100 matching items.');
  expect(errors).toEqual([]);
});

test('a live list misses no change', async () => {
  await create('watched');
  const where = encodeURIComponent('@.n < 3');
  const { page, errors } = await stage.open('viewer', `items?table=watched&where=${where}`);
  const puts = Array.from({ length: 40 }, (_, i) => ({
    op: 'put',
    key: `new${i}`,
    json: { n: 0 },
  }));

  await see(page, /^3 found/);
  await page.waitForRequest(/\/live\?.*after=(?!start)/);
  await killLeader(page, 'watched');
  await eventually(true, async () => {
    const results = await ask<{ status: number }[]>('/v1/tables/watched/batch', 'POST', puts);

    return results.every(({ status }) => status < 300);
  });
  await see(page, /^43 found/);
  expect(await page.locator('[data-row]').count()).toBe(43);
  expect(errors).toEqual([]);
});

test.each([
  ['backup', /\/backup\?.*cursor=/],
  ['restore', /\/batch\?restore=/],
])('a table comes back whole after a failover during its %s', async (table, url) => {
  await create(table);
  const { page, errors } = await stage.open('operator', `tables?table=${table}`);
  const kill = (await killAt(page, url, table))();
  const file = await backUp(page);

  await page.getByRole('link', { name: 'Restore', exact: true }).click();
  await page.getByLabel('Backup of a table').setInputFiles(file);
  await page.getByLabel('Name of the table').fill(`${table}-copy`);
  await button(page, 'Restore').click();
  const restored = page.getByRole('heading', { name: `${table}-copy` });

  /* While a server is down, the cluster may warn that the copy has fewer zones. */
  await restored.or(button(page, 'Restore anyway')).or(page.locator('.work')).first().waitFor();
  if (await button(page, 'Restore anyway').isVisible()) {
    await button(page, 'Restore anyway').click();
  }
  await kill;
  await restored.waitFor();
  await eventually(ITEMS, () => countOf(`${table}-copy`));
  expect(errors).toEqual([]);
});
