/* SPDX-License-Identifier: MIT
 *
 * Sends commands of Redis that only read, through the procedure. */
import { call, Problem } from './http.ts';
import { itemBytes, keyBytes, type ItemName } from './items.ts';
import { percent } from '../lib/items/keys.ts';
import { usePoll } from './poll.ts';
import type { Item } from './types.ts';

export type Reply = Uint8Array | string | Reply[];

export const LONG_PREFIX = '%FF%01%01';
export const MARKER_PREFIX = '%FFc';
export const ENTRY_PREFIX = '%FFm';
const KEY_SIZE_MAX = 1024;

export const isDatabase = (table: string | null) => /^redis-\d+$/.test(table ?? '');

/* A very long key is stored under a digest, by which no command finds it. */
export const isDigest = (name: ItemName) => name.key.startsWith(LONG_PREFIX);

/* That key, percent-encoded, with which the value begins after its length; '' for other items. */
export function longKeyOf(item: Item): string {
  const value = itemBytes(item);
  const at = value.findIndex((byte) => byte < 128) + 1;
  const length = value.subarray(0, at).reduceRight((sum, byte) => sum * 128 + (byte & 127), 0);

  return length > KEY_SIZE_MAX ? percent(value.subarray(at, at + length)) : '';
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

/* A word of a command, which also needs no further escapes within single quotes of a shell. */
export const quoted = (bytes: Uint8Array) =>
  `"${percent(bytes).replaceAll('%3A', ':').replaceAll('%', '\\x')}"`;

/* KEY in the command stands for the key. */
export const lineOf = (command: string, name: ItemName) =>
  command.replace('KEY', quoted(keyBytes(name)).replace(/^"\\xFF\\x01/, '"'));

export const readPath = (table: string, name?: ItemName) =>
  `/v1/tables/${table}/procedures/redis/read` +
  (name?.partitionKey ? `?partition_key=${name.partitionKey}` : '');

export async function read(table: string, lines: string[], name?: ItemName): Promise<Reply[]> {
  const answer = await call('POST', readPath(table, name), { body: lines.join('\n') });

  return replies(new Uint8Array(await answer.arrayBuffer()));
}

/* The number of keys of a database of Redis, whose items also include parts and scripts. It is
 * undefined for other tables, and where the servers lack the procedure. */
export function useKeyCount(table: string | null): number | undefined {
  const load = async () => Number((await read(table!, ['DBSIZE']))[0]);

  return usePoll(isDatabase(table) ? `keys of ${table}` : null, 5000, load).data;
}
