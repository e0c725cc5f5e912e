/* SPDX-License-Identifier: MIT
 *
 * Converts the collections of a partition to leaves; see FRAME_PACK in redis_frame.h. Also
 * estimates what that would save, for the advice in the status of the cluster.
 *
 * A frame is one small unit, and leaves every collection sound. It frees memory, so a full server
 * takes it. Only WATCH sees a change. The cursor is the key of the marker at which the next frame
 * begins, followed by that of a named entry. */
#include "commands/commands.h"
#include "store/leaves/leaves.h"

#define MARKER_KEY_SIZE (PREFIX_SIZE + ID_SIZE)
#define ITEMS_MAX       1024u /* that a frame looks at; it may do so again in its last collection */
#define MEMBER_AT       (SPACE_SIZE + LEAF_BOUND_MAX + 1) /* in the key of a loose entry */
#define PART_COST       (ITEM_COST + MEMBER_AT)   /* besides the names and values of its entries */
#define LOOSE_COST      (UINT64_C(2) * ITEM_COST) /* more, once an entry leaves its block */
#define BLOCK_COST      4u                        /* of an entry in a block */
#define SAMPLE_COUNT    256u

#define SURVEYED_MIN 4096u /* parts */
#define SURVEY_COUNT 64u
#define CHANGED_PART 32u  /* of the parts, after which the survey is repeated */
#define LEAF_USUAL   180u /* bytes of the members that share a leaf */

struct pass {
    struct call call;
    uint64_t item_count, packed_count, skipped_count;
    struct kvs_slice from; /* where it continues in the current collection */
};

static int has_room_to_dissolve(const struct collection *k)
{
    const struct kvs_txn *txn = k->call->txn;
    uint64_t count = k->blocks.entries[NAMED];

    return count <= ITEMS_MAX ||
           (server_has_room(k->call->request->db, count * LOOSE_COST) &&
            (txn->max_bytes == 0 || txn->used_bytes + count * SPACE_SIZE <= txn->max_bytes));
}

/* Blocks are denser than leaves unless the members are tiny, but keep the loose entries beside them
 * from being packed. The first entries are a random sample. */
static int is_worth_dissolving(struct collection *k)
{
    uint64_t in_blocks = k->blocks.entries[NAMED], n = 0, raw = 0, packed = 0;
    char room[LEAF_ENTRY_ROOM];
    struct walk w;

    for (int more = walk_all(&w, k, NAMED, 0); more; more = ++n < SAMPLE_COUNT && walk_next(&w)) {
        struct pair e = {w.key, w.value};
        uint64_t size = e.name.len + e.value.len, sharing = 1;

        raw += size;
        if (entry_is_small(k->type, NAMED, e)) {
            size = entry_encode(k->type, NAMED, e, room).len;
            sharing = (LEAF_SIZE - LEAF_SIZE / 8) / size;
        }
        packed += size + PART_COST / sharing;
    }
    return packed * k->count <
           raw * k->count + n * (in_blocks * BLOCK_COST + (k->count - in_blocks) * PART_COST);
}

/* Both return 0 if the collection needs another frame. */
static int entries_pack(struct pass *p, struct collection *k)
{
    struct items it;
    int more = items_seek(&it, k, NAMED, p->from, 0);

    for (uint32_t n = 0; more && n < ITEMS_MAX; more = items_next(&it, k), n++) {
        p->item_count++;
        it.at.value.ptr = it.at.value.len == 0 ? "" : it.at.value.ptr;
        if (entry_is_small(k->type, NAMED, it.at) && leaves_edit(k, NAMED, it.at)) {
            k->is_changed = 1;
        }
    }
    p->from = call_copy(k->call, it.at.name);
    return !more;
}

static int collection_pack(struct pass *p, struct collection *k)
{
    if (k->type == TYPE_ZSET && compact_make(k)) {
        p->item_count += 2 * k->count;
        return 1;
    }
    for (uint32_t n = 0; k->leaves == LEAVES_NONE && k->blocks.count[NAMED] > 0; n += BLOCK_COUNT) {
        if (n == 0 && !is_worth_dissolving(k)) {
            p->item_count += SAMPLE_COUNT;
            return 1;
        }
        if (n == 0 && !has_room_to_dissolve(k)) {
            p->skipped_count++;
            return 1;
        }
        if (n == ITEMS_MAX || !named_block_dissolve(k)) {
            return 0;
        }
    }
    return entries_pack(p, k);
}

static int marker_visit(struct pass *p, const struct kvs_txn_item *marker)
{
    struct kvs_txn_item head;
    struct collection k;
    uint64_t before;
    int is_done;

    if (marker->key.len != MARKER_KEY_SIZE || !item_peek(p->call.txn, marker->value, &head) ||
        !head_read(&head, &k) || !has_named_entries(k.type) || k.leaves == LEAVES_COMPACT ||
        !k.is_spread || memcmp(k.id, marker->key.ptr + PREFIX_SIZE, ID_SIZE) != 0 ||
        is_spent_at(&head, p->call.txn->now_ms)) {
        return 1;
    }
    k.call = &p->call;
    if (has_removal(&k) || (has_ranks(&k) && collection_parts(&k) != collection_items(&k))) {
        p->skipped_count++;
        return 1;
    }
    before = k.leaves == LEAVES_NONE ? 0 : k.blocks.entries[NAMED];
    is_done = collection_pack(p, &k);
    collection_save(&k);
    if (k.leaves != LEAVES_NONE && k.blocks.entries[NAMED] > before) {
        p->packed_count += k.blocks.entries[NAMED] - before;
    }
    return is_done;
}

