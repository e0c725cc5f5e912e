/* SPDX-License-Identifier: MIT
 *
 * Transactions name items by *holds*: a hash of the name, whose lowest bit says whether the item is
 * written. A collision of two hashes only makes a request wait. Lists of holds have eight bytes for
 * each, as kvs_buf_u64 writes them. */
#ifndef STORAGE_HOLD_H
#define STORAGE_HOLD_H

#include "partition.h"

#define HOLD_WRITES 1u

uint64_t hold_of(const struct write_op *op);
/* Whether any request may have to wait, or partition_holds_upkeep has work. */
int partition_has_holds(const struct partition *p);

#endif
