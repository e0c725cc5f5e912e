// SPDX-License-Identifier: MIT
// Transactions that are functions; see "Transactions" in
// sdk/client/protocol.md.

import { checkOptions, type Bounds } from './arguments.js';
import { guard, refuseBypass } from './bypass.js';
import {
  checkTable,
  getsOf,
  RESERVE_MS,
  reword,
  Step,
  Writes,
  type ItemName,
  type ItemsOf,
  type Sender,
} from './commit.js';
import {
  ConditionFailed,
  Conflict,
  InvalidRequest,
  KvsError,
  Unavailable,
} from './errors.js';
import { KeyGenerator } from './keys.js';
import type {
  CountOptions,
  Limited,
  ListOptions,
  Named,
  QueryOptions,
  StatsOptions,
  UpdateOptions,
} from './options.js';
import {
  checkLimit,
  indexAndOptions,
  Range,
  statsParametersOf,
  statsResultOf,
} from './pages.js';
import { REPEAT_ADVICE, Reply } from './reply.js';
import { TIMER_MS_MAX } from './session.js';
import { addGroups, type GroupKey, type Stats } from './stats.js';
import type { Table } from './table.js';
import { toUtf8 } from './text.js';
import { now } from './transport.js';
import type { Shape, Value } from './types.js';
import { Update } from './update.js';
import { Item, type Key } from './values.js';

/** Up to this many known items, a read simply checks them all. */
const CHECKED_ITEMS_MAX = 2;
/** In case a server refuses to let a function wait. */
const HELD_PAUSE_MS = 20;
/** How long an aborted call waits until its items are released. */
const CLEAN_UP_MS = 100;
const NO_WRITES: readonly Step[] = [];
/** If reading ahead gets one of these, the function may no longer need the
 * cause. */
const OBSOLETE_STATUSES = [400, 404, 409, 413];

type Counting = Omit<CountOptions, 'signal'>;
type Summing = Omit<StatsOptions, 'signal'>;
type Grouping = Summing & { groupBy: string };

/** What the function of `client.transaction` reads and writes with. The methods
 * are those of Table, with the table as their first argument. Writes are sent
 * when the function has returned, so they have no results. */
export class Transaction extends Writes {
  /** @internal */
  constructor(private readonly run: Run) {
    super();
  }

  /** Resolves to the item, or null if it does not exist. All gets of a run show
   * the same moment, and the function's own puts and deletes. An item that it
   * has put has no version yet, and one that it has patched or added to is
   * refused. */
  async get<T>(
    table: Table<T>,
    key: Key,
    options: Named = {},
  ): Promise<Item<T> | null> {
    checkOptions('transaction.get', options);
    const get = Step.of(table, (batch) => batch.get(key, options));
    return (await this.run.call(() => this.run.get([get])))[0] ?? null;
  }

  /** Gets several items in one request: `getMany([[users, 'u1'], [carts,
   * 'u1']])`. For an item with a partition key, pass
   * `table.within(partitionKey)`. */
  async getMany<const N extends readonly ItemName[]>(
    items: N,
  ): Promise<ItemsOf<N>> {
    const gets = getsOf(items);
    return (await this.run.call(() => this.run.get(gets))) as ItemsOf<N>;
  }

  /** Gets the item, and puts what `change` makes of it. Unlike `put`, it keeps
   * all that `Table.update` keeps, such as members that the schema lacks. */
  async update<T>(
    table: Table<T>,
    key: Key,
    change: (
      item: Item<T> | null,
    ) => NoInfer<T> | null | Promise<NoInfer<T> | null>,
    options: UpdateOptions = {},
  ): Promise<T | null> {
    checkOptions('transaction.update', options);
    const { partitionKey } = options;
    const get = Step.of(table, (batch) => batch.get(key, { partitionKey }));
    const { run } = this;
    return run.call(async () => {
      const earlier = run.writesTo(get.name);
      const [old = null] = await run.get([get]);
      const update = new Update(table, old, options);
      const value = await change(old);
      if (value === null) return null;
      if (run.writesTo(get.name) !== earlier) {
        throw new InvalidRequest(
          `transaction: the item of the ${get} was written during its update. Is an await missing?`,
        );
      }
      const put = Step.of(table, (batch) => update.put(batch, key, value));
      for (const { operation } of earlier)
        update.follow(put.operation, operation);
      run.write(put);
      return value;
    });
  }

