// SPDX-License-Identifier: MIT
import { Batch, type Operation } from './batch.js';
import { Calls, type Request } from './calls.js';
import {
  ConditionFailed,
  Conflict,
  InvalidRequest,
  KvsError,
  NotFound,
  Unavailable,
} from './errors.js';
import type { Server } from './map.js';
import { now, readPage, type Connections, type Reply } from './reply.js';
import {
  decode,
  encode,
  escape,
  Item,
  keyBytes,
  putBytes,
  query,
} from './values.js';
import { milliseconds, ttlText, type Duration, type Key } from './values.js';
import { Lock, WAIT, Watch } from './watch.js';

export interface ConnectOptions {
  /** API token, if the servers require one. */
  token?: string;
  /** Timeout of a call, including retries. Default 10s. */
  timeout?: Duration;
  /** Timeout of a single attempt. Default: a third of `timeout`. */
  tryTimeout?: Duration;
  /** Limits retries, to protect a cluster in trouble: this many per second, plus one for every five
   * calls. Default 10. */
  retriesPerSecond?: number;
  /** Maximum size of a response in bytes. Default 64 MiB. */
  maxAnswer?: number;
}

/** Options for all calls made with a Table. */
export interface TableOptions {
  /** Default: the client's timeout. */
  timeout?: Duration;
  /** "uncommitted" returns the leader's latest value even if it is not replicated yet. "any" reads
   * from any replica: slightly stale, but works without a leader. */
  read?: 'committed' | 'uncommitted' | 'any';
  /** What a write waits for. Default: the table's setting. */
  acks?: 'none' | 'leader' | 'all';
}

export interface TableSettings {
  /** If the table already exists, it keeps its settings, even if they differ from these. The result
   * shows them; `request('PATCH', '/v1/tables/orders', { ttl: '1h' })` changes them. */
  ifAbsent?: boolean;
  /** Secondary indexes, with the path of the indexed member in JSON values: `{ customer:
   * '/customer', total: '/total:number' }`. With the path '', `put` specifies the values to index. */
  indexes?: Record<string, string>;
  /** Time to live of items that are written without a ttl. */
  ttl?: Duration | 'none';
  partitions?: number;
  replication_factor?: number;
  min_in_sync_replicas?: number;
  /** Any other member of POST /v1/tables. */
  [setting: string]: unknown;
}

export interface Named {
  /** Items with the same partition key are stored in the same partition. It is part of the item's
   * identity. */
  partitionKey?: Key;
}
export interface WriteOptions extends Named {
  /** From an OutcomeUnknown error: repeats that write safely. */
  idempotencyKey?: string;
}
export interface VersionOptions extends WriteOptions {
  /** Write only if the item still has this version, otherwise reject with ConditionFailed. */
  ifVersion?: string;
}
export interface TouchOptions extends WriteOptions {
  /** Default: the table's setting. */
  ttl?: Duration | 'none';
}
export interface PutOptions extends VersionOptions, TouchOptions {
  /** Write only if the item does not exist, otherwise reject with ConditionFailed. */
  ifAbsent?: boolean;
  /** Values for indexes without a path: `{ tag: 'red' }` or `{ tag: ['red', 'big'] }`. */
  indexes?: Record<string, string | number | (string | number)[]>;
  contentType?: string;
}

export type UpdateOptions = Pick<
  PutOptions,
  'ttl' | 'indexes' | 'contentType' | 'partitionKey'
>;

export interface ListOptions extends Named {
  /** First key, or first value of the index. */
  start?: Key | number | bigint;
  /** End of the range, exclusive. */
  end?: Key | number | bigint;
  /** false: keys and versions only. */
  values?: boolean;
  pageSize?: number;
}
export interface QueryOptions extends ListOptions {
  /** Only items with this value. */
  eq?: Key | number | bigint;
  descending?: boolean;
}

export interface WaitOptions extends Named {
  /** The version you have: waits until the item has a different one or is deleted. "*" waits until
   * it is deleted. */
  version?: string;
  /** Default 30s. */
  timeout?: Duration;
}
export interface WatchOptions {
  /** Continue after the cursor of an earlier watch. "start" begins with all existing items.
   * Default: only new changes. */
  after?: string;
  /** false: keys and versions only. */
  values?: boolean;
}
export interface LockOptions {
  /** The lock expires after this time unless it is renewed, which happens automatically. Default
   * 15s. */
  ttl?: Duration;
  /** How long to wait for the lock before rejecting with ConditionFailed. Default: no limit. */
  wait?: Duration;
  /** Stored in the lock's item, for example to show who holds the lock. */
  value?: unknown;
}

/** A client for one cluster. Create it with `connect`. */
export class Client {
  private readonly calls: Calls;

