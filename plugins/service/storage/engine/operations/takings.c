/* SPDX-License-Identifier: MIT
 *
 * Keeps the values of unique indexes to one item each; see takings.h. */
#include "operations/takings.h"

#include <stdlib.h>

#include "kvs/hashing.h"
#include "kvs/method.h"
#include "operations/draft.h"
#include "operations/holders.h"

#define VALUE_SIZE_MAX (4 + KVS_VARINT_SIZE_MAX + KVS_KEY_SIZE_MAX + POSITION_SIZE_MAX)
#define CLAIM_MS       15000u /* a claim ends by itself if its request never comes back */

/* ---- values ---------------------------------------------------------------------------------- */

struct unique_value unique_value_of(struct kvs_slice value)
{
    struct kvs_reader in = kvs_read_begin(value);
    struct unique_value v = {.secondary_id = kvs_read_u32(&in)};

    v.owner = kvs_read_sized(&in);
    v.position = in.rest;
    if (in.failed || v.owner.len > KVS_KEY_SIZE_MAX || v.position.len == 0 ||
        v.position.len > POSITION_SIZE_MAX) {
        return (struct unique_value){0};
    }
    return v;
}

struct values_visit {
    struct key_visit keys;
    struct kvs_slice owner;
    unique_value_fn *fn;
    void *arg;
};

static int key_visit(void *visit, struct secondary *s, struct kvs_slice encoded)
{
    const struct values_visit *v = visit;
    char room[VALUE_SIZE_MAX];
    struct kvs_writer w = kvs_write_begin(room, sizeof room);
    size_t owner_len = s->def.unique == UNIQUE_IN_PARTITION_KEY ? v->owner.len : 0, len;

    if (s->def.unique == UNIQUE_NOT || v->keys.is_partial) {
        return 0;
    }
    kvs_write_u32(&w, s->def.id);
    kvs_write_varint(&w, owner_len);
    kvs_write_bytes(&w, v->owner.ptr, owner_len);
    len = kvs_written(&w);
    return v->fn(v->arg, s,
                 kvs_slice(room, len + position_of_value(s->def.type, encoded, room + len)));
}

int unique_values_each(struct partition *p, const struct record *put, unique_value_fn *fn,
                       void *arg)
{
    struct values_visit v = {.keys = {.items = &p->items, .fn = key_visit, .arg = &v},
                             .owner = put->partition_key.len > 0 ? put->partition_key : put->key,
                             .fn = fn,
                             .arg = arg};

    return secondary_keys_of(put->key, put->indexes, put->value, &v.keys);
}

uint64_t hold_of_value(struct kvs_slice value)
{
    return kvs_hash64(value, 2) | HOLD_WRITES;
}

const char *duplicate_text(const struct secondary_def *def, struct kvs_arena *arena)
{
    return kvs_arena_printf(
        arena, "the index '%s' is unique, and another item%s has this value%s%s", def->name,
        def->unique == UNIQUE_IN_PARTITION_KEY ? " with the same partition key" : "",
        def->path[0] == '\0' ? "" : " at ", def->path);
}

const char *duplicate_index(const char *text)
{
    const char *quote = strchr(text, '\'');

    return quote == NULL ? NULL : quote + 1;
}

int partition_has_unique(const struct partition *p)
{
    return p->items.has_unique != 0;
}

/* ---- their owners ---------------------------------------------------------------------------- */

static const struct item *owner_in(struct partition *p, const struct cursor_range *range,
                                   uint32_t read, owner_fn *counts, const void *arg)
{
    struct partition_cursor c;

    /* At the time 0, nothing has expired. */
    for (partition_seek_range(p, range, read, 0, &c); c.valid; partition_next(&c)) {
        if (c.rests ||
            (range->owner.ptr != NULL && !kvs_slice_eq(c.item.partition_key, range->owner))) {
            continue;
        }
        if (counts(p, c.item.item, arg)) {
            return c.item.item;
        }
    }
    return NULL;
}

const struct item *owner_find(struct partition *p, struct kvs_slice value, uint32_t read,
                              owner_fn *counts, const void *arg)
{
    const struct unique_value v = unique_value_of(value);
    char behind[POSITION_SIZE_MAX];
    struct cursor_range range = {.secondary_id = v.secondary_id, .low = v.position, .is_short = 1};
    uint64_t reads = p->counts.reads;
    const struct item *it;

    KVS_ASSERT(p->host, v.position.ptr != NULL);
    memcpy(behind, v.position.ptr, v.position.len);
    range.high.len = position_behind(behind, v.position.len);
    range.high.ptr = range.high.len == 0 ? NULL : behind;
    if (v.owner.len > 0) {
        range.owner = v.owner;
        range.source = SOURCE_NAMESAKE;
    }
    it = owner_in(p, &range, read, counts, arg);
    if (it == NULL && v.owner.len > 0) {
        range.source = SOURCE_TWIN;
        it = owner_in(p, &range, read, counts, arg);
    }
    p->counts.reads = reads; /* no client has asked for these */
    return it;
}

