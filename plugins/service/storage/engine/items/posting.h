/* SPDX-License-Identifier: MIT
 *
 * How the files of the engine post what a partition holds to the account of its server. One of
 * these must follow whatever changes that; for the records of the open batch, when the batch is
 * sealed. */
#ifndef STORAGE_POSTING_H
#define STORAGE_POSTING_H

#include "partition.h"

void partition_post(struct partition *p);
/* After each write: posts if the partition has grown by SMALL_WRITE, so that the open batch hides
 * little from the next one. */
void post_growth(struct partition *p);
/* Faster, if only superseded versions were freed since p->item_bytes had this value. */
void post_freed(struct partition *p, uint64_t before_bytes);

#endif
