/* SPDX-License-Identifier: MIT
 *
 * S5: when a successor takes over, each of its in-sync replicas has exactly its share of the items
 * that its parent had at the cut, and a higher epoch; see cluster.h. */
#include <inttypes.h>

#include "api/api.h"
#include "cluster.h"
#include "features/divide.h"
#include "machine/state.h"

#define TABLE_IDS_MAX 256u

struct shares {
    struct {
        uint32_t table, successor, freeze;
    } split; /* before the entry that is being applied, like the next two */
    uint32_t count, highest_epoch;
    /* By child: the digest of its items in the parent, and the freeze in which it was taken. */
    uint64_t digests[SPLIT_COUNT_MAX];
    uint32_t freezes[SPLIT_COUNT_MAX];
    struct {
        uint32_t id, count;
    } parents[TABLE_IDS_MAX]; /* by the id of a table */
};

/* Adds the items of a page to the digests of their partitions in the table `t`. */
static void page_add(const struct meta_table *t, struct kvs_slice page, uint64_t *digests)
{
    while (page.len > 0) {
        struct kvs_reader in = kvs_read_begin(page);
        const char *begin = page.ptr;
        struct record r;

        (void)kvs_read_varint(&in);
        (void)kvs_read_varint(&in);
        page = in.rest;
        if (record_take(&page, &r) == 0 && r.kind == RECORD_PUT) {
            digests[kvs_hash_bucket2(r.partition_key.len > 0 ? r.partition_key : r.key, t->seed,
                                     t->roots, t->spec.partitions)] +=
                kvs_hash64(kvs_slice(begin, (size_t)(page.ptr - begin)), 0) | 1;
        }
    }
}

static void digests_take(const struct world *w, const struct meta_table *t, const struct part *part,
                         uint64_t digests[SPLIT_COUNT_MAX])
{
    static const struct kvs_mem_tag TAG = {"shares"};
    struct kvs_buf page, meta, next;
    uint64_t offset;
    uint32_t done;

    kvs_buf_init(&page, watch_truth(w)->host, &TAG);
    kvs_buf_init(&meta, watch_truth(w)->host, &TAG);
    kvs_buf_init(&next, watch_truth(w)->host, &TAG);
    if (partition_export(part->partition, kvs_slice(NULL, 0), INT32_MAX, &page, &meta, &offset,
                         &next, &done) != 0 ||
        !done) {
        world_fail(w, "partition %" PRIx64 " cannot be read", part->stream);
    }
    memset(digests, 0, SPLIT_COUNT_MAX * sizeof *digests);
    page_add(t, kvs_buf_slice(&page), digests);
    kvs_buf_fini(&page);
    kvs_buf_fini(&meta);
    kvs_buf_fini(&next);
}

void shares_committed(const struct node *n, const struct part *part)
{
    const struct meta_state *truth = watch_truth(n->world);
    struct shares *all = n->world->shares;
    uint64_t digests[SPLIT_COUNT_MAX];
    struct meta_table successor;
    uint32_t children;

    if (truth->split.freeze == 0 || truth->split.table != part->stream >> 32 ||
        partition_now(part->partition).epoch < truth->split.freeze) {
        return;
    }
    state_successor(truth, &successor);
    digests_take(n->world, &successor, part, digests);
    children =
        truth->split.partitions / state_table_by_id(truth, truth->split.table)->spec.partitions;
    for (uint32_t i = part->number * children; i < (part->number + 1) * children; i++) {
        all->digests[i] = digests[i];
        all->freezes[i] = truth->split.freeze;
    }
}

void shares_copied(const struct node *n, const struct part *part)
{
    const struct meta_split *split = &watch_truth(n->world)->split;
    struct version cut;

    if (split->freeze != 0 && split->successor == part->stream >> 32 &&
        partition_find_cut(part->partition, split->freeze, &cut) &&
        partition_leo(part->partition) > cut.offset + 1) {
        world_fail(n->world, "partition %" PRIx64 " on %s has records after the cut", part->stream,
                   n->id);
    }
}

void shares_before(struct world *w)
{
    const struct meta_state *truth = watch_truth(w);
    const struct meta_table *t = state_table_by_id(truth, truth->split.table);

    w->shares = w->shares != NULL ? w->shares : world_alloc(sizeof *w->shares);
    w->shares->split.table = truth->split.table;
    w->shares->split.successor = truth->split.successor;
    w->shares->split.freeze = truth->split.freeze;
    w->shares->count = t == NULL ? 0 : t->spec.partitions;
    w->shares->highest_epoch = 0;
    for (uint32_t i = 0; i < w->shares->count; i++) {
        if (t->partitions[i].leader_epoch > w->shares->highest_epoch) {
            w->shares->highest_epoch = t->partitions[i].leader_epoch;
        }
    }
}

static void child_check(const struct world *w, const struct meta_table *t, uint32_t i)
{
    const struct meta_partition *p = &t->partitions[i];
    const struct shares *all = w->shares;
    uint64_t stream = kvs_stream(t->id, i);

    if (all->freezes[i] != all->split.freeze) {
        world_fail(w, "partition %" PRIx64 " takes over, but its parent has committed no cut",
                   stream);
    }
    if (p->leader_epoch <= all->highest_epoch) {
        world_fail(w, "partition %" PRIx64 " begins in an epoch that its parents had", stream);
    }
    for (uint8_t r = 0; r < state_count_in(p, IN_ISR); r++) {
        const struct meta_node *member = &watch_truth(w)->nodes[state_slots_in(p, IN_ISR).at[r]];
        const struct part *part = replica_on(world_node(w, member->id), stream);
        uint64_t digests[SPLIT_COUNT_MAX], sum = 0;

        if (part == NULL || part->svc->node_epoch != member->node_epoch) {
            continue; /* it has just lost its power */
        }
        digests_take(w, t, part, digests);
        for (uint32_t k = 0; k < t->spec.partitions; k++) {
            sum += digests[k];
        }
        if (digests[i] != all->digests[i] || sum != digests[i]) {
            world_fail(w, "partition %" PRIx64 " on %s does not have its share of its parent",
                       stream, member->id);
        }
    }
}

void shares_after(struct world *w)
{
    struct shares *all = w->shares;
    const struct meta_table *t = state_table_by_id(watch_truth(w), all->split.successor);

    if (t == NULL) {
        return;
    }
    all->parents[t->id % TABLE_IDS_MAX].id = all->split.table;
    all->parents[t->id % TABLE_IDS_MAX].count = all->count;
    for (uint32_t i = 0; i < t->spec.partitions; i++) {
        child_check(w, t, i);
    }
}

uint32_t shares_parent(const struct world *w, uint32_t table_id, uint32_t *ret_count)
{
    *ret_count = w->shares->parents[table_id % TABLE_IDS_MAX].count;
    return w->shares->parents[table_id % TABLE_IDS_MAX].id;
}
