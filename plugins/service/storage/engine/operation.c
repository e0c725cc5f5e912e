/* SPDX-License-Identifier: MIT
 *
 * Executes an operation: checks conditions and limits, creates the new version and its log record;
 * see partition_private.h. */
#include <inttypes.h>
#include <stdatomic.h>

#include "kvs/method.h"
#include "partition_private.h"

#define ENTRY_OVERHEAD 32u /* about what an entry of an index takes besides its value and name */

/* The version of the item that is visible at this level, or NULL if it does not exist or has
 * expired. */
static struct item *seen(struct partition *p, const struct write_op *op, uint32_t read,
                         uint64_t now_ms)
{
    struct item *it = version_visible(p, newest_version(p, op->key, op->partition_key), read);

    return it == NULL || item_expired(it, now_ms) ? NULL : it;
}

struct item *op_present(struct partition *p, const struct write_op *op, uint64_t now_ms)
{
    return seen(p, op, READ_UNCOMMITTED, now_ms);
}

static int conditions_hold(struct write_op *op, const struct item *it)
{
    op->version = it == NULL ? (struct version){0} : (struct version){it->epoch, it->offset};
    if ((op->if_absent && it != NULL) || (op->if_present && it == NULL)) {
        return 0;
    }
    return !op->if_match ||
           (it != NULL && it->epoch == op->if_version.epoch && it->offset == op->if_version.offset);
}

int op_would_run(const struct partition *p, struct write_op *op, const struct item *it)
{
    return conditions_hold(op, it) &&
           (op->kind != WRITE_PUT || op->value.len <= p->conf.limits.max_value_bytes);
}

static int over_limits(const struct partition *p, const struct write_op *op, const struct item *it)
{
    const struct table_limits *l = &p->conf.limits;
    uint64_t had = it == NULL ? 0 : item_key_bytes(it) + it->value_len;
    uint64_t bytes = p->key_bytes + p->value_bytes - had + op->key.len + op->value.len;

    if (p->is_overdrawn || (l->evicts && p->parts_leaving > 0)) {
        return 0;
    }
    return (l->max_items != 0 && it == NULL && p->item_count >= l->max_items) ||
           (l->max_bytes != 0 && bytes > l->max_bytes && op->key.len + op->value.len > had);
}

/* What an operation writes: a new version, its record, and the result. */
struct version_change {
    struct item_parts parts;
    struct record record;
    uint32_t success;         /* result if it succeeds (enum write_result) */
    uint32_t left_out;        /* indexes that could not store an explicit key, as bits */
    const struct item *bound; /* it must take no more memory than this version; may be NULL */
};

struct weight {
    uint64_t bytes, entry_count;
};

static int weigh_entry(void *arg, struct secondary *s, struct kvs_slice encoded)
{
    struct weight *w = arg;

    (void)s;
    w->bytes += encoded.len;
    w->entry_count++;
    return 0;
}

/* The memory of a version with its entries in indexes. */
static uint64_t weight_of(struct partition *p, const struct item *it)
{
    struct weight w = {item_size(it), 0};

    (void)secondaries_each(p, it, weigh_entry, &w);
    return w.bytes + w.entry_count * (ENTRY_OVERHEAD + item_name(it).len);
}

static int indexes_say(const struct partition *p, struct write_op *op, uint32_t left_out,
                       struct kvs_arena *arena)
{
    op->not_indexed = left_out == 0 ? NULL : secondaries_names(p, left_out, arena);
    return left_out != 0 && op->not_indexed == NULL ? KVS_ENOMEM : 0;
}

