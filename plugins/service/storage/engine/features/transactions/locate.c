/* SPDX-License-Identifier: MIT
 *
 * T11: since which offset an item has been as it is; see steps.h.
 *
 * An item that exists has that offset. For missing ones, the partition remembers where the last
 * delete was among all names with the same few bits of their hash. It begins with that when it is
 * first asked, so other partitions pay one test for each delete. */
#include "features/transactions/transactions_private.h"

static uint64_t *delete_end_of(const struct partition *p, uint64_t word)
{
    return &p->delete_ends->offsets[(word >> 1) % KVS_ARRAY_COUNT(p->delete_ends->offsets)];
}

void delete_ends_note(struct partition *p, const struct item *tombstone)
{
    uint64_t *end = delete_end_of(p, hold_of_name(item_name(tombstone)));

    *end = *end > p->items.leo ? *end : p->items.leo + 1; /* a rollback may have lowered leo */
}

struct version partition_locate(struct partition *p)
{
    if (p->delete_ends == NULL) {
        p->delete_ends = kvs_xcalloc(p->host, &storage_other, sizeof *p->delete_ends);
        for (size_t i = 0; i < KVS_ARRAY_COUNT(p->delete_ends->offsets); i++) {
            p->delete_ends->offsets[i] = p->items.leo;
        }
    }
    return (struct version){p->conf.leader_epoch, p->items.hw};
}

int partition_unchanged_since(struct partition *p, const struct write_op *op,
                              struct version *ret_since)
{
    const struct item *it = newest_version(&p->items, op->key, op->partition_key);

    if (it != NULL && item_expired(it, kvs_now_ms(p->host))) {
        return 0; /* no record says when that has happened */
    }
    if (it == NULL && p->delete_ends == NULL) {
        return 0;
    }
    ret_since->epoch = p->conf.leader_epoch;
    ret_since->offset = it != NULL ? item_offset(it) + 1 : *delete_end_of(p, hold_of(op));
    return 1;
}
