/* SPDX-License-Identifier: MIT
 *
 * An index of where the batches of each stream are in the segments; see wal_private.h.
 *
 * It is kept in memory, built at recovery, and extended when batches become durable. It is sparse:
 * an entry, called a run, covers batches of a stream that are close to each other, up to RUN_BYTES
 * in all.
 *
 * When a segment has RUNS_MAX runs, neighbouring runs of a stream are joined until a quarter of the
 * entries is free. If that is not possible, the limit is raised.
 *
 * The runs of a stream in a segment are in the order of the file. A truncation shortens the last
 * remaining run and marks it as cut, so that the next append starts a new one. */
#include "wal_private.h"

#define RUN_BYTES (64u << 10)
#define RUNS_MAX  16384u
#define RUNS_MIN  16u
#define SPAN_MAX  (1u << 30)

/* Finds the first and the last run of the stream. Returns 0 if there are none. */
static int ends_of(const struct run_index *x, uint64_t stream, uint32_t *ret_first,
                   uint32_t *ret_last)
{
    uint64_t v = stream_map_get(&x->streams, stream);

    *ret_first = (uint32_t)(v >> 32) - 1;
    *ret_last = (uint32_t)v - 1;
    return v != 0;
}

static int ends_set(struct wal *w, struct run_index *x, uint64_t stream, uint32_t first,
                    uint32_t last)
{
    return stream_map_set(w, &x->streams, stream, ((uint64_t)first + 1) << 32 | (last + 1));
}

/* Extends a by b, if they can be joined. */
static int join(const struct run_index *x, struct run *a, const struct run *b)
{
    if (a->cut || a->next != b->base || b->end - a->pos > x->span) {
        return 0;
    }
    a->next = b->next;
    a->end = b->end;
    a->cut = b->cut;
    return 1;
}

/* Adds a run at the end. The array must have room. After KVS_ENOMEM, the run was not added. */
static int push(struct wal *w, struct run_index *x, const struct run *r)
{
    uint32_t first, last;
    int known = ends_of(x, r->stream, &first, &last), rc;

    if (known && join(x, &x->runs[last], r)) {
        return 0;
    }
    KVS_ASSERT(w->host, x->count < x->cap);
    rc = ends_set(w, x, r->stream, known ? first : x->count, x->count);
    if (rc != 0) {
        return rc;
    }
    if (known) {
        x->runs[last].follow = x->count;
    }
    x->runs[x->count] = *r;
    x->runs[x->count].follow = RUN_NONE;
    x->count++;
    return 0;
}

/* Doubles the maximum length of a run, joins neighbouring runs up to that length, and removes void
 * ones. */
static void thin(struct wal *w, struct run_index *x)
{
    uint32_t n = x->count;

    x->span *= 2;
    x->count = 0;
    memset(x->streams.slots, 0, x->streams.cap * sizeof *x->streams.slots);
    x->streams.count = 0;
    for (uint32_t i = 0; i < n; i++) {
        struct run r = x->runs[i];

        if (r.stream != UINT64_MAX) {
            int rc = push(w, x, &r);

            KVS_ASSERT(w->host, rc == 0); /* the map already had all of these streams */
        }
    }
}

static void make_room(struct wal *w, struct run_index *x)
{
    do {
        thin(w, x);
    } while (x->count > x->count_max / 4 * 3 && x->span < SPAN_MAX);
    if (x->count > x->count_max / 4 * 3) {
        x->count_max *= 2;
    }
}

static int grow(struct wal *w, struct run_index *x)
{
    uint32_t cap = x->cap == 0 ? RUNS_MIN : x->cap * 2;
    struct run *grown = w->host->realloc(w->host->ctx, &wal_memory, x->runs, x->cap * sizeof *grown,
                                         cap * sizeof *grown);

    if (grown == NULL) {
        return KVS_ENOMEM;
    }
    x->runs = grown;
    x->cap = cap;
    return 0;
}

void runs_note(struct wal *w, struct run_index *x, const struct run *batch)
{
    struct run r = *batch;

    if (x->count_max == 0) {
        x->count_max = RUNS_MAX;
        x->span = RUN_BYTES;
    }
    if (x->count == x->count_max) {
        make_room(w, x);
    }
    r.cut = 0;
    if (x->count < x->cap || grow(w, x) == 0) {
        (void)push(w, x, &r); /* after an error, reads do not find the batch */
    }
    /* This is only for estimates. */
    (void)stream_map_set(w, &x->bytes, r.stream,
                         stream_map_get(&x->bytes, r.stream) + (r.end - r.pos));
}

void runs_cut(struct run_index *x, uint64_t stream)
{
    uint32_t first, last;

    if (ends_of(x, stream, &first, &last)) {
        x->runs[last].cut = 1;
    }
}

