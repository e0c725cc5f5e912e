/* SPDX-License-Identifier: MIT
 *
 * Exports or deletes all items that a query finds, page by page. */
import { CSV_HEAD, csvOf } from '../lib/items/csv.ts';
import { stringifyExact } from '../lib/items/json.ts';
import { callJson } from './http.ts';
import { itemName, listPath, nameMembers, readPage, type NameMembers, type Page } from './items.ts';
import type { Item } from './types.ts';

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
): Promise<boolean> {
  const seen = new Set<string>();
  let cursor: string | undefined = '';

  while (cursor !== undefined) {
    const path = listPath(table, { ...raw, cursor }, PAGE_SIZE);
    const page: Page = await readPage(`${path}&values=${values}`, seen);

    take(page.items.slice(0, left));
    if (page.items.length > left) {
      return false;
    }
    left -= page.items.length;
    cursor = page.next;
  }
  return true;
}

/* Returns the items as a file of CSV, or of JSON lines, which `kvsctl import` reads back. `told`
 * receives the number of items so far. */
export async function exportItems(
  table: string,
  raw: Question,
  format: Format,
  told: (items: number) => void,
): Promise<{ file: Blob; whole: boolean }> {
  const parts = format === 'csv' ? [CSV_HEAD] : [];
  let n = 0;

  const whole = await eachPage(table, raw, true, (items) => {
    parts.push(...items.map((i) => (format === 'csv' ? csvOf(i) : `${stringifyExact(i)}\n`)));
    n += items.length;
    told(n);
  });

  return { file: new Blob(parts), whole };
}

interface Deletion extends NameMembers {
  op: 'delete';
  if_version: string; // an item that has changed in the meantime is kept
}

export async function deletionsOf(
  table: string,
  raw: Question,
): Promise<{ deletions: Deletion[]; whole: boolean }> {
  const deletions: Deletion[] = [];
  const whole = await eachPage(table, raw, false, (items) => {
    for (const item of items) {
      deletions.push({ op: 'delete', ...nameMembers(itemName(item)), if_version: item.version });
    }
  });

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
