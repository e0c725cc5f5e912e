/* SPDX-License-Identifier: MIT
 *
 * Merges posting lists in the order of their positions, and sifts their rows; see index.h.
 *
 * A sieve has a bit for each hash of the address of a row, so it touches no row. It lets about one
 * in twenty other rows pass, too. Rows wait in a queue, while the processor fetches them. */
#include "index.h"

#define BITS_PER_ROW    16u   /* at least */
#define SIFTED_MAX      2048u /* then a row passes anyway, so that a slice can end */
#define SIFTED_PER_WORK 16u
#define FETCHED_SIZE    256u /* of each row in the queue */

/* ---- sieves ---------------------------------------------------------------------------------- */

static inline uint64_t bit_of(const struct sieve *sieve, const void *row)
{
    return (uint64_t)(uintptr_t)row * UINT64_C(0x9e3779b97f4a7c15) >> sieve->shift;
}

int sieve_begin(struct step *s, size_t row_count, struct sieve *ret)
{
    uint32_t power = 6;

    while ((UINT64_C(1) << power) < row_count * BITS_PER_ROW) {
        power++;
    }
    ret->shift = 64 - power;
    ret->bits = step_alloc(s, (size_t)1 << (power - 6), sizeof *ret->bits);
    return ret->bits != NULL;
}

void sieve_fill(struct sieve *sieve, struct set_walk from, size_t count)
{
    for (; count > 0; count--, set_next(&from)) {
        uint64_t bit = bit_of(sieve, from.member);

        sieve->bits[bit / 64] |= UINT64_C(1) << bit % 64;
    }
}

static inline int sieve_passes(const struct sieve *sieve, const void *row)
{
    uint64_t bit = bit_of(sieve, row);

    return (sieve->bits[bit / 64] >> bit % 64 & 1) != 0;
}

static inline int sieves_pass(const struct candidates *all, const void *row)
{
    for (uint32_t i = all->sieve_count; i-- > 0;) { /* the last one has the fewest rows */
        if (!sieve_passes(&all->sieves[i], row)) {
            return 0;
        }
    }
    return 1;
}

/* Moves on to a row that passes. */
static void stream_sift(struct candidates *all, struct stream *stream)
{
    struct set_walk *w = &stream->walk;
    uint32_t count = 0;

    if (!stream->is_sifted || all->sieve_count == 0 || w->set->chunk_count == 0) {
        return;
    }
    while (w->member != NULL && count < SIFTED_MAX) {
        const struct chunk *chunk = w->set->chunks[w->chunk];
        uint32_t at = w->index;

        while (at < chunk->count && !sieves_pass(all, chunk->cells[at].member)) {
            at++;
        }
        count += at - w->index;
        w->index = at;
        set_settle(w);
        if (at < chunk->count) {
            break;
        }
    }
    all->sifted_count += count;
}

/* ---- merging --------------------------------------------------------------------------------- */

static int is_before(const struct stream *a, const struct stream *b)
{
    return slices_compare(a->walk.member, b->walk.member) < 0;
}

static void heap_sink(struct candidates *all, size_t at)
{
    for (size_t child = 2 * at + 1; child < all->count; at = child, child = 2 * at + 1) {
        struct stream sinking = all->heap[at];

        if (child + 1 < all->count && is_before(&all->heap[child + 1], &all->heap[child])) {
            child++;
        }
        if (!is_before(&all->heap[child], &sinking)) {
            return;
        }
        all->heap[at] = all->heap[child];
        all->heap[child] = sinking;
    }
}

void candidates_add(struct candidates *all, const struct set *list, struct kvs_slice after,
                    int is_sifted)
{
    struct stream *stream = &all->heap[all->count];

    *stream = (struct stream){set_from(list, 0, after), (uint32_t)is_sifted};
    while (stream->walk.member != NULL && slices_compare(stream->walk.member, &after) == 0) {
        set_next(&stream->walk);
    }
    stream_sift(all, stream);
    all->count += stream->walk.member != NULL;
}

static inline const struct row *merged_take(struct candidates *all)
{
    const struct row *row = all->count == 0 ? NULL : all->heap[0].walk.member;

    while (all->count > 0 && all->heap[0].walk.member == row) {
        set_next(&all->heap[0].walk);
        stream_sift(all, &all->heap[0]);
        if (all->heap[0].walk.member == NULL) {
            all->heap[0] = all->heap[--all->count];
        }
        heap_sink(all, 0);
    }
    for (size_t at = 0; row != NULL && at < FETCHED_SIZE; at += CACHE_LINE_SIZE) {
        __builtin_prefetch((const char *)row + at); /* behind the row, this does no harm */
    }
    return row;
}

void candidates_start(struct candidates *all)
{
    for (size_t i = all->count / 2; i-- > 0;) {
        heap_sink(all, i);
    }
    for (uint32_t i = 0; i < QUEUE_COUNT; i++) {
        all->queue[i] = merged_take(all);
    }
}

const struct row *candidates_take(struct step *s, struct candidates *all)
{
    const struct row *row = all->queue[all->at];

    all->queue[all->at] = merged_take(all);
    all->at = (all->at + 1) % QUEUE_COUNT;
    s->next_row = (const char *)all->queue[all->at];
    s->work += all->sifted_count / SIFTED_PER_WORK;
    all->sifted_count %= SIFTED_PER_WORK;
    return row;
}
