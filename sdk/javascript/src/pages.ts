// SPDX-License-Identifier: MIT
// Reads lists and queries page by page; see "Pages" in sdk/client/protocol.md.

import {
  anyOfOf,
  boundOf,
  checkOptions,
  eqOf,
  type Bounds,
} from './arguments.js';
import { checkText } from './filters.js';
import { InvalidRequest } from './errors.js';
import { itemsPath } from './indexes.js';
import { Live } from './live.js';
import type { PageOptions, QueryOptions, StatsOptions } from './options.js';
import { Query } from './query.js';
import type { Reply } from './reply.js';
import type { Schema } from './schema.js';
import { Request } from './request.js';
import { ACCEPT_LEAN, parsePage } from './response.js';
import { addGroups, NO_STATS, type GroupKey, type Stats } from './stats.js';
import type { Table } from './table.js';
import { now } from './transport.js';
import {
  checkKey,
  Item,
  parseWithLiterals,
  query,
  type Key,
} from './values.js';

/** Items in one response. */
const LIMIT_MAX = 1000;

/** One page of a list or query. */
export interface Page<T = any> {
  items: Item<T>[];
  /** The cursor of the next page, or null if this is the last one. */
  next: string | null;
  /** For `before`, which returns the page before this one. Null if this is
   * known to be the first. */
  previous: string | null;
}

/** The items that a list or query selects. */
export class Range<T> {
  private readonly table: Table;
  private readonly path: string;
  private readonly parameters: Bounds;

  /** Without an index, this is a range of keys. */
  constructor(
    table: Table,
    private readonly index: string | undefined,
    options: QueryOptions,
  ) {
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

  async page({ limit = 100, cursor, before }: PageOptions): Promise<Page<T>> {
    checkLimit(limit);
    if (cursor && before)
      throw new InvalidRequest('give either cursor or before, not both');
    const reader = this.reader(cursor || before || undefined, Boolean(before));
    const items: Item<T>[] = [];
    while (reader.hasMore && items.length < limit) {
      const missing = Math.min(LIMIT_MAX, limit - items.length);
      const more = (await reader.fetch({ limit: missing })).items;
      items.splice(before ? 0 : items.length, 0, ...more);
    }
    const [on, back] = [reader.cursor ?? null, reader.opposite ?? null];
    return before
      ? { items, next: back, previous: on }
      : { items, next: on, previous: back };
  }

  async count(): Promise<number> {
    const reader = this.reader();
    let total = 0;
    while (reader.hasMore) total += (await reader.fetch({ count: true })).count;
    return total;
  }

  async stats(options: StatsOptions): Promise<Stats | Map<GroupKey, Stats>> {
    const asked = statsParametersOf(options);
    const reader = this.reader();
    const totals = new Map<GroupKey, Stats>();
    while (reader.hasMore)
      addGroups(totals, (await reader.fetch(asked)).groups);
    return statsResultOf(totals, options);
  }

  /** Returns it as an operation of a transaction, with further members. */
  operation(more: Bounds): Query {
    const { exact, read, ...rest } = this.parameters;
    return Query.of({ index: this.index, ...rest, ...more });
  }

  live(limit?: number): Live<T> {
    const { table, index } = this;
    const { order, exact, read, values = true, ...rest } = this.parameters;
    const first =
      limit === undefined ? {} : { order, limit: checkLimit(limit) };
    const path = `${table.path}/live${query({ ...rest, index, values, ...first })}`;
    const partitionKey = rest.partition_key as Key | undefined;
    if (partitionKey !== undefined) checkKey(partitionKey);
    return new Live(
      table,
      path,
      partitionKey,
      order === 'desc',
      table.schemaFor(rest.select),
    );
  }

  private reader(cursor?: string, isBackwards = false): PageReader {
    const { table, path, parameters } = this;
    return new PageReader(table, path, parameters, isBackwards, cursor);
  }
}

/** Requests the pages of one range, one after the other. */
class PageReader {
  hasMore = true;
  /** Leads back from the first page that was read, or is null. */
  opposite?: string | null;
  private deadline?: number;

