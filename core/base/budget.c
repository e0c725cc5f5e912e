/* SPDX-License-Identifier: MIT
 *
 * Decides which reservations of requests fit; see kvs/budget.h. The manual has the same rules
 * (memory.md of the manual). A reservation is granted if one of these holds:
 *
 *   1. All reservations of its use stay within their capacity: a fixed share of the limit, and a
 *      part of the memory that the data leaves free. Inputs get the smaller part, because a write
 *      needs its size twice more until it is committed.
 *   2. It is not large, and those of its size stay within a small share of their own. So large
 *      requests cannot keep out the usual ones.
 *   3. Its request has at least as much as all others together, and the process stays below its
 *      ceiling. The largest item can always be read in this way, however small the limit is.
 *   4. It is input, its request already has as much, and the capacity is exceeded by at most half a
 *      share. Otherwise requests that take the same steps together could all fail at the same one.
 *
 * If a request would fit by rule 3 once caches have given way, the data is asked to shrink.
 *
 * A reservation is added before it is judged, so two threads cannot both take the last room. */
#include "base/budget.h"

#include <stdatomic.h>
#include <time.h>

#include "base/mem.h"

#define SHARE_MIN    (8u << 20)
#define ALONE_MIN    (52u << 20) /* the largest item as JSON, and a copy of that */
#define ALONE_SLACK  (1u << 20)
#define PROGRAM_SIZE (24u << 20)
#define LACK_MS      1000u

enum { USE_COUNT = 2, SIZE_COUNT = 3 };

/* The sizes of rule 2. The second has room for a value of the usual maximum, and a copy. */
static const uint64_t SIZE_MAXES[SIZE_COUNT - 1] = {128u << 10, 3u << 20};
static const uint64_t SIZE_SHARE_MINS[SIZE_COUNT - 1] = {1u << 20, 4u << 20};

static struct {
    _Atomic uint64_t taken[USE_COUNT][SIZE_COUNT];
    _Alignas(64) _Atomic uint64_t limit;
    _Atomic uint64_t lacked_ms[KVS_LACK_LASTING + 1]; /* 0: never */
    _Atomic uint64_t held_max, held_max_ms;
    struct kvs_held (*held)(void *arg);
    void *arg;
} budget;

static uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static uint64_t left_of(uint64_t all, uint64_t part)
{
    return all > part ? all - part : 0;
}

static uint64_t now_ms(void)
{
    struct timespec t = {0};

    (void)clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000 + 1;
}

/* ---- figures --------------------------------------------------------------------------------- */

static uint32_t size_class(uint64_t bytes)
{
    uint32_t i = 0;

    while (i < SIZE_COUNT - 1 && bytes > SIZE_MAXES[i]) {
        i++;
    }
    return i;
}

static void count(uint32_t use, uint64_t from, uint64_t to)
{
    if (to >= KVS_BUDGET_SMALL && to != from) {
        (void)atomic_fetch_add(&budget.taken[use][size_class(to)], to);
    }
    if (from >= KVS_BUDGET_SMALL && to != from) {
        (void)atomic_fetch_sub(&budget.taken[use][size_class(from)], from);
    }
}

static uint64_t taken(uint32_t use)
{
    uint64_t sum = 0;

    for (uint32_t i = 0; i < SIZE_COUNT; i++) {
        sum += atomic_load(&budget.taken[use][i]);
    }
    return sum;
}

static uint64_t share_of(uint32_t use, uint64_t limit)
{
    return larger(limit / (use == KVS_FOR_INPUT ? 64 : 16), SHARE_MIN);
}

/* The memory that this use has to leave to the data, with what the allocator adds to that, to the
 * program itself, and to the other use. */
static uint64_t held_besides(uint32_t use)
{
    uint64_t held = budget.held(budget.arg).now;

    return held + held / 16 + PROGRAM_SIZE +
           taken(use == KVS_FOR_INPUT ? KVS_FOR_OUTPUT : KVS_FOR_INPUT);
}

static uint64_t capacity(uint32_t use)
{
    uint64_t limit = atomic_load(&budget.limit);

    if (limit == 0) {
        return UINT64_MAX;
    }
    return share_of(use, limit) +
           left_of(limit, held_besides(use)) / (use == KVS_FOR_INPUT ? 4 : 2);
}

static uint32_t lack(void)
{
    for (uint32_t kind = KVS_LACK_PASSING; kind <= KVS_LACK_LASTING; kind++) {
        uint64_t at_ms = atomic_load_explicit(&budget.lacked_ms[kind], memory_order_relaxed);

        if (at_ms != 0 && now_ms() < at_ms + LACK_MS) {
            return kind;
        }
    }
    return KVS_LACK_NONE;
}

static uint64_t held_max(void)
{
    uint64_t at_ms = atomic_load(&budget.held_max_ms);

    return at_ms != 0 && now_ms() < at_ms + LACK_MS ? atomic_load(&budget.held_max) : 0;
}

static void limit_set(uint64_t bytes, struct kvs_held (*held)(void *arg), void *arg)
{
    if (atomic_load(&budget.limit) == 0 && budget.arg != arg) {
        budget.held = held;
        budget.arg = arg;
    }
    atomic_store(&budget.limit, bytes);
}

/* ---- decisions ------------------------------------------------------------------------------- */

