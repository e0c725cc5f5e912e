/* SPDX-License-Identifier: MIT
 *
 * Finds the parts of the large collections of Redis in a table, for exports and imports.
 *
 * Such a collection is a head under its key, a marker from its id to that key, and entries under
 * its id; see redis_items.h. Sorted by key, as in an export, all heads come before all markers, and
 * those before all entries. */
#ifndef CTL_PARTS_H
#define CTL_PARTS_H

#include "files/files.h"
#include "redis_items.h"

struct parts {
    struct ctl *ctl;
    const char *table;
    json_t *keys;         /* a set: long keys of heads whose parts are exported */
    struct kvs_buf heads; /* of struct head: those that were exported */
};

void parts_init(struct parts *p, struct ctl *ctl, const char *table);
void parts_fini(struct parts *p);

/* A ptr that is NULL stays so. */
struct kvs_slice bytes_copy(struct kvs_arena *arena, struct kvs_slice bytes);

void map_set(json_t *map, struct kvs_slice name, json_t *take_value);

/* `prefix` is that of markers, entries or alarms. */
int is_part(struct kvs_slice key, const char *content_type, const char *prefix);

typedef enum outcome (*item_fn)(void *arg, const struct kvs_item *item);

/* Passes on, sorted by key, what belongs to the keys of Redis with this prefix, but is not stored
 * under it: keys that are too long for an item, markers and entries. Those below the key `from`
 * may be left out. */
enum outcome parts_select(struct parts *p, struct kvs_slice prefix, struct kvs_slice from,
                          item_fn take, void *arg);
/* Remembers a line of the export, if it has a head. */
void parts_note(struct parts *p, struct kvs_slice line);
/* Warns if one of these heads has changed, since its entries may then be of another moment. */
enum outcome parts_verify(struct parts *p);

/* Lists the table. An outcome of `take` other than DONE ends that. */
enum outcome parts_list(struct parts *p, const struct kvs_query *query, item_fn take, void *arg);
/* Adds the entries with this id to a census. */
enum outcome parts_count(struct parts *p, struct kvs_slice id, int needs_values,
                         struct part_census *c);
/* Writes the entries with this id under another one, with these KVS_OP_ flags. */
enum outcome parts_copy(struct parts *p, struct kvs_slice id, const char *to_id, uint32_t flags);
/* Deletes the entries with this id, unless it has a marker. */
enum outcome parts_vacate(struct parts *p, struct kvs_slice id, int *ret_is_vacant);

#endif
