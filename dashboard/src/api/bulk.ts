/* SPDX-License-Identifier: MIT
 *
 * Exports or deletes all items that a query finds, page by page. */
import { CSV_HEAD, csvOf } from '../lib/items/csv.ts';
import { isSorted } from '../lib/items/indexes.ts';
import { stringifyExact } from '../lib/items/json.ts';
import { unpercent } from '../lib/items/keys.ts';
import type { Question } from '../lib/items/question.ts';
import { isPart, withoutParts } from './redis/collections.ts';
import { itemName, listPath, nameMembers, readPage, type NameMembers, type Page } from './items.ts';
import {
  binary,
  encoded,
  headsAmong,
  isDependent,
  keyOf,
  loadLayouts,
  readCopy,
  type Layouts,
  type Selection,
} from './large.ts';
import { patiently, runBatch, throwIfFailed, type Result } from './patience.ts';
import { longKeyOf } from './redis/procedure.ts';
import type { Item, Table } from './types.ts';

export const ITEMS_MAX = 100_000; // for more, use kvsctl
const PAGE_SIZE = 500;

export type Format = 'ndjson' | 'csv';

/* Passes the first `left` items to `take`, page by page. Returns true if there are no more.
 * The items are whole, even if the list shows only some of their members. */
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
    const path = listPath(table, { ...raw, cursor, select: '' }, PAGE_SIZE);
    const page: Page = sift(await patiently(() => readPage(`${path}&values=${values}`, seen)));

    take(page.items.slice(0, left));
    if (page.items.length > left) {
      return false;
    }
    left -= page.items.length;
    cursor = page.next;
  }
  return true;
}

function commonPrefix(a: string, b: string): string {
  let len = 0;

  while (len < a.length && a[len] === b[len]) {
    len++;
  }
  return a.slice(0, len);
}

/* Replaces the heads among the listed items with whole keys. If the list is `whole`, it also adds
 * the keys with its prefix that are stored under other ones, or were renamed meanwhile. */
async function withLargeKeys(
  table: Table,
  all: Layouts,
  listed: Item[],
  { prefix, whole, hasParts }: { prefix: string; whole: boolean; hasParts: boolean },
): Promise<Item[]> {
  const heads = new Set((await headsAmong(table.name, all, listed)).map(keyOf));
  const aliases = all.layouts.flatMap((l) =>
    l.alias_prefix_base64 ? [atob(l.alias_prefix_base64)] : [],
  );
  const isAlias = (key: string) => aliases.some((alias) => key.startsWith(alias));
  const isNamed = (i: Item) => !all.isAssumed || longKeyOf(i).startsWith(encoded(prefix));
  let needsCopy = heads.size > 0 || (whole && hasParts);

  for (const alias of whole && prefix ? aliases : []) {
    needsCopy ||= !(await eachPage(table.name, { prefix: encoded(alias) }, false, () => {}, 0));
  }
  if (!needsCopy) {
    return listed;
  }
  const selection: Selection = whole
    ? {
        prefix,
        takes: (i) => keyOf(i).startsWith(prefix) || (isAlias(keyOf(i)) && isNamed(i)),
        mayTake: (key) => key.startsWith(prefix) || isAlias(key),
      }
    : {
        prefix: [...heads].reduce(commonPrefix),
        takes: (i) => heads.has(keyOf(i)),
        mayTake: (key) => heads.has(key),
      };

  return [...listed.filter((i) => !selection.takes(i)), ...(await readCopy(table, all, selection))]
    .map((item) => ({ item, key: keyOf(item) }))
    .sort((a, b) => Number(a.key > b.key) - Number(a.key < b.key))
    .map(({ item }) => item);
}

/* Returns the items as a file of CSV, or of JSON lines, which `kvsctl import` reads back. `told`
 * receives the number of items so far. */
export async function exportItems(
  table: Table,
  raw: Question,
  format: Format,
  told: (items: number) => void,
): Promise<{ file: Blob; whole: boolean }> {
  const all = isSorted(table) ? await loadLayouts(table.name) : { layouts: [] };
  const listed: Item[] = [];
  const take = (items: Item[]) => told(listed.push(...items));
  let hasParts = false;

  const descends = raw['order'] === 'desc' && !raw['by'];

  /* Parts follow all keys, and may be millions. The copy has what comes after them. */
  function sift(page: Page): Page {
    const items = page.items.filter((item) => !isDependent(all, item));

    hasParts ||= items.length < page.items.length;
    return { items, next: hasParts && !descends ? undefined : page.next };
  }

  const whole = await eachPage(table.name, raw, true, take, ITEMS_MAX, sift);
  const prefix = binary(unpercent(raw['prefix'] ?? ''));
  const found = await withLargeKeys(table, all, listed, {
    prefix,
    whole: whole && !raw['by'] && !raw['where'],
    hasParts,
  });
  /* A list with large keys has been sorted anew. Their parts stay at the end. */
  const items =
    descends && found !== listed
      ? [...found.filter((i) => !isPart(i)).reverse(), ...found.filter(isPart)]
      : found;
  const lines = items.map((item) => (format === 'csv' ? csvOf(item) : `${stringifyExact(item)}\n`));

  told(items.filter((item) => !isPart(item)).length);
  return { file: new Blob(format === 'csv' ? [CSV_HEAD, ...lines] : lines), whole };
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
  goOn: (found: number) => void = () => {}, // throws to end the search
): Promise<{ deletions: Deletion[]; whole: boolean }> {
  const deletions: Deletion[] = [];
  const take = (items: Item[]): void => {
    for (const item of items) {
      deletions.push({ op: 'delete', ...nameMembers(itemName(item)), if_version: item.version });
    }
    goOn(deletions.length);
  };
  const whole = await eachPage(table, raw, false, take, ITEMS_MAX, withoutParts);

  return { deletions, whole };
}

/* What has become of the items of a deletion, over all attempts. */
export interface Tally {
  deleted: number;
  gone: number; // they no longer existed
  changed: number; // in the meantime, so they are kept
  open: Deletion[]; // they have no result yet
}

function fateOf({ status, problem }: Result): 'deleted' | 'gone' | 'changed' | null {
  if (status === 404 || problem?.reason === 'missing') {
    return 'gone';
  }
  return status < 400 ? 'deleted' : problem?.reason === 'version' ? 'changed' : null;
}

/* If this throws, the tally is up to date, and another call continues with it. */
export async function deleteAll(table: string, tally: Tally): Promise<void> {
  while (tally.open.length > 0) {
    const page = tally.open.slice(0, PAGE_SIZE);
    const results = await runBatch(`/v1/tables/${table}/batch`, JSON.stringify(page));
    const fates = results.map(fateOf);

    fates.forEach((fate) => fate && tally[fate]++);
    tally.open.splice(0, page.length, ...page.filter((_, i) => !fates[i]));
    results.filter((_, i) => !fates[i]).forEach(throwIfFailed);
  }
}
