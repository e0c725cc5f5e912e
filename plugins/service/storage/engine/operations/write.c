/* SPDX-License-Identifier: MIT
 *
 * Executes batches of operations and remembers their results. */
#include "kvs/method.h"
#include "operations/draft.h"
#include "operations/operations.h"
#include "operations/takings.h"

#define ENTRIES_STEP (256u << 10)

void write_end_behind(struct write_batch *wb, uint32_t count)
{
    wb->more |= count < wb->count;
    wb->count = count;
}

/* Limits the batch to the operations whose estimated work fits into wb->work. The caller has to
 * write the others later. */
static void take_some(struct write_batch *wb)
{
    uint64_t work = 0;
    uint32_t n = 0;

    if (wb->work == NULL || wb->atomic || wb->count == 0) {
        return;
    }
    do {
        work += 1 + wb->ops[n].index_count + wb->ops[n].value.len / WRITE_WORK_SIZE;
    } while (++n < wb->count && work < *wb->work);
    write_end_behind(wb, n);
}

static void spend(struct write_batch *wb, uint64_t work)
{
    if (wb->work != NULL) {
        *wb->work -= work < *wb->work ? (uint32_t)work : *wb->work;
    }
}

static uint64_t bytes_needed(const struct write_batch *wb)
{
    uint64_t n =
        wb->idempotency_key.len + RECORD_SIZE_EXTRA + (uint64_t)wb->count * ANSWER_OF_ONE_MAX;

    for (uint32_t i = 0; i < wb->count; i++) {
        const struct write_op *op = &wb->ops[i];

        n += op->key.len + op->partition_key.len + op->value.len + op->content_type.len +
             RECORD_SIZE_EXTRA;
        for (uint32_t k = 0; k < op->index_count; k++) {
            n += op->indexes[k].value.len + 24;
        }
    }
    return n;
}

/* Called when an operation of an atomic batch has failed: the others fail as well. */
static void fail_others(struct write_batch *wb)
{
    for (uint32_t i = 0; i < wb->count; i++) {
        if (wb->ops[i].result == WRITE_NONE || op_changed(wb->ops[i].result) ||
            wb->ops[i].result == WRITE_GOT) {
            wb->ops[i].result = WRITE_CONFLICT;
        }
    }
}

/* Rolls back what this write has done so far. */
static void undo(struct partition *p, struct batch *b, struct write_batch *wb, uint64_t leo,
                 size_t len, uint32_t count)
{
    b->buf.len = len;
    b->append.count = count;
    roll_back(&p->log, leo);
    fail_others(wb);
}

/* Remembers the response under the idempotency key, by adding a record to the batch. */
static int remember(struct partition *p, struct batch *b, struct write_batch *wb, uint32_t alone)
{
    struct record r = {.kind = RECORD_ANSWER,
                       .key = wb->idempotency_key,
                       .hash = wb->idempotency_hash,
                       .time_ms = kvs_latest_ms(p->host)};
    struct kvs_buf results;
    int rc = KVS_ENOMEM;

    kvs_buf_init(&results, p->host, &storage_other);
    results_put(p, wb, &results);
    r.answers = kvs_buf_slice(&results);
    if (!results.failed) {
        rc = answer_write(p, b, &r, answer_new(p, r.key, r.answers, kvs_slice(NULL, 0)), alone);
    }
    kvs_buf_fini(&results);
    return rc;
}

int op_is_refused(const struct write_op *op)
{
    switch (op->result) {
    case WRITE_NOT_FOUND:
    case WRITE_PRECONDITION:
    case WRITE_NOT_NUMBER:
    case WRITE_UNMATCHED:
    case WRITE_PATCH_FAILED:
    case WRITE_TOO_COSTLY:
    case WRITE_DUPLICATE:
    case WRITE_CHECK_FAILED:
        return 1;
    default:
        return op->result == WRITE_TOO_LARGE && op->kind == WRITE_PATCH;
    }
}

/* Whether this response is final, so that a repeated request gets it again. It is final if
 * something was changed, or if a condition failed, because the client may already rely on that. If
 * there was no space, a repeated request may still succeed. A get counts only if it can fail the
 * writes of its batch, or if one of these changes its item. */
static int decided(const struct write_batch *wb)
{
    for (uint32_t i = 0; i < wb->count; i++) {
        const struct write_op *op = &wb->ops[i];

        if (op->kind == WRITE_GET && op->unread != NULL && !wb->atomic) {
            return 1;
        }
        if ((op->kind != WRITE_GET || wb->atomic) &&
            (op_changed(op->result) || op_is_refused(op))) {
            return 1;
        }
    }
    return wb->claim != 0;
}

