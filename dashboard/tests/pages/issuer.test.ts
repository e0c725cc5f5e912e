/* SPDX-License-Identifier: MIT
 *
 * Signing in at a real issuer, that of tests/integration/access. It is on another site than the
 * dashboard, so the browser applies its rules for cookies. */
import { execFileSync, spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { freeAddress, startKvsd, TOP, until, visit } from './harness.ts';
import { button, Stage } from './stage.ts';

const PREPARE = `
  source_dir=$1 build_dir=$1/build
  skip() { echo "$*" >&2; exit 1; }
  . "$1/tests/lib/node_modules.sh"
  node_modules access
  openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=issuer -addext subjectAltName=IP:127.0.0.1 \
    -keyout server.key -out server.pem 2>/dev/null
  echo -n "$modules"`;

const GRANTS = [
  'admin * oidc/company user alice',
  '+operator carts,ord?r* oidc/company user bob',
  'viewer * oidc/company user bob',
  '+admin stage-* oidc/company user carol',
  'operator * oidc/company user carol',
];

const stage = new Stage(async () => {
  const work = mkdtempSync(join(tmpdir(), 'kvs-pages-'));
  const MODULES = execFileSync('bash', ['-c', PREPARE, '-', TOP], { cwd: work, encoding: 'utf8' });
  const [pages, at] = [await freeAddress('127.0.0.2'), await freeAddress('127.0.0.1')];
  const words = [work, at.split(':')[1]!, `http://${pages}/session/callback`];
  const issuer = spawn(
    'setpriv',
    ['--pdeathsig', 'KILL', 'node', join(TOP, 'tests/integration/access/issuer.mjs'), ...words],
    { env: { ...process.env, MODULES }, stdio: 'ignore' },
  );

  writeFileSync(join(work, 'tokens'), '');
  writeFileSync(join(work, 'secret'), 'a secret+');
  const server = await startKvsd('one', 'standalone.yaml', [
    `plugins.transport.rest.listen=[127.0.0.1:0, ${pages}/dashboard]`,
    `plugins.service.dashboard.url=http://${pages}`,
    `node.access.tokens_file=${work}/tokens`,
    `node.access.grants=${JSON.stringify(GRANTS)}`,
    `plugins.access.oidc/company={issuer: 'https://${at}', audience: kvs, client_id: dashboard,
      client_secret_file: ${work}/secret, ca_file: ${work}/server.pem, refresh: 1s}`,
  ]);
  const start = `${server.dashboard}/session/start?with=oidc/company`;

  await until(303, async () => (await fetch(start, { redirect: 'manual' })).status);
  return {
    ...server,
    kill: async () => {
      issuer.kill('SIGKILL');
      await server.kill();
      rmSync(work, { recursive: true });
    },
  };
});

async function signInAs(name: string) {
  const { page } = await visit(stage.browser, stage.address(''), { ignoreHTTPSErrors: true });

  await page.route(
    (url) => !url.hostname.startsWith('127.'), // the issuer's pages name a font
    (route) => route.abort(),
  );
  await page.getByRole('link', { name: 'Sign in with company' }).click();
  await page.locator('[name=login]').fill(name);
  await page.locator('[name=password]').fill('any');
  await button(page, 'Sign-in').click();
  await button(page, 'Continue').click();
  return page;
}

test('a guest gets the role of a grant, and is not offered what only own users may do', async () => {
  const page = await signInAs('alice');

  await page.getByTitle('oidc/company:alice, admin').waitFor();
  await page.goto(stage.address('users'));
  await page.getByText('sign in as one of them').waitFor();
  await button(page, 'New token').waitFor();
  await page.goto(stage.address('mockdata'));
  await page.getByRole('heading', { name: 'Mock data' }).waitFor();
  expect(await page.locator('main form').count()).toBe(0);
});

test('a guest with several grants is offered what each table allows', async () => {
  const page = await signInAs('bob');
  const admin = await signInAs('alice');

  await admin.getByTitle('oidc/company:alice, admin').waitFor();
  await page.getByTitle('oidc/company:bob, operator').waitFor();
  for (const [name, offered] of [
    ['orders', 1],
    ['invoices', 0],
  ] as const) {
    await admin.request.post(`${stage.servers.dashboard}/v1/tables`, {
      headers: { 'KVS-Dashboard': '1' },
      data: { name, partitions: 1 },
    });
    await page.goto(stage.address(`items?table=${name}`));
    await page.getByText(`${name} is empty`).waitFor();
    expect(await button(page, 'New item').count(), name).toBe(offered);
    await page.goto(stage.address(`tables?table=${name}`));
    await button(page, 'Back up').waitFor();
    expect(await button(page, 'Change').count(), name).toBe(offered);
  }
  expect(await page.getByRole('link', { name: 'Slow requests' }).count()).toBe(0);
});

test('a higher role for some tables takes nothing from an operator of all', async () => {
  const page = await signInAs('carol');

  await page.getByTitle('oidc/company:carol, admin').waitFor();
  expect(await page.getByRole('link', { name: 'Slow requests' }).count()).toBe(1);
  expect(await page.getByRole('link', { name: 'Users' }).count()).toBe(0);
  await page.goto(stage.address('storage?server=one'));
  await button(page, 'Drain').waitFor();
  expect(await button(page, 'Remove').count()).toBe(0);
});

test('the login page says why a sign-in has failed', async () => {
  const page = await signInAs('mallory');

  await page.getByText("no grant matches 'oidc/company:mallory'").waitFor();
  await page.reload();
  await button(page, 'Sign in').waitFor();
  expect(await page.getByRole('alert').count()).toBe(0);
});
