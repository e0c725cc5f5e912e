/* SPDX-License-Identifier: MIT
 *
 * The loose entries and the blocks of a space, as one sorted map; see blocks.h.
 *
 * Loose entries may lie between blocks, but never between the entries of one. Entries that were cut
 * off do not count for that. Only the first block is cut at its low end, and only the last one at
 * its high end. */
#include "blocks.h"

#define REWRITE_SIZE_MAX 4096u /* a larger block is dissolved instead of being written again */

struct kvs_slice spread_key(const struct collection *k, enum space space, enum holder holder,
                            struct kvs_slice key, char room[ENTRY_KEY_SIZE])
{
    struct kvs_writer w = kvs_write_begin(room, ENTRY_KEY_SIZE);

    space_write(&w, k, space, holder);
    kvs_write_bytes(&w, key.ptr, key.len);
    return kvs_slice(room, kvs_written(&w));
}

static struct kvs_slice key_in(struct kvs_slice item_key)
{
    return kvs_slice(item_key.ptr + SPACE_SIZE, item_key.len - SPACE_SIZE);
}

void loose_put(struct collection *k, enum space space, struct kvs_slice key, struct kvs_slice value)
{
    char room[ENTRY_KEY_SIZE];

    part_put(k->call, spread_key(k, space, LOOSE, key, room), value);
}

void loose_delete(struct collection *k, enum space space, struct kvs_slice key)
{
    char room[ENTRY_KEY_SIZE];

    item_delete(k->call, spread_key(k, space, LOOSE, key, room));
}

/* ---- finding blocks -------------------------------------------------------------------------- */

static struct kvs_slice last_key(const struct block *b, char room[SHORT_KEY_SIZE])
{
    return block_key(b, b->count - 1, room);
}

static uint32_t cut_off(const struct collection *k, enum end end, struct kvs_slice block)
{
    const struct cut *cut = &k->blocks.cuts[end];

    return cut->count > 0 && kvs_slice_eq(block, kvs_slice(cut->key, cut->len)) ? cut->count : 0;
}

int block_of_item(const struct collection *k, const struct kvs_txn_item *item, struct block *ret)
{
    struct kvs_slice key = key_in(item->key);
    uint32_t low = cut_off(k, LOW, key), high = cut_off(k, HIGH, key);
    char room[SHORT_KEY_SIZE];

    if (!block_read(item->value, ret) || low + high >= ret->count ||
        !kvs_slice_eq(key, last_key(ret, room))) {
        return 0;
    }
    ret->first = low;
    ret->end = ret->count - high;
    return 1;
}

/* Returns 0 if the unit has failed. */
static int block_open(const struct collection *k, const struct kvs_txn_item *item,
                      struct block *ret)
{
    return block_of_item(k, item, ret) || call_check(k->call, FAILURE_DAMAGED);
}

/* Like kvs_txn.seek, among the keys of blocks. */
static int block_seek(const struct collection *k, enum space space, struct kvs_slice key,
                      uint32_t how, struct block *ret)
{
    struct kvs_txn *txn = k->call->txn;
    char room[ENTRY_KEY_SIZE];
    struct kvs_txn_cursor at;
    struct kvs_slice from;

    key.len = key.ptr == NULL ? 0 : key.len;
    /* The records of groups lie behind all entries of their stream, and are always loose. */
    if (k->blocks.count[space] == 0 || (k->type == TYPE_STREAM && key.len > 0 && !is_ordinal(key) &&
                                        (how & KVS_WALK_BACKWARD) == 0)) {
        return 0;
    }
    from = spread_key(k, space, BLOCK, key, room);
    return txn->seek(txn, &at, kvs_slice(room, SPACE_SIZE), key.ptr == NULL ? key : from, how) &&
           block_open(k, &at.item, ret);
}

enum place { OUTSIDE, BETWEEN, AT }; /* of a key, among the entries of blocks */

