/* SPDX-License-Identifier: MIT
 *
 * Searches with a filter, and counts. The server examines a limited number of entries for each
 * response, so both follow its cursors and report their progress. They may read a whole table, so
 * they are not polled. */
import { signal } from '@preact/signals';
import { useEffect, useRef, useState } from 'preact/hooks';
import { Problem } from './http.ts';
import { PAGE_SIZE, readPage, type Page } from './items.ts';

export interface Progress extends Page {
  count: number;
  examined: number;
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
  let sums: Progress = { items: [], count: 0, examined: 0 };

  do {
    /* Not with URLSearchParams, because a prefix need not be UTF-8. */
    const rest = path
      .replace(/&cursor=[^&]*/, '')
      .replace(/\?limit=\d+/, `?limit=${PAGE_SIZE - sums.items.length}`);
    const page = await readPage(sums.next ? `${rest}&cursor=${sums.next}` : path, seen);

    sums = {
      items: [...sums.items, ...page.items],
      count: sums.count + (page.count ?? 0),
      examined: sums.examined + (page.examined ?? 0),
      next: page.next,
    };
    yield sums;
  } while (sums.next && sums.items.length < PAGE_SIZE);
}

const repeats = signal(0);

/* Repeats the scans that the page shows: after a change, or because the user asks for it. */
export const scanAgain = () => void repeats.value++;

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
