/* SPDX-License-Identifier: MIT
 *
 * Takes two pictures for the README: a healthy cluster in three zones under a steady load, and a
 * comparison of two load tests. They show latencies, so take them on a quiet machine:
 * README_PICTURE=1 packaging/dev pages picture */
import { describe, test } from 'vitest';
import type { Cluster } from '../../src/api/types.ts';
import { startCluster, until } from './harness.ts';
import { Stage } from './stage.ts';

const LOAD_SECONDS = 50;

describe.runIf(process.env['README_PICTURE'])('the README', () => {
  const stage = new Stage(() =>
    startCluster(
      3,
      6,
      ['plugins.service.storage.memory_limit=32MiB'],
      ['zone-a', 'zone-b', 'zone-c'],
    ),
  );

  test('gets its pictures', async () => {
    const { page } = await stage.open('admin', 'plugins', {
      viewport: { width: 1440, height: 770 },
    });
    const load = { table: 'orders', read_percent: 80, keys: 2000, clients: 8, rate: 1000 };

    await until(6, async () => (await stage.ask<Cluster>('/v1/cluster')).nodes.active);
    for (const [kind, count] of Object.entries({ users: 16_000, orders: 24_000, products: 8000 })) {
      await stage.run(page, 'mockdata', { kind, table: kind, count, seed: 1 });
    }
    for (const clients of [4, 8]) {
      await stage.run(page, 'loadtests', { ...load, clients, duration: `${LOAD_SECONDS}s` });
    }
    await stage.run(page, 'loadtests', { ...load, duration: '1h' }, 'running');
    await page.goto(stage.address('load?run=2&with=1'));
    await page.locator('.dots i').first().waitFor();
    await page.mouse.move(0, 0);
    await page.screenshot({ path: 'pictures/load.png' });
    await page.goto(stage.address('overview?span=15m'));
    await page.locator('.legend a').first().waitFor();
    await page.locator('.plot canvas').first().waitFor();
    await page.mouse.move(0, 0);
    await page.screenshot({ path: 'pictures/overview.png' });
  });
});
