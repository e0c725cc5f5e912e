// SPDX-License-Identifier: MIT
// The JavaScript client, compared with node:http and ioredis; see client_speed.py. Run it in a folder with ioredis.
//
//   client_speed.mjs KVS_URL REDIS_PORT
import http from 'node:http';
import { createRequire } from 'node:module';

import { connect } from '../../../sdk/javascript/dist/index.js';

const Redis = createRequire(`${process.cwd()}/`)('ioredis');
const [ONE, MANY, AT_ONCE] = [4000, 20000, 64];
const VALUE = Buffer.alloc(100, 'x');

async function microseconds(call) {
  const began = performance.now();
  for (let i = 0; i < ONE; i++) await call();
  return ((performance.now() - began) / ONE) * 1000;
}

async function perSecond(write) {
  let i = 0;
  const began = performance.now();
  const work = async () => {
    while (i < MANY) await write(`k${i++}`, VALUE);
  };
  await Promise.all(Array.from({ length: AT_ONCE }, work));
  return (MANY / (performance.now() - began)) * 1000;
}

const [url, port] = process.argv.slice(2);
const client = connect(url);
await client.createTable('speed', { ifAbsent: true });
const table = client.table('speed');
await table.put('k', VALUE);

const agent = new http.Agent({ keepAlive: true });
const bare = () =>
  new Promise((done, fail) => {
    const request = http.get(`${url}/v1/tables/speed/items/k`, { agent }, (answer) => {
      answer.on('data', () => {});
      answer.on('end', done);
    });
    request.on('error', fail);
  });

const redis = new Redis(Number(port), '127.0.0.1');
for (const call of [() => table.get('k'), bare]) await microseconds(call); // the first is compiled
console.log('one', await microseconds(() => table.get('k')), await microseconds(bare));
console.log('many', await perSecond((k, v) => table.put(k, v)), await perSecond((k, v) => redis.set(k, v)));
redis.disconnect();
agent.destroy();
