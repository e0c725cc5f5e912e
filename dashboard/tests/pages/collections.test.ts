/* SPDX-License-Identifier: MIT
 *
 * Collections of the Redis protocol, on a dashboard server of its own. */
import { execSync } from 'node:child_process';
import { beforeAll, expect, test } from 'vitest';
import { startCluster, until } from './harness.ts';
import { button, Stage } from './stage.ts';

const stage = new Stage(() => startCluster(1, 1, ['plugins.procedure.redis={}']));
const ITEMS = 'items?table=redis-0';

async function run(...commands: string[]): Promise<boolean> {
  const url = `${stage.servers.storage[0]!.url}/v1/tables/redis-0/procedures/redis/run`;

  return (await fetch(url, { method: 'POST', body: commands.join('\n') })).ok;
}

beforeAll(async () => {
  await stage.ask('/v1/tables', 'POST', { name: 'redis-0', partitions: 1, replication_factor: 1 });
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
    ['jobs', /^The first 50 of 3.000 elements$/, '49', 'job-49'],
  ] as const) {
    await page.locator('[data-row]', { hasText: key }).click();
    await page.getByText(says, { exact: true }).waitFor();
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

test('a database counts its keys, not the items that hold them', async () => {
  const { page } = await stage.open('viewer', ITEMS);

  await page.getByText('6 keys in redis-0.').waitFor();
  await page.goto(stage.address('tables'));
  await page.getByRole('link', { name: /^redis-0 .* 6 keys / }).waitFor();
});
