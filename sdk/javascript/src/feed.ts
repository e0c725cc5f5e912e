// SPDX-License-Identifier: MIT
// Requests the pages of a watch; see "Watches" in sdk/client/protocol.md.

import { InvalidRequest } from './errors.js';
import type { Reply } from './reply.js';
import { Request } from './request.js';
import { ACCEPT_LEAN, parsePage } from './response.js';
import type { Table } from './table.js';
import { escape } from './values.js';

/** In one request. */
const PARTITIONS_MAX = 256;
/** How long one round through all ranges waits without changes. */
const ROUND_MS = 200;
const COPYING = '~';
const FOLLOWING = '.';

/** The rows of some changes, and the position after them. */
interface FeedPage {
  changes: any[];
  next: string;
}

export class Feed {
  /** Of ranges in a row that had no changes. */
  private idleCount = 0;

  constructor(
    private readonly table: Table,
    private readonly path: string,
  ) {}

  /** The server may wait up to `wait` ms for the page. */
  async fetch(cursor: string, wait: number): Promise<FeedPage> {
    if (cursor.includes(',')) return this.fetchRange(cursor, wait);
    try {
      return await this.ask('', cursor, wait);
    } catch (e) {
      const isRefused = e instanceof InvalidRequest && e.status === 400;
      const isFirst = ['', 'now', 'start'].includes(cursor);
      const mayDivide = isRefused && isFirst && !this.table.partitionKey;
      const next = mayDivide && (await this.divide(cursor));
      if (!next) throw e;
      return { changes: [], next };
    }
  }

  private async ask(
    range: string,
    cursor: string,
    wait = 0,
  ): Promise<FeedPage> {
    const path =
      this.path +
      (range && `&partitions=${escape(range)}`) +
      (cursor && `&after=${escape(cursor)}`);
    const request = new Request('GET', path, {
      routingKey: this.table.partitionKey,
      wait,
      headers: [ACCEPT_LEAN],
      parse: parseChanges,
    });
    return (await this.table.call(request)).value;
  }

  /** Resolves to a cursor with ranges, or to '' if the table needs none. */
  private async divide(cursor: string): Promise<string> {
    const parse = (reply: Reply) => void (reply.value = JSON.parse(reply.text));
    const request = new Request('GET', this.table.path, { parse });
    const { partitions, roots = partitions } = (await this.table.call(request))
      .value;
    const step = Math.floor((PARTITIONS_MAX * roots) / partitions);
    if (!(partitions > PARTITIONS_MAX && step > 0)) return '';
    const ranges = [];
    for (let first = 0; first < roots; first += step) {
      const range = `${first}-${Math.min(first + step, roots) - 1}`;
      ranges.push(
        cursor === 'start'
          ? range + COPYING + cursor
          : range + FOLLOWING + (await this.ask(range, '')).next,
      );
    }
    return ranges.join();
  }

  /** Reads the first range, which then becomes the last. */
  private async fetchRange(cursor: string, wait: number): Promise<FeedPage> {
    const [one = '', ...others] = cursor.split(',');
    const count = others.length + 1;
    let state = one.includes(COPYING) ? COPYING : FOLLOWING;
    const [range = '', after = ''] = one.split(state);
    wait = this.idleCount >= count ? Math.min(wait, ROUND_MS / count) : 0;
    let { changes, next } = await this.ask(range, after, wait);
    const isIdle = changes.length === 0 && state === FOLLOWING;
    this.idleCount = isIdle ? this.idleCount + 1 : 0;
    if (changes.some(({ kind }) => kind === 'copied')) state = FOLLOWING;
    if (others.some((other) => other.includes(COPYING)))
      changes = changes.filter(({ kind }) => kind !== 'copied');
    return { changes, next: [...others, range + state + next].join() };
  }
}

export function parseChanges(reply: Reply): void {
  reply.value = parsePage(reply, 'changes');
  if (typeof reply.value.next !== 'string') throw new Error('it has no cursor');
}
