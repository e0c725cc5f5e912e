/* SPDX-License-Identifier: MIT
 *
 * What the pages say about four servers with both roles is true, and an action applies to what the
 * user saw. The tests follow each other. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { beforeAll, expect, test } from 'vitest';
import type { Cluster, ClusterMap, Job, Quorum, Setting } from '../../src/api/types.ts';
import { BIN, closePages, startJoined, until } from './harness.ts';
import { button, Stage } from './stage.ts';

const IDS = ['standalone-1', 'kvs-2', 'kvs-3', 'kvs-4'];
const DOWN_S = 25;
const stage = new Stage(() =>
  startJoined(IDS, [], {
    'standalone-1': ['node.zone=a', 'plugins.compression.none={}'],
    'kvs-2': ['node.zone=b', 'plugins.compression.none={}'],
    'kvs-3': ['node.zone=c', 'plugins.compression.none={}'],
    'kvs-4': ['node.zone=c', 'plugins.service.storage.memory_limit=65MiB'],
  }),
);
const ask = stage.ask.bind(stage);
const members = async () => (await ask<Quorum>('/v1/quorum')).members;
const voters = async () => (await members()).flatMap((m) => (m.role === 'voter' ? [m.id] : []));
const setMoveRate = (rate: number | null) =>
  ask('/v1/configuration', 'PATCH', { replica_move_bytes_per_second: rate });
const isIdle = async () =>
  (await ask<{ jobs: Job[] }>('/v1/jobs')).jobs.every((j) => j.state !== 'running');
const text = (page: Page) => page.locator('main').innerText();

beforeAll(async () => {
  await until(4, async () => (await ask<Cluster>('/v1/cluster')).nodes.active);
  await until(3, async () => (await voters()).length);
  await ask('/v1/tables', 'POST', { name: 'orders', partitions: 4, replication_factor: 2 });
  await ask('/v1/tables', 'POST', { name: 'single', partitions: 4, replication_factor: 1 });
  const { page } = await stage.open('admin', 'plugins');

  await stage.run(page, 'mockdata', { kind: 'orders', table: 'orders', count: 4000, seed: 1 });
  await closePages(stage.browser);
});

test('a change of a user is refused while other servers have a dashboard', async () => {
  const { page } = await stage.open('admin', 'users');
  const file = join(stage.servers.all[0]!.data, 'users');
  const headers = { 'KVS-Dashboard': '1' };
  const url = `${stage.servers.dashboard}/users`;

  await page.getByText(/kvs-\d has a dashboard with its own copy of the users/).waitFor();
  expect(await text(page)).toContain(file);
  await button(page, 'New token').waitFor();
  expect(await button(page, 'New user').or(button(page, 'Delete writer')).count()).toBe(0);
  for (const answer of [
    await page.request.delete(`${url}/writer`, { headers }),
    await page.request.post(url, {
      headers,
      data: { name: 'eve', role: 'viewer', password: 'long enough' },
    }),
  ]) {
    const { detail } = (await answer.json()) as { detail: string };

    expect([answer.status(), detail.includes(file), detail.includes('token')]).toEqual([
      409,
      true,
      true,
    ]);
  }
  await stage.open('writer', 'plugins');
});

test('Settings and Plugins name the server that differs, and a zone is no difference', async () => {
  const { page } = await stage.open('viewer', 'configuration?show=differ');

  await page.getByText('service.storage.memory_limit').waitFor();
  expect(await text(page)).toMatch(/between servers\. Look at .*kvs-4/);
  expect(await text(page)).toContain('Missing on kvs-4: compression-none.');
  expect(await text(page)).not.toContain('node.zone');
  await page.goto(stage.address('plugins'));
  await page.locator('tr', { hasText: /^none/ }).getByText('3 servers, not on kvs-4').waitFor();
});

test('a setting takes what the page shows, and does not replace a change of others', async () => {
  const name = 'replica_move_bytes_per_second';
  const { page } = await stage.open('admin', `configuration?find=${name}`);
  const value = async () =>
    (await ask<{ configuration: Setting[] }>('/v1/configuration')).configuration.find(
      (s) => s.name === name,
    )!.value;

  await page.getByRole('button', { name: `Change ${name}` }).click();
  await page.getByLabel(name).fill('1 MiB');
  await setMoveRate(2830);
  await button(page, 'Save').click();
  await page.getByText(/The value is now “2,830 B”/).waitFor();
  expect(await value()).toBe(2830);
  await button(page, 'Save').click();
  await until(1024 ** 2, value);
});

test('the limit of a token takes what the page shows, and its deletion spares a new one', async () => {
  await ask('/v1/tokens', 'POST', { name: 'shop', role: 'viewer' });
  const { page } = await stage.open('admin', 'users');

  await page.getByTitle('Change the limit of shop').click();
  await page.getByLabel('Requests per second on each server').fill('2,830/s');
  await button(page, 'Set the limit of shop').click();
  await page.getByText('2,830/s').waitFor();
  await button(page, 'Delete shop').click();
  await page.request.delete(`${stage.servers.dashboard}/v1/tokens/shop`, {
    headers: { 'KVS-Dashboard': '1' },
  });
  await ask('/v1/tokens', 'POST', { name: 'shop', role: 'writer' });
  await button(page, 'Delete token').click();
  await page.getByText('The role is now “writer”, not “viewer”.').waitFor();
});

test('Slow requests claims nothing from few samples, lists no polls, and tells a 403', async () => {
  const { page } = await stage.open('operator', 'requests');
  const slow = (method: string, caller: string) => ({
    method,
    caller,
    table: 't',
    at: 1,
    status: 200,
    ms: 9,
  });

  /* Which requests are slow depends on the machine, so some are added to those of the servers. */
  await page.route('**/requests', async (route) => {
    const json = (await (await route.fetch()).json()) as { slow: object[] };

    json.slow.push(slow('cluster.get', 'operator'), slow('items.list', 'operator'), {
      ...slow('items.list', 'shop'),
      ms: 1e6,
    });
    await route.fulfill({ json });
  });
  await page.getByText('There have been too few requests to tell whether a key is hot.').waitFor();
  await page.locator('tr', { hasText: 'shop' }).first().waitFor();
  expect(await text(page)).not.toMatch(
    /(cluster|metadata|nodes|tables)\.(get|list)|items\.list\s+operator/,
  );
  await page.unrouteAll({ behavior: 'ignoreErrors' });

  const viewer = await stage.open('viewer', 'requests');

  await viewer.page.getByText('Your role does not allow this').waitFor();
});

