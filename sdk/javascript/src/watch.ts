// SPDX-License-Identifier: MIT
// The changes of a table.

import type { Reply } from './reply.js';
import { LONG_POLL_MAX, Request } from './request.js';
import { ACCEPT_LEAN, parsePage } from './response.js';
import type { Table } from './table.js';
import { escape, Item } from './values.js';

/** A change of an item. */
export class Change<T = any> extends Item<T> {
  /** "touch" means that only expiresAt changed. With `{ after: 'start' }`,
   * "copy" comes first, once per existing item, and then "copied", which has no
   * key. */
  readonly kind: 'put' | 'touch' | 'delete' | 'expire' | 'copy' | 'copied';
  /** Undefined for copies. */
  readonly writtenAt?: Date;

  /** @internal */
  constructor(json: any) {
    super(json);
    this.kind = json.kind;
    this.writtenAt = json.written_at && new Date(json.written_at);
  }
}

/** The changes of a table, for `for await`. Changes of the same key arrive in
 * order, each at least once. Waits for the next change and survives failures of
 * servers. After an error, iterating again continues at the same change. */
export class Watch<T = any> implements AsyncIterableIterator<Change<T>> {
  /** The next change is the last element. */
  private page: Change<T>[] = [];
  private nextCursor = '';

  /** @internal */
  constructor(
    private readonly table: Table,
    private readonly path: string,
    /** Position of the last change. Store it after handling a change; after a
     * restart, `watch(prefix, { after: cursor })` continues there. The last
     * changes may be repeated. */
    public cursor: string,
  ) {}

  [Symbol.asyncIterator](): this {
    return this;
  }

  async next(): Promise<IteratorYieldResult<Change<T>>> {
    while (this.page.length === 0) await this.poll(LONG_POLL_MAX);
    const value = this.page.pop()!;
    if (this.page.length === 0) this.cursor = this.nextCursor;
    return { done: false, value };
  }

  /** Fetches the next page. The server may wait up to `wait` ms. @internal */
  async poll(wait: number): Promise<void> {
    const path = this.path + (this.cursor && `&after=${escape(this.cursor)}`);
    const reply = await this.table.call(
      new Request('GET', path, {
        wait,
        headers: [ACCEPT_LEAN],
        parse: parseChanges,
      }),
    );
    this.page = reply.value.changes.reverse();
    this.nextCursor = reply.value.next;
    if (this.page.length === 0) this.cursor = this.nextCursor;
  }
}

function parseChanges(reply: Reply): void {
  const { changes, next } = parsePage(reply, 'changes');
  reply.value = { changes: changes.map((row: any) => new Change(row)), next };
}
