/* SPDX-License-Identifier: MIT
 *
 * Probations that do not wait long enough (R21, R22); see cluster.h.
 *
 * If the leader then lacks a committed record, the partition has *forked*. Clients would notice, so
 * they hear nothing more, but troubles and operators go on. The late replica has to stay until an
 * operator decides, the status has to name it, and electing it has to bring the record back. */
#include <inttypes.h>

#include "api/api.h"
#include "cluster.h"
#include "kvs/batch.h"
#include "machine/state.h"

#define PASSED_MAX 256u
#define SETTLE_MS  15000u

struct late {
    /* A partition whose probation has ended without an eligible replica. */
    struct passed {
        uint64_t stream;
        uint32_t first_id;        /* of its table */
        uint32_t epoch;           /* of that probation */
        struct version committed; /* the end of what was committed before, if the leader lacks it */
        struct slots awaited;
        int is_back; /* the operator has elected the replica that kept its records */
    } passed[PASSED_MAX];
    uint32_t count, is_due, is_deciding;
    const char *status;
};

void late_begin(struct world *w)
{
    w->late = world_alloc(sizeof *w->late);
    operator_set(w, "{\"late_replica_wait\":\"1s\"}");
}

static const struct meta_partition *truth_of(const struct world *w, uint64_t stream)
{
    const struct meta_table *t = state_table_by_id(watch_truth(w), stream >> 32);

    return t == NULL ? NULL : &t->partitions[(uint32_t)stream];
}

static const struct node *node_at(const struct world *w, uint32_t slot)
{
    return world_node(w, watch_truth(w)->nodes[slot].id);
}

static int has(const struct part *part, struct version end)
{
    uint32_t epoch = 0;
    uint64_t offset = 0;

    if (part != NULL) {
        partition_epoch_end(part->partition, end.epoch, &epoch, &offset);
    }
    return epoch == end.epoch && offset >= end.offset;
}

static struct passed *passed_find(const struct late *l, uint64_t stream)
{
    for (uint32_t i = l == NULL ? 0 : l->count; i > 0; i--) {
        if (l->passed[i - 1].stream == stream) {
            return (struct passed *)(uintptr_t)&l->passed[i - 1];
        }
    }
    return NULL;
}

int late_has_forked(const struct world *w, uint64_t stream)
{
    const struct passed *p = passed_find(w->late, stream);

    return p != NULL && p->committed.offset != 0;
}

void late_trusted(const struct node *n, const struct part *part, struct version committed)
{
    struct world *w = n->world;
    struct passed *p = passed_find(w->late, part->stream);

    if (p != NULL && p->committed.offset == 0 && committed.epoch < p->epoch &&
        committed.offset > 0 && !has(part, committed)) {
        world_tell(w, "partition %" PRIx64 " has forked", part->stream);
        p->committed = committed;
        w->has_forked = 1;
    }
}

/* Whether no late replica can be expected to have the records any more. */
static int is_excused(const struct world *w, const struct passed *p)
{
    for (uint8_t i = 0; i < p->awaited.count; i++) {
        const struct meta_node *n = &watch_truth(w)->nodes[p->awaited.at[i]];
        const struct node *node = world_node(w, n->id);

        if (!node->is_harmed && !node->was_wiped && !node->was_removed) {
            return 0;
        }
    }
    return 1;
}

static void KVS_NORETURN end(const char *how)
{
    (void)printf(" a partition has forked, and %s\n", how);
    world_exit(0);
}

static void passings_note(struct world *w)
{
    const struct meta_state *truth = watch_truth(w);
    struct late *l = w->late;

    for (uint32_t k = 0; k < truth->table_count; k++) {
        for (uint32_t i = 0; i < truth->tables[k]->spec.partitions; i++) {
            const struct meta_partition *p = &truth->tables[k]->partitions[i];
            uint64_t stream = kvs_stream(truth->tables[k]->id, i);
            const struct passed *former = passed_find(l, stream);

            if (p->unawaited_epoch > (former == NULL ? 0 : former->epoch) &&
                !late_has_forked(w, stream) && l->count < PASSED_MAX) {
                l->passed[l->count++] =
                    (struct passed){.stream = stream,
                                    .first_id = state_first_id(truth->tables[k]),
                                    .epoch = p->unawaited_epoch,
                                    .awaited = state_slots_in(p, IN_KEPT)};
            }
        }
    }
}

static int was_dropped(const struct world *w, const struct passed *p)
{
    const struct meta_state *truth = watch_truth(w);
    uint32_t k = 0;

    while (k < truth->table_count && state_first_id(truth->tables[k]) != p->first_id) {
        k++;
    }
    return k == truth->table_count;
}

