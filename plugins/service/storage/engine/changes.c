/* SPDX-License-Identifier: MIT
 *
 * Returns the committed changes of a partition to clients; see following.h.
 *
 * Changes are read from the batches of the log, which are the same on every replica. Recent batches
 * are in memory; older ones have to be read from the journal by the caller. A batch is only read
 * once all of it is committed, so the operations of an atomic write are returned together.
 *
 * A client can also get a copy of all items (partition_copy_on). The copy alternates between the
 * log and the items: it first returns the changes of items that were already copied. When there are
 * none left, it returns the next items. So the client misses no deletes, and never sees an older
 * version after a newer one. */
#include "following.h"
#include "partition_private.h"

/* How long recent batches are kept after a client has read them: a minute, in calls of
 * partition_slim. */
#define FOLLOWED_LOOKS 600u
#define LOOK_BYTES     64 /* cost of a record or item in addition to its bytes */

/* ---- positions ------------------------------------------------------------------------------- */

/* The position at `offset`. Its epoch is that of the record before. */
static struct version position_at(const struct partition *p, uint64_t offset)
{
    return (struct version){offset == 0 ? 0 : partition_epoch_at(p, offset - 1), offset};
}

struct version partition_now(const struct partition *p)
{
    return position_at(p, p->hw);
}

struct version partition_passed(const struct partition *p)
{
    return position_at(p, p->purged);
}

int partition_follows(const struct partition *p, struct version at)
{
    uint32_t epoch;
    uint64_t end;

    if (at.offset == 0) {
        return 0;
    }
    partition_epoch_end(p, at.epoch, &epoch, &end);
    if (epoch == at.epoch && end >= at.offset) {
        return at.offset <= p->hw ? 0 : KVS_ESTATE;
    }
    /* Nothing is committed that a leader with a lease lacks (R14). */
    return partition_now(p).epoch > at.epoch || partition_may_read(p, READ_COMMITTED)
               ? KVS_ECONFLICT
               : KVS_ESTATE;
}

/* ---- batches --------------------------------------------------------------------------------- */

static uint32_t kind_of(const struct record *r, const struct kvs_batch_header *h)
{
    return r->kind == RECORD_PUT                 ? CHANGE_PUT
           : r->kind == RECORD_TOUCH             ? CHANGE_TOUCH
           : r->kind != RECORD_DELETE            ? 0
           : (h->flags & KVS_BATCH_EXPIRES) != 0 ? CHANGE_EXPIRE
                                                 : CHANGE_DELETE;
}

static int is_copied(const struct copied *c, const struct record *r)
{
    char room[NAME_SIZE_MAX];

    return c == NULL || kvs_slice_cmp(name_make(r->key, r->partition_key, room),
                                      kvs_slice(c->name, c->len)) <= 0;
}

static void take_record(const struct change_reader *r, uint32_t kind, const struct record *one,
                        struct version version, uint64_t written_at_ms)
{
    r->take(r->arg, &(struct log_change){.kind = kind,
                                         .version = version,
                                         .key = one->key,
                                         .partition_key = one->partition_key,
                                         .value = one->value,
                                         .content_type = one->content_type,
                                         .indexes = one->indexes,
                                         .expires_at_ms = one->expires_at_ms,
                                         .written_at_ms = written_at_ms,
                                         .transaction = one->origin.id,
                                         .change_count = one->origin.change_count});
}

static int take_records(const struct kvs_batch_header *h, struct kvs_slice raw,
                        struct change_reader *r)
{
    for (uint32_t i = 0; i < h->count; i++) {
        struct version version = {h->leader_epoch, h->base_offset + i};
        struct record one;

        if (record_take(&raw, &one) != 0) {
            return KVS_ECORRUPT;
        }
        if (version.offset >= r->at.offset) {
            uint32_t kind = kind_of(&one, h);

            r->at = (struct version){version.epoch, version.offset + 1};
            if (kind != 0 && !key_is_of_note(one.key) && is_copied(r->copied, &one)) {
                take_record(r, kind, &one, version,
                            one.origin.time_ms != 0 ? one.origin.time_ms : h->append_time_ms);
            }
        }
    }
    return 0;
}

static int take_batch(struct partition *p, const struct kvs_batch_header *h,
                      struct kvs_slice payload, struct change_reader *r)
{
    char *owned;
    int rc = batch_unpack(p, h, &payload, &owned, NULL);

