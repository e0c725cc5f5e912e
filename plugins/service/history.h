/* SPDX-License-Identifier: MIT
 *
 * R23: how metadata and storage servers notice that the metadata was set back.
 *
 * Versions alone do not show it, since an older copy goes on counting. So each metadata leader
 * draws a random number, its era, and the state lists the recent eras with their first versions. A
 * version and its era name one state, as index and term name an entry of a Raft log. */
#ifndef KVS_SERVICE_HISTORY_H
#define KVS_SERVICE_HISTORY_H

#include <jansson.h>
#include <stdint.h>

#define HISTORY_ERA_MAX 32u

struct history {
    struct era {
        json_int_t first_version, id;
    } eras[HISTORY_ERA_MAX]; /* [count], oldest first */
    uint64_t count;
};

/* The newest map that a storage server has used. All 0: none with an era. */
struct seen_map {
    json_int_t version, era, next_table_id;
    json_int_t table_created_at; /* of its newest table, in Unix ms */
    json_int_t split_id;         /* S5: of the table that was split last; 0: none was */
    /* N5: of the table that was renamed last, its first id << 32 | its number of renamings; or
     * 0. */
    json_int_t naming;
};

/* Whether the state with this history and version is the one that was seen, or follows from it.
 * That is assumed for a map from before the oldest era. */
static inline int history_has(const struct history *h, uint64_t version,
                              const struct seen_map *seen)
{
    uint64_t n = h->count;

    while (n > 0 && h->eras[n - 1].first_version > seen->version) {
        n--;
    }
    return seen->era == 0 || ((uint64_t)seen->version <= version && h->count > 0 &&
                              (n == 0 || h->eras[n - 1].id == seen->era));
}

/* [[first version, id], ..]; NULL if there are no eras. */
static inline json_t *history_json(const struct history *h)
{
    json_t *list = h->count == 0 ? NULL : json_array();

    for (uint64_t i = 0; i < h->count; i++) {
        (void)json_array_append_new(list,
                                    json_pack("[I, I]", h->eras[i].first_version, h->eras[i].id));
    }
    return list;
}

static inline void history_parse(const json_t *list, struct history *ret)
{
    ret->count = 0;
    for (size_t i = 0; i < json_array_size(list) && i < HISTORY_ERA_MAX; i++) {
        const json_t *era = json_array_get(list, i);

        ret->eras[ret->count++] = (struct era){json_integer_value(json_array_get(era, 0)),
                                               json_integer_value(json_array_get(era, 1))};
    }
}

/* The members in a list; NULL if nothing was seen. */
static inline json_t *seen_map_json(const struct seen_map *seen)
{
    return seen->era == 0
               ? NULL
               : json_pack("[I, I, I, I, o*, o*]", seen->version, seen->era, seen->next_table_id,
                           seen->table_created_at,
                           (seen->split_id | seen->naming) == 0 ? NULL
                                                                : json_integer(seen->split_id),
                           seen->naming == 0 ? NULL : json_integer(seen->naming));
}

static inline struct seen_map seen_map_read(const json_t *list)
{
    struct seen_map seen = {
        json_integer_value(json_array_get(list, 0)), json_integer_value(json_array_get(list, 1)),
        json_integer_value(json_array_get(list, 2)), json_integer_value(json_array_get(list, 3)),
        json_integer_value(json_array_get(list, 4)), json_integer_value(json_array_get(list, 5))};
    int is_valid = seen.era != 0 && seen.version > 0 && seen.version < (json_int_t)1 << 52 &&
                   seen.next_table_id >= 0 && seen.next_table_id <= INT32_MAX;

    return is_valid ? seen : (struct seen_map){0};
}

#endif
