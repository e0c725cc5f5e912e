/* SPDX-License-Identifier: MIT
 *
 * Finds values by parent and name; see model.h. */
#include "model.h"

#include "kvs/batch.h" /* kvs_crc32c */

#define SLOTS_MIN 64u

static struct value **slot_of(const struct values *all, const struct value *parent,
                              struct kvs_slice name)
{
    uint32_t at = kvs_crc32c((uint32_t)((uintptr_t)parent >> 4), name.ptr, name.len);

    for (;; at++) {
        struct value **slot = &all->slots[at & (all->slot_count - 1)];

        if (*slot == NULL || ((*slot)->parent == parent && kvs_slice_eq((*slot)->name, name))) {
            return slot;
        }
    }
}

static int grow(struct values *all)
{
    struct values more = {all->arena, NULL, all->slot_count == 0 ? SLOTS_MIN : 4 * all->slot_count,
                          all->count};

    more.slots = kvs_arena_alloc(all->arena, more.slot_count * sizeof(struct value *));
    if (more.slots == NULL) {
        return KVS_ENOMEM;
    }
    memset(more.slots, 0, more.slot_count * sizeof(struct value *));
    for (uint32_t i = 0; i < all->slot_count; i++) {
        if (all->slots[i] != NULL) {
            *slot_of(&more, all->slots[i]->parent, all->slots[i]->name) = all->slots[i];
        }
    }
    *all = more;
    return 0;
}

struct value *value_find(const struct values *all, const struct value *parent,
                         struct kvs_slice name)
{
    struct value *v = all->slot_count == 0 ? NULL : *slot_of(all, parent, name);

    return v == NULL || v->born != parent->age ? NULL : v;
}

struct value *value_member(struct values *all, struct value *parent, struct kvs_slice name)
{
    struct value **slot, *v;

    if (2 * all->count >= all->slot_count && grow(all) != 0) {
        return NULL;
    }
    slot = slot_of(all, parent, name);
    v = *slot;
    if (v != NULL && v->born == parent->age) {
        return v;
    }
    if (v == NULL) {
        v = kvs_arena_alloc(all->arena, sizeof *v);
        if (v == NULL) {
            return NULL;
        }
        memset(v, 0, sizeof *v);
        all->count++;
    } else { /* a member that existed before its parent was cleared */
        *v = (struct value){.age = v->age + 1};
    }
    v->parent = parent;
    v->name = name;
    v->born = parent->age;
    *(parent->last == NULL ? &parent->child : &parent->last->next) = v;
    parent->last = v;
    parent->count++;
    *slot = v;
    return v;
}

void value_copy(struct value *to, const struct value *from)
{
    to->key = from->key;
    to->own = from->own;
    to->dotted_len = from->dotted_len;
    to->text = from->text;
    to->kind = from->kind;
    to->state = from->state;
    to->path = from->path;
    to->line = from->line;
    to->column = from->column;
}

void value_clear(struct value *parent)
{
    parent->child = parent->last = parent->self = NULL;
    parent->count = 0;
    parent->age++;
}
