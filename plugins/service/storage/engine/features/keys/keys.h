/* SPDX-License-Identifier: MIT
 *
 * The large keys of any procedure; see struct kvs_layout and large_keys.h.
 *
 *   layouts.c  finds the procedure of an item; selects the items of some keys for a backup
 *   load.c     installs a key as a whole
 *   inspect.c  finds and repairs torn keys, and parts without an owner
 *   ids.c      what these two do with all parts of one id */
#ifndef STORAGE_KEYS_H
#define STORAGE_KEYS_H

#include "features/procedures/procedures.h"
#include "large_keys.h"

#define LAYOUTS_MAX    16u
#define SELECTION_BITS (1u << 18)

struct layout {
    const struct kvs_layout *of;
    const char *name;
    struct procedure procedure;
};

struct layouts {
    uint32_t count;
    struct layout all[LAYOUTS_MAX];
};

void layouts_find(const struct kvs_host *host, struct layouts *ret);
/* Returns NULL, and ITEM_OTHER, if none has the item. */
const struct layout *layout_of(const struct layouts *all, const struct kvs_txn_item *item,
                               enum item_role *ret_role);
/* Like kvs_layout.describe, for any item. */
int layout_describe(const struct layout *l, const struct kvs_txn_item *item, struct kvs_head *ret);

/* The keys with a prefix, and their parts. It may let some other parts pass. */
struct selection {
    struct layouts layouts;
    size_t prefix_len;
    char prefix[KVS_KEY_SIZE_MAX];
    int is_exact; /* the prefix is the whole key of an item */
    int has_all_heads;
    uint8_t ids[SELECTION_BITS / 8]; /* a bit for the hash of each */
};

void selection_init(struct selection *zeroed, const struct kvs_host *host, struct kvs_slice prefix,
                    int is_exact);
/* is_in_order: all items with lower keys have been offered. */
int selection_takes(struct selection *s, const struct item_view *item, int is_in_order);

struct load_step {
    uint32_t flags;
    uint64_t number, total_plus_one;
    struct kvs_txn_item head;
    struct kvs_slice parts;
};

int load_step_read(struct kvs_slice body, struct load_step *ret); /* 0 if it is malformed */

/* For procedure_call.task. Their output is JSON. The input is a step; a cursor; and the key that a
 * finding names. */
task_fn keys_load_task, keys_check_task, keys_repair_task;

#endif
