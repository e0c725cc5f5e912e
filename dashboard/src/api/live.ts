/* SPDX-License-Identifier: MIT
 *
 * Follows the result of a search with a live query, as long as that result fits on one page. */
import { callJson } from './http.ts';
import { PAGE_SIZE } from './items.ts';
import { patiently, pause } from './patience.ts';
import { livePath, type Question } from '../lib/items/question.ts';
import type { Item } from './types.ts';

const REST_MS = 250; // between requests, since every change of a busy table may end one

interface Change {
  id: string;
  sort?: string;
  sort_desc?: string; // takes its place in descending order
  item?: Item; // missing if it is not in the result
}

interface LivePage {
  reset?: boolean;
  ready?: boolean;
  changes: Change[];
  next: string;
}

/* Returns whether the page has changed the rows. */
function apply(page: LivePage, rows: Map<string, Change>): boolean {
  let hasChanged = Boolean(page.reset);

  if (page.reset) {
    rows.clear();
  }
  for (const change of page.changes) {
    hasChanged = rows.delete(change.id) || Boolean(change.item) || hasChanged;
    if (change.item) {
      rows.set(change.id, change);
    }
  }
  return hasChanged;
}

/* Yields the items whenever they have changed. Ends when there are more than a page of them. */
export async function* liveItems(
  table: string,
  raw: Question,
  signal: AbortSignal,
): AsyncGenerator<Item[]> {
  const path = `${livePath(table, raw)}&wait=10s`;
  const direction = raw['order'] === 'desc' ? -1 : 1;
  const sortOf = (row: Change) => (direction < 0 && row.sort_desc) || row.sort!;
  const rows = new Map<string, Change>();
  let after = 'start';
  let hasNews = false;

  while (!signal.aborted) {
    if (document.hidden) {
      await pause(REST_MS);
      continue;
    }
    const page = await patiently(() =>
      callJson<LivePage>('GET', `${path}&after=${after}`, { exact: true, signal }),
    );

    after = page.next;
    hasNews = apply(page, rows) || hasNews;
    if (rows.size > PAGE_SIZE) {
      return;
    }
    if (page.ready && hasNews) {
      hasNews = false;
      yield [...rows.values()]
        .sort((a, b) => (sortOf(a) < sortOf(b) ? -direction : direction))
        .map((row) => row.item!);
    }
    await pause(page.ready ? REST_MS : 0);
  }
}
