// SPDX-License-Identifier: MIT
// Locks; sdk/client/protocol.md describes the protocol.

import { BatchRequest } from './batch-request.js';
import {
  ConditionFailed,
  InvalidRequest,
  LockLost,
  OutcomeUnknown,
  Unavailable,
} from './errors.js';
import { Operation } from './operation.js';
import type { LockOptions } from './options.js';
import { LONG_POLL_MAX } from './request.js';
import { TIMER_MS_MAX } from './session.js';
import type { Table } from './table.js';
import { now, type Transport } from './transport.js';
import { durationOf, milliseconds, type Key } from './values.js';

const LATE_GRANTS_MAX = 3;
const UPTIME_RESOLUTION = 10;

/** Measures time, including that for which the machine was suspended. */
class Stopwatch {
  private readonly began = now();
  private readonly beganUptime: number;

  constructor(private readonly transport: Transport) {
    this.beganUptime = transport.uptime();
  }

  get elapsed(): number {
    const uptime = this.transport.uptime() - this.beganUptime;
    return Math.max(now() - this.began, uptime - UPTIME_RESOLUTION);
  }
}

/** A touch whose result is the new version. */
class Renewal extends Operation {
  constructor(
    key: Key,
    partitionKey: Key | undefined,
    ttl: number,
    version: string | undefined,
    readonly sent: Stopwatch,
  ) {
    super('touch', key, partitionKey, {
      ttl: durationOf(ttl),
      if_version: version,
    });
  }

  override parseSuccess(line: any): string {
    return line.version;
  }
}

/** A held lock. It is an item that is renewed after every third of its ttl. */
export class Lock {
  /** Increases with each holder. Store it with what you write and reject
   * smaller ones: this stops a holder that was suspended and has not noticed
   * that it lost the lock. */
  readonly fence: string;
  private readonly lost = new AbortController();
  /** Undefined if the item is no longer ours. */
  private version?: string;
  /** A renewal whose outcome is unknown. */
  private renewal?: Renewal;
  private timer?: ReturnType<typeof setTimeout>;
  private renewing?: Promise<void>;
  private isReleased = false;

  private constructor(
    private readonly table: Table,
    private readonly key: Key,
    private readonly ttl: number,
    version: string,
    /** Started when the latest successful write was sent. */
    private written: Stopwatch,
  ) {
    const [epoch = '', offset = ''] = version.split('-');
    this.fence = `${epoch.padStart(10, '0')}-${offset.padStart(20, '0')}`;
    this.version = version;
    this.renewIn(ttl / 3 - written.elapsed);
  }

  /** Waits until the lock is free, and acquires it. @internal */
  static async acquire(
    table: Table,
    key: Key,
    options: LockOptions,
  ): Promise<Lock> {
    const { ttl = '15s', wait, value = '', signal } = options;
    const giveUpAt = wait === undefined ? Infinity : now() + milliseconds(wait);
    const waiting = table.forLock(table.scope.with(signal));
    // Whatever is aborted, the lock must still be renewed and released.
    const holding = table.forLock(table.session.scope);
    let lateGrants = 0;
    while (lateGrants < LATE_GRANTS_MAX) {
      const sent = new Stopwatch(table.session.transport);
      let version: string;
      try {
        version = await waiting.put(key, value, { ttl, ifAbsent: true });
      } catch (e) {
        if (!(e instanceof ConditionFailed) || now() >= giveUpAt) throw e;
        const timeout = durationOf(Math.min(giveUpAt - now(), LONG_POLL_MAX));
        await waiting.wait(key, { version: '*', timeout });
        continue;
      }
      // Before the put, the client may not have had a map.
      if (table.session.map.tables.get(table.name)?.evicts) {
        // If this fails, the item expires.
        await holding.delete(key, { ifVersion: version }).catch(() => {});
        throw new InvalidRequest(
          `the table ${table.name} evicts items, so a lock in it could have ` +
            'two holders. Keep locks in a table with when_full=refuse',
          { code: 'table_evicts', outcome: 'not_applied' },
        );
      }
      if (sent.elapsed <= milliseconds(ttl) / 2) {
        return new Lock(holding, key, milliseconds(ttl), version, sent);
      }
      lateGrants++;
      await waiting.delete(key, { ifVersion: version }).catch((e) => {
        if (!(e instanceof ConditionFailed)) throw e; // else it has expired
      });
    }
    throw new Unavailable(
      `acquiring the lock in ${table.name} took more than half of its ttl, ` +
        `${LATE_GRANTS_MAX} times. Use a longer ttl`,
      { code: 'lock_too_late', outcome: 'not_applied' },
    );
  }

