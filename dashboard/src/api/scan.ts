/* SPDX-License-Identifier: MIT
 *
 * Searches with a filter, and counts. The server examines a limited number of entries for each
 * response, so both follow its cursors and report their progress. They may read a whole table, so
 * they are not polled. */
import { signal } from '@preact/signals';
import { useEffect, useRef, useState } from 'preact/hooks';
import { Problem } from './http.ts';
import { PAGE_SIZE, readPage, type Page } from './items.ts';
import { patiently } from './patience.ts';
import { refresh } from './poll.ts';

export interface Progress extends Page {
  count: number;
  examined: number;
  at: number; // when the scan began
}

export interface Scan {
  progress?: Progress; // missing until the first response
  running: boolean;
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

/* If the path is null, requests nothing. Leaving the page ends the scan. */
export function useScan(path: string | null): Scan {
  const [state, setState] = useState<Omit<Scan, 'stop'> & { path?: string }>({ running: true });
  const end = useRef(() => {});

  useEffect(() => {
    let ended = false;

    async function run(path: string): Promise<void> {
      let last: Progress | undefined;
      let error: Problem | undefined;

      try {
        for await (last of scan(path)) {
          if (ended) {
            return;
          }
          setState({ path, progress: last, running: true });
        }
      } catch (e) {
        error = e instanceof Problem ? e : new Problem({ code: 'page', detail: String(e) });
      }
      if (!ended) {
        setState({ path, progress: last, running: false, error });
      }
    }

    end.current = () => (ended = true);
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
