/* SPDX-License-Identifier: MIT
 *
 * Takes the picture for the README: a healthy cluster in three zones under a steady load. It shows
 * latencies, so take it on a quiet machine: README_PICTURE=1 packaging/dev pages picture */
import { describe, test } from 'vitest';
import type { Cluster } from '../../src/api/types.ts';
import { startCluster, until } from './harness.ts';
import { Stage } from './stage.ts';

const LOAD_SECONDS = 100;

describe.runIf(process.env['README_PICTURE'])('the README', () => {
  const stage = new Stage(() =>
    startCluster(
      3,
      6,
      ['plugins.service.storage.memory_limit=32MiB'],
      ['zone-a', 'zone-b', 'zone-c'],
    ),
  );

  test('gets its picture', async () => {
    const { page } = await stage.open('admin', 'plugins', {
      viewport: { width: 1440, height: 770 },
    });
    const load = { table: 'orders', read_percent: 80, keys: 2000, clients: 8, rate: 1000 };

    await until(6, async () => (await stage.ask<Cluster>('/v1/cluster')).nodes.active);
    for (const [kind, count] of Object.entries({ users: 16_000, orders: 24_000, products: 8000 })) {
      await stage.run(page, 'mockdata', { kind, table: kind, count, seed: 1 });
    }
    await stage.run(page, 'loadtests', { ...load, duration: '1h' }, 'running');
    await page.waitForTimeout(LOAD_SECONDS * 1000);
    await page.goto(stage.address('overview?span=15m'));
    await page.locator('.legend a').first().waitFor();
    await page.locator('.plot canvas').first().waitFor();
    await page.mouse.move(0, 0);
    await page.screenshot({ path: 'pictures/overview.png' });
  });
});
