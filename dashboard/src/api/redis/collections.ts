/* SPDX-License-Identifier: MIT
 *
 * Collections of the Redis protocol. The item under the key is only a head, and large ones have
 * further items as parts, so they are read through the procedure. */
import { curlTo, itemName, type ItemName, type Page } from '../items.ts';
import { moment } from '../../lib/format.ts';
import { readable } from '../../lib/items/keys.ts';
import { bytesOf, type Reply } from '../../lib/redis/resp.ts';
import { execute, isDigest, lineOf, quoted, readEach, readPath, redisKey } from './procedure.ts';
import type { Item, Table } from '../types.ts';

const SHOWN = 50;
const SEARCHED = 5000; // members in one request
const EMPTY_PAGES_MAX = 200;
const BYTES_SHOWN = 1000; // of one cell

export interface Row {
  name: string; // what tells it from the others
  cells: string[];
  raw: Uint8Array[]; // the bytes of the cells; of an entry of a stream only the ID
}

export interface Kind {
  name: string;
  unit: [string, string];
  columns: string[];
  length: string; // the command for it
  searches?: boolean; // `page` takes a pattern
  page: (at: string, match: string) => string; // a command; `at` is '' for the first page
  rows: (reply: Reply[], at: string) => Row[];
  next: (reply: Reply[], at: string, count: number) => string; // '' after the last page
}

export interface Collection {
  count: number;
  columns: string[];
  rows: Row[];
  next: string;
  groups: string[][]; // of a stream, with GROUP_COLUMNS
}

export const GROUP_COLUMNS = ['Group', 'Consumers', 'Lag', 'Pending'];

function cell(reply: Reply): string {
  if (!(reply instanceof Uint8Array)) {
    return String(reply);
  }
  let end = BYTES_SHOWN;

  while (end > BYTES_SHOWN - 3 && reply[end]! >> 6 === 2) {
    end--; // not within a character
  }
  return readable(reply.subarray(0, end)) + (reply.length > end ? '…' : '');
}

function pairs(flat: Reply | undefined): Reply[][] {
  const all = flat as Reply[];

  return all.flatMap((first, i) => (i % 2 === 0 ? [[first, all[i + 1]!]] : []));
}

const rowOf = (raw: Reply[], nameAt = 0): Row => ({
  name: cell(raw[nameAt]!),
  cells: raw.map(cell),
  raw: raw as Uint8Array[],
});

const scanned = (command: string) => ({
  searches: true,
  page: (at: string, match: string) =>
    `${command} KEY ${at || 0} COUNT ${match ? `${SEARCHED} MATCH ${match}` : SHOWN}`,
  next: ([cursor]: Reply[]) => cell(cursor!).replace(/^0$/, ''),
});

const ranked = (command: string, more = '') => ({
  page: (at: string) => `${command} KEY ${+at} ${+at + SHOWN - 1}${more}`,
  next: (_: Reply[], at: string, count: number) => (+at + SHOWN < count ? `${+at + SHOWN}` : ''),
});

/* An ID begins with a time, unless a program has chosen it. */
const withTime = (id: string) => (/^\d{13}-/.test(id) ? `${moment(parseInt(id, 10))}\n${id}` : id);

