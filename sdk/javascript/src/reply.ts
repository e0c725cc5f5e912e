// SPDX-License-Identifier: MIT
// The result of one attempt, and what it means for the call.

import type { CancelReason } from './cancel.js';
import * as errors from './errors.js';
import { fromUtf8 } from './text.js';

export const NO_PROBLEM_DOCUMENT = 'no_problem_document';

type ErrorClass = typeof errors.KvsError;

const RETRY_AFTER_MS_MAX = 3_600_000;
const TRANSIENT = [0, 421, 429, 502, 503, 504];
/** A server would not return these if it had applied an earlier attempt. */
const CONCLUSIVE = [400, 404, 409, 412, 422];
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
export const REPEAT_ADVICE =
  '. It may have been applied: repeat it with idempotencyKey: error.idempotencyKey';
const EMPTY = new Uint8Array();

/** The response to a request or to one operation of a batch, or its absence. */
export class Reply {
  endpoint = '';
  ok: boolean;
  /** The problem document of an error. */
  problem: Record<string, any> = {};
  /** The parsed body. */
  value?: any;
  /** The server may have received the request. */
  sent = true;
  timedOut = false;
  /** The attempt was abandoned, because there is another leader. */
  superseded = false;
  /** An earlier attempt may have been applied. */
  doubt = false;
  /** What to throw if retrying is pointless, as with an untrusted
   * certificate. */
  fatal?: ErrorClass;

  private constructor(
    /** 0 if there was no response. */
    public status: number,
    readonly headers: Record<string, string>,
    readonly body: Uint8Array,
  ) {
    this.ok = (status >= 200 && status < 300) || status === 304;
  }

  static fromResponse(
    status: number,
    headers: Record<string, string>,
    body: Uint8Array,
  ): Reply {
    const reply = new Reply(status, headers, body);
    if (reply.ok) return reply;
    try {
      reply.readProblem(JSON.parse(reply.text));
    } catch {
      reply.readProblem(undefined);
    }
    return reply;
  }

  static fromFailedLine(line: any, batch: Reply): Reply {
    if (!(line.status >= 400)) throw new Error('a result has no status');
    const headers = { ...batch.headers, etag: line.version ?? '' };
    const reply = new Reply(line.status, headers, EMPTY);
    reply.endpoint = batch.endpoint;
    reply.readProblem(line.problem);
    return reply;
  }

  static missing(detail: string, sent: boolean, fatal?: ErrorClass): Reply {
    const reply = new Reply(0, {}, EMPTY);
    reply.problem = { code: 'no_answer', detail };
    reply.sent = sent;
    reply.fatal = fatal;
    return reply;
  }

  static late(url: string, sent: boolean): Reply {
    const reply = Reply.missing(`${url}: no response in time`, sent);
    reply.timedOut = true;
    return reply;
  }

  static cancelled(reason: CancelReason, sent: boolean): Reply {
    const reply =
      reason === 'closed'
        ? Reply.missing('the client is closed', sent, errors.InvalidRequest)
        : Reply.missing('the signal was aborted', sent, errors.Unavailable);
    reply.problem.code = reason;
    return reply;
  }

  private readProblem(document: any): void {
    if (typeof document?.code === 'string') {
      this.problem = document;
    } else {
      const detail = `the server responded with ${this.status} and gave no reason`;
      this.problem = { code: NO_PROBLEM_DOCUMENT, detail };
    }
  }

  /** Turns a success whose content is invalid into an error. */
  reject(reason: Error): void {
    const detail = `invalid response from ${this.endpoint}: ${reason.message}`;
    this.problem = { code: 'bad_answer', detail, outcome: 'unknown' };
    this.ok = false;
  }

  get code(): string {
    return this.problem.code ?? '';
  }

  get text(): string {
    return fromUtf8(this.body);
  }

  get version(): string {
    // Proxies that compress make the tag weak.
    return (this.headers.etag ?? '').replace(/^W\/|"/g, '');
  }

  /** How long to wait before retrying, in ms, according to the server. */
  get retryAfter(): number {
    const ms = this.problem.retry_after_ms;
    return ms > 0 && ms <= RETRY_AFTER_MS_MAX ? ms : 0;
  }

  /** Whether the server did not respond, to this client or to a proxy. */
  get isUnreachable(): boolean {
    if (this.status === 0) return !this.fatal;
    const isGateway = this.status >= 502 && this.status <= 504;
    return isGateway && this.code === NO_PROBLEM_DOCUMENT;
  }

  /** Whether retrying may help. */
  get isTransient(): boolean {
    if (this.fatal || this.status === 507) return false;
    const retryable = this.status >= 500 && this.problem.retryable === true;
    return retryable || TRANSIENT.includes(this.status);
  }

  /** Whether this attempt leaves open if a write was applied. */
  get isAmbiguous(): boolean {
    if (this.problem.outcome) return this.problem.outcome === 'unknown';
    return this.sent && (this.status === 0 || this.status >= 500);
  }

  /** Returns whether a write was applied, if there are no more attempts. */
  outcome(doubt: boolean): errors.Outcome {
    if (this.problem.outcome === 'applied') return 'applied';
    if (CONCLUSIVE.includes(this.status) && this.code !== NO_PROBLEM_DOCUMENT) {
      return 'not_applied';
    }
    return doubt || this.doubt || this.isAmbiguous ? 'unknown' : 'not_applied';
  }

  /** Returns the error to throw if there are no more attempts. */
  error(
    what: string,
    outcome?: errors.Outcome,
    idempotencyKey?: string,
  ): errors.KvsError {
    const { code, status, endpoint, problem } = this;
    let Class = this.fatal ?? classOf(status);
    if (code === 'patch_failed') Class = errors.PatchFailed;
    if (code === 'duplicate') Class = errors.Duplicate;
    if (code === 'check_failed') Class = errors.CheckFailed;
    let advice = ADVICE[code] ?? '';
    if (outcome === 'unknown') {
      Class = errors.OutcomeUnknown;
      advice = status === 410 ? '' : REPEAT_ADVICE; // it would get 410 again
    } else if (problem.needs) {
      advice = `. This needs the role ${problem.needs}, but the token has the role ${problem.role}`;
    }
    return new Class(`${what}: ${problem.detail ?? code}${advice}`, {
      code,
      outcome,
      status,
      endpoint,
      idempotencyKey,
      index: problem.index,
      reason: problem.reason,
      requestId: this.headers['kvs-request-id'] ?? '',
      version: this.version || problem.version,
      operation: problem.operation,
    });
  }
}

function classOf(status: number): ErrorClass {
  if (TRANSIENT.includes(status)) return errors.Unavailable;
  const isRefusal = status >= 400 && status < 500;
  return (
    CLASSES[status] ?? (isRefusal ? errors.InvalidRequest : errors.ServerFailed)
  );
}
