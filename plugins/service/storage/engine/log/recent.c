/* SPDX-License-Identifier: MIT
 *
 * Recent batches stay in memory for followers, and for clients that follow changes. Older ones are
 * read from the journal. */
#include "log/log.h"

void cache_remove(struct log *log, struct batch *b)
{
    if (!b->cached) {
        return;
    }
    *(b->newer != NULL ? &b->newer->older : &log->cache_newest) = b->older;
    *(b->older != NULL ? &b->older->newer : &log->cache_oldest) = b->newer;
    log->cache_read = log->cache_read == b ? NULL : log->cache_read;
    b->newer = b->older = NULL;
    b->cached = 0;
    log->cache_bytes -= b->buf.len;
    log->cache_memory -= sizeof *b + b->buf.cap;
}

void cache_cut(struct log *log, uint64_t offset)
{
    while (log->cache_newest != NULL &&
           log->cache_newest->append.base_offset + log->cache_newest->append.count > offset) {
        struct batch *b = log->cache_newest;

        cache_remove(log, b);
        batch_release(b);
    }
}

static void cache_drop_oldest(struct log *log)
{
    struct batch *b = log->cache_oldest;

    cache_remove(log, b);
    batch_release(b);
}

/* Frees the oldest batches that end before `end`, until the others fit into keep_bytes. */
static void cache_trim(struct log *log, uint64_t keep_bytes, uint64_t end)
{
    while (log->cache_memory > keep_bytes && !log->cache_oldest->in_flight &&
           log->cache_oldest->append.base_offset + log->cache_oldest->append.count <= end) {
        cache_drop_oldest(log);
    }
}

void cache_add(struct log *log, struct batch *b)
{
    if (log->cache_share != 0) {
        cache_trim(log, 2 * log->cache_share, log->items->hw);
    }
    b->newer = NULL;
    b->older = log->cache_newest;
    *(b->older != NULL ? &b->older->newer : &log->cache_oldest) = b;
    log->cache_newest = b;
    b->cached = 1;
    log->cache_bytes += b->buf.len;
    log->cache_memory += sizeof *b + b->buf.cap;
    while (log->cache_oldest != NULL && log->cache_bytes > log->conf->cache_bytes &&
           !log->cache_oldest->in_flight) {
        cache_drop_oldest(log);
    }
}

void log_trim_recent(struct log *log, uint64_t keep_bytes)
{
    log->cache_share = keep_bytes;
    cache_trim(log, keep_bytes, log->slim_leo < log->items->hw ? log->slim_leo : log->items->hw);
}

/* Finds the batch that contains `from`. There may be thousands of batches, so the search begins at
 * the nearer end. */
const struct batch *cache_find(const struct log *log, uint64_t from)
{
    const struct batch *old = log->cache_oldest, *at = log->cache_newest;

    if (old == NULL || from < old->append.base_offset) {
        return NULL;
    }
    if (log->cache_read != NULL && log->cache_read->append.base_offset <= from) {
        old = log->cache_read;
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

int log_fetch(struct log *log, uint64_t from, uint64_t max_bytes, struct kvs_buf *b)
{
    const struct batch *at = log->cache_newest;
    uint64_t end = log_fetchable_end(log);
    size_t begun = b->len;

    if (at == NULL || from >= at->append.base_offset + at->append.count) {
        return from >= log_end(log) || log->open != NULL || at != NULL ? 0 : KVS_ENOTFOUND;
    }
    at = cache_find(log, from);
    if (at == NULL) {
        return KVS_ENOTFOUND;
    }
    for (; at != NULL && at->append.base_offset < end &&
           (b->len == begun || b->len - begun + at->buf.len <= max_bytes);
         at = at->newer) {
        kvs_buf_append(b, at->buf.ptr, at->buf.len);
        log->served = at->append.base_offset + at->append.count > log->served
                          ? at->append.base_offset + at->append.count
                          : log->served;
        if (at->is_continued) {
            break; /* however well it is compressed, it is enough work for one round */
        }
    }
    return b->failed ? KVS_ENOMEM : 0;
}