  /** Resolves to the items of `Table.list`, as `query` does. */
  async list<T, const S extends string = never, const W extends boolean = true>(
    table: Table<T>,
    prefix?: Key,
    options: Limited<ListOptions> & Shape<S, W> = {},
  ): Promise<Item<Value<T, S, W>>[]> {
    checkOptions('transaction.list', options);
    return this.items(table, undefined, { ...options, prefix });
  }

  /** Resolves to the items of `Table.query`, or to the first `limit` of them.
   * They are of the same moment as the gets, and the function commits only if
   * the result is still the same. It is refused after the function's own write
   * to that table. Rejects with TooLarge beyond 1,000 items or 10,000 examined
   * entries. */
  async query<
    T,
    I extends string,
    const S extends string = never,
    const W extends boolean = true,
  >(
    table: Table<T, I>,
    index: NoInfer<I>,
    options: Limited<QueryOptions> & Shape<S, W> = {},
  ): Promise<Item<Value<T, S, W>>[]> {
    checkOptions('transaction.query', options);
    return this.items(table, index ?? '', options);
  }

  /** Counts the items of a `query`, or without an index, of a `list`. The
   * function commits only if their number is still the same. */
  count(table: Table, options?: Counting): Promise<number>;
  count<I extends string>(
    table: Table<any, I>,
    index: NoInfer<I>,
    options?: Counting,
  ): Promise<number>;
  async count(
    table: Table,
    first?: string | Counting,
    second?: Counting,
  ): Promise<number> {
    const [index, options] = indexAndOptions(
      'transaction.count',
      first,
      second,
    );
    return (await this.ask(table, index, options, { count: true })).count;
  }

  /** Resolves to what `Table.stats` does, with the protection of `count`. */
  stats(table: Table, options: Grouping): Promise<Map<GroupKey, Stats>>;
  stats(table: Table, options: Summing): Promise<Stats>;
  stats<I extends string>(
    table: Table<any, I>,
    index: NoInfer<I>,
    options: Grouping,
  ): Promise<Map<GroupKey, Stats>>;
  stats<I extends string>(
    table: Table<any, I>,
    index: NoInfer<I>,
    options: Summing,
  ): Promise<Stats>;
  async stats(
    table: Table,
    first: string | Summing,
    second?: Summing,
  ): Promise<unknown> {
    const [index, options] = indexAndOptions(
      'transaction.stats',
      first,
      second,
    );
    const more = statsParametersOf(options);
    const totals = new Map<GroupKey, Stats>();
    addGroups(totals, (await this.ask(table, index, options, more)).groups);
    return statsResultOf(totals, options);
  }

  private async items(
    table: Table,
    index: string | undefined,
    options: Limited<QueryOptions>,
  ): Promise<Item[]> {
    const { limit, select } = options;
    const more = limit === undefined ? {} : { limit: checkLimit(limit) };
    const { items } = await this.ask(table, index, options, more);
    return items.map((row: unknown) => new Item(row, table.schemaFor(select)));
  }

  private ask(
    table: Table,
    index: string | undefined,
    options: QueryOptions,
    more: Bounds,
  ): Promise<any> {
    const query = new Range(checkTable(table), index, options).operation(more);
    return this.run.call(() => this.run.query(new Step(table, query)));
  }

  protected append(step: Step): this {
    this.run.write(step);
    return this;
  }
}