/* J12: the items of gets are not remembered, but a failed condition is. J16: so is any failure of a
 * get whose item may have been changed by the same request. */
static int reads_again(const struct write_batch *wb, const struct write_op *op)
{
    if (op->kind != WRITE_GET || op->result == WRITE_CONFLICT) {
        return 0;
    }
    if (op->unread != NULL) {
        return op->result == WRITE_GOT;
    }
    return !op_is_refused(op) || (op->result == WRITE_NOT_FOUND && !wb->atomic);
}

/* J16: tells the later writes of an item whether they would destroy a value that nobody has got. */
static void unread_note(const struct write_op *op)
{
    if (op->kind == WRITE_GET && op->unread != NULL) {
        int lacks = op->result == WRITE_NO_ROOM || op->result == WRITE_BUSY ||
                    op->result == WRITE_NO_MEMORY || op->result == WRITE_HELD;

        *op->unread = lacks ? op->result : WRITE_NONE;
    }
}

/* Whether a slice has to end before this operation, whose result would be final if it were
 * remembered. */
static int must_come_again(const struct write_batch *wb, const struct write_op *op)
{
    if (op->result != WRITE_BUSY || wb->atomic || wb->work == NULL) {
        return 0;
    }
    return op->kind != WRITE_GET || op->unread != NULL;
}

/* An atomic batch has no slices, between which others are admitted again. So it asks whenever its
 * entries in indexes have grown. *checked: their size when it last asked. */
static int has_outgrown(struct partition *p, uint64_t *checked)
{
    if (p->items.entry_bytes < *checked + ENTRIES_STEP) {
        return 0;
    }
    *checked = p->items.entry_bytes;
    items_post(&p->items);
    return account_ask(p->conf.account, FOR_GROWTH, 0) == REFUSED;
}

/* Whether the operation makes an atomic batch fail. */
static int has_failed(const struct write_batch *wb, const struct write_op *op)
{
    if (op_changed(op->result) || op->result == WRITE_GOT || op->result == WRITE_CHECKED) {
        return 0;
    }
    return !wb->is_transaction || op->result != WRITE_NOT_FOUND ||
           (op->kind != WRITE_GET && op->kind != WRITE_DELETE);
}

/* Executes the operations in order, as many as wb->work allows. Returns 1 if one failed,
 * KVS_ETOOBIG if an atomic batch is too large, or KVS_ETOOMANY if there is no memory for the result
 * of the first. */
static int each_op(struct partition *p, struct batch *b, struct write_batch *wb, uint64_t now_ms)
{
    uint64_t begun = p->items.work, checked = p->items.entry_bytes;
    int failed = 0;

    for (uint32_t i = 0; i < wb->count && !(failed && wb->atomic); i++) {
        struct write_op *op = &wb->ops[i];

        if (KVS_UNLIKELY(op->is_settled)) {
            continue;
        }
        op->result = wb->reads ? op_read(p, wb, op, READ_COMMITTED) : op_run(p, b, wb, op, now_ms);
        if (KVS_UNLIKELY(must_come_again(wb, op))) {
            if (i == 0) {
                return KVS_ETOOMANY;
            }
            write_end_behind(wb, i);
            break;
        }
        unread_note(op);
        if (wb->atomic && op_changed(op->result) && has_outgrown(p, &checked)) {
            op->result = WRITE_OVER_MEMORY;
        }
        failed |= has_failed(wb, op);
        access_count(p, op->key, op->partition_key);
        p->items.work++;
        if (wb->atomic && p->items.work - begun > WRITE_ATOMIC_WORK_MAX) {
            return KVS_ETOOBIG;
        }
        if (!wb->atomic && wb->work != NULL && p->items.work - begun >= *wb->work) {
            write_end_behind(wb, i + 1);
        }
    }
    spend(wb, p->items.work - begun);
    return failed;
}

int ops_run(struct partition *p, struct batch *b, struct write_batch *wb, uint64_t now_ms)
{
    int rc;

    wb->atomic = wb->is_transaction = 1;
    rc = each_op(p, b, wb, now_ms);
    for (uint32_t i = 0; rc > 0 && i < wb->count; i++) {
        if (has_failed(wb, &wb->ops[i])) {
            wb->failed_at = i;
            return wb->ops[i].result == WRITE_HELD ? STEP_COLLIDED : STEP_FAILED;
        }
    }
    return rc;
}

