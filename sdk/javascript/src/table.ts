// SPDX-License-Identifier: MIT
import { boundOf, checkOptions } from './arguments.js';
import { BatchRequest } from './batch-request.js';
import { Batch } from './batch.js';
import { refuseBypass } from './bypass.js';
import type { Scope } from './cancel.js';
import type { Patch } from './patches.js';
import {
  ConditionFailed,
  InvalidRequest,
  KvsError,
  NotFound,
  TooLarge,
  Unavailable,
} from './errors.js';
import { Feed } from './feed.js';
import {
  addIndex,
  defineIndex,
  dropIndex,
  waitUntilBuilt,
  waitUntilChecked,
} from './indexes.js';
import type { Live } from './live.js';
import { Lock } from './lock.js';
import { Operation } from './operation.js';
import type {
  AddIndexOptions,
  Amount,
  CallOptions,
  CountOptions,
  GetOptions,
  ListOptions,
  LiveOptions,
  LockOptions,
  PageOptions,
  PatchOptions,
  PutOptions,
  QueryOptions,
  StatsOptions,
  TableOptions,
  TouchOptions,
  UpdateOptions,
  VersionOptions,
  WaitOptions,
  WatchOptions,
  WriteOptions,
} from './options.js';
import { indexAndOptions, Range, type Page } from './pages.js';
import type { Reply } from './reply.js';
import { LONG_POLL_MAX, Request } from './request.js';
import type { Schema } from './schema.js';
import type { Session } from './session.js';
import { Sharing } from './share.js';
import type { GroupKey, Stats } from './stats.js';
import { now, type Header } from './transport.js';
import type { Shape, Value } from './types.js';
import { Update } from './update.js';
import {
  escape,
  fromJson,
  Item,
  keyBytes,
  milliseconds,
  query,
  type Duration,
  type Key,
} from './values.js';
import { Watch } from './watch.js';

/** Larger values are sent in a request of their own. */
const SHARED_SIZE_MAX = 64 << 10;

type Grouped = StatsOptions & { groupBy: string };

interface ItemRequestOptions {
  /** The idempotency key. */
  key?: string;
  /** The version that the item must no longer have. */
  unless?: string;
  wait?: number;
  /** Get the item as JSON, with all that it has. */
  envelope?: boolean;
}

/** The items of one table. Keys are strings or bytes. Values are strings, a
 * Uint8Array, or anything JSON can represent; integers beyond 2^53 are
 * bigint.
 *
 * T is the type of its values, and I has the names of its indexes. Only the
 * compiler checks them, unless the table has a schema. */
export class Table<T = any, I extends string = string> {
  /** @internal */
  readonly path: string;
  private readonly writes: Sharing;
  private readonly gets: Sharing;
  /** A get is in progress, so further ones may share a request. */
  private isGetting = false;

  /** @internal */
  constructor(
    /** @internal */
    readonly session: Session,
    readonly name: string,
    /** @internal */
    readonly options: TableOptions,
    /** @internal */
    readonly timeout: number,
    /** @internal */
    readonly scope: Scope,
    /** From `within`. @internal */
    readonly partitionKey?: Key,
  ) {
    this.path = `/v1/tables/${name}`;
    this.writes = new Sharing(this);
    this.gets = new Sharing(this);
  }

  /** Returns a Table whose calls all have this partition key. Its lists,
   * queries and watches return only the items with that key. */
  within(partitionKey: Key): Table<T, I> {
    keyBytes(partitionKey);
    const { session, name, options, timeout, scope } = this;
    return new Table(
      session,
      name,
      options,
      timeout,
      scope,
      this.checkWithin(partitionKey),
    );
  }

  /** Resolves to the item, or null if it does not exist. */
  async get<const S extends string = never>(
    key: Key,
    options: GetOptions & CallOptions & { select?: S } = {},
  ): Promise<Item<Value<T, S>> | null> {
    checkOptions('get', options);
    const partitionKey = this.checkWithin(options.partitionKey);
    const { select } = options;
    const operation = new Operation('get', key, partitionKey, { select });
    refuseBypass(this.session, operation);
    operation.schema = this.schemaFor(select);
    if (select || options.signal || this.options.read) {
      const reply = await this.withSignal(options.signal).sendAlone(operation);
      return makeItem(reply, operation);
    }
    if (this.isGetting) return this.getBesideOthers(operation);
    this.isGetting = true;
    try {
      return makeItem(await this.sendAlone(operation), operation);
    } finally {
      this.isGetting = false;
    }
  }

