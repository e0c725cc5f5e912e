/* SPDX-License-Identifier: MIT
 *
 * Every threshold that follows from memory_limit. The manual has the same table (memory.md).
 *
 * Partitions and what procedures keep count against the limit itself. Work in progress and requests
 * may take a sixth more. Another sixth is left to the allocator, to recent batches and to the
 * buffers of backups, so that the process needs a third more than the limit. */
#ifndef STORAGE_MARKS_H
#define STORAGE_MARKS_H

#include <stdint.h>

#define MARK_NEVER ((uint64_t)INT64_MAX) /* a level that is not reached */

/* All in bytes. Without a limit, the levels are MARK_NEVER. */
struct marks {
    /* Levels of the memory in use, rising. */
    uint64_t shrink;  /* caches give way, so that there is room for bursts */
    uint64_t refuse;  /* the limit itself: writes that add data are refused */
    uint64_t build;   /* builds of indexes pause; what just fits on one replica must fit on all */
    uint64_t ceiling; /* with work in progress */
    uint64_t fatal;   /* with work in progress: the container is about to kill the process */
    /* Amounts. */
    uint64_t process;     /* what the process needs; 0: unknown */
    uint64_t cache_floor; /* caches keep this much */
    uint64_t remembered;  /* remembered responses get this much at most */
    uint64_t selections;  /* once they have this much, they keep no long selections */
    uint64_t replies;     /* beyond this much for those to numbered calls, such calls wait */
    uint64_t overdraft;   /* beyond `refuse`, while memory is being freed */
    uint64_t reserve;     /* work in progress gets this much, however full the server is */
    uint64_t restart;     /* beyond `refuse`, during a recovery */
    uint64_t response;    /* what one response of a leader may bring, decompressed */
    uint64_t recent;      /* for committed batches that are kept for followers and clients */
    uint64_t step;        /* after so much growth, caches are asked to give way again */
};

/* container: the memory that the process may have. Either may be 0, for none. */
struct marks marks_of(uint64_t limit, uint64_t container);
/* The limit of a server without the setting. */
uint64_t marks_default_limit(uint64_t container);

/* Until its commit, a write is there at least twice: as items and as records. */
static inline uint64_t write_least_bytes(uint64_t size)
{
    return 2 * size;
}

/* At most, the allocator also rounds up its items, and its records outgrow their buffers. */
static inline uint64_t write_most_bytes(uint64_t size)
{
    return 3 * size + size / 4;
}

#endif
