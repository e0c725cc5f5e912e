/* SPDX-License-Identifier: MIT
 *
 * Keeps transactions away from partitions that a backup has paused (T15), from tables that are
 * being deleted (T16), and from tables that a restore has replaced in part (T17); see
 * transactions.h. */
#include "api/transactions/transactions.h"
#include "features/transactions/times.h"

static int names_closed_table(const struct map *m, const struct batch_request *b)
{
    for (const struct named_table *n = b->tables; n != NULL; n = n->next) {
        const struct table *t = map_table_by_name(m, n->name);

        if (t != NULL && t->is_closed) {
            return 1;
        }
    }
    return 0;
}

static int names_table_to_replace(const struct map *m, const struct batch_request *b,
                                  uint64_t source)
{
    for (const struct named_table *n = b->tables; n != NULL; n = n->next) {
        const struct table *t = map_table_by_name(m, n->name);

        if (t != NULL && t->replaced_from == source) {
            return 1;
        }
    }
    return 0;
}

static int mixes_old_and_restored(const struct map *m, const struct batch_request *b)
{
    for (const struct named_table *n = b->tables; n != NULL; n = n->next) {
        const struct table *t = map_table_by_name(m, n->name);

        if (t != NULL && t->restored_from != 0 && names_table_to_replace(m, b, t->restored_from)) {
            return 1;
        }
    }
    return 0;
}

const char *transaction_bar(const struct coordinator *c)
{
    const struct map *m = loop_here(c->route.svc)->map;

    if (m == NULL || !m->has_barred || c->b->tables->next == NULL) {
        return NULL;
    }
    if (!c->only_reads && names_closed_table(m, c->b)) {
        return "a table of this transaction is being deleted";
    }
    if (mixes_old_and_restored(m, c->b)) {
        return "a restore has replaced some tables of this transaction, but not yet the others: "
               "wait for it, repeat its command, or cancel its jobs";
    }
    return NULL;
}

enum trouble decision_trouble(const struct coordinator *c, const struct partition *home)
{
    if (!attempt_is_spread(&c->attempt)) {
        return TROUBLE_NONE;
    }
    if (transaction_bar(c) != NULL) {
        return TROUBLE_STALE;
    }
    return partition_is_paused(home) ? TROUBLE_COLLISION : TROUBLE_NONE;
}

int prepare_is_barred(struct storage *s, const struct table *t, uint32_t home_id)
{
    const struct map *m = loop_here(s)->map;
    const struct table *home;

    if (!m->has_barred || home_id == t->first_id) {
        return 0;
    }
    home = map_table_of_lineage(m, home_id);
    return t->is_closed || (home != NULL && home->is_closed);
}
