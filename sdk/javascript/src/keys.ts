// SPDX-License-Identifier: MIT
const LETTERS =
  'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';

/** Makes serial idempotency keys, which are unique across all clients. */
export class KeyGenerator {
  private readonly client: string;
  private count = 0;

  constructor() {
    const random = crypto.getRandomValues(new Uint8Array(10));
    this.client = Array.from(random, (byte) => LETTERS[byte & 63]).join('');
  }

  generate(): string {
    return `${(this.count++).toString(16)}~${this.client}`;
  }
}
