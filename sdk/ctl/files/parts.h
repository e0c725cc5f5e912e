/* SPDX-License-Identifier: MIT
 *
 * Keeps the large collections of Redis whole in exports and imports.
 *
 * Such a collection is a head under its key, a marker from its id to that key, and entries under
 * its id; see redis_items.h. Sorted by key, as in an export, all heads come before all markers, and
 * those before all entries. */
#ifndef CTL_PARTS_H
#define CTL_PARTS_H

#include "files/files.h"

struct parts {
    struct ctl *ctl;
    const char *table;
    json_t *keys;           /* a set: keys of heads whose parts are exported, or not imported */
    json_t *ids;            /* a set: the ids of those that are not imported */
    struct kvs_buf heads;   /* of struct head: those that were exported */
    struct kvs_buf markers; /* of struct kvs_op: those that were imported */
};

void parts_init(struct parts *p, struct ctl *ctl, const char *table);
void parts_fini(struct parts *p);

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

/* Called before these puts are sent. Deletes the entries of collections that they replace, which
 * would mix with the imported ones. */
enum outcome parts_prepare(struct parts *p, const struct kvs_op *ops, size_t count);
/* Whether this is a part of a collection that --if-absent has left as it is. */
int parts_is_kept(const struct parts *p, const struct kvs_op *op);
/* Writes the markers again that are missing. A server deletes that of a collection that has
 * expired, and without it would keep the entries that have come since. */
enum outcome parts_finish(struct parts *p);

#endif
