/* SPDX-License-Identifier: MIT
 *
 * The tags under which the engine allocates memory. The metrics show their sizes. */
#ifndef STORAGE_TAGS_H
#define STORAGE_TAGS_H

#include "kvs/host.h"

extern const struct kvs_mem_tag storage_items, storage_index, storage_batches, storage_other;

#endif
