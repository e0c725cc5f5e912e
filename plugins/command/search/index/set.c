/* SPDX-License-Identifier: MIT
 *
 * See set.h. A full chunk is halved, or followed by a new one if the member is the last of all. So
 * a set that is built in order has full chunks. Chunks shrink, but are not joined. */
#include "set.h"

#define CHUNK_CAPACITY_MIN 3u
#define CHUNK_CAPACITY_MAX 255u

static size_t chunk_size(uint32_t capacity)
{
    return sizeof(struct chunk) + capacity * sizeof(struct kvs_slice *);
}

/* ---- reading --------------------------------------------------------------------------------- */

static void walk_settle(struct set_walk *w)
{
    const struct set *set = w->set;

    if (w->chunk < set->chunk_count && w->index == set->chunks[w->chunk]->count) {
        w->chunk++;
        w->index = 0;
    }
    w->member = w->chunk < set->chunk_count ? set->chunks[w->chunk]->members[w->index] : NULL;
}

static struct kvs_slice *chunk_last(const struct chunk *chunk)
{
    return chunk->members[chunk->count - 1];
}

struct set_walk set_from(const struct set *set, struct kvs_slice name)
{
    struct set_walk w = {.set = set};
    uint32_t end = set->chunk_count;

    if (set->chunk_count == 0) {
        w.member = set->only != NULL && kvs_slice_cmp(*set->only, name) >= 0 ? set->only : NULL;
        return w;
    }
    while (w.chunk < end) {
        uint32_t middle = w.chunk + (end - w.chunk) / 2;

        if (kvs_slice_cmp(*chunk_last(set->chunks[middle]), name) < 0) {
            w.chunk = middle + 1;
        } else {
            end = middle;
        }
    }
    end = w.chunk < set->chunk_count ? set->chunks[w.chunk]->count : 0;
    while (w.index < end) {
        uint32_t middle = w.index + (end - w.index) / 2;

        if (kvs_slice_cmp(*set->chunks[w.chunk]->members[middle], name) < 0) {
            w.index = middle + 1;
        } else {
            end = middle;
        }
    }
    walk_settle(&w);
    return w;
}

static int is_at(const struct set_walk *w, struct kvs_slice name)
{
    return w->member != NULL && kvs_slice_eq(*(const struct kvs_slice *)w->member, name);
}

struct set_walk set_after(const struct set *set, struct kvs_slice name)
{
    struct set_walk w = set_from(set, name);

    if (is_at(&w, name)) {
        set_next(&w);
    }
    return w;
}

void set_next(struct set_walk *w)
{
    w->index++;
    walk_settle(w);
}

void *set_find(const struct set *set, struct kvs_slice name)
{
    struct set_walk w = set_from(set, name);

    return is_at(&w, name) ? w.member : NULL;
}

void *set_last(const struct set *set)
{
    return set->chunk_count == 0 ? set->only : chunk_last(set->chunks[set->chunk_count - 1]);
}

/* ---- changing -------------------------------------------------------------------------------- */

static int chunk_resize(const struct kvs_host *host, struct chunk **chunk, uint32_t capacity)
{
    struct chunk *moved = host->realloc(host->ctx, &search_memory, *chunk,
                                        chunk_size((*chunk)->capacity), chunk_size(capacity));

    if (moved == NULL) {
        return 0;
    }
    moved->capacity = capacity;
    *chunk = moved;
    return 1;
}

static int chunks_reserve(const struct kvs_host *host, struct set *set)
{
    uint32_t capacity = set->chunk_capacity == 0 ? 1 : 2 * set->chunk_capacity;
    struct chunk **chunks;

    if (set->chunk_count < set->chunk_capacity) {
        return 1;
    }
    chunks = kvs_alloc(host, &search_memory, capacity * sizeof *chunks);
    if (chunks == NULL) {
        return 0;
    }
    if (set->chunk_count > 0) {
        memcpy(chunks, set->chunks, set->chunk_count * sizeof *chunks);
        kvs_free(host, &search_memory, set->chunks, set->chunk_capacity * sizeof *chunks);
    }
    set->chunks = chunks;
    set->chunk_capacity = capacity;
    return 1;
}

/* Inserts a chunk with these members. If out of memory, it changes nothing. */
static int chunk_insert(const struct kvs_host *host, struct set *set, uint32_t at,
                        struct kvs_slice *const *members, uint32_t count)
{
    uint32_t capacity = count < CHUNK_CAPACITY_MIN ? CHUNK_CAPACITY_MIN : CHUNK_CAPACITY_MAX;
    struct chunk *chunk = kvs_alloc(host, &search_memory, chunk_size(capacity));

