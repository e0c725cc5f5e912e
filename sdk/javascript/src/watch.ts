// SPDX-License-Identifier: MIT
// The changes of a table.

import type { Feed } from './feed.js';
import { LONG_POLL_MAX } from './request.js';
import type { Schema } from './schema.js';
import type { IsAny } from './types.js';
import { Item } from './values.js';

/** A change of an item. */
export class Change<T = any, P = T> extends Item<T> {
  /** "touch" means that only expiresAt changed. With `{ after: 'start' }`,
   * "copy" comes first, once per existing item, and then "copied", which has no
   * key. */
  readonly kind: 'put' | 'touch' | 'delete' | 'expire' | 'copy' | 'copied';
  /** Undefined for copies. */
  readonly writtenAt?: Date;
  /** For a transaction with several partition keys or tables: its id, and the
   * number of its changes in this table. */
  readonly transaction?: { id: string; changes: number };
  /** In a table with keep_previous, what a delete or an expiry has removed. It
   * has the keys and the value, but no version. */
  readonly previous?: Item<P>;
  /** The server could not keep that value, as when its disk was full. */
  readonly previousLost: boolean;

  /** @internal */
  constructor(json: any, schema?: Schema) {
    super(json, schema);
    this.kind = json.kind;
    this.writtenAt = json.written_at && new Date(json.written_at);
    this.transaction = json.transaction;
    this.previousLost = json.previous_lost ?? false;
    if (!json.previous) return;
    const { key, key_base64, partition_key, partition_key_base64 } = json;
    const keys = { key, key_base64, partition_key, partition_key_base64 };
    this.previous = new Item({ ...keys, ...json.previous }, schema);
  }
}

type WithValue = 'put' | 'copy';

/** In a typed table, only a put or a copy has a value. */
export type ChangeOf<T> =
  IsAny<T> extends true
    ? Change
    : | (Change<T> & { kind: WithValue })
      | (Change<undefined, T> & { kind: Exclude<Change['kind'], WithValue> });

/** The changes of a table, for `for await`. Changes of the same key arrive in
 * order, each at least once. Waits for the next change and survives failures of
 * servers. After an error, iterating again continues at the same change. */
export class Watch<T = any> implements AsyncIterableIterator<ChangeOf<T>> {
  /** Rows; that of the next change is the last. */
  private page: unknown[] = [];
  private nextCursor = '';

  /** @internal */
  constructor(
    private readonly feed: Feed,
    /** Position of the last change. Store it after handling a change; after a
     * restart, `watch(prefix, { after: cursor })` continues there. The last
     * changes may be repeated. */
    public cursor: string,
    private readonly schema?: Schema,
  ) {}

  [Symbol.asyncIterator](): this {
    return this;
  }

  async next(): Promise<IteratorYieldResult<ChangeOf<T>>> {
    while (this.page.length === 0) await this.poll(LONG_POLL_MAX);
    const value = new Change(this.page.pop(), this.schema) as ChangeOf<T>;
    if (this.page.length === 0) this.cursor = this.nextCursor;
    return { done: false, value };
  }

  /** Fetches the next page. The server may wait up to `wait` ms. @internal */
  async poll(wait: number): Promise<void> {
    const { changes, next } = await this.feed.fetch(this.cursor, wait);
    this.page = changes.reverse();
    this.nextCursor = next;
    if (this.page.length === 0) this.cursor = next;
  }
}