/* Whether a request that has so much could be served, if it were alone. */
static int can_fit(uint64_t own, uint64_t limit)
{
    struct kvs_held held = budget.held(budget.arg);
    uint64_t most = left_of(limit + limit / 6, own + PROGRAM_SIZE) / 17 * 16;

    if (own <= ALONE_MIN || held.now <= most) {
        return 1;
    }
    if (held.least >= most) {
        return 0;
    }
    atomic_store(&budget.held_max, most);
    atomic_store(&budget.held_max_ms, now_ms());
    return 1;
}

/* For rule 3. The inputs of others are about to be written, which takes twice as much again. */
static uint64_t room_below_ceiling(uint32_t use, uint64_t others)
{
    uint64_t limit = atomic_load(&budget.limit), coming = use == KVS_FOR_INPUT ? 2 * others : 0;

    return larger(left_of(limit + limit / 6, held_besides(use) + coming), ALONE_MIN);
}

/* For a reservation of `bytes` that is counted already. */
static enum kvs_lack judge(uint32_t use, uint64_t bytes, uint64_t other_bytes)
{
    uint64_t limit = atomic_load(&budget.limit), all = taken(use);
    uint64_t is_first = other_bytes == KVS_RESERVE_FIRST;
    uint64_t own = is_first ? bytes : bytes + other_bytes, others = left_of(all, own);
    uint32_t size = size_class(bytes);

    if (limit == 0 || all <= share_of(use, limit) || all <= capacity(use)) {
        return KVS_LACK_NONE;
    }
    if (size < SIZE_COUNT - 1 &&
        atomic_load(&budget.taken[use][size]) <= larger(limit / 64, SIZE_SHARE_MINS[size])) {
        return KVS_LACK_NONE;
    }
    if (use == KVS_FOR_INPUT && !is_first && other_bytes >= bytes &&
        all <= capacity(use) + share_of(use, limit) / 2) {
        return KVS_LACK_NONE;
    }
    if ((is_first || others <= own + ALONE_SLACK) && all <= room_below_ceiling(use, others)) {
        return KVS_LACK_NONE;
    }
    /* The others wait for a request with precedence, so it must not wait for them in vain. */
    return can_fit(own, limit) || (!is_first && others > share_of(use, limit) / 2)
               ? KVS_LACK_PASSING
               : KVS_LACK_LASTING;
}

static uint32_t reserve(uint32_t use, uint64_t from, uint64_t to, uint64_t other_bytes)
{
    enum kvs_lack found;

    count(use, from, to);
    found = to <= from || to < KVS_BUDGET_SMALL ? KVS_LACK_NONE : judge(use, to, other_bytes);
    if (found != KVS_LACK_NONE) {
        count(use, to, from);
        atomic_store_explicit(&budget.lacked_ms[found], now_ms(), memory_order_relaxed);
    }
    return found;
}

/* ---- tables for buffers and arenas ----------------------------------------------------------- */

/* The `ctx` of a table. */
struct purpose {
    uint32_t use, may_refuse;
    uint64_t other_bytes;
};

static int block_reserve(const struct purpose *p, size_t from, size_t to)
{
    if (p->may_refuse) {
        return reserve(p->use, from, to, p->other_bytes) == KVS_LACK_NONE;
    }
    count(p->use, from, to);
    return 1;
}

static void *block_alloc(void *purpose, const struct kvs_mem_tag *tag, size_t size)
{
    const struct purpose *p = purpose;
    void *block;

    if (!block_reserve(p, 0, size)) {
        return NULL;
    }
    block = kvs__mem_alloc(tag, size);
    count(p->use, size, block == NULL ? 0 : size);
    return block;
}

static void *block_alloc_or_abort(void *purpose, const struct kvs_mem_tag *tag, size_t size)
{
    count(((const struct purpose *)purpose)->use, 0, size);
    return kvs__mem_xcalloc(tag, size);
}

static void *block_realloc(void *purpose, const struct kvs_mem_tag *tag, void *ptr, size_t old_size,
                           size_t new_size)
{
    const struct purpose *p = purpose;
    void *block;

    if (!block_reserve(p, old_size, new_size)) {
        return NULL;
    }
    block = kvs__mem_realloc(tag, ptr, old_size, new_size);
    count(p->use, new_size, block == NULL ? old_size : new_size);
    return block;
}

static void block_free(void *purpose, const struct kvs_mem_tag *tag, void *ptr, size_t size)
{
    kvs__mem_free(tag, ptr, size);
    count(((const struct purpose *)purpose)->use, size, 0);
}

static struct purpose for_input = {KVS_FOR_INPUT, 0, 0}, for_output = {KVS_FOR_OUTPUT, 1, 0},
                      for_first = {KVS_FOR_OUTPUT, 1, KVS_RESERVE_FIRST};

#define TABLE(purpose)                                                                             \
    {                                                                                              \
        .size = sizeof(struct kvs_host), .ctx = &(purpose), .alloc = block_alloc,                  \
        .alloc_or_abort = block_alloc_or_abort, .realloc = block_realloc, .free = block_free,      \
        .budget = &kvs__budget                                                                     \
    }

static const struct kvs_host input = TABLE(for_input), output = TABLE(for_output),
                             output_first = TABLE(for_first);

const struct kvs_budget kvs__budget = {.size = sizeof kvs__budget,
                                       .reserve = reserve,
                                       .count = count,
                                       .taken = taken,
                                       .capacity = capacity,
                                       .lack = lack,
                                       .limit_set = limit_set,
                                       .held_max = held_max,
                                       .input = &input,
                                       .output = &output,
                                       .output_first = &output_first};
