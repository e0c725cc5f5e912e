// SPDX-License-Identifier: MIT
// Batches. The operations are split by server, and the parts are sent in
// parallel. Operations on the same partition take effect in order: if they do
// not fit into one request, the next request is sent after the previous one has
// succeeded.

import { checkOptions } from './arguments.js';
import { BatchRequest } from './batch-request.js';
import { refuseBypass } from './bypass.js';
import { amountOf, encodePatch, type Patch } from './patches.js';
import {
  BatchFailed,
  InvalidRequest,
  KvsError,
  OutcomeUnknown,
} from './errors.js';
import type { TableLayout } from './map.js';
import { Operation, type Kind } from './operation.js';
import type {
  Amount,
  CallOptions,
  CheckOptions,
  Conditional,
  GetOptions,
  PatchOptions,
  PutOptions,
  TouchOptions,
  VersionOptions,
} from './options.js';
import type { Table } from './table.js';
import { now } from './transport.js';
import { encodeTyped } from './typed.js';
import {
  encode,
  ttlText,
  type Data,
  type Duration,
  type Key,
} from './values.js';

const OPERATIONS_MAX = 10_000;
/** Up to 3 bytes each; servers accept 16 MiB. */
const CHARACTERS_MAX = 5 << 20;
/** Versions that no item has. They record the form of a batch. */
const DIVIDED = '4294967295-1';
const WHOLE = '4294967295-0';

/** Any number of operations in one call. Those on the same partition take
 * effect in order, the others in any order. The methods are those of Table,
 * and all of them accept `where`. */
export class Batch<T = any> {
  /** @internal */
  readonly operations: Operation[] = [];

  /** @internal */
  constructor(
    private readonly table: Table,
    private readonly atomic: boolean,
  ) {}

  get length(): number {
    return this.operations.length;
  }

  get(key: Key, options: GetOptions & Conditional = {}): this {
    return this.append('get', key, options, { select: options?.select });
  }

  put(key: Key, value: T, options: PutOptions = {}): this {
    const { schema } = this.table.options;
    const encoded = schema
      ? encodeTyped(schema, value, options.contentType)
      : encode(value, options.contentType);
    return this.putEncoded(key, encoded, options);
  }

  /** @internal */
  putEncoded(
    key: Key,
    [data, contentType]: [Data, string],
    options: PutOptions,
  ): this {
    const members = {
      content_type: contentType,
      ttl: ttlText(options.ttl),
      if_absent: options.ifAbsent,
      if_version: options.ifVersion,
      indexes: options.indexes,
      upsert: options.upsert || undefined,
    };
    return this.append('put', key, options, members, data);
  }

  patch(key: Key, patch: Patch<T>, options: PatchOptions = {}): this {
    const encoded = encodePatch(patch as Patch, this.table.options.schema);
    const { select, ifVersion, ttl } = options;
    const members = {
      select,
      if_version: ifVersion,
      ttl: ttlText(ttl),
      upsert: options.upsert || undefined,
    };
    this.append('patch', key, options, members);
    this.operations.at(-1)!.patch = encoded;
    return this;
  }

  delete(key: Key, options: VersionOptions = {}): this {
    const members = { if_version: options.ifVersion };
    return this.append('delete', key, options, members);
  }

  touch(key: Key, ttl?: Duration | 'none', options: Conditional = {}): this {
    if (ttl === undefined) ttl = (options as TouchOptions).ttl;
    return this.append('touch', key, options, { ttl: ttlText(ttl) });
  }

  /** Without an amount, it adds 1. */
  add(key: Key, ...rest: Amount<TouchOptions>): this {
    const by = amountOf(rest.slice(0, 1)) as number | bigint;
    const [, options = {}] = rest;
    const members = { by: BigInt(by), ttl: ttlText(options.ttl) };
    return this.append('add', key, options, members);
  }

  /** Changes nothing, but fails an atomic batch unless the condition holds. */
  check(key: Key, options: CheckOptions): this {
    const members = {
      if_version: options?.ifVersion,
      if_absent: options?.ifAbsent || undefined,
      if_present: options?.ifPresent || undefined,
    };
    return this.append('check', key, options, members);
  }

  /** Runs all operations and resolves to their results, in order. Rejects with
   * BatchFailed if any failed: `results` then contains an error in place of
   * each failed one. To be able to repeat a batch whose outcome is unknown,
   * pass an idempotencyKey of your own. */
  async run(
    options: { idempotencyKey?: string } & CallOptions = {},
  ): Promise<any[]> {
    // `atomic` belongs to `batch`, but may be repeated here.
    checkOptions(
      'run',
      this.atomic && options instanceof Object
        ? { ...options, atomic: undefined }
        : options,
    );
    if (options.idempotencyKey === '') {
      throw new InvalidRequest('the idempotencyKey is empty');
    }
    refuseBypass(this.table.session, `batch in ${this.table.name}`);
    if (this.length === 0) return [];
    const { idempotencyKey, signal } = options;
    const table = this.table.withSignal(signal);
    // Reads have nothing to repeat.
    const isKeyed =
      idempotencyKey && !this.operations.every((o) => o.onlyReads);
    const cause = await this.send(table, isKeyed ? idempotencyKey : undefined);
    const results = this.operations.map(({ result }) => result);
    const failed = results.filter((result) => result instanceof KvsError);
    if (failed.length === 0) return results;
    const { code, status, version, reason, message } = cause ?? failed[0]!;
    // A get has no outcome, but the writes that it has made fail have one.
    const outcome = cause
      ? (cause.outcome ?? failed.find((error) => error.outcome)?.outcome)
      : failed[0]!.outcome;
    const facts = {
      code,
      outcome,
      status,
      version,
      reason,
      idempotencyKey,
      results,
    };
    throw new BatchFailed(
      `batch in ${table.name}: ${failed.length} of ${this.length} operations ` +
        `failed: ${message}. error.results has all`,
      facts,
    );
  }

