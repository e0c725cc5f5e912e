// SPDX-License-Identifier: MIT
// The changes of a table, and locks.

import type { Calls } from './calls.js';
import type { LockOptions, Table } from './client.js';
import { ConditionFailed, LockLost, OutcomeUnknown } from './errors.js';
import { now, readPage } from './reply.js';
import {
  escape,
  Item,
  milliseconds,
  type Duration,
  type Key,
} from './values.js';

/** Limit of one long poll in ms, so that a dead server is noticed. */
export const WAIT = 30_000;

/** Converts ms to a Duration. */
const ms = (duration: number): Duration =>
  `${Math.max(1, Math.ceil(duration))}ms`;

/** A change of an item. */
export class Change<T = any> extends Item<T> {
  /** "touch" means that only expiresAt changed. With `{ after: 'start' }`, "copy" comes first, once
   * per existing item, and then "copied", which has no key. */
  readonly kind: 'put' | 'touch' | 'delete' | 'expire' | 'copy' | 'copied';
  /** Undefined for copies. */
  readonly writtenAt?: Date;

  /** @internal */
  constructor(o: any) {
    super(o);
    this.kind = o.kind;
    this.writtenAt = o.written_at && new Date(o.written_at);
  }
}

/** The changes of a table, for `for await`. Changes of the same key arrive in order, each at least
 * once. Waits for the next change and survives failures of servers. After an error, iterating
 * again continues at the same change. */
export class Watch<T = any> implements AsyncIterableIterator<Change<T>> {
  private page: Change<T>[] = [];
  private following = ''; // cursor for the next page

  /** @internal */
  constructor(
    private readonly calls: Calls,
    private readonly path: string,
    /** Position of the last change. Store it after handling a change; after a restart,
     * `watch(prefix, { after: cursor })` continues there. The last changes may be repeated. */
    public cursor: string,
  ) {}

  [Symbol.asyncIterator](): this {
    return this;
  }

  async next(): Promise<IteratorYieldResult<Change<T>>> {
    while (this.page.length === 0) await this.poll(WAIT);
    const value = this.page.shift()!;
    if (this.page.length === 0) this.cursor = this.following;
    return { done: false, value };
  }

  /** Fetches the next page. The server may wait up to `wait` ms for changes. @internal */
  async poll(wait: number): Promise<void> {
    const path = this.path + (this.cursor && `&after=${escape(this.cursor)}`);
    const reply = await this.calls.call({
      verb: 'GET',
      path,
      wait,
      read: readPage(Change, 'changes'),
    });
    [this.page, this.following] = [reply.value.items, reply.value.next];
    if (this.page.length === 0) this.cursor = this.following;
  }
}

/** A held lock. It is an item that is renewed after every third of its ttl. */
export class Lock {
  /** Increases with each holder. Store it with what you write and reject smaller ones: this stops a
   * holder that was suspended and has not noticed that it lost the lock. */
  readonly fence: string;
  private readonly lost = new AbortController();
  private until: number;
  private doubt?: string; // idempotency key of a renewal with an unknown outcome
  private timer?: ReturnType<typeof setTimeout>;
  private renewal?: Promise<void>;

  private constructor(
    private readonly table: Table,
    private readonly key: Key,
    private readonly value: unknown,
    private readonly ttl: number,
    private version: string,
    private sent: number,
  ) {
    const [epoch, offset] = version.split('-');
    this.fence = `${epoch!.padStart(10, '0')}-${(offset ?? '').padStart(20, '0')}`;
    this.until = sent + ttl;
    this.renewIn(ttl / 3);
  }

  /** Waits until the lock is free, and acquires it. @internal */
  static async take(
    table: Table,
    key: Key,
    options: LockOptions,
  ): Promise<Lock> {
    const { ttl = '15s', wait, value = '' } = options;
    const until = wait === undefined ? Infinity : now() + milliseconds(wait);
    for (;;) {
      const sent = now();
      try {
        const version = await table.put(key, value, { ttl, ifAbsent: true });
        return new Lock(table, key, value, milliseconds(ttl), version, sent);
      } catch (e) {
        if (!(e instanceof ConditionFailed) || now() >= until) throw e;
      }
      await table.wait(key, {
        version: '*',
        timeout: ms(Math.min(until - now(), WAIT)),
      });
    }
  }

  /** Aborted when the lock is lost. Pass it to `fetch` and similar functions. */
  get signal(): AbortSignal {
    return this.lost.signal;
  }

  /** How long the lock is certain to be held, in ms; 0 if it is lost. */
  get left(): number {
    return this.signal.aborted ? 0 : Math.max(0, this.until - now());
  }

  private renewIn(pause: number): void {
    this.timer = setTimeout(() => (this.renewal = this.renew()), pause);
  }

  private async renew(): Promise<void> {
    const { key, value, ttl, doubt } = this;
    if (doubt === undefined) this.sent = now();
    let pause = ttl / 3;
    const table = this.table.withTimeout(Math.min(pause, this.left + 1));
    try {
      const options = {
        ttl: ms(ttl),
        ifVersion: this.version,
        idempotencyKey: doubt,
      };
      this.version = await table.put(key, value, options);
      [this.doubt, this.until] = [undefined, this.sent + ttl];
    } catch (e) {
      if (e instanceof ConditionFailed) this.until = 0;
      this.doubt = e instanceof OutcomeUnknown ? e.idempotencyKey : undefined;
      pause = ttl / 30;
    }
    if (this.left > 0) return this.renewIn(Math.min(pause, this.left));
    const why = `the lock in ${this.table.name} could not be renewed in time, or its item was changed`;
    this.lost.abort(new LockLost(why, { code: 'lock_lost' }));
  }

  /** Releases the lock. Rejects with LockLost if it was lost before. @internal */
  async release(): Promise<void> {
    clearTimeout(this.timer);
    await this.renewal;
    clearTimeout(this.timer);
    if (this.left > 0) {
      const deleted = this.table.delete(this.key, { ifVersion: this.version });
      if (await deleted.catch((e) => !(e instanceof ConditionFailed))) return; // deleted, or it will expire
    }
    throw (
      this.signal.reason ??
      new LockLost('the lock was lost before its release', {
        code: 'lock_lost',
      })
    );
  }
}
