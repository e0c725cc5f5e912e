// SPDX-License-Identifier: MIT
//
// The pods of the chart really form a cluster: replicas are spread over zones, tokens are required, and no write is
// lost or fails permanently while all servers are restarted one after another. With TLS, the cluster forms and
// responds.
//
//   node chart.mjs RENDERED.yaml IMAGE_ROOT [ipv6]     ipv6: the pods have no IPv4 addresses
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { text } from 'node:stream/consumers';
import { connect as connectTls } from 'node:tls';
import { read } from './manifests.mjs';
import { names } from './monitoring.mjs';
import { Cluster } from './pods.mjs';

const [rendered, root, family] = process.argv.slice(2);
const work = mkdtempSync(join(tmpdir(), 'kvs-chart-'));
const cluster = new Cluster(read(rendered), root, work, family === 'ipv6');
const token = (name) =>
  `Bearer ${Buffer.from(cluster.one('Secret', 'kvs-access').data[`${name}-token`], 'base64')}`;

// Sends a request like a service of Kubernetes: to any pod that is known to be ready.
function ask(service, path, { authorization = token('admin'), ...options } = {}) {
  const pods = cluster.serving(service).filter((pod) => pod.isReady);
  const pod = pods[Math.floor(Math.random() * pods.length)];
  return fetch(pod.url('api') + path, { headers: { authorization }, signal: AbortSignal.timeout(15000), ...options });
}

async function forms() {
  await cluster.start();
  const { nodes } = await (await ask('kvs-metadata', '/v1/nodes')).json();
  assert.deepEqual(nodes.map((node) => node.rack).sort(), ['zone-0', 'zone-0', 'zone-1', 'zone-2']);
  const admin = cluster.pod('kvs-dashboard-0');
  admin.exec(['kvsctl', 'tables', 'create', 'notes', '--replication-factor', '3', '--min-in-sync-replicas', '2']);
  await healthy(admin);
}

// New replicas must catch up; until then the exit status of `cluster status` is 8.
async function healthy(admin) {
  for (let left = 100; ; left--) {
    try {
      return admin.exec(['kvsctl', 'cluster', 'status']);
    } catch (error) {
      if (error.status !== 8 || left === 0) throw error;
      await sleep(200);
    }
  }
}

async function asksForTokens() {
  const item = '/v1/tables/notes/items/first';
  assert.equal((await ask('kvs', item, { authorization: '' })).status, 401);
  assert.equal((await ask('kvs', item, { authorization: token('viewer'), method: 'PUT', body: 'x' })).status, 403);
  assert.equal((await ask('kvs', '/metrics', { authorization: '' })).status, 401);
  assert.equal((await ask('kvs', '/metrics', { authorization: token('viewer') })).status, 200);
}

