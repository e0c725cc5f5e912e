// SPDX-License-Identifier: MIT
// What the runtime provides: sockets.ts in Node, fetch.ts in browsers.

import type { Scope } from './cancel.js';
import type { Reply } from './reply.js';
import type { Data } from './values.js';

export type Header = [name: string, value: string];

/** One attempt of a request. */
export interface Exchange {
  url: string;
  verb: string;
  path: string;
  headers: Header[];
  body?: Data;
  /** False if it must not be sent twice, which may happen on a connection that
   * was used before. */
  repeatable: boolean;
  deadline: number;
  scope: Scope;
  /** Asked repeatedly once the response is overdue. True ends the attempt like
   * its deadline. */
  isSuperseded?: () => boolean;
  /** The server may wait, so a late response alone is no sign of trouble. */
  isLongPoll?: boolean;
}

export interface Transport {
  /** Sends a request and reads the response. */
  exchange(exchange: Exchange): Promise<Reply>;
  /** Closes the idle connections. */
  close(): void;
  /** Milliseconds on a clock that runs while the machine is suspended. */
  uptime(): number;
}

export const MAX_ANSWER_DEFAULT = 64 << 20;
/** After this time without a response, there may be another leader. */
const OVERDUE_MS = 700;
/** How often an overdue attempt looks for one. */
export const CHECK_MS = 50;
/** How often a long poll looks whether its server has failed. */
const POLL_CHECK_MS = 500;

/** The clock of deadlines, in ms. */
export const now = (): number => performance.now();

/** Calls `abort` when an attempt must end, but not after the returned function
 * was called. */
export function watchExchange(
  exchange: Exchange,
  abort: () => void,
): () => void {
  const { scope, deadline, isSuperseded, isLongPoll } = exchange;
  let unwatch: () => void;
  function checkAfter(ms: number): void {
    const left = deadline - now();
    unwatch =
      left <= ms
        ? scope.watch(left, abort)
        : scope.watch(ms, () => {
            unwatch();
            if (scope.reason || isSuperseded!()) abort();
            else checkAfter(isLongPoll ? POLL_CHECK_MS : CHECK_MS);
          });
  }
  checkAfter(isSuperseded ? OVERDUE_MS : Infinity);
  return () => unwatch();
}
