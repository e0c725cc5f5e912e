/* SPDX-License-Identifier: MIT
 *
 * A partition of whose snapshot only some blocks are left; see replay.h. Everything here runs
 * during recovery, and only in memory. The files change once an operator has accepted the loss.
 *
 * An ordered table is written in the order of its names. So each gap is a range of names, between
 * the last item before it and the first one after it. */
#include "recovery/recovery.h"

#include "features/procedures/calls.h"

#define NAMED_BYTES_MAX (64u << 10)

struct remains {
    struct kvs_remains told; /* must be first */
    struct partition *p;
    struct loss loss;
    /* Sized names: while the snapshot is read, the last before each gap; afterwards also the first
     * after it. An empty one means that there is none. */
    struct kvs_buf gaps;
    uint32_t has_begun;
    char room[KVS_KEY_SIZE_MAX];
};

static int no_memory(struct kvs_error *err)
{
    return kvs_err(err, KVS_ENOMEM, "recover: out of memory");
}

const struct loss *partition_loss(const struct partition *p)
{
    return p->recovery.remains == NULL ? NULL : &p->recovery.remains->loss;
}

void remains_free(struct partition *p)
{
    if (p->recovery.remains != NULL) {
        kvs_buf_fini(&p->recovery.remains->gaps);
        kvs_buf_fini(&p->recovery.remains->loss.removed);
        kvs_free(p->host, &storage_other, p->recovery.remains, sizeof *p->recovery.remains);
        p->recovery.remains = NULL;
    }
}

/* ---- gaps ------------------------------------------------------------------------------------ */

static void name_note(struct kvs_buf *to, struct kvs_slice name)
{
    kvs_buf_u32(to, (uint32_t)name.len);
    kvs_buf_append(to, name.ptr, name.len);
}

static struct kvs_slice name_take(struct kvs_reader *in)
{
    return kvs_read_bytes(in, kvs_read_u32(in));
}

static struct kvs_slice name_near(const struct partition *p, struct kvs_slice name, uint32_t how)
{
    struct kvs_index_cursor at = {0};

    if (p->conf.index->seek != NULL) {
        p->conf.index->seek(p->items.index, name, how, &at);
    }
    return at.entry == NULL ? kvs_slice("", 0) : item_name(at.entry);
}

int partition_recover_gap(struct partition *p, uint64_t bytes, struct kvs_error *err)
{
    struct remains *r = p->recovery.remains;
    char highest[NAME_SIZE_MAX];

    if (r == NULL) {
        r = p->recovery.remains = kvs_xcalloc(p->host, &storage_other, sizeof *r);
        r->p = p;
        kvs_buf_init(&r->gaps, p->host, &storage_other);
        kvs_buf_init(&r->loss.removed, p->host, &storage_other);
        p->conf.replicated = 0; /* no leader will say what is committed */
    }
    if (r->has_begun || bytes == KVS_GAP_ALL) {
        memset(highest, 0xff, sizeof highest);
        name_note(&r->gaps, name_near(p, kvs_slice(highest, sizeof highest), KVS_INDEX_LE));
    }
    r->loss.bytes = bytes == KVS_GAP_ALL ? bytes : r->loss.bytes + bytes;
    return r->gaps.failed ? no_memory(err) : 0;
}

void remains_begin(struct partition *p, const struct kvs_snapshot_info *info)
{
    p->recovery.remains->has_begun = 1;
    p->recovery.remains->loss.item_count = info->item_count;
    p->recovery.is_former = 0; /* its `meta` is lost, not empty */
}

int remains_end(struct partition *p, struct kvs_error *err)
{
    struct remains *r = p->recovery.remains;
    struct kvs_reader in = kvs_read_begin(kvs_buf_slice(&r->gaps));
    uint64_t count = p->conf.index->count(p->items.index);
    struct kvs_buf ranges;

    kvs_buf_init(&ranges, p->host, &storage_other);
    while (in.rest.len > 0) {
        struct kvs_slice before = name_take(&in);

        name_note(&ranges, before);
        name_note(&ranges, name_near(p, before, before.len == 0 ? KVS_INDEX_GE : KVS_INDEX_GT));
    }
    kvs_buf_fini(&r->gaps);
    r->gaps = ranges;
    r->loss.item_count =
        r->loss.item_count > count && ranges.len > 0 ? r->loss.item_count - count : 0;
    return ranges.failed ? no_memory(err) : 0;
}

/* ---- what procedures see --------------------------------------------------------------------- */

static int remains_seek(struct kvs_remains *told, struct kvs_slice key, uint32_t how,
                        struct kvs_txn_item *ret)
{
    struct remains *r = (struct remains *)told;
    struct kvs_index_cursor at;
    char room[NAME_SIZE_MAX];

