/* SPDX-License-Identifier: MIT
 *
 * Pages of equal blocks; see slab.h.
 *
 * Slabs are grouped by the number of blocks that fit into them. For each number, there is a list of
 * the slabs that have free blocks. Full slabs are not in any list: they are found from the address
 * of a block, because pages are aligned to their size. A wide slab is not aligned, so each of its
 * blocks follows its distance from the beginning. */
#include "slab.h"

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/asan_interface.h>
#else /* without the sanitizer, unused blocks are not marked */
#define ASAN_POISON_MEMORY_REGION(at, size)   ((void)(at), (void)(size))
#define ASAN_UNPOISON_MEMORY_REGION(at, size) ((void)(at), (void)(size))
#endif

#define ROOM       (KVS_PAGE_SIZE - sizeof(struct slab))
#define COUNT_MAX  ((KVS_PAGE_SIZE - 32u) / 24u)
#define WIDE_SIZE  (64u << 10)
#define WIDE_ROOM  (WIDE_SIZE - sizeof(struct slab))
#define LINK_SIZE  sizeof(uint32_t)
#define WIDE_MIN   512u
#define STEPS      16u
#define KIND_COUNT (COUNT_MAX + 1 + 4 * STEPS + 3) /* up to 9 KiB */

struct slab {
    struct slab *next, *prev; /* list of slabs with the same count that have free blocks */
    uint16_t count, size;     /* number of blocks, and their size */
    uint16_t used;
    uint16_t fresh; /* index of the first block that was never used */
    /* Position of the first free block in the page, or 0. Each free block contains the position of
     * the next. */
    uint16_t free;
    uint16_t is_leaving; /* it is being emptied, and is in no list */
    uint16_t kind;       /* its list: the count, or more than COUNT_MAX if it is wide */
    uint16_t reserved;
};

KVS_STATIC_ASSERT(sizeof(struct slab) == 32, "COUNT_MAX");

struct slabs {
    const struct kvs_host *host;
    const struct kvs_mem_tag *tag;
    uint64_t size, waste;
    uint32_t has_wide;
    struct slab *open[KIND_COUNT]; /* slabs with free blocks, by kind */
    /* Blocks allocated elsewhere so far; a slab is created when there are enough to fill one. */
    uint8_t asked[KIND_COUNT];
    /* The free blocks in each list, less those that the blocks of leaving slabs will need. */
    int32_t spare[KIND_COUNT];
};

struct slabs *slabs_new(const struct kvs_host *host, const struct kvs_mem_tag *tag)
{
    struct slabs *s = kvs_calloc(host, tag, sizeof *s);

    if (s != NULL) {
        s->host = host;
        s->tag = tag;
    }
    return s;
}

void slabs_end(struct slabs *s)
{
    if (s != NULL) {
        kvs_free(s->host, s->tag, s, sizeof *s);
    }
}

static void list_add(struct slabs *s, struct slab *slab)
{
    slab->prev = NULL;
    slab->next = s->open[slab->kind];
    if (slab->next != NULL) {
        slab->next->prev = slab;
    }
    s->open[slab->kind] = slab;
}

static void list_remove(struct slabs *s, struct slab *slab)
{
    *(slab->prev != NULL ? &slab->prev->next : &s->open[slab->kind]) = slab->next;
    if (slab->next != NULL) {
        slab->next->prev = slab->prev;
    }
}

static size_t size_of_kind(uint32_t kind)
{
    return kind > COUNT_MAX ? WIDE_SIZE : KVS_PAGE_SIZE;
}

/* The blocks of wide slabs have STEPS sizes between two powers of two. */
static size_t block_of_kind(uint32_t kind)
{
    uint32_t n = kind - COUNT_MAX - 1;

    return kind > COUNT_MAX ? (size_t)(STEPS + n % STEPS) * (WIDE_MIN / STEPS) << n / STEPS
                            : ROOM / kind & ~(size_t)(SLAB_ALIGN - 1);
}

static uint32_t count_of_kind(uint32_t kind)
{
    return kind > COUNT_MAX ? (uint32_t)(WIDE_ROOM / block_of_kind(kind)) : kind;
}

/* 0: blocks of this size have no slabs. */
static uint32_t kind_of(const struct slabs *s, size_t size)
{
    size_t aligned = (size + SLAB_ALIGN - 1) & ~(size_t)(SLAB_ALIGN - 1), step = WIDE_MIN / STEPS;
    size_t kind = COUNT_MAX + 1;

    if (size <= SLAB_BLOCK_MAX) {
        return (uint32_t)(ROOM / aligned < COUNT_MAX ? ROOM / aligned : COUNT_MAX);
    }
    for (size += LINK_SIZE; size > step * 2 * STEPS; step *= 2) {
        kind += STEPS;
    }
    kind += (size + step - 1) / step - STEPS;
    return s->has_wide && kind < KIND_COUNT ? (uint32_t)kind : 0;
}

