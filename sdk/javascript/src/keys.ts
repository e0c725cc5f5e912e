// SPDX-License-Identifier: MIT
import type { TableLayout } from './map.js';

const LETTERS =
  'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';
/** Per partition. */
const SPARE_KEYS_MAX = 32;
const TRIES_MAX = 256;

/** Makes idempotency keys that are unique across all clients. */
export class KeyGenerator {
  private readonly prefix: string;
  private count = 0;
  private readonly spare = new WeakMap<TableLayout, string[][]>();

  constructor() {
    const random = crypto.getRandomValues(new Uint8Array(10));
    this.prefix = Array.from(random, (byte) => LETTERS[byte & 63]).join('');
  }

  private next(): string {
    return this.prefix + (this.count++).toString(16);
  }

  /** Returns a key that hashes to the partition of the write if possible,
   * because the server then stores both together. Others are kept for later. */
  generate(layout?: TableLayout, routingKey?: Uint8Array): string {
    const wanted = layout?.partition(routingKey) ?? -1;
    if (!layout || wanted < 0) return this.next();
    if (!this.spare.has(layout)) this.spare.set(layout, []);
    const spare = this.spare.get(layout)!;
    for (let i = 0; !spare[wanted]?.length && i < TRIES_MAX; i++) {
      const key = this.next();
      const bytes = Uint8Array.from(key, (letter) => letter.charCodeAt(0));
      const keys = (spare[layout.partition(bytes)] ??= []);
      if (keys.length < SPARE_KEYS_MAX) keys.push(key);
    }
    return spare[wanted]?.pop() ?? this.next();
  }
}