/* Applies a new version and writes its record. */
static uint32_t commit_version(struct partition *p, struct batch *b, struct write_op *op,
                               const struct version_change *v, struct kvs_arena *arena)
{
    struct item *fresh = record_reserve(&b->buf, &v->record) != 0 ? NULL : item_make(p, &v->parts);
    uint32_t left_out = v->left_out;
    int rc;

    if (fresh == NULL) {
        return WRITE_NO_MEMORY;
    }
    if (v->bound != NULL && weight_of(p, fresh) > weight_of(p, v->bound)) {
        item_discard(p, fresh);
        return WRITE_OVER_MEMORY;
    }
    rc = secondaries_add(p, fresh, op->kind == WRITE_PUT ? &left_out : NULL);
    if (rc == 0) {
        rc = indexes_say(p, op, left_out, arena);
        if (rc == 0) {
            rc = version_apply(p, fresh);
        }
        if (rc != 0) {
            secondaries_remove(p, fresh);
        }
    }
    if (rc != 0) {
        item_discard(p, fresh);
        return WRITE_NO_MEMORY;
    }
    record_put(&b->buf, &v->record);
    b->append.count++;
    b->adds |= op->kind != WRITE_DELETE;
    op->version.epoch = fresh->epoch;
    op->version.offset = fresh->offset;
    return v->success;
}

/* The partition key for a record. It is left empty if it equals the key. */
static struct kvs_slice own_partition_key(const struct write_op *op)
{
    return kvs_slice_eq(op->partition_key, op->key) ? kvs_slice(NULL, 0) : op->partition_key;
}

static uint32_t op_put(struct partition *p, struct batch *b, struct write_op *op, struct item *it,
                       const struct item *bound, struct kvs_arena *arena)
{
    struct version_change v = {.success = it == NULL ? WRITE_CREATED : WRITE_REPLACED,
                               .bound = bound,
                               .parts = {.key = op->key,
                                         .partition_key = op->partition_key,
                                         .value = op->value,
                                         .content_type = op->content_type,
                                         .expires_at_ms = op->expires_at_ms,
                                         .offset = p->leo,
                                         .epoch = p->conf.leader_epoch},
                               .record = {.kind = RECORD_PUT,
                                          .key = op->key,
                                          .partition_key = own_partition_key(op),
                                          .content_type = op->content_type,
                                          .value = op->value,
                                          .expires_at_ms = op->expires_at_ms}};
    struct kvs_buf keys;
    uint32_t result;
    int rc = 0;

    if (op->value.len > p->conf.limits.max_value_bytes) {
        return WRITE_TOO_LARGE;
    }
    if (over_limits(p, op, it)) {
        return WRITE_LIMIT;
    }
    kvs_buf_init(&keys, p->host, &storage_other);
    if (op->index_count > 0) {
        rc = explicit_encode(p, op->indexes, op->index_count, &keys, arena, &op->detail,
                             &v.left_out);
    }
    if (rc == 0) {
        v.parts.indexes = v.record.indexes = kvs_buf_slice(&keys);
        result = commit_version(p, b, op, &v, arena);
    } else {
        result = rc == KVS_ENOMEM ? WRITE_NO_MEMORY : WRITE_BAD_INDEX;
    }
    kvs_buf_fini(&keys);
    return result;
}

/* Adds to a number. The record is a put with the sum and all other properties of the item. */
static uint32_t op_add(struct partition *p, struct batch *b, struct write_op *op,
                       const struct item *it, struct kvs_arena *arena)
{
    struct version_change v = {
        .success = it == NULL ? WRITE_CREATED : WRITE_REPLACED,
        .parts = {.content_type = kvs_slice_str("text/plain"), .expires_at_ms = op->expires_at_ms}};
    char room[KVS_KEY_SIZE_MAX];
    size_t bytes;
    int64_t sum = 0;

    if (it != NULL) {
        version_parts(p, it, &v.parts, room);
    }
    if ((it != NULL && kvs_i64_parse(v.parts.value, &sum) != 0) ||
        __builtin_add_overflow(sum, op->number, &sum)) {
        return WRITE_NOT_NUMBER;
    }
    op->value = kvs_slice_str(kvs_arena_printf(arena, "%" PRId64, sum));
    if (over_limits(p, op, it)) {
        return WRITE_LIMIT;
    }
    v.parts.key = op->key;
    v.parts.partition_key = op->partition_key;
    v.parts.value = op->value;
    v.parts.offset = p->leo;
    v.parts.epoch = p->conf.leader_epoch;
    v.record = (struct record){.kind = RECORD_PUT,
                               .key = op->key,
                               .partition_key = own_partition_key(op),
                               .content_type = v.parts.content_type,
                               .indexes = v.parts.indexes,
                               .value = op->value,
                               .expires_at_ms = v.parts.expires_at_ms};
    /* When the batch was opened, the properties of the existing item were not counted, so check
     * that they fit. */
    bytes = v.parts.indexes.len + v.parts.content_type.len + op->key.len + op->partition_key.len +
            RECORD_SIZE_EXTRA;
    if (op->value.ptr == NULL || b->buf.len + bytes > KVS_BATCH_SIZE_MAX) {
        return WRITE_NO_MEMORY;
    }
    op->number = sum;
    op->expires_at_ms = v.parts.expires_at_ms;
    return commit_version(p, b, op, &v, arena);
}