  /** Waits until the item exists, or with `version` until it changes or is
   * deleted. After that, or when the timeout is over, resolves to what `get`
   * resolves to. */
  async wait(key: Key, options: WaitOptions = {}): Promise<Item<T> | null> {
    checkOptions('wait', options);
    const { version, timeout = '30s', partitionKey, signal } = options;
    const table = this.withSignal(signal);
    const operation = new Operation('get', key, this.checkWithin(partitionKey));
    operation.schema = this.options.schema;
    const end = now() + milliseconds(timeout);
    for (let began = now(); began < end; began = now()) {
      const wait = Math.min(LONG_POLL_MAX, end - began);
      const reply = await table.sendAlone(operation, { unless: version, wait });
      const hasChanged = reply ? reply.status !== 304 : Boolean(version);
      if (hasChanged) return makeItem(reply, operation);
      // A server that ends the wait early must not cause a busy loop.
      if (now() < Math.min(end, began + 1000)) await table.scope.sleep(200);
    }
    return makeItem(await table.sendAlone(operation), operation);
  }

  /** Writes the item and resolves to its version. */
  async put(
    key: Key,
    value: T,
    options: PutOptions & CallOptions = {},
  ): Promise<string> {
    return this.write(this.batch().put(key, value, options), options);
  }

  /** Changes a part of a JSON value, completely or not at all. Resolves to the
   * item with its new version, or to null if it does not exist. Only with
   * `select` does the result have a value. Rejects with PatchFailed if the
   * patch does not fit the value. */
  async patch<const S extends string = never>(
    key: Key,
    patch: Patch<T>,
    options: PatchOptions & CallOptions & { select?: S } = {},
  ): Promise<Item<Value<T, S, [S] extends [never] ? false : true>> | null> {
    return this.write(this.batch().patch(key, patch, options), options);
  }

  /** Changes an item that others may change at the same time. Resolves to the
   * new value.
   *
   * `change` receives what `get` resolves to, and returns the new value, or
   * null to write nothing. It is called again if the item has changed in the
   * meantime.
   *
   * The item keeps its content type, index entries and deadline, unless they
   * are given here. A table with a ttl extends the deadline, as with every
   * write. */
  async update(
    key: Key,
    change: (item: Item<T> | null) => T | null | Promise<T | null>,
    options: UpdateOptions & CallOptions = {},
  ): Promise<T | null> {
    checkOptions('update', options);
    const table = this.withSignal(options.signal);
    const read = new Operation(
      'get',
      key,
      this.checkWithin(options.partitionKey),
    );
    const giveUpAt = now() + (this.timeout * 2) / 3;
    let deadline = now() + this.timeout;
    for (;;) {
      const reply = await table
        .withTimeout(deadline - now())
        .sendAlone(read, { envelope: true });
      const old = reply ? new Item<T>(reply.value, this.options.schema) : null;
      const update = new Update(this, old, options);
      const began = now();
      const value = await change(old);
      deadline += now() - began;
      if (value === null) return null;
      const condition = { ifAbsent: !old, ifVersion: old?.version };
      const write = update.put(this.batch(), key, value, condition);
      try {
        await table.withTimeout(deadline - now()).write(write, {});
        return value;
      } catch (e) {
        // After giveUpAt, there is too little time for another round.
        if (!(e instanceof ConditionFailed) || now() > giveUpAt) throw e;
      }
    }
  }

  /** Deletes the item. Resolves to false if it did not exist. */
  async delete(
    key: Key,
    options: VersionOptions & CallOptions = {},
  ): Promise<boolean> {
    return this.write(this.batch().delete(key, options), options);
  }

  /** Sets a new time to live. Resolves to false if the item does not exist. */
  async touch(
    key: Key,
    ttl?: Duration | 'none',
    options: WriteOptions & CallOptions = {},
  ): Promise<boolean> {
    return this.write(this.batch().touch(key, ttl, options), options);
  }

  /** Increments a counter and resolves to the new value. A missing item counts
   * as 0; `ttl` only applies if the item is created. Retries do not count
   * twice. Without an amount, it adds 1. If `by` is a bigint, so is the result. */
  add(
    key: Key,
    by: bigint,
    options?: TouchOptions & CallOptions,
  ): Promise<bigint>;
  add(
    key: Key,
    ...rest: [] | [by: number, options?: TouchOptions & CallOptions]
  ): Promise<number>;
  async add(
    key: Key,
    ...rest: Amount<TouchOptions & CallOptions>
  ): Promise<number | bigint> {
    const [by, options = {}] = rest;
    const sum = await this.write(this.batch().add(key, ...rest), options);
    return typeof by === 'bigint' ? BigInt(sum) : Number(sum);
  }

