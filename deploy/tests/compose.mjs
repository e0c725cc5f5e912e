// SPDX-License-Identifier: MIT
//
// Runs the services of compose.yaml from the image: they become healthy, serve the dashboard,
// and keep their data. The cluster accepts writes while any one of its servers is down.
//
//   node compose.mjs COMPOSE.yaml IMAGE_ROOT [ipv6]     ipv6: the network has no IPv4 addresses
import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { text } from 'node:stream/consumers';
import { parse } from 'yaml';
import { Project } from './containers.mjs';

const [file, root, family] = process.argv.slice(2);
const { services } = parse(readFileSync(file, 'utf8'), { merge: true });
const work = mkdtempSync(join(tmpdir(), 'kvs-compose-'));

const project = new Project(services, root, work, family === 'ipv6');
const [single, secret, ...members] = project.containers;
const servers = [single, ...members];

// Repeats a command in the container until it succeeds.
async function eventually(server, command) {
  for (let left = 300; ; left--) {
    try {
      return server.exec(command, '', 'pipe');
    } catch (error) {
      if (left === 0) throw new Error(`${error.message}\n${readFileSync(server.log, 'utf8').slice(-3000)}`);
      await sleep(200);
    }
  }
}

const healthy = (server) => eventually(server, server.service.healthcheck.test.slice(1));

async function hasDashboard(server) {
  server.exec(['kvsd', 'user', 'new', 'admin', '--role', 'admin', '--file', '/var/lib/kvs/data/users'], 'correct horse');
  const response = await fetch(`http://${server.host}:9207/session`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'kvs-dashboard': '1' },
    body: JSON.stringify({ name: 'admin', password: 'correct horse' }),
  });
  assert.ok(response.ok, await response.text());
}

async function speaksRedis(server) {
  const socket = connect(6379, server.address);
  socket.write('PING\r\nQUIT\r\n');
  assert.equal(await text(socket), '+PONG\r\n+OK\r\n');
}

// A web page whose own name resolves to this machine must not reach the API.
function refusesOtherNames(server) {
  const command = ['wget', '-q', '-O-', '--header', 'Host: shop.example', 'http://127.0.0.1:9200/v1/tables'];
  assert.throws(() => server.exec(command, '', 'pipe'), /403/);
}

async function oneServer() {
  single.exec(['kvsctl', 'tables', 'create', 'notes']);
  single.exec(['kvsctl', 'items', 'put', 'notes', 'first', 'hello']);
  await single.stop();
  single.start();
  await healthy(single);
  assert.equal(single.exec(['kvsctl', 'items', 'get', 'notes', 'first']).trim(), 'hello');
}

async function threeServers() {
  members[0].exec(['kvsctl', 'tables', 'create', 'notes', '--replication-factor', '3']);
  for (const [i, down] of members.entries()) {
    const other = members[(i + 1) % members.length];
    await eventually(other, ['kvsctl', 'cluster', 'status']);
    down.process.kill('SIGKILL');
    await down.ended;
    await eventually(other, ['kvsctl', 'items', 'put', 'notes', down.name, 'written']);
    down.start();
    await healthy(down);
    assert.equal((await eventually(down, ['kvsctl', 'items', 'get', 'notes', down.name])).trim(), 'written');
  }
  await Promise.all(members.map((server) => server.stop()));
  members.forEach((server) => server.start());
  await eventually(members[0], ['kvsctl', 'cluster', 'status']);
}

try {
  secret.start();
  assert.equal(await secret.ended, 0);
  servers.forEach((server) => server.start());
  for (const server of servers) {
    await healthy(server);
    await hasDashboard(server);
    await speaksRedis(server);
    refusesOtherNames(server);
  }
  await oneServer();
  await threeServers();
  console.log('compose: one server and three servers are healthy, and keep their data');
} finally {
  project.end();
  rmSync(work, { recursive: true, force: true });
}
