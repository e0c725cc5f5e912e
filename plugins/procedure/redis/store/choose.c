/* SPDX-License-Identifier: MIT
 *
 * Random members of a collection, uniform and independent; see store.h.
 *
 * The index can draw an item by its rank, but items hold different numbers of entries. So a draw
 * first decides, by the figures in the head, between a loose entry and one that shares its item.
 * Then it draws an item and a place, up to the size of the fullest item, until that place has an
 * entry. The fullest size is not stored: it starts at twice the average, and is raised and
 * remembered as soon as a draw meets a fuller item. */
#include "leaves/leaves.h"

#define FEW_MEMBERS 32u   /* among so few, a choice looks at all */
#define MISSES_MIN  4096u /* of one draw; with more, the head is wrong about its parts */
#define STEPS_MAX   16u   /* without ranks, from a random hash; this evens out the gaps */

struct urn {
    struct collection *of;
    uint64_t first[2], count[2]; /* the ranks of the items, by enum holder */
    uint8_t *fullest;
};

static uint8_t *fullest_of(const struct collection *k)
{
    uint64_t id = kvs_get_u64(k->id),
             usual = k->blocks.entries[NAMED] / (k->blocks.count[NAMED] + 1);
    struct fullest *known = &k->call->request->db->fullest[(id >> 56) % FULLEST_COUNT];

    usual = 2 * usual + 2 < BLOCK_COUNT ? 2 * usual + 2 : BLOCK_COUNT;
    if (known->id != id || known->count < usual) {
        *known = (struct fullest){id, (uint8_t)usual};
    }
    return &known->count;
}

static void urn_fill(struct urn *u, enum holder holder)
{
    struct kvs_txn *txn = u->of->call->txn;
    char room[ENTRY_KEY_SIZE];
    struct kvs_slice prefix = spread_key(u->of, NAMED, holder, kvs_slice("", 0), room);

    u->first[holder] = txn->rank(txn, prefix);
    room[prefix.len - 1]++;
    u->count[holder] = txn->rank(txn, prefix) - u->first[holder];
}

static int draw_by_rank(struct urn *u, struct walk *w)
{
    struct collection *k = u->of;
    int is_shared = call_random(k->call, k->count) < k->blocks.entries[NAMED];
    enum holder holder = is_shared && !has_leaves(k, NAMED) ? BLOCK : LOOSE;

    if (u->count[holder] == 0) {
        urn_fill(u, holder);
    }
    for (uint64_t misses = 0; u->count[holder] > 0 && misses < MISSES_MIN + 4 * u->count[holder] &&
                              call_spend(k->call, 1);
         misses++) {
        uint32_t count =
            walk_item(w, k, holder, u->first[holder] + call_random(k->call, u->count[holder]));
        uint32_t place;

        *u->fullest = count > *u->fullest ? (uint8_t)count : *u->fullest;
        place = is_shared ? (uint32_t)call_random(k->call, *u->fullest) : 0;
        if (place < count && is_shared == (w->is_in_leaf || w->is_in_block)) {
            return walk_within(w, place);
        }
    }
    return 0;
}

static int draw_by_hash(struct collection *k, struct walk *w)
{
    int has_entry = walk_hashed(w, k, call_random(k->call, bit_of(HASH_BITS)), WALK_FLEETING) ||
                    walk_all(w, k, NAMED, WALK_FLEETING);

    for (uint64_t n = call_random(k->call, STEPS_MAX); has_entry && n > 0; n--) {
        has_entry = walk_round(w, k);
    }
    return has_entry;
}

/* Adds an entry to a hash table of `size` slots. Returns 0 if that has its name already. */
static int is_new(const struct pair **slots, uint64_t size, const struct pair *entry)
{
    uint64_t at = name_hash(entry->name) % size;

    for (; slots[at] != NULL; at = (at + 1) % size) {
        if (kvs_slice_eq(slots[at]->name, entry->name)) {
            return 0;
        }
    }
    slots[at] = entry;
    return 1;
}

/* Returns 0 if it gives up. */
static int choose_few(struct collection *k, uint64_t count, int may_repeat, struct pair *chosen)
{
    uint64_t size = may_repeat ? 1 : 2 * count, n = 0;
    const struct pair **slots = call_alloc(k->call, size * sizeof(void *));
    struct urn u = {k, .fullest = fullest_of(k)};
    struct walk w;

    if (slots == NULL) {
        return 0;
    }
    memset(slots, 0, size * sizeof(void *));
    for (uint64_t draws = 0; n < count && draws < k->count &&
                             (has_ranks(k) ? draw_by_rank(&u, &w) : draw_by_hash(k, &w));
         draws++) {
        chosen[n] = (struct pair){walk_keep(&w, w.name), walk_keep(&w, w.value)};
        n += !field_is_expired(k, w.name) && (may_repeat || is_new(slots, size, &chosen[n]));
    }
    return n == count;
}

static uint64_t choose_many(struct collection *k, uint64_t count, int may_repeat,
                            struct pair *chosen)
{
    struct pair *all = call_alloc(k->call, k->count * sizeof *all);
    uint64_t len = 0, n = 0;
    struct walk w;

    for (int more = all != NULL && walk_all(&w, k, NAMED, 0); more && len < k->count;
         more = walk_next(&w)) {
        all[len] = (struct pair){w.name, w.value};
        len += !field_is_expired(k, w.name);
    }
    for (int takes_all = !may_repeat && count >= len;
         n < count && len > 0 && call_spend(k->call, 1); n++) {
        uint64_t i = takes_all ? 0 : call_random(k->call, len);

        chosen[n] = all[i];
        if (!may_repeat) {
            all[i] = all[0];
            all++;
            len--;
        }
    }
    return n;
}

uint64_t entries_choose(struct collection *k, uint64_t count, int may_repeat, struct pair **ret)
{
    uint64_t live = fields_count(k), few = has_ranks(k) ? FEW_MEMBERS : 16 * STEPS_MAX;

    count = may_repeat || count < live ? count : live;
    *ret = count == 0 || live == 0 ? NULL : call_alloc(k->call, count * sizeof **ret);
    if (*ret == NULL) {
        return 0;
    }
    return k->is_spread && !is_derived(k, NAMED) && live > few + 4 * count &&
                   choose_few(k, count, may_repeat, *ret)
               ? count
               : choose_many(k, count, may_repeat, *ret);
}

uint64_t hash_choose(struct collection *k)
{
    struct pair *chosen;

    return entries_choose(k, 1, 0, &chosen) > 0 ? name_hash(chosen->name) : 0;
}
