/* SPDX-License-Identifier: MIT
 *
 * Browsing, editing and the console of a Redis database. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import type { Page } from 'playwright-core';
import { beforeAll, describe, expect, test } from 'vitest';
import { GIVEN, startKvsd, until } from './harness.ts';
import { PICTURES, testLooks } from './look.ts';
import { button, Stage } from './stage.ts';

const DATABASES = [
  { name: 'redis-0', partitions: 1 },
  { name: 'redis-1', partitions: GIVEN ? 64 : 4, slots: 'on' },
];

const FAR = '4000000000123'; // in the year 2096

const stage = new Stage(() =>
  startKvsd('standalone-1', 'standalone.yaml', [
    'plugins.procedure.redis={}',
    'plugins.command.json={}',
    'plugins.transport.resp.listen=127.0.0.1:0',
  ]),
);

const redis = (table: string, ...lines: string[]) =>
  execFileSync('redis-cli', ['-u', stage.servers.redis, '-n', table.slice(6)], {
    input: lines.join('\n'),
    encoding: 'utf8',
  }).trim();

const rows = async (page: Page) =>
  (await page.locator('[data-row] > :first-child').allInnerTexts()).join(' ');

beforeAll(async () => {
  for (const table of DATABASES) {
    const sessions = Array.from({ length: 1200 }, (_, i) => `session:${1000 + i} x`);

    await stage.ask('/v1/tables', 'POST', table);
    redis(
      table.name,
      `MSET ${sessions.join(' ')} visits 7`,
      'HSET user:1:profile name Ann note "a\\nb\\xff"',
      `HPEXPIREAT user:1:profile ${FAR} FIELDS 1 note`,
      'SADD user:1:tags red',
      'HSET user:2:profile name Bob',
      'RPUSH queue:images a b a c',
      'ZADD board 1.5 fox',
      'XADD log 5-1 level warn',
      'EXPIRE user:2:profile 7000',
    );
  }
});

testLooks('keys and the console', stage, [
  ['items?view=tree&table=redis-0&key=user%3A1%3Aprofile', 'td:has-text("Ann")'],
  ['items?table=redis-0&view=tree', '.folder >> nth=0'],
  ['items?match=%2A%3A%2A%3A%2A&table=redis-0', '[data-row] >> nth=0'],
  ['console?table=redis-0', '.prompt'],
]);

describe.each(DATABASES)('with $partitions partitions', ({ name }) => {
  const ITEMS = `items?table=${name}`;

  async function type(page: Page, line: string): Promise<string> {
    const before = await page.locator('.transcript pre').count();
    const output = page.locator('.transcript pre').nth(before);

    await page.getByLabel('Command', { exact: true }).fill(line);
    await page.keyboard.press('Enter');
    await until(true, async () => (await output.innerText()) !== '…');
    return output.innerText();
  }

  test('a viewer sees a JSON document, and reads it in the console', async () => {
    redis(name, `JSON.SET order $ '{"total":7}'`);
    const item = await stage.open('viewer', `${ITEMS}&key=order`);

    await item.page.locator('.facts').getByText('JSON').waitFor();
    const { page } = await stage.open('viewer', `console?table=${name}`);

    expect(await type(page, 'JSON.GET order $.total')).toBe('"[7]"');
    expect(await type(page, 'JSON.DEL order')).toContain('(error)');
    expect(redis(name, 'DEL order')).toBe('1');
  });

  test('keys are found in a tree, and by a pattern', async () => {
    const { page, errors } = await stage.open('viewer', ITEMS);

    await page.getByText(`1,207 keys in ${name}.`).waitFor();
    await page.getByText('Tree', { exact: true }).click();
    await until('board log queue: session: user: visits', () => rows(page));
    await page.getByRole('button', { name: /^session: [\d,]+\+ keys/ }).waitFor();
    await page.getByRole('button', { name: 'user: 3 keys' }).click();
    await page.getByRole('button', { name: '1: 2 keys' }).click();
    await page.getByRole('link', { name: /^profile hash 2 fields/ }).click();
    await page.getByRole('cell', { name: 'Ann' }).waitFor();
    await page.getByRole('row', { name: /^note .* 2096-/ }).waitFor();
    expect(await page.getByRole('button', { name: /^(Add|Change|Remove|New)/ }).count()).toBe(0);

    await page.getByLabel('Key, prefix or pattern').fill('*:[12]:pro*');
    await button(page, 'Find').click();
    await page.getByRole('button', { name: 'user: 2 keys' }).waitFor();
    await page.getByText('List', { exact: true }).click();
    await until('user:1:profile user:2:profile', () => rows(page));
    await page.getByRole('link', { name: /^user:2:profile hash 1 field .* in 1 h/ }).waitFor();
    expect(await button(page, 'Export').count()).toBe(0);

    await page.getByLabel('Key, prefix or pattern').fill('session:*7');
    await button(page, 'Find').click();
    await page.getByText('120 matches.').waitFor();
    await button(page, 'Next').click();
    await until(true, async () => (await rows(page)).startsWith('session:1507 '));
    expect(errors).toEqual([]);
  });

  test('a writer edits every type, but not over the change of another', async () => {
    const { page, errors } = await stage.open('writer', `${ITEMS}&key=user%3A1%3Aprofile`);
    const open = (key: string) => page.goto(stage.address(`${ITEMS}&key=${key}`));
    const submit = async (act: string, fields: Record<string, string> = {}) => {
      for (const [label, text] of Object.entries(fields)) {
        await page.locator('.detail form').getByRole('textbox', { name: label }).fill(text);
      }
      await button(page, act).click();
    };
    const shows = (line: string, reply: string) => until(reply, async () => redis(name, line));

    await button(page, 'Change field note').click();
    await page.getByRole('textbox', { name: 'Value' }).press('Control+End');
    await page.keyboard.type('!');
    await submit('Save');
    await shows(
      `EVAL "return redis.call('HGET', KEYS[1], 'note') == ARGV[1]" 1 user:1:profile "a\\nb\\xff!"`,
      '1',
    );
    await shows('HPEXPIRETIME user:1:profile FIELDS 1 note', FAR);
    await button(page, 'Add field').click();
    await submit('Add', { Field: 'name', Value: 'Eve' });
    await page.getByText('The hash already has it.').waitFor();

    await open('queue%3Aimages');
    await button(page, 'Remove element 2').click();
    await submit('Remove');
    await shows('LRANGE queue:images 0 -1', 'a\nb\nc');
    await button(page, 'Change element 0').click();
    redis(name, 'LPOP queue:images');
    await submit('Save', { Element: 'z' });
    await page.getByText('It was changed or removed in the meantime.').waitFor();
    await shows('LRANGE queue:images 0 -1', 'b\nc');

    await open('board');
    await button(page, 'Change member fox').click();
    await submit('Save', { Score: 'high' });
    await page.getByText(/not a valid float/).waitFor();
    await submit('Save', { Score: '3' });
    await shows('ZSCORE board fox', '3');

    await open('log');
    await button(page, 'Add entry').click();
    await submit('Add', { Field: 'level', Value: 'info' });
    await page.getByText('2 entries', { exact: true }).last().waitFor();
    await button(page, 'Remove entry 5-1').click();
    await submit('Remove');
    await shows('XLEN log', '1');

    await button(page, 'New collection').click();
    await page.getByLabel('Type').selectOption('set');
    await submit('Create', { Key: 'colours', Member: 'red' });
    await page.getByRole('cell', { name: 'red', exact: true }).waitFor();
    expect(errors).toEqual([]);
  });

  test('the console completes, remembers, and has the role of the user', async () => {
    const { page, errors } = await stage.open('viewer', `console?table=${name}`);
    const input = page.getByLabel('Command', { exact: true });

    await input.pressSequentially('hgeta');
    await input.press('Tab');
    await input.pressSequentially('user:2');
    await page.getByRole('option', { name: 'user:2:profile' }).waitFor();
    await input.press('Tab');
    expect(await type(page, await input.inputValue())).toBe('1) "name"\n2) "Bob"');
    expect(await type(page, 'MGET visits none session:1000')).toBe('1) "7"\n2) (nil)\n3) "x"');
    expect(await type(page, 'KEYS user:?:tags')).toBe('1) "user:1:tags"');
    expect(await type(page, 'MULTI')).toContain('needs a connection');
    expect(await type(page, 'GET "a')).toContain('A quote is not closed');
    expect(await type(page, 'DEL visits')).toContain('NOPERM');
    expect(await type(page, 'FLUSHDB')).toContain('NOPERM');
    await type(page, 'AUTH secret');
    if (PICTURES) {
      await input.pressSequentially('zrange');
      await page.screenshot({ path: `${PICTURES}/console.png` });
    }

    await page.reload();
    await input.press('ArrowUp');
    await input.press('ArrowUp');
    expect(await input.inputValue()).toBe('DEL visits');
    expect(errors).toEqual([]);
  });

  test('INFO, scripts and functions concern all partitions', async () => {
    const { page, errors } = await stage.open('writer', `console?table=${name}`);
    const sha = redis('redis-0', `SCRIPT LOAD "return redis.call('GET', KEYS[1]) -- ${name}"`);
    const library = `#!lua name=shop\\nredis.register_function('peek', function(k) return redis.call('GET', k[1]) end)`;
    const keyspace = (info: string) => info.match(/^db\d+:keys=\d+/gm);

    expect(keyspace(await type(page, 'INFO'))).toEqual(keyspace(redis(name, 'INFO keyspace')));
    expect(await type(page, `FUNCTION LOAD REPLACE "${library}"`)).toBe('"shop"');
    expect(redis(name, 'FCALL peek 1 session:1000')).toBe('x');
    for (let i = 1000; i < 1004; i++) {
      expect(await type(page, `EVALSHA ${sha} 1 session:${i}`)).toBe('"x"');
      expect(await type(page, `FCALL peek 1 session:${i}`)).toBe('"x"');
    }
    const publisher = redis(name, `SCRIPT LOAD "return redis.call('PUBLISH', 'news', 'a')"`);

    expect(await type(page, `EVALSHA ${publisher} 0`)).toContain('needs a connection');
    await page.getByLabel('Command', { exact: true }).fill('SCRIPT FLUSH');
    await page.keyboard.press('Enter');
    await page.getByLabel(`Type ${name} to confirm`).fill(name);
    await button(page, 'Run the command').click();
    expect(await type(page, `SCRIPT EXISTS ${sha}`)).toBe('1) (integer) 0');
    expect(redis('redis-0', `SCRIPT EXISTS ${sha}`)).toBe('0');
    expect(errors).toEqual([]);
  });

  test('a collection is renamed and given an expiry, and its list loads no values', async () => {
    redis(name, 'HSET {a}old f v', 'SET {a}taken a-value');
    const { page, errors } = await stage.open('writer', `${ITEMS}&key=%7Ba%7Dold&prefix=%7B`);
    const submit = async (label: string, text: string) => {
      await page.getByLabel(label).fill(text);
      await page.keyboard.press('Enter');
    };

    expect(await (await page.waitForResponse(/\/items\?limit/)).text()).not.toContain('a-value');
    await button(page, 'Rename').click();
    await submit('New name', '{a}taken');
    await page.getByText('A key with this name already exists').waitFor();
    await submit('New name', '{a}new');
    await page.getByRole('heading', { name: '{a}new' }).waitFor();
    await button(page, 'Set expiry').click();
    await submit('Expires in, such as', 'soon');
    await page.getByText('Expected a number above 0').waitFor();
    await submit('Expires in, such as', '2h');
    await page.locator('dt:text-is("Expires in")').waitFor();
    expect(Number(redis(name, 'TTL {a}new'))).toBeGreaterThan(3600);
    expect(redis(name, 'HGET {a}new f', 'DEL {a}old {a}new {a}taken')).toBe('v\n2');
    expect(errors).toEqual([]);
  });

  test('pasted lines run one by one, each in its database', async () => {
    const { page, errors } = await stage.open('writer', `console?table=${name}`);
    const other = DATABASES.find((d) => d.name !== name)!.name;
    const replies = () => page.locator('.transcript pre').allInnerTexts();
    const paste = async (text: string) => {
      await page.getByLabel('Command', { exact: true }).focus();
      await page.keyboard.insertText(text);
      await page.keyboard.press('Enter');
    };

    await paste('DEL none\r\nGET visits\r\n\r\nMULTI\nDEL visits\n');
    await paste(`SELECT ${other.slice(6)}\nSET pasted 1\nFLUSHDB\nDEL pasted`);
    await page.getByLabel(`Type ${other} to confirm`).waitFor();
    await button(page, 'Cancel').click();
    await until(
      true,
      async () => (await replies()).length === 7 && !(await replies()).includes('…'),
    );
    expect((await replies()).join()).toMatch(
      /^\(integer\) 0,"7",.*transaction.*,.*Not run.*,OK,OK,.*Not run/,
    );
    expect([redis(name, 'GET visits'), redis(other, 'GETDEL pasted')]).toEqual(['7', '1']);
    expect(errors).toEqual([]);
  });

  test('the console asks before it empties a database', async () => {
    const { page } = await stage.open('writer', `console?table=${name}`);
    const input = page.getByLabel('Command', { exact: true });

    expect(await type(page, 'BLPOP nothing 0')).toBe('(nil)');
    expect(await type(page, 'FLUSHALL')).toContain('use FLUSHDB');
    await input.fill('flushdb');
    await input.press('Enter');
    await button(page, 'Cancel').click();
    expect(await type(page, 'INCR visits')).toBe('(integer) 8');
    await input.fill('flushdb');
    await input.press('Enter');
    await page.getByLabel(`Type ${name} to confirm`).fill(name);
    await button(page, 'Run the command').click();
    expect(await type(page, 'DBSIZE')).toBe('(integer) 0');
  });
});

test('Delete all leaves each key whole or gone, and keeps scripts', async () => {
  await stage.ask('/v1/tables', 'POST', { name: 'redis-3', partitions: 1 });
  const members = Array.from({ length: 300 }, (_, i) => `member-${i}`);

  redis(
    'redis-3',
    ...['busy', 'idle'].map((key) => `RPUSH ${key} ${members.join(' ')}`),
    `EVAL "return 7" 0`,
  );
  const { page, errors } = await stage.open('writer', 'items?table=redis-3');

  await button(page, 'Delete all').click();
  await page.getByLabel('Type 2 to confirm').fill('2');
  redis('redis-3', 'RPUSH busy late');
  await button(page, 'Delete 2 items').click();
  await page.getByText('1 item deleted. One item was changed').waitFor();
  expect(redis('redis-3', 'KEYS *', 'LRANGE busy 0 -1').split('\n')).toEqual([
    'busy',
    ...members,
    'late',
  ]);
  expect(
    redis('redis-3', `SCRIPT EXISTS ${createHash('sha1').update('return 7').digest('hex')}`),
  ).toBe('1');
  expect(errors).toEqual([]);
});

test('Edit keeps the bytes that were not touched', async () => {
  const { page, errors } = await stage.open('writer', 'items?table=redis-0');
  const value = page.getByRole('textbox', { name: 'Value', exact: true });

  for (const [before, typed, after] of [
    ['\\xef\\xbb\\xbfa\\r\\nb\\x00\\r\\n', 'c\n', '\\xef\\xbb\\xbfa\\r\\nb\\x00\\r\\nc\\r\\n'],
    ['a\\r\\nb\\nc\\rd', 'e', 'a\\r\\nb\\nc\\rde'],
    ['\\xff\\r\\n', ' 41', '\\xff\\r\\nA'],
    ['[no JSON\\r', '', '[no JSON\\r'],
  ] as const) {
    const key = `edited${before.length}`;

    redis('redis-0', `SET ${key} "${before}"`);
    await page.goto(stage.address(`items?table=redis-0&key=${key}`));
    await page.getByRole('heading', { name: key }).waitFor();
    await button(page, 'Edit').click();
    await value.press('Control+End');
    await value.pressSequentially(typed);
    await page.getByLabel('Expires after').fill('1h');
    await button(page, 'Save').click();
    await button(page, 'Edit').waitFor();
    expect(redis('redis-0', `DELIFEQ ${key} "${after}"`), before).toBe('1');
  }
  expect(errors).toEqual([]);
});

test('a database is split once it has slots, and its keys can still be read', async () => {
  await stage.ask('/v1/tables', 'POST', { name: 'redis-2', partitions: 1 });
  const members = Array.from({ length: 300 }, (_, i) => `member-${i}`);
  const lists = Array.from({ length: 20 }, (_, i) => `renamed:${i}`); // too many for one frame

  redis('redis-2', 'HSET foo name Ann', 'RPUSH b x');
  // Renamed across slots, their members are misplaced like those that 0.5 has written.
  redis('redis-2', ...lists.flatMap((l) => [`RPUSH old ${members.join(' ')}`, `RENAME old ${l}`]));
  const { page, errors } = await stage.open('operator', 'tables?table=redis-2');

  await button(page, 'Split').click();
  await button(page, 'Show the plan').click();
  await page.getByText(/database of Redis needs slots/).waitFor();
  await page.goto(stage.address('tables?table=redis-2'));
  await button(page, 'Change').click();
  await page.getByLabel('Redis slots').selectOption('on');
  await button(page, 'Save').click();
  await page.locator('.settings-list').getByText('on: one {tag}').waitFor();
  await button(page, 'Split').click();
  await button(page, 'Show the plan').click();
  await stage.ask('/v1/tables/redis-2', 'PATCH', { max_items: 1 });
  await button(page, 'Start the split').click();
  await page
    .getByRole('alert')
    .getByText(/cannot be split: .*while moving key 'renamed:/)
    .waitFor();
  await stage.ask('/v1/tables/redis-2', 'PATCH', { max_items: 0 });
  await button(page, 'Start the split').click();
  await page.waitForURL(/#overview$/);
  await page.goto(stage.address('items?table=redis-2&key=foo'));
  await page.getByRole('link', { name: 'redis-2/1' }).waitFor();
  await page.getByRole('cell', { name: 'Ann' }).waitFor();
  await page.getByRole('link', { name: /^b list 1 element/ }).waitFor();
  for (const list of lists) {
    expect(redis('redis-2', `LRANGE ${list} 0 -1`)).toBe(members.join('\n'));
  }
  expect(errors).toEqual([]);
});
