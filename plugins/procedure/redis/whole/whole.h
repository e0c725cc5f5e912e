/* SPDX-License-Identifier: MIT
 *
 * Spread collections as the large keys of struct kvs_layout.
 *
 *   layout.c   the functions of that contract
 *   verify.c   whether a head agrees with its parts
 *   salvage.c  makes a sound collection of a torn one
 *
 * Unlike commands, these trust nothing that a head says about its parts. */
#ifndef REDIS_WHOLE_H
#define REDIS_WHOLE_H

#include "store/leaves/leaves.h"

extern const struct kvs_layout redis_layout;

/* An entry as it is stored, loose, in a block or in a leaf. It is valid until the next one. The
 * members in an ordered leaf come as NAMED entries. */
struct stored_entry {
    enum space space;
    struct kvs_slice name, value; /* from a block of a stream, a value only `with_messages` */
};

/* Reads all parts of a collection, in the order of their keys. */
struct survey {
    struct collection *of;
    int with_messages;
    void (*take)(struct survey *s, const struct stored_entry *e);
    /* Its results. */
    struct part_census census;
    uint64_t block_counts[2], damaged_count;
    uint64_t leaf_entry_count, stray_count; /* strays are where no lookup would find them */
    /* The key of the last entry of the leaf before the current item. */
    size_t last_len;
    char last[LEAF_KEY_SIZE];
};

void survey_run(struct survey *s);

/* Returns 0 or KVS_ECORRUPT, which means nothing if the unit has failed. */
int collection_verify(struct collection *k, const struct head_parts *told, struct kvs_error *err);
/* For builds with AddressSanitizer, if KVS_VERIFY_WRITES is set: aborts if this command has left
 * one of its keys unsound. Tests that tear collections on purpose run without it. */
void written_verify(struct call *c);
/* Writes a new collection under its key. Returns 0 if no member is left for that. */
int collection_salvage(struct collection *k);

#endif