  /** @internal */
  constructor(
    connections: Connections,
    endpoints: string | string[],
    options: ConnectOptions,
  ) {
    this.calls = new Calls(
      connections,
      [endpoints].flat().join().split(','),
      options,
    );
  }

  /** Returns a Table for reading and writing items. Does not check that it exists. */
  table<T = any>(name: string, options: TableOptions = {}): Table<T> {
    return new Table<T>(this.calls, tableName(name), options);
  }

  /** Resolves to all tables with their settings. */
  async tables(): Promise<Record<string, any>[]> {
    return (await this.request('GET', '/v1/tables')).tables;
  }

  /** Creates a table and resolves to its settings. */
  async createTable(
    name: string,
    settings: TableSettings = {},
  ): Promise<Record<string, any>> {
    const { ifAbsent = false, indexes, ttl, ...others } = settings;
    const wanted: Record<string, unknown> = {
      ...others,
      name: tableName(name),
      ttl: ttlText(ttl),
    };
    if (indexes) {
      wanted.indexes = Object.entries(indexes).map(([index, where]) => {
        const [path, type = 'string'] = where.split(':');
        return { name: index, type, path: path || undefined };
      });
    }
    try {
      return await this.request('POST', '/v1/tables', wanted, {
        repeatable: ifAbsent,
      });
    } catch (e) {
      if (!ifAbsent || !(e instanceof Conflict) || e.code !== 'already_exists')
        throw e;
      return this.request('GET', `/v1/tables/${name}`);
    }
  }

  /** Deletes a table and all its items. */
  async deleteTable(name: string): Promise<void> {
    await this.request('DELETE', `/v1/tables/${tableName(name)}`);
  }

  /** Calls any other method of the API (see /openapi.json of a server). Requests other than GET are
   * retried only if they were certainly not applied, or if `repeatable` is set. */
  async request(
    verb: string,
    path: string,
    body?: unknown,
    options: { repeatable?: boolean; timeout?: Duration } = {},
  ): Promise<any> {
    if (!/^\/[!-~]*$/.test(path)) {
      throw new InvalidRequest(
        `invalid path '${path}': it must begin with / and be percent-encoded`,
      );
    }
    const [data, contentType] = body === undefined ? [] : encode(body);
    const headers: [string, string][] = contentType
      ? [['Content-Type', contentType]]
      : [];
    const read = (reply: Reply) => {
      if (reply.body.length > 0)
        reply.value = decode(reply.body, reply.headers['content-type'] ?? '');
    };
    const r: Request = {
      verb,
      path,
      body: data,
      headers,
      safe: options.repeatable,
      read,
    };
    return (
      await this.calls.call(r, options.timeout && milliseconds(options.timeout))
    ).value;
  }

  /** Closes all connections. Further calls are rejected. */
  close(): void {
    this.calls.close();
  }
}

function tableName(name: string): string {
  if (/^[a-z][a-z0-9_-]{0,63}$/.test(name)) return name;
  const rule = 'use up to 64 of a-z, 0-9, _ and -, beginning with a letter';
  throw new InvalidRequest(`invalid table name '${name}': ${rule}`);
}

/** Writes to the same server that are made in the same turn of the event loop. They share a
 * request. */
interface Turn {
  writes: Operation[];
  ended: Promise<void>;
  until: number; // deadline of the writes
  sent?: Promise<void>;
}
const SHARED_SIZE_MAX = 64 << 10; // larger values are sent in a request of their own
const afterTurn: (go: () => void) => unknown =
  globalThis.setImmediate ?? setTimeout;

/** The items of one table. Keys are strings or bytes. Values are strings, a Uint8Array, or anything
 * JSON can represent; integers beyond 2^53 are bigint. */
export class Table<T = any> {
  /** @internal */
  readonly path: string;
  private readonly turns = new Map<Server, Turn>();

  /** @internal */
  constructor(
    /** @internal */
    readonly calls: Calls,
    readonly name: string,
    /** @internal */
    readonly options: TableOptions,
    /** @internal */
    readonly timeout = options.timeout
      ? milliseconds(options.timeout)
      : calls.timeout,
  ) {
    this.path = `/v1/tables/${name}`;
  }

  /** Resolves to the item, or null if it does not exist. */
  async get(key: Key, { partitionKey }: Named = {}): Promise<Item<T> | null> {
    const one = this.batch().get(key, { partitionKey }).operations[0]!;
    return itemOf(await this.item(one), one);
  }

