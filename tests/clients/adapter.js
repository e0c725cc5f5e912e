// SPDX-License-Identifier: MIT
// Makes the suite's calls with the JavaScript client. This is CommonJS, because
// the other tests use modules. With --fetch it uses the client for browsers.
'use strict';
const { readFileSync } = require('node:fs');
const { join } = require('node:path');
const { createInterface } = require('node:readline');
const { setTimeout: sleep } = require('node:timers/promises');
const { pathToFileURL } = require('node:url');

/** Milliseconds until a call is interrupted, or its client is closed. */
const SOON = 200;
/** How many arguments come before the options. */
const OPERANDS = {
  get: 1,
  wait: 1,
  delete: 1,
  list: 1,
  query: 1,
  put: 2,
  add: 2,
  touch: 2,
};

let kvs;

/** Splits a call into its name, its operands and its options. */
function parse([name, ...operands]) {
  const last = operands.at(-1);
  const given = last?.constructor === Object ? operands.pop() : {};
  const camel = (text) => text.replace(/_(.)/g, (_, c) => c.toUpperCase());
  const entries = Object.entries(given).map(([k, v]) => [camel(k), v]);
  operands.length = OPERANDS[name] ?? operands.length;
  if (name === 'add' && operands[1] === undefined) operands[1] = 1;
  return { name, operands, options: Object.fromEntries(entries) };
}

/** Converts a result to the form that the suite compares. */
function shown(result) {
  if (result instanceof kvs.KvsError) {
    const {
      name,
      code,
      outcome,
      version,
      reason,
      idempotencyKey: key,
    } = result;
    return {
      error: name,
      code,
      outcome,
      version,
      reason,
      key,
      operation: result.operation,
      index: result.index,
      keyed: !!key,
      detail: result.message,
    };
  }
  if (result instanceof Error) throw result;
  if (Array.isArray(result)) return result.map(shown);
  if (!(result instanceof kvs.Item)) return result ?? null;
  if (!result.data) return result.version; // after a patch without select
  const { value, contentType } = result;
  if (value instanceof Uint8Array)
    return { bytes: Buffer.from(value).toString('hex') };
  return contentType.includes('json') ? { json: JSON.stringify(value) } : value;
}

/** Has a method for each call that is more than a method of Table. */
class Calls {
  constructor(question) {
    const { endpoints, timeout, try_timeout, token, max_answer, ...rest } =
      question;
    this.question = question;
    this.client = kvs.connect(endpoints, {
      timeout: `${timeout}ms`,
      tryTimeout: try_timeout && `${try_timeout}ms`,
      token,
      tokenFile: rest.token_file,
      tls: rest.ca_file && { ca: readFileSync(rest.ca_file) },
      maxAnswer: max_answer,
    });
    this.table = this.client.table('t');
  }

  tableFor(options) {
    const { table: name = 't', within, read } = options;
    delete options.table;
    delete options.within;
    delete options.read;
    const isOther = name !== 't' || read;
    const table = isOther ? this.client.table(name, { read }) : this.table;
    return within ? table.within(within) : table;
  }

  /** Resolves to the result of a call, or to its error. */
  async attempt(words, more = {}) {
    const { name, operands, options } = parse(words);
    Object.assign(options, more);
    try {
      if (this[name]) return await this[name](operands, options);
      const table = this.tableFor(options);
      const result = await table[name](...operands, options);
      if (name !== 'list' && name !== 'query') return result;
      const keys = [];
      for await (const item of result) keys.push(item.key);
      return keys;
    } catch (e) {
      return e;
    }
  }

  async all(calls = []) {
    const results = [];
    for (const words of calls) results.push(await this.attempt(words));
    return results;
  }

  request(operands) {
    return this.client.request(...operands);
  }

  patch([key, text], options) {
    return this.tableFor(options).patch(key, JSON.parse(text), options);
  }

  increment([key, path, by], options) {
    return this.tableFor(options).patch(key, kvs.increment(path, by), options);
  }

  async pages([most], { index, cursor, ...options }) {
    const table = this.tableFor(options);
    const keys = [];
    const values = [];
    do {
      const page = await table.page(index, { ...options, cursor });
      keys.push(page.items.map(({ key }) => key));
      values.push(...shown(page.items));
      cursor = page.next;
    } while (cursor && keys.length < most);
    return { keys, values, next: cursor };
  }

  count(_, { index, ...options }) {
    return this.tableFor(options).count(index, options);
  }

  add_index([name, definition], options) {
    return this.table.addIndex(name, definition, options).then(() => true);
  }

  drop_index([name]) {
    return this.table.dropIndex(name).then(() => true);
  }

  where([template, value]) {
    return kvs.where(template, value);
  }

  async slow_list([pauseMs]) {
    const keys = [];
    for await (const item of this.table.list()) {
      if (keys.push(item.key) === 1) await sleep(pauseMs);
    }
    return keys;
  }