  /** Combines operations into one call: `await table.batch().put('a',
   * 1).delete('b').run()`. With `atomic`, it is a transaction on this table:
   * either all or none take effect. */
  batch(options: { atomic?: boolean } = {}): Batch<T> {
    checkOptions('batch', options);
    return new Batch(this, options.atomic ?? false);
  }

  /** Iterates over all items in the order of their keys, or over those whose
   * key begins with `prefix`. This is not a snapshot: items written or deleted
   * in the meantime may or may not be included. */
  list<const S extends string = never, const W extends boolean = true>(
    prefix?: Key,
    options: ListOptions & Shape<S, W> = {},
  ): AsyncGenerator<Item<Value<T, S, W>>, void> {
    checkOptions('list', options);
    return new Range<any>(this, undefined, { ...options, prefix }).items(
      options.pageSize,
    );
  }

  /** Iterates over the items with the value `eq`, in the range from `start` to
   * `end`, or whose value begins with `prefix`, in the order of that value. */
  query<const S extends string = never, const W extends boolean = true>(
    index: I,
    options: QueryOptions & Shape<S, W> = {},
  ): AsyncGenerator<Item<Value<T, S, W>>, void> {
    checkOptions('query', options);
    return new Range<any>(this, index ?? '', options).items(options.pageSize);
  }

  /** Resolves to one page of a `query`, or without an index, of a `list`. Only
   * the last page has fewer than `limit` items. */
  page<const S extends string = never, const W extends boolean = true>(
    options?: PageOptions & Shape<S, W>,
  ): Promise<Page<Value<T, S, W>>>;
  page<const S extends string = never, const W extends boolean = true>(
    index: I,
    options?: PageOptions & Shape<S, W>,
  ): Promise<Page<Value<T, S, W>>>;
  async page(
    first?: string | PageOptions,
    second?: PageOptions,
  ): Promise<Page> {
    const [index, options] = indexAndOptions('page', first, second);
    return new Range<T>(this, index, options).page(options);
  }

  /** Counts the items of a `query`, or without an index, of a `list`. With a
   * filter, the time grows with the range. This is not a snapshot. */
  count(options?: CountOptions): Promise<number>;
  count(index: I, options?: CountOptions): Promise<number>;
  async count(
    first?: string | CountOptions,
    second?: CountOptions,
  ): Promise<number> {
    const [index, options] = indexAndOptions('count', first, second);
    return new Range(this, index, {
      ...options,
      select: undefined,
      values: undefined,
    }).count();
  }

  /** Describes the items of a `query`, or without an index, of a `list`: their
   * count, and the sum, min, max and average of one member. This is not a
   * snapshot. */
  stats(options: Grouped): Promise<Map<GroupKey, Stats>>;
  stats(options: StatsOptions): Promise<Stats>;
  stats(index: I, options: Grouped): Promise<Map<GroupKey, Stats>>;
  stats(index: I, options: StatsOptions): Promise<Stats>;
  async stats(
    first: string | StatsOptions,
    second?: StatsOptions,
  ): Promise<unknown> {
    const [index, options] = indexAndOptions('stats', first, second);
    return new Range(this, index, options).stats(options);
  }

  /** Follows the result of a `query`, or without an index, of a `list`: `for
   * await (const now of shop.live({ prefix: 'order/' })) show(now.items)`. The
   * client keeps the whole result in memory. The option `signal` ends it. */
  live<const S extends string = never, const W extends boolean = true>(
    options?: LiveOptions & Shape<S, W>,
  ): Live<Value<T, S, W>>;
  live<const S extends string = never, const W extends boolean = true>(
    index: I,
    options?: LiveOptions & Shape<S, W>,
  ): Live<Value<T, S, W>>;
  live(first?: string | LiveOptions, second?: LiveOptions): Live {
    const [index, options] = indexAndOptions('live', first, second);
    return new Range(this, index, options).live(options.limit);
  }