/** One run of a function. */
class Run {
  /** A get for each item that this run or an earlier one has used, and each
   * such query. Here, the result of a query counts as an item. */
  readonly named = new Map<string, Step>();
  /** An item that it needs has changed or is held, so it must run again. */
  hasConflict = false;
  private isOver = false;
  /** The calls of the function that have not ended before it. */
  private unfinishedCount = 0;
  private readonly writes: Step[] = [];
  /** For each item, its last write other than a touch, and a later touch. */
  private readonly lastWrites = new Map<string, readonly Step[]>();
  /** These items are of one moment. The function has seen those in `used`. */
  private readonly known = new Map<string, Item | null>();
  private readonly used = new Set<string>();
  /** How far the logs of partitions were committed at that moment. */
  private logs?: Record<string, number>;
  /** Each read depends on all before it, so it waits for them. */
  private reading: Promise<unknown> = Promise.resolve();
  private readonly reservation = new KeyGenerator().generate();
  private readonly reserved = new Map<string, Step>();

  /** `mayReserve`: the client has the right to, as far as it knows. */
  constructor(
    private readonly sender: Sender,
    public mayReserve: boolean,
  ) {}

  /** Calls the function, and commits unless there is a conflict. */
  async execute<R>(
    earlier: Step[],
    work: (tx: Transaction) => R,
  ): Promise<Awaited<R>> {
    if (earlier.length > 0) await this.readAhead(earlier);
    let result: Awaited<R>;
    try {
      result = await guard(this.sender.session, () =>
        work(new Transaction(this)),
      );
    } finally {
      this.isOver = true;
      await this.reading;
    }
    if (this.unfinishedCount > 0) {
      throw new InvalidRequest(
        'transaction: the function has ended while one of its calls was still ' +
          'running, so nothing was written. Is an await missing?',
      );
    }
    // The function may have caught a conflict. Without writes, its reads are
    // enough.
    if (this.writes.length > 0 && !this.hasConflict) await this.commit();
    return result;
  }

  /** Performs a call that the function must wait for. */
  async call<R>(work: () => Promise<R>): Promise<R> {
    this.unfinishedCount++;
    try {
      return await work();
    } finally {
      if (!this.isOver) this.unfinishedCount--;
    }
  }

  write(step: Step): void {
    this.note(step);
    step.operation.number = this.writes.length;
    this.writes.push(step);
    const { name, operation } = step;
    if (operation.onlyReads) return;
    const change = operation.kind === 'touch' && this.lastChange(name);
    this.lastWrites.set(name, change ? [change, step] : [step]);
  }

  /** Returns the writes that have given an item its present state. It is the
   * same array until there is another. */
  writesTo(name: string): readonly Step[] {
    return this.lastWrites.get(name) ?? NO_WRITES;
  }

  private lastChange(name: string): Step | undefined {
    return this.writesTo(name).find(
      ({ operation }) => operation.kind !== 'touch',
    );
  }

  async get(gets: Step[]): Promise<(Item | null)[]> {
    gets.forEach((get) => this.note(get));
    const writes = gets.map(({ name }) => this.lastChange(name));
    const others = gets.filter((_, index) => !writes[index]);
    await this.fetchInTurn(others);
    return gets.map(({ name, operation }, index) => {
      const write = writes[index];
      if (!write) this.used.add(name);
      const item = write ? itemAfter(write) : this.known.get(name);
      // Each get has a value of its own, with the schema of its own table.
      return item?.copy(operation.schema) ?? null;
    });
  }

  /** Resolves to its part of the response. */
  async query(query: Step): Promise<unknown> {
    const { name } = query.table;
    if (
      this.writes.some((w) => w.table.name === name && !w.operation.onlyReads)
    ) {
      throw new InvalidRequest(
        `transaction: a query would not see the function's own writes to ${name}. ` +
          'Query the table before you write to it',
      );
    }
    this.note(query);
    await this.fetchInTurn([query]);
    this.used.add(query.name);
    return this.known.get(query.name);
  }

  private fetchInTurn(wanted: Step[]): Promise<void> {
    const fetched = this.reading.then(() => this.fetch(wanted));
    this.reading = fetched.catch(() => {}); // its caller gets the error
    return fetched;
  }

