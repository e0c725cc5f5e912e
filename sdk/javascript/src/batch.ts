// SPDX-License-Identifier: MIT
// Batches. The operations are split by partition, and the parts are sent in parallel. Operations on
// the same partition take effect in order: if they do not fit into one request, the next request is
// sent after the previous one has succeeded.

import type { Request } from './calls.js';
import type {
  Named,
  PutOptions,
  Table,
  TouchOptions,
  VersionOptions,
} from './client.js';
import {
  BatchFailed,
  InvalidRequest,
  KvsError,
  OutcomeUnknown,
  Unavailable,
} from './errors.js';
import { Reply } from './reply.js';
import { isPassing, outcomeOf } from './retry.js';
import {
  encode,
  fromJson,
  Item,
  keyBytes,
  putBytes,
  query,
  toJson,
  ttlText,
} from './values.js';
import type { Data, Duration, Key } from './values.js';

const OPERATIONS_MAX = 10_000;
const CHARACTERS_MAX = 5 << 20; // up to 3 bytes each; servers accept 16 MiB
const UNSURE_MAX = 10_000;
const OPTIONS =
  'ttl ifAbsent ifVersion indexes contentType partitionKey idempotencyKey'.split(
    ' ',
  );

/** One operation of a batch, or a single write that may share a request with others. */
export class Operation {
  /** The result of the operation, or the error it failed with. */
  result?: any;
  private coded?: string;

  constructor(
    readonly kind: string,
    readonly key: Key,
    readonly partitionKey: Key | undefined,
    readonly more: Record<string, any>,
    readonly value: Data | undefined,
    readonly place: Uint8Array,
  ) {}

  get line(): string {
    if (this.coded) return this.coded;
    const line: Record<string, unknown> = { op: this.kind, ...this.more };
    putBytes(line, 'key', this.key);
    if (this.partitionKey) putBytes(line, 'partition_key', this.partitionKey);
    if (this.value !== undefined) putBytes(line, 'value', this.value);
    const hasNumbers = this.kind === 'add' || this.more.indexes;
    return (this.coded =
      (hasNumbers ? toJson(line) : JSON.stringify(line)) + '\n');
  }

  /** Returns the result that a line of the response contains. */
  read(
    { status, problem = {}, ...line }: any,
    table: string,
    whole: Reply,
  ): unknown {
    const { kind } = this;
    if (status < 400) {
      if (kind === 'get') return new Item(line.item);
      return kind === 'add'
        ? fromJson(line.value)
        : kind === 'put'
          ? line.version
          : true;
    }
    if (problem.code === 'not_found' && kind !== 'put')
      return kind === 'get' ? null : false;
    const headers = { ...whole.headers, etag: line.version ?? '' };
    const reply = new Reply({ status, problem, headers });
    return reply.error(
      `${kind} in ${table}`,
      kind === 'get' ? undefined : outcomeOf(reply, whole.doubt),
    );
  }
}

/** Any number of operations in one call. Those on the same partition take effect in order, the
 * others in any order. The methods are those of Table. */
export class Batch {
  /** @internal */
  readonly operations: Operation[] = [];

  /** @internal */
  constructor(
    /** @internal */
    public table: Table,
    private readonly atomic: boolean,
  ) {}

  get length(): number {
    return this.operations.length;
  }

  get(key: Key, options: Named = {}): this {
    return this.append('get', key, options, {});
  }

  put(key: Key, value: unknown, options: PutOptions = {}): this {
    const [data, content_type] = encode(value, options.contentType);
    const {
      ttl,
      ifAbsent: if_absent,
      ifVersion: if_version,
      indexes,
    } = options;
    const more = {
      content_type,
      ttl: ttlText(ttl),
      if_absent,
      if_version,
      indexes,
    };
    return this.append('put', key, options, more, data);
  }

  delete(key: Key, options: VersionOptions = {}): this {
    return this.append('delete', key, options, {
      if_version: options.ifVersion,
    });
  }

  touch(key: Key, ttl?: Duration | 'none', options: Named = {}): this {
    return this.append('touch', key, options, { ttl: ttlText(ttl) });
  }

  add(key: Key, by: number | bigint = 1, options: TouchOptions = {}): this {
    return this.append('add', key, options, {
      by: BigInt(by),
      ttl: ttlText(options.ttl),
    });
  }

  private append(
    kind: string,
    key: Key,
    options: Named,
    more: {},
    value?: Data,
  ): this {
    const odd = Object.keys(options).find((name) => !OPTIONS.includes(name));
    if (odd)
      throw new InvalidRequest(
        `unknown option '${odd}'. Known options: ${OPTIONS.join(', ')}`,
      );
    const { partitionKey } = options;
    const bytes = keyBytes(key);
    const place = partitionKey === undefined ? bytes : keyBytes(partitionKey);
    this.operations.push(
      new Operation(kind, key, partitionKey, more, value, place),
    );
    return this;
  }