  /** Adds a secondary index, and waits until it is built, however long that
   * takes. If the table already has the same one, that is no error, and needs
   * no administrator's token. If stored items do not fit it, the call rejects
   * with Conflict and the code "index_refused".
   *
   * `definition` has the members to index, and after a colon their types, by
   * default string: '$.customer', '$.tags[*]', '$.status,$.total:string,number'. */
  async addIndex(
    name: string,
    definition: string,
    options: AddIndexOptions = {},
  ): Promise<void> {
    checkOptions('addIndex', options);
    const { unique, wait = true } = options;
    const table = this.withSignal(options.signal);
    await addIndex(table, defineIndex(name, definition, unique));
    if (wait) await waitUntilBuilt(table, name);
    if (!wait || !unique) return;
    await waitUntilChecked(table, ({ indexes }) =>
      indexes.some((index: { name: string }) => index.name === name),
    );
  }

  /** Removes a secondary index. If there is none, that is no error. */
  async dropIndex(name: string, options: CallOptions = {}): Promise<void> {
    checkOptions('dropIndex', options);
    await dropIndex(this.withSignal(options.signal), name);
  }

  /** Follows the changes of a table: `for await (const change of await
   * table.watch('eu:'))`. Rejects with ChangesGone if the changes after the
   * cursor have been discarded. */
  async watch<const W extends boolean = true>(
    prefix?: Key,
    options: WatchOptions & { values?: W } = {},
  ): Promise<Watch<Value<T, never, W>>> {
    checkOptions('watch', options);
    const { after = '', values = true, signal } = options;
    if (prefix === undefined) prefix = (options as { prefix?: Key }).prefix;
    const parameters = query({
      values,
      prefix: boundOf(prefix),
      partition_key: this.partitionKey,
    });
    const path = `${this.path}/changes${parameters}`;
    const watch = new Watch<Value<T, never, W>>(
      new Feed(this.withSignal(signal), path),
      after,
      this.options.schema,
    );
    if (!after) await watch.poll(0);
    return watch;
  }

  /** Calls `work` while holding the lock, and resolves to its result. Rejects
   * with LockLost if the lock was lost in the meantime; `lock.signal` reports
   * that immediately. The option `signal` ends only the wait for the lock. */
  async lock<R>(
    key: Key,
    work: (lock: Lock) => R,
    options: LockOptions = {},
  ): Promise<Awaited<R>> {
    checkOptions('lock', options);
    const lock = await Lock.acquire(this, key, options);
    let result: Awaited<R>;
    try {
      result = await work(lock);
    } catch (e) {
      await lock.release().catch(() => {}); // the first error matters more
      throw e;
    }
    await lock.release();
    return result;
  }

  /** A selection is not a whole value, so it has no schema. @internal */
  schemaFor(select: unknown): Schema | undefined {
    return select === undefined ? this.options.schema : undefined;
  }

  /** `left`: what remains of the timeout. @internal */
  call(request: Request, left = this.timeout): Promise<Reply> {
    return this.session.call(request, this.scope, this.timeout, left);
  }

  /** @internal */
  withTimeout(timeout: number): Table<T> {
    return new Table(
      this.session,
      this.name,
      this.options,
      timeout,
      this.scope,
      this.partitionKey,
    );
  }

  /** @internal */
  withSignal(signal: AbortSignal | undefined): Table<T> {
    if (!signal) return this;
    const scope = this.scope.with(signal);
    return new Table(
      this.session,
      this.name,
      this.options,
      this.timeout,
      scope,
      this.partitionKey,
    );
  }

  /** @internal */
  forLock(scope: Scope): Table {
    const options = { acks: 'all' } as const;
    return new Table(
      this.session,
      this.name,
      options,
      this.timeout,
      scope,
      this.partitionKey,
    );
  }

  /** Returns the partition key of a call that has asked for this one.
   * @internal */
  checkWithin(asked: Key | undefined): Key | undefined {
    const own = this.partitionKey;
    if (own === undefined) return asked;
    if (
      asked === undefined ||
      escape(keyBytes(asked)) === escape(keyBytes(own))
    )
      return own;
    throw new InvalidRequest(
      'this Table is within another partition key: leave out partitionKey',
    );
  }

  /** Sends a get in one request with other gets of the same turn of the event
   * loop. If it fails there, it is sent again alone. */
  private async getBesideOthers(operation: Operation): Promise<Item | null> {
    const leader = this.session.map.leader(this.name, operation.routingKey);
    const deadline = now() + this.timeout;
    if (leader && (await this.gets.send(leader, operation))) {
      const { result } = operation;
      if (result instanceof Item) return Object.assign(result, { indexes: {} });
      if (result === null) return null;
      if (now() >= deadline) throw result;
    }
    const table = this.withTimeout(deadline - now());
    return makeItem(await table.sendAlone(operation), operation);
  }

