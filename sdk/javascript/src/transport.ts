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

/** The clock of deadlines, in ms. */
export const now = (): number => performance.now();
