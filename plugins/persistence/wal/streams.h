/* SPDX-License-Identifier: MIT
 *
 * What persistence-wal knows of each stream, and where its batches are; see wal_private.h. */
#ifndef WAL_STREAMS_H
#define WAL_STREAMS_H

#include "kvs/batch.h"

/* ---- streams --------------------------------------------------------------------------------- */

/* An open-addressed map from streams to numbers, such as offsets. The value 0 means that there is
 * no entry. */
struct stream_map {
    uint64_t (*slots)[2]; /* stream + 1, value */
    uint64_t cap, count;
};

struct wal;

/* A stream that was dropped. `seq` is the last segment that can contain batches of it. */
struct dropped {
    uint64_t stream, seq;
    uint32_t snapshot_gone; /* the removal of its snapshot is durable */
};

/* The snapshot offset of a dropped stream. Recovery skips all its batches. */
#define STREAM_DROPPED UINT64_MAX

/* Sets or raises the value of a stream. Returns 0 or KVS_ENOMEM. Needs no memory if the stream
 * already has a value. */
int stream_map_set(struct wal *w, struct stream_map *m, uint64_t stream, uint64_t value);
int stream_map_raise(struct wal *w, struct stream_map *m, uint64_t stream, uint64_t value);
uint64_t stream_map_get(const struct stream_map *m, uint64_t stream);
/* Lowers the value of a stream, if it is higher. */
void stream_map_lower(struct stream_map *m, uint64_t stream, uint64_t value);
/* Finds the next entry; *at is 0 at first. Returns 0 after the last one. */
int stream_map_next(const struct stream_map *m, uint64_t *at, uint64_t *ret_stream,
                    uint64_t *ret_value);
void stream_map_free(struct wal *w, struct stream_map *m);

/* ---- the index of batches -------------------------------------------------------------------- */

/* The bytes [pos, end) of a segment file. They start with a batch of the stream, and contain its
 * records [base, next) in order and without gaps. Frame headers and batches of other streams may
 * lie in between. */
struct run {
    uint64_t stream; /* UINT64_MAX: the run is void */
    uint64_t base, next;
    uint32_t pos, end;
    uint32_t follow; /* index of the stream's next run in this segment, or RUN_NONE */
    uint32_t cut;    /* void batches of the stream may follow, so the run must not be extended */
};

#define RUN_NONE UINT32_MAX

/* The run that has only this batch, which is at `pos` of the file. */
static inline struct run run_of(const struct kvs_batch_header *h, uint64_t pos)
{
    return (struct run){.stream = h->stream,
                        .base = h->base_offset,
                        .next = h->base_offset + h->count,
                        .pos = (uint32_t)pos,
                        .end = (uint32_t)(pos + h->total_size)};
}

/* The position of a frame in a segment file. */
struct place {
    uint64_t number, pos;
};

/* The index of the durable batches in a segment. guarded by: read_lock */
struct run_index {
    struct run *runs; /* [count], in the order of the file */
    uint32_t count, cap;
    /* Limits for the number of runs, and for the bytes of one run. Both grow when necessary; see
     * runs.c. */
    uint32_t count_max, span;
    /* First and last run of each stream: (first + 1) << 32 | (last + 1). */
    struct stream_map streams;
    struct stream_map found; /* for each stream, the run that the last search found */
    struct stream_map bytes; /* of the batches of each stream, also of void ones */
};

/* An index of the individual batches of a segment (detail.c). Guarded by read_lock. While the
 * reading thread has pinned a segment, it needs no lock, because the index is not freed then. */
struct detail {
    uint64_t seq, void_count;
    uint64_t wasted;   /* bytes of other streams that reads had to skip */
    uint64_t used_ns;  /* time of the last read */
    struct place next; /* the first frame that is not indexed yet */
    struct run_index index;
};

#endif