  /** Aborted when the lock is lost. Pass it to `fetch` and similar
   * functions. */
  get signal(): AbortSignal {
    return this.lost.signal;
  }

  /** How long the lock is certain to be held, in ms; 0 if it is lost. */
  get left(): number {
    if (this.signal.aborted || this.isReleased) return 0;
    return Math.max(0, this.ttl - this.written.elapsed);
  }

  /** Releases the lock. Rejects with LockLost if it was lost before.
   * @internal */
  async release(): Promise<void> {
    const { left } = this;
    const timeout = Math.min(this.table.timeout, Math.max(left, this.ttl / 3));
    this.isReleased = true;
    clearTimeout(this.timer);
    await this.renewing;
    if (this.renewal) await this.renew(timeout);
    const isOurs = await this.delete(timeout);
    // If the release itself has outlasted the ttl, a missing item proves
    // nothing.
    if (left > 0 && (isOurs || this.written.elapsed >= this.ttl)) return;
    throw this.signal.reason ?? this.lostError();
  }

  private renewIn(ms: number): void {
    const start = () => (this.renewing = this.keepAlive());
    this.timer = setTimeout(start, Math.min(Math.max(0, ms), TIMER_MS_MAX));
  }

  private async keepAlive(): Promise<void> {
    const interval = this.ttl / 3;
    const { left } = this;
    const sent =
      left > 0 ? await this.renew(Math.min(interval, left)) : undefined;
    if (this.isReleased) return;
    if (this.version === undefined || this.left === 0) {
      this.lost.abort(this.lostError());
    } else if (sent) {
      this.written = sent;
      this.renewIn(interval - sent.elapsed);
    } else {
      this.renewIn(Math.min(interval / 10, this.left));
    }
  }

  /** Renews the item, or repeats a renewal whose outcome is unknown: only its
   * response has the item's version. After a success, resolves to the time
   * since it was first sent. */
  private async renew(timeout: number): Promise<Stopwatch | undefined> {
    const { transport } = this.table.session;
    const renewal =
      this.renewal ??
      new Renewal(
        this.key,
        this.table.partitionKey,
        this.ttl,
        this.version,
        new Stopwatch(transport),
      );
    const table = this.table.withTimeout(Math.min(timeout, this.table.timeout));
    const key = renewal.result?.idempotencyKey;
    await new BatchRequest(table, [renewal], { key }).send();
    const { result } = renewal;
    this.renewal = result instanceof OutcomeUnknown ? renewal : undefined;
    if (typeof result === 'string') {
      this.version = result;
      return renewal.sent;
    }
    if (result === false || result instanceof ConditionFailed) {
      this.version = undefined;
    }
    return undefined;
  }

  /** Resolves to false if the item was no longer ours. */
  private async delete(timeout: number): Promise<boolean> {
    if (this.version === undefined) return false;
    const table = this.table.withTimeout(timeout);
    try {
      return await table.delete(this.key, { ifVersion: this.version });
    } catch (e) {
      // After other errors it expires, as it does if its version is unknown.
      return !(e instanceof ConditionFailed) || this.renewal !== undefined;
    }
  }

  private lostError(): LockLost {
    return new LockLost(
      `the lock in ${this.table.name} could not be renewed in time, or its item was changed`,
      { code: 'lock_lost' },
    );
  }
}