  /** Runs all operations and resolves to their results, in order. Rejects with BatchFailed if any
   * failed: `results` then contains an error in place of each failed one. To be able to repeat a
   * batch whose outcome is unknown, pass an idempotencyKey of your own. */
  async run({ idempotencyKey: key }: { idempotencyKey?: string } = {}): Promise<
    any[]
  > {
    const { calls, name } = this.table;
    await calls.follow();
    const parts = new Map<number, Operation[]>();
    for (const one of this.operations) {
      const at = this.atomic ? -1 : calls.locate(name, one.place)[1];
      if (!parts.get(at)?.push(one)) parts.set(at, [one]);
    }
    await Promise.all(
      [...parts].map(([at, some]) => this.runPart(some, key && `${key}.${at}`)),
    );
    const results = this.operations.map((one) => one.result);
    const failed = results.filter((r) => r instanceof KvsError);
    if (failed.length > 0) {
      const { code, outcome, status, message } = failed[0]!;
      const text = `${failed.length} of ${this.length} operations failed, the first: ${message}`;
      const facts = { code, outcome, status, idempotencyKey: key, results };
      throw new BatchFailed(
        `batch in ${name}: ${text}. error.results has all`,
        facts,
      );
    }
    return results;
  }

  /** Runs a batch of one operation and resolves to its result. @internal */
  async runOne(key?: string): Promise<any> {
    let one = this.operations[0]!;
    const some = this.table.calls.unsure.get(key ?? '') ?? [];
    if (
      some.length === 0 &&
      ['put', 'delete'].includes(one.kind) &&
      !one.more.indexes
    ) {
      const reply = await this.table.item(one, { key });
      return one.kind === 'put' ? reply!.version : !!reply;
    }
    one = some.find(({ line }) => line === one.line) ?? one;
    await this.send(some.includes(one) ? some : [one], key);
    if (one.result instanceof KvsError) throw one.result;
    return one.result;
  }

  /** Runs the operations of one partition, or writes that share a request. The idempotency keys of
   * the requests are derived from `key`, so repeating the same batch repeats the same requests.
   * `hasty`: an operation that is not possible at the moment does not delay the others. @internal */
  async runPart(
    every: Operation[],
    key?: string,
    hasty = false,
  ): Promise<void> {
    let failed: Error | undefined;
    let number = 0;
    for (const some of this.atomic ? [every] : cut(every)) {
      try {
        if (failed && key) throw failed; // an earlier call may have applied these
        if (failed) {
          const detail = `not sent, because an operation before it failed: ${failed.message}`;
          throw new Unavailable(detail, {
            code: 'not_sent',
            outcome: 'not_applied',
          });
        }
        await this.send(some, key && `${key}.${number++}`, hasty);
      } catch (e) {
        failed ??= e as Error;
        for (const one of some) one.result = e;
      }
    }
  }

  private async send(
    some: Operation[],
    key?: string,
    hasty = false,
  ): Promise<void> {
    const { calls, name, path, timeout, options } = this.table;
    const read = (reply: Reply) => {
      const lines: any[] = JSON.parse(
        `[${reply.text.trimEnd().replaceAll('\n', ',')}]`,
      );
      if (lines.length !== some.length)
        throw new Error('there is no result for each operation');
      // If one operation is worth retrying, all are sent again under the same key.
      reply.value = lines;
      const passing = lines.filter(
        (line) => line.status >= 500 && isPassing(line),
      );
      if (
        !passing[0] ||
        (hasty &&
          passing.every(({ problem }) => problem.outcome === 'not_applied'))
      )
        return;
      return new Reply({
        status: passing[0].status,
        problem: passing[0].problem,
      });
    };
    const request: Request = {
      verb: 'POST',
      path: `${path}/batch${query({ acks: options.acks, atomic: this.atomic || undefined })}`,
      headers: [['Content-Type', 'application/x-ndjson']],
      body: some.map(({ line }) => line).join(''),
      place: some[0]!.place,
      keyed: true,
      key,
      read,
    };
    // To repeat one of these operations, the whole request must be repeated: otherwise the server
    // does not recognize the repeat.
    const remember = (e: unknown) => {
      if (e instanceof OutcomeUnknown) calls.unsure.set(request.key!, some);
      if (calls.unsure.size > UNSURE_MAX)
        calls.unsure.delete(calls.unsure.keys().next().value!);
    };
    try {
      const reply = await calls.call(request, timeout);
      some.forEach((one, i) => {
        one.result = one.read(reply.value[i], name, reply);
        remember(one.result);
        if (
          one.result instanceof (some.length > 1 ? OutcomeUnknown : KvsError)
        ) {
          one.result.idempotencyKey = request.key;
        }
      });
    } catch (e) {
      remember(e);
      throw e;
    }
  }
}

/** Splits operations into parts that fit into one request. */
function* cut(every: Operation[]): Generator<Operation[]> {
  let [some, size]: [Operation[], number] = [[], 0];
  for (const one of every) {
    size += one.line.length;
    if (
      some.length > 0 &&
      (size > CHARACTERS_MAX || some.length === OPERATIONS_MAX)
    ) {
      yield some;
      [some, size] = [[], one.line.length];
    }
    some.push(one);
  }
  yield some;
}
