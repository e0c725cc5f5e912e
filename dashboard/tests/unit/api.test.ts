/* SPDX-License-Identifier: MIT */
import { backUp, crc32c } from '../../src/api/backup.ts';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { operationsOf } from '../../src/api/batch.ts';
import { eachPage } from '../../src/api/bulk.ts';
import { call, callJson, Problem, session } from '../../src/api/http.ts';
import {
  deleteItem,
  itemPath,
  listPath,
  loadItem,
  loadPage,
  turned,
  typeOf,
} from '../../src/api/items.ts';
import {
  differs,
  optionRows,
  optionText,
  serversText,
  silent,
  type Server,
} from '../../src/api/plugins.ts';
import { Poll, waitAfter } from '../../src/api/poll.ts';
import { planRestore, restore } from '../../src/api/restore.ts';
import { saveServer, savingText } from '../../src/api/snapshot.ts';
import { figuresOf, loadAll } from '../../src/api/tables.ts';
import type { PartitionStatus, Table } from '../../src/api/types.ts';
import { building, indexChanges } from '../../src/lib/items/indexes.ts';
import { hrefRaw, parse, text } from '../../src/lib/route.ts';

const answers: (() => Promise<Response>)[] = [];
const asked: [string, RequestInit][] = [];
const answer = (status: number, body: unknown, headers: Record<string, string> = {}) =>
  answers.push(async () => new Response(JSON.stringify(body), { status, headers }));

