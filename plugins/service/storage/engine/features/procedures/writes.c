/* SPDX-License-Identifier: MIT
 *
 * What procedures write, and how much; see calls.h. */
#include "calls.h"
#include "kvs/levels.h"
#include "operations/draft.h"

#define PIECE_COUNT       256u /* a unit that reaches its limits has about so many */
#define PIECE_RECORDS_MAX 16384u
#define PIECE_SIZE_MAX    (4u << 20)

KVS_STATIC_ASSERT(TURN_RECORDS + KVS_UNIT_WRITES_MAX + 1 < KVS_BATCH_RECORD_MAX, "one batch");
KVS_STATIC_ASSERT(2 * OPEN_BATCH_SIZE + KVS_UNIT_SIZE_MAX < KVS_BATCH_SIZE_MAX, "one batch");

static struct savepoint savepoint(const struct invocation *t)
{
    return (struct savepoint){t->p->items.leo, t->batch->buf.len, t->size, t->writes};
}

void undo_to(struct invocation *t, struct savepoint to)
{
    if (t->batch == NULL) {
        return;
    }
    while (t->slices != NULL && t->batch->append.base_offset > to.leo) {
        struct batch *b = t->batch;

        t->batch = b->older;
        roll_back(&t->p->log, b->append.base_offset);
        batch_release(b);
        (void)txn_pace(&t->txn);
    }
    /* If the point is at the beginning of a batch, `len` may belong to the one before. */
    t->batch->buf.len = t->batch->append.base_offset == to.leo ? KVS_BATCH_HEADER_SIZE : to.len;
    t->batch->append.count -= (uint32_t)(t->p->items.leo - to.leo);
    roll_back(&t->p->log, to.leo);
    t->size = to.size;
    t->writes = to.writes;
    t->unit_bytes = 0;
    room_settle(t, 0);
    lookups_forget(t);
}

static int batch_is_full(const struct batch *b)
{
    return b->append.count >= TURN_RECORDS || b->buf.len >= OPEN_BATCH_SIZE;
}

int write_refusal(const struct invocation *t)
{
    const struct partition *p = t->p;
    uint32_t acks = t->call->wb.acks;

    if (p->log.failed != 0) {
        return p->log.failed;
    }
    if (p->log.refuse_all && acks == 2) {
        return KVS_ENOREPLICAS; /* R2 */
    }
    return acks == 0 && disk_is_behind(&p->log) ? KVS_EBUSY : 0;
}

/* Whether every server that may come to hold this partition commits several batches as one, and
 * can remove those of a unit that was cut short. */
static int may_have_pieces(const struct partition *p)
{
    return p->conf.persistence->truncate != NULL;
}

static int piece_is_full(const struct invocation *t)
{
    const struct batch *b = t->batch;

    return may_have_pieces(t->p) && b->append.count > 0 &&
           (b->append.count >= PIECE_RECORDS_MAX || b->buf.len >= PIECE_SIZE_MAX ||
            b->append.count >= t->txn.writes_max / PIECE_COUNT ||
            b->buf.len >= t->txn.size_max / PIECE_COUNT);
}

/* Gives a long call its next batch. Returns 0 if out of memory. */
static int piece_begin(struct invocation *t)
{
    struct batch *b = batch_begin(&t->p->log);

    if (b != NULL) {
        b->older = t->batch;
        t->batch = b;
    }
    return b != NULL;
}

/* Makes room for a record of this size. Returns 0, KVS_ETOOMANY or KVS_ECANCELED. */
static int room_for(struct invocation *t, size_t size)
{
    uint64_t all = t->size - t->unit.size + size;

    if (t->writes - t->unit.writes >= t->txn.writes_max || all > t->txn.size_max) {
        return KVS_ETOOMANY;
    }
    if (t->slices != NULL && piece_is_full(t)) {
        return piece_begin(t) ? 0 : cancel(t, KVS_ENOMEM);
    }
    if ((t->slices != NULL && may_have_pieces(t->p)) ||
        (t->p->items.leo - t->unit.leo < KVS_UNIT_WRITES_MAX && all <= KVS_UNIT_SIZE_MAX)) {
        return 0;
    }
    return t->is_paced && may_have_pieces(t->p) ? cancel(t, CALL_IS_LONG) : KVS_ETOOMANY;
}

