/* SPDX-License-Identifier: MIT
 *
 * The fields of a hash, which may expire; see store.h.
 *
 * A field is a NAMED entry. With a deadline, it has two ORDERED ones besides:
 *
 *   ordinal of the deadline, field   nothing   so the first entry is the next to expire
 *   BY_FIELD, field                  ordinal of the deadline
 *
 * A command that only reads cannot delete anything. So an expired field stays until alarms.c
 * reclaims it or a write replaces it, and every command passes over it. The head has the first
 * deadline, so until then no read needs to look.
 *
 * Reclaiming costs three deletes for a field. If only a few fields are left, they rather move into
 * the head, and the cleaner deletes all parts when clients leave it the time. */
#include "store.h"

#define BEHIND_TIME "c"        /* a name between the two kinds */
#define SIFTED_MOST 256u       /* fields of a hash that is searched for those that are left */
#define ROOM_LEAST  (8u << 20) /* with less free memory, parts are deleted at once */
#define ENTRY_FRAME 4u         /* at most so many bytes of a packed entry are its lengths */

static struct kvs_slice name_join(struct call *c, struct kvs_slice head, struct kvs_slice field)
{
    char *room = call_alloc(c, head.len + field.len);

    if (room == NULL) {
        return kvs_slice("", 0);
    }
    memcpy(room, head.ptr, head.len);
    memcpy(room + head.len, field.ptr, field.len);
    return kvs_slice(room, head.len + field.len);
}

static struct kvs_slice name_by_field(struct call *c, struct kvs_slice field)
{
    return name_join(c, kvs_slice((const char[]){BY_FIELD}, 1), field);
}

static struct kvs_slice ordinal_of(uint64_t ms, char room[ORDINAL_SIZE_MAX])
{
    return kvs_slice(room, ordinal_put(room, ms));
}

static int have_all_passed(const struct deadlines *d, uint64_t now_ms)
{
    return d->end_ms != 0 && d->end_ms <= now_ms;
}

int is_spent_at(const struct kvs_txn_item *item, uint64_t now_ms)
{
    struct collection k;

    return has_deadlines(item) && head_read(item, &k) && have_all_passed(&k.deadlines, now_ms);
}

int is_spent(struct kvs_txn *txn, const struct kvs_txn_item *item)
{
    struct collection k;

    if (!has_deadlines(item) || !head_read(item, &k)) {
        return 0;
    }
    if (k.deadlines.count > 0 && k.deadlines.first_ms <= txn->now_ms) {
        txn->see_expiry(txn);
    }
    return have_all_passed(&k.deadlines, txn->now_ms);
}

/* ---- one field ------------------------------------------------------------------------------- */

uint64_t field_deadline(struct collection *k, struct kvs_slice name)
{
    struct kvs_slice value;

    return k->deadlines.count > 0 && entry_get(k, ORDERED, name_by_field(k->call, name), &value)
               ? ordinal_take(&value)
               : 0;
}

int field_find(struct collection *k, struct kvs_slice name, struct field *ret)
{
    *ret = (struct field){.name = name};
    ret->is_stored = (uint32_t)entry_get(k, NAMED, name, &ret->value);
    if (KVS_LIKELY(k->deadlines.count == 0) || !ret->is_stored) {
        return (int)ret->is_stored;
    }
    ret->stored_ms = field_deadline(k, name);
    if (ret->stored_ms != 0 && ret->stored_ms <= k->call->txn->now_ms) {
        ret->value = kvs_slice(NULL, 0);
        return 0;
    }
    ret->at_ms = ret->stored_ms;
    return 1;
}

void field_schedule(struct collection *k, const struct field *f, uint64_t at_ms)
{
    char room[ORDINAL_SIZE_MAX];
    struct call *c = k->call;

    if (KVS_LIKELY(at_ms == f->stored_ms)) {
        return;
    }
    if (f->stored_ms != 0) {
        entry_delete(k, ORDERED, name_join(c, ordinal_of(f->stored_ms, room), f->name));
        k->has_dropped |= f->at_ms == 0;
        k->deadlines.count--;
    }
    if (at_ms == 0) {
        entry_delete(k, ORDERED, name_by_field(c, f->name));
        return;
    }
    entry_put(k, ORDERED, name_join(c, ordinal_of(at_ms, room), f->name), kvs_slice("", 0));
    entry_put(k, ORDERED, name_by_field(c, f->name), ordinal_of(at_ms, room));
    k->deadlines.count++;
}

void field_put(struct collection *k, const struct field *f, struct kvs_slice value, uint64_t at_ms)
{
    uint64_t long_item_count = k->long_item_count;

    if (KVS_UNLIKELY(long_item_count > 0) && f->is_stored) {
        long_value_delete(k, f->name);
    }
    if (KVS_UNLIKELY(field_needs_pieces(k->call, f->name, value.len))) {
        long_value_put(k, f->name, value);
        value = kvs_slice("", 0);
    }
    if (KVS_UNLIKELY(k->long_item_count < long_item_count)) { /* a full server takes it */
        k->call->new_length = LENGTH_SHORTER;
        entry_replace(k, f->name, value, SIZE_MAX);
        k->call->new_length = LENGTH_ANY;
    } else if (f->value.ptr != NULL) {
        entry_replace(k, f->name, value, f->value.len);
    } else {
        entry_put(k, NAMED, f->name, value);
    }
    k->count += !f->is_stored;
    field_schedule(k, f, at_ms);
}

