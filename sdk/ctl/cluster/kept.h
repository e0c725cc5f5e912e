/* SPDX-License-Identifier: MIT
 *
 * The writes that a replica keeps and its leader lacks, compared with the table as it is now.
 *
 * Of each item, only the result of these writes matters. It is *missing* if the partition has not
 * changed the item since the copies parted. Items are *tied* if they were written together or have
 * the same partition key, or belong to the same large key. Tied items are
 * brought back together or not at all.
 *
 * The parts of such a key change only together with its head. Otherwise they are *needless*:
 * the table still uses its own, or its cleaner deletes them. And a head comes back only if the
 * table still has the key, or the kept writes have all of it. */
#ifndef CTL_KEPT_H
#define CTL_KEPT_H

#include "whole/whole.h"

enum kept_state {
    KEPT_MISSING,
    KEPT_SAME,     /* the table has this result, but perhaps from another write */
    KEPT_NEEDLESS, /* a part of a collection whose head is not written */
    KEPT_NEWER,    /* the table has changed the item otherwise */
    KEPT_TIED,     /* it is missing, but the table has changed one that it is tied to */
    KEPT_UNSURE,   /* it is absent, and the leader no longer knows whether it has deleted it */
    KEPT_STATES
};

/* The order in which tied items are written if they take several batches. A server deletes the
 * parts of a marker that has no head, and acts on derived parts at once. TURN_HEAD is for the keys
 * at which a large one is, or will be. A renamed key that is loaded precedes the end of its former
 * name, which has the parts that a repeated merge needs. */
enum kept_turn { TURN_PART, TURN_OTHER, TURN_RENAMED, TURN_HEAD, TURN_DERIVED, TURN_MARKER };

/* What is known about the large key with one id. */
struct kept_key {
    const struct kvs_layout *layout;
    struct kvs_slice id;
    json_t *changes;     /* of its parts, by their keys */
    int was_written;     /* the kept writes have had a head with this id */
    int lives;           /* their result has one */
    int has_kept_marker; /* their result has its marker, so they have created or renamed it */
    uint64_t part_count; /* in their result */
    int was_looked_up, has_marker;      /* in the table */
    struct kvs_slice scope, kept_scope; /* the partition keys of these two markers */
    int is_held;   /* the head that the table's marker names exists, and is among the kept items */
    size_t anchor; /* the index of that item, or else of any of its own; SIZE_MAX at first */
    int is_aside,
        is_merged; /* its parts are not written in place; an earlier merge has loaded it */
};

struct kept_item {
    json_t *change; /* the last one, as partitions.log returns it */
    struct kvs_result *now;
    size_t key;  /* the index of the large key whose head, marker or part it is; or 0 */
    int is_part; /* or a marker */
    /* Of a head. */
    size_t id_at;
    uint64_t part_count;
    int is_loaded;
    json_t *lease; /* once it is: the delete that has to be in its batch */
    enum kept_state state;
    enum kept_turn turn;
    int was_changed; /* by the leader, also if to the same result */
    size_t tie;      /* the index of an item that stands for all that it is tied to */
};

struct kept {
    struct ctl *ctl;
    const char *table, *path; /* path: of the partition */
    uint64_t partition;
    const char *node;
    int is_forced;      /* ties count only for collections, and unsure items are missing */
    uint64_t fork;      /* the offset at which the copies have parted */
    struct kvs_buf all; /* of struct kept_item */
    uint64_t counts[KEPT_STATES];
    struct layouts layouts;
    struct kvs_buf keys; /* of struct kept_key; the first is empty, and stands for none */
    json_t *ids;         /* the index of each among them */
    int has_parts;       /* so all that come back are written as if they were tied */
    int is_repeated;     /* one of them `is_merged` */
};

static inline size_t kept_count(const struct kept *k)
{
    return k->all.len / sizeof(struct kept_item);
}

static inline struct kept_item *kept_at(const struct kept *k, size_t i)
{
    return (struct kept_item *)(void *)k->all.ptr + i;
}

static inline struct kept_key *kept_key_of(const struct kept *k, const struct kept_item *it)
{
    return (struct kept_key *)(void *)k->keys.ptr + it->key;
}

/* Reads and compares what k->node keeps. Returns 0 after printing the reason if that fails. */
int kept_read(struct kept *k);
void kept_fini(struct kept *k);
/* A member of a change that is text, or bytes in base64; ptr is NULL if it is missing. */
struct kvs_slice kept_bytes(struct ctl *ctl, const json_t *change, const char *name);
/* Whether the result is that the item does not exist. */
int kept_is_gone(const json_t *change);
int kept_is_touch(const json_t *change);
struct kvs_txn_item kept_as_item(struct ctl *ctl, const json_t *change);

/* ---- kept_large.c ---------------------------------------------------------------------------- */

/* Sets `is_merged` for a head that the table has changed. Returns 0 after printing a failure. */
int kept_recognize(struct kept *k, const struct kept_item *head);
/* Takes the parts out of the missing items, and marks the heads that then need kept_load. */
void kept_set_aside(struct kept *k);
enum outcome kept_load(struct kept *k);
void kept_drop(struct kept *k); /* what it has loaded, if the heads were not written */
/* After the heads: deletes the former parts that no procedure sees, for their partition key. */
enum outcome kept_sweep(const struct kept *k);

#endif
