/* SPDX-License-Identifier: MIT
 *
 * Bad hours: the first words of the overview say what is wrong, on a screen and on a phone, and afterwards
 * its list of outages does. With SCREENSHOTS=folder the pictures are kept. */
import type { Page } from 'playwright-core';
import { afterEach, beforeAll, expect, test } from 'vitest';
import type { ClusterMap, Node, Reason } from '../../src/api/types.ts';
import { startCluster, until, type Kvsd } from './harness.ts';
import { Stage } from './stage.ts';

const FOLDER = process.env['SCREENSHOTS'];

const stage = new Stage(() => startCluster(3, 3));
const carts = async () =>
  (await stage.ask<ClusterMap>('/v1/metadata')).partitions.find((p) => p.replicas.length === 2)!;

beforeAll(async () => {
  await until(3, async () => (await stage.ask<{ nodes: Node[] }>('/v1/nodes')).nodes.length);
  for (const table of [
    { name: 'orders', partitions: 12, replication_factor: 3, min_in_sync_replicas: 2 },
    { name: 'carts', partitions: 1, replication_factor: 2, min_in_sync_replicas: 1 },
  ]) {
    await stage.ask('/v1/tables', 'POST', table);
  }
});

const paused = new Set<Kvsd>();
const pause = (...servers: Kvsd[]) => servers.forEach((s) => (s.pause(), paused.add(s)));
const resume = (...servers: Kvsd[]) => servers.forEach((s) => (s.resume(), paused.delete(s)));

async function works(method: 'GET' | 'PUT'): Promise<boolean> {
  const { url } = storage().find((s) => !paused.has(s))!;

  return fetch(`${url}/v1/tables/orders/items/a`, {
    method,
    body: method === 'PUT' ? 'x' : undefined,
    signal: AbortSignal.timeout(5000),
  }).then(
    ({ status }) => status < 500,
    () => false,
  );
}

/* Writes, as long as one of them may find a full disk. */
async function write(): Promise<void> {
  const operations = Array.from({ length: 50 }, (_, i) => ({ op: 'put', key: `${i}`, value: 'x' }));

  await fetch(`${storage()[2]!.url}/v1/tables/orders/batch`, {
    method: 'POST',
    headers: { 'Content-Type': 'application/json' },
    body: JSON.stringify(operations),
    signal: AbortSignal.timeout(5000),
  }).catch(() => undefined);
}

/* The only replica in sync goes, and the other one returns: it may lack writes. */
async function loseLeader(): Promise<void> {
  const { leader, replicas } = await carts();
  const server = (id: string) => stage.servers.storage.find((s) => s.id === id)!;
  const follower = server(replicas.find((id) => id !== leader)!);

  pause(follower);
  await until(leader, async () => (await carts()).isr.join());
  pause(server(leader!));
  await until(null, async () => (await carts()).leader);
  resume(follower);
}

/* Only one server is left. carts needs no other. */
async function loseOthers(): Promise<void> {
  const { leader } = await carts();

  pause(...storage().filter(({ id }) => id !== leader));
}

const storage = () => stage.servers.storage;

function end(): void {
  resume(...storage(), ...stage.servers.metadata);
  storage().forEach((s) => s.disk('none'));
}

/* Name, beginning, what the page says, and the requests for items of orders that succeed. */
const OUTAGES: [string, () => void | Promise<void>, RegExp, RegExp, string][] = [
  [
    'server',
    () => pause(storage()[1]!),
    /^storage-2 is down$/,
    /^All reads and writes work\. If one more server fails, .*writes to table orders/,
    'GET PUT',
  ],
  [
    'two',
    loseOthers,
    /^storage-\d and storage-\d are down$/,
    /^Writes fail in table orders \(1 of 2\)\. All reads work\. If one more server fails, .* stop\.$/,
    'GET',
  ],
  [
    'table',
    loseLeader,
    /^storage-\d is down$/,
    /^Reads and writes fail in table carts .* The other table, orders, works/,
    'GET PUT',
  ],
  [
    'metadata',
    () => pause(...stage.servers.metadata.slice(1)),
    /^metadata-2 and metadata-3 are down$/,
    /^Writes still work, and so do reads of partitions with two replicas in sync\./,
    'GET PUT',
  ],
  /* It is told for another minute. */
  [
    'disk',
    () => storage()[0]!.disk('full'),
    /^storage-1 has a full disk$/,
    /reads and writes work/,
    'GET PUT',
  ],
];

afterEach(end);

async function picture(page: Page, name: string): Promise<void> {
  for (const width of FOLDER ? [1440, 390] : []) {
    await page.setViewportSize({ width, height: 860 });
    await page.locator('.charts canvas').first().waitFor();
    await page.screenshot({ path: `${FOLDER}/outage-${name}-${width}.png` });
  }
}