  private append(
    kind: Kind,
    key: Key,
    options: Conditional,
    members: Record<string, unknown>,
    value?: Data,
  ): this {
    checkOptions(kind === 'get' ? 'batch.get' : kind, options);
    const partitionKey = this.table.checkWithin(options.partitionKey);
    members.where = options.where;
    const operation = new Operation(kind, key, partitionKey, members, value);
    operation.schema = this.table.schemaFor(members.select);
    operation.number = this.operations.length;
    this.operations.push(operation);
    return this;
  }

  /** Sets the results. If an atomic batch fails, resolves to the cause.
   *
   * The timeout restarts whenever a request succeeds, so that it limits
   * waiting, but not the size of a batch. */
  private async send(
    table: Table,
    key?: string,
  ): Promise<KvsError | undefined> {
    const { atomic, operations } = this;
    let deadline = now() + table.timeout;
    let layout: TableLayout | undefined;
    try {
      if (!atomic) layout = await this.chooseLayout(table, deadline, key);
    } catch (e) {
      if (!(e instanceof KvsError)) throw e;
      e.idempotencyKey = key;
      for (const operation of operations) operation.result = e;
      return undefined;
    }
    const began = now();
    const chains = [...divide(layout, operations, key !== undefined)].map(
      ([partition, part]) =>
        (atomic ? [part] : splitBySize(part)).map(
          // The form of this key must not change: a newer client may repeat it.
          (some, n) =>
            new BatchRequest(table, some, {
              atomic,
              key: key && `${key}.${partition}.${n}`,
            }),
        ),
    );
    deadline += now() - began;

    async function sendInOrder(requests: BatchRequest[]): Promise<void> {
      let error: KvsError | undefined;
      for (const request of requests) {
        if (error) {
          request.skip(error);
          continue;
        }
        let next: BatchRequest | undefined = request;
        while (next && !(error = await next.send(deadline - now()))) {
          deadline = now() + table.timeout;
          next = next.rest();
        }
      }
    }

    await Promise.all(chains.map(sendInOrder));
    return atomic ? chains[0]![0]!.cause() : undefined;
  }

  /** Resolves to how to divide the batch, or to undefined to send it whole. See
   * "Repeating a batch" in sdk/client/protocol.md. */
  private async chooseLayout(
    table: Table,
    deadline: number,
    key?: string,
  ): Promise<TableLayout | undefined> {
    await table.session.loadMap(table.scope, table.timeout, deadline);
    const layout = table.session.map.tables.get(table.name);
    const canDivide = layout?.canHash ?? false;
    if (key === undefined) return layout;
    const limited = table.withTimeout(deadline - now());
    if (await recordForm(limited, key, canDivide)) return layout;
    if (canDivide) return undefined;
    throw new OutcomeUnknown(
      'repeating this batch needs a map with its table',
      { code: 'not_sent', outcome: 'unknown' },
    );
  }
}

/** Resolves to false if an earlier call with this key has taken the other
 * form. */
async function recordForm(
  table: Table,
  key: string,
  isDivided: boolean,
): Promise<boolean> {
  const name = `${key}.how`;
  const ifVersion = isDivided ? DIVIDED : WHOLE;
  try {
    await table.delete(name, { ifVersion, idempotencyKey: name });
    return true;
  } catch (e) {
    if (!(e instanceof KvsError) || ![412, 422].includes(e.status)) throw e;
    return e.status === 412;
  }
}

/** A repetition must have the same requests, even if leaders have moved. So a
 * batch with a key is divided by partition. So is one that reads and writes,
 * whose gets cannot be sent again if a response is too small for them. Without
 * a layout, all operations are in partition -1. */
function divide(
  layout: TableLayout | undefined,
  operations: Operation[],
  isKeyed: boolean,
): Map<unknown, Operation[]> {
  const parts = new Map<unknown, Operation[]>();
  const isMixed = operations.some(
    (operation) => operation.onlyReads !== operations[0]!.onlyReads,
  );
  for (const operation of operations) {
    const { routingKey } = operation;
    const place =
      (isKeyed || isMixed
        ? layout?.root(routingKey)
        : layout?.destination(routingKey)) ?? -1;
    const part = parts.get(place);
    if (part) part.push(operation);
    else parts.set(place, [operation]);
  }
  return parts;
}

/** Splits operations into parts that fit into one request. */
export function splitBySize(operations: Operation[]): Operation[][] {
  const parts: Operation[][] = [];
  let size = Infinity;
  for (const operation of operations) {
    size += operation.line.length;
    if (size > CHARACTERS_MAX || parts.at(-1)!.length === OPERATIONS_MAX) {
      parts.push([]);
      size = operation.line.length;
    }
    parts.at(-1)!.push(operation);
  }
  return parts;
}
