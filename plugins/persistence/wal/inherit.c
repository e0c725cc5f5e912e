/* SPDX-License-Identifier: MIT
 *
 * Streams that continue the offsets of others; see wal_private.h.
 *
 * A drop does not remove batches from the journal or its index: they go with their segments. Until
 * then, the streams that inherit from the dropped one can read them, and nothing is copied. */
#include "wal_private.h"

int wal_inherit(void *self, uint64_t stream, uint64_t former)
{
    struct wal *w = self;
    int rc;

    KVS_ASSERT(w->host, former < stream); /* so every chain has an end */
    (void)pthread_mutex_lock(&w->streams_lock);
    rc = stream_map_set(w, &w->formers, stream, former + 1);
    (void)pthread_mutex_unlock(&w->streams_lock);
    return rc;
}

static uint64_t former_locked(const struct wal *w, uint64_t stream)
{
    uint64_t value = stream_map_get(&w->formers, stream);

    return value == 0 ? STREAM_NONE : value - 1;
}

uint64_t inherit_former(struct wal *w, uint64_t stream)
{
    (void)pthread_mutex_lock(&w->streams_lock);
    stream = former_locked(w, stream);
    (void)pthread_mutex_unlock(&w->streams_lock);
    return stream;
}

uint64_t inherit_begin(struct wal *w, uint64_t stream)
{
    uint64_t begin = UINT64_MAX;

    for (uint64_t at = stream; at != STREAM_NONE; at = inherit_former(w, at)) {
        uint64_t first;

        (void)pthread_mutex_lock(&w->read_lock);
        first = runs_begin_locked(w, at);
        if (first < begin && (at == stream || runs_end_locked(w, at) >= begin)) {
            begin = first;
        }
        (void)pthread_mutex_unlock(&w->read_lock);
    }
    return begin;
}

int inherit_holds_locked(const struct wal *w, const struct segment *s)
{
    uint64_t stream, hold;

    for (uint64_t i = 0; w->formers.count > 0 && stream_map_next(&w->holds, &i, &stream, &hold);) {
        while ((stream = former_locked(w, stream)) != STREAM_NONE) {
            if (stream_map_get(&s->streams, stream) >= hold) {
                return 1;
            }
        }
    }
    return 0;
}
