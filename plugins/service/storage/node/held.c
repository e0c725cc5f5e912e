/* SPDX-License-Identifier: MIT
 *
 * The report of tables that transactions hold; see held.h. */
#include "node/held.h"
#include "features/transactions/steps.h"
#include "node/node.h"

#define HELD_MS  3000u /* T7: by then, requests for the items fail */
#define STUCK_MS 60000u

/* An entry is one word, so that another loop can read it. From its highest bits on, it has the id
 * of the table, that of the home's table, the home's partition, and whether STUCK_MS has passed. */
#define ID_BITS        25u
#define ID_MAX         ((UINT32_C(1) << ID_BITS) - 1)
#define HOME_SHIFT     14u
#define PARTITION_MASK ((UINT32_C(1) << (HOME_SHIFT - 1)) - 1)

KVS_STATIC_ASSERT(KVS_PARTITION_COUNT_MAX <= PARTITION_MASK, "a partition fits into an entry");

struct visit {
    struct held *held;
    const struct map *map;
    uint32_t table_id;
};

static void intent_note(void *visit, const struct note_view *note, uint64_t age_ms)
{
    const struct visit *v = visit;
    const struct table *home = map_table_of_lineage(v->map, note->home_id);
    struct held *held = v->held;
    uint64_t pair;

    if (home == NULL || home->id > ID_MAX || v->table_id > ID_MAX || held->count == HELD_MAX) {
        return;
    }
    pair = (uint64_t)v->table_id << ID_BITS | home->id;
    for (uint32_t i = 0; i < held->count; i++) {
        if (held->entries[i] >> HOME_SHIFT == pair) {
            held->entries[i] |= age_ms > STUCK_MS;
            return;
        }
    }
    held->entries[held->count++] = pair << HOME_SHIFT |
                                   (uint64_t)table_partition(home, note->home_key) << 1 |
                                   (age_ms > STUCK_MS);
}

void held_note(struct held *held, const struct table *t, const struct part *part)
{
    partition_old_intents(part->partition, HELD_MS, intent_note,
                          &(struct visit){held, loop_here(part->svc)->map, t->id});
}

void held_show(const struct loop *l, const struct held *held)
{
    for (uint32_t i = 0; i < HELD_MAX; i++) {
        atomic_store_explicit(&l->svc->sums[l->index].held[i], held->entries[i],
                              memory_order_relaxed);
    }
}

json_t *held_report(const struct storage *s)
{
    json_t *list = NULL;

    for (uint32_t k = 0; k < s->host->loop_count; k++) {
        for (uint32_t i = 0; i < HELD_MAX; i++) {
            uint64_t entry = atomic_load_explicit(&s->sums[k].held[i], memory_order_relaxed);

            if (entry == 0) {
                break;
            }
            list = list != NULL ? list : json_array();
            (void)json_array_append_new(
                list, json_pack("[I, I, I, b]", (json_int_t)(entry >> (HOME_SHIFT + ID_BITS)),
                                (json_int_t)(entry >> HOME_SHIFT & ID_MAX),
                                (json_int_t)(entry >> 1 & PARTITION_MASK), (int)(entry & 1)));
        }
    }
    return list;
}
