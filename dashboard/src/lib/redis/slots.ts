/* SPDX-License-Identifier: MIT
 *
 * The partition of a key in a database with slots. */

const SLOTS = 16_384;
const [OPEN, CLOSE] = [0x7b, 0x7d];

/* CRC-16/XMODEM. */
function checksum(bytes: Uint8Array): number {
  let sum = 0;

  for (const byte of bytes) {
    sum ^= byte << 8;
    for (let bit = 0; bit < 8; bit++) {
      sum = ((sum << 1) ^ (sum & 0x8000 ? 0x1021 : 0)) & 0xffff;
    }
  }
  return sum;
}

/* If the key has a {tag} that is not empty, only that counts. */
export function slotOf(key: Uint8Array): number {
  const open = key.indexOf(OPEN);
  const close = open < 0 ? -1 : key.indexOf(CLOSE, open);

  return checksum(close > open + 1 ? key.subarray(open + 1, close) : key) % SLOTS;
}

export const partitionOf = (key: Uint8Array, count: number): number =>
  Math.floor((slotOf(key) * count) / SLOTS);
