/* SPDX-License-Identifier: MIT
 *
 * What procedures keep for a partition; see calls.h.
 *
 * The state of a procedure is discarded with the leadership, and so are the counts of deletes: this
 * replica may be rebuilt before it leads again. */
#include "calls.h"

#define WORTH_PART 8u /* of the memory of a partition; to save less is not worth advice */

/* S4: a freeze begins a new epoch, and the leader may step down until its appends are complete. Its
 * leadership goes on, unless the log has records of another leader. */
static int outlasts_freeze(const struct partition *p)
{
    uint32_t former = 0;
    uint64_t end;

    if (!p->conf.limits.is_frozen || p->procedures.states == NULL) {
        return 0;
    }
    if (p->log.role != PARTITION_LEADER) {
        return p->conf.leader_epoch == p->procedures.epoch;
    }
    log_epoch_end(&p->log, p->conf.leader_epoch - 1, &former, &end);
    return former <= p->procedures.epoch;
}

void procedures_check(struct partition *p)
{
    if (p->log.role != PARTITION_LEADER || p->procedures.epoch != p->conf.leader_epoch) {
        if (!outlasts_freeze(p)) {
            procedures_free(p);
        }
        p->procedures.epoch = p->conf.leader_epoch;
    }
}

void *procedure_state(struct partition *p, struct procedure procedure)
{
    struct procedure_state *s = p->procedures.states;

    if (procedure.ops->open == NULL) {
        return procedure.self;
    }
    while (s != NULL && s->ops != procedure.ops) {
        s = s->next;
    }
    if (s == NULL) {
        s = kvs_xcalloc(p->host, &storage_other, sizeof *s);
        *s = (struct procedure_state){p->procedures.states, procedure.ops,
                                      procedure.ops->open(procedure.self), 0};
        p->procedures.states = s;
    }
    return s->state;
}

void procedures_wake(struct partition *p)
{
    struct procedure one;
    const char *name;
    const void *ops;

    procedures_check(p);
    if (p->items.part_count == 0 || p->log.role != PARTITION_LEADER || p->log.closing) {
        return;
    }
    for (uint32_t i = 0;
         p->host->each(p->host->ctx, KVS_KIND_PROCEDURE, i, &name, &ops, &one.self) == 0; i++) {
        one.ops = ops;
        if (one.ops->removed != NULL) {
            (void)procedure_state(p, one);
        }
    }
}

uint64_t partition_packable_bytes(const struct partition *p)
{
    uint64_t bytes = 0;

    for (const struct procedure_state *s = p->procedures.states; s != NULL; s = s->next) {
        if (s->ops->packable != NULL) {
            bytes += s->ops->packable(s->state);
        }
    }
    return bytes > p->items.live_bytes / WORTH_PART ? bytes : 0;
}

struct change {
    struct kvs_txn_change told; /* must be first */
    struct partition *p;
};

static void change_wake(const struct kvs_txn_change *told, struct kvs_slice key)
{
    if (key.len > 0 && key.len <= KVS_KEY_SIZE_MAX) {
        watches_wake(((const struct change *)told)->p, key);
    }
}

static const struct kvs_txn_item *version_tell(const struct partition *p, const struct item *it,
                                               struct kvs_txn_item *ret,
                                               char room[KVS_KEY_SIZE_MAX])
{
    struct item_parts parts;

    if (it == NULL || (it->flags & ITEM_TOMBSTONE) != 0 || item_partition_key_len(it) > 0) {
        return NULL;
    }
    version_parts(&p->items, it, &parts, room);
    *ret = (struct kvs_txn_item){parts.key, parts.value, parts.content_type, parts.expires_at_ms};
    return kvs_slice_eq_str(parts.content_type, KVS_PART_TYPE) ? NULL : ret;
}

void procedures_tell_change(struct partition *p, enum kvs_txn_cause cause,
                            const struct item *before, const struct item *after)
{
    for (const struct procedure_state *s = p->procedures.states; s != NULL; s = s->next) {
        struct change c = {{sizeof c.told, cause, NULL, NULL, change_wake}, p};
        struct kvs_txn_item items[2];
        char rooms[2][KVS_KEY_SIZE_MAX];

        if (s->ops->changed == NULL || s->ops->observes == NULL ||
            (p->log.role != PARTITION_LEADER && cause != KVS_CAUSE_UNDONE) ||
            !s->ops->observes(s->state)) {
            continue;
        }
        c.told.before = version_tell(p, before, &items[0], rooms[0]);
        c.told.after = version_tell(p, after, &items[1], rooms[1]);
        if (c.told.before != NULL || c.told.after != NULL || cause == KVS_CAUSE_UNDONE) {
            s->ops->changed(s->state, &c.told);
        }
    }
}

void procedures_tell_writes(struct partition *p, uint64_t from)
{
    for (uint64_t offset = from; offset < p->items.leo; offset++) {
        const struct pending *record = pending_at(&p->items, offset);

        procedures_tell_change(p, KVS_CAUSE_WRITTEN, record->previous, record->item);
    }
}

void procedures_rely(struct partition *p, uint64_t from)
{
    p->procedures.announced = p->items.leo > from ? p->items.leo : p->procedures.announced;
}

void procedures_free(struct partition *p)
{
    while (p->procedures.states != NULL) {
        struct procedure_state *s = p->procedures.states;

        p->procedures.states = s->next;
        s->ops->close(s->state);
        kvs_free(p->host, &storage_other, s, sizeof *s);
    }
    kvs_free(p->host, &storage_other, p->procedures.deletes, sizeof *p->procedures.deletes);
    p->procedures.deletes = NULL;
    p->eviction.parts_leaving = p->procedures.announced = 0;
}
