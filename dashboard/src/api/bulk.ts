/* SPDX-License-Identifier: MIT
 *
 * Exports or deletes all items that a query finds, page by page. */
import { CSV_HEAD, csvOf } from '../lib/items/csv.ts';
import { isSorted } from '../lib/items/indexes.ts';
import { stringifyExact } from '../lib/items/json.ts';
import { percent, unpercent } from '../lib/items/keys.ts';
import { isPart, withoutParts } from './redis/collections.ts';
import { callJson } from './http.ts';
import {
  itemBytes,
  itemName,
  keyBytes,
  listPath,
  nameMembers,
  readPage,
  type NameMembers,
  type Page,
} from './items.ts';
import { ENTRY_PREFIX, LONG_PREFIX, longKeyOf, MARKER_PREFIX } from './redis/procedure.ts';
import type { Item, Table } from './types.ts';

export const ITEMS_MAX = 100_000; // for more, use kvsctl
const PAGE_SIZE = 500;

export type Format = 'ndjson' | 'csv';
type Question = Readonly<Record<string, string>>; // the query, as in the address of the page

/* Passes the first `left` items to `take`, page by page. Returns true if there are no more. */
export async function eachPage(
  table: string,
  raw: Question,
  values: boolean,
  take: (items: Item[]) => void,
  left = ITEMS_MAX,
  sift = (page: Page): Page => page,
): Promise<boolean> {
  const seen = new Set<string>();
  let cursor: string | undefined = '';

  while (cursor !== undefined) {
    const path = listPath(table, { ...raw, cursor }, PAGE_SIZE);
    const page: Page = sift(await readPage(`${path}&values=${values}`, seen));

    take(page.items.slice(0, left));
    if (page.items.length > left) {
      return false;
    }
    left -= page.items.length;
    cursor = page.next;
  }
  return true;
}

/* Passes on what belongs to the selected keys of Redis, but is stored under other keys: those that
 * are too long for an item, and the parts of large collections (redis/format.md). `keys` has
 * the names of the selected items. */
async function eachPart(
  table: string,
  raw: Question,
  keys: Set<string>,
  take: (items: Item[]) => void,
): Promise<void> {
  const all = (prefix: string, to: typeof take) => eachPage(table, { prefix }, true, to, Infinity);
  const markers: Item[] = [];

  if (raw['prefix'] && !raw['by']) {
    const prefix = percent(unpercent(raw['prefix']));

    await all(LONG_PREFIX, (items) => take(items.filter((i) => longKeyOf(i).startsWith(prefix))));
  }
  await all(MARKER_PREFIX, (items) =>
    markers.push(...items.filter((i) => isPart(i) && keys.has(percent(itemBytes(i))))),
  );
  take(markers);
  for (const marker of markers) {
    await all(ENTRY_PREFIX + percent(keyBytes(itemName(marker)).subarray(2)), take);
  }
}

/* Returns the items as a file of CSV, or of JSON lines, which `kvsctl import` reads back. `told`
 * receives the number of items so far. */
export async function exportItems(
  table: Table,
  raw: Question,
  format: Format,
  told: (items: number) => void,
): Promise<{ file: Blob; whole: boolean }> {
  const lines = format === 'csv' ? [CSV_HEAD] : [];
  const keys = new Set<string>();
  let n = 0;

  function take(items: Item[]): void {
    for (const item of items) {
      lines.push(format === 'csv' ? csvOf(item) : `${stringifyExact(item)}\n`);
      keys.add(percent(keyBytes(itemName(item))));
      n += isPart(item) ? 0 : 1;
    }
    told(n);
  }

  const whole = await eachPage(table.name, raw, true, take);

  if (isSorted(table) && (!whole || raw['prefix'] || raw['by'])) {
    await eachPart(table.name, raw, keys, (items) =>
      take(items.filter((i) => !keys.has(percent(keyBytes(itemName(i)))))),
    );
  }
  return { file: new Blob(lines), whole };
}

interface Deletion extends NameMembers {
  op: 'delete';
  if_version: string; // an item that has changed in the meantime is kept
}

/* Parts are left out. The server deletes those of a Redis key once that is gone, so each key stays
 * whole or disappears as a whole. Scripts and functions are parts, too. */
export async function deletionsOf(
  table: string,
  raw: Question,
): Promise<{ deletions: Deletion[]; whole: boolean }> {
  const deletions: Deletion[] = [];
  const take = (items: Item[]): void => {
    for (const item of items) {
      deletions.push({ op: 'delete', ...nameMembers(itemName(item)), if_version: item.version });
    }
  };
  const whole = await eachPage(table, raw, false, take, ITEMS_MAX, withoutParts);

  return { deletions, whole };
}

/* Returns how many items were deleted. Items that have changed in the meantime are kept. */
export async function deleteAll(table: string, all: Deletion[]): Promise<number> {
  let deleted = 0;

  for (let at = 0; at < all.length; at += PAGE_SIZE) {
    const results = await callJson<{ status: number }[]>('POST', `/v1/tables/${table}/batch`, {
      json: all.slice(at, at + PAGE_SIZE),
    });

    deleted += results.filter((r) => r.status < 400).length;
  }
  return deleted;
}
