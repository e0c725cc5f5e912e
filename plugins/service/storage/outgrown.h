/* SPDX-License-Identifier: MIT
 *
 * Finds the tables that need more partitions, for the advice in the cluster's status. Each loop
 * looks at its own partitions with every upkeep. No clock, no I/O. */
#ifndef STORAGE_OUTGROWN_H
#define STORAGE_OUTGROWN_H

#include <stdint.h>

#define OUTGROWN_LOOKS 300u /* half a minute of upkeeps: shorter bursts do not count */

#define SKEW_SLICE 2048u /* items of a large partition that one upkeep examines */

/* What one upkeep has seen. */
struct outgrown_look {
    uint64_t work, top_work, top_stream; /* reads and records since the last one; the busiest */
    uint64_t top_bytes;
    uint64_t largest_stream;
};

/* What a loop keeps between upkeeps. */
struct strain {
    uint64_t stream;
    uint32_t looks; /* rises while that partition saturates the loop, and falls otherwise */
};

/* `bytes` is 0 for a cache, which is meant to fill the memory. */
static inline void outgrown_add(struct outgrown_look *look, uint64_t stream, uint64_t bytes,
                                uint64_t work)
{
    look->work += work;
    if (work > look->top_work) {
        look->top_work = work;
        look->top_stream = stream;
    }
    if (bytes > look->top_bytes) {
        look->top_bytes = bytes;
        look->largest_stream = stream;
    }
}

/* The id of a table of which one partition has a third of the memory, or 0. The server can then
 * still hold the second copy that a split makes. */
static inline uint32_t outgrown_large(const struct outgrown_look *look, uint64_t limit_bytes)
{
    return limit_bytes != 0 && look->top_bytes >= limit_bytes / 3
               ? (uint32_t)(look->largest_stream >> 32)
               : 0;
}

/* The id of a table of which one partition has long caused three quarters of the work of a
 * saturated loop, or 0. */
static inline uint32_t outgrown_busy(const struct outgrown_look *look, int is_saturated,
                                     struct strain *strain)
{
    int is_caused = is_saturated && look->top_work > look->work - look->work / 4;

    if (is_caused && (strain->looks == 0 || strain->stream == look->top_stream)) {
        strain->stream = look->top_stream;
        strain->looks += strain->looks < 2 * OUTGROWN_LOOKS;
    } else {
        strain->looks -= strain->looks > 0;
    }
    return strain->looks >= OUTGROWN_LOOKS ? (uint32_t)(strain->stream >> 32) : 0;
}

#endif