static enum place place_of(const struct collection *k, enum space space, struct kvs_slice key,
                           struct block *ret, uint32_t *ret_index)
{
    if (!block_seek(k, space, key, 0, ret)) {
        return OUTSIDE;
    }
    if (block_find(ret, key, ret_index)) {
        return AT;
    }
    return *ret_index > ret->first && *ret_index < ret->end ? BETWEEN : OUTSIDE;
}

int spread_get(const struct collection *k, enum space space, struct kvs_slice key,
               struct kvs_slice *ret_value)
{
    struct kvs_txn *txn = k->call->txn;
    char room[ENTRY_KEY_SIZE];
    struct kvs_txn_item item;
    struct block b;
    uint32_t index;

    if (place_of(k, space, key, &b, &index) == AT) {
        *ret_value = block_value(k->call, &b, index);
    } else if (txn->peek(txn, spread_key(k, space, LOOSE, key, room), &item)) {
        *ret_value = item.value;
    } else {
        return 0;
    }
    return 1;
}

/* ---- changes --------------------------------------------------------------------------------- */

/* Takes a block out of the figures in the head. */
static void block_forget(struct collection *k, enum space space, const struct block *b)
{
    k->blocks.count[space]--;
    k->blocks.entries[space] -= b->end - b->first;
    k->blocks.cuts[LOW].count = b->first > 0 ? 0 : k->blocks.cuts[LOW].count;
    k->blocks.cuts[HIGH].count = b->end < b->count ? 0 : k->blocks.cuts[HIGH].count;
}

void block_put(struct collection *k, enum space space, const struct kvs_buf *bytes)
{
    char room[ENTRY_KEY_SIZE], last[SHORT_KEY_SIZE];
    struct block b;

    if (call_check(k->call, bytes->failed ? FAILURE_MEMORY : 0) &&
        call_check(k->call, block_read(kvs_buf_slice(bytes), &b) ? 0 : FAILURE_DAMAGED)) {
        part_put(k->call, spread_key(k, space, BLOCK, last_key(&b, last), room),
                 kvs_buf_slice(bytes));
        k->blocks.count[space]++;
        k->blocks.entries[space] += b.count;
    }
}

static void block_delete(struct collection *k, enum space space, const struct block *b)
{
    char room[ENTRY_KEY_SIZE], last[SHORT_KEY_SIZE];

    item_delete(k->call, spread_key(k, space, BLOCK, last_key(b, last), room));
    block_forget(k, space, b);
}

/* Makes the entries of a block loose, except those whose bits are set. */
static void dissolve(struct collection *k, enum space space, const struct block *b, uint64_t gone)
{
    char room[SHORT_KEY_SIZE];

    block_delete(k, space, b);
    for (uint32_t i = b->first; i < b->end; i++) {
        if ((gone & bit_of(i)) == 0) {
            loose_put(k, space, block_key(b, i, room), block_value(k->call, b, i));
        }
    }
}

void cut_dissolve(struct collection *k, enum end end)
{
    const struct cut *cut = &k->blocks.cuts[end];
    struct block b;

    if (cut->count > 0 && block_seek(k, ORDERED, kvs_slice(cut->key, cut->len), 0, &b)) {
        dissolve(k, ORDERED, &b, 0);
    }
}

int named_block_dissolve(struct collection *k)
{
    struct block b;

    if (!block_seek(k, NAMED, kvs_slice(NULL, 0), 0, &b)) {
        return call_check(k->call, FAILURE_DAMAGED);
    }
    dissolve(k, NAMED, &b, 0);
    k->is_changed = 1;
    return !call_has_failed(k->call);
}

void cut_extend(struct collection *k, enum end end, struct kvs_slice block, uint32_t count)
{
    struct cut *cut = &k->blocks.cuts[end];

    k->blocks.entries[ORDERED] -= count;
    if (call_check(k->call, block.len <= SHORT_KEY_SIZE ? 0 : FAILURE_DAMAGED)) {
        cut->count = (uint8_t)(cut_off(k, end, block) + count);
        cut->len = (uint8_t)block.len;
        memcpy(cut->key, block.ptr, block.len);
    }
}

