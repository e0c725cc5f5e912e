// SPDX-License-Identifier: MIT
// The jobs of ../queues.py. With an argument, it adds jobs until the file `stop` exists; without, it does them.
const { appendFileSync, existsSync } = require('node:fs');
const { setTimeout: sleep } = require('node:timers/promises');
const { Queue, Worker } = require('bullmq');

const connection = { host: '127.0.0.1', port: Number(new URL(process.env.REDIS_URL).port) };

async function add(round) {
  const queue = new Queue('notes', { connection });
  for (let n = 0; !existsSync('stop'); n++) {
    const name = `bullmq-${round}-${n}`;
    await queue.add(name, {}, { delay: n % 10 === 9 ? 12000 : 0, priority: n % 7 === 6 ? 2 : 0 });
    appendFileSync('added', `${name}\n`);
    await sleep(3);
  }
  await queue.close();
}

async function work({ name }) {
  if (name.endsWith('-5') && !existsSync('hurry')) {
    appendFileSync('begun', `${name}\n`);
    await new Promise(() => {});
  }
  await sleep(existsSync('hurry') ? 0 : 200);
  appendFileSync('done', `${name}\n`);
}

if (process.argv[2]) add(process.argv[2]);
else new Worker('notes', work, { connection, concurrency: 5, lockDuration: 3000, stalledInterval: 1000, maxStalledCount: 9 });
