/* SPDX-License-Identifier: MIT
 *
 * Prepares a table with slots for more partitions; see FRAME_RELOCATE in redis_frame.h.
 *
 * The members of a collection are in another slot than its key if an earlier release has written
 * them, or if it was renamed across slots. Such a collection is copied onto its own key, and so
 * gets a new id. Clients see no change. Its former marker stays misplaced until the cleaner has
 * deleted it, so the caller repeats its passes until none is left.
 *
 * A frame is one unit, and copies at most one large collection. */
#include "commands/changes.h"

#define MARKERS_MAX 1024u /* that a frame looks at */
#define ITEMS_MAX   4096u /* then it copies no further collection */

struct pass {
    struct call call;
    uint64_t met_count, item_count;
    struct kvs_slice head_key; /* of the collection that is being copied */
};

static void collection_relocate(struct pass *p, const struct kvs_txn_item *marker)
{
    struct kvs_slice id = kvs_slice(marker->key.ptr + PREFIX_SIZE, ID_SIZE);
    struct call *c = &p->call;
    struct collection k;
    struct value v;

    p->met_count++;
    if (cleaner_adopt(c->request->db, c->txn, marker) ||
        !item_peek(c->txn, marker->value, &v.item)) {
        return;
    }
    p->head_key = v.item.key;
    v.type = type_of(&v.item);
    if (head_read(&v.item, &k) && has_removal(&k)) {
        cleaner_note_removal(c->request->db, id.ptr); /* a later pass copies what is left */
    } else if (collection_of(c, &v, &k)) {
        p->item_count += collection_items(&k);
        collection_copy(&k, k.key);
    }
}

/* Returns the key of the last marker, if others may follow it. */
static struct kvs_slice markers_walk(struct pass *p, struct kvs_slice after)
{
    struct call *c = &p->call;
    struct kvs_txn_cursor at;
    int more = c->txn->seek(c->txn, &at, kvs_slice_str(MARKER_PREFIX), after, KVS_WALK_AFTER);

    for (uint32_t n = 1; more && call_spend(c, 1); more = c->txn->next(c->txn, &at), n++) {
        if (redis_item_is_misplaced(at.item.key, at.item.content_type, at.item.value,
                                    REDIS_SLOT_COUNT)) {
            collection_relocate(p, &at.item);
        }
        if (n == MARKERS_MAX || p->item_count >= ITEMS_MAX) {
            return call_copy(c, at.item.key);
        }
    }
    return kvs_slice("", 0);
}

/* Adds the key to the error of a unit that was refused. */
static void error_name(struct request *r, struct kvs_slice key)
{
    struct kvs_buf *b = r->out.buf;
    size_t at;

    if (key.len == 0 || b->failed) {
        return;
    }
    at = b->len -= strlen("\r\n");
    reply_error(&r->out, "(while moving key '%.*s')", (int)key.len, key.ptr);
    if (!b->failed) {
        b->ptr[at] = ' ';
    }
}

int relocate_run(struct request *r)
{
    struct pass p = {.call = call_of_frame(r)};
    struct kvs_slice after = r->context, cursor, key;
    struct call *c = &p.call;
    enum unit_outcome outcome;

    if ((r->txn->flags & KVS_TXN_SLOTS) == 0 ||
        (after.len > 0 && (after.len < PREFIX_SIZE || after.len > KVS_KEY_SIZE_MAX ||
                           memcmp(after.ptr, MARKER_PREFIX, PREFIX_SIZE) != 0))) {
        return KVS_EINVAL;
    }
    kvs_arena_init(&c->arena, r->db->host, NULL, 0);
    unit_begin(r);
    r->db->is_rearranging = 1;
    c->command = &COMMANDS[CMD_config]; /* which a full table does not refuse */
    p.met_count = after.len == 0 && notifications_relocate(c);
    c->command = &COMMANDS[CMD_copy];
    cursor = markers_walk(&p, after.len == 0 ? kvs_slice(NULL, 0) : after);
    r->db->is_rearranging = 0;
    reply_array(&r->out, 2);
    reply_count(&r->out, p.met_count);
    reply_bulk(&r->out, cursor);
    key = redis_key(p.head_key);
    key = call_copy(c, kvs_slice(key.ptr, key.len < KEY_SHOWN_MAX ? key.len : KEY_SHOWN_MAX));
    outcome = unit_end(r);
    if (outcome == UNIT_REFUSED) {
        error_name(r, key);
    }
    kvs_arena_fini(&c->arena);
    return outcome == UNIT_CANCELED ? KVS_ECANCELED : 0;
}
