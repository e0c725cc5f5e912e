// SPDX-License-Identifier: MIT
// Sends requests with `fetch`, in browsers and other runtimes without sockets.

import { TooLarge } from './errors.js';
import { Reply } from './reply.js';
import {
  MAX_ANSWER_DEFAULT,
  watchExchange,
  type Exchange,
  type Transport,
} from './transport.js';

export class FetchTransport implements Transport {
  constructor(private readonly maxAnswer = MAX_ANSWER_DEFAULT) {}

  async exchange(exchange: Exchange): Promise<Reply> {
    const { url, path, scope } = exchange;
    const controller = new AbortController();
    const abort = () => controller.abort();
    const unwatch = watchExchange(exchange, abort);
    try {
      const response = await fetch(url + path, {
        method: exchange.verb,
        // fetch retries by itself after a 421, so servers must forward instead.
        headers: exchange.headers.filter(([name]) => name !== 'KVS-Route'),
        body: exchange.body as BodyInit | undefined,
        signal: controller.signal,
      });
      const headers = Object.fromEntries(response.headers);
      const body = await this.read(response);
      return Reply.fromResponse(response.status, headers, body);
    } catch (e: any) {
      if (scope.reason) return Reply.cancelled(scope.reason, true);
      if (controller.signal.aborted) return Reply.late(url, true);
      if (e instanceof TooLarge) {
        return Reply.missing(`${url}: ${e.message}`, true, TooLarge);
      }
      const sent = e.cause?.code !== 'ECONNREFUSED';
      return Reply.missing(`${url}: ${e.cause?.message || e}`, sent);
    } finally {
      unwatch();
    }
  }

  private async read(response: Response): Promise<Uint8Array> {
    const reader = response.body?.getReader();
    const pieces: Uint8Array[] = [];
    let size = 0;
    while (reader) {
      const { done, value } = await reader.read();
      if (done) break;
      pieces.push(value);
      size += value.length;
      if (size > this.maxAnswer) {
        void reader.cancel();
        throw new TooLarge('the response is larger than maxAnswer');
      }
    }
    if (pieces.length === 1) return pieces[0]!;
    return new Uint8Array(await new Blob(pieces as BlobPart[]).arrayBuffer());
  }

  close(): void {
    // The connections belong to the runtime.
  }

  uptime(): number {
    return Date.now();
  }
}
