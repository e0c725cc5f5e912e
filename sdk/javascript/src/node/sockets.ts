// SPDX-License-Identifier: MIT
// Sends requests in Node, and keeps idle connections.

import * as net from 'node:net';
import * as os from 'node:os';
import * as tls from 'node:tls';

import { Addresses } from './addresses.js';
import { Connection } from './connection.js';
import { AccessDenied, TooLarge } from '../errors.js';
import { Reply } from '../reply.js';
import {
  MAX_ANSWER_DEFAULT,
  now,
  watchExchange,
  type Exchange,
  type Transport,
} from '../transport.js';
import type { Data } from '../values.js';

/** Less than the idle_timeout of servers and of most NATs. */
const IDLE_MS_MAX = 45_000;
/** Per server. */
const IDLE_COUNT_MAX = 64;

class DeadlineExceeded extends Error {}

export class SocketTransport implements Transport {
  private readonly idle = new Map<string, Connection[]>();
  private readonly addresses = new Addresses();

  constructor(
    private readonly tlsOptions: tls.ConnectionOptions,
    private readonly maxAnswer = MAX_ANSWER_DEFAULT,
  ) {}

  /** If the server has closed an idle connection, the request is sent again on
   * a new one. */
  async exchange(exchange: Exchange): Promise<Reply> {
    const request = encodeRequest(exchange);
    const idle = exchange.repeatable ? this.takeIdle(exchange.url) : undefined;
    const reply = await this.exchangeOn(idle, exchange, request);
    if (reply.status !== 0 || reply.fatal) return reply;
    // The others are most likely closed, too, or forgotten by a NAT.
    this.dropIdle(exchange.url);
    if (!idle || reply.timedOut) return reply;
    const second = await this.exchangeOn(undefined, exchange, request);
    second.doubt = true;
    return second;
  }

  close(): void {
    for (const url of this.idle.keys()) this.dropIdle(url);
  }

  uptime(): number {
    // Elsewhere, os.uptime counts only whole seconds.
    return process.platform === 'linux' ? os.uptime() * 1000 : Date.now();
  }

  private async exchangeOn(
    idle: Connection | undefined,
    exchange: Exchange,
    request: Data,
  ): Promise<Reply> {
    const { url, verb, scope } = exchange;
    const left = exchange.deadline - now();
    const connection =
      idle ?? new Connection((onread) => this.connect(url, left, onread));
    const abort = () => connection.close(new DeadlineExceeded());
    const unwatch = watchExchange(exchange, abort);
    connection.socket.ref();
    try {
      const isHead = verb === 'HEAD';
      const reply = await connection.exchange(request, isHead, this.maxAnswer);
      if (scope.reason) connection.close();
      this.keepIdle(url, connection);
      const isUnready = reply.status === 503 && reply.code === 'not_ready';
      if (isUnready && connection.address !== new URL(url).hostname) {
        this.addresses.recordUnready(url, connection.address);
        this.dropIdle(url);
      }
      return reply;
    } catch (e) {
      connection.close();
      if (scope.reason) return Reply.cancelled(scope.reason, connection.isOpen);
      return describeFailure(e as Error, connection, url);
    } finally {
      unwatch();
    }
  }

  private connect(
    url: string,
    timeout: number,
    onread: net.OnReadOpts,
  ): net.Socket {
    const { protocol, hostname, port } = new URL(url);
    const isSecure = protocol === 'https:';
    const options = {
      host: hostname.replace(/^\[|\]$/g, ''),
      port: Number(port || (isSecure ? 443 : 80)),
      noDelay: true,
      onread,
      lookup: this.addresses.lookupFor(url),
      // Try every address of the name, each with a share of the time.
      autoSelectFamily: true,
      autoSelectFamilyAttemptTimeout: Math.max(250, Math.round(timeout / 4)),
    };
    if (!isSecure) return net.connect(options);
    const servername = net.isIP(options.host) ? undefined : options.host;
    return tls.connect({ ...options, servername, ...this.tlsOptions });
  }

  private takeIdle(url: string): Connection | undefined {
    for (;;) {
      const connection = this.idle.get(url)?.pop();
      if (!connection) return undefined;
      const isFresh = now() - connection.idleSince <= IDLE_MS_MAX;
      if (isFresh && !connection.error) return connection;
      connection.close();
    }
  }

  private keepIdle(url: string, connection: Connection): void {
    if (connection.error) return;
    if (!this.idle.has(url)) this.idle.set(url, []);
    const idle = this.idle.get(url)!;
    connection.idleSince = now();
    connection.socket.unref();
    idle.push(connection);
    if (idle.length > IDLE_COUNT_MAX) idle.shift()!.close();
  }

  private dropIdle(url: string): void {
    for (const connection of this.idle.get(url) ?? []) connection.close();
    this.idle.delete(url);
  }
}

function encodeRequest({ url, verb, path, headers, body }: Exchange): Data {
  const host = url.slice(url.indexOf('//') + 2);
  let head = `${verb} ${path} HTTP/1.1\r\nHost: ${host}\r\n`;
  for (const [name, value] of headers) head += `${name}: ${value}\r\n`;
  if (body === undefined) return `${head}\r\n`;
  head += `Content-Length: ${Buffer.byteLength(body)}\r\n\r\n`;
  return typeof body === 'string'
    ? head + body
    : Buffer.concat([Buffer.from(head), body]);
}

function describeFailure(
  error: Error,
  connection: Connection,
  url: string,
): Reply {
  const sent = connection.isOpen;
  if (error instanceof DeadlineExceeded) return Reply.late(url, sent);
  // If every address has failed, the error has no message of its own.
  const { message } = (error as AggregateError).errors?.at(-1) ?? error;
  if (!sent && (connection.socket as tls.TLSSocket).authorizationError) {
    return Reply.missing(
      `${url}: its certificate: ${message}`,
      sent,
      AccessDenied,
    );
  }
  const fatal = error instanceof TooLarge ? TooLarge : undefined;
  return Reply.missing(`${url}: ${message}`, sent, fatal);
}
