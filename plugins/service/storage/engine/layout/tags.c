/* SPDX-License-Identifier: MIT
 *
 * The tags under which the engine allocates memory. */
#include "layout/tags.h"

const struct kvs_mem_tag storage_items = {"storage.items"};
const struct kvs_mem_tag storage_index = {"storage.index"};
const struct kvs_mem_tag storage_batches = {"storage.batches"};
const struct kvs_mem_tag storage_other = {"storage.other"};