/* Moves wb->end behind the operations that have results. */
static void end_cover(struct write_batch *wb)
{
    if (wb->count > 0 && wb->end <= answer_place(wb, wb->count - 1)) {
        wb->end = answer_place(wb, wb->count - 1) + 1;
    }
}

static int run_ops(struct partition *p, struct batch *b, struct write_batch *wb, uint64_t now_ms)
{
    uint64_t leo = p->items.leo;
    uint64_t begun = p->items.work;
    size_t len = b->buf.len;
    uint32_t count = b->append.count;
    int rc = each_op(p, b, wb, now_ms);

    if (rc < 0) {
        undo(p, b, wb, leo, len, count);
        return rc;
    }
    p->log.written += p->items.work - begun;
    end_cover(wb);
    if (rc != 0 && wb->atomic) {
        undo(p, b, wb, leo, len, count);
    }
    if (wb->idempotency_key.ptr != NULL && (decided(wb) || wb->more) &&
        remember(p, b, wb, p->items.leo == leo) != 0) {
        undo(p, b, wb, leo, len, count);
        return KVS_ENOMEM;
    }
    event_write_kept(p, leo);
    wb->is_read = p->items.leo == leo;
    return 0;
}

/* Executes a batch of gets: reads committed versions and responds immediately, regardless of
 * pending writes. The right to read (R11, R14) is checked after reading. */
static int read_ops(struct partition *p, struct write_batch *wb)
{
    int rc = each_op(p, NULL, wb, 0);

    if (rc < 0) {
        return rc;
    }
    if (rc != 0 && wb->atomic) {
        fail_others(wb);
    }
    rc = confirm_batch(&p->log, wb);
    return rc != 0 && log_has_too_few(&p->log) ? KVS_ENOREPLICAS : rc;
}

/* J12: whether it is a repeated patch whose selection was too large to be remembered. */
static int lacks_selection(const struct write_op *op)
{
    return op->kind == WRITE_PATCH && op_changed(op->result) && op->forms->select.ptr != NULL &&
           op->selected.ptr == NULL;
}

/* Returns 1 after responding. */
static int refuse_if_traced(struct partition *p, struct write_batch *wb)
{
    if (wb->count == 0 || !trace_exists(p, wb->idempotency_key)) {
        return 0;
    }
    for (uint32_t i = 0; i < wb->count; i++) {
        wb->ops[i].result = WRITE_TRACED;
    }
    end_cover(wb);
    wb->cb(wb, 0);
    return 1;
}

/* Adds the value that a remembered result lacks. Returns 1 if a get has been executed. */
static int op_replay(struct partition *p, const struct write_batch *wb, struct write_op *op,
                     int may_select)
{
    if (lacks_selection(op)) {
        op_select_again(p, wb, op);
        return 0;
    }
    if (!reads_again(wb, op)) {
        return 0;
    }
    if (op->unread != NULL && !op_is_unchanged(p, op)) {
        op->result = WRITE_FORGOTTEN;
        return 0;
    }
    op->result =
        op->forms != NULL && !may_select ? WRITE_NO_ROOM : op_read(p, wb, op, READ_UNCOMMITTED);
    return 1;
}

static int is_retryable(uint32_t result)
{
    return result == WRITE_HELD || result == WRITE_BUSY || result == WRITE_NO_MEMORY ||
           result == WRITE_OVER_MEMORY || result == WRITE_NO_SPACE;
}

static struct kvs_slice scope_of(const struct write_op *op)
{
    return op->partition_key.len > 0 ? op->partition_key : op->key;
}

static int is_overtaken(const struct write_batch *wb, const struct write_op *op)
{
    for (const struct write_op *later = op + 1; later < wb->ops + wb->count; later++) {
        if (op_changed(later->result) && kvs_slice_eq(later->key, op->key) &&
            kvs_slice_eq(scope_of(later), scope_of(op))) {
            return 1;
        }
    }
    return 0;
}

/* J17: returns whether the remembered results leave writes to be executed, and marks the others. */
static int rest_mark(struct write_batch *wb)
{
    int has_rest = 0;

    for (struct write_op *op = wb->ops; op < wb->ops + wb->count; op++) {
        op->is_settled = !is_retryable(op->result) || is_overtaken(wb, op);
        has_rest |= !op->is_settled && op->kind != WRITE_GET;
    }
    for (struct write_op *op = wb->ops; op < wb->ops + wb->count && !has_rest; op++) {
        op->is_settled = 0;
    }
    return has_rest;
}