static uint32_t op_delete(struct partition *p, struct batch *b, struct write_op *op)
{
    struct version_change v = {
        .success = WRITE_DELETED,
        .parts = {.key = op->key,
                  .partition_key = op->partition_key,
                  .tombstone = 1,
                  .offset = p->leo,
                  .epoch = p->conf.leader_epoch},
        .record = {.kind = RECORD_DELETE, .key = op->key, .partition_key = own_partition_key(op)}};

    return commit_version(p, b, op, &v, NULL);
}

static uint32_t op_touch(struct partition *p, struct batch *b, struct write_op *op,
                         const struct item *it)
{
    struct version_change v = {.success = WRITE_TOUCHED,
                               .record = {.kind = RECORD_TOUCH,
                                          .key = op->key,
                                          .partition_key = own_partition_key(op),
                                          .expires_at_ms = op->expires_at_ms}};
    char room[KVS_KEY_SIZE_MAX];

    version_parts(p, it, &v.parts, room);
    v.parts.expires_at_ms = op->expires_at_ms;
    v.parts.offset = p->leo;
    v.parts.epoch = p->conf.leader_epoch;
    return commit_version(p, b, op, &v, NULL);
}

struct indexes_copy {
    struct kvs_arena *arena;
    const struct secondary *of; /* index of the last key */
    struct item_index *last;
    const struct item_index **end; /* where to link the next key */
};

static int index_copy(void *arg, struct secondary *s, struct kvs_slice encoded)
{
    struct indexes_copy *c = arg;
    struct item_index *key = kvs_arena_alloc(c->arena, sizeof *key);

    if (key == NULL) {
        return KVS_ENOMEM;
    }
    *key = (struct item_index){
        NULL, c->of == s ? c->last->name : kvs_arena_strdup(c->arena, kvs_slice_str(s->def.name)),
        s->def.type, kvs_slice(kvs_arena_strdup(c->arena, encoded), encoded.len)};
    *c->end = key;
    c->end = &key->next;
    c->last = key;
    c->of = s;
    return key->name == NULL || key->encoded.ptr == NULL ? KVS_ENOMEM : 0;
}

static int room_take(_Atomic int64_t *room, int64_t n)
{
    if (atomic_fetch_sub_explicit(room, n, memory_order_relaxed) >= n) {
        return 1;
    }
    (void)atomic_fetch_add_explicit(room, n, memory_order_relaxed);
    return 0;
}

/* Copies the item, because item and index may be gone when the response is written. */
static uint32_t op_get(struct partition *p, const struct write_batch *wb, struct write_op *op,
                       const struct item *it)
{
    struct kvs_arena *arena = wb->arena;
    struct item_view *v = &op->got;
    struct indexes_copy copy = {.arena = arena, .end = &v->indexes};
    char room[KVS_KEY_SIZE_MAX];

    if (wb->room != NULL && !room_take(wb->room, it->value_len)) {
        return WRITE_NO_ROOM;
    }
    if (wb->room != NULL && !room_take(wb->node_room, it->value_len)) {
        (void)atomic_fetch_add_explicit(wb->room, it->value_len, memory_order_relaxed);
        return WRITE_BUSY;
    }
    p->work += it->value_len / WRITE_WORK_SIZE;
    item_view_fill(p, it, v, room);
    v->key = op->key;
    v->partition_key = op->partition_key.len > 0 ? op->partition_key : op->key;
    v->value.ptr = kvs_arena_strdup(arena, v->value);
    v->content_type.ptr = kvs_arena_strdup(arena, v->content_type);
    v->item = NULL;
    return v->value.ptr == NULL || v->content_type.ptr == NULL ||
                   secondaries_each(p, it, index_copy, &copy) != 0
               ? WRITE_NO_MEMORY
               : WRITE_GOT;
}