void late_agreed(struct world *w)
{
    if (w->late == NULL || w->late->is_deciding) {
        return;
    }
    passings_note(w);
    for (const struct passed *p = w->late->passed; p < w->late->passed + w->late->count; p++) {
        const struct meta_partition *now = truth_of(w, p->stream);

        if (p->committed.offset == 0 ||
            (now == NULL ? was_dropped(w, p) : state_count_in(now, IN_KEPT) > 0)) {
            continue;
        }
        if (is_excused(w, p)) {
            end("its other copy is gone, too");
        }
        world_fail(w, "partition %" PRIx64 " has given up committed records in silence", p->stream);
    }
}

/* ---- the operator ---------------------------------------------------------------------------- */

void late_decide(struct world *w)
{
    const struct meta_state *truth = watch_truth(w);

    for (uint32_t k = 0; w->late != NULL && k < truth->table_count; k++) {
        for (uint32_t i = 0; i < truth->tables[k]->spec.partitions; i++) {
            const struct meta_partition *p = &truth->tables[k]->partitions[i];

            if (p->leader >= 0 && state_count_in(p, IN_KEEPING) > 0 && p->unawaited_epoch != 0) {
                operator_release(w, truth->tables[k]->name, i, p->partition_epoch);
            }
        }
    }
}

static void on_status(struct exchange *x, int rc)
{
    x->world->late->status = rc == 0 && x->status == 200 ? x->reply.ptr : NULL;
}

static void ask_for_status(struct world *w)
{
    static const char *const NONE[] = {NULL};

    w->late->status = NULL;
    while (w->late->status == NULL) {
        wire_ask(w, agreed_leader(w)->index, "cluster.get", NONE, NULL, NULL, on_status, NULL);
        world_run(w, 500);
    }
}

/* Returns 0 if the status does not name the partition. */
static int bring_back(struct world *w, const struct passed *p)
{
    const struct meta_table *t = state_table_by_id(watch_truth(w), p->stream >> 32);
    const struct slots keeping = state_slots_in(&t->partitions[(uint32_t)p->stream], IN_KEEPING);
    const struct meta_partition *now;
    char subject[KVS_TABLE_NAME_SIZE_MAX + 32];
    uint8_t i = 0;

    while (i < keeping.count &&
           !has(replica_on(node_at(w, keeping.at[i]), p->stream), p->committed)) {
        i++;
    }
    if (i == keeping.count && is_excused(w, p)) {
        end("its other copy is gone, too");
    }
    if (i == keeping.count) {
        world_fail(w, "partition %" PRIx64 " has forked, but no replica keeps its records",
                   p->stream);
    }
    (void)snprintf(subject, sizeof subject, "partitions diff %s/%u\"", t->name,
                   (uint32_t)p->stream);
    if (strstr(w->late->status, subject) == NULL) {
        return 0;
    }
    w->late->is_deciding = 1;
    operator_recover(w, t->name, (uint32_t)p->stream, node_at(w, keeping.at[i])->id);
    world_run(w, 3000);
    now = truth_of(w, p->stream);
    if (now != NULL &&
        (now->leader < 0 ||
         !has(replica_on(node_at(w, (uint32_t)now->leader), p->stream), p->committed))) {
        world_fail(w, "partition %" PRIx64 " does not get its records back", p->stream);
    }
    return 1;
}

/* The status names only so many partitions of a server, and the others when these are resolved.
 * Returns whether any are left. */
static int bring_named_back(struct world *w)
{
    const struct passed *left = NULL;
    int has_named = 0;

    ask_for_status(w);
    for (struct passed *p = w->late->passed; p < w->late->passed + w->late->count; p++) {
        if (p->committed.offset == 0 || p->is_back || truth_of(w, p->stream) == NULL) {
            continue;
        }
        p->is_back = bring_back(w, p);
        has_named |= p->is_back;
        left = p->is_back ? left : p;
    }
    if (left != NULL && !has_named) {
        world_fail(w, "partition %" PRIx64 " has forked, but the status is silent", left->stream);
    }
    return left != NULL;
}

void late_judge(struct world *w)
{
    struct late *l = w->late;

    if (!w->has_forked || !l->is_due) {
        return;
    }
    l->is_due = 0;
    w->wire.is_truthful = 1;
    world_run(w, SETTLE_MS);
    while (bring_named_back(w)) {
    }
    end("the operator has got its records back");
}

void late_troubles_end(struct world *w)
{
    if (w->late != NULL) {
        w->late->is_due = 1;
        late_judge(w);
    }
}