  constructor(
    private readonly table: Table,
    private readonly path: string,
    private readonly parameters: Bounds,
    private readonly isBackwards: boolean,
    /** Leads on, in the direction of reading. */
    public cursor?: string,
  ) {}

  async fetch(more: { limit: number } | { count: true }): Promise<any> {
    const { table, parameters, cursor } = this;
    const partitionKey = parameters.partition_key as Key | undefined;
    if (partitionKey !== undefined) checkKey(partitionKey);
    const place = this.isBackwards ? { before: cursor } : { cursor };
    const path = this.path + query({ ...parameters, ...more, ...place });
    const request = new Request('GET', path, {
      routingKey: partitionKey,
      headers: 'count' in more ? [] : [ACCEPT_LEAN],
      parse:
        'count' in more
          ? parseCount
          : (reply) => parseItems(reply, table.schemaFor(parameters.select)),
    });
    // Pages that make no progress share one timeout.
    this.deadline ??= now() + table.timeout;
    const page = (await table.call(request, this.deadline - now())).value;
    if (page.items?.length > 0 || page.examined > 0) this.deadline = undefined;
    const { next, previous } = page;
    if (this.opposite === undefined)
      this.opposite = (this.isBackwards ? next : previous) || null;
    this.cursor = (this.isBackwards ? previous : next) || undefined;
    this.hasMore = this.cursor !== undefined;
    return page;
  }
}

export function checkLimit(limit: number): number {
  if (Number.isInteger(limit) && limit >= 1) return limit;
  throw new InvalidRequest(`the limit must be at least 1, not ${limit}`);
}

export function statsParametersOf({ of, groupBy }: StatsOptions) {
  if (of === undefined && groupBy === undefined)
    throw new InvalidRequest('stats needs `of` or `groupBy`; or use count');
  return {
    count: true,
    stats: checkText('of', of),
    group_by: checkText('groupBy', groupBy),
  } as const;
}

export function statsResultOf(
  totals: Map<GroupKey, Stats>,
  { groupBy }: StatsOptions,
): Stats | Map<GroupKey, Stats> {
  return groupBy ? totals : (totals.get('[]') ?? { ...NO_STATS });
}

/** Checks the arguments of a method whose index is optional. */
export function indexAndOptions(
  method:
    'page' | 'count' | 'stats' | 'live' | `transaction.${'count' | 'stats'}`,
  first: string | PageOptions | undefined,
  second: PageOptions | undefined,
): [string | undefined, PageOptions & QueryOptions & StatsOptions] {
  const hasIndex = typeof first === 'string' || second !== undefined;
  const options = (hasIndex ? second : first) ?? {};
  checkOptions(method, options);
  return [hasIndex ? (first as string) : undefined, options];
}

function boundsOf(index: string | undefined, options: QueryOptions): Bounds {
  const { eq, anyOf, start, end, prefix } = options;
  if (index === undefined) {
    if (eq !== undefined || anyOf !== undefined)
      throw new InvalidRequest('eq and anyOf need the name of an index');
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
    in: anyOfOf(anyOf),
    from: boundOf(start),
    to: boundOf(end),
    prefix: boundOf(prefix),
  };
}

function parseItems(reply: Reply, schema: Schema | undefined): void {
  const page = (reply.value = parsePage(reply, 'items'));
  page.items = page.items.map((row: any) => new Item(row, schema));
}

function parseCount(reply: Reply): void {
  reply.value = JSON.parse(reply.text);
  if (!Number.isInteger(reply.value.count)) throw new Error('it has no count');
  // Sums keep their digits.
  reply.value.groups = reply.value.groups
    ? (parseWithLiterals(reply.text) as any).groups
    : [];
}
