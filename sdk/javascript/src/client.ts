// SPDX-License-Identifier: MIT
import { checkOptions } from './arguments.js';
import {
  getsOf,
  Operations,
  Sender,
  type ItemName,
  type ItemsOf,
} from './commit.js';
import { AccessDenied, InvalidRequest, KvsError, NotFound } from './errors.js';
import { defineIndexes, waitUntilChecked } from './indexes.js';
import type {
  CallOptions,
  ConnectOptions,
  TableChanges,
  TableOptions,
  TableSettings,
  TransactionOptions,
} from './options.js';
import type { Reply } from './reply.js';
import { Request } from './request.js';
import { checkSchema } from './schema.js';
import { Session } from './session.js';
import { Table } from './table.js';
import { runFunction, type Transaction } from './transaction.js';
import type { Header, Transport } from './transport.js';
import {
  decode,
  encodeBody,
  milliseconds,
  ttlText,
  type Duration,
} from './values.js';

/** A client for one cluster. Create it with `connect`. */
export class Client {
  private readonly session: Session;

  /** @internal */
  constructor(
    transport: Transport,
    endpoints: string | string[],
    options: ConnectOptions,
    latestToken?: () => string,
  ) {
    const list = [endpoints].flat().join().split(',');
    const { token } = options;
    this.session = new Session(
      transport,
      list,
      options,
      latestToken ?? (() => token),
    );
  }

  /** Returns a Table for reading and writing items. Does not check that it
   * exists. */
  table<T = any, I extends string = string>(
    name: string,
    options: TableOptions<T> = {},
  ): Table<T, I> {
    checkOptions('table', options);
    checkSchema(options.schema);
    const { session } = this;
    const timeout = options.timeout
      ? milliseconds(options.timeout)
      : session.timeout;
    const scope = session.scope.with(options.signal);
    return new Table<T, I>(
      session,
      checkTableName(name),
      options,
      timeout,
      scope,
    );
  }

  /** Calls `work` with a Transaction, commits its writes completely or not at
   * all, and resolves to its result. If anything that it has read has changed
   * meanwhile, it is called again, so it must have no other effects. In Node,
   * other calls of this client on items are refused within it. If it
   * throws, nothing is written. Rejects with Conflict if the items keep changing
   * until the timeout. 64 functions run at a time, and others wait for their
   * turn until the timeout. */
  async transaction<R>(
    work: (tx: Transaction) => R,
    options: TransactionOptions = {},
  ): Promise<Awaited<R>> {
    checkOptions('transaction', options);
    return runFunction(new Sender(this.session, options), work);
  }

  /** Begins a transaction that is a list of operations, and takes one request:
   * `client.operations().add(stock, 'tea', -1).put(orders, 'o1', 'tea').commit()`. */
  operations(): Operations {
    return new Operations(this.session);
  }

  /** Resolves to items of any tables as of one moment, with null for a missing
   * one: `client.read([[accounts, 'a'], [accounts, 'b']])`. For an item with a
   * partition key, pass `table.within(partitionKey)`. */
  async read<const N extends readonly ItemName[]>(
    items: N,
    options: TransactionOptions = {},
  ): Promise<ItemsOf<N>> {
    checkOptions('transaction', options);
    const sender = new Sender(this.session, options);
    return (await sender.read(getsOf(items))).results as ItemsOf<N>;
  }

  /** Resolves to all tables with their settings. */
  async tables(): Promise<Record<string, any>[]> {
    return (await this.request('GET', '/v1/tables')).tables;
  }

  /** Creates a table and resolves to its settings. */
  async createTable(
    name: string,
    settings: TableSettings = {},
  ): Promise<Record<string, any>> {
    const { ifAbsent = false, indexes, unique, ttl, ...others } = settings;
    const body = {
      ...others,
      name: checkTableName(name),
      ttl: ttlText(ttl),
      indexes: (indexes || unique) && defineIndexes(indexes, unique),
    };
    try {
      return await this.request('POST', '/v1/tables', body, {
        repeatable: ifAbsent,
      });
    } catch (error) {
      const mayExist =
        error instanceof KvsError &&
        ['already_exists', 'forbidden'].includes(error.code);
      if (!ifAbsent || !mayExist) throw error;
      return this.request('GET', `/v1/tables/${name}`).catch((e) => {
        throw e instanceof NotFound || e instanceof AccessDenied ? error : e;
      });
    }
  }

  /** Changes a table and resolves to its settings. With a `check`, it waits
   * until the stored items have passed that, however long this takes. If one
   * fails, it rejects with Conflict and the code "index_refused", and the former
   * check stays. */
  async changeTable(
    name: string,
    changes: TableChanges,
  ): Promise<Record<string, any>> {
    const table = this.table(name);
    const body = { ...changes, ttl: ttlText(changes.ttl) };
    const changed = await this.request('PATCH', table.path, body);
    if (!changes.check) return changed;
    return waitUntilChecked(
      table,
      (now) => now.check === changes.check,
      changed,
    );
  }

  /** Deletes a table and all its items. */
  async deleteTable(name: string): Promise<void> {
    await this.request('DELETE', `/v1/tables/${checkTableName(name)}`);
  }

  /** Calls any other method of the API (see /openapi.json of a server).
   * Requests other than GET are retried only if they were certainly not
   * applied, or if `repeatable` is set. */
  async request(
    verb: string,
    path: string,
    body?: unknown,
    options: { repeatable?: boolean; timeout?: Duration } & CallOptions = {},
  ): Promise<any> {
    checkOptions('request', options);
    if (!/^\/[!-~]*$/.test(path)) {
      throw new InvalidRequest(
        `invalid path '${path}': it must begin with / and be percent-encoded`,
      );
    }
    const { session } = this;
    const { repeatable, timeout, signal } = options;
    const [data, contentType] =
      body === undefined ? [] : encodeBody(verb, body);
    const headers: Header[] = contentType
      ? [['Content-Type', contentType]]
      : [];
    const request = new Request(verb, path, {
      body: data,
      headers,
      repeatable,
      parse: parseBody,
    });
    const limit = timeout ? milliseconds(timeout) : session.timeout;
    const reply = await session.call(
      request,
      session.scope.with(signal),
      limit,
    );
    return reply.value;
  }

  /** Closes all connections. Calls in progress, watches and further calls are
   * rejected with the code "closed". */
  close(): void {
    this.session.close();
  }
}

function checkTableName(name: string): string {
  if (/^[a-z][a-z0-9_-]{0,63}$/.test(name ?? '')) return name;
  const rule = 'use up to 64 of a-z, 0-9, _ and -, beginning with a letter';
  throw new InvalidRequest(`invalid table name '${name}': ${rule}`);
}

function parseBody(reply: Reply): void {
  if (reply.body.length === 0) return;
  reply.value = decode(reply.body, reply.headers['content-type'] ?? '');
}
