/* SPDX-License-Identifier: MIT
 *
 * The length and memory of the keys in a database of Redis. */
import { isPart, kindOf, withoutParts } from './collections.ts';
import { itemName, listPath, loadPage, type Page } from '../items.ts';
import { isDigest, readEach } from './procedure.ts';
import type { Item, Table } from '../types.ts';

const COMPARED_MAX = 100_000;
const LARGEST_SHOWN = 50;

export type SizedItem = Item & { length?: number; memory?: number };

export interface SizedPage extends Page {
  items: SizedItem[];
  among?: { count: number; isAll: boolean }; // the items are the largest of these keys
}

export async function measure(table: Table, items: SizedItem[]): Promise<void> {
  const keys = items.filter((item) => !isPart(item) && !isDigest(itemName(item)));
  const sizes = await readEach(table, keys.map(itemName), (i) => [
    `${kindOf(keys[i]!)?.length ?? 'STRLEN'} KEY`,
    'MEMORY USAGE KEY',
  ]);

  keys.forEach((item, i) => {
    [item.length, item.memory] = sizes[i]!.map(Number);
  });
}

export async function loadSized(table: Table, path: string): Promise<SizedPage> {
  const page = await loadPage(`${path}&values=false`);

  await measure(table, page.items).catch(() => {}); // the servers may lack the procedure
  return page;
}

export async function loadLargest(table: Table, prefix: string): Promise<SizedPage> {
  let items: SizedItem[] = [];
  let [count, cursor] = [0, ''];

  do {
    const page = withoutParts(
      await loadPage(`${listPath(table.name, { prefix, cursor }, 1000)}&values=false`),
    );

    await measure(table, page.items);
    items = [...items, ...page.items];
    items = items.sort((a, b) => (b.memory ?? 0) - (a.memory ?? 0)).slice(0, LARGEST_SHOWN);
    count += page.items.length;
    cursor = page.next ?? '';
  } while (cursor && count < COMPARED_MAX);
  return { items, among: { count, isAll: !cursor } };
}