    r->p->conf.index->seek(
        r->p->items.index, key.len == 0 ? key : name_make(key, kvs_slice(NULL, 0), room),
        (how & KVS_WALK_AFTER) != 0 && key.len > 0 ? KVS_INDEX_GT : KVS_INDEX_GE, &at);
    for (; at.entry != NULL; r->p->conf.index->next(&at)) {
        const struct item *it = at.entry;

        if ((it->flags & ITEM_TOMBSTONE) == 0 && item_partition_key_len(it) == 0) {
            item_tell(r->p, it, ret, r->room);
            return 1;
        }
    }
    return 0;
}

static int remains_may_lack(struct kvs_remains *told, struct kvs_slice prefix)
{
    const struct remains *r = (struct remains *)told;
    struct kvs_reader in = kvs_read_begin(kvs_buf_slice(&r->gaps));
    char room[NAME_SIZE_MAX];
    struct kvs_slice begin = name_from(prefix, room);

    while (in.rest.len > 0) {
        struct kvs_slice before = name_take(&in), after = name_take(&in);

        before.len = before.len < begin.len ? before.len : begin.len;
        if (kvs_slice_cmp(before, begin) <= 0 &&
            (after.len == 0 || kvs_slice_cmp(after, begin) > 0)) {
            return 1;
        }
    }
    return 0;
}

/* The change gets the version of the last record. */
static int apply(struct partition *p, const struct record *r)
{
    uint64_t leo = p->items.leo;
    int rc = replay_committed(p, r, log_last_epoch(&p->log), leo - 1, NULL);

    offsets_reset(&p->items, leo);
    return rc;
}

static int remains_put(struct kvs_remains *told, const struct kvs_txn_item *item)
{
    return apply(((struct remains *)told)->p, &(struct record){.kind = RECORD_PUT,
                                                               .key = item->key,
                                                               .value = item->value,
                                                               .content_type = item->content_type});
}

static int remains_remove(struct kvs_remains *told, struct kvs_slice key, struct kvs_slice name)
{
    struct remains *r = (struct remains *)told;
    struct kvs_buf *b = &r->loss.removed;
    char copy[KVS_KEY_SIZE_MAX]; /* `key` may belong to the item */

    if (name.ptr != NULL && b->len < NAMED_BYTES_MAX) {
        kvs_buf_append_str(b, b->len == 0 ? "\"" : ",\"");
        for (size_t i = 0; i < name.len && i < KVS_KEY_SIZE_MAX; i++) {
            uint8_t c = (uint8_t)name.ptr[i];

            if (c >= ' ' && c < 127 && c != '"' && c != '\\') {
                kvs_buf_u8(b, c);
            } else {
                kvs_buf_printf(b, "\\\\x%02x", c);
            }
        }
        kvs_buf_append_str(b, "\"");
    }
    r->loss.removed_count++;
    memcpy(copy, key.ptr, key.len);
    return b->failed ? KVS_ENOMEM
                     : apply(r->p, &(struct record){.kind = RECORD_DELETE,
                                                    .key = kvs_slice(copy, key.len)});
}

static int procedures_mend(struct partition *p)
{
    const void *ops;
    void *self;
    int rc = 0;

    p->recovery.remains->told = (struct kvs_remains){sizeof p->recovery.remains->told,
                                                     0,
                                                     remains_seek,
                                                     remains_may_lack,
                                                     remains_put,
                                                     remains_remove};
    for (uint32_t i = 0; rc == 0 && p->conf.index->seek != NULL &&
                         p->host->each(p->host->ctx, KVS_KIND_PROCEDURE, i, NULL, &ops, &self) == 0;
         i++) {
        const struct kvs_procedure_ops *one = ops;

        rc = one->mend != NULL ? one->mend(self, &p->recovery.remains->told) : 0;
    }
    return rc;
}

int partition_mend(struct partition *p, struct kvs_error *err)
{
    uint64_t begin = unit_begin(&p->log, p->items.leo);

    if (unit_is_open(&p->log) && begin >= p->items.hw) {
        unit_abandon(&p->log, begin);
        p->log.cut.is_owed = 0; /* partition_salvage truncates the journal there */
    }
    units_truncate(&p->log, 0);
    offsets_commit(&p->items, p->items.leo);
    purge_all(&p->log);
    if (procedures_mend(p) != 0) {
        return no_memory(err);
    }
    items_post(&p->items);
    p->log.epoch_count = 0;
    p->log.recover_end = p->log.recover_end > p->items.leo ? p->log.recover_end : p->items.leo + 1;
    return 0;
}
