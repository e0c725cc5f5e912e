/* SPDX-License-Identifier: MIT
 *
 * How the files of the engine post what a partition holds to the account of its server. One of
 * these must follow whatever changes that; for the records of the open batch, when the batch is
 * sealed. */
#ifndef STORAGE_POSTING_H
#define STORAGE_POSTING_H

#include "partition.h"

struct items;

struct posting {
    struct holding posted;      /* what the account has */
    uint64_t posted_item_bytes; /* items.item_bytes at that time */
    uint32_t is_incoming;       /* see partition_incoming_set */
    /* The layers above keep the other members up to date. */
    const struct kvs_index_map *answers; /* the index of the responses with an idempotency key */
    uint64_t answer_bytes;               /* the size of those responses */
    uint64_t inherited_bytes;            /* a part of that; see table_limits.inherited_before_ms */
    uint64_t reply_bytes;   /* the responses to numbered calls, which are not forgotten at will */
    uint64_t trace_bytes;   /* the traces of dropped responses */
    uint64_t expired_bytes; /* see struct holding */
};

struct holding items_holding(const struct items *items);
void items_withdraw(struct items *items);
void items_post(struct items *items);
/* After each write: posts if the partition has grown by SMALL_WRITE, so that the open batch hides
 * little from the next one. */
void post_growth(struct items *items);
/* Faster, if only superseded versions were freed since items->item_bytes had this value. */
void post_freed(struct items *items, uint64_t before_bytes);

#endif