/* The same for a block that was read. */
static void block_cut(struct collection *k, enum end end, struct block *b, uint32_t count)
{
    char room[SHORT_KEY_SIZE];

    b->first += end == LOW ? count : 0;
    b->end -= end == HIGH ? count : 0;
    cut_extend(k, end, last_key(b, room), count);
}

static void rewrite(struct collection *k, const struct block *b, uint64_t gone)
{
    int keeps_key = b->end == b->count && (gone & bit_of(b->count - 1)) == 0;
    struct kvs_buf bytes;

    buf_init(&bytes, k->call->request->db);
    block_write_without(&bytes, b, gone);
    (keeps_key ? block_forget : block_delete)(k, ORDERED, b);
    block_put(k, ORDERED, &bytes);
    kvs_buf_fini(&bytes);
}

/* Gives an element of a list another value. Returns 0 if its block would be too large. */
static int replace(struct collection *k, const struct block *b, uint32_t index,
                   struct kvs_slice value)
{
    char room[ENTRY_KEY_SIZE], last[SHORT_KEY_SIZE];
    struct kvs_buf bytes;
    int fits;

    if (k->type != TYPE_LIST || b->entries.len + value.len > REWRITE_SIZE_MAX) {
        return 0;
    }
    buf_init(&bytes, k->call->request->db);
    block_write_with(&bytes, b, index, value);
    fits = !bytes.failed && bytes.len <= k->call->txn->value_size_max;
    if (fits) {
        part_put(k->call, spread_key(k, ORDERED, BLOCK, last_key(b, last), room),
                 kvs_buf_slice(&bytes));
    }
    kvs_buf_fini(&bytes);
    return fits;
}

void spread_put(struct collection *k, enum space space, struct kvs_slice key,
                struct kvs_slice value)
{
    struct block b;
    uint32_t index;
    enum place place = place_of(k, space, key, &b, &index);

    if (place == AT && replace(k, &b, index, value)) {
        return;
    }
    if (place != OUTSIDE) {
        dissolve(k, space, &b, place == AT ? bit_of(index) : 0);
    }
    loose_put(k, space, key, value);
}

void spread_delete(struct collection *k, enum space space, struct kvs_slice key)
{
    struct block b;
    uint32_t index;

    if (place_of(k, space, key, &b, &index) == AT) {
        dissolve(k, space, &b, bit_of(index));
    } else {
        loose_delete(k, space, key);
    }
}

static int is_first(const struct collection *k, const struct block *b)
{
    struct block first;

    return b->first > 0 ||
           (block_seek(k, ORDERED, kvs_slice(NULL, 0), 0, &first) && first.ends == b->ends);
}

uint32_t spread_delete_some(struct collection *k, const struct sorted *keys, uint64_t count)
{
    uint32_t index, last, n = 0;
    uint64_t gone = 0;
    struct block b;

    if (place_of(k, ORDERED, *keys[0].name, &b, &index) != AT) {
        loose_delete(k, ORDERED, *keys[0].name);
        return 1;
    }
    do {
        gone |= bit_of(last = index);
    } while (++n < count && block_find(&b, *keys[n].name, &index));
    if (n == b.end - b.first) {
        block_delete(k, ORDERED, &b);
    } else if (last + 1 == b.first + n && is_first(k, &b)) {
        block_cut(k, LOW, &b, n);
    } else if (b.entries.len <= REWRITE_SIZE_MAX) {
        rewrite(k, &b, gone);
    } else {
        dissolve(k, ORDERED, &b, gone);
    }
    return n;
}

/* ---- walks ----------------------------------------------------------------------------------- */

static int block_enter(struct walk *w)
{
    w->is_in_block = 1;
    w->key = block_key(&w->block, w->index, w->room);
    w->value = block_value(w->call, &w->block, w->index);
    return 1;
}