  /** Waits until the item exists, or with `version` until it changes or is deleted. After that, or
   * when the timeout is over, resolves to what `get` resolves to. */
  async wait(key: Key, options: WaitOptions = {}): Promise<Item<T> | null> {
    const { version, timeout = '30s', partitionKey } = options;
    const one = this.batch().get(key, { partitionKey }).operations[0]!;
    const end = now() + milliseconds(timeout);
    while (now() < end) {
      const began = now();
      const reply = await this.item(one, {
        version,
        wait: Math.min(WAIT, end - began),
      });
      if (reply ? reply.status !== 304 : version) return itemOf(reply, one);
      // A server that responds at once is too old to support `wait`.
      if (now() < Math.min(end, began + 1000))
        await new Promise((go) => setTimeout(go, 200));
    }
    return itemOf(await this.item(one), one);
  }

  /** Writes the item and resolves to its version. */
  async put(key: Key, value: T, options: PutOptions = {}): Promise<string> {
    return this.write(this.batch().put(key, value, options), options);
  }

  /** Changes an item that others may change at the same time. Resolves to the new value.
   *
   * `change` receives what `get` resolves to, and returns the new value, or null to write nothing.
   * It is called again if the item has changed in the meantime. */
  async update(
    key: Key,
    change: (item: Item<T> | null) => T | null,
    options: UpdateOptions = {},
  ): Promise<T | null> {
    const deadline = now() + this.timeout;
    for (;;) {
      const item = await this.get(key, options);
      const value = change(item);
      if (value === null) return null;
      try {
        await this.put(key, value, {
          ...options,
          ifAbsent: !item,
          ifVersion: item?.version,
        });
        return value;
      } catch (e) {
        if (!(e instanceof ConditionFailed) || now() > deadline) throw e;
      }
    }
  }

  /** Deletes the item. Resolves to false if it did not exist. */
  async delete(key: Key, options: VersionOptions = {}): Promise<boolean> {
    return this.write(this.batch().delete(key, options), options);
  }

  /** Sets a new time to live. Resolves to false if the item does not exist. */
  async touch(
    key: Key,
    ttl?: Duration | 'none',
    options: WriteOptions = {},
  ): Promise<boolean> {
    return this.write(this.batch().touch(key, ttl, options), options);
  }

  /** Increments a counter and resolves to the new value. A missing item counts as 0; `ttl` only
   * applies if the item is created. Retries do not count twice. If `by` is a bigint, so is the
   * result. */
  add(key: Key, by: bigint, options?: TouchOptions): Promise<bigint>;
  add(key: Key, by?: number, options?: TouchOptions): Promise<number>;
  async add(
    key: Key,
    by: number | bigint = 1,
    options: TouchOptions = {},
  ): Promise<number | bigint> {
    const sum = await this.write(this.batch().add(key, by, options), options);
    return typeof by === 'bigint' ? BigInt(sum) : Number(sum);
  }

  /** Sends a write alone, or in one request with other writes of the same turn of the event loop. */
  private async write(
    one: Batch,
    { idempotencyKey }: WriteOptions,
  ): Promise<any> {
    const operation = one.operations[0]!;
    const { place, value = '' } = operation;
    const leader = this.calls.leader(this.name, place);
    const isAlone =
      idempotencyKey !== undefined || value.length > SHARED_SIZE_MAX;
    if (!leader || isAlone) return one.runOne(idempotencyKey);
    let turn = this.turns.get(leader);
    if (!turn) {
      const ended = new Promise<void>((end) => afterTurn(end)).then(
        () => void this.turns.delete(leader),
      );
      this.turns.set(
        leader,
        (turn = { writes: [], ended, until: now() + this.timeout }),
      );
    }
    turn.writes.push(operation);
    await turn.ended;
    if (turn.writes.length === 1) return one.runOne();
    await (turn.sent ??= one.runPart(turn.writes, undefined, true));
    const { result } = operation;
    if (!(result instanceof KvsError)) return result;
    // The write was not applied, so send it again, but alone: it is then retried until its deadline,
    // and a failed condition reports the item's version.
    const left = turn.until - now();
    const isRefused =
      result instanceof Unavailable ||
      (result instanceof ConditionFailed && !result.version);
    if (!isRefused || left <= 0) throw result;
    one.table = this.withTimeout(left);
    return one.runOne();
  }

