// SPDX-License-Identifier: MIT
// Transactions that are a list of operations. Functions are in transaction.ts.

import { checkOptions } from './arguments.js';
import type { Batch } from './batch.js';
import type { Scope } from './cancel.js';
import type { Patch } from './patches.js';
import { InvalidRequest, KvsError } from './errors.js';
import type { Kind, Operation } from './operation.js';
import type {
  Amount,
  CheckOptions,
  Conditional,
  GetOptions,
  PatchOptions,
  PutOptions,
  TouchOptions,
  TransactionOptions,
  VersionOptions,
} from './options.js';
import { Reply } from './reply.js';
import { Request } from './request.js';
import { parseResults } from './response.js';
import type { Session } from './session.js';
import type { Table } from './table.js';
import type { Header } from './transport.js';
import {
  durationOf,
  milliseconds,
  parseWithLiterals,
  query,
  type Duration,
  type Item,
  type Key,
} from './values.js';

/** The longest reservation that servers allow. */
export const RESERVE_MS = 2000;
/** How long servers let a request wait for its items. */
const HELD_MS_MAX = 3000;

/** A table and a key. */
export type ItemName<T = any> = readonly [Table<T>, Key];

/** For each name, an item with the type of its table. */
export type ItemsOf<N extends readonly ItemName[]> = {
  -readonly [I in keyof N]: N[I] extends ItemName<infer T>
    ? Item<T> | null
    : never;
};

/** The idempotency key belongs to the whole transaction. */
type Own<Options> = Omit<Options, 'idempotencyKey'>;

/** An operation of a transaction, with its table. */
export class Step {
  constructor(
    readonly table: Table,
    readonly operation: Operation,
  ) {
    operation.members.table = table.name;
  }

  /** Lets a batch check the arguments, and takes its operation. */
  static of(table: Table, append: (batch: Batch) => Batch): Step {
    return new Step(table, append(checkTable(table).batch()).operations[0]!);
  }

  get isQuery(): boolean {
    return this.operation.kind === 'query';
  }

  /** Equal for operations on the same item. */
  get name(): string {
    return `${this.table.name}/${this.operation.item}`;
  }

  toString(): string {
    return `${this.operation} in ${this.table.name}`;
  }

  /** Returns another operation on the same item. */
  withKind(kind: Kind, members: Record<string, unknown> = {}): Step {
    return new Step(this.table, this.operation.withKind(kind, members));
  }
}

export function checkTable(table: Table): Table {
  if (typeof table?.batch === 'function') return table;
  throw new InvalidRequest(`expected a Table from client.table: ${table}`);
}

export const getsOf = (items: readonly ItemName[]): Step[] =>
  items.map(([table, key]) => Step.of(table, (batch) => batch.get(key)));

/** The methods are those of Table, with the table as their first argument. */
export abstract class Writes {
  protected abstract append(step: Step): this;

  put<T>(
    table: Table<T>,
    key: Key,
    value: NoInfer<T>,
    options?: Own<PutOptions>,
  ): this {
    return this.append(Step.of(table, (b) => b.put(key, value, options)));
  }

  /** A missing item fails the transaction. */
  patch<T>(
    table: Table<T>,
    key: Key,
    patch: Patch<NoInfer<T>>,
    options?: Own<PatchOptions>,
  ): this {
    return this.append(
      Step.of(table, (b) => b.patch(key, patch as Patch, options)),
    );
  }

  delete(table: Table, key: Key, options?: Own<VersionOptions>): this {
    return this.append(Step.of(table, (b) => b.delete(key, options)));
  }

  /** A missing item fails the transaction. */
  touch(
    table: Table,
    key: Key,
    ttl?: Duration | 'none',
    options?: Conditional,
  ): this {
    return this.append(Step.of(table, (b) => b.touch(key, ttl, options)));
  }

  add(table: Table, key: Key, ...rest: Amount<Own<TouchOptions>>): this {
    return this.append(Step.of(table, (b) => b.add(key, ...rest)));
  }

  /** Changes nothing, but fails the transaction unless the condition holds. */
  check(table: Table, key: Key, options: CheckOptions): this {
    return this.append(Step.of(table, (b) => b.check(key, options)));
  }
}

/** Up to 1,000 operations on any tables, which take effect in order, and
 * completely or not at all. The methods are those of Table, with the table as
 * their first argument. */
export class Operations extends Writes {
  private readonly steps: Step[] = [];

  /** @internal */
  constructor(private readonly session: Session) {
    super();
  }

  get length(): number {
    return this.steps.length;
  }

  get(table: Table, key: Key, options?: GetOptions & Conditional): this {
    return this.append(Step.of(table, (b) => b.get(key, options)));
  }

