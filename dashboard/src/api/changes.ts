/* SPDX-License-Identifier: MIT
 *
 * Follows the changes of a table, so that a page shows them immediately instead of at its next
 * poll. */
import { signal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { callJson, Problem } from './http.ts';
import { pause } from './patience.ts';

const REST_MS = 1000; // minimum time between two refreshes
const RETRY_MS = 10_000;

interface Changes {
  changes: unknown[];
  next: string;
}

export interface Follower {
  ask: (path: string) => Promise<Changes>;
  pause: (ms: number) => Promise<void>;
  hidden: () => boolean; // the page is not visible
  ended: () => boolean;
  onChange: () => void;
}

/* Calls `onChange` when the table has changed. After a failure, continues with new changes only;
 * the next poll of the page shows what was missed. Returns after a 404: the table was deleted. */
export async function follow(table: string, f: Follower): Promise<void> {
  const path = `/v1/tables/${table}/changes?values=false`;
  let after = '';

  while (!f.ended()) {
    try {
      if (f.hidden()) {
        after = '';
        await f.pause(REST_MS);
        continue;
      }
      const page = await f.ask(after ? `${path}&wait=10s&after=${after}` : path);

      if (page.changes.length > 0 && !f.ended()) {
        f.onChange();
        await f.pause(REST_MS);
      }
      after = page.next;
    } catch (e) {
      if (e instanceof Problem && e.status === 404) {
        return;
      }
      after = '';
      await f.pause(RETRY_MS);
    }
  }
}

/* When this page last heard of a change of each table that it follows. */
export const changedAt = signal<Record<string, number>>({});

export function useChanges(table: string, onChange: () => void): void {
  useEffect(() => {
    let ended = false;

    void follow(table, {
      ask: (path) => callJson<Changes>('GET', path),
      pause,
      hidden: () => document.hidden,
      ended: () => ended,
      onChange: () => {
        changedAt.value = { ...changedAt.value, [table]: Date.now() };
        onChange();
      },
    });
    return () => {
      ended = true;
    };
  }, [table]);
}