/* ---- lists ----------------------------------------------------------------------------------- */

int takings_add(struct takings *k, struct taking taking)
{
    if (k->count == k->capacity) {
        uint32_t capacity = k->capacity == 0 ? 4 : 2 * k->capacity;
        struct taking *all = kvs_arena_reserve(k->arena, capacity * sizeof *all, 0);

        if (all == NULL) {
            return KVS_ENOMEM;
        }
        if (k->count > 0) {
            memcpy(all, k->all, k->count * sizeof *all);
        }
        k->all = all;
        k->capacity = capacity;
    }
    taking.value.ptr = kvs_arena_strdup(k->arena, taking.value);
    if (taking.value.ptr == NULL) {
        return KVS_ENOMEM;
    }
    k->all[k->count++] = taking;
    return 0;
}

static int value_compare(const void *left, const void *right)
{
    return kvs_slice_cmp(((const struct taking *)left)->value,
                         ((const struct taking *)right)->value);
}

static int taking_compare(const void *left, const void *right)
{
    const struct taking *a = left, *b = right;
    int order = value_compare(a, b);

    if (a->table_id != b->table_id) {
        return a->table_id < b->table_id ? -1 : 1;
    }
    return order != 0 ? order : (a->op > b->op) - (a->op < b->op);
}

void takings_sort(struct takings *k)
{
    if (k->count > 1) {
        qsort(k->all, k->count, sizeof *k->all, taking_compare);
    }
    k->sorted_count = k->count;
}

struct taking *taking_find(const struct takings *k, struct kvs_slice value)
{
    if (k->sorted_count == 0) {
        return NULL;
    }
    return bsearch(&(struct taking){.value = value}, k->all, k->sorted_count, sizeof *k->all,
                   value_compare);
}

/* ---- a new version --------------------------------------------------------------------------- */

struct test {
    struct partition *p;
    struct write_op *op;
    const struct item *fresh, *present;
    struct kvs_arena *arena;
};

static int is_other(const struct partition *p, const struct item *it, const void *fresh)
{
    (void)p;
    return !kvs_slice_eq(item_name(it), item_name(fresh));
}

static int refuse(const struct test *t, const struct secondary *s)
{
    t->op->detail = duplicate_text(&s->def, t->arena);
    return WRITE_DUPLICATE;
}

/* Returns an enum write_result. */
static int value_test(void *test, struct secondary *s, struct kvs_slice value)
{
    const struct test *t = test;
    struct partition *p = t->p;
    struct takings *k = t->op->takings;
    const struct taking *known;
    const struct item *owner;

    if (t->present != NULL &&
        secondary_has(&p->items, t->present, s, unique_value_of(value).position)) {
        return WRITE_NONE;
    }
    if (k == NULL) {
        return WRITE_FORBIDDEN;
    }
    known = taking_find(k, value);
    if (known != NULL && known->state == TAKING_TAKEN) {
        return refuse(t, s);
    }
    owner = owner_find(p, value, READ_UNCOMMITTED, is_other, t->fresh);
    if (owner != NULL && !item_is_held(p, owner) && !item_expired(owner, kvs_now_ms(p->host))) {
        return refuse(t, s);
    }
    if (known != NULL && known->state == TAKING_FREE && owner == NULL) {
        return WRITE_NONE;
    }
    if (k->stage == TAKINGS_ENFORCED) {
        t->op->detail = k->failure;
        k->is_stuck = 1;
        return WRITE_HELD;
    }
    /* U17: only a look waits for an owner that is held, or removes one that has expired. */
    k->needs_look |= owner != NULL || s->state != BUILD_READY ||
                     (s->def.unique == UNIQUE_IN_TABLE && !k->is_alone);
    k->needs_look |= holder_count(p, HOLDER_INTENT) > 0 || holder_count(p, HOLDER_CLAIM) > 0;
    if (known != NULL) {
        return WRITE_NONE;
    }
    return takings_add(k, (struct taking){.value = value}) == 0 ? WRITE_NONE : WRITE_NO_MEMORY;
}

uint32_t unique_test(struct partition *p, struct write_op *op, const struct item *fresh,
                     struct kvs_arena *arena)
{
    char room[KVS_KEY_SIZE_MAX];
    const struct record put = version_record(&p->items, fresh, room);
    struct test t = {p, op, fresh, op_present(p, op, kvs_now_ms(p->host)), arena};

    if (op->takings != NULL && op->takings->stage == TAKINGS_DEFERRED) {
        return WRITE_NONE;
    }
    return (uint32_t)unique_values_each(p, &put, value_test, &t);
}

/* ---- a plain write --------------------------------------------------------------------------- */