  /** Sends a get, put or delete on its own. Resolves to undefined if the item does not exist.
   * `version`: the version that the item must no longer have. @internal */
  async item(
    one: Operation,
    { version = '', ...more }: Partial<Request> & { version?: string } = {},
  ) {
    const verb = { put: 'PUT', delete: 'DELETE' }[one.kind] ?? 'GET';
    const { ttl, if_absent, if_version, content_type } = one.more;
    const how =
      verb === 'GET'
        ? { read: this.options.read }
        : { acks: this.options.acks };
    const parameters = query({ partition_key: one.partitionKey, ttl, ...how });
    const path = `${this.path}/items/${escape(one.key)}${parameters}`;
    const not = if_absent ? '*' : version;
    const headers: [string, string][] = content_type
      ? [['Content-Type', content_type]]
      : [];
    if (not) headers.push(['If-None-Match', not === '*' ? not : `"${not}"`]);
    if (if_version !== undefined) headers.push(['If-Match', `"${if_version}"`]);
    const read = (reply: Reply) => {
      if (!reply.version && verb !== 'DELETE')
        throw new Error('it has no ETag');
    };
    const { value: body, place } = one;
    const r = {
      verb,
      path,
      headers,
      body,
      place,
      keyed: verb !== 'GET',
      read,
      ...more,
    };
    try {
      return await this.calls.call(r, this.timeout);
    } catch (e) {
      if (e instanceof NotFound && e.code === 'not_found') return undefined;
      throw e;
    }
  }

  /** Combines operations into one call: `await table.batch().put('a', 1).delete('b').run()`. With
   * `atomic`, either all or none take effect; the items must then have the same partition key. */
  batch({ atomic = false } = {}): Batch {
    return new Batch(this, atomic);
  }

  /** Iterates over all items in the order of their keys, or over those whose key begins with
   * `prefix`. This is not a snapshot: items written or deleted in the meantime may or may not be
   * included. */
  list(prefix?: Key, options: ListOptions = {}): AsyncGenerator<Item<T>, void> {
    const { start, end } = options;
    return this.pages('/items', options, { prefix, start, end });
  }

  /** Iterates over the items with the value `eq`, or in the range from `start` to `end`, in the
   * order of that value. */
  query(
    index: string,
    options: QueryOptions = {},
  ): AsyncGenerator<Item<T>, void> {
    const { eq, start: from, end: to, descending } = options;
    const parameters = { eq, from, to, order: descending ? 'desc' : undefined };
    return this.pages(`/indexes/${escape(index)}/items`, options, parameters);
  }

  /** Follows the changes of a table: `for await (const change of await table.watch('eu:'))`.
   * Rejects with ChangesGone if the changes after the cursor have been discarded. */
  async watch(
    prefix?: Key,
    { after = '', values = true }: WatchOptions = {},
  ): Promise<Watch<T>> {
    const path = `${this.path}/changes${query({ values, prefix })}`;
    const watch = new Watch<T>(this.calls, path, after);
    if (!after) await watch.poll(0);
    return watch;
  }

  /** Calls `work` while holding the lock, and resolves to its result. Rejects with LockLost if the
   * lock was lost in the meantime; `lock.signal` reports that immediately. */
  async lock<R>(
    key: Key,
    work: (lock: Lock) => R,
    options: LockOptions = {},
  ): Promise<Awaited<R>> {
    const lock = await Lock.take(this, key, options);
    try {
      const result = await work(lock);
      await lock.release();
      return result;
    } catch (e) {
      await lock.release().catch(() => {});
      throw e;
    }
  }

  /** @internal */
  withTimeout(timeout: number): Table<T> {
    return new Table<T>(this.calls, this.name, this.options, timeout);
  }

  private async *pages(
    rest: string,
    { partitionKey, values = true, pageSize = 1000 }: ListOptions,
    parameters: Record<string, unknown>,
  ): AsyncGenerator<Item<T>, void> {
    const common = {
      partition_key: partitionKey,
      values: values && undefined,
      limit: pageSize,
    };
    const path =
      this.path +
      rest +
      query({ ...parameters, ...common, read: this.options.read });
    const place =
      partitionKey === undefined ? undefined : keyBytes(partitionKey);
    const request: Request = {
      verb: 'GET',
      path,
      place,
      read: readPage(Item, 'items'),
    };
    let deadline = now() + this.timeout; // for the next item: pages may be empty
    for (;;) {
      const { items, next } = (await this.calls.call(request, deadline - now()))
        .value;
      if (items.length > 0) {
        yield* items;
        deadline = now() + this.timeout;
      }
      if (!next) return;
      request.path = `${path}&cursor=${escape(next)}`;
    }
  }
}

function itemOf(
  reply: Reply | undefined,
  { key, partitionKey }: Operation,
): Item | null {
  if (!reply) return null;
  const { 'content-type': content_type, 'kvs-expires-at': expires } =
    reply.headers;
  const o = {
    version: reply.version,
    content_type,
    expires_at: Number(expires ?? 0),
  };
  putBytes(o, 'key', keyBytes(key));
  if (partitionKey) putBytes(o, 'partition_key', keyBytes(partitionKey));
  return new Item(o, reply.body);
}
