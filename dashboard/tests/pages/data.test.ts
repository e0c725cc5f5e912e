/* SPDX-License-Identifier: MIT
 *
 * The pages for data lose nobody's change, and say what is true. Each test runs twice: in a quiet
 * cluster, and with the leader of its table killed while the decisive request waits for it. */
import { execSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import type { Locator, Page } from 'playwright-core';
import { afterEach, describe, expect, test } from 'vitest';
import type { Partitions } from '../../src/api/partitions.ts';
import type { Cluster, Item, Table } from '../../src/api/types.ts';
import { startCluster, until, type Kvsd } from './harness.ts';
import { button, Stage } from './stage.ts';

const stage = new Stage(() =>
  startCluster(1, 3, [
    'plugins.service.storage.memory_limit=512MiB',
    'plugins.procedure.redis={}',
    'plugins.command.search={}',
    'plugins.transport.resp.listen=127.0.0.1:0',
  ]),
);
const HOUR = 3_600_000;
const IN_FLIGHT_MS = 300; // for a request to reach the server that is about to be killed

let killed: Kvsd | undefined;
let tables = 0;

/* Another client. Everything that it sends is safe to repeat. */
async function other(method: string, path: string, body?: BodyInit): Promise<Response> {
  const headers = { 'Idempotency-Key': String(Math.random()), 'Content-Type': 'application/json' };
  const { url } = stage.servers.storage.find((s) => s !== killed)!;
  let answer!: Response;

  await until(true, async () => {
    answer = await fetch(`${url}/v1/tables/${path}`, { method, body, headers });
    return answer.status < 500;
  });
  return answer;
}

const itemOf = async (table: string, key: string) =>
  (await (await other('GET', `${table}/items/${key}?format=envelope`)).json()) as Item;

const countOf = async (table: string) => {
  const { partitions } = await stage.ask<Partitions>(`/v1/tables/${table}/partitions`);

  return partitions.reduce(
    (n, p) => n + p.replica_status.find((r) => r.node === p.leader)!.items!,
    0,
  );
};

const redis = async (table: string, ...lines: string[]) =>
  (await other('POST', `${table}/procedures/redis/run`, lines.join('\n'))).text();

async function newTable(settings: object = {}, kind = 'table'): Promise<string> {
  const name = `${kind}-${tables++ % 16}`;

  await stage.ask('/v1/tables', 'POST', {
    name,
    partitions: 1,
    replication_factor: 3,
    ...settings,
  });
  await until(200, async () => (await other('GET', `${name}/items`)).status);
  return name;
}

const newDatabase = (settings: object = {}) => newTable(settings, 'redis');
const keyOf = (i: number) => `k${String(i).padStart(6, '0')}`;

async function fill(table: string, count: number, padding = ''): Promise<void> {
  for (let from = 0; from < count; from += 5000) {
    const puts = Array.from({ length: Math.min(5000, count - from) }, (_, i) => ({
      op: 'put',
      key: keyOf(from + i),
      value: JSON.stringify({ n: from + i, padding }),
      content_type: 'application/json',
    }));

    expect((await other('POST', `${table}/batch`, JSON.stringify(puts))).status).toBe(200);
  }
}

async function downloaded(page: Page, act: () => Promise<void>): Promise<string> {
  const download = page.waitForEvent('download');

  await act();
  return (await download).path();
}

afterEach(async () => {
  const { tables: all } = await stage.ask<{ tables: Table[] }>('/v1/tables');

  await killed?.restart();
  killed = undefined;
  for (const { name } of all) {
    await fetch(`${stage.servers.url}/v1/tables/${name}`, { method: 'DELETE' });
  }
  await until(3, async () => (await stage.ask<Cluster>('/v1/cluster')).nodes.active);
});

describe.each([
  ['in a quiet cluster', false],
  ['while the leader is killed', true],
])('%s', (_, kills) => {
  /* The step of a test that matters. */
  async function decisive(table: string, step: Locator | (() => Promise<void>)): Promise<void> {
    const { partitions } = await stage.ask<Partitions>(`/v1/tables/${table}/partitions`);

    killed = kills ? stage.servers.storage.find((s) => s.id === partitions[0]!.leader) : undefined;
    killed?.pause();
    await (typeof step === 'function' ? step() : step.click());
    if (killed) {
      await new Promise((done) => setTimeout(done, IN_FLIGHT_MS));
      await killed.crash();
    }
  }

  test('Delete spares an item that has changed since it was pressed', async () => {
    const table = await newTable();

    await other('PUT', `${table}/items/a`, '"first"');
    const { page, errors } = await stage.open('writer', `items?table=${table}&key=a`);

    await button(page, 'Delete').click();
    await other('PUT', `${table}/items/a`, '"second"');
    await page.getByText('Since you chose Delete, this item was changed.').waitFor();
    await page.locator('.detail pre', { hasText: 'second' }).waitFor();
    await decisive(table, button(page, 'Delete'));
    await page.getByText(/^Nothing was deleted/).waitFor();
    expect((await itemOf(table, 'a')).value).toBe('"second"');

    await button(page, 'Keep').click();
    await button(page, 'Delete').click();
    await button(page, 'Delete').click();
    await page.getByText(/^There is no such item/).waitFor();
    expect(errors).toEqual([]);
  });

  test('Remove spares a field or a member that has changed, and Delete a large hash', async () => {
    const table = await newDatabase();
    const fields = Array.from({ length: 3000 }, (_, i) => `f${i} v`).join(' ');

    await redis(table, 'HSET h f old', 'ZADD z 1 m', `HSET large ${fields}`);
    const { page } = await stage.open('writer', `items?table=${table}&key=h`);

    await page.getByRole('button', { name: 'Remove field f' }).click();
    await redis(table, 'HSET h f new');
    await decisive(table, button(page, 'Remove'));
    await page.getByText(/^It was changed or removed/).waitFor();
    await page.getByRole('cell', { name: 'new', exact: true }).waitFor();

    await page.goto(stage.address(`items?table=${table}&key=z`));
    await page.getByRole('button', { name: 'Remove member m' }).click();
    await redis(table, 'ZADD z 2 m');
    await button(page, 'Remove').click();
    await page.getByText(/^It was changed or removed/).waitFor();

    await page.goto(stage.address(`items?table=${table}&key=large`));
    await page.getByText(/of 3,000 fields/).waitFor();
    await button(page, 'Delete').click();
    await redis(table, 'HSET large f7 w');
    await button(page, 'Delete').click();
    await page.getByText(/^Nothing was deleted/).waitFor();
    expect(await redis(table, 'EXISTS h z large')).toBe(':3\r\n');
  });

  test('the form of a table sends only what was changed, also from a draft', async () => {
    const table = await newTable({ ttl: '1h' });
    const path = `/v1/tables/${table}`;
    const { page } = await stage.open('operator', `tables?table=${table}`);
    const limit = page.getByLabel('Maximum number of items');

    await button(page, 'Change').click();
    await limit.fill('2,830');
    await page.keyboard.press('Escape');
    await stage.ask(path, 'PATCH', { ttl: '2h' });
    await page.locator('dd', { hasText: '2h' }).waitFor();
    await button(page, 'Change').click();
    expect(await page.getByLabel('Items expire after').inputValue()).toBe('2h');
    await stage.ask(path, 'PATCH', { add_indexes: [{ name: 'n', type: 'number', path: '$.n' }] });
    await page.waitForResponse(async (r) => r.url().endsWith('/v1/tables') && r.status() === 200);
    await decisive(table, button(page, 'Save'));
    await page.getByText(/^2,830 items/).waitFor();
    expect(await stage.ask(path)).toMatchObject({ ttl: '2h', indexes: [{ name: 'n' }] });

    await button(page, 'Change').click();
    await limit.fill('10');
    await stage.ask(path, 'PATCH', { max_items: 5000 });
    await button(page, 'Save').click();
    await page.getByText('Maximum number of items is now “5,000”, not “2,830”.').waitFor();
    expect(await stage.ask(path)).toMatchObject({ max_items: 5000 });
    await button(page, 'Save').click();
    await page.getByText(/^10 items/).waitFor();
  });

  test('a draft of an item keeps its expiry, and the field takes what the page shows', async () => {
    const table = await newTable();

    await other('PUT', `${table}/items/a?ttl=1h`, '"first"');
    const { expires_at } = await itemOf(table, 'a');
    const { page } = await stage.open('writer', `items?table=${table}&key=a`);

    await button(page, 'Edit').click();
    await page.getByLabel('Value', { exact: true }).fill('"second"');
    await page.keyboard.press('Escape');
    await button(page, 'Edit').click();
    await decisive(table, button(page, 'Save'));
    await page.locator('.detail pre', { hasText: 'second' }).waitFor();
    expect((await itemOf(table, 'a')).expires_at).toBe(expires_at);

    await button(page, 'Edit').click();
    await page.getByLabel('Expires after').fill('5 h 15 min');
    await button(page, 'Save').click();
    await button(page, 'Edit').waitFor();
    expect((await itemOf(table, 'a')).expires_at).toBeGreaterThan(expires_at! + 4 * HOUR);
  });

  test('Create refuses a key that exists, and adds a member once', async () => {
    const table = await newDatabase();

    await redis(table, 'RPUSH jobs first');
    const { page } = await stage.open('writer', `items?table=${table}`);

    await button(page, 'New collection').click();
    await page.getByLabel('Key', { exact: true }).fill('jobs');
    await page.getByLabel('Type').selectOption('list');
    await page.getByLabel('Element').fill('second');
    await button(page, 'Create').click();
    await page.getByText(/^This key already exists/).waitFor();
    await page.getByLabel('Key', { exact: true }).fill('more');
    await decisive(table, button(page, 'Create'));
    await page.getByRole('cell', { name: 'second' }).waitFor();
    expect(await redis(table, 'LLEN jobs', 'LLEN more')).toBe(':1\r\n:1\r\n');
  });

  test('an interrupted deletion tells items that are gone from those that have changed', async () => {
    const table = await newTable();

    await fill(table, 1200);
    const { page } = await stage.open('writer', `items?table=${table}`);
    let batches = 0;

    await page.route('**/batch', async (route) => {
      const response = await route.fetch({ timeout: 0 });

      await (++batches === 2 ? route.abort() : route.fulfill({ response }));
    });
    await button(page, 'Delete all').click();
    await page.getByLabel('Type 1,200 to confirm').fill('1,200');
    await other('PUT', `${table}/items/${keyOf(1100)}`, '"changed"');
    await button(page, 'Delete 1,200 items').click();
    await page.getByText('So far: 500 items deleted.').waitFor();
    await decisive(table, button(page, 'Delete 1,200 items'));
    await page
      .getByText(
        '699 items deleted. 500 items were already gone. One item was changed in the meantime and not deleted.',
      )
      .waitFor();
  });

  test('a string of 20 MB is shown and downloaded as it is', async () => {
    const table = await newDatabase({ max_value_bytes: 16 * 1024 ** 2 });
    const size = 20_000_000;

    await redis(table, 'SET long begin', `SETRANGE long ${size - 3} end`);
    const { page, errors } = await stage.open('viewer', `items?table=${table}&key=long`);

    await page.getByText('Redis string, 19.1 MiB').waitFor();
    await page.locator('pre.value', { hasText: /MiB more$/ }).waitFor();
    const curl = await page.locator('.detail pre', { hasText: 'curl' }).innerText();

    expect(execSync(curl, { stdio: 'pipe', maxBuffer: 2 * size }).length).toBeGreaterThan(size);
    const file = readFileSync(
      await downloaded(page, () => decisive(table, button(page, 'Download'))),
    );

    expect([file.length, String(file.subarray(0, 5)), String(file.subarray(-3))]).toEqual([
      size,
      'begin',
      'end',
    ]);
    expect(errors).toEqual([]);
  });

  test('a pattern and a count say when they are old, and can be repeated', async () => {
    const [database, table] = [await newDatabase(), await newTable()];

    await redis(database, 'SET user:1:cart a');
    await fill(table, 3);
    const { page } = await stage.open('viewer', `items?table=${database}&match=user:*:cart`);

    await page.getByText('1 match.').waitFor();
    await page.waitForRequest(/changes\?.*after=/, { timeout: 2000 }).catch(() => {});
    await redis(database, 'SET user:2:cart b');
    await page.getByText('The table has changed since.').waitFor();
    await decisive(database, button(page, 'Find'));
    await page.getByText('2 matches.').waitFor();

    await page.goto(stage.address(`items?table=${table}&count=1`));
    await page.getByText('3 matching items.').waitFor();
    await until(true, async () => {
      await fill(table, 4);
      return page.getByText('The table has changed since.').isVisible();
    });
    await button(page, 'Update').click();
    await page.getByText('4 matching items.').waitFor();
  });

  test('Restore takes what Back up has saved, also with the longest value', async () => {
    const table = await newTable({
      partitions: 2,
      max_value_bytes: 16 * 1024 ** 2,
      indexes: [{ name: 'tag', type: 'string' }],
    });
    const long = Buffer.alloc(16 * 1024 ** 2, 0xfe);
    const { url } = stage.servers.storage[0]!;

    await fill(table, 45_000, 'x'.repeat(200));
    await fetch(`${url}/v1/tables/${table}/items/long?ttl=1h`, {
      method: 'PUT',
      body: long,
      headers: { 'KVS-Index': 'tag=a%2Cb', 'Content-Type': 'image/png' },
    });
    const { page, errors } = await stage.open('operator', `tables?table=${table}`);
    const file = await downloaded(page, () => decisive(table, button(page, 'Back up')));

    await killed?.restart();
    killed = undefined;
    await until(3, async () => (await stage.ask<Cluster>('/v1/cluster')).nodes.active);
    await page.getByRole('link', { name: 'Restore' }).click();
    await page.getByLabel('Backup of a table').setInputFiles(file);
    await page.getByLabel('Name of the table').fill('copy');
    await button(page, 'Restore').click();
    await page.waitForRequest(/\/copy\/batch/);
    await decisive(table, async () => {}); // every server leads a part of the copy, or follows it
    await page.getByRole('heading', { name: 'copy' }).waitFor();
    await until(45_001, () => countOf('copy'));
    const item = await itemOf('copy', 'long');

    expect(item).toMatchObject({ content_type: 'image/png', indexes: { tag: ['a,b'] } });
    expect(item.expires_at).toBe((await itemOf(table, 'long')).expires_at);
    expect(Buffer.from(item.value_base64!, 'base64').equals(long)).toBe(true);
    expect(errors).toEqual([]);
  });

  test.each([1, 4])('the console searches a database with %i partitions', async (partitions) => {
    const table = await newDatabase({ partitions, slots: 'on' });
    const { page, errors } = await stage.open('writer', `console?table=${table}`);
    const enter = async (line: string) => {
      await page.getByLabel('Command', { exact: true }).fill(line);
      await page.keyboard.press('Enter');
    };
    const reply = (hasText: string | RegExp) =>
      page.locator('.transcript > :last-child pre', { hasText }).waitFor();

    for (const tag of ['a', 'b', 'c', 'd']) {
      await enter(
        `EVAL "for i=1,1000 do redis.call('HSET', KEYS[1]..i, 'n', i) end return ARGV[1]" 1 item:{${tag}} ${tag}!`,
      );
      await reply(`${tag}!`);
    }
    await enter('FT.CREATE items PREFIX 1 item: SCHEMA n NUMERIC');
    await reply('OK');
    await decisive(table, () => enter('FT.SEARCH items "@n:[501 1000]" SORTBY n DESC LIMIT 0 4'));
    await reply(/\(integer\) 2000([^]*item:\{.\}1000){4}/);
    await enter('FT.SEARCH items "@n:[1000 1000]" WITHSCORES');
    await reply(/\(integer\) 4([^]*item:\{.\}1000[^]*"1000"){4}/);
    await enter('FT.INFO items');
    await reply(/num_docs[^]*4000/);
    await enter('FT._LIST');
    await reply('1) "items"');
    await enter('FT.DROPINDEX items DD');
    await page.getByLabel(`Type ${table} to confirm`).fill(table);
    await button(page, 'Run the command').click();
    await reply('OK');
    await enter('DBSIZE');
    await reply('(integer) 0');
    expect(errors).toEqual([]);
  });

  test('a filtered list has Previous, and an export has the order of the list', async () => {
    const table = await newTable();

    await fill(table, 200);
    const { page } = await stage.open(
      'viewer',
      `items?table=${table}&order=desc&where=@.n%20%3E%209`,
    );
    const first = (i: number) => page.locator('[data-row]').first().getByText(keyOf(i)).waitFor();

    for (const [act, i] of [
      ['Next', 149],
      ['Next', 99],
      ['Previous', 149],
    ] as const) {
      await button(page, act).click();
      await first(i);
    }
    await button(page, 'Export').click();
    const file = await downloaded(page, () =>
      decisive(table, page.locator('form').getByRole('button', { name: 'Export' })),
    );
    const keys = readFileSync(file, 'utf8')
      .trim()
      .split('\n')
      .map((line) => (JSON.parse(line) as Item).key);

    expect(keys).toEqual(Array.from({ length: 190 }, (_, i) => keyOf(199 - i)));
  });
});
