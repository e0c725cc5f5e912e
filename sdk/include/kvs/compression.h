/* SPDX-License-Identifier: MIT
 *
 * Kind `compression`: a block codec.
 *
 * A codec has no state, so all functions may be called on any thread at the same time. Uncompressed
 * blocks have at most KVS_COMPRESSION_BLOCK_MAX bytes. The `id` is stored in journal batches and
 * snapshot blocks, so its meaning must never change; third parties use 128..255.
 *
 * A codec gets the records of the journal and the blocks of the snapshots of the tables that name
 * it. Normally kvs skips data that is small or does not shrink, and stores that as it is. A codec
 * that encrypts must prevent this with KVS_CODEC_SEES_ALL.
 *
 * Never passed to a codec, and therefore in the clear:
 *   - the headers of batches and snapshots, with their sizes, counts, offsets and times;
 *   - the metadata: definitions of tables and indexes, servers, settings, hashes of tokens;
 *   - what a table had stored before it got this codec, until snapshots and the journal move on;
 *   - backups, archives and exports;
 *   - items in memory, and on the network, except batches that are sent to followers. */
#ifndef KVS_COMPRESSION_H
#define KVS_COMPRESSION_H

#include "kvs/plugin.h"

#define KVS_COMPRESSION_BLOCK_MAX (64u << 20)

#define KVS_CODEC_NONE            0u
#define KVS_CODEC_LZ4             1u
#define KVS_CODEC_ZLIB            2u
#define KVS_CODEC_THIRD_PARTY_MIN 128u

/* Every batch and block passes through the codec, and its output is stored even if it
 * is larger. If compress() fails, so does the write. bound(len) must not exceed
 * KVS_CODEC_BOUND_MAX(len). */
#define KVS_CODEC_SEES_ALL 1u

#define KVS_CODEC_BOUND_MAX(len) ((len) + (len) / 2 + 4096)

struct kvs_compression_ops {
    uint32_t size;
    uint32_t id; /* 1..255, see above */
    /* Returns the maximum size that compress() may need for `len` bytes (len <= BLOCK_MAX). */
    size_t (*bound)(void *self, size_t len);
    /* Compresses a block. Returns 0 and *ret_len, KVS_ETOOBIG if dst is too small or src is longer
     * than BLOCK_MAX, or KVS_ENOMEM. Never reads beyond src, and never writes beyond dst. src may
     * be empty. */
    int (*compress)(void *self, struct kvs_slice src, void *dst, size_t dst_size, size_t *ret_len);
    /* Restores exactly dst_len bytes. Returns KVS_ECORRUPT if src is not a complete block that
     * decompresses to this length, or KVS_ENOMEM. The contents of dst are then undefined, but
     * nothing outside of it was written. */
    int (*decompress)(void *self, struct kvs_slice src, void *dst, size_t dst_len);
    uint64_t flags; /* KVS_CODEC_SEES_ALL, or 0 */
};

static inline int kvs_codec_sees_all(const struct kvs_compression_ops *codec)
{
    return codec != NULL && (codec->flags & KVS_CODEC_SEES_ALL) != 0;
}

#endif