int write_begin(struct invocation *t)
{
    int rc = write_refusal(t);

    if (rc != 0) {
        return cancel(t, rc);
    }
    /* partition_run has sealed the open batch if necessary. */
    t->batch = t->slices != NULL ? batch_begin(&t->p->log) : batch_open(&t->p->log, 0);
    if (t->batch == NULL) {
        return cancel(t, KVS_ENOMEM);
    }
    t->start = t->unit = savepoint(t);
    return 0;
}

static int write_code(uint32_t result)
{
    switch (result) {
    case WRITE_TOO_LARGE:
        return KVS_ETOOBIG;
    case WRITE_FORBIDDEN: /* U16: a procedure cannot wait for a look */
        return KVS_EACCES;
    case WRITE_CHECK_FAILED:
        return KVS_ECONFLICT;
    case WRITE_NO_SPACE:
        return KVS_ENOSPC;
    default:
        return op_changed(result) ? 0 : KVS_ENOMEM;
    }
}

/* A cache makes room after the call. For a unit that is larger than its share, it would evict
 * everything, and then what the unit has written. `it` is the present version, or NULL. */
static int cache_holds(struct invocation *t, const struct write_op *op, const struct item *it,
                       uint32_t flags)
{
    const struct table_limits *l = &t->p->conf.limits;
    uint64_t bytes = t->unit_bytes + (op->kind == WRITE_PUT ? op->key.len + op->value.len : 0);
    uint64_t replaced = it == NULL ? 0 : item_key_bytes(it) + item_value_len(it);

    if (!l->evicts || l->max_bytes == 0 || t->call->is_upkeep || op->kind == WRITE_TOUCH) {
        return 1;
    }
    if (it != NULL && item_offset(it) >= t->unit.leo) {
        bytes -= replaced < bytes ? replaced : bytes;
    }
    if (op->kind == WRITE_PUT && bytes > l->max_bytes && (flags & KVS_PUT_FREES) == 0) {
        return 0;
    }
    t->unit_bytes = bytes;
    return 1;
}

/* C11: executes a put that replaces an expired item. The record of the expiry comes first, so that
 * the change feed has it. Procedures are told of both as one change. */
static uint32_t expired_replace(struct invocation *t, struct write_op *op,
                                const struct item *expired)
{
    struct partition *p = t->p;
    struct draft d = {t->batch, p->items.leo, t->batch->buf.len, t->batch->append.count};
    uint32_t result;

    procedures_tell_removed(p, expired);
    if (p->conf.limits.feature_level >= KVS_LEVEL_EXPIRY_RECORDS &&
        removal_write(p, t->batch, expired, 1) != 0) {
        return WRITE_NO_MEMORY;
    }
    result = op_write(p, t->batch, op, NULL, t->call->wb.arena);
    if (!op_changed(result)) {
        draft_undo(p, &d);
        return result;
    }
    procedures_tell_change(p, KVS_CAUSE_WRITTEN, expired,
                           pending_at(&p->items, p->items.leo - 1)->item);
    return result;
}

/* `it` is the item as the call sees it, and t->last its newest version. */
static uint32_t version_write(struct invocation *t, struct write_op *op, struct item *it)
{
    uint32_t result;

    if (it == NULL && t->last != NULL && item_expired(t->last, t->txn.now_ms)) {
        return expired_replace(t, op, t->last);
    }
    result = op_write(t->p, t->batch, op, it, t->call->wb.arena);
    if (op_changed(result)) {
        procedures_tell_writes(t->p, t->p->items.leo - 1);
    }
    return result;
}

