/* SPDX-License-Identifier: MIT
 *
 * See set.h. A full chunk is halved, or followed by a new one if the member is the last of all. So
 * a set that is built in order has full chunks. Chunks shrink, but are not joined. */
#include "set.h"

#define CHUNK_CAPACITY_MIN 3u
#define CHUNK_CAPACITY_MAX 255u

static size_t cells_size(const struct set *set, uint32_t member_count)
{
    return (sizeof(union cell) << set->has_keys) * member_count;
}

static size_t chunk_size(const struct set *set, uint32_t capacity)
{
    return sizeof(struct chunk) + cells_size(set, capacity);
}

static union cell *cell_at(const struct set *set, uint32_t chunk, uint32_t index)
{
    return &set->chunks[chunk]->cells[index << set->has_keys];
}

/* ---- reading --------------------------------------------------------------------------------- */

static inline int cell_compare(const struct set *set, const union cell *cell, uint64_t key,
                               struct kvs_slice name)
{
    if (set->has_keys && cell[1].key != key) {
        return cell[1].key < key ? -1 : 1;
    }
    return kvs_slice_cmp(*cell->member, name);
}

struct set_walk set_from(const struct set *set, uint64_t key, struct kvs_slice name)
{
    struct set_walk w = {.set = set};
    uint32_t end = set->chunk_count;

    if (set->chunk_count == 0) {
        w.member = set->only != NULL && kvs_slice_cmp(*set->only, name) >= 0 ? set->only : NULL;
        return w;
    }
    while (end - w.chunk > 1) {
        uint32_t middle = w.chunk + (end - w.chunk) / 2;

        if (cell_compare(set, cell_at(set, middle, 0), key, name) < 0) {
            w.chunk = middle;
        } else {
            end = middle;
        }
    }
    for (end = set->chunks[w.chunk]->count; w.index < end;) {
        uint32_t middle = w.index + (end - w.index) / 2;

        if (cell_compare(set, cell_at(set, w.chunk, middle), key, name) < 0) {
            w.index = middle + 1;
        } else {
            end = middle;
        }
    }
    set_settle(&w);
    return w;
}

static int is_at(const struct set_walk *w, uint64_t key, struct kvs_slice name)
{
    return w->member != NULL && (!w->set->has_keys || set_key(w) == key) &&
           kvs_slice_eq(*(const struct kvs_slice *)w->member, name);
}

struct set_walk set_after(const struct set *set, uint64_t key, struct kvs_slice name)
{
    struct set_walk w = set_from(set, key, name);

    if (is_at(&w, key, name)) {
        set_next(&w);
    }
    return w;
}

int set_back(struct set_walk *w)
{
    if (w->index == 0 && w->chunk == 0) {
        return 0;
    }
    if (w->index == 0) {
        w->index = w->set->chunks[--w->chunk]->count;
    }
    w->index--;
    set_settle(w);
    return 1;
}

size_t set_distance(struct set_walk from, struct set_walk to, size_t most)
{
    size_t count = to.index;

    for (; from.chunk < to.chunk && count <= most + from.index; from.chunk++) {
        count += from.set->chunks[from.chunk]->count;
    }
    return count - from.index;
}

void *set_find(const struct set *set, uint64_t key, struct kvs_slice name)
{
    struct set_walk w = set_from(set, key, name);

    return is_at(&w, key, name) ? w.member : NULL;
}

static union cell *cell_last(const struct set *set)
{
    return cell_at(set, set->chunk_count - 1, set->chunks[set->chunk_count - 1]->count - 1);
}

void *set_last(const struct set *set)
{
    return set->chunk_count == 0 ? set->only : cell_last(set)->member;
}

/* ---- changing -------------------------------------------------------------------------------- */

static int chunk_resize(const struct kvs_host *host, struct set *set, uint32_t at,
                        uint32_t capacity)
{
    struct chunk *moved =
        host->realloc(host->ctx, &search_memory, set->chunks[at],
                      chunk_size(set, set->chunks[at]->capacity), chunk_size(set, capacity));

    if (moved == NULL) {
        return 0;
    }
    moved->capacity = capacity;
    set->chunks[at] = moved;
    return 1;
}

static int chunks_reserve(const struct kvs_host *host, struct set *set)
{
    uint32_t former = set->chunk_capacity, capacity = former == 0 ? 1 : 2 * former;
    struct chunk **chunks;

    if (set->chunk_count < former) {
        return 1;
    }
    chunks = kvs_alloc(host, &search_memory, capacity * sizeof *chunks);
    if (chunks == NULL) {
        return 0;
    }
    if (set->chunk_count > 0) {
        memcpy(chunks, set->chunks, set->chunk_count * sizeof *chunks);
        kvs_free(host, &search_memory, set->chunks, former * sizeof *chunks);
    }
    set->chunks = chunks;
    set->chunk_capacity = capacity & INT32_MAX;
    return 1;
}