/* Returns the next cursor. */
static struct kvs_slice markers_walk(struct pass *p, struct kvs_slice cursor,
                                     char room[KVS_KEY_SIZE_MAX])
{
    struct kvs_slice first =
        kvs_slice(cursor.len == 0 ? NULL : cursor.ptr, cursor.len == 0 ? 0 : MARKER_KEY_SIZE);
    struct kvs_writer next = kvs_write_begin(room, KVS_KEY_SIZE_MAX);
    struct kvs_txn *txn = p->call.txn;
    struct kvs_txn_cursor at;

    for (int more = txn->seek(txn, &at, kvs_slice_str(MARKER_PREFIX), first, 0);
         more && call_spend(&p->call, 1); more = txn->next(txn, &at)) {
        p->from =
            kvs_slice_eq(at.item.key, first) ? slice_from(cursor, first.len) : kvs_slice("", 0);
        if ((p->item_count++ >= ITEMS_MAX && at.item.key.len == MARKER_KEY_SIZE) ||
            !marker_visit(p, &at.item)) {
            kvs_write_bytes(&next, at.item.key.ptr, at.item.key.len);
            kvs_write_bytes(&next, p->from.ptr, p->from.len);
            break;
        }
    }
    return kvs_slice(room, kvs_written(&next));
}

int pack_run(struct request *r)
{
    struct pass p = {.call = call_of_frame(r)};
    struct kvs_slice cursor = r->context;
    char room[KVS_KEY_SIZE_MAX];
    enum unit_outcome outcome;

    if (cursor.len > 0 && (cursor.len < MARKER_KEY_SIZE ||
                           cursor.len > MARKER_KEY_SIZE + ENTRY_KEY_SIZE - SPACE_SIZE ||
                           memcmp(cursor.ptr, MARKER_PREFIX, PREFIX_SIZE) != 0)) {
        return KVS_EINVAL;
    }
    if (!leaves_are_wanted(&(struct collection){.call = &p.call, .type = TYPE_SET})) {
        reply_error(&r->out, "ERR it needs packing: leaves, and max_value_bytes of at least %u",
                    LEAF_SIZE);
        return 0;
    }
    kvs_arena_init(&p.call.arena, r->db->host, NULL, 0);
    unit_begin(r);
    p.call.command = &COMMANDS[CMD_hdel];
    r->db->is_rearranging = 1;
    cursor = markers_walk(&p, cursor, room);
    r->db->is_rearranging = 0;
    reply_array(&r->out, 3);
    reply_count(&r->out, p.packed_count);
    reply_bulk(&r->out, cursor);
    reply_count(&r->out, p.skipped_count);
    outcome = unit_end(r);
    kvs_arena_fini(&p.call.arena);
    return outcome == UNIT_CANCELED ? KVS_ECANCELED : 0;
}

/* ---- what it would save ---------------------------------------------------------------------- */

/* The number of items whose keys have this prefix, which is at most that of a space. */
static uint64_t count_with(struct kvs_txn *txn, struct kvs_slice prefix, uint64_t *ret_first)
{
    char end[SPACE_SIZE + 1];

    memset(end, 0xff, sizeof end);
    memcpy(end, prefix.ptr, prefix.len);
    *ret_first = txn->rank(txn, prefix);
    return txn->rank(txn, kvs_slice(end, sizeof end)) - *ret_first;
}

static uint64_t saving_of(struct kvs_txn *txn, const struct kvs_txn_item *part)
{
    uint64_t size = part->key.len + part->value.len - MEMBER_AT, first, count;
    char ordered[SPACE_SIZE];

    if (part->key.len < MEMBER_AT || part->key.ptr[ENTRY_SPACE_AT] != LOOSE_SPACES[0] ||
        size > LEAF_MEMBER_MAX) {
        return 0;
    }
    /* A sorted set that becomes compact also loses its ordered entries. */
    memcpy(ordered, part->key.ptr, ENTRY_SPACE_AT);
    ordered[ENTRY_SPACE_AT] = LOOSE_SPACES[1];
    count = part->value.len == sizeof(double)
                ? count_with(txn, kvs_slice(ordered, sizeof ordered), &first)
                : 0;
    return PART_COST - PART_COST * size / LEAF_USUAL +
           (count > 0 && count <= COMPACT_COUNT_MAX ? PART_COST + size : 0);
}

static uint64_t savings_survey(struct kvs_txn *txn, uint64_t first, uint64_t count)
{
    uint64_t sum = 0, stride = count / SURVEY_COUNT, random = count;
    struct kvs_txn_cursor at;

    for (uint64_t i = 0; i < SURVEY_COUNT; i++) {
        uint64_t rank = first + i * stride + kvs_random_next(&random) % stride;

        if (txn->seek_rank(txn, &at, kvs_slice_str(ENTRY_PREFIX), rank, 0)) {
            sum += saving_of(txn, &at.item);
        }
    }
    return sum * stride;
}

void pack_upkeep(struct database *db, struct kvs_txn *txn)
{
    uint64_t former = db->packable.part_count, slack = former / CHANGED_PART, first, count;

    if ((txn->flags & KVS_TXN_RANKED) == 0) {
        return;
    }
    count = count_with(txn, kvs_slice_str(ENTRY_PREFIX), &first);
    if (count > former + slack || count < former - slack) {
        db->packable.part_count = count;
        db->packable.bytes = count < SURVEYED_MIN ? 0 : savings_survey(txn, first, count);
    }
}