    if (chunk == NULL) {
        return 0;
    }
    chunk->count = count;
    chunk->capacity = capacity;
    memcpy(chunk->members, members, count * sizeof *members);
    if (!chunks_reserve(host, set)) {
        kvs_free(host, &search_memory, chunk, chunk_size(capacity));
        return 0;
    }
    memmove(set->chunks + at + 1, set->chunks + at, (set->chunk_count - at) * sizeof *set->chunks);
    set->chunks[at] = chunk;
    set->chunk_count++;
    return 1;
}

/* Makes room in the chunk of the walk, which may move to the next one. */
static int room_make(const struct kvs_host *host, struct set *set, struct set_walk *w)
{
    const uint32_t half = CHUNK_CAPACITY_MAX / 2;
    struct chunk *chunk = set->chunks[w->chunk];

    if (chunk->count < chunk->capacity) {
        return 1;
    }
    if (chunk->capacity < CHUNK_CAPACITY_MAX) {
        return chunk_resize(host, &set->chunks[w->chunk], 2 * chunk->capacity + 1);
    }
    if (!chunk_insert(host, set, w->chunk + 1, chunk->members + half, chunk->count - half)) {
        return 0;
    }
    chunk->count = half;
    if (w->index > half) {
        w->chunk++;
        w->index -= half;
    }
    return 1;
}

static int member_insert(const struct kvs_host *host, struct set *set, struct set_walk w,
                         struct kvs_slice *member)
{
    struct chunk *chunk;

    if (w.chunk == set->chunk_count) {
        w.index = set->chunks[--w.chunk]->count;
        if (w.index == CHUNK_CAPACITY_MAX) {
            return chunk_insert(host, set, set->chunk_count, &member, 1);
        }
    }
    if (!room_make(host, set, &w)) {
        return 0;
    }
    chunk = set->chunks[w.chunk];
    KVS_ASSERT(host, w.index <= chunk->count);
    memmove(chunk->members + w.index + 1, chunk->members + w.index,
            (chunk->count - w.index) * sizeof member);
    chunk->members[w.index] = member;
    chunk->count++;
    return 1;
}

int set_add(const struct kvs_host *host, struct set *set, struct kvs_slice *member)
{
    struct kvs_slice *last = set_last(set);
    struct set_walk w = {.set = set, .chunk = set->chunk_count};
    int order = last == NULL ? 1 : kvs_slice_cmp(*member, *last);

    if (order == 0) {
        return 1;
    }
    if (last == NULL) {
        set->only = member;
    } else if (set->chunk_count == 0) {
        struct kvs_slice *both[] = {order < 0 ? member : last, order < 0 ? last : member};

        if (!chunk_insert(host, set, 0, both, KVS_ARRAY_COUNT(both))) {
            return 0;
        }
    } else {
        w = order > 0 ? w : set_from(set, *member);
        if (is_at(&w, *member)) {
            return 1;
        }
        if (!member_insert(host, set, w, member)) {
            return 0;
        }
    }
    set->count++;
    return 1;
}

static void *member_remove(const struct kvs_host *host, struct set *set, struct set_walk w)
{
    struct chunk *chunk;

    if (--set->count == 0) {
        set_fini(host, set);
        return w.member;
    }
    chunk = set->chunks[w.chunk];
    chunk->count--;
    memmove(chunk->members + w.index, chunk->members + w.index + 1,
            (chunk->count - w.index) * sizeof *chunk->members);
    if (chunk->count == 0) {
        kvs_free(host, &search_memory, chunk, chunk_size(chunk->capacity));
        set->chunk_count--;
        memmove(set->chunks + w.chunk, set->chunks + w.chunk + 1,
                (set->chunk_count - w.chunk) * sizeof *set->chunks);
    } else if (chunk->count < chunk->capacity / 4) {
        (void)chunk_resize(host, &set->chunks[w.chunk], chunk->capacity / 2); /* or it stays */
    }
    return w.member;
}

void *set_remove(const struct kvs_host *host, struct set *set, struct kvs_slice name)
{
    struct set_walk w = set_from(set, name);

    return is_at(&w, name) ? member_remove(host, set, w) : NULL;
}

void *set_pop(const struct kvs_host *host, struct set *set)
{
    struct set_walk w = {.set = set, .member = set_last(set)};

    if (w.member == NULL) {
        return NULL;
    }
    if (set->chunk_count > 0) {
        w.chunk = set->chunk_count - 1;
        w.index = set->chunks[w.chunk]->count - 1;
    }
    return member_remove(host, set, w);
}

void set_fini(const struct kvs_host *host, struct set *set)
{
    for (uint32_t i = 0; i < set->chunk_count; i++) {
        kvs_free(host, &search_memory, set->chunks[i], chunk_size(set->chunks[i]->capacity));
    }
    if (set->chunk_capacity > 0) {
        kvs_free(host, &search_memory, set->chunks, set->chunk_capacity * sizeof *set->chunks);
    }
    *set = (struct set){0};
}
