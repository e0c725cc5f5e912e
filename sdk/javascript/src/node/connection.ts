// SPDX-License-Identifier: MIT
// HTTP/1.1 over a socket of Node, which takes half the time of node:http.

import type { OnReadOpts, Socket } from 'node:net';
import { TLSSocket } from 'node:tls';

import { TooLarge } from '../errors.js';
import { Reply } from '../reply.js';
import type { Data } from '../values.js';

const HEAD_SIZE_MAX = 64 << 10;
const NOTHING = Buffer.alloc(0);
/** All sockets read into it, which is much cheaper than their streams. */
const INCOMING = Buffer.alloc(64 << 10);

/** The headers that the client looks at. Any other name would have to be
 * interned for each response. */
const NAMES = [
  'connection',
  'content-length',
  'content-type',
  'etag',
  'kvs-expires-at',
  'kvs-map-version',
  'kvs-partition',
  'kvs-request-id',
  'transfer-encoding',
];

function parseHeaders(head: string): Record<string, string> {
  const headers: Record<string, string> = {};
  const lower = head.toLowerCase();
  for (let end = head.indexOf('\r\n'); end >= 0;) {
    const begin = end + 2;
    const colon = head.indexOf(':', begin);
    end = head.indexOf('\r\n', begin);
    for (const name of NAMES) {
      if (name.length === colon - begin && lower.startsWith(name, begin))
        headers[name] = head
          .slice(colon + 1, end < 0 ? head.length : end)
          .trim();
    }
  }
  return headers;
}

/** Serves one request at a time. */
export class Connection {
  /** The handshake is over, so the server may receive what was written. */
  isOpen = false;
  /** Of the server; numeric. */
  address = '';
  idleSince = 0;
  /** Why the connection has ended. */
  error?: Error;
  /** The server has closed it in an orderly way. */
  private isAtEnd = false;
  readonly socket: Socket;
  private buffer: Buffer = NOTHING;
  /** The part of a body that the next bytes are copied to. */
  private gap: Uint8Array = NOTHING;
  private isReading = false;
  private wake?: () => void;
  /** How many more bytes the body may have. */
  private room = 0;

  constructor(connect: (onread: OnReadOpts) => Socket) {
    const socket = (this.socket = connect({
      buffer: INCOMING,
      callback: (size) => {
        this.receive(INCOMING.subarray(0, size));
        return true;
      },
    }));
    const opened = socket instanceof TLSSocket ? 'secureConnect' : 'connect';
    socket.on(opened, () => {
      this.isOpen = true;
      this.address = socket.remoteAddress ?? '';
    });
    socket.on('error', (error) => this.close(error));
    socket.on('close', () => this.close());
    socket.on('end', () => {
      this.isAtEnd = true;
      this.close();
    });
  }

  close(error?: Error): void {
    this.error ??=
      error ??
      new Error('the connection was closed before the response was complete');
    this.socket.destroy();
    this.wake?.();
  }

  /** Sends a request and reads a response with a body of up to `limit`
   * bytes. */
  async exchange(
    request: Data,
    isHead: boolean,
    limit: number,
  ): Promise<Reply> {
    this.room = limit;
    this.isReading = true;
    this.socket.write(request);
    const { status, headers, keepsAlive } = await this.readHead();
    const length = headers['content-length'];
    let body: Uint8Array;
    if (isHead || status === 204 || status === 304) {
      body = new Uint8Array();
    } else if (headers['transfer-encoding']?.toLowerCase() === 'chunked') {
      body = await this.readChunks();
    } else {
      body = await (length === undefined
        ? this.readRest()
        : this.read(Number(length)));
    }
    this.isReading = false;
    // The next request would take surplus bytes for its response.
    if (!keepsAlive || this.buffer.length > 0) this.close();
    this.buffer = NOTHING;
    return Reply.fromResponse(status, headers, body);
  }

  /** The piece is overwritten after this call. */
  private receive(piece: Buffer): void {
    if (!this.isReading) return this.close(); // such as a 408 of a proxy
    const rest = this.fillGap(piece);
    if (rest.length > 0) this.buffer = Buffer.concat([this.buffer, rest]);
    if (this.gap.length === 0) this.wake?.();
  }

  /** Returns the bytes that are left. */
  private fillGap(piece: Buffer): Buffer {
    if (this.gap.length === 0) return piece;
    const size = piece.copy(this.gap);
    this.gap = size === this.gap.length ? NOTHING : this.gap.subarray(size);
    return size === piece.length ? NOTHING : piece.subarray(size);
  }

  private fill(): Promise<void> {
    if (this.error) throw this.error;
    return new Promise((resolve) => (this.wake = resolve));
  }

  private async readHead() {
    for (;;) {
      const head = await this.readUntil('\r\n\r\n');
      const match = /^HTTP\/1\.(\d) (\d{3})/.exec(head);
      if (!match) throw new Error('the server does not speak HTTP/1.1');
      const status = Number(match[2]);
      if (status < 200) continue; // the response follows
      const headers = parseHeaders(head);
      const closes = headers.connection?.toLowerCase() === 'close';
      return { status, headers, keepsAlive: match[1] !== '0' && !closes };
    }
  }

  private async readUntil(end = '\r\n'): Promise<string> {
    let size =
      this.buffer.length > 0 ? this.buffer.indexOf(end, 0, 'latin1') : -1;
    while (size < 0) {
      if (this.buffer.length > HEAD_SIZE_MAX) {
        throw new Error('the response header is too long');
      }
      await this.fill();
      size = this.buffer.indexOf(end, 0, 'latin1');
    }
    const text = this.buffer.toString('latin1', 0, size);
    this.buffer = this.buffer.subarray(size + end.length);
    return text;
  }

  private async readChunks(): Promise<Uint8Array> {
    const pieces: Uint8Array[] = [];
    for (;;) {
      const size = parseInt(await this.readUntil(), 16);
      if (size === 0) break;
      pieces.push(await this.read(size));
      await this.readUntil();
    }
    while ((await this.readUntil()) !== '') continue; // trailers
    return new Uint8Array(Buffer.concat(pieces));
  }

  /** Reads everything until the connection ends. */
  private async readRest(): Promise<Uint8Array> {
    const pieces = [await this.read(this.buffer.length)];
    while (!this.isAtEnd || this.buffer.length > 0) {
      if (this.buffer.length === 0) await this.fill();
      pieces.push(await this.read(this.buffer.length));
    }
    return new Uint8Array(Buffer.concat(pieces));
  }

  private async read(size: number): Promise<Uint8Array> {
    if (!Number.isInteger(size) || size < 0)
      throw new Error('invalid length of the response');
    this.room -= size;
    if (this.room < 0) {
      throw new TooLarge('the response is larger than maxAnswer');
    }
    const data = (this.gap = new Uint8Array(size));
    this.buffer = this.fillGap(this.buffer);
    while (this.gap.length > 0) await this.fill();
    return data;
  }
}
