// SPDX-License-Identifier: MIT
import * as errors from './errors.js';
import { PASSING } from './retry.js';
import type { Data } from './values.js';

export type ErrorClass = new (
  message: string,
  facts?: Partial<errors.KvsError>,
) => errors.KvsError;

const CLASSES: Record<number, ErrorClass> = {
  401: errors.AccessDenied,
  403: errors.AccessDenied,
  404: errors.NotFound,
  409: errors.Conflict,
  410: errors.ChangesGone,
  412: errors.ConditionFailed,
  413: errors.TooLarge,
  507: errors.StorageFull,
};
const ADVICE: Record<string, string> = {
  table_not_found: '. Create it with client.createTable',
  unauthenticated: '. Pass a token to connect',
};
const REPEAT =
  '. It may have been applied: repeat it with idempotencyKey: error.idempotencyKey';

/** The result of one attempt. If `status` is 0 there was no response, and `why` says why. */
export class Reply {
  status = 0;
  headers: Record<string, string> = {};
  body: Uint8Array = new Uint8Array();
  /** The problem document of an error response. */
  problem: Record<string, any> = {};
  /** The server may have received the request. */
  sent = true;
  why = '';
  /** The error to throw if retrying is pointless, for example because the certificate is not
   * trusted. */
  hopeless?: ErrorClass;
  /** An earlier attempt may have been applied. */
  doubt = false;
  /** The parsed body. */
  value?: any;

  constructor(facts: Partial<Reply> = {}) {
    Object.assign(this, facts);
  }

  get ok(): boolean {
    return (this.status >= 200 && this.status < 300) || this.status === 304;
  }

  get text(): string {
    return new TextDecoder().decode(this.body);
  }

  get version(): string {
    return (this.headers.etag ?? '').replaceAll('"', '');
  }

  /** How long to wait before retrying, in ms, according to the server. */
  get retryAfter(): number {
    const ms = this.problem.retry_after_ms;
    return ms > 0 && ms <= 36e5 ? ms : 0;
  }

  /** Parses the body of an error response. If it has no error code, it does not come from kvs. */
  readProblem(): void {
    try {
      this.problem = JSON.parse(this.text);
    } catch {}
    if (!this.problem?.code) {
      const detail = `the server responded with ${this.status} and gave no reason`;
      this.problem = { code: 'no_problem_document', detail };
    }
  }

  /** Returns the error to throw if there are no more attempts. */
  error(
    what: string,
    outcome?: errors.Outcome,
    endpoint = '',
    idempotencyKey?: string,
  ): errors.KvsError {
    const { status, version, headers } = this;
    const { code = 'no_answer', detail = `${endpoint}: ${this.why}` } =
      this.problem;
    const other =
      status >= 400 && status < 500
        ? errors.InvalidRequest
        : errors.ServerFailed;
    const refused = PASSING.includes(status)
      ? errors.Unavailable
      : (CLASSES[status] ?? other);
    const kind =
      outcome === 'unknown'
        ? errors.OutcomeUnknown
        : (this.hopeless ?? refused);
    const advice = outcome === 'unknown' ? REPEAT : (ADVICE[code] ?? '');
    const requestId = headers['kvs-request-id'] ?? '';
    const facts = {
      code,
      outcome,
      status,
      endpoint,
      idempotencyKey,
      requestId,
    };
    return new kind(`${what}: ${detail}${advice}`, {
      ...facts,
      version: version || undefined,
    });
  }
}

/** Sends requests: sockets.ts in Node, fetch.ts in browsers. */
export interface Connections {
  /** Sends a request and reads the response, until `deadline`. With `fresh`, it does not reuse a
   * connection. */
  exchange(
    server: string,
    request: Exchange,
    deadline: number,
    fresh: boolean,
  ): Promise<Reply>;
  close?(): void;
}

export interface Exchange {
  verb: string;
  path: string;
  headers?: [string, string][];
  body?: Data;
  /** For long polls: how long the server may wait, in ms, in addition to the timeout. */
  wait?: number;
}

export const LATE = 'no response in time';
export const now = (): number => performance.now();

/** Returns a parser for pages: a list of this name, and the cursor of the next page. */
export function readPage(
  kind: new (o: any) => unknown,
  name: string,
): (reply: Reply) => void {
  return (reply) => {
    const page = JSON.parse(reply.text);
    reply.value = {
      items: page[name].map((o: any) => new kind(o)),
      next: page.next,
    };
  };
}