/* Inserts a chunk with so many members. If out of memory, it changes nothing. */
static int chunk_insert(const struct kvs_host *host, struct set *set, uint32_t at,
                        const union cell *cells, uint32_t count)
{
    uint32_t capacity = count < CHUNK_CAPACITY_MIN ? CHUNK_CAPACITY_MIN : CHUNK_CAPACITY_MAX;
    struct chunk *chunk = kvs_alloc(host, &search_memory, chunk_size(set, capacity));

    if (chunk == NULL) {
        return 0;
    }
    chunk->count = count;
    chunk->capacity = capacity;
    memcpy(chunk->cells, cells, cells_size(set, count));
    if (!chunks_reserve(host, set)) {
        kvs_free(host, &search_memory, chunk, chunk_size(set, capacity));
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
        return chunk_resize(host, set, w->chunk, 2 * chunk->capacity + 1);
    }
    if (!chunk_insert(host, set, w->chunk + 1, cell_at(set, w->chunk, half), chunk->count - half)) {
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
                         const union cell cells[2])
{
    struct chunk *chunk;
    union cell *at;

    if (w.chunk == set->chunk_count) {
        w.index = set->chunks[--w.chunk]->count;
        if (w.index == CHUNK_CAPACITY_MAX) {
            return chunk_insert(host, set, set->chunk_count, cells, 1);
        }
    }
    if (!room_make(host, set, &w)) {
        return 0;
    }
    chunk = set->chunks[w.chunk];
    KVS_ASSERT(host, w.index <= chunk->count);
    at = cell_at(set, w.chunk, w.index);
    if (w.index < chunk->count) {
        memmove(cell_at(set, w.chunk, w.index + 1), at, cells_size(set, chunk->count - w.index));
    }
    at[0] = cells[0];
    at[set->has_keys] = cells[set->has_keys];
    chunk->count++;
    return 1;
}

/* For a set without keys and chunks. */
static int small_set_add(const struct kvs_host *host, struct set *set, struct kvs_slice *member)
{
    struct kvs_slice *only = set->only;
    int order = only == NULL ? 0 : kvs_slice_cmp(*member, *only);
    const union cell both[] = {{order < 0 ? member : only}, {order < 0 ? only : member}};

    if (only == NULL) {
        set->only = member;
    } else if (order != 0 && !chunk_insert(host, set, 0, both, KVS_ARRAY_COUNT(both))) {
        return 0;
    }
    set->count += only == NULL || order != 0;
    return 1;
}

int set_add(const struct kvs_host *host, struct set *set, uint64_t key, struct kvs_slice *member)
{
    const union cell cells[] = {{.member = member}, {.key = key}};
    struct set_walk w = set_end(set);

    if (set->chunk_count == 0 && !set->has_keys) {
        return small_set_add(host, set, member);
    }
    if (set->chunk_count > 0 && cell_compare(set, cell_last(set), key, *member) >= 0) {
        w = set_from(set, key, *member);
    }
    if (is_at(&w, key, *member)) {
        return 1;
    }
    if (set->chunk_count == 0 ? !chunk_insert(host, set, 0, cells, 1)
                              : !member_insert(host, set, w, cells)) {
        return 0;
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
    memmove(cell_at(set, w.chunk, w.index), cell_at(set, w.chunk, w.index + 1),
            cells_size(set, chunk->count - w.index));
    if (chunk->count == 0) {
        kvs_free(host, &search_memory, chunk, chunk_size(set, chunk->capacity));
        set->chunk_count--;
        memmove(set->chunks + w.chunk, set->chunks + w.chunk + 1,
                (set->chunk_count - w.chunk) * sizeof *set->chunks);
    } else if (chunk->count < chunk->capacity / 4) {
        (void)chunk_resize(host, set, w.chunk, chunk->capacity / 2); /* or it stays */
    }
    return w.member;
}

void *set_remove(const struct kvs_host *host, struct set *set, uint64_t key, struct kvs_slice name)
{
    struct set_walk w = set_from(set, key, name);

    return is_at(&w, key, name) ? member_remove(host, set, w) : NULL;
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
        kvs_free(host, &search_memory, set->chunks[i], chunk_size(set, set->chunks[i]->capacity));
    }
    if (set->chunk_capacity > 0) {
        kvs_free(host, &search_memory, set->chunks, set->chunk_capacity * sizeof *set->chunks);
    }
    *set = (struct set){.has_keys = set->has_keys};
}
