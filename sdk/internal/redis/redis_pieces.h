/* SPDX-License-Identifier: MIT
 *
 * Joins a string of Redis that is kept in pieces, for those who read it as an item. The format is
 * in format.md of procedure-redis. */
#ifndef ENCODINGS_REDIS_PIECES_H
#define ENCODINGS_REDIS_PIECES_H

#include "redis_items.h"

struct redis_pieces {
    uint64_t len;     /* of the string */
    uint64_t missing; /* pieces that are still to be added */
    struct kvs_slice packed;
    char prefix[ENTRY_SPACE_AT + 1]; /* of the items that hold those */
};

/* Returns 1 if the item is the head of such a string. `value` begins behind a long key. */
int redis_pieces_open(struct kvs_slice content_type, struct kvs_slice value,
                      struct redis_pieces *ret);
/* Fills the `len` bytes of the string with what the head has. */
void redis_pieces_begin(struct redis_pieces *p, char *string);
/* Adds the piece that this item holds. Returns 0 if it is none of this string. */
int redis_pieces_add(struct redis_pieces *p, struct kvs_slice key, struct kvs_slice value,
                     char *string);

#endif
