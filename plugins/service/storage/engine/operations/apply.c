/* SPDX-License-Identifier: MIT
 *
 * Applies a record that was written before: by a leader, in the journal, or as part of an intent. */
#include "operations/operations.h"

static int no_memory(struct kvs_error *err)
{
    return kvs_err(err, KVS_ENOMEM, "replicate: out of memory");
}

/* Applies a record that changes no item. */
static int apply_nothing(struct partition *p, struct kvs_error *err)
{
    if (ring_reserve(&p->items, 1) != 0) {
        return no_memory(err);
    }
    offsets_push(&p->items, (struct pending){NULL, NULL, NULL});
    return 0;
}

/* Determines the version that a record creates, based on the newest version of its key. Returns 0
 * if nothing changes. */
static int version_of(struct partition *p, const struct record *r, struct item_parts *parts,
                      char room[KVS_KEY_SIZE_MAX])
{
    const struct item *it;

    parts->key = r->key;
    parts->partition_key = r->partition_key;
    if (r->kind == RECORD_PUT) {
        parts->value = r->value;
        parts->content_type = r->content_type;
        parts->indexes = r->indexes;
        parts->expires_at_ms = r->expires_at_ms;
        return 1;
    }
    it = newest_version(&p->items, r->key, r->partition_key);
    if (it == NULL || (it->flags & ITEM_TOMBSTONE) != 0) {
        return 0; /* deleted by a later record, which the snapshot already includes */
    }
    if (r->kind == RECORD_TOUCH) {
        version_parts(&p->items, it, parts, room);
        parts->expires_at_ms = r->expires_at_ms;
    } else {
        parts->tombstone = 1;
    }
    return 1;
}

int record_apply(struct partition *p, const struct record *r, uint32_t epoch, uint64_t offset,
                 struct kvs_error *err)
{
    struct item_parts parts = {0};
    char room[KVS_KEY_SIZE_MAX];
    struct item *fresh;
    int rc;

    if (r->kind == RECORD_ANSWER || r->kind == RECORD_REPLY) {
        return answer_apply(p, r, offset) == 0 ? 0 : no_memory(err);
    }
    if (r->kind == RECORD_TRACES) { /* B9: they stay even if the record is rolled back */
        rc = traces_load(p, r->answers);
        if (rc == KVS_ECORRUPT) {
            return kvs_err(err, KVS_EFORMAT, "the traces in a batch cannot be decoded");
        }
        return rc != 0 ? no_memory(err) : apply_nothing(p, err);
    }
    times_note(&p->log, &r->origin);
    if (r->kind == RECORD_NOOP || !version_of(p, r, &parts, room)) {
        return apply_nothing(p, err);
    }
    parts.epoch = epoch;
    parts.offset = offset;
    p->items.work++;
    fresh = item_make(&p->items, &parts);
    if (fresh == NULL) {
        return no_memory(err);
    }
    /* Keys that an index cannot store are left out, as they were when the item was written. */
    rc = secondaries_add(&p->items, fresh, NULL);
    if (rc == 0) {
        rc = version_apply(&p->items, fresh);
        if (rc != 0) {
            secondaries_remove(&p->items, fresh);
        }
    }
    if (rc != 0) {
        item_discard(&p->items, fresh);
        return no_memory(err);
    }
    return 0;
}