test('a writer learns why mock data needs a table that exists', async () => {
  const { page } = await stage.open('writer', 'mockdata');

  await button(page, 'Generate rows').click();
  await page
    .getByText(/^There is no table products, and creating one needs the role operator/)
    .waitFor();
  await stage.run(page, 'mockdata', { kind: 'users', table: 'users', count: 1 }, 'failed');
  await page.getByText(/no table 'users', and creating one needs the role operator/).waitFor();
});

test('a double click starts a load test, and a stopped one names its items', async () => {
  const { page } = await stage.open('operator', 'load');
  const start = button(page, 'Start in this table');

  await page.getByLabel('Table').fill('orders');
  await page.getByLabel('Keys', { exact: true }).fill('2,830');
  await page.getByLabel('Duration').fill('5 min');
  await page.getByLabel(/^Target rate/).fill('100');
  await button(page, 'Start').click();
  await start.click();
  await page.getByText(/ of 5 min, /).waitFor();
  await page.getByRole('button', { name: /^Stop run/ }).click();
  await page
    .getByText(/^It has left 2,830 items in orders\. Their keys begin with load-test:/)
    .waitFor();

  await page.getByLabel('Table').fill('');
  await button(page, 'Start').click();
  await page.getByRole('button', { name: /^Stop run/ }).waitFor();
  await page.mouse.down({ clickCount: 2 });
  await page.mouse.up({ clickCount: 2 });
  await page.getByText(/^[2-9] s of 5 min, /).waitFor();
  await page.getByRole('button', { name: /^Stop run/ }).click();
  await page.getByText(/^Stopped after/).waitFor();
  expect(await text(page)).not.toContain('It has left');
});

test('at 1280 pixels, Partitions shows the leaders', async () => {
  const { page } = await stage.open('viewer', 'partitions', {
    viewport: { width: 1280, height: 400 },
  });

  await page
    .locator('.part:not(.open)')
    .getByText(/^kvs-\d leader$/)
    .first()
    .waitFor();
});