/* Executes copies of the operations, and undoes them. It may shorten the write. */
static int trial_run(struct partition *p, struct write_batch *wb, uint64_t now_ms)
{
    struct batch *b = skip_told(&p->log) != 0 ? NULL : batch_open(&p->log, 0);
    uint64_t begun = p->items.work;
    struct kvs_arena arena;
    struct write_batch trial = {.arena = &arena, .verdict = GRANTED, .takings = wb->takings};
    struct draft d;

    if (b == NULL) {
        return KVS_ENOMEM;
    }
    d = (struct draft){b, p->items.leo, b->buf.len, b->append.count};
    kvs_arena_init(&arena, p->host, NULL, 0);
    p->eviction.is_overdrawn = p->conf.limits.evicts; /* the real write makes room first */
    for (uint32_t i = 0; i < wb->count; i++) {
        struct write_op op = wb->ops[i];

        op.unread = NULL;
        if (!op_only_reads(&op) && !op.is_settled) {
            (void)op_run(p, b, &trial, &op, now_ms);
        }
        if (wb->work != NULL && !wb->atomic && p->items.work - begun >= *wb->work) {
            write_end_behind(wb, i + 1);
        }
    }
    p->eviction.is_overdrawn = 0;
    draft_undo(p, &d);
    kvs_arena_fini(&arena);
    return 0;
}

static int claim_begin(struct partition *p, struct takings *k)
{
    struct kvs_buf holds;
    struct holder *h;

    kvs_buf_init(&holds, p->host, &storage_other);
    for (struct taking *one = k->all; one < k->all + k->count; one++) {
        one->state = TAKING_UNKNOWN;
        kvs_buf_u64(&holds, hold_of_value(one->value));
    }
    k->id = k->next_id;
    h = holds.failed ? NULL : holder_new(p, HOLDER_CLAIM, k->id, kvs_buf_slice(&holds));
    kvs_buf_fini(&holds);
    if (h == NULL) {
        return KVS_ENOMEM;
    }
    h->due_ns = h->since_ns + CLAIM_MS * NS_PER_MS;
    return WRITE_MUST_LOOK;
}

int takings_prepare(struct partition *p, struct write_batch *wb, uint64_t now_ms)
{
    struct takings *k = wb->takings;
    int is_claimed = k->id != 0 && holder_find(p, HOLDER_CLAIM, k->id) != NULL, rc;

    if (!is_claimed) {
        k->count = k->sorted_count = 0;
    }
    k->stage = TAKINGS_TRIED;
    k->needs_look = 0;
    rc = trial_run(p, wb, now_ms);
    k->stage = TAKINGS_ENFORCED;
    if (rc != 0 || (k->needs_look && k->failure != NULL)) {
        return rc;
    }
    takings_sort(k);
    if (k->needs_look) {
        return claim_begin(p, k);
    }
    for (struct taking *one = k->all; !is_claimed && one < k->all + k->count; one++) {
        one->state = TAKING_FREE;
    }
    return 0;
}

/* ---- a transaction --------------------------------------------------------------------------- */

struct collection {
    struct partition *p;
    struct takings *k;
    const struct item *original;
    uint32_t op;
};

/* Returns STEP_MUST_LOOK or KVS_ENOMEM to end the visit. */
static int value_collect(void *collection, struct secondary *s, struct kvs_slice value)
{
    const struct collection *c = collection;
    int is_new = c->original == NULL ||
                 !secondary_has(&c->p->items, c->original, s, unique_value_of(value).position);

    if (c->k == NULL) {
        return is_new ? STEP_MUST_LOOK : 0;
    }
    return takings_add(c->k,
                       (struct taking){.value = value, .is_new = (uint32_t)is_new, .op = c->op});
}

/* The version from before the draft, if the item existed then. */
static const struct item *original_of(const struct partition *p, const struct item *it,
                                      const struct draft *d, uint64_t now_ms)
{
    while (it != NULL && item_offset(it) >= d->leo && item_pending(&p->items, it)) {
        it = version_older(&p->items, it);
    }
    return it == NULL || item_expired(it, now_ms) ? NULL : it;
}

int takings_collect(struct partition *p, const struct write_batch *wb, struct takings *k,
                    const struct draft *d, uint64_t now_ms)
{
    uint64_t offset = d->leo;
    int rc = 0;

    for (uint32_t i = 0; i < wb->count && rc == 0; i++) {
        const struct item *it =
            op_changed(wb->ops[i].result) ? pending_at(&p->items, offset++)->item : NULL;
        char room[KVS_KEY_SIZE_MAX];
        struct record put;

        if (it == NULL || (it->flags & (ITEM_TOMBSTONE | ITEM_SUPERSEDED)) != 0) {
            continue;
        }
        put = version_record(&p->items, it, room);
        rc = unique_values_each(p, &put, value_collect,
                                &(struct collection){p, k, original_of(p, it, d, now_ms), i});
    }
    return rc;
}
