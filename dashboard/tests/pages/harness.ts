/* SPDX-License-Identifier: MIT
 *
 * Real servers, the built pages, and a browser. Every process ends with the test that started it. */
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { delimiter, join, resolve } from 'node:path';
import { chromium, type Browser, type BrowserContextOptions, type Page } from 'playwright-core';

export const TOP = resolve(import.meta.dirname, '../../..');
export const BIN = join(TOP, 'build/bin');
const KVSD = process.env['KVSD'] ?? join(BIN, 'kvsd');
const SHIM = join(TOP, 'build/tests/shim.so'); // see tests/lib/shim.c
const FAULTS = { none: '--000000+00000000000', full: '-e000000+00000000000' };
const ENDED_WITHIN_MS = 5000;
const PATIENCE_MS = Number(process.env['PATIENCE_MS'] ?? 120_000); // less while a test is written
const FLAGS = [
  '--no-sandbox',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
];

const ROLES = ['viewer', 'writer', 'operator', 'admin'];

export interface Servers {
  url: string; // of the API
  dashboard: string; // of the pages; '' without
  token?: string; // of an administrator, if they need one
  kill: () => Promise<void>;
}

export interface Kvsd extends Servers {
  id: string;
  data: string; // its folder
  redis: string; // its URL for the Redis protocol; '' without
  disk: (state: keyof typeof FAULTS) => void;
  pause: () => void; // it is silent, but has lost nothing
  resume: () => void;
  crash: () => Promise<void>; // killed, but it keeps its data
  restart: () => Promise<void>; // killed, then started with its data, on other ports
}

/* The cluster of tests/production, which then takes the place of the servers of a file. */
export const GIVEN = JSON.parse(process.env['KVS_GIVEN'] ?? 'null') as Servers | null;

const passwordOf = (role: string) => `${role}-password`;

/* Starts one server on free ports and waits until it is ready. One with pages has a user for each
 * role. */
export async function startKvsd(
  id: string,
  config: string,
  settings: string[] = [],
): Promise<Kvsd> {
  const data = mkdtempSync(join(tmpdir(), 'kvs-pages-'));
  const listen = {
    'standalone.yaml': '[127.0.0.1:0, 127.0.0.1:0/dashboard]',
    'join.yaml': '[127.0.0.1:0, 127.0.0.1:0/dashboard]',
    'dashboard.yaml': '127.0.0.1:0/dashboard',
  }[config];
  const all = [
    `node.id=${id}`,
    `node.data_dir=${data}`,
    `plugins.transport.rest.listen=${listen ?? '127.0.0.1:0'}`,
    ...settings,
  ];

  if (listen) {
    const file = join(data, 'users');

    for (const role of ROLES) {
      execFileSync(KVSD, ['user', 'new', role, '--role', role, '--file', file], {
        input: `${passwordOf(role)}\n`,
        stdio: ['pipe', 'ignore', 'inherit'],
      });
    }
    all.push(`plugins.service.dashboard.users_file=${file}`);
  }
  const args = ['-c', join(TOP, 'etc', config), ...all.flatMap((s) => ['--set', s])];
  const shim = join(data, 'shim');
  const disk: Kvsd['disk'] = (state) => writeFileSync(shim, FAULTS[state], { flag: 'r+' });

  writeFileSync(shim, FAULTS.none);
  const run = () =>
    spawn('setpriv', ['--pdeathsig', 'KILL', KVSD, ...args], {
      stdio: ['ignore', 'pipe', 'pipe'],
      cwd: TOP,
      env: { ...process.env, LD_PRELOAD: SHIM, KVS_SHIM: shim },
    });
  const addresses = (line: string) => ({
    url: / rest=(http:\S+)/.exec(line)?.[1] ?? '',
    redis: / resp=(\S+)/.exec(line)?.[1] ?? '',
    dashboard: / dashboard=(http:\S+)/.exec(line)?.[1] ?? '',
  });
  let child = run();
  const server: Kvsd = {
    id,
    data,
    disk,
    ...addresses(await ready(child)),
    pause: () => void child.kill('SIGSTOP'),
    resume: () => void child.kill('SIGCONT'),
    crash: () => ended(child),
    restart: async () => {
      await ended(child);
      child = run();
      Object.assign(server, addresses(await ready(child)));
    },
    kill: async () => {
      await ended(child);
      rmSync(data, { recursive: true, force: true });
    },
  };

  return server;
}

export interface Cluster extends Servers {
  metadata: Kvsd[];
  storage: Kvsd[];
}

const random = () => 1 + Math.floor(Math.random() * 250);

/* HOST:PORT that nothing listens on. */
export function freeAddress(host: string): Promise<string> {
  return new Promise((done, fail) => {
    const server = createServer();

    server.on('error', fail);
    server.listen(0, host, () => {
      const { port } = server.address() as AddressInfo;

      server.close(() => done(`${host}:${port}`));
    });
  });
}

