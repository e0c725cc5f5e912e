/* SPDX-License-Identifier: MIT
 *
 * U21: gives the record of a delete the value that it removes; see operations.h. A delete must work
 * when nothing else does, so it goes without that value if there is no room. */
#include "operations/operations.h"

/* Such values fill a batch only so far, which leaves room for patches and for the response. */
#define PREVIOUS_BATCH_MAX (32u << 20)

static int disk_has_room(const struct partition *p)
{
    const struct kvs_persistence_ops *journal = p->conf.persistence;

    if (disk_is_full(&p->log) || full_until(&p->log) != 0) {
        return 0;
    }
    return journal->is_full == NULL || !journal->is_full(p->conf.persistence_self);
}

void previous_attach(struct partition *p, struct batch *b, const struct item *it, struct record *r)
{
    size_t end = b->promised > b->buf.len ? b->promised : b->buf.len;
    char room[KVS_KEY_SIZE_MAX];
    struct item_parts parts;
    struct record kept = *r;

    version_parts(&p->items, it, &parts, room);
    kept.previous = PREVIOUS_KEPT;
    kept.value = parts.value;
    kept.content_type = parts.content_type;
    end += parts.value.len + parts.content_type.len;
    if (end > PREVIOUS_BATCH_MAX || !disk_has_room(p) || record_reserve(&b->buf, &kept) != 0) {
        r->previous = PREVIOUS_LOST;
        return;
    }
    b->promised = end;
    *r = kept;
}
