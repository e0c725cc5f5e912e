/* SPDX-License-Identifier: MIT
 *
 * Every page of a cluster that works and has lost a server, light and dark, wide, narrow and on a phone:
 * usable by everybody, nothing sticks out. With SCREENSHOTS=folder the pictures are kept, for the README
 * files: the server is back in them. */
import { beforeAll } from 'vitest';
import { closePages, startCluster } from './harness.ts';
import { PICTURES, testLooks } from './look.ts';
import { Stage } from './stage.ts';

/* Addresses, and what is there once the page has all its answers. */
const PAGES: [string, string][] = [
  ['overview', '.reasons li >> nth=0'],
  ['metadata', 'td:has-text("Leader")'],
  ['storage?server=storage-2', '.plot canvas >> nth=0'],
  ['tables', '.table-row .num:text-matches("^[0-9,]+$") >> nth=5'],
  ['tables?table=orders', '.plot canvas >> nth=3'],
  ['tables?new=table', 'form'],
  ['partitions', '.part .fill >> nth=0'],
  ['jobs', 'h2'],
  ['archive', '.command'],
  ['encryption', '.command'],
  ['requests', 'td[data-l="Took"] >> nth=0'],
  ['items?table=users&key=user%3A0000001', '.tree'],
  ['mockdata', 'td:has-text("Done") >> nth=0'],
  ['load?run=3&with=2', '.dots i >> nth=0'],
  ['configuration', 'td code:has-text("transport.rest.listen")'],
  ['plugins', 'td:has-text("raft")'],
  ['users', 'td:has-text("viewer") >> nth=0'],
];
const stage = new Stage(() => startCluster(3, 4));

beforeAll(async () => {
  const { page } = await stage.open('admin', 'overview');
  const load = { table: 'orders', read_percent: 80, keys: 10_000 };

  for (const kind of ['users', 'orders', 'products']) {
    await stage.run(page, 'mockdata', { kind, table: kind, count: 3000, seed: 1 });
  }
  const lost = stage.servers.storage[3]!;
  const run = (clients: number, duration: string) =>
    stage.run(page, 'loadtests', { ...load, clients, duration });

  const first = run(16, PICTURES ? '45s' : '2s');

  if (PICTURES) {
    await new Promise((done) => setTimeout(done, 10_000));
    lost.pause();
    await page.getByRole('heading', { name: 'storage-4 is down' }).waitFor();
    await new Promise((done) => setTimeout(done, 15_000));
    lost.resume();
  }
  await first;
  for (const clients of [16, 32]) {
    await run(clients, PICTURES ? '30s' : '2s');
  }
  await stage.run(page, 'loadtests', { ...load, duration: '1h', rate: 500 }, 'running');
  if (!PICTURES) {
    await lost.kill();
  }
  await page.getByText('storage-4').first().waitFor();
  await closePages(stage.browser);
});

testLooks('every page', stage, PAGES);