export async function startCluster(
  metadataCount: number,
  storageCount: number,
  storageSettings: string[] = [],
  zones = ['r1', 'r2'],
): Promise<Cluster> {
  const net = `127.${random()}.${random()}`; // its own: the ports stay free until members listen
  const ids = (kind: string, n: number) => Array.from({ length: n }, (_, i) => `${kind}-${i + 1}`);
  const raft = await Promise.all(
    ids('metadata', metadataCount).map(
      async (id, i) => [id, await freeAddress(`${net}.${i + 1}`)] as const,
    ),
  );
  const members = raft.map(([id, address]) => `${id}@${address}`).join(', ');
  const metadata = await Promise.all(
    raft.map(([id, address], i) =>
      startKvsd(id, 'metadata.yaml', [
        `node.rack=${zones[i % zones.length]}`,
        `plugins.consensus.raft.listen=${address}`,
        `plugins.consensus.raft.members=[${members}]`,
        'plugins.service.metadata.cluster_name=north-1',
      ]),
    ),
  );
  const hosts = metadata.map((m) => new URL(m.url).host).join(', ');
  const storage = await Promise.all(
    ids('storage', storageCount).map((id, i) =>
      startKvsd(id, 'storage.yaml', [
        `node.rack=${zones[i % zones.length]}`,
        'node.threads=1',
        `plugins.service.storage.metadata=[${hosts}]`,
        'plugins.service.storage.memory_limit=16MiB',
        ...storageSettings,
      ]),
    ),
  );
  const dashboard = await startKvsd('dashboard-1', 'dashboard.yaml', [
    `plugins.service.dashboard.cluster=[${metadata.map((m) => m.url).join(', ')}]`,
  ]);
  const all = [dashboard, ...storage, ...metadata];

  return {
    metadata,
    storage,
    url: metadata[0]!.url,
    dashboard: dashboard.dashboard,
    kill: async () => {
      await Promise.all(all.map((s) => s.kill()));
    },
  };
}

export interface Joined extends Servers {
  all: Kvsd[];
}

/* As in sdk/manual/cluster.md, but without TLS: each server has both roles and a dashboard.
 * `own` has further settings by server. */
export async function startJoined(
  ids: string[],
  more: string[] = [],
  own: Record<string, string[]> = {},
): Promise<Joined> {
  const net = `127.${random()}.${random()}`;
  const etc = mkdtempSync(join(tmpdir(), 'kvs-pages-'));
  const words = ['token', 'new', '--role', 'admin', '--file', join(etc, 'tokens')];
  const token = execFileSync(KVSD, words, { encoding: 'utf8', stdio: 'pipe' }).trim();
  const all: Kvsd[] = [];

  writeFileSync(join(etc, 'cluster'), 'the-secret-of-this-cluster');
  for (const [i, id] of ids.entries()) {
    const settings = [
      'node.threads=1',
      `node.access={tokens_file: ${etc}/tokens, cluster_secret_file: ${etc}/cluster}`,
      `plugins.consensus.raft.listen=${await freeAddress(`${net}.${i + 1}`)}`,
      'plugins.service.storage.memory_limit=64MiB',
      ...(i > 0 ? [`plugins.service.metadata.join=${all[0]!.url}`] : []),
      ...more,
      ...(own[id] ?? []),
    ];

    all.push(await startKvsd(id, i > 0 ? 'join.yaml' : 'standalone.yaml', settings));
  }
  return {
    all,
    token,
    url: all[0]!.url,
    dashboard: all[0]!.dashboard,
    kill: async () => {
      await Promise.all(all.map((s) => s.kill()));
      rmSync(etc, { recursive: true });
    },
  };
}

function ready(child: ChildProcess): Promise<string> {
  return new Promise((done, fail) => {
    let text = '';
    const read = (part: Buffer) => {
      text += part.toString();
      const line = /event=ready .*\n/.exec(text)?.[0];

      if (line) {
        done(line);
      }
    };

    child.stdout!.on('data', read);
    child.stderr!.on('data', read);
    child.on('error', fail);
    child.on('exit', (code) => fail(new Error(`kvsd ended with ${code}:\n${text}`)));
  });
}

async function ended(child: ChildProcess): Promise<void> {
  if (child.exitCode === null && child.signalCode === null) {
    await new Promise((done) => {
      child.on('exit', done);
      child.kill('SIGKILL');
      setTimeout(done, ENDED_WITHIN_MS).unref();
    });
  }
}

/* Asks again and again until the answer is this one. */
export async function until<T>(answer: T, ask: () => Promise<T>): Promise<void> {
  while ((await ask()) !== answer) {
    await new Promise((done) => setTimeout(done, 200));
  }
}

export async function startBrowser(): Promise<Browser> {
  const path = (process.env['PATH'] ?? '')
    .split(delimiter)
    .flatMap((folder) =>
      ['chromium', 'chromium-browser', 'google-chrome'].map((name) => join(folder, name)),
    )
    .find(existsSync);

  if (!path) {
    throw new Error('no Chromium on PATH: install the package chromium');
  }
  return chromium.launch({
    executablePath: path,
    args: FLAGS,
    ignoreDefaultArgs: ['--hide-scrollbars'], // pages are that much narrower for most people
  });
}

/* Pages ask for live data as long as they are open: those of a test end with it. */
export async function closePages(browser: Browser): Promise<void> {
  await Promise.all(browser.contexts().map((c) => c.close()));
}

export interface Visit {
  page: Page;
  errors: string[]; // what the browser complained about, such as the Content-Security-Policy
}

export async function visit(
  browser: Browser,
  url: string,
  options: BrowserContextOptions = {},
): Promise<Visit> {
  const context = await browser.newContext({
    viewport: { width: 1440, height: 900 },
    ignoreHTTPSErrors: GIVEN !== null,
    ...options,
  });
  const page = await context.newPage();
  const errors: string[] = [];

  page.setDefaultTimeout(PATIENCE_MS);
  page.on('pageerror', (e) => errors.push(String(e)));
  page.on('console', (m) => {
    if (m.type() === 'error' && !m.text().startsWith('Failed to load resource')) {
      errors.push(m.text());
    }
  });
  await page.goto(url);
  return { page, errors };
}

export async function signIn(page: Page, role: string): Promise<void> {
  await page.getByLabel('User name').fill(role);
  await page.getByLabel('Password').fill(passwordOf(role));
  await page.getByRole('button', { name: 'Sign in' }).click();
  await page.locator('nav').waitFor({ state: 'attached' }); // on a phone it is closed
}
