// SPDX-License-Identifier: MIT
//
// A gRPC client based on @grpc/grpc-js; see ../node.sh, ../leader.sh.
//
//   client.js PROTO_DIR TARGET services|outlast|refused [PKI_DIR NAME]
//   client.js PROTO_DIR TARGET,TARGET.. leaders
'use strict';

const assert = require('assert');
const fs = require('fs');
const path = require('path');
const grpc = require('@grpc/grpc-js');
const loader = require('@grpc/proto-loader');

const [protoDir, targets, what, pkiDir, name] = process.argv.slice(2);
const target = targets.split(',')[0];
const files = ['kvs/v1/items.proto', 'kvs/v1/tables.proto', 'kvs/v1/cluster.proto',
  'grpc/health/v1/health.proto', 'grpc/reflection/v1/reflection.proto'];
const root = grpc.loadPackageDefinition(loader.loadSync(files,
  {includeDirs: [protoDir], longs: Number, enums: String, keepCase: true, defaults: true}));
const read = (file) => fs.readFileSync(path.join(pkiDir, file));
const credentials = pkiDir === undefined
  ? grpc.credentials.createInsecure()
  : grpc.credentials.createSsl(read('ca.pem'), read(name + '.key'), read(name + '.pem'));
const options = {'grpc.max_receive_message_length': 64 << 20};
const items = new root.kvs.v1.Items(target, credentials, options);
const tables = new root.kvs.v1.Tables(target, credentials, options);
const cluster = new root.kvs.v1.Cluster(target, credentials, options);
const health = new root.grpc.health.v1.Health(target, credentials);
const reflection = new root.grpc.reflection.v1.ServerReflection(target, credentials);

const PATIENCE = 240000; // ms; only ends calls that hang, not those on a busy machine
const inTime = () => ({deadline: Date.now() + PATIENCE});

// Resolves to the response or the error.
const unary = (client, method, request, call = inTime()) => new Promise((resolve) => {
  client[method](request, new grpc.Metadata(), call, (error, reply) => resolve(error || reply));
});

// Resolves to all messages of a stream and its status. `each` may cancel it.
const stream = (call, each = () => {}) => new Promise((resolve) => {
  const messages = [];
  call.on('data', (m) => { messages.push(m); each(call, messages.length); });
  call.on('error', (error) => resolve({messages, code: error.code}));
  call.on('end', () => resolve({messages, code: 0}));
});

async function fails(promise, code) {
  const error = await promise;
  assert.strictEqual(error.code, code, `${error.code} ${error.details}, not ${code}`);
  return error;
}

async function testItems(table) {
  let reply = await unary(tables, 'Create', {spec: {name: table, partitions: 4,
    max_value_bytes: '16MiB', indexes: [{name: 'color', type: 'string'}]}});
  assert.strictEqual(reply.name, table);
  await fails(unary(tables, 'Create', {spec: {name: table}}), 6);
  reply = await unary(items, 'Put', {table, key: Buffer.from('a'), value: Buffer.from('hello'),
    indexes: {color: {values: [{text: 'red'}]}}});
  assert.strictEqual(reply.status, 201);
  reply = await unary(items, 'Get', {table, key: Buffer.from('a')});
  assert.strictEqual(reply.value.toString(), 'hello');
  await fails(unary(items, 'Get', {table, key: Buffer.from('none')}), 5);
  await fails(unary(items, 'Get', {table, key: Buffer.alloc(0)}), 3);
  const error = await fails(
    unary(items, 'Put', {table, key: Buffer.from('a'), if_absent: true}), 9);
  const problem = JSON.parse(error.metadata.get('kvs-problem-bin')[0].toString());
  assert.strictEqual(problem.code, 'precondition_failed');
  const value = Buffer.alloc(3 << 20, 7);
  reply = await unary(items, 'Put', {table, key: Buffer.from('big'), value});
  assert.strictEqual(reply.status, 201);
  reply = await unary(items, 'Get', {table, key: Buffer.from('big')});
  assert(reply.value.equals(value));
  await fails(unary(items, 'Put', {table, key: Buffer.from('b'), value: Buffer.alloc(20 << 20)}), 8);
}

async function testStreams(table) {
  const operations = [];
  for (let i = 0; i < 5000; i++) {
    operations.push({op: 'OP_PUT', key: Buffer.from(`k${i}`), value: Buffer.alloc(500)});
  }
  const batch = await unary(items, 'Batch', {table, operations});
  assert.strictEqual(batch.results.filter((r) => r.status === 201).length, 5000);
  let got = await stream(items.List({table, prefix: Buffer.from('k')}, inTime()));
  assert.deepStrictEqual([got.code, got.messages.length], [0, 5000]);
  got = await stream(items.Query({table, index: 'color', eq: Buffer.from('red')}, inTime()));
  assert.deepStrictEqual(got.messages.map((m) => m.key.toString()), ['a']);
  for (let i = 0; i < 100; i++) {
    got = await stream(items.List({table, prefix: Buffer.from('k')}), (call, n) => { if (n === 5) call.cancel(); });
    assert.strictEqual(got.code, 1);
  }
  for (let ms = 300; ms < PATIENCE; ms *= 2) { // on a busy machine, the deadline may come before the first map
    got = await stream(cluster.Watch({}, {deadline: Date.now() + ms}));
    assert.strictEqual(got.code, 4);
    if (got.messages.length > 0) break;
  }
  assert.strictEqual(got.messages.length, 1);
  const call = reflection.ServerReflectionInfo(inTime());
  const answers = stream(call, (c, n) => { if (n < 3) c.write({list_services: ''}); else c.end(); });
  call.write({file_containing_symbol: 'kvs.v1.Items'});
  got = await answers;
  assert.deepStrictEqual([got.code, got.messages.length], [0, 3]);
  assert(got.messages[1].list_services_response.service.some((s) => s.name === 'kvs.v1.Items'));
}

