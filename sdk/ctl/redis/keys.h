/* SPDX-License-Identifier: MIT
 *
 * What the sources and sinks of kvsctl share, besides rdb/sink.h. */
#ifndef CTL_REDIS_KEYS_H
#define CTL_REDIS_KEYS_H

#include <stdlib.h>
#include <xxhash.h>

#include "frame/ctl.h"
#include "rdb/words.h"

#define PIECE_BYTES (8u << 20)

static inline uint64_t digest_of(uint64_t seed, const struct kvs_slice *words, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        seed = XXH3_64bits_withSeed(words[i].ptr, words[i].len, seed + words[i].len);
    }
    return seed;
}

static inline uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static inline void buf_begin(struct kvs_buf *b)
{
    kvs_buf_init(b, &ctl_heap, &ctl_memory);
}

/* Room for `n` more bytes. */
static inline char *buf_room(struct kvs_buf *b, size_t n)
{
    char *room = kvs_buf_reserve(b, n);

    need_memory(room != NULL);
    return room;
}

#endif
