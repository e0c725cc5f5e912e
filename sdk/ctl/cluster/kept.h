/* SPDX-License-Identifier: MIT
 *
 * The writes that a replica keeps and its leader lacks, compared with the table as it is now.
 *
 * Of each item, only the result of these writes matters. It is *missing* if the partition has not
 * changed the item since the copies parted. Items are *tied* if they were written together or have
 * the same partition key; all are if a large collection of Redis is among them. Tied items are
 * brought back together or not at all.
 *
 * The parts of such a collection change only together with its head. Otherwise they are *needless*:
 * the table still uses its own, or its cleaner deletes them. And a head comes back only if the
 * table still has the collection, or the kept writes have all of it. */
#ifndef CTL_KEPT_H
#define CTL_KEPT_H

#include "frame/ctl.h"

enum kept_state {
    KEPT_MISSING,
    KEPT_SAME,     /* the table has this result */
    KEPT_NEEDLESS, /* a part of a collection whose head is not written */
    KEPT_NEWER,    /* the table has changed the item otherwise */
    KEPT_TIED,     /* it is missing, but the table has changed one that it is tied to */
    KEPT_UNSURE,   /* it is absent, and the leader no longer knows whether it has deleted it */
    KEPT_STATES
};

/* The order in which tied items are written if they take several batches. A server deletes the
 * entries of a marker that has no head, and the expired fields of a head that has an alarm.
 * TURN_HEAD is for the keys at which a large collection is, or will be. */
enum kept_turn { TURN_ENTRY, TURN_OTHER, TURN_HEAD, TURN_ALARM, TURN_MARKER };

struct kept_item {
    json_t *change; /* the last one, as partitions.log returns it */
    struct kvs_result *now;
    enum kept_state state;
    enum kept_turn turn;
    int was_changed; /* by the leader, also if to the same result */
    size_t tie;      /* the index of an item that stands for all that it is tied to */
};

struct kept {
    struct ctl *ctl;
    const char *table, *path; /* path: of the partition */
    const char *node;
    int is_forced;      /* ties count only for collections, and unsure items are missing */
    uint64_t fork;      /* the offset at which the copies have parted */
    struct kvs_buf all; /* of struct kept_item */
    uint64_t counts[KEPT_STATES];
    struct kvs_buf collections; /* only during kept_read, like the next */
    json_t *ids;                /* the index of each among them */
};

static inline size_t kept_count(const struct kept *k)
{
    return k->all.len / sizeof(struct kept_item);
}

static inline struct kept_item *kept_at(const struct kept *k, size_t i)
{
    return (struct kept_item *)(void *)k->all.ptr + i;
}

/* Reads and compares what k->node keeps. Returns 0 after printing the reason if that fails. */
int kept_read(struct kept *k);
void kept_fini(struct kept *k);
/* A member of a change that is text, or bytes in base64; ptr is NULL if it is missing. */
struct kvs_slice kept_bytes(struct ctl *ctl, const json_t *change, const char *name);
/* Whether the result is that the item does not exist. */
int kept_is_gone(const json_t *change);
int kept_is_touch(const json_t *change);

#endif