  async create_table([name]) {
    const table = await this.client.createTable(name, { ifAbsent: true });
    return table.name === name;
  }

  put_json([key, text]) {
    return this.table.put(key, JSON.parse(text));
  }

  put_bytes([key, hex]) {
    return this.table.put(key, Buffer.from(hex, 'hex'));
  }

  update([key, suffix], options) {
    return this.tableFor(options).update(
      key,
      (item) => item.value + suffix,
      options,
    );
  }

  batch(operations, { atomic, whole, ...more }) {
    const batch = this.tableFor(more).batch({ atomic });
    for (const { name, operands, options } of operations.map(parse)) {
      if (name === 'patch') operands[1] = JSON.parse(operands[1]);
      batch[name](...operands, options);
    }
    return batch.run(more).catch((e) => (whole ? e : (e.results ?? e)));
  }

  atomic(operations, options) {
    return this.batch(operations, { ...options, atomic: true });
  }

  /** Like `parse`, for an operation of a transaction. */
  parseStep(words) {
    const { name, operands, options } = parse(words);
    if (name === 'patch') operands[1] = JSON.parse(operands[1]);
    return { name, operands: [this.tableFor(options), ...operands], options };
  }

  commit(operations, more) {
    const transaction = this.client.operations();
    for (const words of operations) {
      const { name, operands, options } = this.parseStep(words);
      transaction[name](...operands, options);
    }
    return transaction.commit(more);
  }

  read(gets) {
    return this.client.read(gets.map((get) => this.parseStep(get).operands));
  }

  async ask(tx, [kind, first, second]) {
    const { table } = this;
    if (kind === 'count') return tx.count(table, { prefix: first });
    if (kind === 'sum')
      return (await tx.stats(table, { prefix: first, of: second })).exactSum;
    const options = { eq: second, descending: true, limit: 2 };
    return (await tx.query(table, first, options)).map((i) => i.key).join(' ');
  }

  async transaction(steps) {
    const raised = new Error('raised');
    let runs = 0;
    const work = async (tx) => {
      const got = [];
      runs++;
      for (const words of steps) {
        const { name, operands, options } = this.parseStep(words);
        if (name === 'raise') throw raised;
        if (name === 'meanwhile') {
          const other = new Calls(this.question);
          await other.all(runs === 1 ? words.slice(1) : []);
          other.client.close();
        } else if (name === 'bypass') {
          got.push(...(await this.all(words.slice(1))));
        } else if (['count', 'sum', 'last'].includes(name)) {
          got.push(await this.ask(tx, words));
        } else if (name === 'get') {
          got.push(await tx.get(...operands, options));
        } else if (name === 'append') {
          const [table, key, suffix] = operands;
          tx.put(
            table,
            key,
            ((await tx.get(table, key))?.value ?? '') + suffix,
          );
        } else {
          tx[name](...operands, options);
        }
      }
      return got;
    };
    try {
      const got = shown(await this.client.transaction(work));
      return { runs, got };
    } catch (e) {
      if (e === raised) return { runs, raised: true };
      throw e;
    }
  }

  async watch([count], { do: calls, ...options }) {
    const watch = await this.table.watch(options.prefix, options);
    await this.all(calls);
    const changes = [];
    while (changes.length < count) changes.push((await watch.next()).value);
    return changes.map(({ kind, key }) => `${kind} ${key}`);
  }

  lock([key], { do: calls, untilLost, fence, ...options }) {
    const work = async (lock) => {
      while (untilLost && !lock.signal.aborted) await sleep(10);
      return fence ? [lock.fence] : this.all(calls);
    };
    return this.tableFor(options).lock(key, work, options);
  }

  together(calls) {
    return Promise.all(calls.map((words) => this.attempt(words)));
  }

  async many([count, words]) {
    const results = await this.together(Array(count).fill(words));
    return results.filter((result) => !(result instanceof Error)).length;
  }

  interrupted([words]) {
    return this.attempt(words, { signal: AbortSignal.timeout(SOON) });
  }

  closed([words]) {
    setTimeout(() => this.client.close(), SOON);
    return this.attempt(words);
  }
}

async function main() {
  const dist = join(__dirname, '../../sdk/javascript/dist');
  kvs = process.argv.includes('--fetch')
    ? await import(pathToFileURL(join(dist, 'browser.js')))
    : require(join(dist, 'cjs/index.js'));
  let calls;
  for await (const line of createInterface({ input: process.stdin })) {
    const question = JSON.parse(line);
    if (question.endpoints) {
      calls?.client.close();
      calls = new Calls(question);
    }
    console.log(JSON.stringify(shown(await calls.all(question.calls))));
  }
  calls?.client.close();
  // The connections of fetch belong to Node, which may wait for the server to close them.
  if (process.argv.includes('--fetch')) {
    process.exit();
  }
}

main();
