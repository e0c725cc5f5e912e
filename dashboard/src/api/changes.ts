/* SPDX-License-Identifier: MIT
 *
 * Follows the changes of a table, so that a page shows them immediately instead of at its next
 * poll. */
import { signal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { asProblem, callJson } from './http.ts';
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
  /* Changes up to this time may have been missed. Infinity: they are being missed now. */
  onDoubt: (until: number) => void;
}

/* Calls `onChange` when the table has changed. While the page is hidden or requests fail, the cursor
 * is kept, so that no change goes unnoticed. Returns after a 404: the table was deleted. */
export async function follow(table: string, f: Follower): Promise<void> {
  const path = `/v1/tables/${table}/changes?values=false`;
  let after = '';
  let missedUntil = 0;
  let wasAway = false;

  while (!f.ended()) {
    try {
      if (after && f.hidden()) {
        wasAway = true;
        await f.pause(REST_MS);
        continue;
      }
      const wait = wasAway ? '' : '&wait=10s';
      const page = await f.ask(after ? `${path}${wait}&after=${after}` : path);
      const hasChanged = page.changes.length > 0;

      missedUntil = wasAway && !after ? Date.now() : missedUntil;
      after = hasChanged && wasAway ? (await f.ask(path)).next : page.next; // skips the backlog
      if (wasAway) {
        f.onDoubt(missedUntil);
      }
      wasAway = false;
      if (hasChanged && !f.ended()) {
        f.onChange();
        await f.pause(REST_MS);
      }
    } catch (e) {
      const { status } = asProblem(e);

      if (status === 404 || f.ended()) {
        return;
      }
      after = status === 400 || status === 410 ? '' : after;
      wasAway = true;
      f.onDoubt(Infinity);
      await f.pause(RETRY_MS);
    }
  }
}

/* When this page last heard of a change of each table that it follows. */
export const changedAt = signal<Record<string, number>>({});

/* Up to when it may have missed changes of each. */
export const doubtUntil = signal<Record<string, number>>({});

export function useChanges(table: string, onChange: () => void): void {
  useEffect(() => {
    const ending = new AbortController(); // browsers have only six connections for each server
    const onDoubt = (until: number) => (doubtUntil.value = { ...doubtUntil.value, [table]: until });

    void follow(table, {
      ask: (path) => callJson<Changes>('GET', path, { signal: ending.signal }),
      pause,
      hidden: () => document.hidden,
      ended: () => ending.signal.aborted,
      onChange: () => {
        changedAt.value = { ...changedAt.value, [table]: Date.now() };
        onChange();
      },
      onDoubt,
    });
    return () => {
      ending.abort();
      onDoubt(Date.now());
    };
  }, [table]);
}