  /** Runs the transaction and resolves to the results of its operations, in
   * order. If one of them fails, rejects with its error, whose `operation`
   * counts from 0.
   *
   * If the transaction took effect, but a result is too large to be returned,
   * an error is in the place of that result. */
  async commit(
    options: { idempotencyKey?: string } & TransactionOptions = {},
  ): Promise<any[]> {
    checkOptions('commit', options);
    if (options.idempotencyKey === '') {
      throw new InvalidRequest('the idempotencyKey is empty');
    }
    const sender = new Sender(this.session, options);
    const key = options.idempotencyKey;
    return (await sender.send([...this.steps], { key })).results;
  }

  protected append(step: Step): this {
    step.operation.number = this.steps.length;
    this.steps.push(step);
    return this;
  }
}

/** For each operation, its result and its part of the response. */
interface Results {
  results: any[];
  rows: any[];
}

interface SendOptions {
  /** The idempotency key. */
  key?: string;
  reservation?: string;
  /** Its items stay reserved. */
  reserves?: boolean;
  /** Asks where in their logs the results stand. */
  positions?: 'items' | 'logs';
  /** It commits a function, which needs no results. */
  isFinal?: boolean;
  /** In ms. */
  timeout?: number;
  /** The signal of the call does not end it. */
  isShielded?: boolean;
}

/** Sends the requests of one call. @internal */
export class Sender {
  readonly timeout: number;
  readonly scope: Scope;
  /** The call is a function, whose slot covers all its requests. */
  hasSlot = false;

  constructor(
    readonly session: Session,
    { timeout, signal }: TransactionOptions,
  ) {
    this.timeout = timeout ? milliseconds(timeout) : session.timeout;
    this.scope = session.scope.with(signal);
  }

  /** Like `send`, but throws the error of a result. */
  async read(steps: Step[], options?: SendOptions): Promise<Results> {
    const response = await this.send(steps, options);
    const error = response.results.find((one) => one instanceof KvsError);
    if (error) throw error;
    return response;
  }

  /** Sends a transaction to the leader of its first item. */
  async send(steps: Step[], options: SendOptions = {}): Promise<Results> {
    const { key, reservation, reserves, positions, isFinal } = options;
    const { timeout = this.timeout } = options;
    const scope = options.isShielded ? this.session.scope : this.scope;
    const reserve = reserves ? durationOf(RESERVE_MS) : undefined;
    const first = steps.find(({ isQuery }) => !isQuery) ?? steps[0];
    if (!first) return { results: [], rows: [] };
    const write = steps.find(({ operation }) => !operation.onlyReads);
    const acks = write?.table.options.acks;
    const rest =
      write || reservation ? query({ acks, reservation, reserve }) : '/read';
    const headers: Header[] = [['Content-Type', 'application/x-ndjson']];
    if (positions) headers.push(['KVS-Positions', positions]);
    if (isFinal) headers.push(['KVS-Versions', 'optional']);
    // A function waits when it reserves, not when it commits.
    if (write && reservation) headers.push(['KVS-If-Busy', 'fail']);
    const request = new Request('POST', `/v1/transactions${rest}`, {
      headers,
      body: steps.map(({ operation }) => operation.line).join(''),
      table: first.table.name,
      routingKey:
        first.operation[first.isQuery ? 'partitionKey' : 'routingKey'],
      onlyReads: !write,
      keyed: Boolean(write),
      key: write && key,
      parse: (reply) => readResults(steps, reply, isFinal),
      hasSlot: this.hasSlot,
      // If the client gave up first, its turn would be wasted.
      queuesFor: reserves ? HELD_MS_MAX : 0,
      finalCode: reserves ? 'held' : undefined,
    });
    request.name = () => 'transaction';
    try {
      return (await this.session.call(request, scope, timeout)).value;
    } catch (e) {
      if (e instanceof KvsError && steps[e.operation ?? -1]) {
        const detail = e.message.slice(String(request).length);
        reword(e, `${request}: ${steps[e.operation!]}${detail}`);
      }
      throw e;
    }
  }
}

/** Changes the message of an error, also where its stack repeats it. */
export function reword(error: Error, message: string): void {
  error.stack = error.stack?.replace(error.message, () => message);
  error.message = message;
}

function readResults(steps: Step[], reply: Reply, isFinal?: boolean): void {
  const rows = parseResults(reply, steps.length);
  const results = (isFinal ? [] : steps).map((step, index) => {
    const line = rows[index];
    if (line.groups) {
      // Sums keep their digits.
      const text = reply.text.split('\n')[index]!;
      line.groups = (parseWithLiterals(text) as any).groups;
    }
    if (line.status < 400) return step.operation.parseSuccess(line);
    if (line.status === 404)
      return step.operation.kind === 'get' ? null : false;
    const failure = Reply.fromFailedLine(line, reply);
    return failure.error(String(step), failure.problem.outcome);
  });
  reply.value = { results, rows };
}
