// SPDX-License-Identifier: MIT
// A request, independent of the server it is sent to.

import { InvalidRequest } from './errors.js';
import type { Reply } from './reply.js';
import type { Header } from './transport.js';
import type { Data, Key } from './values.js';

/** Limit of one long poll in ms, so that a lost connection is noticed. */
export const LONG_POLL_MAX = 30_000;

const ITEM_PATH =
  /^\/v1\/(?:tables\/([^/]+)\/(?:items|indexes|batch|backup|changes|live)\b|restore\b|transactions\b)/;

/** An item whose key has the segment "." or "..": what precedes the key, the
 * key, and a query. */
const DOT_KEY =
  /^(\/v1\/tables\/[^/?]+\/items\/)((?:[^/?]*%(?:2f|5c))?(?:\.|%2e){1,2}(?:%(?:2f|5c)[^/?]*)?)(?:\?(.*))?$/i;

/** Returns a path without a key that proxies could resolve. See "Keys in paths"
 * in protocol.md. */
function avoidDots(path: string): string {
  if (!path.includes('.') && !path.includes('%2')) return path;
  const [, items, key, given = ''] = DOT_KEY.exec(path) ?? [];
  if (key === undefined) return path;
  const value = key.replace(/[+&]/g, encodeURIComponent);
  const query = `&${given}`.includes('&partition_key=')
    ? given
    : `${given}${given && '&'}partition_key=${value}`;
  return `${items}-?${query}&real_key=${value}`;
}

/** Reads a successful response, and throws if it is invalid. For a batch, it
 * may return the failure of an operation, which then decides whether to
 * retry. */
export type Parser = (reply: Reply) => Reply | void;

export interface RequestOptions {
  headers?: Header[];
  body?: Data;
  /** The partition key; undefined if any storage server will do. */
  routingKey?: Key;
  /** A replica may answer, even if it is not the leader. */
  anyReplica?: boolean;
  /** The table that has the partition key, if the path names none. */
  table?: string;
  /** It changes no data, although it is a POST. */
  onlyReads?: boolean;
  /** Send an Idempotency-Key: `key` if set, otherwise a new one. */
  keyed?: boolean;
  key?: string;
  /** Safe to send twice, even without a key. */
  repeatable?: boolean;
  /** For long polls: how long the server may wait, in ms, before the
   * timeout. */
  wait?: number;
  parse?: Parser;
  /** The code of an error that must not be retried, although it is
   * temporary. */
  finalCode?: string;
  /** It belongs to a function, whose slot covers all its requests. */
  hasSlot?: boolean;
  /** How long it may wait for its items, in ms, in addition to its timeouts. */
  queuesFor?: number;
}

/** What to send, and what is known about it across attempts. */
export class Request {
  /** The table that the path names; undefined for requests about the
   * cluster. */
  readonly table?: string;
  readonly isWrite: boolean;
  readonly repeatable: boolean;
  key?: string;
  /** An attempt, or an earlier call with the same key, may have been
   * applied. */
  doubt: boolean;
  /** A server has said that an attempt was applied, but not with what
   * result. */
  isApplied = false;
  readonly path: string;

  constructor(
    readonly verb: string,
    path: string,
    readonly options: RequestOptions = {},
  ) {
    this.path = avoidDots(path);
    const match = ITEM_PATH.exec(path);
    this.table = match ? (match[1] ?? options.table ?? '') : undefined;
    this.isWrite = verb !== 'GET' && verb !== 'HEAD' && !options.onlyReads;
    this.repeatable = !this.isWrite || !!(options.keyed || options.repeatable);
    this.key = options.key;
    this.doubt = options.key !== undefined;
    options.headers?.forEach(checkHeader);
    if (options.key !== undefined)
      checkHeader(['Idempotency-Key', options.key]);
  }

  /** Whether an attempt may be given up for one at another server. */
  get mayBeAbandoned(): boolean {
    const { routingKey, wait } = this.options;
    if (this.table !== undefined && !this.isWrite) return true;
    return this.repeatable && (routingKey !== undefined || !!wait);
  }

  /** Whether a late response suggests that the partition will get a new
   * leader. */
  waitsForLeader(isDirect: boolean): boolean {
    const { routingKey, wait, anyReplica } = this.options;
    if (wait || routingKey === undefined) return false;
    return isDirect || !anyReplica;
  }

  /** Returns the path of an attempt for which the server may wait `ms`. */
  pathWithWait(ms: number): string {
    if (!this.options.wait) return this.path;
    const separator = this.path.includes('?') ? '&' : '?';
    return `${this.path}${separator}wait=${Math.round(ms)}ms`;
  }

  /** What errors call it, instead of its verb and path. */
  name?: () => string;

  toString(): string {
    return this.name?.() ?? `${this.verb} ${this.path.split('?', 1)[0]}`;
  }
}

export function checkHeader([name, value]: Header): void {
  if (!/^[ -~]*$/.test(value)) {
    throw new InvalidRequest(`the ${name} is not one line of ASCII`);
  }
}
