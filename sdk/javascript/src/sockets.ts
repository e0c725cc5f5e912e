// SPDX-License-Identifier: MIT
// Sends requests in Node: HTTP/1.1 over sockets, which takes half the time of node:http.

import * as net from 'node:net';
import * as tls from 'node:tls';

import { AccessDenied, TooLarge } from './errors.js';
import { LATE, now, Reply, type Connections, type Exchange } from './reply.js';

const CONNECTIONS_MAX = 64; // to one server
const HEAD_SIZE_MAX = 64 << 10;

class Connection {
  isOpen = false;
  /** Set when the connection has ended: the reason. */
  ended?: Error;
  private data: Buffer = Buffer.alloc(0); // received but not read yet
  private wake?: () => void;

  constructor(readonly socket: net.Socket) {
    const closed = () =>
      this.end(
        new Error('the connection was closed before the response was complete'),
      );
    socket.on(
      socket instanceof tls.TLSSocket ? 'secureConnect' : 'connect',
      () => (this.isOpen = true),
    );
    socket.on('error', (e) => this.end(e));
    socket.on('end', closed).on('close', closed);
    socket.on('data', (piece: Buffer) => {
      this.data =
        this.data.length > 0 ? Buffer.concat([this.data, piece]) : piece;
      this.wake?.();
    });
  }

  end(why: Error): void {
    this.ended ??= why;
    this.socket.destroy();
    this.wake?.();
  }

  private async grow(): Promise<void> {
    if (this.ended) throw this.ended;
    await new Promise<void>((wake) => (this.wake = wake));
  }

  private async line(end = '\r\n'): Promise<string> {
    let size: number;
    while ((size = this.data.indexOf(end)) < 0) {
      if (this.data.length > HEAD_SIZE_MAX)
        throw new Error('the response header is too long');
      await this.grow();
    }
    const text = this.data.toString('latin1', 0, size);
    this.data = this.data.subarray(size + end.length);
    return text;
  }

  /** Appends `size` bytes to `body`. Infinity: everything until the connection ends. */
  private async take(
    size: number,
    body: Buffer[],
    limit: number,
  ): Promise<void> {
    if (!(size >= 0)) throw new Error('invalid length of the response');
    while (size > 0) {
      if (this.data.length === 0) {
        if (this.ended && size === Infinity) return;
        await this.grow();
      }
      const piece = this.data.subarray(0, size);
      this.data = this.data.subarray(piece.length);
      size -= piece.length;
      limit -= piece.length;
      if (limit < 0)
        throw new TooLarge('the response is larger than maxAnswer');
      body.push(piece);
    }
  }

  /** Reads a response with a body of at most `limit` bytes; after a HEAD it has none. */
  async read(limit: number, isHead: boolean): Promise<Reply> {
    const reply = new Reply();
    const { headers } = reply;
    let first: string;
    let lines: string[];
    do {
      [first, ...lines] = (await this.line('\r\n\r\n')).split('\r\n') as [
        string,
        ...string[],
      ];
      reply.status = Number(/^HTTP\/1\.\d (\d{3})/.exec(first)?.[1]);
      if (!reply.status) throw new Error('the server does not speak HTTP/1.1');
    } while (reply.status < 200); // 1xx: the response follows
    for (const line of lines) {
      const colon = line.indexOf(':');
      headers[line.slice(0, colon).toLowerCase()] = line
        .slice(colon + 1)
        .trim();
    }
    const body: Buffer[] = [];
    if (headers['transfer-encoding']?.toLowerCase() === 'chunked' && !isHead) {
      for (let size = -1; size !== 0; limit -= size) {
        size = parseInt(await this.line(), 16);
        await this.take(size, body, limit);
        await this.line();
      }
    } else if (![204, 304].includes(reply.status) && !isHead) {
      await this.take(
        Number(headers['content-length'] ?? Infinity),
        body,
        limit,
      );
    }
    if (first[7] === '0' || headers.connection?.toLowerCase() === 'close')
      this.end(new Error('closed'));
    // Copied, because a slice would keep everything in memory that was received with it.
    reply.body = new Uint8Array(
      body.length === 1 ? body[0]! : Buffer.concat(body),
    );
    return reply;
  }
}

