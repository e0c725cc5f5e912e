// SPDX-License-Identifier: MIT
package kvs.client;

import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.HexFormat;

/**
 * Finds the partition of a key: XXH3-64 with the table's seed, then jump consistent hash. The same
 * as kvs/hashing.h, but only for keys of up to 240 bytes. Longer keys are rare, and any storage
 * server forwards their requests.
 */
final class Hashing {
    static final int KEY_MAX = 240;

    /** The first bytes of XXH3's constant "secret". */
    private static final ByteBuffer SECRET = view(HexFormat.of().parseHex(
            "b8fe6c3923a44bbe7c01812cf721ad1cded46de9839097db7240a4a4b7b3671f"
            + "cb79e64eccc0e578825ad07dccff7221b8084674f743248ee03590e6813a264c"
            + "3c2852bb91c300cb88d0658b1b532ea371644897a20df94e3819ef46a9deacd8"
            + "a8fa763fe39c343ff9dcbbc7c70b4f1d8a51e04bcdb45931c89f7ec9d9787364"
            + "eac5ac8334d3ebc3"));

    private Hashing() {}

    private static ByteBuffer view(byte[] bytes) {
        return ByteBuffer.wrap(bytes).order(ByteOrder.LITTLE_ENDIAN);
    }

    private static long fold(long a, long b) {
        long high = Math.multiplyHigh(a, b) + ((a >> 63) & b) + ((b >> 63) & a); // unsigned
        return a * b ^ high;
    }

    private static long avalanche(long h) {
        h = (h ^ h >>> 37) * 0x165667919E3779F9L;
        return h ^ h >>> 32;
    }

    private static long mix(ByteBuffer key, int at, int secret, long seed) {
        return fold(key.getLong(at) ^ SECRET.getLong(secret) + seed,
                key.getLong(at + 8) ^ SECRET.getLong(secret + 8) - seed);
    }

    private static long hashLong(ByteBuffer key, long seed) {
        int size = key.capacity();
        long total = size * 0x9E3779B185EBCA87L;
        if (size <= 128) {
            for (int i = 0; i <= (size - 1) / 32; i++) {
                total += mix(key, 16 * i, 32 * i, seed)
                        + mix(key, size - 16 * (i + 1), 32 * i + 16, seed);
            }
            return avalanche(total);
        }
        for (int i = 0; i < 8; i++) {
            total += mix(key, 16 * i, 16 * i, seed);
        }
        total = avalanche(total);
        for (int i = 8; i < size / 16; i++) {
            total += mix(key, 16 * i, 16 * (i - 8) + 3, seed);
        }
        return avalanche(total + mix(key, size - 16, 119, seed));
    }

    /** XXH3-64 of 1 to KEY_MAX bytes. */
    static long hash64(byte[] bytes, long seed) {
        ByteBuffer key = view(bytes);
        int size = bytes.length;
        if (size > 16) {
            return hashLong(key, seed);
        }
        if (size > 8) {
            long low = key.getLong(0) ^ 0x6782737BEA4239B9L + seed;
            long high = key.getLong(size - 8) ^ 0xAF56BC3B0996523AL - seed;
            return avalanche(size + Long.reverseBytes(low) + high + fold(low, high));
        }
        if (size > 3) {
            seed ^= (long) Integer.reverseBytes((int) seed) << 32;
            long h = (key.getInt(size - 4) & 0xFFFFFFFFL) + ((long) key.getInt(0) << 32);
            h ^= (SECRET.getLong(8) ^ SECRET.getLong(16)) - seed;
            h ^= Long.rotateLeft(h, 49) ^ Long.rotateLeft(h, 24);
            h *= 0x9FB21C651E98DF25L;
            h = (h ^ (h >>> 35) + size) * 0x9FB21C651E98DF25L;
            return h ^ h >>> 28;
        }
        long h = (bytes[0] & 255) << 16 | (bytes[size >> 1] & 255L) << 24 | bytes[size - 1] & 255
                | size << 8;
        h ^= ((SECRET.getInt(0) ^ SECRET.getInt(4)) & 0xFFFFFFFFL) + seed;
        h = (h ^ h >>> 33) * 0xC2B2AE3D27D4EB4FL;
        h = (h ^ h >>> 29) * 0x165667B19E3779F9L;
        return h ^ h >>> 32;
    }

    /** Returns the bucket of a hash, out of {@code count} (Lamping and Veach, 2014). */
    static int jump(long hash, int count) {
        long bucket = -1;
        for (long next = 0; next < count;) {
            bucket = next;
            hash = hash * 2862933555777941757L + 1;
            next = (long) ((bucket + 1) * ((double) (1L << 31) / ((hash >>> 33) + 1)));
        }
        return (int) bucket;
    }
}
