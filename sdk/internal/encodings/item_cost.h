/* SPDX-License-Identifier: MIT
 *
 * What the storage service needs for an item. Every estimate of memory begins with this. */
#ifndef KVS_ITEM_COST_H
#define KVS_ITEM_COST_H

/* Bytes of memory besides its key and value: its header, the rounding of its size, and its place in
 * the primary key index. The test packing/test_fitting.py compares this with a server. */
#define ITEM_COST 30u

#endif
