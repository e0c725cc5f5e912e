// SPDX-License-Identifier: MIT
import { checkOptions } from './arguments.js';
import { AccessDenied, InvalidRequest, KvsError, NotFound } from './errors.js';
import { defineIndex } from './indexes.js';
import type {
  CallOptions,
  ConnectOptions,
  TableOptions,
  TableSettings,
} from './options.js';
import type { Reply } from './reply.js';
import { Request } from './request.js';
import { Session } from './session.js';
import { Table } from './table.js';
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
  table<T = any>(name: string, options: TableOptions = {}): Table<T> {
    checkOptions('table', options);
    const { session } = this;
    const timeout = options.timeout
      ? milliseconds(options.timeout)
      : session.timeout;
    const scope = session.scope.with(options.signal);
    return new Table<T>(session, checkTableName(name), options, timeout, scope);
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
    const { ifAbsent = false, indexes, ttl, ...others } = settings;
    const body = {
      ...others,
      name: checkTableName(name),
      ttl: ttlText(ttl),
      indexes:
        indexes &&
        Object.entries(indexes).map((index) => defineIndex(...index)),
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
