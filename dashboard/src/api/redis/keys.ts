/* SPDX-License-Identifier: MIT
 *
 * Finds the keys of a database: by a pattern, and for the tree. Keys are the names of their items. */
import { compareNames, toBase64, unpercent } from '../../lib/items/keys.ts';
import { textOf, type Reply } from '../../lib/redis/resp.ts';
import type { Source } from '../../lib/redis/tree.ts';
import { itemName, loadPage } from '../items.ts';
import { patiently } from '../patience.ts';
import type { Table } from '../types.ts';
import { execute, nameOfKey, orThrow, readEach } from './procedure.ts';
import { measure, type SizedItem, type SizedPage } from './sizes.ts';

const MATCHES_MAX = 10_000;
const SCAN_COUNT = 10_000;
const SCANS_MAX = 500;
const PAGE_SIZE = 50;
const KEYS_END = '%FF%02'; // the items from here on are parts

export interface Matches {
  keys: string[]; // in order
  isAll: boolean;
  at: number; // when the search began
}

export async function loadMatches(table: Table, pattern: string): Promise<Matches> {
  const found = new Set<string>(); // a scan may repeat keys
  const at = Date.now();
  let [cursor, scans] = ['0', 0];

  do {
    const words = ['SCAN', cursor, 'MATCH', unpercent(pattern), 'COUNT', String(SCAN_COUNT)];
    const [next, keys] = orThrow(await patiently(() => execute(table, words, 'read'))) as Reply[];

    (keys as Uint8Array[]).forEach((key) => found.add(nameOfKey(key)));
    cursor = textOf(next as Uint8Array);
  } while (cursor !== '0' && found.size < MATCHES_MAX && ++scans < SCANS_MAX);
  return { keys: [...found].sort(compareNames), isAll: cursor === '0', at };
}

/* Items without values. Keys that are gone are left out. */
export async function describe(table: Table, keys: string[]): Promise<SizedItem[]> {
  const names = keys.map((key) => ({ key, partitionKey: '' }));
  const replies = await readEach(table, names, () => ['TYPE KEY', 'PTTL KEY']);
  const items = replies.flatMap(([type, left], i): SizedItem[] => {
    const item = {
      key_base64: toBase64(unpercent(keys[i]!)),
      content_type: `application/x.redis-${type === 'ReJSON-RL' ? 'string' : String(type)}`,
      expires_at: Number(left) < 0 ? null : Date.now() + Number(left),
      version: '',
    };

    return type === 'none' ? [] : [item];
  });

  await measure(table, items);
  return items;
}

/* The cursor is the number of matches on the pages before. */
export async function pageOfMatches(
  table: Table,
  { keys }: Matches,
  cursor: string,
): Promise<SizedPage> {
  const from = Number(cursor) || 0;
  const to = from + PAGE_SIZE;

  return {
    items: await describe(table, keys.slice(from, to)),
    next: to < keys.length ? String(to) : undefined,
  };
}

export const sourceOfMatches =
  ({ keys }: Matches): Source =>
  async (prefix, start) => ({
    keys: keys.filter((key) => key.startsWith(prefix) && compareNames(key, start) >= 0),
    more: false,
  });

export const sourceOfTable =
  (table: Table): Source =>
  async (prefix, start) => {
    const range = `${prefix && `&prefix=${prefix}`}${start && `&start=${start}`}&end=${KEYS_END}`;
    const page = await loadPage(`/v1/tables/${table.name}/items?limit=1000&values=false${range}`);

    return { keys: page.items.map((item) => itemName(item).key), more: Boolean(page.next) };
  };
