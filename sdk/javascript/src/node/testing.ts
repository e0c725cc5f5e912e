// SPDX-License-Identifier: MIT
// A throw-away server for the tests of an application: 'kvs/testing'.

import { spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

import { connect, type Client } from '../index.js';

const START_MS_MAX = 60_000;
const SETTINGS = `
node: {id: test, threads: 1, log: {level: warn}}
plugins:
  transport: {rest: {listen: "127.0.0.1:0"}}
  compression: {lz4: {}, zlib: {}}
  persistence: {wal: {}}
  index: {btree: {}, hash: {}}
  consensus: {raft: {}}
  service: {metadata: {}, storage: {}}
`;

export interface TestServer {
  readonly url: string;
  readonly client: Client;
  /** Closes the client, stops the server and removes its data. */
  readonly close: () => Promise<void>;
}

/** Starts an empty kvsd on a free port. `program` is its path; the default is
 * the variable KVSD, or else kvsd in the PATH. */
export async function startServer(
  program = process.env.KVSD || 'kvsd',
): Promise<TestServer> {
  const folder = mkdtempSync(join(tmpdir(), 'kvs-'));
  const [settings, data] = [join(folder, 'kvsd.yaml'), join(folder, 'data')];
  writeFileSync(settings, SETTINGS);
  const server = spawn(
    program,
    ['-c', settings, '--set', `node.data_dir=${data}`],
    {
      stdio: ['ignore', 'ignore', 'pipe'],
    },
  );
  let log = '';
  let hasEnded = false;
  server.stderr.on('data', (text) => (log += text));
  server.on('error', ({ message }) => {
    log += `${message}: install kvs-server, or set the variable KVSD to the path of kvsd`;
  });
  const ended = new Promise((resolve) => server.on('close', resolve)).then(
    () => (hasEnded = true),
  );
  const remove = () => {
    server.kill('SIGKILL');
    rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
  };
  process.once('exit', remove);
  const stop = async () => {
    process.off('exit', remove);
    server.kill('SIGKILL');
    await ended;
    remove();
  };

  const deadline = Date.now() + START_MS_MAX;
  while (!hasEnded && Date.now() < deadline) {
    const url = await readyUrl(join(data, 'endpoints.json'));
    if (url === undefined) {
      await sleep(10);
      continue;
    }
    const client = connect(url);
    return { url, client, close: () => (client.close(), stop()) };
  }
  await stop();
  throw new Error(`kvsd did not become ready. Its log:\n${log}`);
}

async function readyUrl(endpoints: string): Promise<string | undefined> {
  let client: Client | undefined;
  try {
    const [url] = JSON.parse(readFileSync(endpoints, 'utf8')).endpoints.rest;
    client = connect(url, { timeout: '1s' });
    await client.request('GET', '/readyz');
    return url;
  } catch {
    return undefined; // it is still starting
  } finally {
    client?.close();
  }
}