static int write_op(struct invocation *t, struct write_op *op, uint32_t flags)
{
    struct partition *p = t->p;
    size_t size = op->key.len + op->value.len + KVS_KEY_SIZE_MAX + (size_t)2 * RECORD_SIZE_EXTRA;
    struct item *it;
    uint32_t result, is_repeated;
    int rc;

    if (t->call->is_read_only || !is_key(op->key)) {
        return t->call->is_read_only ? KVS_EACCES : KVS_EINVAL;
    }
    it = look_up(t, op->key);
    if (it == NULL && op->kind != WRITE_PUT) {
        return 0;
    }
    if (it == NULL && t->txn.partition_count > 1 && !key_is_here(t, op->key)) {
        return KVS_EINVAL;
    }
    if (t->canceled != 0 || (t->batch == NULL && write_begin(t) != 0)) {
        return KVS_ECANCELED;
    }
    if (it != NULL && expires_meanwhile(p, it, t->txn.now_ms)) {
        return cancel(t, KVS_ECONFLICT);
    }
    rc = op->value.len <= KVS_VALUE_SIZE_MAX ? room_for(t, size) : 0;
    if (rc != 0) {
        return rc;
    }
    if (!cache_holds(t, op, it, flags)) {
        t->txn.flags |= KVS_TXN_TABLE_FULL;
        return KVS_ENOMEM;
    }
    if (!room_allows(t, size, op->kind == WRITE_PUT ? flags : KVS_PUT_FREES)) {
        return KVS_ENOMEM;
    }
    op->partition_key = it == NULL && t->shares_parts && marker_is_shared(t, op)
                            ? kvs_slice(NULL, 0)
                            : partition_key_for(t, op->key);
    /* A table that evicts makes room after the call. */
    p->eviction.is_overdrawn = p->conf.limits.evicts || (flags & KVS_PUT_FREES) != 0;
    is_repeated = t->last != NULL && item_offset(t->last) >= t->unit.leo &&
                  item_offset(t->last) < p->items.leo;
    /* U21: removed values must not use up the room of the unit. */
    op->loses_previous =
        it != NULL && t->size - t->unit.size + item_value_len(it) > t->txn.size_max / 4;
    size = t->batch->buf.len;
    result = version_write(t, op, it);
    if (KVS_UNLIKELY(result == WRITE_CHECK_FAILED)) {
        t->violation = op->detail;
    }
    t->size += t->batch->buf.len - size;
    t->writes += op_changed(result) && !is_repeated;
    p->eviction.is_overdrawn = 0;
    p->items.work++;
    lookups_forget(t);
    t->txn.flags |= result == WRITE_LIMIT ? KVS_TXN_TABLE_FULL : 0;
    return write_code(result);
}

static int txn_put(struct kvs_txn *txn, const struct kvs_txn_item *item, uint32_t flags)
{
    struct write_op op = {.kind = WRITE_PUT,
                          .key = item->key,
                          .value = item->value.ptr == NULL ? kvs_slice("", 0) : item->value,
                          .content_type = item->content_type,
                          .expires_at_ms = item->expires_at_ms};

    return content_type_ok(op.content_type) ? write_op(invocation_of(txn), &op, flags) : KVS_EINVAL;
}

static int txn_del(struct kvs_txn *txn, struct kvs_slice key)
{
    return write_op(invocation_of(txn), &(struct write_op){.kind = WRITE_DELETE, .key = key}, 0);
}

static int txn_touch(struct kvs_txn *txn, struct kvs_slice key, uint64_t expires_at_ms)
{
    struct write_op op = {.kind = WRITE_TOUCH, .key = key, .expires_at_ms = expires_at_ms};

    return write_op(invocation_of(txn), &op, 0);
}

static int txn_begin(struct kvs_txn *txn)
{
    struct invocation *t = invocation_of(txn);

    txn->flags &= ~KVS_TXN_TABLE_FULL;
    t->unit_bytes = 0;
    if (t->batch != NULL) {
        t->unit = savepoint(t);
    }
    return t->canceled == 0 && (t->batch == NULL || !batch_is_full(t->batch)) &&
           t->size < OPEN_BATCH_SIZE && kvs_mono_ns(t->p->host) - t->begun_ns < TURN_NS;
}

static void txn_undo(struct kvs_txn *txn)
{
    undo_to(invocation_of(txn), invocation_of(txn)->unit);
}

int batch_prepare(struct partition *p)
{
    if (skip_told(&p->log) != 0) {
        return KVS_ENOMEM;
    }
    if (p->log.open != NULL && batch_is_full(p->log.open)) {
        batch_seal(&p->log);
    }
    return p->items.leo < p->log.told ? KVS_ENOSPC : 0;
}

void writes_offer(struct invocation *t)
{
    const struct call_limits *l = &t->p->conf.calls;
    int is_free = may_have_pieces(t->p);

    t->txn.put = txn_put;
    t->txn.del = txn_del;
    t->txn.touch = txn_touch;
    t->txn.begin = txn_begin;
    t->txn.undo = txn_undo;
    t->txn.value_size_max = t->p->conf.limits.max_value_bytes;
    t->txn.split_above = t->p->conf.limits.split_above;
    t->txn.writes_max =
        is_free || l->writes_max < KVS_UNIT_WRITES_MAX ? l->writes_max : KVS_UNIT_WRITES_MAX;
    t->txn.size_max = is_free || l->size_max < KVS_UNIT_SIZE_MAX ? l->size_max : KVS_UNIT_SIZE_MAX;
}