  /** Ends what is left of the reservation. If this fails, it ends by itself. */
  async release(): Promise<void> {
    if (this.reserved.size === 0) return;
    const checks = Array.from(this.reserved.values(), (get) =>
      get.withKind('check', { if_present: true }),
    );
    this.reserved.clear();
    const { reservation, sender } = this;
    const timeout = Math.min(sender.timeout, RESERVE_MS);
    const released = sender
      .send(checks, { reservation, timeout, isShielded: true })
      .catch(() => {});
    if (!sender.scope.reason) await released;
    else await sender.session.scope.sleep(CLEAN_UP_MS, released);
  }

  private note(step: Step): void {
    if (this.isOver) {
      this.unfinishedCount++;
      throw new InvalidRequest(
        'the function of this transaction has ended: is an await missing?',
      );
    }
    this.named.set(step.name, step.withKind('get'));
  }

  /** Reads and reserves the items of earlier runs. */
  private async readAhead(gets: Step[]): Promise<void> {
    const { reservation, mayReserve } = this;
    const options = mayReserve ? { reservation, reserves: true } : {};
    // Already now: a request that is given up must leave the queue, too.
    if (mayReserve) gets.forEach((get) => this.reserved.set(get.name, get));
    let results: any[];
    try {
      ({ results } = await this.sender.send(gets, options));
    } catch (e) {
      if (!(e instanceof KvsError)) throw e;
      if (![403, ...OBSOLETE_STATUSES].includes(e.status) && e.code !== 'held')
        throw e;
      this.reserved.clear();
      return this.doWithoutReservation(gets, e);
    }
    gets.forEach((get, index) => {
      this.note(get);
      if (results[index] instanceof KvsError) return;
      this.known.set(get.name, results[index]);
    });
  }

  private async doWithoutReservation(
    gets: Step[],
    refusal: KvsError,
  ): Promise<void> {
    if (OBSOLETE_STATUSES.includes(refusal.status)) return;
    if (!this.mayReserve) throw refusal;
    if (refusal.status === 403) {
      this.mayReserve = false;
      return this.readAhead(gets);
    }
    gets.forEach((get) => this.note(get));
    this.hasConflict = true;
    await this.sender.scope.sleep(HELD_PAUSE_MS);
    throw refusal;
  }

  private async fetch(wanted: Step[]): Promise<void> {
    const gets = wanted.filter(({ name }) => !this.known.has(name));
    if (gets.length === 0) return;
    const items =
      (await this.readUnchanged(gets)) ?? (await this.readChecking(gets));
    gets.forEach(({ name }, index) => this.known.set(name, items[index]));
  }

  /** Resolves to the items if all of them were the same at the moment of this
   * run. */
  private async readUnchanged(gets: Step[]): Promise<any[] | undefined> {
    const { logs } = this;
    if (!logs || gets[0]!.isQuery) return undefined;
    const { results, rows } = await this.sender.read(gets, {
      positions: 'items',
    });
    // A comparison with a missing position is false.
    const isUnchanged = rows.every(({ log, since }) => since <= logs[log]!);
    return isUnchanged ? results : undefined;
  }

  /** Moves the moment of this run to the present, unless there is a
   * conflict. */
  private async readChecking(gets: Step[]): Promise<any[]> {
    const checks = this.checks(this.known.keys());
    // A query has no position in a log, so each later read must check it.
    const hasQuery = [...checks, ...gets].some(({ isQuery }) => isQuery);
    const positions =
      checks.length > CHECKED_ITEMS_MAX && !hasQuery ? 'logs' : undefined;
    try {
      const { results, rows } = await this.sender.read([...checks, ...gets], {
        positions,
      });
      const { logs = {} } = rows[0];
      this.logs = Object.keys(logs).length > 0 ? logs : undefined;
      return results.slice(checks.length);
    } catch (e) {
      if (!(e instanceof ConditionFailed)) throw e;
      this.hasConflict = true;
      throw conflict('an item has changed, so the function runs again');
    }
  }