test('a cancelled removal says how little it has moved', async () => {
  const { page } = await stage.open('admin', 'jobs');

  await until(true, isIdle);
  await setMoveRate(100);
  const { id } = await ask<Job>('/v1/nodes/kvs-4', 'DELETE');

  await button(page, 'Cancel').click();
  await page.locator('tr', { hasText: 'Cancelled' }).waitFor();
  const { total, left } = (await ask<Job>(`/v1/jobs/${id}`)).progress;

  expect(left).toBeGreaterThan(0);
  await page.getByText(`${total - left} of ${total} replicas moved`).waitFor();
  await setMoveRate(null);
});

test('an open balance plan follows the cluster', async () => {
  await until(true, isIdle);
  await ask('/v1/cluster/balance', 'POST');
  await until(true, isIdle);
  const { page } = await stage.open('operator', 'overview?plan=balance');

  await page.getByText('There is nothing to move.').waitFor();
  for (const partition of [0, 1, 2, 3]) {
    await ask(`/v1/tables/single/partitions/${partition}/reassign`, 'POST', {
      replicas: ['kvs-2'],
    });
  }
  await until(true, isIdle);
  await button(page, 'Start balancing').waitFor();
});

test('a drain warns of the table that the server still leads, also after a double click', async () => {
  const { page } = await stage.open('operator', 'storage?server=kvs-2');
  const warning =
    /kvs-2 still leads \d partitions? that no other server can take over\. Stopping it takes single offline/;

  await button(page, 'Drain').click();
  await button(page, 'Return to service').hover();
  await page.mouse.down({ clickCount: 2 });
  await page.mouse.up({ clickCount: 2 });
  await page.getByText(warning).waitFor();
  await page.goto(stage.address('jobs'));
  await page.locator('tr', { hasText: 'Drain' }).getByText(warning).waitFor();
  await ask('/v1/nodes/kvs-2/undrain', 'POST');
});

test('the removal of a voter is finished on the page, and kvsctl names that step', async () => {
  const id = (await voters()).findLast((one) => one !== IDS[0])!;
  const { page, errors } = await stage.open('admin', `storage?server=${id}`);
  const env = { KVS_ENDPOINTS: stage.servers.url, KVS_TOKEN: stage.servers.token };
  const words = ['--endpoint', stage.servers.url, 'nodes', 'remove', id, '--no-wait'];

  await setMoveRate(100);
  await button(page, 'Remove').click();
  await page.getByLabel(`Type ${id} to confirm`).fill(id);
  await button(page, 'Remove the server').click();
  await page.getByText(/^Being removed/).waitFor();
  expect(String(spawnSync(join(BIN, 'kvsctl'), words, { env }).stderr)).toContain(
    `kvsctl quorum remove ${id}`,
  );
  await setMoveRate(null);

  await page.getByText(`${id} is still a metadata server.`).waitFor();
  expect(await text(page)).not.toContain('you can stop');
  await button(page, 'Finish the removal').click();
  await page.getByLabel(`Type ${id} to confirm`).fill(id);
  await button(page, 'Remove it from the quorum').click();
  await page.getByText(/you can stop its process/).waitFor();
  await stage.servers.all.find((s) => s.id === id)!.kill();
  await until(3, async () => (await voters()).length);
  expect(await voters()).not.toContain(id);
  expect(errors).toEqual([]);
});

test('a server that was down without a quorum is not said to have crashed for a second', async () => {
  const { members: left } = await ask<ClusterMap>('/v1/metadata');
  const down = stage.servers.all.slice(1).filter((s) => left.some((m) => m.id === s.id));

  await Promise.all(down.map((s) => s.crash()));
  await new Promise((done) => setTimeout(done, DOWN_S * 1000));
  await Promise.all(down.map((s) => s.restart()));
  const { page } = await stage.open('viewer', 'overview');
  const cause = page.locator('.past p', { hasText: down[0]!.id });

  /* The length is known only if the server had saved its metrics before the crash. */
  await cause.filter({ hasText: /for ([2-5]\d\ss|\d+\smin),|at an unknown time/ }).waitFor();
  expect(await page.locator('.past').innerText()).not.toMatch(/(crashed|down) for \d\ss/);
});
