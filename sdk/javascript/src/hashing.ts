// SPDX-License-Identifier: MIT
// Finds the partition of a key: XXH3-64 with the table's seed, then jump
// consistent hash. The same as kvs/hashing.h, but only for keys of up to 240
// bytes. Longer keys are rare, and any storage server forwards their requests.

export const KEY_MAX = 240;

const word = (n: bigint) => BigInt.asUintN(64, n);
// The first bytes of XXH3's constant "secret".
const HEX =
  'b8fe6c3923a44bbe7c01812cf721ad1cded46de9839097db7240a4a4b7b3671f' +
  'cb79e64eccc0e578825ad07dccff7221b8084674f743248ee03590e6813a264c' +
  '3c2852bb91c300cb88d0658b1b532ea371644897a20df94e3819ef46a9deacd8' +
  'a8fa763fe39c343ff9dcbbc7c70b4f1d8a51e04bcdb45931c89f7ec9d9787364' +
  'eac5ac8334d3ebc3';
const SECRET = new DataView(
  Uint8Array.from(HEX.match(/../g)!, (pair) => parseInt(pair, 16)).buffer,
);

const read = (data: DataView, at: number) => data.getBigUint64(at, true);

function fold(a: bigint, b: bigint): bigint {
  const product = a * b;
  return word(product ^ (product >> 64n));
}

function avalanche(h: bigint): bigint {
  h = word((h ^ (h >> 37n)) * 0x165667919e3779f9n);
  return h ^ (h >> 32n);
}

function mix(key: DataView, at: number, secret: number, seed: bigint): bigint {
  const low = read(key, at) ^ word(read(SECRET, secret) + seed);
  const high = read(key, at + 8) ^ word(read(SECRET, secret + 8) - seed);
  return fold(low, high);
}

function hashLong(key: DataView, seed: bigint): bigint {
  const size = key.byteLength;
  let total = BigInt(size) * 0x9e3779b185ebca87n;
  if (size <= 128) {
    for (let i = 0; i <= (size - 1) >> 5; i++) {
      total +=
        mix(key, 16 * i, 32 * i, seed) +
        mix(key, size - 16 * (i + 1), 32 * i + 16, seed);
    }
    return avalanche(word(total));
  }
  for (let i = 0; i < 8; i++) total += mix(key, 16 * i, 16 * i, seed);
  total = avalanche(word(total));
  for (let i = 8; i < size >> 4; i++)
    total += mix(key, 16 * i, 16 * (i - 8) + 3, seed);
  return avalanche(word(total + mix(key, size - 16, 119, seed)));
}

const scratch = new DataView(new ArrayBuffer(8));

function swap(n: bigint, bytes: 4 | 8): bigint {
  scratch.setBigUint64(0, n);
  return scratch.getBigUint64(0, true) >> (bytes === 4 ? 32n : 0n);
}

/** XXH3-64 of 1 to KEY_MAX bytes. */
export function hash64(bytes: Uint8Array, seed: bigint): bigint {
  const key = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const size = key.byteLength;
  if (size > 16) return hashLong(key, seed);
  if (size > 8) {
    const low = read(key, 0) ^ word(0x6782737bea4239b9n + seed);
    const high = read(key, size - 8) ^ word(0xaf56bc3b0996523an - seed);
    return avalanche(
      word(BigInt(size) + swap(low, 8) + high + fold(low, high)),
    );
  }
  if (size > 3) {
    seed ^= swap(seed & 0xffffffffn, 4) << 32n;
    let h =
      BigInt(key.getUint32(size - 4, true)) +
      (BigInt(key.getUint32(0, true)) << 32n);
    h ^= word((read(SECRET, 8) ^ read(SECRET, 16)) - seed);
    h ^= word((h << 49n) | (h >> 15n)) ^ word((h << 24n) | (h >> 40n));
    h = word(h * 0x9fb21c651e98df25n);
    h = word((h ^ ((h >> 35n) + BigInt(size))) * 0x9fb21c651e98df25n);
    return h ^ (h >> 28n);
  }
  const first = BigInt(key.getUint8(0));
  const middle = BigInt(key.getUint8(size >> 1));
  const last = BigInt(key.getUint8(size - 1));
  let h = (first << 16n) | (middle << 24n) | last | (BigInt(size) << 8n);
  h ^= word(
    BigInt((SECRET.getUint32(0, true) ^ SECRET.getUint32(4, true)) >>> 0) +
      seed,
  );
  h = word((h ^ (h >> 33n)) * 0xc2b2ae3d27d4eb4fn);
  h = word((h ^ (h >> 29n)) * 0x165667b19e3779f9n);
  return h ^ (h >> 32n);
}

/** Returns the bucket of a hash, out of `count` (Lamping and Veach, 2014). */
export function jump(hash: bigint, count: number): number {
  let bucket = -1;
  for (let next = 0; next < count;) {
    bucket = next;
    hash = word(hash * 2862933555777941757n + 1n);
    next = Math.floor((bucket + 1) * (2 ** 31 / (Number(hash >> 33n) + 1)));
  }
  return bucket;
}

/** Returns the partition of a key, or -1 if only servers can tell. Each of
 * `count` partitions was split into `each`. */
export function partition(
  key: Uint8Array,
  seed: bigint,
  count: number,
  each = 1,
): number {
  if (key.length > KEY_MAX) return -1;
  const root = jump(hash64(key, seed), count);
  if (each === 1) return root;
  const high = hash64(key, word(seed + 1n)) >> 32n;
  return root * each + Number((high * BigInt(each)) >> 32n);
}
