/* SPDX-License-Identifier: MIT
 *
 * Names the tables whose items an unfinished transaction holds, and the partition that each waits
 * for. The storage servers report intents that are older than a few seconds. That is a reason at
 * once if the partition that decides them refuses writes, and otherwise after a minute. */
#include "health.h"

#define SHOWN_MAX 100u

struct hold {
    const struct meta_table *table, *home;
    uint32_t partition; /* of the home */
};

static void hold_add(struct look *l, const struct hold *h, const char *cause)
{
    char home[KVS_TABLE_NAME_SIZE_MAX + 12] = "another table";
    char text[160 + sizeof home], advice[256 + 3 * sizeof home];
    int may_name = table_is_in(h->home, l->globs);

    (void)snprintf(advice, sizeof advice,
                   "give all partitions a leader and enough replicas in sync, and free full disks");
    if (may_name) {
        (void)snprintf(home, sizeof home, "%s/%u", h->home->name, h->partition);
    }
    if (may_name && cause != NULL) {
        (void)snprintf(advice, sizeof advice,
                       "start the servers that have %s. Only if %s is lost for good, free the "
                       "items with: kvsctl tables delete %s --force",
                       home, h->home->name, h->home->name);
    }
    (void)snprintf(text, sizeof text,
                   "has items that cannot be read or written: their transaction waits for %s, %s",
                   home, cause != NULL ? cause : "and has not finished for a minute");
    look_add(l, "bad", h->table->name, "transaction_stuck", text, advice);
    if (may_name) {
        (void)json_object_set_new(json_array_get(l->reasons, json_array_size(l->reasons) - 1),
                                  "waits_for", json_string(home));
    }
}

/* Returns whether the entry of a heartbeat is valid, and about a table that the caller may see. */
static int hold_read(const struct look *l, const json_t *entry, struct hold *ret)
{
    const struct meta_state *s = &l->self->view->state;
    json_int_t partition = json_integer_value(json_array_get(entry, 2));

    ret->table = state_table_by_id(s, (uint32_t)json_integer_value(json_array_get(entry, 0)));
    ret->home = state_table_by_id(s, (uint32_t)json_integer_value(json_array_get(entry, 1)));
    ret->partition = (uint32_t)partition;
    return ret->table != NULL && ret->home != NULL && partition >= 0 &&
           partition < ret->home->spec.partitions && table_is_in(ret->table, l->globs);
}

/* Why the home cannot decide, or NULL. */
static const char *cause_of(const struct hold *h)
{
    static const char *const CAUSES[REFUSALS + 1] = {
        [NO_LEADER] = "which has no leader", [TOO_FEW] = "which has too few replicas in sync"};

    return CAUSES[refusal_of(h->home, &h->home->partitions[h->partition])];
}

static int is_among(const struct hold *h, const struct hold *all, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (all[i].table == h->table && all[i].home == h->home) {
            return 1;
        }
    }
    return 0;
}

void look_held(struct look *l)
{
    struct hold shown[SHOWN_MAX], h;
    uint32_t count = 0;

    for (uint32_t slot = 0; slot < l->self->view->state.node_count; slot++) {
        const json_t *entries = traffic_held(l->self, slot);

        for (size_t i = 0; i < json_array_size(entries) && count < SHOWN_MAX; i++) {
            const json_t *entry = json_array_get(entries, i);

            if (!hold_read(l, entry, &h) || is_among(&h, shown, count)) {
                continue;
            }
            if (cause_of(&h) != NULL || json_is_true(json_array_get(entry, 3))) {
                hold_add(l, &h, cause_of(&h));
                shown[count++] = h;
            }
        }
    }
}
