/* SPDX-License-Identifier: MIT
 *
 * R8, R20: what the end of a session says about the data of a replica; see machine.h. */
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

    if (e->is_restart) {
        roster_note(p, slot, ON_RESTART);
    }
    if (e->loss == LOSS_ALL) {
        roster_note(p, slot, ON_EMPTY_DISK);
    }
    p->elr_restarted |=
        e->is_restart && w->level >= KVS_LEVEL_PROOF && state_is_in(p, slot, IN_ELR);
    if (e->loss == LOSS_CERTAIN) {
        roster_note(p, slot, ON_SETBACK);
    }
    if (e->loss == LOSS_POSSIBLE ||
        (e->loss == LOSS_UNSYNCED && may_be_unsynced(t, &w->s->nodes[slot]))) {
        roster_note(p, slot,
                    e->is_restart && w->level >= KVS_LEVEL_SURVIVORS ? ON_DOUBT : ON_DISTRUST);
    }
    if (is_damaged(e->damaged, kvs_stream(t->id, i))) {
        roster_note(p, slot, ON_DAMAGE);
    }
    if (state_is_in(p, slot, 1u << STANDING_DOUBTED)) {
        roster_note_others(p, (int32_t)slot, ON_ANOTHER_DOUBTED);
    }
}