    KVS_DASSERT(p->host, "C8", h->base_offset <= r->at.offset);
    if (rc == 0) {
        rc = take_records(h, payload, r);
    }
    kvs_free(p->host, &storage_batches, owned, (size_t)h->raw_size + 1);
    if (rc == 0) {
        KVS_DASSERT(p->host, "C4, C7", r->at.offset == h->base_offset + h->count);
        r->is_within_unit = (h->flags & KVS_BATCH_CONTINUED) != 0;
        r->room -= (int64_t)h->total_size + h->raw_size + (int64_t)h->count * LOOK_BYTES;
    }
    return rc;
}

int partition_changes_of(struct partition *p, struct kvs_slice *batches, uint64_t end,
                         struct change_reader *r)
{
    int rc = 0;

    while (rc == 0 && batches->len > 0 && r->room > 0) {
        struct kvs_batch_header h;
        struct kvs_slice payload;

        rc = kvs_batch_open(*batches, &h, &payload, NULL);
        if (rc != 0 || h.base_offset + h.count > end) {
            break;
        }
        if (h.stream != p->conf.stream || h.base_offset > r->at.offset) {
            return KVS_ENOTFOUND; /* the records in between must not be skipped */
        }
        if (h.base_offset + h.count > r->at.offset) {
            rc = take_batch(p, &h, payload, r);
        }
        batches->ptr += h.total_size;
        batches->len -= h.total_size;
    }
    return rc;
}

int partition_changes(struct partition *p, struct change_reader *r)
{
    const struct batch *b = cache_find(p, r->at.offset);

    p->followed = FOLLOWED_LOOKS;
    while (r->at.offset < p->hw && r->room > 0) {
        struct kvs_slice batch = b == NULL ? kvs_slice(NULL, 0) : kvs_buf_slice(&b->buf);
        uint64_t before = r->at.offset;
        int rc = b == NULL ? KVS_ENOTFOUND : partition_changes_of(p, &batch, p->hw, r);

        if (rc != 0) {
            return rc;
        }
        if (r->at.offset == before) {
            return b->append.base_offset + b->append.count > before ? 0 : KVS_ENOTFOUND;
        }
        p->cache_read = b;
        b = b->newer;
    }
    return 0;
}

void partition_copy_on(struct partition *p, struct kvs_slice prefix, struct copied *c,
                       struct change_reader *r)
{
    char room[NAME_SIZE_MAX];
    struct kvs_slice begin = name_from(prefix, room);
    struct kvs_index_cursor at;

    KVS_DASSERT(p->host, "C5", r->at.offset == p->hw);
    p->conf.index->seek(p->index, c->len == 0 ? begin : kvs_slice(c->name, c->len),
                        c->len == 0 ? KVS_INDEX_GE : KVS_INDEX_GT, &at);
    while (at.entry != NULL && r->room > 0) {
        struct kvs_slice name = item_name(at.entry);
        /* Expired items are copied too, since a later touch may have extended them. */
        const struct item *it = version_visible(p, at.entry, READ_COMMITTED);

        if (name.len < begin.len || memcmp(name.ptr, begin.ptr, begin.len) != 0) {
            at.entry = NULL;
            break;
        }
        r->room -= LOOK_BYTES;
        if (it != NULL) {
            char parts[KVS_KEY_SIZE_MAX];
            struct record one = version_record(p, it, parts);

            take_record(r, CHANGE_COPY, &one, item_version(p, it), 0);
            r->room -= (int64_t)one.value.len;
        }
        memcpy(c->name, name.ptr, name.len);
        c->len = (uint32_t)name.len;
        p->conf.index->next(&at);
    }
    c->is_all = at.entry == NULL;
}

void partition_change_indexes(struct partition *p, const struct log_change *c,
                              void (*fn)(void *arg, const struct item_index *key), void *arg)
{
    struct kvs_slice keys = c->indexes, encoded;
    uint32_t id;

    while (keys.len > 0 && index_key_take(&keys, &id, &encoded) == 0) {
        const struct secondary *s = secondary_find(p, id);

        if (s != NULL) {
            fn(arg, &(struct item_index){NULL, s->def.name, s->def.type, encoded});
        }
    }
}
