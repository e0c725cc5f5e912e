// SPDX-License-Identifier: MIT
// Sends requests with `fetch`, in browsers and other runtimes without sockets.

import { InvalidRequest, TooLarge } from './errors.js';
import { LATE, now, Reply, type Connections, type Exchange } from './reply.js';

export class Fetch implements Connections {
  constructor(private readonly maxAnswer = 64 << 20) {}

  async exchange(url: string, r: Exchange, deadline: number): Promise<Reply> {
    const target = new URL(url + r.path);
    if (target.pathname + target.search !== r.path) {
      throw new InvalidRequest(
        "browsers cannot request the keys '.' and '..': use batch()",
      );
    }
    if (now() >= deadline) return new Reply({ sent: false, why: LATE });
    const signal = AbortSignal.timeout(
      Math.max(1, Math.ceil(deadline - now())),
    );
    try {
      const got = await fetch(target, {
        method: r.verb,
        // fetch retries by itself after a 421, so servers must forward the request instead.
        headers: r.headers?.filter(([name]) => name !== 'KVS-Route'),
        body: r.body as BodyInit | undefined,
        signal,
      });
      const headers = Object.fromEntries(got.headers);
      return new Reply({
        status: got.status,
        headers,
        body: await this.read(got),
      });
    } catch (e) {
      if (e instanceof TooLarge)
        return new Reply({ why: e.message, hopeless: TooLarge });
      const why = signal.aborted
        ? LATE
        : String((e as any).cause?.message ?? e);
      return new Reply({
        why,
        sent: (e as any).cause?.code !== 'ECONNREFUSED',
      });
    }
  }

  private async read(got: Response): Promise<Uint8Array> {
    const pieces: Uint8Array[] = [];
    let size = 0;
    for (const reader = got.body?.getReader(); reader;) {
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
}