  /** Commits, or sets `hasConflict`, or throws the error that ends the call. */
  private async commit(): Promise<void> {
    const checks = this.checks(this.used);
    const steps = [...checks, ...this.writes];
    // Under a reservation, a collision would fail the function's own check.
    const reservation = checks.length > 0 ? this.reservation : undefined;
    if (!reservation) await this.release();
    try {
      await this.sender.send(steps, { reservation, isFinal: true });
    } catch (e) {
      if (!(e instanceof KvsError)) throw e;
      if (e.outcome !== 'applied') return this.judge(e, checks);
    }
    for (const { name } of steps) this.reserved.delete(name);
  }

  /** Throws the error of a commit, unless it may be due to an outdated read. */
  private async judge(error: KvsError, checks: Step[]): Promise<void> {
    // A program has no way to repeat this commit.
    error.idempotencyKey = undefined;
    reword(
      error,
      error.message.replace(REPEAT_ADVICE, '. It may have been applied'),
    );
    if (error.operation === undefined || error.outcome === 'unknown')
      throw error;
    if (error.operation >= checks.length) {
      error.operation -= checks.length;
      // Of several failures, a server reports any one.
      if (await this.hold(checks)) throw error;
    } else if (error.status !== 412) {
      error.operation = undefined;
      throw error;
    }
    this.hasConflict = true;
  }

  private async hold(checks: Step[]): Promise<boolean> {
    try {
      await this.sender.send(checks);
      return true;
    } catch (e) {
      if (e instanceof ConditionFailed) return false;
      throw e;
    }
  }

  private checks(names: Iterable<string>): Step[] {
    return Array.from(names, (name) => {
      const item = this.known.get(name);
      const condition = item
        ? { if_version: item.version }
        : { if_absent: true };
      return this.named.get(name)!.withKind('check', condition);
    });
  }
}

function conflict(detail: string): Conflict {
  const facts = { code: 'conflict', outcome: 'not_applied' } as const;
  return new Conflict(`transaction: ${detail}`, facts);
}

function itemAfter(write: Step): Item | null {
  const { operation } = write;
  const { kind, members, value } = operation;
  if (kind === 'delete') return null;
  if (kind !== 'put') {
    throw new InvalidRequest(
      `transaction: the result of the ${write} is known only after the ` +
        'commit. Get the item first, and put its new value',
    );
  }
  const data = typeof value === 'string' ? toUtf8(value) : value;
  return operation.itemOf({ content_type: members.content_type }, data);
}

/** @internal */
export async function runFunction<R>(
  sender: Sender,
  work: (tx: Transaction) => R,
): Promise<Awaited<R>> {
  const { session, scope, timeout } = sender;
  refuseBypass(session, 'transaction');
  const slots = session.functions;
  const deadline = now() + Math.min(timeout, TIMER_MS_MAX);
  if (!slots.tryAcquire() && !(await slots.wait(deadline, scope))) {
    if (scope.reason)
      throw Reply.cancelled(scope.reason, false).error(
        'transaction',
        'not_applied',
      );
    throw new Unavailable(
      "transaction: it did not begin, because the client's other functions " +
        'kept it waiting until the timeout',
      { code: 'busy', outcome: 'not_applied' },
    );
  }
  sender.hasSlot = true;
  try {
    return await runUntilDone(sender, work);
  } finally {
    slots.release();
  }
}

async function runUntilDone<R>(
  sender: Sender,
  work: (tx: Transaction) => R,
): Promise<Awaited<R>> {
  let earlier: Step[] = [];
  let mayReserve = true;
  let giveUpAt = Infinity;
  while (now() < giveUpAt) {
    const run: Run = new Run(sender, mayReserve);
    try {
      const result = await run.execute(earlier, work);
      if (!run.hasConflict) return result;
    } catch (e) {
      if (!run.hasConflict) throw e;
    } finally {
      await run.release();
    }
    earlier = [...run.named.values()];
    mayReserve = run.mayReserve;
    giveUpAt = Math.min(giveUpAt, now() + sender.timeout);
  }
  throw conflict(
    'others kept changing or holding its items until the timeout. A function is protected ' +
      `from them for ${RESERVE_MS / 1000} s, if it uses the same items in each run`,
  );
}
