/* SPDX-License-Identifier: MIT
 *
 * Executes an operation: checks conditions and limits, creates the new version and its log
 * record. */
#include <inttypes.h>
#include <stdatomic.h>

#include "kvs/method.h"
#include "operations/checks.h"
#include "operations/takings.h"

#define ENTRY_OVERHEAD 40u /* about what an entry of an index takes besides its value and name */
/* Patches fill a batch only so far, which leaves room for the other operations and the response. */
#define PATCHED_BATCH_MAX (40u << 20)

/* The version of the item that is visible at this level, or NULL if it does not exist or has
 * expired. */
static struct item *seen(struct partition *p, const struct write_op *op, uint32_t read,
                         uint64_t now_ms)
{
    struct item *it =
        version_visible(&p->items, newest_version(&p->items, op->key, op->partition_key), read);

    return it == NULL || item_expired(it, now_ms) ? NULL : it;
}

struct item *op_present(struct partition *p, const struct write_op *op, uint64_t now_ms)
{
    return seen(p, op, READ_UNCOMMITTED, now_ms);
}

uint64_t partition_present_size(struct partition *p, const struct write_op *op)
{
    const struct item *it = op_present(p, op, kvs_now_ms(p->host));

    return it == NULL ? 0 : item_value_len(it);
}

static int conditions_hold(const struct partition *p, struct write_op *op, const struct item *it)
{
    op->version = it == NULL ? (struct version){0} : item_version(&p->items, it);
    if ((op->if_absent && it != NULL) || (op->if_present && it == NULL)) {
        return 0;
    }
    return !op->if_match || (it != NULL && op->version.epoch == op->if_version.epoch &&
                             op->version.offset == op->if_version.offset);
}

int op_would_run(const struct partition *p, struct write_op *op, const struct item *it)
{
    return conditions_hold(p, op, it) && (op->kind != WRITE_PATCH || it != NULL || op->upserts) &&
           (op->kind != WRITE_PUT || op->value.len <= p->conf.limits.max_value_bytes);
}

static int over_limits(const struct partition *p, const struct write_op *op, const struct item *it)
{
    const struct table_limits *l = &p->conf.limits;
    uint64_t had = it == NULL ? 0 : item_key_bytes(it) + item_value_len(it);
    uint64_t bytes = p->items.key_bytes + p->items.value_bytes + p->items.intended_bytes - had +
                     op->key.len + op->value.len;

    if (p->eviction.is_overdrawn || (l->evicts && p->eviction.parts_leaving > 0)) {
        return 0;
    }
    return (l->max_items != 0 && it == NULL &&
            p->items.item_count + p->items.intended_count >= l->max_items) ||
           (l->max_bytes != 0 && bytes > l->max_bytes && op->key.len + op->value.len > had);
}

/* What an operation writes: a new version, its record, and the result. */
struct version_change {
    struct item_parts parts;
    struct record record;
    uint32_t success;         /* result if it succeeds (enum write_result) */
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

    (void)secondaries_each(&p->items, it, weigh_entry, &w);
    return w.bytes + w.entry_count * (ENTRY_OVERHEAD + item_name(it).len);
}

/* U12: returns WRITE_NONE if a version with a new value keeps the constraints of its table. */
static uint32_t constraints_test(struct partition *p, struct write_op *op, const struct item *fresh,
                                 struct kvs_arena *arena)
{
    uint32_t refusal = p->checks == NULL ? WRITE_NONE : checks_test(p, op, fresh, arena);

    if (refusal == WRITE_NONE && p->items.has_unique) {
        refusal = unique_test(p, op, fresh, arena);
    }
    return refusal;
}

