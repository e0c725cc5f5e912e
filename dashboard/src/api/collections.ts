/* SPDX-License-Identifier: MIT
 *
 * Collections of the Redis protocol. The item under the key is only a head, and large ones have
 * further items as parts (sdk/manual/redis.md), so they are read through the procedure. */
import { call, Problem } from './http.ts';
import { itemName, keyBytes, type ItemName, type Page } from './items.ts';
import { percent, readable } from '../lib/items/keys.ts';
import { usePoll } from './poll.ts';
import type { Item } from './types.ts';

const SHOWN = 50;
const BYTES_SHOWN = 1000; // of one cell

type Reply = Uint8Array | string | Reply[];

export interface Kind {
  name: string;
  unit: [string, string];
  columns: string[];
  commands: [string, string]; // for the count and the first members; KEY stands for the key
  rows: (reply: Reply[]) => string[][];
}

export interface Collection {
  count: number;
  rows: string[][];
}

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

function pairs(flat: Reply | undefined): string[][] {
  const cells = (flat as Reply[]).map(cell);

  return cells.flatMap((first, i) => (i % 2 === 0 ? [[first, cells[i + 1]!]] : []));
}

const KINDS: Record<string, Kind> = {
  'application/x.redis-hash': {
    name: 'hash',
    unit: ['field', 'fields'],
    columns: ['Field', 'Value'],
    commands: ['HLEN KEY', `HSCAN KEY 0 COUNT ${SHOWN}`],
    rows: (reply) => pairs(reply[1]),
  },
  'application/x.redis-set': {
    name: 'set',
    unit: ['member', 'members'],
    columns: ['Member'],
    commands: ['SCARD KEY', `SSCAN KEY 0 COUNT ${SHOWN}`],
    rows: (reply) => (reply[1] as Reply[]).map((member) => [cell(member)]),
  },
  'application/x.redis-list': {
    name: 'list',
    unit: ['element', 'elements'],
    columns: ['Index', 'Element'],
    commands: ['LLEN KEY', `LRANGE KEY 0 ${SHOWN - 1}`],
    rows: (reply) => reply.map((element, i) => [String(i), cell(element)]),
  },
  'application/x.redis-zset': {
    name: 'sorted set',
    unit: ['member', 'members'],
    columns: ['Score', 'Member'],
    commands: ['ZCARD KEY', `ZRANGE KEY 0 ${SHOWN - 1} WITHSCORES`],
    rows: (reply) => pairs(reply).map((pair) => pair.reverse()),
  },
  'application/x.redis-stream': {
    name: 'stream',
    unit: ['entry', 'entries'],
    columns: ['ID', 'Fields'],
    commands: ['XLEN KEY', `XRANGE KEY - + COUNT ${SHOWN}`],
    rows: (reply) =>
      (reply as Reply[][]).map(([id, fields]) => [
        cell(id!),
        pairs(fields)
          .map((pair) => pair.join(': '))
          .join('\n'),
      ]),
  },
};

/* A very long key is stored under a digest, by which no command finds it. */
export const kindOf = (item: Item) =>
  item.content_type?.startsWith('application/x.redis-') &&
  !itemName(item).key.startsWith('%FF%01%01')
    ? KINDS[item.content_type]
    : undefined;

export const isPart = (item: Item) => item.content_type === 'application/x.kvs-part';

/* Those of Redis begin with the byte FF and follow all of its keys, so no further page is offered:
 * there may be millions. */
export function withoutParts(page: Page): Page {
  const last = page.items.at(-1);
  const ends = last && isPart(last) && itemName(last).key.startsWith('%FF');

  return { items: page.items.filter((item) => !isPart(item)), next: ends ? undefined : page.next };
}

/* Reads replies in RESP2. Throws if one is an error. */
function replies(bytes: Uint8Array): Reply[] {
  const all: Reply[] = [];
  let at = 0;

  function next(): Reply {
    const end = bytes.indexOf(13, at);
    const line = new TextDecoder().decode(bytes.subarray(at, end));
    const size = Math.max(0, Number(line.slice(1)));

    if (end < 0 || line[0] === '-') {
      throw new Problem({ status: 409, detail: end < 0 ? 'The reply is cut.' : line.slice(1) });
    }
    at = end + 2;
    if (line[0] === '$' && line !== '$-1') {
      at += size + 2;
      return bytes.subarray(end + 2, at - 2);
    }
    return line[0] === '*' ? Array.from({ length: size }, next) : line.slice(1);
  }

  while (at < bytes.length) {
    all.push(next());
  }
  return all;
}

/* A command as a line, which also needs no further escapes within single quotes of a shell. */
function lineOf(command: string, name: ItemName): string {
  const key = percent(keyBytes(name))
    .replace(/^%FF%01/, '')
    .replaceAll('%3A', ':')
    .replaceAll('%', '\\x');

  return command.replace('KEY', `"${key}"`);
}

export const readPath = (table: string, name: ItemName) =>
  `/v1/tables/${table}/procedures/redis/read` +
  (name.partitionKey ? `?partition_key=${name.partitionKey}` : '');

export async function loadCollection(
  table: string,
  name: ItemName,
  kind: Kind,
): Promise<Collection> {
  const body = kind.commands.map((command) => lineOf(command, name)).join('\n');
  const answer = await call('POST', readPath(table, name), { body });
  const [count, first] = replies(new Uint8Array(await answer.arrayBuffer()));

  return { count: Number(count), rows: kind.rows(first as Reply[]).slice(0, SHOWN) };
}

/* The number of keys of a database of Redis, whose items also include parts and scripts. It is
 * undefined for other tables, and where the servers lack the procedure. */
export function useKeyCount(table: string | null): number | undefined {
  const load = async () => {
    const answer = await call('POST', `/v1/tables/${table}/procedures/redis/read`, {
      body: 'DBSIZE',
    });

    return Number(replies(new Uint8Array(await answer.arrayBuffer()))[0]);
  };

  return usePoll(/^redis-\d+$/.test(table ?? '') ? `keys of ${table}` : null, 5000, load).data;
}

export function curlOfCollection(endpoint: string, table: string, name: ItemName, kind: Kind) {
  return [
    'curl -H "Authorization: Bearer $KVS_TOKEN"',
    `'${endpoint}${readPath(table, name)}'`,
    `-d '${lineOf(kind.commands[1], name)}'`,
  ].join(' \\\n  ');
}
