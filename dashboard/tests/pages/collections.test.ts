/* SPDX-License-Identifier: MIT
 *
 * Collections of the Redis protocol, on a dashboard server of its own. */
import { execFileSync, execSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { beforeAll, expect, test } from 'vitest';
import { KILLS_LEADERS, REPLICAS } from './failover.ts';
import { BIN, startCluster, until } from './harness.ts';
import { testLooks } from './look.ts';
import { button, Stage } from './stage.ts';

const stage = new Stage(() =>
  startCluster(1, 1, ['plugins.procedure.redis={}', 'plugins.transport.resp.listen=127.0.0.1:0']),
);
const ITEMS = 'items?table=redis-0';

async function run(...commands: string[]): Promise<boolean> {
  const url = `${stage.storage.url}/v1/tables/redis-0/procedures/redis/run`;

  return (await fetch(url, { method: 'POST', body: commands.join('\n') })).ok;
}

beforeAll(async () => {
  await stage.ask('/v1/tables', 'POST', {
    name: 'redis-0',
    partitions: 1,
    replication_factor: REPLICAS,
  });
  await until(true, () =>
    run(
      'SET visits 7',
      `HSET user:1 name "Zoë" note "a\\r\\nb" long ${'x' + 'é'.repeat(600)}`,
      `SADD "\\xffit's" "\\x00\\xfe"`,
      `RPUSH jobs ${Array.from({ length: 3000 }, (_, i) => `job-${i}`).join(' ')}`,
      'ZADD ranks 2.5 fox 1 owl',
      'XADD log 5-1 level warn text late',
    ),
  );
});

test('a viewer sees the members of every type, also with curl', async () => {
  const { page, errors } = await stage.open('viewer', ITEMS);

  for (const [key, says, ...cells] of [
    ['user:1', '3 fields', 'Zoë', 'a\\x0d\\x0ab', `x${'é'.repeat(499)}…`],
    ["it's", '1 member', '\\x00\\xfe'],
    ['ranks', '2 members', '2.5', 'fox'],
    ['log', '1 entry', '5-1', 'level: warn text: late'],
    ['jobs', /^50 of 3.000 elements$/, '49', 'job-49'],
  ] as const) {
    await page.locator('[data-row]', { hasText: key }).click();
    await page.locator('.members').getByText(says, { exact: true }).waitFor();
    for (const name of cells) {
      await page.getByRole('cell', { name, exact: true }).waitFor();
    }
    const curl = await page.locator('.detail pre').innerText();

    expect(String(execSync(curl, { stdio: 'pipe' }))).toMatch(/^\*(?![^]*\*0)[1-9]/); // not empty
  }
  await run('LPUSH jobs urgent');
  await page.getByRole('cell', { name: 'urgent' }).waitFor();
  expect(errors).toEqual([]);
});

test('parts are hidden until they are asked for; neither they nor heads can be edited', async () => {
  const { page } = await stage.open('writer', `${ITEMS}&key=ranks`);

  await button(page, 'Delete').waitFor();
  expect(await button(page, 'Edit').count()).toBe(0);
  await page.getByRole('link', { name: 'Show them' }).waitFor();
  expect(await page.locator('[data-row]').count()).toBe(6);
  expect(await button(page, 'Next').isDisabled()).toBe(true);

  await page.getByRole('link', { name: 'Show them' }).click();
  await page.locator('[data-row]').nth(49).click();
  await page.getByText('application/x.kvs-part').waitFor();
  expect(await button(page, 'Edit').count()).toBe(0);
  await page.getByRole('link', { name: 'Hide them' }).click();
  await until(6, () => page.locator('[data-row]').count());
});

test('an export of some keys has the parts of their collections', async () => {
  const { page } = await stage.open('viewer', `${ITEMS}&prefix=jo`);
  const download = page.waitForEvent('download');
  const url = stage.storage.url;

  await button(page, 'Export').click();
  await page.getByText('CSV', { exact: true }).click();
  await page.locator('form .main', { hasText: 'Export' }).click();
  await page.getByText('1 item saved.').waitFor();
  await stage.ask('/v1/tables', 'POST', {
    name: 'copy',
    partitions: 1,
    replication_factor: REPLICAS,
  });
  execFileSync(`${BIN}/kvsctl`, ['import', 'copy', '--endpoint', url], {
    input: readFileSync(await (await download).path()),
  });
  const last = await fetch(`${url}/v1/tables/copy/procedures/redis/read`, {
    method: 'POST',
    body: 'LINDEX jobs -1',
  });

  expect(await last.text()).toContain('job-2999');
  await fetch(`${stage.servers.url}/v1/tables/copy`, { method: 'DELETE' });
});

test('a database counts its keys, not the items that hold them', async () => {
  const { page } = await stage.open('viewer', ITEMS);

  await page.getByText('6 keys in redis-0.').waitFor();
  await page.goto(stage.address('tables'));
  await page.getByRole('link', { name: /^redis-0 .* 6 keys / }).waitFor();
});

test('an operator finds the long queue, and keys by a pattern', async () => {
  const { page } = await stage.open('viewer', ITEMS);
  const keys = () => page.locator('[data-row] > :first-child').allInnerTexts();

  await run(`SET zebra ${'x'.repeat(200_000)}`, 'MSET session:1 a session:2 b');
  await page.getByRole('link', { name: /^jobs list 3.001 elements [\d.]+.KiB/ }).waitFor();
  await page.getByRole('link', { name: 'Show the largest keys' }).click();
  await page.getByText('The largest of 9 keys.').waitFor();
  expect((await keys()).slice(0, 2)).toEqual(['zebra', 'jobs']);
  await page.getByLabel('Key, prefix or pattern').fill('session:*');
  await button(page, 'Find').click();
  await until('session:1,session:2', async () => String(await keys()));
});

test('collections have pages, and a stream shows its newest entries and its groups', async () => {
  const numbers = Array.from({ length: 300 }, (_, i) => 1000 + i);

  await run(
    ...numbers.flatMap((n) => [`XADD orders * n ${n}`, `HSET stock item-${n} 1`]),
    'XGROUP CREATE orders packers 0',
    'XREADGROUP GROUP packers ann COUNT 20 STREAMS orders >',
  );
  const { page, errors } = await stage.open('viewer', `${ITEMS}&key=orders`);
  const first = () => page.locator('.members .rows').last().locator('tbody tr').first().innerText();

  await page.getByRole('row', { name: 'packers 1 280 20' }).waitFor();
  for (const [key, unit, ...starts] of [
    ['orders', 'entries', 'n: 1299', 'n: 1249', 'n: 1199', 'n: 1149'],
    ['jobs', 'elements', 'urgent', 'job-49', 'job-99', 'job-149'],
  ]) {
    await page.locator('[data-row]', { hasText: key }).click();
    for (const start of starts) {
      await until(true, async () => (await first()).includes(start));
      await button(page, `Next ${unit}`).click();
    }
    for (const start of starts.reverse()) {
      await button(page, `Previous ${unit}`).click();
      await until(true, async () => (await first()).includes(start));
    }
  }
  await page.locator('[data-row]', { hasText: 'stock' }).click();
  await page.getByText('of 300 fields').waitFor();
  const before = await first();

  await button(page, 'Next fields').click();
  await until(true, async () => (await first()) !== before);
  await page.getByLabel('Find a field').fill('1277');
  await page.keyboard.press('Enter');
  await page.getByText('1 of 300 fields').waitFor();
  expect(errors).toEqual([]);
});

test.skipIf(KILLS_LEADERS)(
  'a single server shows its resources in place of replication',
  async () => {
    const { page } = await stage.open('viewer', 'overview');

    await page.getByText('One server, no replication.').waitFor();
    await page.locator('.chart', { hasText: /Connections.*open \d/ }).waitFor();
    expect(await page.getByText('Replication lag').count()).toBe(0);
  },
);

test('slow requests name the Redis command and its key', async () => {
  const script = ['EVAL', 'for i = 1, 5e6 do end', '1', 'report'];

  execFileSync('redis-cli', ['-u', stage.storage.redis!, ...script]);
  const { page } = await stage.open('operator', 'requests');

  await page.getByRole('row', { name: /redis-0\/report .* redis\.eval/ }).waitFor();
});

/* It reads no data, and its mock is that of one server. */
test.skipIf(KILLS_LEADERS)("slow requests leave out the dashboard's own", async () => {
  const { page } = await stage.open('viewer', 'tables');
  const slow = [
    ['', 'host.history'],
    ['load-test-1', 'items.put'],
    ['orders', 'items.get'],
  ].map(([table, method]) => ({ table, method, at: 1, status: 200, ms: 9 }));

  await page.route('**/v1/nodes/*/requests', (route) => route.fulfill({ json: { slow, hot: [] } }));
  await page.goto(stage.address('requests'));
  await page.getByRole('cell', { name: 'items.get' }).waitFor();
  expect(await page.locator('td[data-l="Took"]').count()).toBe(1);
});

testLooks('a queue', stage, [
  [`${ITEMS}&key=stock`, 'text=of 300 fields'],
  [`${ITEMS}&key=orders`, 'td:has-text("packers")'],
  ['overview', 'text=Connections'],
  ['requests', 'text=redis.eval'],
]);
