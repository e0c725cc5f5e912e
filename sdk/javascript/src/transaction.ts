// SPDX-License-Identifier: MIT
// Transactions that are functions; see "Transactions" in
// sdk/client/protocol.md.

import { checkOptions } from './arguments.js';
import {
  getsOf,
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
} from './errors.js';
import { KeyGenerator } from './keys.js';
import type { Named } from './options.js';
import { REPEAT_ADVICE } from './reply.js';
import type { Table } from './table.js';
import { toUtf8 } from './text.js';
import { now } from './transport.js';
import { durationOf, type Item, type Key } from './values.js';

/** The most that servers allow. */
const RESERVE_MS = 2000;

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
    return (await this.run.get([get]))[0] ?? null;
  }

  /** Gets several items in one request: `getMany([[users, 'u1'], [carts,
   * 'u1']])`. For an item with a partition key, pass
   * `table.within(partitionKey)`. */
  async getMany<const N extends readonly ItemName[]>(
    items: N,
  ): Promise<ItemsOf<N>> {
    return (await this.run.get(getsOf(items))) as ItemsOf<N>;
  }

  protected append(step: Step): this {
    this.run.write(step);
    return this;
  }
}

/** One run of a function. */
class Run {
  /** A get for each item that this run or an earlier one has used. */
  readonly named = new Map<string, Step>();
  /** An item that it has read has changed, so it must run again. */
  hasConflict = false;
  private isOver = false;
  private readonly writes: Step[] = [];
  /** These items are of one moment. The function has seen those in `used`. */
  private readonly known = new Map<string, Item | null>();
  private readonly used = new Set<string>();
  /** Each read must check all before it, so it waits for them. */
  private reading: Promise<unknown> = Promise.resolve();
  private reservation?: string;
  private readonly reserved = new Set<string>();

  constructor(private readonly sender: Sender) {}

  /** Reads the items of earlier runs. Resolves to whether the client may
   * reserve. */
  async readAhead(gets: Step[], mayReserve: boolean): Promise<boolean> {
    if (gets.length === 0) return mayReserve;
    const reservation = mayReserve ? new KeyGenerator().generate() : undefined;
    const reserve = mayReserve ? durationOf(RESERVE_MS) : undefined;
    let results: any[];
    try {
      results = await this.sender.send(gets, { reservation, reserve });
    } catch (e) {
      if (!(e instanceof KvsError)) throw e;
      if (e.status === 403 && mayReserve) return this.readAhead(gets, false);
      // The function may no longer need all of them.
      if (e.status === 413 || e.status === 404) return mayReserve;
      throw e;
    }
    this.reservation = reservation;
    gets.forEach((get, index) => {
      this.note(get);
      if (mayReserve) this.reserved.add(get.name);
      if (results[index] instanceof KvsError) return;
      this.known.set(get.name, results[index]);
    });
    return mayReserve;
  }

  /** Calls the function, and commits unless there is a conflict. */
  async execute<R>(work: (tx: Transaction) => R): Promise<Awaited<R>> {
    let result: Awaited<R>;
    try {
      result = await work(new Transaction(this));
    } finally {
      this.isOver = true;
      await this.reading;
    }
    // The function may have caught the error of a get.
    if (!this.hasConflict) await this.commit();
    return result;
  }

  write(step: Step): void {
    this.note(step);
    step.operation.number = this.writes.length;
    this.writes.push(step);
  }

  async get(gets: Step[]): Promise<(Item | null)[]> {
    gets.forEach((get) => this.note(get));
    const written = new Map(
      this.writes
        .filter(({ operation }) => !['check', 'touch'].includes(operation.kind))
        .map((write) => [write.name, write]),
    );
    const others = gets.filter(({ name }) => !written.has(name));
    const fetched = this.reading.then(() => this.fetch(others));
    this.reading = fetched.catch(() => {}); // its caller gets the error
    await fetched;
    return gets.map(({ name }) => {
      const write = written.get(name);
      if (write) return itemAfter(write);
      this.used.add(name);
      // The function may change the value of an item that it is given.
      return this.known.get(name)?.copy() ?? null;
    });
  }

  /** Ends what is left of the reservation. If this fails, it ends by itself. */
  async release(): Promise<void> {
    const checks = [...this.reserved].map((name) =>
      this.named.get(name)!.withKind('check', { if_present: true }),
    );
    const { reservation, sender } = this;
    const timeout = Math.min(sender.timeout, RESERVE_MS);
    await sender.send(checks, { reservation, timeout }).catch(() => {});
  }

  private note(step: Step): void {
    if (this.isOver) {
      throw new InvalidRequest(
        'the function of this transaction has ended: is an await missing?',
      );
    }
    this.named.set(step.name, step.withKind('get'));
  }

  private async fetch(wanted: Step[]): Promise<void> {
    const gets = wanted.filter(({ name }) => !this.known.has(name));
    if (gets.length === 0) return;
    const checks = this.checks(this.known.keys());
    try {
      const results = await this.sender.read([...checks, ...gets]);
      gets.forEach(({ name }, index) =>
        this.known.set(name, results[checks.length + index] ?? null),
      );
    } catch (e) {
      if (!(e instanceof ConditionFailed)) throw e;
      this.hasConflict = true;
      throw conflict('an item has changed, so the function runs again');
    }
  }

  /** Commits, or sets `hasConflict`, or throws the error that ends the call. */
  private async commit(): Promise<void> {
    // The last read has checked all others.
    if (this.writes.length === 0) return;
    const checks = this.checks(this.used);
    const steps = [...checks, ...this.writes];
    try {
      await this.sender.send(steps, { reservation: this.reservation });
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
  let earlier: Step[] = [];
  let mayReserve = true;
  let giveUpAt = Infinity;
  while (now() < giveUpAt) {
    const run = new Run(sender);
    mayReserve = await run.readAhead(earlier, mayReserve);
    try {
      const result = await run.execute(work);
      if (!run.hasConflict) return result;
    } catch (e) {
      if (!run.hasConflict) throw e;
    } finally {
      await run.release();
    }
    earlier = [...run.named.values()];
    giveUpAt = Math.min(giveUpAt, now() + sender.timeout);
  }
  throw conflict(
    'others kept changing its items until the timeout. A function is protected ' +
      `from them for ${RESERVE_MS / 1000} s, if it uses the same items in each run`,
  );
}