/** The connections to one server, and the requests that wait for one. */
interface Pool {
  idle: Connection[];
  busy: number;
  queue: (() => void)[];
}

export class Sockets implements Connections {
  private readonly pools = new Map<string, Pool>();

  constructor(
    private readonly tls: tls.ConnectionOptions,
    private readonly maxAnswer = 64 << 20,
  ) {}

  /** If the server has closed an idle connection, the request is sent again on a new one. `fresh`
   * avoids this by not reusing idle connections. */
  async exchange(
    url: string,
    r: Exchange,
    deadline: number,
    fresh: boolean,
  ): Promise<Reply> {
    if (!this.pools.has(url))
      this.pools.set(url, { idle: [], busy: 0, queue: [] });
    const pool = this.pools.get(url)!;
    const host = url.slice(url.indexOf('//') + 2);
    let head = `${r.verb} ${r.path} HTTP/1.1\r\nHost: ${host}\r\n`;
    for (const [name, value] of r.headers ?? [])
      head += `${name}: ${value}\r\n`;
    const body = typeof r.body === 'string' ? Buffer.from(r.body) : r.body;
    if (body) head += `Content-Length: ${body.length}\r\n`;
    const data = Buffer.concat([
      Buffer.from(head + '\r\n'),
      body ?? Buffer.alloc(0),
    ]);

    const share = r.wait ? 0 : 1; // long polls do not count towards the maximum
    if (share && pool.busy >= CONNECTIONS_MAX) {
      await new Promise<void>((go) => {
        pool.queue.push(go);
        setTimeout(go, deadline - now()).unref();
      });
    }
    pool.busy += share;
    try {
      if (now() >= deadline) return new Reply({ sent: false, why: LATE });
      pool.idle = pool.idle.filter(({ ended }) => !ended);
      const kept = fresh ? undefined : pool.idle.pop();
      const reply = await this.talk(
        pool,
        kept ?? this.open(url),
        data,
        deadline,
      );
      if (!kept || reply.status || reply.hopeless || now() >= deadline)
        return reply;
      return Object.assign(
        await this.talk(pool, this.open(url), data, deadline),
        { doubt: true },
      );
    } finally {
      pool.busy -= share;
      if (share) pool.queue.shift()?.();
    }
  }

  private async talk(
    pool: Pool,
    connection: Connection,
    data: Buffer,
    deadline: number,
  ): Promise<Reply> {
    const timer = setTimeout(
      () => connection.end(new Error(LATE)),
      Math.max(1, deadline - now()),
    );
    const socket = connection.socket.ref();
    try {
      socket.write(data);
      const reply = await connection.read(
        this.maxAnswer,
        data.toString('latin1', 0, 5) === 'HEAD ',
      );
      pool.idle.push(connection);
      return reply;
    } catch (e) {
      connection.end(e as Error);
      const untrusted = (socket as tls.TLSSocket).authorizationError;
      const why = `${untrusted ? 'its certificate: ' : ''}${(e as Error).message}`;
      const hopeless = untrusted
        ? AccessDenied
        : e instanceof TooLarge
          ? TooLarge
          : undefined;
      return new Reply({ sent: connection.isOpen, hopeless, why });
    } finally {
      clearTimeout(timer);
      socket.unref();
    }
  }

  private open(url: string): Connection {
    const { protocol, hostname, port } = new URL(url);
    const host = hostname.replace(/^\[|\]$/g, '');
    const isSecure = protocol === 'https:';
    const where = {
      host,
      port: Number(port || (isSecure ? 443 : 80)),
      noDelay: true,
    };
    if (!isSecure) return new Connection(net.connect(where));
    const servername = net.isIP(host) ? undefined : host;
    return new Connection(
      tls.connect({
        ...where,
        servername,
        ...this.tls,
      } as tls.ConnectionOptions),
    );
  }

  close(): void {
    for (const { idle } of this.pools.values())
      idle.splice(0).forEach(({ socket }) => socket.destroy());
  }
}