/* Moves to the entry at the cursor or to that of the block, whichever comes first. */
static int settle(struct walk *w, int has_loose)
{
    if (has_loose) {
        w->is_in_block = 0;
        w->key = key_in(w->cursor.item.key);
        w->value = w->cursor.item.value;
    }
    if (!w->has_block) {
        return has_loose;
    }
    return (has_loose && (kvs_slice_cmp(w->key, w->fence) > 0) == (int)w->is_backward) ||
           block_enter(w);
}

/* Finds the first entry of a block that a walk from this key meets. Returns 1 if no loose one can
 * come before it. */
static int fence_find(struct walk *w, struct kvs_slice key, uint32_t is_after)
{
    uint32_t back = w->is_backward, how = back ? KVS_WALK_BACKWARD | KVS_WALK_AFTER : 0;
    struct block *b = &w->block;

    w->has_block = key.ptr != NULL &&
                   block_seek(w->of, w->space, key, is_after && !back ? KVS_WALK_AFTER : 0, b);
    if (w->has_block) {
        uint32_t is_at = (uint32_t)block_find(b, key, &w->index);
        uint32_t edge = w->index + (is_at && is_after != back); /* the walk starts before it */

        w->has_block = back ? edge > b->first : edge < b->end;
        w->index = edge - back;
        if (w->has_block && (is_at || (edge > b->first && edge < b->end))) {
            return 1;
        }
    }
    if (!w->has_block && (back || key.ptr == NULL) && block_seek(w->of, w->space, key, how, b)) {
        w->has_block = 1;
        w->index = back ? b->end - 1 : b->first;
    }
    if (w->has_block) {
        w->fence = block_key(b, w->index, w->room);
    }
    return 0;
}

static int seek(struct walk *w, struct kvs_slice key, uint32_t after)
{
    struct kvs_txn *txn = w->call->txn;
    char room[ENTRY_KEY_SIZE];
    struct kvs_slice from = key.ptr == NULL ? key : spread_key(w->of, w->space, LOOSE, key, room);

    /* `key` may point into the walk, so only its copy is used from here on. */
    if (fence_find(w, key.ptr == NULL ? key : key_in(from), after != 0)) {
        return block_enter(w);
    }
    return settle(w, txn->seek(txn, &w->cursor, kvs_slice(w->prefix, SPACE_SIZE), from,
                               after | (w->is_backward ? KVS_WALK_BACKWARD : 0)));
}

int spread_seek(struct walk *w, struct kvs_slice key)
{
    return seek(w, key, 0);
}

/* How many entries of its block the walk has yet to visit. */
static uint32_t ahead_of(const struct walk *w)
{
    return w->is_backward ? w->index - w->block.first : w->block.end - 1 - w->index;
}

static int advance(struct walk *w, uint32_t steps)
{
    w->index = w->is_backward ? w->index - steps : w->index + steps;
    return block_enter(w);
}

int spread_next(struct walk *w)
{
    if (!w->is_in_block) {
        return settle(w, w->call->txn->next(w->call->txn, &w->cursor));
    }
    return ahead_of(w) > 0 ? advance(w, 1) : seek(w, w->key, KVS_WALK_AFTER);
}

uint64_t spread_drop(struct walk *w, uint64_t most)
{
    uint32_t ahead = ahead_of(w), count = most > ahead ? ahead + 1 : (uint32_t)most;

    if (count > ahead) {
        block_delete(w->of, ORDERED, &w->block);
    } else {
        block_cut(w->of, w->is_backward ? HIGH : LOW, &w->block, count);
    }
    if (count > 1) {
        (void)advance(w, count - 1);
    }
    return count;
}

uint64_t spread_leap(struct walk *w, struct kvs_slice limit)
{
    uint32_t end, steps;

    (void)block_find(&w->block, limit, &end);
    steps = end > w->index ? end - 1 - w->index : 0;
    (void)advance(w, steps);
    return steps;
}

