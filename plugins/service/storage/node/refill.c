/* SPDX-License-Identifier: MIT
 *
 * Whether this server has caught up since its start; see host->refilling_set. Runs on loop 0.
 *
 * It waits for the tables that it was behind in when it joined, and for each of them only once. So
 * what later moves, splits, restores and slow moments do to its replicas does not count. Nor does
 * a replica that cannot catch up, such as one without a leader: all servers may have one. */
#include "node/session.h"

static int is_behind(const struct placement *p, int me)
{
    return placement_has(p, me) && !p->adding && !placement_is_in_sync(p, me) && !p->is_keeping;
}

static void tell(const struct storage *s, const char *reason)
{
    s->host->refilling_set(s->host->ctx, reason);
}

/* Returns whether it is behind in the table, and adds the replicas that can catch up. */
static int table_look(const struct table *t, int me, uint32_t *count)
{
    int is_awaited = 0;

    for (uint32_t k = 0; t != NULL && t->refusal == NULL && k < t->partition_count; k++) {
        if (is_behind(&t->placements[k], me)) {
            is_awaited = 1;
            *count += t->placements[k].leader >= 0;
        }
    }
    return is_awaited;
}

void refill_look(struct storage *s)
{
    const struct map *m = s->newest;
    uint32_t count = 0, left = 0;
    char text[64];

    if (s->refilling == NULL) {
        s->refilling = kvs_arena_xcalloc(&s->states, (m->table_count + 1) * sizeof *s->refilling);
        for (uint32_t i = 0, n = 0; i < m->table_count; i++) {
            if (!m->tables[i]->limits.is_copy && m->tables[i]->parent_id == 0) {
                s->refilling[n++] = m->tables[i]->first_id;
            }
        }
    }
    for (const uint32_t *id = s->refilling; *id != 0; id++) {
        if (table_look(map_table_of_lineage(m, *id), m->me, &count)) {
            s->refilling[left++] = *id;
        }
    }
    s->refilling[left] = 0;
    (void)snprintf(text, sizeof text, "%u of its replicas have yet to catch up", count);
    tell(s, count > 0 ? text : "");
}
