/* SPDX-License-Identifier: MIT
 *
 * What a partition gives to one of its children while its table is split (S3, S5); see
 * splitting.md. The child gets the whole log, in which the records of other items are empty,
 * so it has the offsets and epochs of its parent, and the remembered responses for its items. */
#ifndef STORAGE_DIVIDE_H
#define STORAGE_DIVIDE_H

#include "layout/record.h"
#include "operations/answers/results.h"

/* Decides which items belong to the child. */
struct sieve {
    /* `key` is the partition key of an item, or else its key. */
    int (*keeps)(const struct sieve *s, struct kvs_slice key);
    /* Whether this put of a page can be divided at all. */
    int (*suits)(const struct sieve *s, const struct record *put);
    struct homes homes;
};

/* Removes other items from a page of partition_export. The last page gets a mark, so that the child
 * counts as incomplete until its log has everything that is committed now. *ret_items: how many the
 * page had. Returns KVS_ENOMEM, or KVS_ECONFLICT if an item does not suit. */
int partition_divide_page(struct partition *p, const struct sieve *sieve, uint32_t is_last,
                          struct kvs_buf *page, uint64_t *ret_items);

/* A part of the log on its way to a child. */
struct division {
    const struct sieve *sieve;
    uint64_t stream; /* of the child */
    uint64_t next;   /* where a batch begins; it advances */
    uint64_t end;    /* no batch that begins here or later is given; at most the high watermark */
    int64_t room;    /* how many bytes may still be read */
    struct kvs_buf out;
};

/* Appends batches to d->out, from memory. Returns KVS_ENOTFOUND if the first one is no longer
 * there: then read it from the journal, and call partition_divide_of. Other codes: KVS_ENOMEM,
 * KVS_ECORRUPT, and those of the codec. */
int partition_divide(struct partition *p, struct division *d);
/* The same for batches from the journal. KVS_ENOTFOUND: they do not begin at d->next. */
int partition_divide_of(struct partition *p, struct kvs_slice batches, struct division *d);
/* For the child `p`, whose journal has given it batches of an ancestor. KVS_ENOTFOUND: the first
 * one does not belong to its log. */
int partition_inherit(struct partition *p, struct kvs_slice batches, struct division *d);

/* S4: finds the first record of the epoch `freeze` or a later one. Returns 0 unless that is
 * committed. */
int partition_find_cut(const struct partition *p, uint32_t freeze, struct version *ret_cut);

#endif