/* This follows `remember`, which must not store what only a replay reports. */
static void settled_replay(struct partition *p, struct write_batch *wb)
{
    uint64_t begun = p->items.work;

    for (struct write_op *op = wb->ops; op < wb->ops + wb->count; op++) {
        if (op->is_settled) {
            wb->replayed = 1;
            (void)op_replay(p, wb, op, p->items.work - begun <= WRITE_ATOMIC_WORK_MAX);
            wb->replayed = op->is_settled = 0;
        }
    }
}

static int replay_answer(struct partition *p, struct write_batch *wb)
{
    struct answer *a = wb->idempotency_key.ptr == NULL ? NULL : answer_find(p, wb->idempotency_key);
    uint64_t begun = p->items.work;
    uint32_t reads = 0;
    int rc;

    /* Without results, this request has claimed the key, but was not executed since. */
    if (a == NULL || (a->results_len == 0 && wb->count > 0 && a->hash == wb->idempotency_hash)) {
        return refuse_if_traced(p, wb);
    }
    rc = answer_give(a, wb);
    /* The first attempt changed nothing. Its response was remembered only for the number of
     * operations, so execute the same ones again. Or it has left some undone. */
    if (rc == 0 && wb->count > 0 && (!decided(wb) || (!wb->atomic && rest_mark(wb)))) {
        wb->replayed = 0;
        wb->work = NULL;
        return 0;
    }
    if (rc == 0) {
        for (uint32_t i = 0; i < wb->count; i++) {
            /* Items may have grown, so that their selections would block the loop. */
            reads += (uint32_t)op_replay(p, wb, &wb->ops[i],
                                         p->items.work - begun <= WRITE_ATOMIC_WORK_MAX);
            unread_note(&wb->ops[i]);
        }
        spend(wb, p->items.work - begun);
        if (reads == 0 && a->offset < p->items.hw) {
            wb->cb(wb, 0); /* a committed result is valid, whichever replica leads now */
            return 1;
        }
        wb->is_read = 1;
        rc = wait_or_answer(&p->log, wb);
        return rc != 0 ? rc : 1;
    }
    return rc;
}

int expires_meanwhile(const struct partition *p, const struct item *it, uint64_t now_ms)
{
    return is_new_leader(&p->log) && item_expired(it, now_ms + WRITE_WAIT_MS);
}

static int any_expires_meanwhile(struct partition *p, const struct write_batch *wb)
{
    uint64_t now_ms = kvs_now_ms(p->host);

    for (uint32_t i = 0; i < wb->count; i++) {
        const struct item *it = op_present(p, &wb->ops[i], now_ms);

        if (it != NULL && expires_meanwhile(p, it, now_ms)) {
            return 1;
        }
    }
    return 0;
}

static int write_is_admitted(const struct partition *p, const struct write_batch *wb)
{
    if (p->log.refuse_all && wb->acks == 2) {
        return KVS_ENOREPLICAS; /* R2 */
    }
    return wb->acks == 0 && disk_is_behind(&p->log) ? KVS_EBUSY : 0;
}

static int is_removable(struct partition *p, const struct write_op *op, uint64_t now_ms)
{
    const struct item *it = newest_version(&p->items, op->key, op->partition_key);

    return it != NULL && (it->flags & ITEM_TOMBSTONE) == 0 && item_expired(it, now_ms) &&
           !item_is_held(p, it);
}

/* R16: removes the expired items that the operations may replace, so that the change feed has their
 * expiry. */
static int replaced_expire(struct partition *p, const struct write_batch *wb, uint64_t now_ms)
{
    int rc = 0, has_removed = 0;

    for (const struct write_op *op = wb->ops; op < wb->ops + wb->count && rc == 0; op++) {
        struct batch *b;

        if ((op->kind != WRITE_PUT && op->kind != WRITE_ADD && !op->upserts) ||
            !is_removable(p, op, now_ms)) {
            continue;
        }
        b = removals_open(p); /* if the journal refuses the previous batch, its items are freed */
        if (b == NULL) {
            rc = KVS_ENOMEM;
        } else if (is_removable(p, op, now_ms)) {
            rc = item_remove(p, b, newest_version(&p->items, op->key, op->partition_key));
            p->counts.expirations += rc == 0;
            has_removed = 1;
        }
    }
    if (has_removed) {
        removals_seal(p);
    }
    return rc;
}

