// SPDX-License-Identifier: MIT
// HTTP/1.1 over a socket of Node, which takes half the time of node:http.

import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';

import { TooLarge } from '../errors.js';
import { Reply } from '../reply.js';

const HEAD_SIZE_MAX = 64 << 10;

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
  private buffer: Buffer = Buffer.alloc(0);
  private isReading = false;
  private wake?: () => void;
  /** How many more bytes the body may have. */
  private room = 0;

  constructor(readonly socket: Socket) {
    const opened = socket instanceof TLSSocket ? 'secureConnect' : 'connect';
    socket.on(opened, () => {
      this.isOpen = true;
      this.address = socket.remoteAddress ?? '';
    });
    socket.on('data', (piece: Buffer) => this.receive(piece));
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
    request: Buffer,
    isHead: boolean,
    limit: number,
  ): Promise<Reply> {
    this.room = limit;
    this.isReading = true;
    this.socket.write(request);
    const { status, headers, keepsAlive } = await this.readHead();
    const pieces: Buffer[] = [];
    if (!isHead && status !== 204 && status !== 304) {
      if (headers['transfer-encoding']?.toLowerCase() === 'chunked') {
        await this.readChunks(pieces);
      } else {
        await this.read(Number(headers['content-length'] ?? Infinity), pieces);
      }
    }
    this.isReading = false;
    // The next request would take surplus bytes for its response.
    if (!keepsAlive || this.buffer.length > 0) this.close();
    // Copied, because a slice would keep all in memory that arrived with it.
    const body = pieces.length === 1 ? pieces[0]! : Buffer.concat(pieces);
    return Reply.fromResponse(status, headers, new Uint8Array(body));
  }

  private receive(piece: Buffer): void {
    if (!this.isReading) return this.close(); // such as a 408 of a proxy
    this.buffer =
      this.buffer.length > 0 ? Buffer.concat([this.buffer, piece]) : piece;
    this.wake?.();
  }

  private fill(): Promise<void> {
    if (this.error) throw this.error;
    return new Promise((resolve) => (this.wake = resolve));
  }

  private async readHead() {
    for (;;) {
      const [first, ...lines] = (await this.readUntil('\r\n\r\n')).split(
        '\r\n',
      );
      const match = /^HTTP\/1\.(\d) (\d{3})/.exec(first!);
      if (!match) throw new Error('the server does not speak HTTP/1.1');
      const status = Number(match[2]);
      if (status < 200) continue; // the response follows
      const headers: Record<string, string> = {};
      for (const line of lines) {
        const colon = line.indexOf(':');
        headers[line.slice(0, colon).toLowerCase()] = line
          .slice(colon + 1)
          .trim();
      }
      const closes = headers.connection?.toLowerCase() === 'close';
      return { status, headers, keepsAlive: match[1] !== '0' && !closes };
    }
  }

  private async readUntil(end = '\r\n'): Promise<string> {
    let size = this.buffer.indexOf(end);
    while (size < 0) {
      if (this.buffer.length > HEAD_SIZE_MAX) {
        throw new Error('the response header is too long');
      }
      await this.fill();
      size = this.buffer.indexOf(end);
    }
    const text = this.buffer.toString('latin1', 0, size);
    this.buffer = this.buffer.subarray(size + end.length);
    return text;
  }

  private async readChunks(pieces: Buffer[]): Promise<void> {
    for (;;) {
      const size = parseInt(await this.readUntil(), 16);
      if (size === 0) break;
      await this.read(size, pieces);
      await this.readUntil();
    }
    while ((await this.readUntil()) !== '') continue; // trailers
  }

  /** Reads `size` bytes. Infinity: everything until the connection ends. */
  private async read(size: number, pieces: Buffer[]): Promise<void> {
    if (!(size >= 0)) throw new Error('invalid length of the response');
    while (size > 0) {
      if (this.buffer.length === 0) {
        if (this.isAtEnd && size === Infinity) return;
        await this.fill();
      }
      const piece = this.buffer.subarray(0, size);
      this.buffer = this.buffer.subarray(piece.length);
      size -= piece.length;
      this.room -= piece.length;
      if (this.room < 0) {
        throw new TooLarge('the response is larger than maxAnswer');
      }
      pieces.push(piece);
    }
  }
}