int disk_is_full(const struct partition *p)
{
    uint64_t at_ns = p->conf.full_at_ns == NULL
                         ? 0
                         : atomic_load_explicit(p->conf.full_at_ns, memory_order_relaxed);
    uint64_t until_ns = at_ns == 0 ? p->full_until_ns : at_ns + FULL_MS * UINT64_C(1000000);

    return (KVS_UNLIKELY(until_ns != 0) && kvs_mono_ns(p->host) < until_ns) ||
           (p->followers_are_full && p->conf.replicated);
}

void partition_followers_full(struct partition *p, uint32_t are_full)
{
    p->followers_are_full = are_full;
}

uint32_t op_write(struct partition *p, struct batch *b, struct write_op *op, struct item *it,
                  struct kvs_arena *arena)
{
    if (op->kind == WRITE_DELETE) {
        return op_delete(p, b, op);
    }
    if (disk_is_full(p)) {
        return WRITE_NO_SPACE;
    }
    return op->kind == WRITE_PUT ? op_put(p, b, op, it, NULL, arena) : op_touch(p, b, op, it);
}

uint32_t op_run(struct partition *p, struct batch *b, const struct write_batch *wb,
                struct write_op *op, uint64_t now_ms)
{
    struct item *it = op_present(p, op, now_ms);
    int adds = op->kind == WRITE_PUT || op->kind == WRITE_ADD;

    if (op->kind == WRITE_GET) {
        get_count(p, it);
    }
    if (!conditions_hold(op, it)) {
        return it == NULL && op->kind == WRITE_DELETE ? WRITE_NOT_FOUND : WRITE_PRECONDITION;
    }
    if (op->spares_part && it != NULL && it->type == TYPE_PART) {
        return WRITE_FORBIDDEN;
    }
    if (adds && wb->verdict != GRANTED) {
        int shrinks = op->kind == WRITE_PUT && it != NULL && op->value.len < it->value_len;

        if (!shrinks || wb->verdict != ONLY_SMALLER) {
            return WRITE_OVER_MEMORY;
        }
        return disk_is_full(p) ? WRITE_NO_SPACE : op_put(p, b, op, it, it, wb->arena);
    }
    if (op->kind != WRITE_GET) {
        change_count(p, it);
    }
    if (op->kind == WRITE_ADD) {
        return disk_is_full(p) ? WRITE_NO_SPACE : op_add(p, b, op, it, wb->arena);
    }
    if (it == NULL && !adds) {
        return WRITE_NOT_FOUND;
    }
    return op->kind == WRITE_GET ? op_get(p, wb, op, it) : op_write(p, b, op, it, wb->arena);
}

uint32_t op_read(struct partition *p, const struct write_batch *wb, struct write_op *op,
                 uint32_t read)
{
    struct item *it = seen(p, op, read, kvs_now_ms(p->host));

    if (it == NULL && read == READ_COMMITTED &&
        partition_undecided(p, op->key, op->partition_key)) {
        return WRITE_UNDECIDED;
    }
    get_count(p, it);
    return !conditions_hold(op, it) ? WRITE_PRECONDITION
           : it == NULL             ? WRITE_NOT_FOUND
                                    : op_get(p, wb, op, it);
}

int op_changed(uint32_t result)
{
    return result == WRITE_CREATED || result == WRITE_REPLACED || result == WRITE_DELETED ||
           result == WRITE_TOUCHED;
}
