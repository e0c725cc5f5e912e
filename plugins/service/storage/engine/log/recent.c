/* SPDX-License-Identifier: MIT
 *
 * Recent batches stay in memory for followers, and for clients that follow changes. Older ones are
 * read from the journal. */
#include "partition_private.h"

void cache_remove(struct partition *p, struct batch *b)
{
    if (!b->cached) {
        return;
    }
    *(b->newer != NULL ? &b->newer->older : &p->cache_newest) = b->older;
    *(b->older != NULL ? &b->older->newer : &p->cache_oldest) = b->newer;
    p->cache_read = p->cache_read == b ? NULL : p->cache_read;
    b->newer = b->older = NULL;
    b->cached = 0;
    p->cache_bytes -= b->buf.len;
    p->cache_memory -= sizeof *b + b->buf.cap;
}

void cache_cut(struct partition *p, uint64_t offset)
{
    while (p->cache_newest != NULL &&
           p->cache_newest->append.base_offset + p->cache_newest->append.count > offset) {
        struct batch *b = p->cache_newest;

        cache_remove(p, b);
        batch_release(b);
    }
}

static void cache_drop_oldest(struct partition *p)
{
    struct batch *b = p->cache_oldest;

    cache_remove(p, b);
    batch_release(b);
}

/* Frees the oldest batches that end before `end`, until the others fit into keep_bytes. */
static void cache_trim(struct partition *p, uint64_t keep_bytes, uint64_t end)
{
    while (p->cache_memory > keep_bytes && !p->cache_oldest->in_flight &&
           p->cache_oldest->append.base_offset + p->cache_oldest->append.count <= end) {
        cache_drop_oldest(p);
    }
}

void cache_add(struct partition *p, struct batch *b)
{
    if (p->cache_share != 0) {
        cache_trim(p, 2 * p->cache_share, p->hw);
    }
    b->newer = NULL;
    b->older = p->cache_newest;
    *(b->older != NULL ? &b->older->newer : &p->cache_oldest) = b;
    p->cache_newest = b;
    b->cached = 1;
    p->cache_bytes += b->buf.len;
    p->cache_memory += sizeof *b + b->buf.cap;
    while (p->cache_oldest != NULL && p->cache_bytes > p->conf.cache_bytes &&
           !p->cache_oldest->in_flight) {
        cache_drop_oldest(p);
    }
}

void partition_trim_recent(struct partition *p, uint64_t keep_bytes)
{
    p->cache_share = keep_bytes;
    cache_trim(p, keep_bytes, p->slim_leo < p->hw ? p->slim_leo : p->hw);
}

/* Finds the batch that contains `from`. There may be thousands of batches, so the search begins at
 * the nearer end. */
const struct batch *cache_find(const struct partition *p, uint64_t from)
{
    const struct batch *old = p->cache_oldest, *at = p->cache_newest;

    if (old == NULL || from < old->append.base_offset) {
        return NULL;
    }
    if (p->cache_read != NULL && p->cache_read->append.base_offset <= from) {
        old = p->cache_read;
    }
    if (from - old->append.base_offset < (at->append.base_offset - old->append.base_offset) / 2) {
        while (old->append.base_offset + old->append.count <= from) {
            old = old->newer;
        }
        return old;
    }
    while (at->append.base_offset > from) {
        at = at->older;
    }
    return at;
}

int partition_fetch(struct partition *p, uint64_t from, uint64_t max_bytes, struct kvs_buf *b)
{
    const struct batch *at = p->cache_newest;
    uint64_t end = partition_sealed(p);
    size_t begun = b->len;

    if (at == NULL || from >= at->append.base_offset + at->append.count) {
        return from >= partition_leo(p) || p->open != NULL || at != NULL ? 0 : KVS_ENOTFOUND;
    }
    at = cache_find(p, from);
    if (at == NULL) {
        return KVS_ENOTFOUND;
    }
    for (; at != NULL && at->append.base_offset < end &&
           (b->len == begun || b->len - begun + at->buf.len <= max_bytes);
         at = at->newer) {
        kvs_buf_append(b, at->buf.ptr, at->buf.len);
        p->served = at->append.base_offset + at->append.count > p->served
                        ? at->append.base_offset + at->append.count
                        : p->served;
        if (at->is_continued) {
            break; /* however well it is compressed, it is enough work for one round */
        }
    }
    return b->failed ? KVS_ENOMEM : 0;
}