/* Applies a new version and writes its record. */
static uint32_t commit_version(struct partition *p, struct batch *b, struct write_op *op,
                               const struct version_change *v, struct kvs_arena *arena)
{
    struct misfit misfit = {0};
    struct item *fresh;
    int rc;

    if (KVS_UNLIKELY(key_is_of_note(op->key)) && op->kind != WRITE_DELETE) {
        op->detail = "keys of this form are reserved for transactions: choose another key";
        return WRITE_BAD_INDEX;
    }
    fresh = record_reserve(&b->buf, &v->record) != 0 ? NULL : item_make(&p->items, &v->parts);
    if (fresh == NULL) {
        return WRITE_NO_MEMORY;
    }
    if (v->bound != NULL && weight_of(p, fresh) > weight_of(p, v->bound)) {
        item_discard(&p->items, fresh);
        return WRITE_OVER_MEMORY;
    }
    if (KVS_UNLIKELY(p->items.has_unique || p->checks != NULL) && v->record.kind == RECORD_PUT &&
        !p->conf.limits.is_copy) {
        uint32_t refusal = constraints_test(p, op, fresh, arena);

        if (refusal != WRITE_NONE) {
            item_discard(&p->items, fresh);
            return refusal;
        }
    }
    rc = secondaries_add(&p->items, fresh, op->must_fit ? &misfit : NULL);
    if (rc == 0 && version_apply(&p->items, fresh) != 0) {
        secondaries_remove(&p->items, fresh);
        rc = KVS_ENOMEM;
    }
    if (rc != 0) {
        item_discard(&p->items, fresh);
        op->detail = rc == KVS_EINVAL ? misfit_text(&misfit, arena) : NULL;
        return op->detail != NULL ? WRITE_BAD_INDEX : WRITE_NO_MEMORY;
    }
    record_put(&b->buf, &v->record);
    b->append.count++;
    b->adds |= op->kind != WRITE_DELETE;
    op->version = item_version(&p->items, fresh);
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
                                         .text_state = op->text_state,
                                         .content_type = op->content_type,
                                         .expires_at_ms = op->expires_at_ms,
                                         .offset = p->items.leo,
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
        rc = explicit_encode(&p->items, op->indexes, op->index_count, &keys, arena, &op->detail);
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

/* Gives the version whose properties are in v->parts another value, and makes its record a put. */
static void version_rewrite(const struct partition *p, const struct write_op *op,
                            struct kvs_slice value, struct version_change *v)
{
    v->parts.key = op->key;
    v->parts.partition_key = op->partition_key;
    v->parts.value = value;
    v->parts.offset = p->items.leo;
    v->parts.epoch = p->conf.leader_epoch;
    v->record = (struct record){.kind = RECORD_PUT,
                                .key = op->key,
                                .partition_key = own_partition_key(op),
                                .content_type = v->parts.content_type,
                                .indexes = v->parts.indexes,
                                .value = value,
                                .expires_at_ms = v->parts.expires_at_ms};
}

/* The size of the batch with this record. When the batch was opened, what the record takes from the
 * existing item was not counted. */
static size_t size_with(const struct batch *b, const struct record *r)
{
    return b->buf.len + r->key.len + r->partition_key.len + r->content_type.len + r->indexes.len +
           r->value.len + RECORD_SIZE_EXTRA;
}

/* Adds to a number. The record is a put with the sum and all other properties of the item. */
static uint32_t op_add(struct partition *p, struct batch *b, struct write_op *op,
                       const struct item *it, struct kvs_arena *arena)
{
    /* Clients read JSON as a number. For Redis clients, it would be a document and no string. */
    const char *type = p->conf.limits.is_database ? "text/plain" : "application/json";
    struct version_change v = {
        .success = it == NULL ? WRITE_CREATED : WRITE_REPLACED,
        .parts = {.content_type = kvs_slice_str(type), .expires_at_ms = op->expires_at_ms}};
    char room[KVS_KEY_SIZE_MAX];
    int64_t sum = 0;
    uint32_t result;

    if (it != NULL) {
        version_parts(&p->items, it, &v.parts, room);
    }
    if ((it != NULL && kvs_i64_parse(v.parts.value, &sum) != 0) ||
        __builtin_add_overflow(sum, op->number, &sum)) {
        return WRITE_NOT_NUMBER;
    }
    op->value = kvs_slice_str(kvs_arena_printf(arena, "%" PRId64, sum));
    if (over_limits(p, op, it)) {
        return WRITE_LIMIT;
    }
    version_rewrite(p, op, op->value, &v);
    if (op->value.ptr == NULL || size_with(b, &v.record) > KVS_BATCH_SIZE_MAX) {
        return WRITE_NO_MEMORY;
    }
    op->expires_at_ms = v.parts.expires_at_ms;
    result = commit_version(p, b, op, &v, arena);
    if (op_changed(result)) { /* J17: otherwise a retry needs the amount */
        op->number = sum;
    }
    return result;
}

static uint32_t op_delete(struct partition *p, struct batch *b, struct write_op *op,
                          const struct item *it)
{
    struct version_change v = {
        .success = WRITE_DELETED,
        .parts = {.key = op->key,
                  .partition_key = op->partition_key,
                  .tombstone = 1,
                  .offset = p->items.leo,
                  .epoch = p->conf.leader_epoch},
        .record = {.kind = RECORD_DELETE, .key = op->key, .partition_key = own_partition_key(op)}};

    if (KVS_UNLIKELY(p->conf.limits.keeps_previous)) {
        v.record.previous = PREVIOUS_LOST;
        if (!op->loses_previous) {
            previous_attach(p, b, it, &v.record);
        }
    }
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

    version_parts(&p->items, it, &v.parts, room);
    v.parts.expires_at_ms = op->expires_at_ms;
    v.parts.offset = p->items.leo;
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

/* A batch that takes most of the memory for responses would not fit if it were repeated. Its client
 * has to ask for the remaining items in another request. */
static uint32_t lack_of(const struct partition *p, const struct write_batch *wb,
                        const struct write_op *op)
{
    uint64_t own;

    if (op->kind != WRITE_GET || op->unread != NULL || wb->atomic) {
        return WRITE_BUSY;
    }
    own = atomic_load_explicit(wb->reserved_bytes, memory_order_relaxed);
    return own > p->host->budget->taken(KVS_FOR_OUTPUT) / 2 ? WRITE_NO_ROOM : WRITE_BUSY;
}

/* Copies a value for the response into op->got. Returns WRITE_NONE, or why that is impossible. */
static uint32_t value_return(const struct partition *p, const struct write_batch *wb,
                             struct write_op *op, struct kvs_slice value)
{
    int64_t size = (int64_t)value.len;

    if (wb->room != NULL && !room_take(wb->room, size)) {
        return WRITE_NO_ROOM;
    }
    if (wb->room != NULL && !room_take(wb->node_room, size)) {
        (void)atomic_fetch_add_explicit(wb->room, size, memory_order_relaxed);
        return WRITE_BUSY;
    }
    if (wb->reservation != NULL &&
        !share_reserve(p->host, wb->reservation, wb->reserved_bytes,
                       wb->reservation->bytes + result_bytes(value.len), 0)) {
        (void)atomic_fetch_add_explicit(wb->room, size, memory_order_relaxed);
        (void)atomic_fetch_add_explicit(wb->node_room, size, memory_order_relaxed);
        return lack_of(p, wb, op);
    }
    op->got.value = kvs_slice(kvs_arena_strdup(wb->arena, value), value.len);
    return op->got.value.ptr == NULL ? WRITE_NO_MEMORY : WRITE_NONE;
}

/* Copies the item, because item and index may be gone when the response is written. */
static uint32_t op_get(struct partition *p, const struct write_batch *wb, struct write_op *op,
                       const struct item *it, struct kvs_slice selected)
{
    struct kvs_arena *arena = wb->arena;
    struct item_view *v = &op->got, item;
    struct indexes_copy copy = {.arena = arena, .end = &v->indexes};
    struct key_visit visit = {&p->items, index_copy, &copy, .skips_compound = 1};
    char room[KVS_KEY_SIZE_MAX];
    uint32_t refusal;

    item_view_fill(&p->items, it, &item, room);
    refusal = value_return(p, wb, op, selected.ptr != NULL ? selected : item.value);
    if (refusal != WRITE_NONE) {
        return refusal;
    }
    p->items.work += v->value.len / WRITE_WORK_SIZE;
    if (op->unread != NULL) {
        op->version = item.version; /* for op_is_unchanged */
    }
    if (selected.ptr != NULL) {
        op->selected = v->value;
        item.content_type.len = item_is_in_pieces(&item) ? 0 : item.content_type.len;
    }
    *v = (struct item_view){
        .key = op->key,
        .partition_key = op->partition_key.len > 0 ? op->partition_key : op->key,
        .value = v->value,
        .content_type = {kvs_arena_strdup(arena, item.content_type), item.content_type.len},
        .version = item.version,
        .expires_at_ms = item.expires_at_ms};
    return v->content_type.ptr == NULL || secondary_keys_visit(it, &visit) != 0 ? WRITE_NO_MEMORY
                                                                                : WRITE_GOT;
}

/* A patch is admitted like a put of its result, whose size was only estimated until now. So a cache
 * may not have made enough room for it, and catches up afterwards. */
static uint32_t patch_admit(struct partition *p, const struct write_batch *wb,
                            const struct write_op *op, const struct item *it,
                            struct version_change *v)
{
    const struct table_limits *l = &p->conf.limits;
    struct write_op put = {.key = op->key, .value = v->parts.value};
    uint64_t size = put.key.len + put.value.len;
    enum verdict verdict =
        wb->verdict == GRANTED ? account_ask(p->conf.account, FOR_WRITE, size) : wb->verdict;

    if (verdict == ONLY_SMALLER && it != NULL && put.value.len < item_value_len(it)) {
        v->bound = it;
    } else if (verdict != GRANTED && verdict != WAIT) {
        return WRITE_OVER_MEMORY;
    }
    if (disk_is_full(&p->log)) {
        return WRITE_NO_SPACE;
    }
    if (over_limits(p, &put, it) && !(partition_may_evict(p) && size <= l->max_bytes)) {
        return WRITE_LIMIT;
    }
    return WRITE_NONE;
}

/* J11: the record is a put of the result, with the other properties of the item. */
static uint32_t op_patch(struct partition *p, struct batch *b, struct write_batch *wb,
                         struct write_op *op, struct item *it, const struct forms_result *made)
{
    struct version_change v = {.success = it == NULL ? WRITE_CREATED : WRITE_REPLACED,
                               .parts = {.content_type = kvs_slice_str("application/json"),
                                         .expires_at_ms = op->expires_at_ms}};
    char room[KVS_KEY_SIZE_MAX];
    uint32_t result;

    if (it != NULL) {
        version_parts(&p->items, it, &v.parts, room);
    }
    if (op->sets_expiry) {
        v.parts.expires_at_ms = op->expires_at_ms;
    }
    version_rewrite(p, op, made->patched, &v);
    if (size_with(b, &v.record) > PATCHED_BATCH_MAX) {
        return WRITE_TOO_COSTLY;
    }
    result = patch_admit(p, wb, op, it, &v);
    if (result == WRITE_NONE && made->selected.ptr != NULL) {
        result = value_return(p, wb, op, made->selected);
        op->selected = op->got.value;
    }
    if (result != WRITE_NONE) {
        return result;
    }
    change_count(p, it);
    op->expires_at_ms = v.parts.expires_at_ms;
    wb->patched_bytes += made->patched.len;
    v.parts.text_state = TEXT_COMPACT;
    return commit_version(p, b, op, &v, wb->arena);
}

uint32_t op_write(struct partition *p, struct batch *b, struct write_op *op, struct item *it,
                  struct kvs_arena *arena)
{
    if (op->kind == WRITE_DELETE) {
        return op_delete(p, b, op, it);
    }
    if (disk_is_full(&p->log)) {
        return WRITE_NO_SPACE;
    }
    return op->kind == WRITE_PUT ? op_put(p, b, op, it, NULL, arena) : op_touch(p, b, op, it);
}

/* Executes any operation but a patch, once all its conditions hold. */
static uint32_t op_apply(struct partition *p, struct batch *b, const struct write_batch *wb,
                         struct write_op *op, struct item *it, struct kvs_slice selected)
{
    int adds = op->kind == WRITE_PUT || op->kind == WRITE_ADD;

    if (adds && wb->verdict != GRANTED) {
        int shrinks = op->kind == WRITE_PUT && it != NULL && op->value.len < item_value_len(it);

        if (!shrinks || wb->verdict != ONLY_SMALLER) {
            return WRITE_OVER_MEMORY;
        }
        return disk_is_full(&p->log) ? WRITE_NO_SPACE : op_put(p, b, op, it, it, wb->arena);
    }
    if (op->kind == WRITE_CHECK) {
        return WRITE_CHECKED;
    }
    if (op->kind != WRITE_GET) {
        change_count(p, it);
    }
    if (op->kind == WRITE_ADD) {
        return disk_is_full(&p->log) ? WRITE_NO_SPACE : op_add(p, b, op, it, wb->arena);
    }
    if (it == NULL && !adds) {
        return WRITE_NOT_FOUND;
    }
    /* The slice of a batch ends before its deletes lose their values. */
    if (KVS_UNLIKELY(p->conf.limits.keeps_previous) && op->kind == WRITE_DELETE && !wb->atomic) {
        p->items.work += item_value_len(it) / WRITE_WORK_SIZE;
    }
    return op->kind == WRITE_GET ? op_get(p, wb, op, it, selected)
                                 : op_write(p, b, op, it, wb->arena);
}

static uint32_t op_apply_forms(struct partition *p, struct batch *b, struct write_batch *wb,
                               struct write_op *op, struct item *it)
{
    struct evaluation e;
    uint32_t result = evaluation_init(&e, p, op->forms, it, READ_UNCOMMITTED);

    if (result == WRITE_NONE && op->kind == WRITE_PATCH) {
        result = op_patch(p, b, wb, op, it, &e.result);
    } else if (result == WRITE_NONE) {
        result = op_apply(p, b, wb, op, it, e.result.selected);
    }
    evaluation_fini(&e, op, wb->arena);
    return it == NULL && result == WRITE_UNMATCHED ? WRITE_PRECONDITION : result;
}

static uint32_t op_held(const struct write_batch *wb, struct write_op *op)
{
    op->detail = wb->held_detail;
    return WRITE_HELD;
}

uint32_t op_run(struct partition *p, struct batch *b, struct write_batch *wb, struct write_op *op,
                uint64_t now_ms)
{
    struct item *it = op_present(p, op, now_ms);
    int holds = conditions_hold(p, op, it);

    if (KVS_UNLIKELY(p->holds != NULL) && op_is_held(p, op, UINT64_MAX)) {
        return op_held(wb, op);
    }
    if (op->unread != NULL && op->kind != WRITE_GET && *op->unread != WRITE_NONE) {
        return *op->unread;
    }
    if (KVS_UNLIKELY(wb->takings != NULL) && wb->takings->is_stuck) {
        op->detail = wb->takings->failure;
        return WRITE_HELD;
    }
    op->takings = wb->takings;
    op->must_fit = (op->kind == WRITE_PUT || op->kind == WRITE_PATCH) && !p->conf.limits.is_copy;
    if (op->kind == WRITE_GET) {
        get_count(p, it);
    }
    if (it == NULL && (op->kind == WRITE_DELETE || op->kind == WRITE_PATCH) && !op->upserts &&
        (holds || !wb->is_transaction)) {
        return WRITE_NOT_FOUND;
    }
    if (!holds) {
        return WRITE_PRECONDITION;
    }
    if (op->spares_part && it != NULL && it->type == TYPE_PART) {
        return WRITE_FORBIDDEN;
    }
    if (op->forms != NULL && (it != NULL || op->upserts)) {
        return op_apply_forms(p, b, wb, op, it);
    }
    return op_apply(p, b, wb, op, it, kvs_slice(NULL, 0));
}

static uint32_t op_get_with_forms(struct partition *p, const struct write_batch *wb,
                                  struct write_op *op, const struct item *it, uint32_t read)
{
    struct forms forms = *op->forms;
    struct evaluation e;
    uint32_t result;

    if (wb->replayed) {
        forms.where = kvs_slice(NULL, 0);
    }
    result = evaluation_init(&e, p, &forms, it, read);
    if (result == WRITE_NONE) {
        result = op_get(p, wb, op, it, e.result.selected);
    }
    evaluation_fini(&e, op, wb->arena);
    return result;
}

uint32_t op_read(struct partition *p, const struct write_batch *wb, struct write_op *op,
                 uint32_t read)
{
    struct item *it = seen(p, op, read, kvs_now_ms(p->host));

    if (KVS_UNLIKELY(wb->horizon != 0) && op_is_held(p, op, wb->horizon)) {
        return op_held(wb, op);
    }
    if (it == NULL && read == READ_COMMITTED &&
        partition_undecided(p, op->key, op->partition_key)) {
        return WRITE_UNDECIDED;
    }
    get_count(p, it);
    if (!wb->replayed && !conditions_hold(p, op, it)) {
        return WRITE_PRECONDITION;
    }
    if (it == NULL) {
        return WRITE_NOT_FOUND;
    }
    return op->forms != NULL ? op_get_with_forms(p, wb, op, it, read)
                             : op_get(p, wb, op, it, kvs_slice(NULL, 0));
}

int op_is_unchanged(struct partition *p, const struct write_op *op)
{
    const struct item *it = op_present(p, op, kvs_now_ms(p->host));
    struct version version = it == NULL ? (struct version){0} : item_version(&p->items, it);

    return it != NULL && version.epoch == op->version.epoch && version.offset == op->version.offset;
}

void op_select_again(struct partition *p, const struct write_batch *wb, struct write_op *op)
{
    const struct item *it = op_present(p, op, kvs_now_ms(p->host));
    uint32_t result = op->result;
    struct evaluation e;

    op->result = WRITE_FORGOTTEN;
    if (it == NULL || !op_is_unchanged(p, op)) {
        return;
    }
    if (evaluation_init(&e, p, &(struct forms){.select = op->forms->select}, it,
                        READ_UNCOMMITTED) == WRITE_NONE &&
        e.result.selected.ptr != NULL && value_return(p, wb, op, e.result.selected) == WRITE_NONE) {
        op->selected = op->got.value;
        op->result = result;
    }
    evaluation_fini(&e, op, wb->arena);
}

int op_changed(uint32_t result)
{
    return result == WRITE_CREATED || result == WRITE_REPLACED || result == WRITE_DELETED ||
           result == WRITE_TOUCHED;
}
