// SPDX-License-Identifier: MIT
// Makes the suite's calls with the JavaScript client. This is CommonJS, because the other tests use
// modules. With --fetch it uses the client for browsers.
'use strict';
const { join } = require('node:path');
const { createInterface } = require('node:readline');
const { pathToFileURL } = require('node:url');

const dist = join(__dirname, '../../sdk/javascript/dist');
const camel = (name) =>
  name.replace(/_(.)/g, (_, letter) => letter.toUpperCase());
const options = (o) =>
  Object.fromEntries(Object.entries(o).map(([k, v]) => [camel(k), v]));
const isOptions = (v) =>
  typeof v === 'object' && v !== null && !Array.isArray(v);
const READ = {
  put_json: JSON.parse,
  put_bytes: (hex) => Buffer.from(hex, 'hex'),
};

async function main() {
  const kvs = process.argv.includes('--fetch')
    ? await import(pathToFileURL(join(dist, 'browser.js')))
    : require(join(dist, 'cjs/index.js'));

  /** Converts a result to the form that the suite compares. */
  function shown(result) {
    if (result instanceof kvs.BatchFailed) return result.results.map(shown);
    if (result instanceof kvs.KvsError) {
      const {
        name: error,
        code,
        outcome,
        version,
        idempotencyKey,
        message: detail,
      } = result;
      return { error, code, outcome, version, keyed: !!idempotencyKey, detail };
    }
    if (Array.isArray(result)) return result.map(shown);
    if (!(result instanceof kvs.Item)) return result;
    if (result.value instanceof Uint8Array)
      return { bytes: Buffer.from(result.value).toString('hex') };
    return result.contentType.includes('json')
      ? { json: JSON.stringify(result.value) }
      : result.value;
  }

  async function run(client, [name, ...args]) {
    if (name === 'request') return client.request(...args);
    if (name === 'together')
      return Promise.all(args.map((call) => attempt(client, call)));
    const more = isOptions(args.at(-1)) ? options(args.pop()) : {};
    const table = client.table(more.table ?? 't');
    if (name === 'watch') {
      const changes = await table.watch(more.prefix, more);
      for (const call of more.do ?? []) await run(client, call);
      const seen = [];
      while (seen.length < args[0]) seen.push((await changes.next()).value);
      return seen.map(({ kind, key }) => `${kind} ${key}`);
    }
    if (name === 'lock') {
      const work = async (lock) => {
        while (more.untilLost && lock.left > 0)
          await new Promise((go) => setTimeout(go, 10));
        return answer(client, more.do ?? []);
      };
      return table.lock(args[0], work, more);
    }
    if (name === 'batch' || name === 'atomic') {
      const batch = table.batch({ atomic: name === 'atomic' });
      for (const [kind, ...operands] of args)
        batch[kind](...positional(kind, operands));
      return batch.run(more);
    }
    if (READ[name]) return table.put(args[0], READ[name](args[1]), more);
    if (name === 'list' || name === 'query') {
      const keys = [];
      if (name === 'list') args.length = 1;
      for await (const item of table[name](...args, more)) keys.push(item.key);
      return keys;
    }
    return table[name](...positional(name, [...args, more]));
  }

  /** Puts the options in their position, even if an argument before them is missing. */
  function positional(name, args) {
    const more = isOptions(args.at(-1)) ? options(args.pop()) : {};
    args.length = { get: 1, wait: 1, delete: 1, put: 2, add: 2, touch: 2 }[
      name
    ];
    return [...args, more];
  }

  /** Resolves to the result of a call, or to its error. */
  const attempt = (client, call) => run(client, call).catch((e) => e);

  async function answer(client, calls) {
    const results = [];
    for (const call of calls)
      results.push(shown(await attempt(client, call)) ?? null);
    return results;
  }

  let client;
  for await (const line of createInterface({ input: process.stdin })) {
    const { endpoints, calls, timeout, try_timeout, token, max_answer } =
      JSON.parse(line);
    if (endpoints) {
      client?.close();
      client = kvs.connect(endpoints, {
        timeout: `${timeout}ms`,
        tryTimeout: try_timeout && `${try_timeout}ms`,
        token,
        maxAnswer: max_answer,
      });
    }
    console.log(JSON.stringify(await answer(client, calls)));
  }
  client?.close();
}

main();
