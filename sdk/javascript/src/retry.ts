// SPDX-License-Identifier: MIT
// Decides when to retry, and whether a write was applied. No clock, no I/O.
//
//   response                        read        write with a key    write without a key
//   not sent (no connection)        retry       retry               retry
//   lost, or none in time           retry       retry, in doubt     fail: unknown
//   421                             ask leader  ask leader          ask leader
//   429, 503 not applied            retry       retry               retry
//   5xx, outcome unknown            retry       retry, in doubt     fail: unknown
//   2xx, other 4xx, 507             done        done                done
//
// "In doubt" means that an earlier attempt may have been applied. A success under the same key ends
// the doubt, and so does an error that the server would not have returned if it had applied the
// earlier attempt. 421, 429 and 503 do not end it.

import type { Outcome } from './errors.js';
import type { Reply } from './reply.js';

const PAUSE = 10; // ms; doubles with each retry
const PAUSE_MAX = 500;
const REDIRECTS_MAX = 3; // followed immediately; after that with pauses, because maps may disagree
const SAVED_MS = 10_000;

/** A budget for retries that protects a cluster in trouble from its clients. Each retry spends an
 * interval of time, and each call earns a fifth of one. A retry waits until its interval has
 * passed; up to 10 seconds can be saved. */
export class Budget {
  private readonly interval: number; // ms
  private spent = -SAVED_MS; // everything up to this time is spent

  constructor(perSecond: number) {
    this.interval = 1000 / Math.max(perSecond, 1e-9);
  }

  earn(): void {
    this.spent -= this.interval / 5;
  }

  /** Returns how long the retry must wait, in ms. */
  take(now: number): number {
    this.spent = Math.max(this.spent, now - SAVED_MS) + this.interval;
    return Math.max(0, this.spent - now);
  }
}

/** The state of one call across its attempts. */
export class Retry {
  private redirects = 0;
  private pause = PAUSE;

  constructor(
    private write: boolean,
    readonly keyed: boolean,
    /** An earlier attempt, or an earlier call with the same key, may have been applied. */
    public doubt: boolean,
    private deadline: number,
  ) {}

  /** Returns the pause before the next attempt in ms, or undefined if there is none. */
  next(
    reply: Reply,
    toLeader: boolean,
    budget: Budget,
    now: number,
  ): number | undefined {
    this.doubt = this.write && (reply.doubt || isUnknown(reply));
    if (
      (this.doubt && !this.keyed) ||
      !isPassing(reply) ||
      now >= this.deadline
    )
      return undefined;
    let pause = 0;
    if (!toLeader || ++this.redirects > REDIRECTS_MAX) {
      pause = this.pause * (0.5 + Math.random() / 2);
      this.pause = Math.min(PAUSE_MAX, this.pause * 2);
    }
    if (reply.retryAfter > pause)
      pause = reply.retryAfter * (1 + Math.random() / 8);
    if (now + pause < this.deadline) pause = Math.max(pause, budget.take(now));
    return now + pause < this.deadline ? pause : undefined;
  }
}

/** Returns whether a write was applied, if there are no more attempts. */
export function outcomeOf(reply: Reply, doubt: boolean): Outcome {
  const { status, problem } = reply;
  if (problem.outcome === 'applied') return 'applied';
  const isSettled = [400, 404, 409, 412, 422].includes(status);
  return (doubt || isUnknown(reply)) && !isSettled ? 'unknown' : 'not_applied';
}

/** Whether the response leaves open if a write was applied. */
function isUnknown({ status, problem, sent }: Reply): boolean {
  const silent = status === 0 || (status >= 500 && !problem.outcome);
  return sent && (silent || problem.outcome === 'unknown');
}

/** The statuses of temporary errors; 0: there was no response. */
export const PASSING = [0, 421, 429, 503, 504];

/** Whether retrying may help. */
export function isPassing({ status, problem, hopeless }: Reply): boolean {
  const fails = status >= 500 && status !== 507 && problem.retryable === true;
  return !hopeless && (fails || PASSING.includes(status));
}