static struct slab *slab_of(const void *block, size_t size)
{
    uint32_t place = (uintptr_t)block % KVS_PAGE_SIZE;

    if (size > SLAB_BLOCK_MAX) {
        memcpy(&place, (const char *)block - LINK_SIZE, LINK_SIZE);
    }
    return (struct slab *)((uintptr_t)block - place);
}

static struct slab *slab_new(struct slabs *s, uint32_t kind)
{
    size_t size = size_of_kind(kind), count = count_of_kind(kind);
    struct slab *slab = kvs_alloc(s->host, s->tag, size);

    if (slab != NULL) {
        KVS_ASSERT(s->host, kind > COUNT_MAX || (uintptr_t)slab % KVS_PAGE_SIZE == 0);
        *slab = (struct slab){.count = (uint16_t)count,
                              .kind = (uint16_t)kind,
                              .size = (uint16_t)block_of_kind(kind)};
        ASAN_POISON_MEMORY_REGION(slab + 1, size - sizeof *slab);
        list_add(s, slab);
        s->spare[kind] += (int32_t)count;
        s->size += size;
        s->waste += (uint64_t)slab->count * slab->size;
    }
    return slab;
}

void slabs_widen(struct slabs *s)
{
    s->has_wide = 1;
}

static char *block_fresh(struct slab *slab)
{
    char *block = (char *)(slab + 1) + (size_t)slab->fresh++ * slab->size;
    uint32_t place = (uint32_t)(block + LINK_SIZE - (char *)slab);

    if (slab->kind <= COUNT_MAX) {
        return block;
    }
    ASAN_UNPOISON_MEMORY_REGION(block, LINK_SIZE);
    memcpy(block, &place, LINK_SIZE);
    return block + LINK_SIZE;
}

/* After overwrites of random keys, each open slab has only a block or two, far from the last. */
static void slab_prefetch(const struct slab *slab)
{
    if (slab != NULL) {
        __builtin_prefetch((const char *)slab + slab->free);
        __builtin_prefetch(slab->next);
    }
}

void *slabs_alloc(struct slabs *s, size_t size)
{
    uint32_t kind = kind_of(s, size);
    struct slab *slab;
    char *block;

    if (kind == 0) {
        return NULL;
    }
    if (s->asked[kind] < count_of_kind(kind)) {
        s->asked[kind]++;
        return NULL;
    }
    slab = s->open[kind] != NULL ? s->open[kind] : slab_new(s, kind);
    if (slab == NULL) {
        return NULL;
    }
    block = slab->free != 0 ? (char *)slab + slab->free : block_fresh(slab);
    ASAN_UNPOISON_MEMORY_REGION(block, size);
    if (slab->free != 0) {
        memcpy(&slab->free, block, sizeof slab->free);
    }
    s->waste -= slab->size;
    s->spare[kind]--;
    if (++slab->used == slab->count) {
        list_remove(s, slab);
        slab_prefetch(s->open[kind]);
    }
    return block;
}

void slabs_free(struct slabs *s, void *block, size_t size)
{
    struct slab *slab = slab_of(block, size);

    if (slab->used == slab->count) {
        list_add(s, slab);
    }
    s->waste += slab->size;
    s->spare[slab->kind]++;
    if (--slab->used == 0) {
        size_t all = size_of_kind(slab->kind);

        if (!slab->is_leaving) {
            list_remove(s, slab);
            s->spare[slab->kind] -= slab->count;
        }
        s->size -= all;
        s->waste -= (uint64_t)slab->count * slab->size;
        ASAN_UNPOISON_MEMORY_REGION(slab, all);
        kvs_free(s->host, s->tag, slab, all);
        return;
    }
    memcpy(block, &slab->free, sizeof slab->free);
    slab->free = (uint16_t)((char *)block - (char *)slab);
    ASAN_POISON_MEMORY_REGION(block, size);
}

int slabs_is_leaving(struct slabs *s, const void *block, size_t size)
{
    struct slab *slab = slab_of(block, size);

    /* The first slab of a list is the one that is being filled. The others must have room for the
     * blocks: a slab is freed only with its last one, so new slabs would double the memory. */
    if (!slab->is_leaving && slab->used * 8u < slab->count * 7u && slab->prev != NULL &&
        s->spare[slab->kind] >= slab->count) {
        list_remove(s, slab);
        s->spare[slab->kind] -= slab->count;
        slab->is_leaving = 1;
    }
    return slab->is_leaving;
}

uint64_t slabs_size(const struct slabs *s)
{
    return s->size;
}

uint64_t slabs_waste(const struct slabs *s)
{
    return s->waste;
}
