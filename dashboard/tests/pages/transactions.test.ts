/* SPDX-License-Identifier: MIT
 *
 * Charts, samples and the verdict know transactions. The tests follow each other. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { afterEach, beforeAll, expect, test } from 'vitest';
import type { Partitions } from '../../src/api/partitions.ts';
import type { Cluster } from '../../src/api/types.ts';
import { BIN, startCluster, until } from './harness.ts';
import { see, Stage } from './stage.ts';

const stage = new Stage(() => startCluster(1, 3));
const HELD = ['carts', 'gifts', 'mails', 'pays', 'stock'];
const LONG = 'x'.repeat(64);
const HOME = 0; // these are indexes of storage servers
const OTHER = 1;
const SLOW = 2;

let client: ReturnType<typeof setInterval> | undefined;

const send = (server: number, path: string, method = 'GET', body?: object) =>
  fetch(stage.servers.storage[server]!.url + path, {
    method,
    headers: { 'Content-Type': 'application/json' },
    body: body && JSON.stringify(body),
  }).then(
    (answer) => answer.text(),
    () => '',
  );
const put = (table: string, key = 'k') => ({ table, op: 'put', key, json: 1 });
const commit = (operations: object[], server = OTHER) =>
  send(server, '/v1/transactions', 'POST', operations);
const chart = (page: Page, hasText: RegExp) => page.locator('.chart', { hasText }).waitFor();

async function create(name: string, server: number): Promise<void> {
  const { id } = stage.servers.storage[server]!;
  const replicas = async () =>
    (await stage.ask<Partitions>(`/v1/tables/${name}/partitions`)).partitions[0]!.replicas.join();

  await stage.ask('/v1/tables', 'POST', { name, partitions: 1, replication_factor: 1 });
  if ((await replicas()) !== id) {
    await stage.ask(`/v1/tables/${name}/partitions/0/reassign`, 'POST', { replicas: [id] });
    await until(id, replicas);
  }
}

beforeAll(async () => {
  await until(3, async () => (await stage.ask<Cluster>('/v1/cluster')).nodes.active);
  await stage.ask('/v1/configuration', 'PATCH', { session_timeout: '10s' }); // outlasts a pause
  await create('home', HOME);
  await create('slow', SLOW);
  for (const name of [...HELD, 'apart']) {
    await create(name, OTHER);
  }
  await until(true, async () => !(await commit([put('home'), put('slow')])).includes('"code"'));
});
afterEach(() => clearInterval(client));

test('transactions have a latency, in the cluster and in each of their tables', async () => {
  client = setInterval(() => void commit(['home', 'carts', 'gifts'].map((t) => put(t))), 200);
  const { page, errors } = await stage.open('viewer', 'overview');

  await chart(page, /^p99 latency.*writes [^a-z]+ m?s/);
  for (const table of ['home', 'carts', 'gifts']) {
    await page.goto(stage.address(`tables?table=${table}`));
    await page.getByRole('heading', { name: table }).waitFor();
    await chart(page, /^p99 latency.*writes [^a-z]+ m?s/);
  }
  expect(errors).toEqual([]);
});

test('a key of transactions is hot, and long keys with one beginning are told apart', async () => {
  const { page } = await stage.open('operator', 'requests');
  const hot = page.locator('table', { hasText: 'Hottest keys' });
  const get = (key: string) => ({ table: 'apart', op: 'get', key });

  for (let round = 0; round < 100; round++) {
    const others = Array.from({ length: 200 }, (_, i) => get(`${LONG}${round}-${i}`));
    const same = Array.from({ length: 50 }, () => [get('counter'), get(`${LONG}hot`)]).flat();

    await commit([put('apart', 'counter'), ...others, ...same]);
  }
  await page.reload();
  await hot.getByRole('link', { name: 'apart/counter' }).waitFor();
  const long = hot.locator('tr', { hasText: LONG });

  /* A sixth of the operations are for one long key, and two thirds for others like it. */
  expect(await long.allInnerTexts()).toEqual([expect.stringMatching(/x…\s+([1-3]\d|\d\.\d) %$/)]);
});

test('the tables that a lost one holds are named, with the partition that they wait for', async () => {
  const [home, , slow] = stage.servers.storage;
  const intents = async () =>
    Number(/^kvs_transactions_intents (\d+)/m.exec(await send(OTHER, '/metrics'))![1]);

  await until(0, intents);
  slow!.pause();
  void commit(
    ['home', ...HELD, 'slow'].map((table) => put(table)),
    HOME,
  );
  await until(HELD.length, intents);
  await home!.crash();
  slow!.resume();
  const { page, errors } = await stage.open('viewer', 'overview');
  const reason = page.locator('.reasons li', { hasText: 'waits for home/0, which has no leader' });

  await reason.filter({ hasText: /carts, gifts, mails, pays(, slow)? and stock have/ }).waitFor();
  expect(await reason.locator('code').innerText()).toBe('kvsctl tables delete home --force');
  await see(
    page,
    /hold items of carts, gifts, mails and .* The other (table, apart,|2 tables) work/,
  );

  const words = ['--endpoint', stage.servers.url, 'cluster', 'status', '-o', 'table'];
  const said = String(spawnSync(join(BIN, 'kvsctl'), words, { env: {} }).stdout);

  for (const table of HELD) {
    expect(said.replaceAll(/\s+/g, ' ')).toMatch(new RegExp(`${table} has items [^.]* home/0`));
  }
  expect(errors).toEqual([]);
});

test('transactions that fail are errors, in the cluster and in each of their tables', async () => {
  client = setInterval(() => void commit(['home', 'apart', 'slow'].map((t) => put(t))), 500);
  const { page } = await stage.open('viewer', 'overview');

  await chart(page, /^Errors.*writes (0\.)?[1-9]/);
  for (const table of ['apart', 'slow']) {
    await page.goto(stage.address(`tables?table=${table}`));
    await page.getByRole('heading', { name: table }).waitFor();
    await chart(page, /^Errors.*failed (0\.)?[1-9]/);
  }
});