/* Makes room for the operations, which may shorten the write, and opens their batch. */
static int write_open(struct partition *p, struct write_batch *wb, uint64_t now_ms,
                      struct batch **ret_b)
{
    uint64_t bytes;

    if (is_new_leader(&p->log) && any_expires_meanwhile(p, wb)) {
        return KVS_ECONFLICT;
    }
    bytes = bytes_needed(wb);
    if (bytes > KVS_BATCH_SIZE_MAX - KVS_BATCH_HEADER_SIZE) {
        return KVS_ETOOBIG;
    }
    if (expired_first(p, now_ms) != NULL && replaced_expire(p, wb, now_ms) != 0) {
        return KVS_ENOMEM;
    }
    if (p->conf.limits.evicts) {
        room_make(p, wb);
    }
    *ret_b = skip_told(&p->log) != 0 ? NULL : batch_open(&p->log, bytes);
    return *ret_b == NULL ? KVS_ENOMEM : 0;
}

void draft_undo(struct partition *p, const struct draft *d)
{
    d->batch->buf.len = d->len;
    d->batch->append.count = d->count;
    roll_back(&p->log, d->leo);
}

/* U16: a later operation may free a value that an earlier one takes, so none is tested here. */
static int draft_run(struct partition *p, struct write_batch *wb, const struct draft *d,
                     uint64_t now_ms)
{
    struct takings *takings = wb->takings, deferred = {.stage = TAKINGS_DEFERRED};
    int rc;

    wb->takings = &deferred;
    rc = ops_run(p, d->batch, wb, now_ms);
    wb->takings = takings;
    if (rc == 0 && p->items.has_unique) {
        rc = takings_collect(p, wb, takings, d, now_ms);
    }
    return rc;
}

int draft_begin(struct partition *p, struct write_batch *wb, struct draft *ret_d)
{
    uint64_t begun = p->items.work, now_ms = kvs_now_ms(p->host);
    struct batch *b;
    int rc = write_is_possible(&p->log);

    wb->atomic = 1;
    rc = rc != 0 ? rc : write_is_admitted(p, wb);
    rc = rc != 0 ? rc : write_open(p, wb, now_ms, &b);
    if (rc != 0) {
        post_growth(&p->items);
        return rc;
    }
    *ret_d = (struct draft){b, p->items.leo, b->buf.len, b->append.count};
    rc = draft_run(p, wb, ret_d, now_ms);
    p->log.written += p->items.work - begun;
    if (rc != 0) {
        draft_undo(p, ret_d);
    }
    /* No client may learn a version that was undone, since another record will get it. */
    if (rc == STEP_FAILED && wb->ops[wb->failed_at].version.offset >= ret_d->leo &&
        wb->ops[wb->failed_at].version.epoch != 0) {
        wb->ops[wb->failed_at].version.epoch = EPOCH_UNKNOWN;
    }
    return rc;
}

int partition_write(struct partition *p, struct write_batch *wb)
{
    struct batch *b;
    uint64_t now_ms;
    int rc;

    if (p->log.closing) {
        return KVS_ECANCELED;
    }
    if (p->log.failed != 0 && !wb->reads) {
        return p->log.failed;
    }
    if (!takes_writes(&p->log)) {
        return KVS_ENOTLEADER;
    }
    for (uint32_t i = 0; i < wb->count; i++) {
        wb->ops[i].result = WRITE_NONE;
        wb->ops[i].is_settled = 0;
        wb->ops[i].selected = kvs_slice(NULL, 0);
    }
    wb->replayed = wb->more = 0;
    wb->patched_bytes = 0;
    wb->end = wb->begin;
    if (kvs_arena_failed(wb->arena)) {
        return KVS_ENOMEM; /* the operations may be incomplete */
    }
    if (wb->reads) {
        return read_ops(p, wb);
    }
    rc = write_is_admitted(p, wb);
    rc = rc != 0 ? rc : replay_answer(p, wb);
    if (rc != 0) {
        return rc < 0 ? rc : 0;
    }
    take_some(wb);
    now_ms = kvs_now_ms(p->host);
    if (KVS_UNLIKELY(p->items.has_unique) && wb->takings != NULL) {
        rc = takings_prepare(p, wb, now_ms);
    }
    rc = rc != 0 ? rc : write_open(p, wb, now_ms, &b);
    rc = rc != 0 ? rc : run_ops(p, b, wb, now_ms);
    if (rc == 0) {
        settled_replay(p, wb);
    }
    post_growth(&p->items);
    return rc != 0 ? rc : wait_or_answer(&p->log, wb);
}
