/* SPDX-License-Identifier: MIT
 *
 * Strings of Redis that are stored in pieces. The item under the key is only a head, so they are
 * read through the procedure. */
import { decode } from '../../lib/items/keys.ts';
import { Problem } from '../http.ts';
import { curlTo, itemName, loadItem, type ItemName } from '../items.ts';
import { patiently } from '../patience.ts';
import { usePoll } from '../poll.ts';
import type { Item, Table } from '../types.ts';
import { isDigest, lineOf, readEach, readPath } from './procedure.ts';

const START_SIZE = 100_000; // bytes that the page shows
const RANGE_SIZE = 8 * 1024 ** 2; // bytes of a download in one request

export const isLongString = (item: Item): boolean =>
  item.content_type === 'application/x.redis-pieces' && !isDigest(itemName(item));

async function readRange(table: Table, name: ItemName, from: number, length: number) {
  const lines = ['STRLEN KEY', `GETRANGE KEY ${from} ${from + length - 1}`];
  const [size, range] = (await readEach(table, [name], () => lines))[0]!;

  return { size: Number(size), range: range as Uint8Array<ArrayBuffer> };
}

/* `text` is null if the bytes are not text. */
async function loadStart(table: Table, name: ItemName) {
  const { size, range } = await readRange(table, name, 0, START_SIZE + 1);
  let end = START_SIZE;

  while (end > START_SIZE - 3 && range[end]! >> 6 === 2) {
    end--; // not within a character
  }
  const start = range.subarray(0, end);

  return { size, start, text: decode(start) };
}

/* The size and the beginning of such a string. For other items, it requests nothing. */
export function useLongString(table: Table, item: Item) {
  const name = itemName(item);
  const path = isLongString(item) ? `${readPath(table, name)} string ${name.key}` : null;

  return usePoll(path, 5000, () => loadStart(table, name));
}

/* Fails if the string changes between two of the requests, so that the file is never a mixture. */
export async function readLongString(table: Table, name: ItemName): Promise<Blob> {
  const version = async () => (await patiently(() => loadItem(table.name, name))).item.version;
  const first = await version();
  const parts: Blob[] = [];

  for (let at = 0, size = 1; at < size; at += RANGE_SIZE) {
    const read = await patiently(() => readRange(table, name, at, RANGE_SIZE));

    size = read.size;
    parts.push(new Blob([read.range]));
  }
  if (parts.length > 1 && (await version()) !== first) {
    throw new Problem({ code: 'page', detail: 'the value changed during the download: try again' });
  }
  return new Blob(parts);
}

export const curlOfLongString = (endpoint: string, table: Table, name: ItemName): string =>
  curlTo(endpoint, readPath(table, name), `-d '${lineOf('GET KEY', name)}'`);
