// SPDX-License-Identifier: MIT
import { KvsError, Unavailable } from './errors.js';
import type { Operation } from './operation.js';
import { Reply } from './reply.js';
import { Request } from './request.js';
import { ACCEPT_LEAN, parseResults } from './response.js';
import type { Table } from './table.js';
import { query } from './values.js';

/** How many requests with an unknown outcome a client remembers. */
const UNRESOLVED_MAX = 10_000;
/** Of a response; the largest item fits, even in base64. */
const REST_BYTES_MAX = 32 << 20;

interface Options {
  key?: string;
  atomic?: boolean;
  /** The operations are unrelated writes: one that is not possible at the
   * moment fails instead of delaying the others. */
  shared?: boolean;
  /** They are gets that did not fit into an earlier response. */
  isRest?: boolean;
}

/** One request, and what its attempts have revealed about each operation. */
export class BatchRequest {
  private readonly request: Request;
  /** By the place of the operation. */
  private readonly successes: unknown[] = [];
  private readonly failures = new Map<number, Reply>();

  constructor(
    private readonly table: Table,
    private readonly operations: Operation[],
    private readonly options: Options,
  ) {
    const { acks } = table.options;
    const parameters = query({
      acks,
      atomic: options.atomic || undefined,
      max_bytes: options.isRest ? REST_BYTES_MAX : undefined,
    });
    const onlyReads = operations.every((operation) => operation.onlyReads);
    const path = `${table.path}/batch${onlyReads ? '/read' : ''}${parameters}`;
    this.request = new Request('POST', path, {
      headers: [['Content-Type', 'application/x-ndjson'], ACCEPT_LEAN],
      body: operations.map(({ line }) => line).join(''),
      routingKey: operations[0]!.routingKey,
      keyed: true,
      key: options.key,
      parse: (reply) => this.parse(reply),
    });
    if (operations.length === 1) {
      this.request.name = () => `${operations[0]} in ${table.name}`;
    }
  }

  /** Sets the result of each operation, within `left` ms. Resolves to the error
   * of the whole request, if any. */
  async send(left = this.table.timeout): Promise<KvsError | undefined> {
    let error: KvsError | undefined;
    try {
      await this.table.call(this.request, left);
    } catch (e) {
      if (!(e instanceof KvsError)) throw e;
      error = this.withKey(e);
    }
    this.operations.forEach((operation, index) => {
      const failure = this.failures.get(index);
      if (index in this.successes) {
        operation.result = this.successes[index];
      } else if (!failure) {
        operation.result = error;
      } else if (failure.code === 'not_found' && operation.kind !== 'put') {
        operation.result = ['get', 'patch'].includes(operation.kind)
          ? null
          : false;
      } else {
        operation.result = this.errorOf(index, failure);
      }
    });
    return error;
  }

  /** Sets the results if an earlier request has failed. */
  skip(error: KvsError): void {
    // With a key, an earlier call may have applied these operations.
    if (this.options.key === undefined) {
      error = new Unavailable(
        `not sent, because an operation before it failed: ${error.message}`,
        { code: 'not_sent', outcome: 'not_applied' },
      );
    }
    for (const operation of this.operations) operation.result = error;
  }

  /** Returns the error of the operation that made an atomic batch fail. */
  cause(): KvsError | undefined {
    const codes = [...this.failures.values()].map(({ code }) => code);
    if (this.successes.length > 0 || !codes.includes('conflict'))
      return undefined;
    for (const [index, failure] of this.failures) {
      if (failure.code !== 'conflict') return this.errorOf(index, failure);
    }
    return undefined;
  }

  /** Returns a request for the gets that did not fit into the response, unless
   * a later operation may have changed their item, or none of a rest did fit. */
  rest(): BatchRequest | undefined {
    const { operations, failures, options } = this;
    if (options.atomic || failures.size === 0) return undefined;
    const written = new Set<string>();
    const unread: Operation[] = [];
    for (let index = operations.length - 1; index >= 0; index--) {
      const operation = operations[index]!;
      if (!operation.onlyReads) written.add(operation.item);
      else if (failures.get(index)?.status !== 413) continue;
      else if (!written.has(operation.item)) unread.push(operation);
    }
    const isStuck = options.isRest && unread.length === operations.length;
    if (isStuck || unread.length === 0) return undefined;
    return new BatchRequest(this.table, unread.reverse(), { isRest: true });
  }

  private parse(reply: Reply): Reply | undefined {
    const lines = parseResults(reply, this.operations.length);
    lines.forEach((line, index) => {
      // Whatever happens to a retry, it was applied.
      if (index in this.successes) return;
      if (line.status < 400) {
        this.successes[index] = this.operations[index]!.parseSuccess(line);
        this.failures.delete(index);
        return;
      }
      const failure = Reply.fromFailedLine(line, reply);
      const earlier = this.failures.get(index);
      failure.doubt = Boolean(earlier?.doubt || earlier?.isAmbiguous);
      this.failures.set(index, failure);
    });
    // If one operation is worth retrying, all are sent again under the same
    // key.
    const doubt = this.request.doubt || reply.doubt;
    return [...this.failures.values()]
      .filter((failure) => failure.status >= 500 && failure.isTransient)
      .find((f) => !this.options.shared || f.outcome(doubt) !== 'not_applied');
  }

  private errorOf(index: number, failure: Reply): KvsError {
    const operation = this.operations[index]!;
    const outcome =
      operation.kind === 'get'
        ? undefined
        : failure.outcome(this.request.doubt);
    const what = `${operation} in ${this.table.name}`;
    return this.withKey(failure.error(what, outcome));
  }

  /** To repeat one operation, the whole request must be repeated: otherwise
   * servers do not recognize the repeat. */
  private withKey(error: KvsError): KvsError {
    const { key } = this.request;
    const { unresolved } = this.table.session;
    if (error.outcome === 'unknown' || this.operations.length === 1) {
      error.idempotencyKey = key;
    }
    if (error.outcome === 'unknown' && key !== undefined) {
      unresolved.set(key, this.operations);
      const [oldest] = unresolved.keys();
      if (unresolved.size > UNRESOLVED_MAX) unresolved.delete(oldest!);
    }
    return error;
  }
}