test.each(OUTAGES)('%s', async (name, begin, title, text, methods) => {
  const { page, errors } = await stage.open('operator', 'overview');
  const heading = page.locator('.verdict');

  await heading.getByText('The cluster is healthy').waitFor();
  await begin();
  const writing = setInterval(() => void write(), 1000);

  await heading.getByText(title).waitFor();
  await heading.getByText(text).waitFor();
  clearInterval(writing);
  await picture(page, name);
  await until(methods.includes('GET'), () => works('GET'));
  await until(methods.includes('PUT'), () => works('PUT'));
  expect(errors).toEqual([]);
});

test('afterwards it says who was down, from when to when, and what failed', async () => {
  const { page } = await stage.open('viewer', 'overview');
  const refuses = async () => {
    const { reasons } = await stage.ask<{ reasons: Reason[] }>('/v1/cluster');

    return reasons.some((r) => r.code === 'too_few_in_sync');
  };

  await page.getByText('The cluster is healthy').waitFor();
  await loseOthers();
  await until(true, refuses);
  end(); // at once: it is listed, however short it was
  await page
    .locator('.past li', {
      hasText: /storage-\d and storage-\d were down for .*Writes to 12 partitions of table orders/,
    })
    .first()
    .waitFor();
});

const MINUTE = 60_000;

/* What servers tell an hour after two outages. */
async function anHourLater(page: Page): Promise<void> {
  const began = Date.now() - 52 * MINUTE;
  const spell = (from: number, to: number, code: string, subject: string, rest = {}) => ({
    ...{ code, subject, ...rest },
    ...{ began_at: began + from * MINUTE, ended_at: began + to * MINUTE },
  });
  const orders = { partitions: 12, table_count: 1, tables: ['orders'] };
  const outages = [
    ...[2, 3].map((i) => spell(0, 4, 'lost', `storage-${i}`)),
    spell(0, 4, 'too_few_in_sync', 'cluster', orders),
    spell(25, 32, 'disk_full', 'storage-1', { partitions: 0 }),
  ];

  const event = (id: number, subject: string) => ({
    ...{ id, subject, at: began - id * MINUTE, severity: 'info', text: 'was created' },
  });

  await page.route('**/v1/outages', (route) => route.fulfill({ json: { outages } }));
  await page.route('**/v1/events', (route) =>
    route.fulfill({ json: { events: [event(2, 'orders'), event(1, 'carts')] } }),
  );
  await page.route('**/v1/nodes/*/history?*', (route) => {
    const url = new URL(route.request().url());
    const [from, to] = ['from', 'to'].map((n) => Number(url.searchParams.get(n)));
    const step = parseInt(url.searchParams.get('step')!, 10) * 1000;
    const down = /storage-[23]/.test(url.pathname);
    /* share: of the server that is left, compared with before. */
    const line = (value: number, share = 1) =>
      Array.from({ length: Math.ceil((to! - from!) / step) }, (_, i) => {
        const at = from! + i * step - began;
        const usual = value * (1 + 0.1 * Math.sin(i * i));

        return at < 0 || at > 4 * MINUTE ? usual : down ? null : usual * share;
      });

    return route.fulfill({
      json: {
        ...{ from, step },
        figures: {
          process_resident_memory_bytes: line(1e7),
          ...(url.pathname.includes('storage') && {
            'kvs_request_seconds{method="items.get"}:rate': line(900, 3),
            'kvs_request_seconds{method="items.put"}:rate': line(200, 0),
            'kvs_request_seconds{method="items.get"}:p99': line(0.0004),
            'kvs_request_seconds{method="items.put"}:p99': line(0.004),
            'kvs_request_failed_seconds{method="items.put"}:rate': line(600).map((v, i) =>
              line(1, 0)[i] === 0 ? v : null,
            ),
            kvs_storage_memory_bytes: line(6e6),
            kvs_storage_memory_limit_bytes: line(16e6),
            kvs_storage_lag_records: line(2),
          }),
        },
      },
    });
  });
}

test('an hour later the outages are the first thing below the verdict', async () => {
  const { page, errors } = await stage.open('operator', 'plugins');

  await anHourLater(page);
  await page.goto(stage.address('overview'));
  await page.getByText('storage-2 and storage-3 were down for 4 min').waitFor();
  await page.getByText('Writes to 12 partitions of table orders failed for 4 min.').waitFor();
  await page.getByText('storage-1 had a full disk for 7 min').waitFor();
  await page.locator('.chart b:text-is("Errors")').waitFor();
  await picture(page, 'later');
  expect(errors).toEqual([]);
});