  /** Sends a write alone, or in one request with other writes of the same turn
   * of the event loop. */
  private async write(
    batch: Batch,
    options: WriteOptions & CallOptions,
  ): Promise<any> {
    const { idempotencyKey, signal } = options;
    const operation = batch.operations[0]!;
    refuseBypass(this.session, operation);
    const leader = this.session.map.leader(this.name, operation.routingKey);
    const isLarge = (operation.body?.length ?? 0) > SHARED_SIZE_MAX;
    if (!leader || isLarge || signal || idempotencyKey !== undefined) {
      return this.withSignal(signal).writeAlone(operation, idempotencyKey);
    }
    const deadline = now() + this.timeout;
    if (!(await this.writes.send(leader, operation))) {
      return this.writeAlone(operation);
    }
    const { result } = operation;
    if (!(result instanceof KvsError)) return result;
    if (!isWorthRepeatingAlone(result) || now() >= deadline) throw result;
    return this.withTimeout(deadline - now()).writeAlone(operation);
  }

  private async writeAlone(operation: Operation, key?: string): Promise<any> {
    const shared = this.session.unresolved.get(key ?? '') ?? [];
    if (shared.length === 0 && !operation.needsBatch) {
      const reply = await this.sendAlone(operation, { key });
      if (operation.kind === 'patch') return makeItem(reply, operation);
      return operation.kind === 'put' ? reply!.version : reply !== undefined;
    }
    const same = shared.find(({ line }) => line === operation.line);
    await new BatchRequest(this, same ? shared : [operation], { key }).send();
    const { result } = same ?? operation;
    if (result instanceof KvsError) throw result;
    return result;
  }

  /** Sends a get, put, patch or delete. Resolves to undefined if the item does
   * not exist. */
  private async sendAlone(
    operation: Operation,
    { key, unless, wait, envelope }: ItemRequestOptions = {},
  ): Promise<Reply | undefined> {
    const { kind, members } = operation;
    const parameters = query({
      partition_key: operation.partitionKey,
      ttl: members.ttl,
      read: kind === 'get' ? this.options.read : undefined,
      acks: kind === 'get' ? undefined : this.options.acks,
      format: envelope ? 'envelope' : undefined,
      where: members.where,
      upsert: members.upsert,
      select: members.select,
    });
    const path = `${this.path}/items/${escape(operation.key)}${parameters}`;
    const parse = envelope ? parseEnvelope : checkVersion;
    const request = new Request(kind.toUpperCase(), path, {
      headers: itemHeaders(operation, unless),
      body: operation.body,
      routingKey: operation.routingKey,
      anyReplica:
        this.options.read === 'any' && kind === 'get' && !wait && !envelope,
      keyed: kind !== 'get',
      key,
      wait,
      parse: kind === 'delete' ? undefined : parse,
    });
    try {
      return await this.call(request);
    } catch (e) {
      if (e instanceof NotFound && e.code === 'not_found') return undefined;
      throw e;
    }
  }
}

/** Whether a write that shared a request was not applied, and would fare better
 * alone: it is then retried until its deadline. */
function isWorthRepeatingAlone(error: KvsError): boolean {
  // This may be due to another write, or to the form of a batch.
  if (error instanceof InvalidRequest || error instanceof TooLarge) return true;
  return error instanceof Unavailable && error.outcome === 'not_applied';
}

function itemHeaders({ members, patch }: Operation, unless?: string): Header[] {
  const headers: Header[] = [];
  const contentType = patch?.contentType ?? members.content_type;
  if (contentType) headers.push(['Content-Type', contentType]);
  if (members.if_absent || unless === '*') {
    headers.push(['If-None-Match', '*']);
  } else if (unless) {
    headers.push(['If-None-Match', `"${unless}"`]);
  }
  if (members.if_version !== undefined) {
    headers.push(['If-Match', `"${members.if_version}"`]);
  }
  return headers;
}

function checkVersion(reply: Reply): void {
  if (!reply.version) throw new Error('it has no ETag');
}

function parseEnvelope(reply: Reply): void {
  reply.value = fromJson(reply.text);
  if (!reply.value.version) throw new Error('it has no version');
}

function makeItem(reply: Reply | undefined, operation: Operation): Item | null {
  return reply ? operation.itemIn(reply) : null;
}