void field_delete(struct collection *k, const struct field *f)
{
    if (KVS_UNLIKELY(k->long_item_count > 0)) {
        long_value_delete(k, f->name);
    }
    entry_delete(k, NAMED, f->name);
    k->count--;
    field_schedule(k, f, 0);
}

/* ---- all fields ------------------------------------------------------------------------------ */

/* The deadline of the entry at which a walk is, if that is one of the first kind; otherwise 0. */
static uint64_t deadline_at(const struct walk *w, int has_entry, struct kvs_slice *ret_field)
{
    *ret_field = has_entry ? w->name : kvs_slice("", 0);
    return is_ordinal(*ret_field) ? ordinal_take(ret_field) : 0;
}

static int is_at_expired(const struct walk *w, int has_entry)
{
    struct kvs_slice field;

    return has_entry && deadline_at(w, has_entry, &field) - 1 < w->call->txn->now_ms;
}

static uint64_t expired_count(struct collection *k)
{
    char room[ORDINAL_SIZE_MAX];
    uint64_t count = 0;
    struct walk w;

    if (!has_expired_fields(k)) {
        return 0;
    }
    if (has_ranks(k)) {
        return entry_rank(k, ordinal_of(k->call->txn->now_ms + 1, room));
    }
    for (int more = walk_all(&w, k, ORDERED, 0); is_at_expired(&w, more); more = walk_next(&w)) {
        count++;
    }
    return count;
}

uint64_t fields_count(struct collection *k)
{
    return k->count - expired_count(k);
}

void fields_reclaim(struct collection *k, uint32_t most)
{
    struct walk w;

    for (int more = walk_all(&w, k, ORDERED, 0); most-- > 0 && is_at_expired(&w, more);
         more = walk_next(&w)) {
        struct field f = {.is_stored = 1};

        f.stored_ms = deadline_at(&w, more, &f.name);
        field_delete(k, &f);
    }
}

static size_t size_packed(const struct field *f)
{
    size_t of_deadline = 2 * (ENTRY_FRAME + f->name.len + ORDINAL_SIZE_MAX) + 1;

    return ENTRY_FRAME + f->name.len + f->value.len + (f->at_ms != 0 ? of_deadline : 0);
}

/* Finds the `count` fields that have not expired. Returns 0 unless they fit into a head. */
static int fields_sift(struct collection *k, struct field *left, uint64_t count)
{
    uint64_t n = 0, entries = 0, size = 0;
    struct walk w;

    for (int more = walk_all(&w, k, NAMED, WALK_FLEETING); more && n < count;
         more = walk_next(&w)) {
        uint64_t at_ms = field_deadline(k, w.name);

        if (at_ms == 0 || at_ms > k->call->txn->now_ms) {
            left[n] = (struct field){walk_keep(&w, w.name), walk_keep(&w, w.value), .at_ms = at_ms};
            entries += at_ms != 0 ? 3 : 1;
            size += size_packed(&left[n++]);
        }
    }
    return n == count && entries <= PACKED_COUNT_MAX && size <= PACKED_SIZE_MAX;
}

/* The head grows before the cleaner frees the parts. */
static int has_room_to_spare(const struct call *c)
{
    return (c->txn->max_bytes == 0 || c->txn->used_bytes < c->txn->max_bytes / 4 * 3) &&
           server_has_room(c->request->db, ROOM_LEAST);
}

int fields_keep_rest(struct collection *k)
{
    struct field left[SIFTED_MOST / 2];
    struct call *c = k->call;
    struct collection copy;
    uint64_t count;

    if (k->long_item_count > 0) {
        return 0;
    }
    if (!has_ranks(k) || k->count > SIFTED_MOST || (count = fields_count(k)) > k->count / 2 ||
        !has_room_to_spare(c) || !fields_sift(k, left, count)) {
        return 0;
    }
    collection_new(c, k->key, TYPE_HASH, &copy);
    copy.exists = 1;
    copy.expires_at_ms = k->expires_at_ms;
    copy.deadlines.first_ms = k->deadlines.first_ms; /* of the alarm to be cleared */
    for (uint64_t i = 0; i < count; i++) {
        field_put(&copy, &(struct field){.name = left[i].name}, left[i].value, left[i].at_ms);
    }
    collection_save(&copy);
    c->request->db->credit_bytes += ITEM_COST * cleaner_note_parts(c->request->db, k);
    *k = copy;
    return 1;
}

int deadlines_settle(struct collection *k)
{
    struct deadlines *d = &k->deadlines;
    uint64_t former_ms = d->first_ms;
    struct kvs_slice field;
    struct walk w;
    int is_left;

    d->first_ms = d->count == 0 ? 0 : deadline_at(&w, walk_all(&w, k, ORDERED, 0), &field);
    d->end_ms =
        d->count == 0 || d->count < k->count
            ? 0
            : deadline_at(&w, walk_from(&w, k, kvs_slice_str(BEHIND_TIME), KVS_WALK_BACKWARD),
                          &field);
    is_left = d->end_ms == 0 || d->end_ms > k->call->txn->now_ms;
    if (former_ms != 0 && former_ms != d->first_ms) {
        alarm_clear_at(k->call, k->key, former_ms);
    }
    if ((k->has_dropped || !is_left) && !k->call->request->db->is_rearranging) {
        changes_tell_fields(k->call->request->db, k->key, FIELDS_EXPIRED);
    }
    k->has_dropped = 0;
    return is_left;
}
