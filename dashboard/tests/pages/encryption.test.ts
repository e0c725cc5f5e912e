/* SPDX-License-Identifier: MIT
 *
 * A server whose key changes: the page says what is left to do, until nothing is. */
import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import type { Encryption } from '../../src/api/encryption.ts';
import { BIN, startKvsd } from './harness.ts';
import { testLooks } from './look.ts';
import { Stage } from './stage.ts';

const folder = mkdtempSync(join(tmpdir(), 'kvs-pages-'));
const file = join(folder, 'keys');
const [FIRST, SECOND] = [0, 1].map(() => randomBytes(32).toString('hex'));

function setKeys(...keys: unknown[]) {
  writeFileSync(`${file}~`, keys.join('\n'));
  renameSync(`${file}~`, file);
}

setKeys(FIRST);
const stage = new Stage(() =>
  startKvsd('standalone-1', 'standalone.yaml', [
    `node.encryption.key_file=${file}`,
    'node.reload_interval=1s',
    `plugins.service.backup={to: ${folder}/archive, changes_every: 200ms}`,
  ]),
);
const eventually = (isSo: (status: Encryption) => unknown, path = '', method = 'GET') =>
  expect
    .poll(async () => isSo(await stage.ask<Encryption>(`/v1/encryption${path}`, method)), {
      timeout: 60_000,
    })
    .toBeTruthy();

afterAll(() => rmSync(folder, { recursive: true, force: true }));

test('the command for an encrypted archive works as printed', async () => {
  await stage.ask('/v1/tables', 'POST', { name: 'carts', partitions: 1 });
  const { page } = await stage.open('viewer', 'archive');
  const command = await page.locator('.command pre', { hasText: 'carts_before' }).innerText();
  const env = { PATH: BIN, HOME: folder, KEY_FILE: file, KVS_ENDPOINTS: stage.servers.url };
  const run = spawnSync('/bin/sh', ['-c', command], { env, encoding: 'utf8' });

  expect(run.status, `${command}: ${run.stderr}`).toBe(0);
});

test('a former key is shown until its files are rewritten', async () => {
  await stage.ask('/v1/tables', 'POST', { name: 'orders', partitions: 2 });
  const { page, errors } = await stage.open('viewer', 'encryption');

  await page.getByText('All data directories are encrypted with the current keys.').waitFor();
  setKeys(SECOND, FIRST);
  await eventually((status) => status.keys.length === 2);
  await page.reload();
  await page.getByRole('row', { name: /^standalone-1 .* former key$/ }).waitFor();
  expect(await page.locator('.command pre').textContent()).toBe('kvsctl encryption rewrite');
  await eventually((status) => status.done, '/rewrite?drop_history=true', 'POST');
  setKeys(FIRST);
  await eventually((status) => status.reload_error);
  await page.reload();
  await page.getByText(/standalone-1 did not reload its keys: key \w+ is in use/).waitFor();
  expect(await page.locator('main').innerText()).not.toContain('former key');
  expect(errors).toEqual([]);
});

testLooks('with keys', stage, [['encryption', '.harm']]);
