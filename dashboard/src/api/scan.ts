/* SPDX-License-Identifier: MIT
 *
 * Searches with a filter, and counts. The server examines a limited number of entries for each
 * response, so both follow its cursors and report their progress. They may read a whole table, so
 * a count is not repeated, and a search is kept current as cheaply as its result allows. */
import { signal } from '@preact/signals';
import { useEffect, useRef, useState } from 'preact/hooks';
import { changedAt } from './changes.ts';
import { asProblem, type Problem } from './http.ts';
import { itemName, listPath, PAGE_SIZE, readPage, type Page } from './items.ts';
import { liveItems } from './live.ts';
import { patiently, pause } from './patience.ts';
import { refresh } from './poll.ts';
import type { Item } from './types.ts';
import { addDecimals } from '../lib/items/decimals.ts';
import type { Question } from '../lib/items/question.ts';

const REST_MS = 1000; // at least, before a search is repeated
const REST_FACTOR = 10; // and this many times as long as it took
const POLL_MS = 10_000; // it is repeated then even if no change was seen

export interface Progress extends Page {
  count: number;
  examined: number;
  at: number; // when the scan began
  isFollowed?: boolean; // a live query has changed the items, so `examined` is not about them
}

export interface Scan {
  progress?: Progress; // missing until the first response
  running: boolean;
  isLive?: boolean; // the result follows the table
  error?: Problem;
  stop: () => void;
}

/* Yields the sums after each response, until there is a page of items or nothing is left. */
export async function* scan(path: string): AsyncGenerator<Progress> {
  const seen = new Set<string>();
  let sums: Progress = { items: [], count: 0, examined: 0, at: Date.now() };

  do {
    /* Not with URLSearchParams, because a prefix need not be UTF-8. */
    const rest = path
      .replace(/&cursor=[^&]*/, '')
      .replace(/\?limit=\d+/, `?limit=${PAGE_SIZE - sums.items.length}`);
    const page = await patiently(() =>
      readPage(sums.next ? `${rest}&cursor=${sums.next}` : path, seen),
    );

    sums = {
      items: [...sums.items, ...page.items],
      count: sums.count + (page.count ?? 0),
      sum: page.sum === undefined ? sums.sum : addDecimals(sums.sum ?? '0', page.sum),
      examined: sums.examined + (page.examined ?? 0),
      next: page.next,
      at: sums.at,
    };
    yield sums;
  } while (sums.next && sums.items.length < PAGE_SIZE);
}

const repeats = signal(0);

/* Repeats the scans that the page shows: after a change, or because the user asks for it. */
export function scanAgain(): void {
  repeats.value++;
  refresh('keys '); // of a Redis database
  refresh('largest ');
}

type State = Omit<Scan, 'stop'>;

interface Search {
  table: string;
  raw: Question;
}

async function untilDue(table: string, last: Progress, tookMs: number, signal: AbortSignal) {
  const mayBeOld = () => (changedAt.peek()[table] ?? 0) > last.at || Date.now() > last.at + POLL_MS;

  await pause(tookMs * REST_FACTOR);
  do {
    await pause(REST_MS);
  } while (!signal.aborted && (document.hidden || !mayBeOld()));
}

const namesOf = (items: Item[]) => JSON.stringify(items.map(itemName));

/* The rows of an index or a table that no longer exists are not shown. */
function failure(last: Progress, e: unknown): Omit<State, 'running'> {
  const error = asProblem(e);

  return { progress: error.status === 404 ? undefined : last, isLive: false, error };
}

/* Yields the later states of a search that has ended. A result that fits on one page comes from a
 * live query. A longer one would have to be kept whole for that, so its page is searched again. */
async function* sequels({ table, raw }: Search, last: Progress, signal: AbortSignal) {
  let tookMs = Date.now() - last.at;

  while (!signal.aborted) {
    try {
      if (!raw['cursor'] && !last.next) {
        for await (const items of liveItems(table, raw, signal)) {
          const isFollowed = last.isFollowed || namesOf(items) !== namesOf(last.items);

          last = { ...last, items, isFollowed, at: Date.now() };
          yield { progress: last, isLive: true };
        }
      }
    } catch (e) {
      /* After other failures, the next search says why, if it fails too. */
      yield asProblem(e).status === 404 ? failure(last, e) : { progress: last, isLive: false };
    }
    await untilDue(table, last, tookMs, signal);
    try {
      let found = last;

      for await (found of signal.aborted ? [] : scan(listPath(table, raw))) {
        if (signal.aborted) {
          return;
        }
      }
      last = found;
      tookMs = Date.now() - last.at;
      yield { progress: last, isLive: true };
    } catch (e) {
      yield failure(last, e);
    }
  }
}

async function* states(path: string, signal: AbortSignal, search?: Search): AsyncGenerator<State> {
  let progress: Progress | undefined;

  try {
    for await (progress of scan(path)) {
      yield { progress, running: true };
    }
  } catch (e) {
    yield { progress, running: false, error: asProblem(e) };
    return;
  }
  yield { progress, running: false, isLive: Boolean(search) };
  for await (const state of search ? sequels(search, progress!, signal) : []) {
    yield { ...state, running: false };
  }
}

/* If the path is null, requests nothing. Leaving the page ends the scan. With `search`, which is what
 * the path asks for, the result is kept current. */
export function useScan(path: string | null, search?: Search): Scan {
  const [state, setState] = useState<State & { path?: string }>({ running: true });
  const end = useRef(() => {});

  useEffect(() => {
    const ending = new AbortController();

    async function run(path: string): Promise<void> {
      for await (const next of states(path, ending.signal, search)) {
        if (ending.signal.aborted) {
          return;
        }
        setState({ ...next, path });
      }
    }

    end.current = () => ending.abort();
    if (path) {
      void run(path);
    }
    return end.current;
  }, [path, repeats.value]);

  function stop(): void {
    end.current();
    setState((before) => ({ ...before, running: false }));
  }

  return state.path === path ? { ...state, stop } : { running: path !== null, stop };
}