const KINDS: Record<string, Kind> = {
  'application/x.redis-hash': {
    name: 'hash',
    unit: ['field', 'fields'],
    columns: ['Field', 'Value'],
    length: 'HLEN',
    ...scanned('HSCAN'),
    rows: (reply) => pairs(reply[1]).map((pair) => rowOf(pair)),
  },
  'application/x.redis-set': {
    name: 'set',
    unit: ['member', 'members'],
    columns: ['Member'],
    length: 'SCARD',
    ...scanned('SSCAN'),
    rows: (reply) => (reply[1] as Reply[]).map((member) => rowOf([member])),
  },
  'application/x.redis-list': {
    name: 'list',
    unit: ['element', 'elements'],
    columns: ['Index', 'Element'],
    length: 'LLEN',
    ...ranked('LRANGE'),
    rows: (reply, at) => reply.map((element, i) => rowOf([bytesOf(String(+at + i)), element])),
  },
  'application/x.redis-zset': {
    name: 'sorted set',
    unit: ['member', 'members'],
    columns: ['Score', 'Member'],
    length: 'ZCARD',
    ...ranked('ZRANGE', ' WITHSCORES'),
    rows: (reply) => pairs(reply).map((pair) => rowOf(pair.reverse(), 1)),
  },
  'application/x.redis-stream': {
    name: 'stream',
    unit: ['entry', 'entries'],
    columns: ['Newest first', 'Fields'],
    length: 'XLEN',
    page: (at) => `XREVRANGE KEY ${at || '+'} - COUNT ${SHOWN + 1}`,
    next: (reply) => cell((reply as Reply[][])[SHOWN]?.[0] ?? ''),
    rows: (reply) =>
      (reply as Reply[][]).slice(0, SHOWN).map(([id, fields]) => {
        const lines = pairs(fields).map((pair) => pair.map(cell).join(': '));

        return { ...rowOf([id!]), cells: [withTime(cell(id!)), lines.join('\n')] };
      }),
  },
};

export const isHead = (item: Item): boolean =>
  Boolean(item.content_type?.startsWith('application/x.redis-'));

export const kindOf = (item: Item) =>
  isHead(item) && !isDigest(itemName(item)) ? KINDS[item.content_type!] : undefined;

/* One with a partition key counts as an ordinary item, because the server does not clean it up. */
export const isPart = (item: Item) =>
  item.content_type === 'application/x.kvs-part' && !itemName(item).partitionKey;

/* Those of Redis begin with the byte FF and follow all of its keys, so no further page is offered:
 * there may be millions. */
export function withoutParts(page: Page): Page {
  const last = page.items.at(-1);
  const ends = last && isPart(last) && itemName(last).key.startsWith('%FF');

  return { items: page.items.filter((item) => !isPart(item)), next: ends ? undefined : page.next };
}

function groupRow(reply: Reply): string[] {
  const group = Object.fromEntries(pairs(reply).map((pair) => pair.map(cell)));

  return [group.name, group.consumers, group.lag === 'null' ? 'unknown' : group.lag, group.pending];
}

/* Adds a column if one of these fields expires. A leader that refuses the command has no deadlines. */
async function withDeadlines(table: Table, name: ItemName, hash: Collection): Promise<Collection> {
  const fields = hash.rows.map((row) => row.raw[0]!);
  const words = ['HPEXPIRETIME', redisKey(name), 'FIELDS', `${fields.length}`, ...fields];
  const reply = await execute(table, words, 'read', name.partitionKey);
  const times = Array.isArray(reply)
    ? reply.map((at) => (Number(at) > 0 ? moment(Number(at)) : ''))
    : [];
  const rows = hash.rows.map((row, i) => ({ ...row, cells: [...row.cells, times[i]!] }));

  return times.some(Boolean) ? { ...hash, columns: [...hash.columns, 'Expires'], rows } : hash;
}

/* `part`: only the members whose names contain it. */
export async function loadCollection(
  table: Table,
  name: ItemName,
  kind: Kind,
  at: string,
  part: string,
): Promise<Collection> {
  const match = part && quoted(new TextEncoder().encode(`*${part.replace(/[[?\\]/g, '\\$&')}*`));
  const more = kind.name === 'stream' ? ['XINFO GROUPS KEY'] : [];

  for (let i = 0; ; i++) {
    const lines = [`${kind.length} KEY`, kind.page(at, match), ...more];
    const [length, page, groups = []] = (
      await readEach(table, [name], () => lines)
    )[0] as Reply[][];
    const [count, rows] = [Number(length), kind.rows(page!, at)];

    at = kind.next(page!, at, count);
    if (rows.length > 0 || !at || i === EMPTY_PAGES_MAX) {
      const found = { count, columns: kind.columns, rows, next: at, groups: groups.map(groupRow) };

      return kind.name === 'hash' && rows.length > 0 ? withDeadlines(table, name, found) : found;
    }
  }
}

export function curlOfCollection(endpoint: string, table: Table, name: ItemName, kind: Kind) {
  return curlTo(endpoint, readPath(table, name), `-d '${lineOf(kind.page('', ''), name)}'`);
}
