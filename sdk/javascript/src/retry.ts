// SPDX-License-Identifier: MIT
// Decides when to retry; sdk/client/protocol.md has the rules. No clock, no
// I/O.

import type { Reply } from './reply.js';

/** In ms; doubles with each retry. */
const FIRST_PAUSE = 10;
const PAUSE_MAX = 100;
/** Followed immediately; after that with pauses, because maps may disagree. */
const REDIRECTS_MAX = 3;
const SAVED_MS = 10_000;

/** Protects a cluster in trouble from its clients. Each retry spends an
 * interval of time, and each call earns a fifth of one. A retry waits until its
 * interval has passed; up to 10 seconds can be saved. */
export class RetryBudget {
  private readonly interval: number;
  private spentUntil = -Infinity;

  constructor(perSecond: number) {
    this.interval = 1000 / Math.max(perSecond, 1e-9);
  }

  refill(): void {
    this.spentUntil = -Infinity;
  }

  earn(): void {
    this.spentUntil -= this.interval / 5;
  }

  /** Returns how long the retry must wait, in ms. */
  spend(now: number): number {
    this.spentUntil = Math.max(this.spentUntil, now - SAVED_MS) + this.interval;
    return Math.max(0, this.spentUntil - now);
  }
}

/** The pauses between the attempts of one call. */
export class Retry {
  private redirects = 0;
  private backoff = FIRST_PAUSE;

  constructor(
    private readonly budget: RetryBudget,
    private readonly deadline: number,
  ) {}

  /** Returns the ms until the next attempt, or undefined if there is none. */
  pause(reply: Reply, isRedirect: boolean, now: number): number | undefined {
    if (!reply.isTransient) return undefined;
    if (reply.superseded) return 0;
    let pause = 0;
    if (isRedirect) this.redirects++;
    if (!isRedirect || this.redirects > REDIRECTS_MAX) {
      pause = this.backoff * (0.5 + Math.random() / 2);
      this.backoff = Math.min(PAUSE_MAX, this.backoff * 2);
    }
    if (reply.retryAfter > pause) {
      pause = reply.retryAfter * (1 + Math.random() / 8);
    }
    if (now + pause < this.deadline) {
      pause = Math.max(pause, this.budget.spend(now));
    }
    return now + pause < this.deadline ? pause : undefined;
  }
}

/** The last attempt often has too little time, so earlier ones tell more. */
export class Causes {
  private refusal?: string;
  private breakdown?: string;

  /** Remembers a failure. One without a response also gets the earlier cause. */
  note({ status, timedOut, problem }: Reply): void {
    const { detail } = problem;
    if (status >= 500 || status === 429) this.refusal = detail;
    if (status !== 0) return;
    const cause = this.refusal ?? (timedOut && this.breakdown);
    if (cause) problem.detail += `. Before that: ${cause}`;
    if (!timedOut) this.breakdown = detail;
  }
}