async function hasDashboard() {
  const pod = cluster.pod('kvs-dashboard-0');
  pod.exec(['kvsd', 'user', 'new', 'ann', '--role', 'viewer', '--file', '/var/lib/kvs/users'], 'correct horse\n');
  assert.match(await (await fetch(pod.url('pages'))).text(), /\/assets\//);
  const session = await fetch(`${pod.url('pages')}/session`, {
    method: 'POST',
    headers: { 'KVS-Dashboard': '1', 'Content-Type': 'application/json' },
    body: JSON.stringify({ name: 'ann', password: 'correct horse' }),
  });
  assert.equal(session.status, 200);
  const cookie = session.headers.get('set-cookie').split(';')[0];
  const answer = await (await fetch(`${pod.url('pages')}/v1/cluster`, { headers: { cookie } })).json();
  assert.equal(answer.status, 'healthy');
}

// All metrics used by the alerts and the Grafana dashboard exist.
async function hasMetrics() {
  const texts = await Promise.all(
    cluster.servers.map((pod) => fetch(`${pod.url('api')}/metrics`, { headers: { authorization: token('viewer') } })),
  );
  const there = (await Promise.all(texts.map((answer) => answer.text()))).join('');
  const wanted = [...names].filter((name) => cluster.isSecure || !name.startsWith('kvs_tls_'));
  assert.deepEqual(wanted.filter((name) => !there.includes(`# TYPE ${name} `)), []);
}

// Sends requests with the prefix /shop, as an ingress forwards them.
async function hasShop() {
  const shop = `${cluster.pod('kvs-shop-0').url('pages')}/shop`;
  assert.match(await (await fetch(shop)).text(), /id="cart"/);
  assert.equal(Object.keys(await (await fetch(`${shop}/products`)).json()).length, 6);
  assert.deepEqual(await (await fetch(`${shop}/cart/cup`, { method: 'POST' })).json(), { cup: 1 });
}

async function speaksRedis() {
  const [pod] = cluster.serving('kvs-redis');
  const socket = (cluster.isSecure ? connectTls : connect)(6379, pod.address);
  socket.write(`INCR visits\r\nAUTH ${token('admin').split(' ')[1]}\r\nINCR visits\r\nQUIT\r\n`);
  assert.match(await text(socket), /^-NOAUTH.*\r\n\+OK\r\n:1\r\n\+OK\r\n$/);
}

async function servesConfiguration() {
  const answer = await ask('kvs-config', '/v1/config/shop/prod');
  assert.equal((await answer.json()).config.currency, 'USD');
}

// Like the client library: repeats requests whose response is retryable. Returns how often.
async function write(i) {
  for (let tries = 0; ; tries++) {
    const answer = await ask('kvs', `/v1/tables/notes/items/${i}`, { method: 'PUT', body: String(i) });
    if (answer.ok) return tries;
    const problem = await answer.json();
    if (!problem.retryable || tries === 10) throw new Error(JSON.stringify(problem));
    await sleep(problem.retry_after_ms);
  }
}

// Restarts all servers, one after another, while a client writes continuously.
async function rolls() {
  const written = [];
  const failed = [];
  let repeated = 0;
  let rolling = true;
  const writer = (async () => {
    for (let i = 0; rolling; i++) {
      try {
        repeated += await write(i);
        written.push(i);
      } catch (error) {
        failed.push(String(error.cause ?? error));
      }
    }
  })();
  for (const kind of ['metadata', 'storage']) await cluster.roll(`kvs-${kind}`);
  rolling = false;
  await writer;
  for (const i of written) {
    assert.equal(await (await ask('kvs', `/v1/tables/notes/items/${i}`)).text(), String(i));
  }
  console.log(`chart: ${written.length} writes while every server was restarted, ${repeated} repeated, ${failed.length} failed`);
  assert.deepEqual(failed, []);
}

// The steps of the README for a metadata server that lost its disk.
async function replacesMember() {
  const pod = cluster.pod('kvs-metadata-1');
  const admin = cluster.pod('kvs-dashboard-0');
  const { data } = cluster.one('ConfigMap', 'kvs-metadata');
  await pod.stop();
  rmSync(join(pod.folder, 'data'), { recursive: true });
  data['kvs.yaml'] = data['kvs.yaml'].replace('join: false', 'join: true');
  pod.start();
  admin.exec(['kvsctl', 'quorum', 'remove', pod.name]);
  admin.exec(['kvsctl', 'quorum', 'add', pod.name, `${pod.name}.kvs-metadata.default.svc:9310`]);
  await pod.ready();
  const members = admin.exec(['kvsctl', 'quorum', 'list']).trim().split('\n').map(JSON.parse);
  assert.deepEqual(members.map((m) => m.role), ['voter', 'voter', 'voter']);
}

// The steps of the README for reducing the number of storage servers.
async function shrinks() {
  const admin = cluster.pod('kvs-dashboard-0');
  admin.exec(['kvsctl', 'nodes', 'remove', 'kvs-storage-3']);
  await cluster.pod('kvs-storage-3').stop();
  await healthy(admin);
  assert.equal(admin.exec(['kvsctl', 'nodes', '-o', 'name']), 'kvs-storage-0\nkvs-storage-1\nkvs-storage-2\n');
}

const steps = [forms, asksForTokens, hasDashboard, hasShop, speaksRedis, servesConfiguration, hasMetrics];
if (!cluster.isSecure) steps.push(rolls, replacesMember, shrinks);
try {
  for (const step of steps) {
    await step();
    console.log(`chart: ${step.name}`);
  }
  await Promise.all(cluster.pods.filter((pod) => pod.process.exitCode === null).map((pod) => pod.stop()));
} finally {
  cluster.end();
  rmSync(work, { recursive: true, force: true });
}
