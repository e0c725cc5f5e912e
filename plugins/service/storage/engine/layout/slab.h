/* SPDX-License-Identifier: MIT
 *
 * Memory for many small blocks of one owner. A general allocator rounds blocks up to one of a few
 * sizes, which wastes up to a fifth of their size; slabs waste only a few bytes.
 *
 * A slab is a page that is divided into blocks of one size. An empty slab is freed immediately.
 * There are no locks, so only one thread at a time may use the slabs of an owner. */
#ifndef STORAGE_SLAB_H
#define STORAGE_SLAB_H

#include "kvs/host.h"

#define SLAB_BLOCK_MAX 504u /* larger blocks, up to 9 KiB, need a wide slab */
#define SLAB_ALIGN     2u   /* alignment of blocks */

struct slabs;

/* Returns NULL if out of memory. */
struct slabs *slabs_new(const struct kvs_host *host, const struct kvs_mem_tag *tag);
/* Allows wide slabs. They cost up to a few MiB, but can be emptied like the others. */
void slabs_widen(struct slabs *s);
/* Returns NULL if the block should be allocated elsewhere: it is too large, there are not enough of
 * this size to fill a slab, or there is no memory. */
void *slabs_alloc(struct slabs *s, size_t size);
void slabs_free(struct slabs *s, void *block, size_t size);
/* Loads what slabs_free will need for a small block. Any other pointer does no harm. */
static inline void slabs_prefetch(const void *block)
{
    __builtin_prefetch((const char *)block - (uintptr_t)block % KVS_PAGE_SIZE);
}

/* Whether the slab of this block should be emptied. Such a slab hands out no more blocks. */
int slabs_is_leaving(struct slabs *s, const void *block, size_t size);
/* The bytes of all slabs, and of their unused blocks. */
uint64_t slabs_size(const struct slabs *s);
uint64_t slabs_waste(const struct slabs *s);
/* Call this after all blocks were freed. Accepts NULL. */
void slabs_end(struct slabs *s);

#endif
