/* SPDX-License-Identifier: MIT
 *
 * Finds the procedure that an item belongs to; see keys.h. */
#include "keys.h"
#include "kvs/hashing.h"

void layouts_find(const struct kvs_host *host, struct layouts *ret)
{
    struct layout l;
    const void *ops;

    ret->count = 0;
    for (uint32_t i = 0;
         ret->count < LAYOUTS_MAX &&
         host->each(host->ctx, KVS_KIND_PROCEDURE, i, &l.name, &ops, &l.procedure.self) == 0;
         i++) {
        l.procedure.ops = ops;
        l.of = l.procedure.ops->layout;
        if (l.of != NULL && layout_flaw(l.of) == NULL && l.procedure.ops->removed != NULL) {
            ret->all[ret->count++] = l;
        }
    }
}

const struct layout *layout_of(const struct layouts *all, const struct kvs_txn_item *item,
                               enum item_role *ret_role)
{
    *ret_role = ITEM_OTHER;
    for (const struct layout *l = all->all; l < all->all + all->count; l++) {
        *ret_role = layout_role(l->of, item->key, item->content_type);
        if (*ret_role != ITEM_OTHER) {
            return l;
        }
    }
    return NULL;
}

int layout_describe(const struct layout *l, const struct kvs_txn_item *item, struct kvs_head *ret)
{
    *ret = (struct kvs_head){.name = item->key};
    if (l == NULL || layout_role(l->of, item->key, item->content_type) != ITEM_DESCRIBED) {
        return 0;
    }
    return l->of->describe(l->procedure.self, item, ret);
}

void selection_init(struct selection *zeroed, const struct kvs_host *host, struct kvs_slice prefix,
                    int is_exact)
{
    layouts_find(host, &zeroed->layouts);
    zeroed->is_exact = is_exact;
    zeroed->prefix_len = prefix.len;
    memcpy(zeroed->prefix, prefix.ptr, prefix.len);
}

static uint32_t bit_of(struct kvs_slice id)
{
    return (uint32_t)(kvs_hash64(id, 0) % SELECTION_BITS);
}

int selection_takes(struct selection *s, const struct item_view *view, int is_in_order)
{
    const struct kvs_txn_item item = {view->key, view->value, view->content_type, 0};
    const struct kvs_slice prefix = kvs_slice(s->prefix, s->prefix_len);
    int is_taken = bytes_begin(item.key, prefix), is_head;
    enum item_role role;
    const struct layout *l = layout_of(&s->layouts, &item, &role);
    struct kvs_head told;
    uint32_t bit;

    if (role == ITEM_MARKER || role == ITEM_PART) {
        bit = bit_of(layout_id(l->of, item.key));
        s->has_all_heads |= is_in_order;
        return is_taken || !s->has_all_heads || (s->ids[bit / 8] >> bit % 8 & 1) != 0;
    }
    if (s->is_exact && !kvs_slice_eq(item.key, prefix) &&
        !kvs_slice_eq_str(item.content_type, KVS_PART_TYPE)) {
        s->has_all_heads |= is_in_order && kvs_slice_cmp(item.key, prefix) > 0;
        return 0;
    }
    if (role != ITEM_DESCRIBED || !(is_taken || bytes_begin_str(item.key, l->of->alias_prefix))) {
        /* A server that lacks the procedure cannot tell whose a part is. */
        return is_taken || (l == NULL && kvs_slice_eq_str(item.content_type, KVS_PART_TYPE));
    }
    is_head = layout_describe(l, &item, &told) > 0;
    is_taken |= bytes_begin(told.name, prefix);
    if (is_taken && is_head) {
        bit = bit_of(told.id);
        s->ids[bit / 8] |= (uint8_t)(1u << bit % 8);
    }
    return is_taken;
}
