/* SPDX-License-Identifier: MIT
 *
 * Walks through the keys under all prefixes of a schema, in the order of their positions; see
 * index.h. Prefixes may overlap, so a key can be next for several of them. */
#include "index.h"

static size_t prefix_count(const struct key_walk *w)
{
    return (size_t)(w->prefixes.end - w->prefixes.at);
}

static int ahead_find(struct step *s, struct key_walk *w, size_t i, struct kvs_slice after)
{
    if (!s->call->walk(s->call, w->prefixes.at[i], after, &w->ahead[i])) {
        return step_fail(s);
    }
    return step_spend(s, WORK_PER_US / 4);
}

static void lowest_choose(struct key_walk *w)
{
    w->key = (struct kvs_command_key){0};
    for (size_t i = 0; i < prefix_count(w); i++) {
        const struct kvs_command_key *key = &w->ahead[i];

        if (key->name.ptr != NULL &&
            (w->key.name.ptr == NULL || kvs_slice_cmp(key->position, w->key.position) < 0)) {
            w->key = *key;
        }
    }
}

int keys_begin(struct step *s, const struct schema *schema, struct kvs_slice after,
               struct key_walk *ret)
{
    *ret = (struct key_walk){.prefixes = schema->prefixes};
    ret->ahead = step_alloc(s, prefix_count(ret), sizeof *ret->ahead);
    if (ret->ahead == NULL) {
        return 0;
    }
    for (size_t i = 0; i < prefix_count(ret); i++) {
        if (!ahead_find(s, ret, i, after)) {
            return 0;
        }
    }
    lowest_choose(ret);
    return 1;
}

int keys_next(struct step *s, struct key_walk *w)
{
    KVS_ASSERT(s->search->host, w->key.name.ptr != NULL);
    for (size_t i = 0; i < prefix_count(w); i++) {
        if (w->ahead[i].name.ptr != NULL && kvs_slice_eq(w->ahead[i].position, w->key.position) &&
            !ahead_find(s, w, i, w->key.position)) {
            return 0;
        }
    }
    lowest_choose(w);
    return 1;
}
