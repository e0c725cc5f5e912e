// SPDX-License-Identifier: MIT
// Reads lists and queries page by page; see "Pages" in sdk/client/protocol.md.

import { boundOf, eqOf, type Bounds } from './arguments.js';
import { checkText } from './documents.js';
import { InvalidRequest } from './errors.js';
import { itemsPath } from './indexes.js';
import type { PageOptions, QueryOptions } from './options.js';
import type { Reply } from './reply.js';
import { Request } from './request.js';
import { ACCEPT_LEAN, parsePage } from './response.js';
import type { Table } from './table.js';
import { now } from './transport.js';
import { checkKey, Item, query, type Key } from './values.js';

/** Items in one response. */
const LIMIT_MAX = 1000;

/** One page of a list or query. */
export interface Page<T = any> {
  items: Item<T>[];
  /** The cursor of the next page, or null if this is the last one. */
  next: string | null;
}

/** The items that a list or query selects. */
export class Range<T> {
  private readonly table: Table;
  private readonly path: string;
  private readonly parameters: Bounds;

  /** Without an index, this is a range of keys. */
  constructor(table: Table, index: string | undefined, options: QueryOptions) {
    const { partitionKey, exact, descending, values = true } = options;
    this.table = table.withSignal(options.signal);
    this.path =
      table.path + (index === undefined ? '/items' : itemsPath(index));
    this.parameters = {
      ...boundsOf(index, options),
      order: descending ? 'desc' : undefined,
      where: checkText('where', options.where),
      select: checkText('select', options.select),
      partition_key: table.checkWithin(partitionKey),
      exact:
        (partitionKey ?? table.partitionKey) === undefined
          ? exact || undefined
          : (exact ?? true),
      values: values ? undefined : false,
      read: table.options.read,
    };
  }

  async *items(limit = 1000): AsyncGenerator<Item<T>, void> {
    const reader = this.reader();
    while (reader.hasMore) yield* (await reader.fetch({ limit })).items;
  }

  async page({ limit = 100, cursor }: PageOptions): Promise<Page<T>> {
    if (!Number.isInteger(limit) || limit < 1) {
      throw new InvalidRequest(`the limit must be at least 1, not ${limit}`);
    }
    const reader = this.reader(cursor || undefined);
    const items: Item<T>[] = [];
    while (reader.hasMore && items.length < limit) {
      const missing = Math.min(LIMIT_MAX, limit - items.length);
      items.push(...(await reader.fetch({ limit: missing })).items);
    }
    return { items, next: reader.cursor ?? null };
  }

  async count(): Promise<number> {
    const reader = this.reader();
    let total = 0;
    while (reader.hasMore) total += (await reader.fetch({ count: true })).count;
    return total;
  }

  private reader(cursor?: string): PageReader {
    return new PageReader(this.table, this.path, this.parameters, cursor);
  }
}

/** Requests the pages of one range, one after the other. */
class PageReader {
  hasMore = true;
  private deadline?: number;

  constructor(
    private readonly table: Table,
    private readonly path: string,
    private readonly parameters: Bounds,
    public cursor?: string,
  ) {}

  async fetch(more: { limit: number } | { count: true }): Promise<any> {
    const { table, parameters, cursor } = this;
    const partitionKey = parameters.partition_key as Key | undefined;
    if (partitionKey !== undefined) checkKey(partitionKey);
    const path = this.path + query({ ...parameters, ...more, cursor });
    const request = new Request('GET', path, {
      routingKey: partitionKey,
      headers: 'count' in more ? [] : [ACCEPT_LEAN],
      parse: 'count' in more ? parseCount : parseItems,
    });
    // Pages that make no progress share one timeout.
    this.deadline ??= now() + table.timeout;
    const page = (await table.call(request, this.deadline - now())).value;
    if (page.items?.length > 0 || page.examined > 0) this.deadline = undefined;
    this.cursor = page.next || undefined;
    this.hasMore = this.cursor !== undefined;
    return page;
  }
}

function boundsOf(index: string | undefined, options: QueryOptions): Bounds {
  const { eq, start, end, prefix } = options;
  if (index === undefined) {
    if (eq !== undefined)
      throw new InvalidRequest('eq needs the name of an index');
    return {
      prefix: boundOf(prefix),
      start: boundOf(start),
      end: boundOf(end),
    };
  }
  const hasRange = start !== undefined || end !== undefined;
  if (eq === null || ('eq' in options && eq === undefined && !hasRange)) {
    throw new InvalidRequest(`eq is ${eq}. To get all items, leave it out`);
  }
  return {
    eq: eqOf(eq),
    from: boundOf(start),
    to: boundOf(end),
    prefix: boundOf(prefix),
  };
}

function parseItems(reply: Reply): void {
  const page = (reply.value = parsePage(reply, 'items'));
  page.items = page.items.map((row: any) => new Item(row));
}

function parseCount(reply: Reply): void {
  reply.value = JSON.parse(reply.text);
  if (!Number.isInteger(reply.value.count)) throw new Error('it has no count');
}
