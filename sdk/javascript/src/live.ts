// SPDX-License-Identifier: MIT
// Live queries; see "Live queries" in sdk/client/protocol.md.

import { parseChanges } from './feed.js';
import { LONG_POLL_MAX, Request } from './request.js';
import type { Schema } from './schema.js';
import type { Table } from './table.js';
import { escape, Item, type Key } from './values.js';

/** How an item differs from the previous snapshot. */
export type LiveChange<T = any> =
  | { kind: 'enter'; item: Item<T>; old: null }
  | { kind: 'change'; item: Item<T>; old: Item<T> }
  | { kind: 'leave'; item: null; old: Item<T> };

/** The result of a live query. */
export interface Snapshot<T = any> {
  /** All that match, in the order of the query. */
  items: Item<T>[];
  /** The differences from the previous snapshot. In the first, all items
   * enter. */
  changes: LiveChange<T>[];
}

interface Entry<T> {
  sort: string;
  item: Item<T>;
}

/** The snapshots of a live query, for `for await`: the first result, and
 * another whenever that changes. Survives failures of servers. After an error,
 * iterating again continues at the same place. */
export class Live<T = any> implements AsyncIterableIterator<Snapshot<T>> {
  private cursor = 'start';
  private isFirst = true;
  private readonly held = new Map<string, Entry<T>>();
  /** For the ids that pages have named since the last snapshot, what that one
   * had. */
  private readonly shown = new Map<string, Item<T> | null>();

  /** @internal */
  constructor(
    private readonly table: Table,
    private readonly path: string,
    private readonly routingKey: Key | undefined,
    private readonly descending: boolean,
    private readonly schema: Schema | undefined,
  ) {}

  [Symbol.asyncIterator](): this {
    return this;
  }

  async next(): Promise<IteratorYieldResult<Snapshot<T>>> {
    for (;;) {
      if (!(await this.readPage())) continue;
      const changes = this.takeChanges();
      if (changes.length === 0 && !this.isFirst) continue;
      this.isFirst = false;
      const order = this.descending ? -1 : 1;
      const items = [...this.held.values()]
        .sort((a, b) => (a.sort < b.sort ? -order : order))
        .map(({ item }) => item);
      return { done: false, value: { items, changes } };
    }
  }

  /** Resolves to whether the result is complete. */
  private async readPage(): Promise<boolean> {
    const { cursor, routingKey } = this;
    const request = new Request('GET', `${this.path}&after=${escape(cursor)}`, {
      routingKey,
      wait: cursor === 'start' ? 0 : LONG_POLL_MAX,
      parse: parseChanges,
    });
    const page = (await this.table.call(request)).value;
    if (page.reset) for (const id of [...this.held.keys()]) this.set(id);
    for (const { id, item, ...row } of page.changes) {
      const sort = (this.descending && row.sort_desc) || row.sort;
      this.set(id, item && { sort, item: new Item(item, this.schema) });
    }
    this.cursor = page.next;
    return Boolean(page.ready);
  }

  private set(id: string, entry?: Entry<T>): void {
    const before = this.held.get(id);
    if ((before || entry) && !this.shown.has(id))
      this.shown.set(id, before?.item ?? null);
    if (entry) this.held.set(id, entry);
    else this.held.delete(id);
  }

  private takeChanges(): LiveChange<T>[] {
    const changes: LiveChange<T>[] = [];
    for (const [id, old] of this.shown) {
      const item = this.held.get(id)?.item;
      if (item && !old) changes.push({ kind: 'enter', item, old });
      if (!item && old) changes.push({ kind: 'leave', item: null, old });
      if (item && old && !item.isSameAs(old))
        changes.push({ kind: 'change', item, old });
    }
    this.shown.clear();
    return changes;
  }
}