beforeEach(() => {
  vi.useFakeTimers();
  vi.stubGlobal('document', { hidden: false });
  vi.stubGlobal('fetch', (url: string, init: RequestInit) => {
    asked.push([url, init]);
    return answers.shift()?.() ?? Promise.reject(new TypeError('refused'));
  });
});
afterEach(() => {
  answers.length = 0;
  asked.length = 0;
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

test('a refusal becomes a problem with its reason and the request it belongs to', async () => {
  answer(
    409,
    { code: 'exists', detail: 'there is a table' },
    { 'Content-Type': 'application/problem+json', 'KVS-Request-Id': '7f' },
  );
  await expect(call('POST', '/v1/tables', { json: {} })).rejects.toMatchObject({
    status: 409,
    code: 'exists',
    message: 'there is a table',
    request: '7f',
  });
  expect(asked[0]![1].headers).toMatchObject({ 'KVS-Dashboard': '1' });
});

test('a proxy may say when to try again, as a date', async () => {
  answer(503, {}, { 'Retry-After': 'Wed, 21 Oct 2026 07:28:00 GMT' });
  await expect(call('GET', '/x')).rejects.toMatchObject({ status: 503, retryAfterMs: 0 });
});

test('a connection lost in the middle of an answer is one that was not there', async () => {
  answers.push(async () => {
    const body = new ReadableStream({ pull: (c) => c.error(new TypeError('network error')) });

    return new Response(body, { status: 200 });
  });
  await expect(callJson('POST', '/x')).rejects.toMatchObject({
    code: 'no_answer',
    outcome: 'unknown',
  });
});

test('no answer to a change leaves its outcome unknown', async () => {
  await expect(call('GET', '/x')).rejects.toMatchObject({ code: 'no_answer', outcome: '' });
  await expect(call('DELETE', '/x')).rejects.toMatchObject({
    code: 'no_answer',
    outcome: 'unknown',
  });
});

test('pages without items are skipped, whatever bytes are searched', async () => {
  answer(200, { items: [], next: 'b' });
  answer(200, { items: [{ key: 'x' }] });
  expect((await loadPage('/v1/tables/t/items?limit=5&prefix=%FF&cursor=a')).items).toHaveLength(1);
  expect(asked[1]![0]).toBe('/v1/tables/t/items?limit=5&prefix=%FF&cursor=b');
});

test('an export or deletion knows whether there are more items than it may have', async () => {
  const keys: string[] = [];
  const take = async (max: number) => {
    answer(200, { items: [{ key: 'a' }, { key: 'b' }], next: 'x' });
    answer(200, { items: [{ key: 'c' }], next: 'y' });
    answer(200, { items: [] });
    keys.length = 0;
    const whole = await eachPage('t', {}, true, (i) => keys.push(...i.map((x) => x.key!)), max);

    answers.length = 0;
    return [keys.join(''), whole];
  };

  expect(await take(4)).toEqual(['abc', true]);
  expect(await take(3)).toEqual(['abc', true]);
  expect(await take(2)).toEqual(['ab', false]);
  expect(await take(1)).toEqual(['a', false]);
});

test('items whose keys are dots can be read and deleted, although browsers resolve such paths', async () => {
  const name = { key: '..', partitionKey: '' };

  answer(200, { key: '..', version: '1-2' });
  expect((await loadItem('t', name)).item.version).toBe('1-2');
  expect(['.', 'a%2F..%5Cb', '...'].map((key) => itemPath('t', { key, partitionKey: '' }))).toEqual(
    [
      '/v1/tables/t/items/-?partition_key=.&real_key=.',
      '/v1/tables/t/items/-?partition_key=a%2F..%5Cb&real_key=a%2F..%5Cb',
      '/v1/tables/t/items/...',
    ],
  );
  answer(200, [{ status: 412, problem: { code: 'precondition_failed' } }]);
  await expect(deleteItem('t', name, '1-2')).rejects.toMatchObject({ status: 412 });
  for (const [path] of asked) {
    expect(new URL(path, 'http://a').href).toBe(`http://a${path}`);
  }
});

test('a session that ended leads to the login', async () => {
  session.value = { name: 'a', role: 'admin', cluster: 'c' };
  answer(401, {});
  await expect(call('GET', '/v1/tables')).rejects.toBeInstanceOf(Problem);
  expect(session.value).toBeNull();
});

test('a poll keeps the last good answer, waits longer after failures, and rests when nobody looks', async () => {
  const poll = new Poll<{ n: number }>('/v1/x', 2000);

  answer(200, { n: 1 }, { ETag: '"1"' });
  poll.enter();
  await vi.advanceTimersByTimeAsync(0);
  expect(poll.answer.value.data).toEqual({ n: 1 });
  await vi.advanceTimersByTimeAsync(2000);
  expect(asked).toHaveLength(2);
  expect(asked[1]![1].headers).toMatchObject({ 'If-None-Match': '"1"' });
  expect(poll.answer.value).toMatchObject({ data: { n: 1 }, error: { code: 'no_answer' } });
  await vi.advanceTimersByTimeAsync(2000);
  await vi.advanceTimersByTimeAsync(3999);
  expect(asked).toHaveLength(3);
  poll.leave();
  await vi.advanceTimersByTimeAsync(60_000);
  expect(asked).toHaveLength(3);
});

test('an answer that says the same is the same object', async () => {
  const poll = new Poll('/v1/x', 2000);

  answer(200, { n: 1 });
  answer(200, { n: 1 });
  answer(200, { n: 2 });
  poll.enter();
  await vi.advanceTimersByTimeAsync(0);
  const { data, at } = poll.answer.value;

  await vi.advanceTimersByTimeAsync(2000);
  expect(poll.answer.value.data).toBe(data);
  expect(poll.answer.value.at).toBeGreaterThan(at);
  await vi.advanceTimersByTimeAsync(2000);
  expect(poll.answer.value.data).toEqual({ n: 2 });
  poll.leave();
});

test('who answers slowly is asked less often', async () => {
  const poll = new Poll('/v1/x', 2000);

  answers.push(async () => {
    await new Promise((done) => setTimeout(done, 1000));
    return new Response('{}');
  });
  poll.enter();
  await vi.advanceTimersByTimeAsync(1000 + 4999);
  expect(asked).toHaveLength(1);
  await vi.advanceTimersByTimeAsync(1);
  expect(asked).toHaveLength(2);
  poll.leave();
});

test('failures double the wait up to a bound, and the server may ask for more', () => {
  expect([0, 1, 2, 3, 9].map((n) => waitAfter(n, 2000))).toEqual([2000, 2000, 4000, 8000, 15_000]);
  expect(waitAfter(1, 2000, 30_000)).toBe(30_000);
});

test('an address holds the question, also for keys that are no text', () => {
  const route = parse(hrefRaw('items', { table: 'carts', prefix: '%00%FF', key: '' }));

  expect(route).toEqual({ page: 'items', raw: { table: 'carts', prefix: '%00%FF' } });
  expect(text(parse('#tables?table=a%20b'), 'table')).toBe('a b');
  expect(parse('').page).toBe('overview');
  expect(listPath('carts', route.raw)).toBe('/v1/tables/carts/items?limit=50&prefix=%00%FF');
  expect(listPath('carts', { by: 'total', from: '1', prefix: 'x' })).toBe(
    '/v1/tables/carts/indexes/total/items?limit=50&from=1&prefix=x',
  );
  expect(itemPath('carts', { key: 'a%2Fb', partitionKey: 'p' })).toBe(
    '/v1/tables/carts/items/a%2Fb?partition_key=p',
  );
});

test('a batch names the line that is wrong', () => {
  expect(operationsOf('{"op":"get"}\n\n{"op":"put"}')).toBe('[{"op":"get"},{"op":"put"}]');
  expect(() => operationsOf('{"op":"get"}\nnonsense')).toThrow('line 2');
});

test('a batch sends large numbers as they were typed', () => {
  const line = '{"op":"put","key":"a","value":"1","indexes":{"n":[9007199254740993]}}';

  expect(operationsOf(line)).toBe(`[${line}]`);
});

test('a server that writes snapshots is asked until it is done', async () => {
  const told: string[] = [];

  answer(202, { done: false, waiting: 2, failed: 0 });
  answer(200, { done: false, waiting: 1, failed: 0 });
  answer(200, { done: true, waiting: 0, failed: 1 });
  const end = (async () => {
    for await (const saving of saveServer('storage-1')) {
      told.push(savingText(saving));
    }
  })();

  await vi.runAllTimersAsync();
  await end;
  expect(asked.map(([path, init]) => `${init.method} ${path}`)).toEqual([
    'POST /v1/nodes/storage-1/snapshot',
    'GET /v1/nodes/storage-1/snapshot',
    'GET /v1/nodes/storage-1/snapshot',
  ]);
  expect(told.slice(0, 2)).toEqual([
    'Writing snapshots: 2 partitions left.',
    'Writing snapshots: 1 partition left.',
  ]);
  expect(told[2]).toMatch(/^1 partition could not be written/);
  expect(savingText({ done: true, waiting: 0, failed: 0 })).toBe('Everything is in snapshots.');
});

test('an index that changed is dropped and added, others stay', () => {
  const kept = { name: 'a', type: 'string' as const, path: '/a', id: 1 };

  expect(
    indexChanges([kept, { name: 'b', type: 'string' }], [kept, { name: 'b', type: 'number' }]),
  ).toEqual({
    indexes: [
      { name: 'a', type: 'string', path: '/a' },
      { name: 'b', type: 'number' },
    ],
  });
  expect(indexChanges([kept], [{ name: 'b', type: 'number' }])).toEqual({
    add_indexes: [{ name: 'b', type: 'number' }],
    drop_indexes: ['a'],
  });
  expect(indexChanges([kept], [kept])).toEqual({});
});

test('servers that differ are told, except where they must', () => {
  const server = (id: string, sync: string): Server => ({
    id,
    part: 'storage',
    plugins: [
      {
        kind: 'persistence',
        name: 'wal',
        version: '1',
        abi: '1',
        summary: '',
        state: 'started',
        options: ['sync', 'listen'].map((name) => ({
          name,
          type: 'string',
          value: name === 'sync' ? sync : id,
          default: '',
          origin: 'default',
          reloadable: false,
          help: '',
        })),
      },
    ],
  });
  const servers = [server('a', 'always'), server('b', 'os'), server('c', 'always')];
  const rows = optionRows(servers);

  expect(rows.filter(differs).map((r) => r.name)).toEqual(['persistence.wal.sync']);
  expect(rows.find(differs)?.spread[0]).toEqual({ value: 'always', servers: ['a', 'c'] });
  expect(serversText(['a', 'b', 'c'], servers)).toBe('all 3 servers');
  expect(silent(servers)).toBe('');
  servers.push({ id: 'd', part: 'storage', plugins: null });
  expect(serversText(['a', 'b', 'c'], servers)).toBe('3 storage servers');
  expect(silent(servers)).toBe(' There is no response from d.');
});

test('values of options are read as they are meant', () => {
  expect([undefined, '', [], 0, false, '1m', ['a', 'b']].map((v) => optionText(v))).toEqual([
    'none',
    'none',
    'none',
    '0',
    'false',
    '1m',
    'a, b',
  ]);
});

test('pages that were turned: a new question or the way back forgets them', () => {
  expect(turned(['', 'b', 'c'], 'd')).toEqual(['', 'b', 'c']);
  expect(turned(['', 'b', 'c'], 'b')).toEqual(['']);
  expect(turned(['b', 'c'], '')).toEqual([]);
});

test('a value without a content type gets the one it looks like', () => {
  const type = (text: string) => typeOf(new TextEncoder().encode(text));

  expect(type('{"total":1}')).toBe('application/json');
  expect(type('{total}')).toBe('text/plain');
  expect(type('hello')).toBe('text/plain');
  expect(typeOf(Uint8Array.of(0xff, 0x00))).toBe('application/octet-stream');
});

test('the figures of all tables do not disturb the rates of a row', async () => {
  const at = Date.now();
  const told = (reads: number) => ({
    partitions: [{ id: 0, leader: 'a', replica_status: [{ node: 'a', reads }] }],
    usage: [],
  });
  const row = (reads: number, seconds: number) =>
    figuresOf('t', told(reads) as never, at + seconds * 1000).reads;

  expect(row(100, 0)).toBeNull();
  expect(row(150, 5)).toBe(10);
  answer(200, { tables: [{ name: 't' }] });
  answer(200, told(160));
  await vi.advanceTimersByTimeAsync(6000);
  await loadAll();
  expect(row(150, 5)).toBe(10);
});

test('an index is built as far as all leaders are', () => {
  const partition = (id: number, done?: number) =>
    ({
      id,
      leader: 'a',
      replica_status: [
        { node: 'b', items: 100, building: [{ index: 'color', done: 0 }], state: 'online' },
        {
          node: 'a',
          items: 100,
          building: done === undefined ? [] : [{ index: 'color', done }],
          state: 'online',
        },
      ],
    }) as unknown as PartitionStatus;

  expect(building([partition(0), partition(1)]).size).toBe(0);
  expect(building([partition(0), partition(1, 50)]).get('color')).toBe(0.75);
});

test('a backup has the checksum that a restore looks for', () => {
  const bytes = new TextEncoder().encode('123456789');

  expect(crc32c(bytes).toString(16)).toBe('e3069283');
  expect(crc32c(bytes.subarray(4), crc32c(bytes.subarray(0, 4)))).toBe(crc32c(bytes));
});

test('a backup counts the items it contains, not those that have expired since', async () => {
  const page = (text: string, headers = {}) =>
    answers.push(async () => new Response(text, { headers }));

  answer(200, { pause: 'p' });
  answer(201, { cursor: 'a', items: 9 });
  page('{"key":"x"}\n{"key":"y"}\n', { 'KVS-Next': 'b' });
  page('{"key":"z"}\n');
  const file = await backUp({ name: 'notes', partitions: 1 } as Table);

  expect(asked.map(([path]) => path.split('?')[1])).toEqual([
    'partition=0',
    'partition=0&of=1&pause=p',
    'partition=0&cursor=a',
    'partition=0&cursor=b',
  ]);
  expect(JSON.parse((await file.text()).trim().split('\n').at(-1)!)).toMatchObject({ items: 3 });
});

test('a backup has the traces of recent writes, and a restore gives them to their partitions', async () => {
  const page = (body: string, headers = {}) =>
    answers.push(async () => new Response(body, { headers }));
  const list = (until: number) =>
    `${JSON.stringify({ traces: 'word ', partition: 1, of: 2, until })}\n`;
  const table = { name: 'notes', partitions: 2, hash: { seed: '7' }, indexes: [] };

  answer(200, {});
  answer(200, {});
  answer(201, { cursor: 'a' });
  answer(201, { cursor: 'a', traced_cursor: 't' });
  page('');
  page(list(1), { 'KVS-Next': 'b' });
  page(list(Date.now() + 60_000), { 'KVS-Next': 'c' });
  page('{"key":"x","partition_key":"x","value":"1"}\n');
  const file = await backUp(table as unknown as Table);
  const lines = (await file.text()).trim().split('\n');

  expect(asked[5]![0]).toContain('partition=1&cursor=t');
  expect(JSON.parse(lines[0]!)).toMatchObject({ recent: [{ until: 1 }, { of: 2 }] });
  expect(JSON.parse(lines.at(-1)!)).toMatchObject({ items: 1 });

  for (const [copy, partitions] of [
    [{ partitions: 4, roots: 2 }, [2, 3]],
    [{ partitions: 3 }, [0, 1, 2]],
    [{ hash: { seed: '8' } }, [0, 1]],
  ] as const) {
    asked.length = 0;
    answer(200, {});
    answer(201, { id: 5, state: 'filling', table: { ...table, ...copy } });
    answer(200, [{ status: 201 }]);
    partitions.forEach(() => answer(200, {}));
    answer(200, {});
    const ignore = () => {};

    await restore(await planRestore(file, '', ignore), ignore);
    expect(asked.slice(3, -1).map(([path]) => path.split('/backup/')[1])).toEqual(
      partitions.map((partition) => `traces?partition=${partition}&restore=5`),
    );
  }
});