/* ---- ranks ----------------------------------------------------------------------------------- */

static uint64_t item_rank(const struct collection *k, enum holder holder, struct kvs_slice key)
{
    char room[ENTRY_KEY_SIZE];

    return k->call->txn->rank(k->call->txn, spread_key(k, ORDERED, holder, key, room));
}

/* The entries in the first blocks. All blocks are full, apart from what is cut off. */
static uint64_t entries_in(const struct collection *k, uint64_t block_count)
{
    if (block_count >= k->blocks.count[ORDERED]) {
        return k->blocks.entries[ORDERED];
    }
    return block_count == 0 ? 0 : block_count * BLOCK_COUNT - k->blocks.cuts[LOW].count;
}

uint64_t spread_rank(const struct collection *k, struct kvs_slice key)
{
    const struct kvs_slice none = {"", 0};
    uint64_t loose = item_rank(k, LOOSE, key) - item_rank(k, LOOSE, none);
    struct block b;
    uint32_t index;

    if (!block_seek(k, ORDERED, key, 0, &b)) {
        return loose + k->blocks.entries[ORDERED];
    }
    (void)block_find(&b, key, &index);
    return loose + entries_in(k, item_rank(k, BLOCK, key) - item_rank(k, BLOCK, none)) + index -
           b.first;
}

/* Searches the blocks for an entry, given the rank of the first loose one in the partition. If it
 * is loose, returns 0 and the number of blocks before it. The fewer entries are loose, the fewer
 * blocks can have it. */
static int blocks_search(struct walk *w, uint64_t rank, uint64_t loose_base, uint64_t *ret_before)
{
    const struct collection *k = w->of;
    uint64_t loose = k->count - k->blocks.entries[ORDERED], cut = k->blocks.cuts[LOW].count;
    uint64_t low = rank > loose ? (rank - loose + cut) / BLOCK_COUNT : 0;
    uint64_t high = (rank + cut) / BLOCK_COUNT + 1, base = item_rank(k, BLOCK, kvs_slice("", 0));
    struct kvs_txn *txn = w->call->txn;
    struct block *b = &w->block;
    char room[ENTRY_KEY_SIZE];
    struct kvs_slice prefix = spread_key(k, ORDERED, BLOCK, kvs_slice("", 0), room);

    for (high = high < k->blocks.count[ORDERED] ? high : k->blocks.count[ORDERED]; low < high;) {
        uint64_t middle = (low + high - 1) / 2, first;

        if (!txn->seek_rank(txn, &w->cursor, prefix, base + middle, 0) ||
            !block_open(k, &w->cursor.item, b)) {
            (void)call_check(w->call, FAILURE_DAMAGED);
            break;
        }
        first = entries_in(k, middle) + item_rank(k, LOOSE, block_key(b, b->first, w->room)) -
                loose_base;
        if (rank >= first && rank - first < b->end - b->first) {
            w->index = b->first + (uint32_t)(rank - first);
            return 1;
        }
        low = rank < first ? low : middle + 1;
        high = rank < first ? middle : high;
    }
    *ret_before = low;
    return 0;
}

int spread_seek_rank(struct walk *w, uint64_t rank)
{
    uint64_t base = item_rank(w->of, LOOSE, kvs_slice("", 0)), before = 0;
    int has_blocks = w->of->blocks.count[ORDERED] > 0;
    struct kvs_txn *txn = w->call->txn;

    if (has_blocks && blocks_search(w, rank, base, &before)) {
        return block_enter(w);
    }
    if (!txn->seek_rank(txn, &w->cursor, kvs_slice(w->prefix, SPACE_SIZE),
                        base + rank - entries_in(w->of, before),
                        w->is_backward ? KVS_WALK_BACKWARD : 0)) {
        return 0;
    }
    (void)fence_find(w, key_in(w->cursor.item.key), 0);
    return settle(w, 1);
}
