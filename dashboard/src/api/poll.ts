/* SPDX-License-Identifier: MIT
 *
 * Live data: components that need the same path share one poll. A poll pauses while the page is
 * hidden, waits longer after failures and slow answers, and keeps the last valid answer, which the
 * page continues to show with its age. */
import { signal, type Signal } from '@preact/signals';
import { useLayoutEffect } from 'preact/hooks';
import { asProblem, call, type Problem } from './http.ts';

const WAIT_MAX_MS = 15_000;
const KEPT_MAX = 64;
const REST = 5; // the pause is at least this many times as long as the last answer took

export interface Answer<T> {
  data?: T;
  error?: Problem; // of the last try
  at: number; // of the last good answer, Unix milliseconds
}

export type Loader<T> = (path: string) => Promise<T>;

export function waitAfter(failures: number, everyMs: number, retryAfterMs = 0): number {
  const wait = failures === 0 ? everyMs : Math.max(everyMs, 1000) * 2 ** (failures - 1);

  return Math.max(Math.min(wait, WAIT_MAX_MS), Math.min(retryAfterMs, 60_000));
}

export class Poll<T> {
  readonly answer: Signal<Answer<T>> = signal({ at: 0 });
  private users = 0;
  private failures = 0;
  private timer: ReturnType<typeof setTimeout> | undefined;
  private running = false;
  private again = false;
  private etag = '';
  private text = ''; // of the last good answer

  constructor(
    private readonly path: string,
    private readonly everyMs: number,
    private readonly load?: Loader<T>,
  ) {}

  enter(): void {
    this.users++;
    if (this.users === 1) {
      void this.run();
    }
  }

  leave(): void {
    this.users--;
    if (this.users === 0) {
      clearTimeout(this.timer);
    }
  }

  get used(): boolean {
    return this.users > 0;
  }

  async run(): Promise<void> {
    clearTimeout(this.timer);
    if (this.running) {
      this.again = true;
      return;
    }
    this.running = true;
    const began = Date.now();
    let wait: number;
    let retry = false;

    try {
      const data = this.load ? await this.load(this.path) : await this.fetch();

      this.failures = 0;
      this.answer.value = { data, at: Date.now() };
      wait = waitAfter(0, Math.max(this.everyMs, REST * (Date.now() - began)));
    } catch (e) {
      const error = asProblem(e);

      this.failures++;
      /* After a 404, discard the last value: what it describes no longer exists. After other
       * errors, keep it. */
      if (error.status === 404) {
        this.etag = '';
        this.text = '';
        this.answer.value = { at: 0, error };
      } else {
        this.answer.value = { ...this.answer.value, error };
      }
      retry = error.status === 0 || error.status === 429 || error.status >= 500;
      wait = waitAfter(this.failures, this.everyMs, error.retryAfterMs);
    }
    this.running = false;
    this.plan(wait, retry || this.everyMs > 0);
  }

  private plan(wait: number, more: boolean): void {
    if (this.again) {
      this.again = false;
      void this.run();
    } else if (this.users > 0 && more && !document.hidden) {
      this.timer = setTimeout(() => void this.run(), wait);
    }
  }

  private async fetch(): Promise<T> {
    const headers: Record<string, string> = this.etag ? { 'If-None-Match': this.etag } : {};
    const answer = await call('GET', this.path, { headers });

    if (answer.status === 304) {
      return this.answer.value.data as T;
    }
    const text = await answer.text();

    /* Unchanged data stays the same object, so that components do not render again. */
    const data = text === this.text ? this.answer.value.data : (JSON.parse(text) as T);

    this.etag = answer.headers.get('ETag') ?? '';
    this.text = text;
    return data as T;
  }
}

const polls = new Map<string, Poll<unknown>>();

function pollOf<T>(path: string, everyMs: number, load?: Loader<T>): Poll<T> {
  let poll = polls.get(path);

  if (!poll) {
    for (const [old, p] of polls) {
      if (polls.size < KEPT_MAX) {
        break;
      }
      if (!p.used) {
        polls.delete(old);
      }
    }
    poll = new Poll<unknown>(path, everyMs, load);
    polls.set(path, poll);
  }
  return poll as Poll<T>;
}

/* Returns the answer of a path, and requests it again every `everyMs`, but at least every
 * WAIT_MAX_MS. If `everyMs` is 0, requests it only once. If the path is null, requests nothing. */
export function usePoll<T>(path: string | null, everyMs = 2000, load?: Loader<T>): Answer<T> {
  const poll = path === null ? null : pollOf<T>(path, everyMs, load);

  /* A layout effect, so that the request begins before the page is first painted. */
  useLayoutEffect(() => {
    poll?.enter();
    return () => poll?.leave();
  }, [poll]);
  return poll ? poll.answer.value : { at: 0 };
}

/* Requests all paths with this prefix again immediately: after a change, or for "Try again". */
export function refresh(prefix = ''): void {
  for (const [path, poll] of polls) {
    if (path.startsWith(prefix)) {
      if (poll.used) {
        void poll.run();
      } else {
        polls.delete(path);
      }
    }
  }
}

export function forget(): void {
  polls.clear();
}

if (typeof document !== 'undefined') {
  document.addEventListener('visibilitychange', () => {
    if (!document.hidden) {
      for (const poll of polls.values()) {
        if (poll.used) {
          void poll.run();
        }
      }
    }
  });
}
