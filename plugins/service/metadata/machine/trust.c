/* SPDX-License-Identifier: MIT
 *
 * R8, R20: which replicas stay eligible when their node may have lost data; see machine.h. */
#include "kvs/batch.h"
#include "machine.h"

/* After durability is raised, a node needs the new map and a sync, which may be a minute away. */
#define SYNCED_AFTER_MS 120000u

/* "heard":[[slot, node epoch, progress], ..] is what heartbeats have told the leader. */
void trust_heard(struct meta_work *w, const json_t *cmd)
{
    json_int_t slot, epoch, progress;
    size_t i;
    json_t *v;

    json_array_foreach(json_object_get(cmd, "heard"), i, v)
    {
        if (json_unpack(v, "[III]", &slot, &epoch, &progress) == 0 && slot >= 0 &&
            slot < w->s->node_count && w->s->nodes[slot].node_epoch == (uint64_t)epoch &&
            (json_int_t)w->s->nodes[slot].progress < progress) {
            w->s->nodes[slot].progress = (uint64_t)progress;
            w->s->nodes[slot].progress_at = w->now;
        }
    }
}

void trust_durability(const struct meta_work *w, struct meta_table *t, const struct meta_spec *spec)
{
    if (w->level >= KVS_LEVEL_PROOF && t->spec.syncs_later && !spec->syncs_later &&
        w->now < INT64_MAX - SYNCED_AFTER_MS) {
        t->unsynced_until = w->now + SYNCED_AFTER_MS;
    }
}

static int may_be_unsynced(const struct meta_table *t, const struct meta_node *n)
{
    return t->spec.syncs_later || n->progress_at < t->unsynced_until;
}

static int is_damaged(const json_t *damaged, uint64_t stream)
{
    size_t low = 0, high = json_array_size(damaged);

    while (low < high) {
        size_t middle = low + (high - low) / 2;
        uint64_t found = (uint64_t)json_integer_value(json_array_get(damaged, middle));

        if (found == stream) {
            return 1;
        }
        if (found < stream) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return json_is_true(damaged);
}

void trust_update(const struct meta_work *w, struct meta_table *t, uint32_t i, uint32_t slot,
                  const struct evidence *e)
{
    struct meta_partition *p = &t->partitions[i];
    int may_lack = e->loss == LOSS_POSSIBLE ||
                   (e->loss == LOSS_UNSYNCED && may_be_unsynced(t, &w->s->nodes[slot]));

    if (e->is_restart && state_slot_in(p->damaged, p->damaged_count, slot)) {
        slots_remove(p->damaged, &p->damaged_count, slot); /* its files may be back */
        slots_add(p->elr, &p->elr_count, slot);
    }
    if (e->loss == LOSS_ALL) {
        slots_remove(p->elr, &p->elr_count, slot);
        slots_remove(p->last_known, &p->last_known_count, slot);
    }
    if (p->doubted == slot + 1 &&
        (e->loss >= LOSS_CERTAIN || is_damaged(e->damaged, kvs_stream(t->id, i)))) {
        p->doubted = 0;
    }
    if (!state_slot_in(p->elr, p->elr_count, slot)) {
        return;
    }
    p->elr_restarted |= e->is_restart && w->level >= KVS_LEVEL_PROOF;
    /* Doubt alone does not remove the last eligible replica: no other is known to have more. */
    if (e->loss == LOSS_CERTAIN || (may_lack && p->isr_count + p->elr_count > 1)) {
        slots_remove(p->elr, &p->elr_count, slot);
        slots_add(p->last_known, &p->last_known_count, slot);
        if (w->level >= KVS_LEVEL_SURVIVORS && e->is_restart && e->loss != LOSS_CERTAIN &&
            !is_damaged(e->damaged, kvs_stream(t->id, i))) {
            p->doubted = (uint16_t)(slot + 1);
        }
    } else if (is_damaged(e->damaged, kvs_stream(t->id, i))) {
        slots_remove(p->elr, &p->elr_count, slot);
        slots_add(p->damaged, &p->damaged_count, slot);
    }
}

void trust_recall(struct meta_partition *p)
{
    uint32_t slot = p->doubted - 1u;

    if (p->doubted == 0 || !state_slot_in(p->last_known, p->last_known_count, slot)) {
        p->doubted = 0;
    } else if (p->isr_count + p->elr_count == 0 && p->probation_epoch == 0) {
        slots_remove(p->last_known, &p->last_known_count, slot);
        slots_add(p->elr, &p->elr_count, slot);
        p->doubted = 0;
    }
}