static void truncate_in(struct wal *w, struct run_index *x, uint64_t stream, uint64_t offset)
{
    uint32_t first, last, at, kept = RUN_NONE;

    if (!ends_of(x, stream, &first, &last)) {
        return;
    }
    for (at = first; at != RUN_NONE && x->runs[at].base < offset; at = x->runs[at].follow) {
        kept = at;
    }
    while (at != RUN_NONE) {
        x->runs[at].stream = UINT64_MAX;
        at = x->runs[at].follow;
    }
    /* Changing the map cannot fail: the stream already has a value in it. */
    if (kept == RUN_NONE) {
        (void)stream_map_set(w, &x->streams, stream, 0);
        return;
    }
    (void)ends_set(w, x, stream, first, kept);
    x->runs[kept].follow = RUN_NONE;
    x->runs[kept].cut = 1;
    if (x->runs[kept].next > offset) {
        x->runs[kept].next = offset;
    }
}

void runs_truncate_locked(struct wal *w, uint64_t stream, uint64_t offset)
{
    for (struct segment *s = w->segments; s != NULL; s = s->next) {
        truncate_in(w, &s->index, stream, offset);
    }
}

int run_find(struct wal *w, struct run_index *x, uint64_t stream, uint64_t offset,
             struct run *ret_run)
{
    uint32_t first, last, i;

    if (!ends_of(x, stream, &first, &last) || x->runs[last].next <= offset) {
        return 0;
    }
    /* Begin where the last search ended, because readers usually continue there. The array may have
     * changed in the meantime. */
    i = (uint32_t)stream_map_get(&x->found, stream);
    if (i >= x->count || x->runs[i].stream != stream || x->runs[i].base > offset) {
        i = first;
    }
    while (i != RUN_NONE && (offset < x->runs[i].base || offset >= x->runs[i].next)) {
        i = x->runs[i].follow;
    }
    if (i != RUN_NONE) {
        (void)stream_map_set(w, &x->found, stream, i);
        *ret_run = x->runs[i];
    }
    return i != RUN_NONE;
}

int runs_find_locked(struct wal *w, struct segment *s, uint64_t stream, uint64_t offset,
                     struct segment **ret_s, struct run *ret_run)
{
    for (; s != NULL; s = s->next) {
        if (run_find(w, &s->index, stream, offset, ret_run)) {
            *ret_s = s;
            return 1;
        }
    }
    return 0;
}

uint64_t runs_begin_locked(const struct wal *w, uint64_t stream)
{
    uint64_t begin = UINT64_MAX, end = UINT64_MAX;

    for (const struct segment *s = w->segments; s != NULL; s = s->next) {
        uint32_t at, last;

        if (!ends_of(&s->index, stream, &at, &last)) {
            continue;
        }
        for (; at != RUN_NONE; at = s->index.runs[at].follow) {
            begin = s->index.runs[at].base == end ? begin : s->index.runs[at].base;
            end = s->index.runs[at].next;
        }
    }
    return begin;
}

uint64_t runs_end_locked(const struct wal *w, uint64_t stream)
{
    uint64_t end = 0;

    for (const struct segment *s = w->segments; s != NULL; s = s->next) {
        uint32_t first, last;

        if (ends_of(&s->index, stream, &first, &last)) {
            end = s->index.runs[last].next;
        }
    }
    return end;
}

void runs_free(struct wal *w, struct run_index *index)
{
    kvs_free(w->host, &wal_memory, index->runs, index->cap * sizeof *index->runs);
    stream_map_free(w, &index->streams);
    stream_map_free(w, &index->found);
    stream_map_free(w, &index->bytes);
}

/* Old segments that have no index yet are assumed to be like the others. */
void wal_measure(void *self, uint64_t stream, struct kvs_stream_size *ret_size)
{
    struct wal *w = self;
    uint64_t bytes = 0, count = 0, indexed = 0;

    (void)pthread_mutex_lock(&w->read_lock);
    for (const struct segment *s = w->segments; s != NULL; s = s->next) {
        bytes += stream_map_get(&s->index.bytes, stream);
        indexed += !s->is_unread;
        count++;
    }
    (void)pthread_mutex_unlock(&w->read_lock);
    ret_size->journal_bytes = indexed == 0 ? 0 : bytes * count / indexed;
    ret_size->spare_bytes = w->old_bytes + w->recyclable * w->conf->segment_size;
    (void)pthread_mutex_lock(&w->streams_lock);
    ret_size->snapshot_bytes = stream_map_get(&w->sizes, stream);
    (void)pthread_mutex_unlock(&w->streams_lock);
}