async function testRefusals() {
  const Client = grpc.makeClientConstructor({Nope: {path: '/kvs.v1.Items/Nope',
    requestStream: false, responseStream: false, requestSerialize: (x) => x,
    responseDeserialize: (x) => x}}, 'Nope');
  await fails(unary(new Client(target, credentials), 'Nope', Buffer.alloc(0)), 12);
  const packed = new root.kvs.v1.Items(target, credentials,
    {'grpc.default_compression_algorithm': 2});
  await fails(unary(packed, 'Put', {table: 't', key: Buffer.from('z'), value: Buffer.alloc(4096)}),
    12);
  assert.strictEqual((await unary(health, 'Check', {})).status, 'SERVING');
  await fails(unary(health, 'Check', {service: 'none'}), 5);
}

async function testConcurrent(table) {
  await Promise.all(Array.from({length: 64}, async (_, n) => {
    for (let i = 0; i < 20; i++) {
      const key = Buffer.from(`c${n}-${i}`);
      assert((await unary(items, 'Put', {table, key, value: key})).status);
      assert((await unary(items, 'Get', {table, key})).value.equals(key));
    }
  }));
}

// A client that uses several servers and follows their leaders.
class Follower {
  constructor() {
    this.hosts = targets.split(',').map((t) => ({name: t.replace(/:\d+$/, ''),
      items: new root.kvs.v1.Items(t, credentials, options)}));
    this.at = 0;
    this.followed = this.failed = 0;
  }

  // After UNAVAILABLE, continues with the leader named in the trailer, or with the next server. After
  // DEADLINE_EXCEEDED the result is unknown, but these puts can be repeated.
  async ask(method, request) {
    for (;;) {
      const reply = await new Promise((resolve) => {
        const metadata = new grpc.Metadata();
        metadata.set('kvs-route', 'direct');
        this.hosts[this.at].items[method](request, metadata, {deadline: Date.now() + 5000},
          (error, answer) => resolve(error || answer));
      });
      if (reply.code === undefined) {
        return reply;
      }
      assert([4, 14].includes(reply.code), `${reply.code} ${reply.details}`);
      const leader = reply.metadata.get('kvs-leader')[0];
      if (leader) {
        this.at = this.hosts.findIndex((h) => h.name === new URL(leader).hostname);
        assert(this.at >= 0, `the leader ${leader} is none of the servers`);
        this.followed++;
      } else {
        this.failed++;
        this.at = (this.at + 1) % this.hosts.length;
        await new Promise((resolve) => setTimeout(resolve, 50));
      }
    }
  }
}

const TESTS = {
  // Several clients write to the current leaders until 100 writes after the first failure. Then all
  // acknowledged writes must exist.
  async leaders() {
    assert.strictEqual((await unary(tables, 'Get', {table: 't'})).name, 't'); // of a metadata server
    const clients = Array.from({length: 8}, () => new Follower());
    const written = [];
    const failed = () => clients.some((c) => c.failed > 0);
    await Promise.all(clients.map(async (client, n) => {
      for (let i = 0, after = 0; after < 100; i++, after += failed() ? 1 : 0) {
        const key = Buffer.from(`l${n}-${i}`);
        const reply = await client.ask('Put', {table: 't', key, value: key});
        assert([201, 204].includes(reply.status), `put of ${key}: ${reply.status}`);
        written.push(key);
        if (written.length === 400) {
          console.log('asking');
        }
      }
    }));
    assert(clients.every((c) => c.followed > 0), 'a client was never redirected to a leader');
    for (const key of written) {
      const reply = await clients[0].ask('Get', {table: 't', key});
      assert(reply.value.equals(key), `${key} is lost`);
    }
    console.log(`written ${written.length}, followed ${clients.map((c) => c.followed)},` +
      ` failed ${clients.map((c) => c.failed)}`);
  },
  async services() {
    const table = pkiDir === undefined ? 'plain' : 'secure';
    await testItems(table);
    await testStreams(table);
    await testRefusals();
    await testConcurrent(table);
  },
  // All writes that were acknowledged before and after the server was killed must exist.
  async outlast() {
    const written = new Set();
    let failed = 0;
    for (let i = 0; failed === 0 || written.size === 0 || !written.has(i - 1); i++) {
      const key = Buffer.from(`o${i}`);
      const reply = await unary(items, 'Put', {table: 'plain', key, value: key});
      if (reply.status === 201) {
        written.add(i);
      } else {
        assert([4, 14].includes(reply.code), `${reply.code} ${reply.details}`);
        failed++;
        await new Promise((resolve) => setTimeout(resolve, 20));
      }
      if (i === 20) {
        console.log('asking');
      }
    }
    for (const i of written) {
      const reply = await unary(items, 'Get', {table: 'plain', key: Buffer.from(`o${i}`)});
      assert(reply.value && reply.value.toString() === `o${i}`, `o${i} is lost`);
    }
  },
  async refused() {
    await fails(unary(health, 'Check', {}, {deadline: Date.now() + PATIENCE}), 14);
  },
};

TESTS[what]().then(() => process.exit(0), (error) => {
  console.error(error);
  process.exit(1);
});
