/* SPDX-License-Identifier: MIT
 *
 * Pages of equal blocks; see slab.h.
 *
 * Slabs are grouped by the number of blocks that fit into them. For each number, there is a list of
 * the slabs that have free blocks. Full slabs are not in any list: they are found from the address
 * of a block, because pages are aligned to their size. */
#include "slab.h"

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/asan_interface.h>
#else /* without the sanitizer, unused blocks are not marked */
#define ASAN_POISON_MEMORY_REGION(at, size)   ((void)(at), (void)(size))
#define ASAN_UNPOISON_MEMORY_REGION(at, size) ((void)(at), (void)(size))
#endif

#define ROOM      (KVS_PAGE_SIZE - sizeof(struct slab))
#define COUNT_MAX ((KVS_PAGE_SIZE - 32u) / 24u)

struct slab {
    struct slab *next, *prev; /* list of slabs with the same count that have free blocks */
    uint16_t count, size;     /* number of blocks, and their size */
    uint16_t used;
    uint16_t fresh; /* index of the first block that was never used */
    /* Position of the first free block in the page, or 0. Each free block contains the position of
     * the next. */
    uint16_t free;
    uint16_t is_leaving; /* it is being emptied, and is in no list */
    uint16_t reserved[2];
};

KVS_STATIC_ASSERT(sizeof(struct slab) == 32, "COUNT_MAX");

struct slabs {
    const struct kvs_host *host;
    const struct kvs_mem_tag *tag;
    uint64_t size, waste;
    struct slab *open[COUNT_MAX + 1]; /* slabs with free blocks, by count */
    /* Blocks allocated elsewhere so far; a slab is created when there are enough to fill one. */
    uint8_t asked[COUNT_MAX + 1];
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
    slab->next = s->open[slab->count];
    if (slab->next != NULL) {
        slab->next->prev = slab;
    }
    s->open[slab->count] = slab;
}

static void list_remove(struct slabs *s, struct slab *slab)
{
    *(slab->prev != NULL ? &slab->prev->next : &s->open[slab->count]) = slab->next;
    if (slab->next != NULL) {
        slab->next->prev = slab->prev;
    }
}

static struct slab *slab_new(struct slabs *s, uint32_t count)
{
    struct slab *slab = kvs_alloc(s->host, s->tag, KVS_PAGE_SIZE);

    if (slab != NULL) {
        KVS_ASSERT(s->host, (uintptr_t)slab % KVS_PAGE_SIZE == 0);
        *slab = (struct slab){.count = (uint16_t)count,
                              .size = (uint16_t)(ROOM / count & ~(size_t)(SLAB_ALIGN - 1))};
        ASAN_POISON_MEMORY_REGION(slab + 1, ROOM);
        list_add(s, slab);
        s->size += KVS_PAGE_SIZE;
        s->waste += (uint64_t)slab->count * slab->size;
    }
    return slab;
}

void *slabs_alloc(struct slabs *s, size_t size)
{
    size_t aligned = (size + SLAB_ALIGN - 1) & ~(size_t)(SLAB_ALIGN - 1);
    uint32_t count = size > SLAB_BLOCK_MAX ? 0 : (uint32_t)(ROOM / aligned);
    struct slab *slab;
    char *block;

    if (count == 0 || count > COUNT_MAX) {
        return NULL;
    }
    if (s->asked[count] < count) {
        s->asked[count]++;
        return NULL;
    }
    slab = s->open[count] != NULL ? s->open[count] : slab_new(s, count);
    if (slab == NULL) {
        return NULL;
    }
    if (slab->free != 0) {
        block = (char *)slab + slab->free;
        ASAN_UNPOISON_MEMORY_REGION(block, size);
        memcpy(&slab->free, block, sizeof slab->free);
    } else {
        block = (char *)(slab + 1) + (size_t)slab->fresh++ * slab->size;
        ASAN_UNPOISON_MEMORY_REGION(block, size);
    }
    s->waste -= slab->size;
    if (++slab->used == slab->count) {
        list_remove(s, slab);
    }
    return block;
}

void slabs_free(struct slabs *s, void *block)
{
    uintptr_t place = (uintptr_t)block % KVS_PAGE_SIZE;
    struct slab *slab = (struct slab *)(void *)((char *)block - place);

    if (slab->used == slab->count) {
        list_add(s, slab);
    }
    s->waste += slab->size;
    if (--slab->used == 0) {
        if (!slab->is_leaving) {
            list_remove(s, slab);
        }
        s->size -= KVS_PAGE_SIZE;
        s->waste -= (uint64_t)slab->count * slab->size;
        ASAN_UNPOISON_MEMORY_REGION(slab, KVS_PAGE_SIZE);
        kvs_free(s->host, s->tag, slab, KVS_PAGE_SIZE);
        return;
    }
    memcpy(block, &slab->free, sizeof slab->free);
    slab->free = (uint16_t)place;
    ASAN_POISON_MEMORY_REGION(block, slab->size);
}

int slabs_is_leaving(struct slabs *s, const void *block)
{
    struct slab *slab = (struct slab *)((uintptr_t)block / KVS_PAGE_SIZE * KVS_PAGE_SIZE);

    /* The first slab of a list is the one that is being filled. */
    if (!slab->is_leaving && slab->used * 8u < slab->count * 7u && slab->prev != NULL) {
        list_remove(s, slab);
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
