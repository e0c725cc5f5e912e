/* SPDX-License-Identifier: MIT
 *
 * Looking back: charts of what servers keep, with a range that a link carries. */
import type { Page } from 'playwright-core';
import { expect, test } from 'vitest';
import { startKvsd, until } from './harness.ts';
import { Stage } from './stage.ts';

const HOUR = 3_600_000;

const stage = new Stage(() => startKvsd('standalone-1', 'standalone.yaml'));
const told = (page: Page, chart: string) =>
  page.locator('.chart', { hasText: chart }).locator('output').first().textContent();

test('requests show in the charts, of the server as of the cluster', async () => {
  const { page, errors } = await stage.open('operator', 'overview?span=15m');
  const chart = 'Requests per second';

  await stage.ask('/v1/tables', 'POST', { name: 'orders' });
  const load = setInterval(() => void fetch(`${stage.servers.url}/v1/tables/orders/items/a`), 50);

  await until(true, async () => parseFloat((await told(page, chart))!) > 0);
  await page.goto(stage.address('storage?server=standalone-1&span=15m'));
  await until(true, async () => parseFloat((await told(page, chart))!) > 0);
  expect(await told(page, 'Disk space')).toMatch(/^[\d.]+ [KMGT]iB$/);
  expect(await told(page, 'Connections')).toMatch(/^[1-9]/);
  await page.goto(stage.address('requests'));
  await page.getByRole('row', { name: /^orders\/a \d+ %/ }).waitFor();
  clearInterval(load);
  expect(errors).toEqual([]);
});

/* As servers tell it: up all the time but for ten minutes, half an hour ago. */
async function withOutage(page: Page): Promise<URL[]> {
  const asked: URL[] = [];

  await page.route('**/v1/nodes/*/history?*', (route) => {
    const url = new URL(route.request().url());
    const [from, to] = ['from', 'to'].map((n) => Number(url.searchParams.get(n)));
    const step = parseInt(url.searchParams.get('step')!, 10) * 1000;
    const gap = Date.now() - HOUR / 2;
    const up = Array.from({ length: Math.ceil((to! - from!) / step) }, (_, i) =>
      Math.abs(from! + i * step - gap) < 300_000 ? null : 1e6,
    );

    if (!url.search.includes('kvs_table_')) {
      asked.push(url); // not that of the map, which is always for now
    }
    return route.fulfill({
      json: { from, step, figures: { process_resident_memory_bytes: up } },
    });
  });
  return asked;
}

test('an outage is seen when it is over, and leads to its time', async () => {
  const { page } = await stage.open('viewer', 'plugins');
  const asked = await withOutage(page);
  const event = page.locator('.past li', { hasText: 'was down for 10 min' });

  await page.goto(stage.address('overview'));
  await event.getByRole('link').click();
  await page.getByRole('link', { name: 'Now' }).waitFor();
  expect(page.url()).toMatch(/until=\d+/);

  const link = page.url();

  await page.getByRole('link', { name: 'Earlier' }).click();
  await until(
    true,
    async () => Number(asked.at(-1)!.searchParams.get('to')) < Date.now() - HOUR / 4,
  );
  await page.getByText('30 days').click();
  await until('7200s', async () => asked.at(-1)!.searchParams.get('step'));
  await page.goto('about:blank');
  await page.goto(link);
  await page.getByRole('link', { name: 'Now' }).click();
  await page.getByRole('link', { name: 'Now' }).waitFor({ state: 'detached' });
});
