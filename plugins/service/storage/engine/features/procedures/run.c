/* SPDX-License-Identifier: MIT
 *
 * Runs procedures for requests, and between them; see calls.h. */
#include "calls.h"
#include "features/transactions/holds.h"
#include "kvs/method.h"

#define WAITING_MAX 512u   /* records of upkeep that wait for the batch of a client */
#define BACKLOG_MAX 16384u /* with more uncommitted records, procedures get no upkeep */

/* ---- calls ----------------------------------------------------------------------------------- */

static int txn_confirm(struct kvs_txn *txn)
{
    struct invocation *t = invocation_of(txn);

    if (t->call->is_confirmed || log_may_read(&t->p->log, READ_COMMITTED)) {
        t->call->is_confirmed = 1;
        return 1;
    }
    (void)cancel(t, CALL_IS_UNCONFIRMED);
    return 0;
}

static void txn_expect_long(struct kvs_txn *txn)
{
    struct invocation *t = invocation_of(txn);

    if (t->slices == NULL && t->call->ran != NULL) {
        (void)cancel(t, CALL_IS_LONG);
    }
}

static void txn_advise_split(struct kvs_txn *txn)
{
    invocation_of(txn)->p->procedures.has_rewritten = 1;
}

void invocation_scope(struct invocation *t, struct kvs_slice partition_key)
{
    const uint32_t of_slots = KVS_TXN_SLOTS | KVS_TXN_SLOTS_WARN;
    const struct partition *p = t->p;

    lookups_forget(t);
    t->call->partition_key = partition_key;
    t->txn.flags &= ~(of_slots | KVS_TXN_RANKED | KVS_TXN_KEYED);
    t->txn.partition = 0;
    t->txn.partition_count = 1;
    t->shares_parts = partition_key.ptr != NULL && p->conf.limits.has_plain_calls;
    if (partition_key.ptr != NULL) {
        t->txn.flags |= KVS_TXN_KEYED;
        return;
    }
    t->txn.flags |= p->conf.limits.txn_flags & of_slots;
    if (p->conf.index->seek_rank != NULL) {
        t->txn.flags |= KVS_TXN_RANKED;
    }
    if (p->conf.limits.slot_ranges > 1) {
        t->txn.partition = (uint32_t)p->conf.stream;
        t->txn.partition_count = p->conf.limits.slot_ranges;
    }
}

void invocation_begin(struct invocation *t, struct partition *p, struct procedure_call *call)
{
    int is_time_in_doubt = kvs_clock_latest(p->host) != 0;

    memset(t, 0, offsetof(struct invocation, last_key));
    t->p = p;
    t->call = call;
    t->begun_ns = kvs_mono_ns(p->host);
    t->txn.size = sizeof t->txn;
    t->txn.now_ms = kvs_now_ms(p->host);
    t->txn.latest_ms = is_time_in_doubt ? kvs_latest_ms(p->host) : t->txn.now_ms;
    t->txn.feature_level = p->conf.limits.feature_level;
    t->txn.max_bytes = p->conf.limits.max_bytes;
    t->txn.used_bytes = p->items.key_bytes + p->items.value_bytes;
    t->txn.expirations = p->counts.expirations;
    t->txn.flags = p->conf.limits.txn_flags;
    t->txn.flags |= call->is_read_only ? KVS_TXN_READ_ONLY : 0;
    t->txn.flags |= call->is_forwarded ? KVS_TXN_FORWARDED : 0;
    t->txn.flags |= p->conf.limits.evicts ? KVS_TXN_EVICTS : 0;
    t->txn.flags |= p->conf.limits.syncs_later ? KVS_TXN_SYNCS_LATER : 0;
    t->txn.parts_can_follow = parts_can_follow;
    t->txn.choose_id = txn_choose_id;
    invocation_scope(t, call->partition_key);
    t->txn.table = call->table;
    t->txn.caller_tables = call->caller_tables;
    t->txn.caller_restrictions = call->caller_restrictions;
    t->txn.pace = txn_pace;
    t->txn.confirm = txn_confirm;
    t->txn.expect_long = txn_expect_long;
    t->txn.advise_split = txn_advise_split;
    if (call->number.is_repeated && call->number.first_epoch != p->conf.leader_epoch) {
        t->txn.repeated_after_ns = (t->begun_ns - call->number.first_ns) | 1;
    }
    reads_offer(t);
    writes_offer(t);
    room_offer(t);
    call->basis = BASIS_NOTHING;
}

static void count_leaving(struct partition *p)
{
    p->eviction.parts_leaving = 0;
    for (struct procedure_state *s = p->procedures.states; s != NULL; s = s->next) {
        if (s->ops->garbage != NULL) {
            s->parts_leaving = s->ops->garbage(s->state);
        }
        p->eviction.parts_leaving += s->parts_leaving;
    }
}

void invocation_run(struct invocation *t)
{
    struct procedure_call *call = t->call;
    struct kvs_error *refusal = &call->refusal;
    struct partition *p = t->p;
    uint64_t work = p->items.work, leo = p->items.leo;
    int rc;

    refusal->msg[0] = '\0';
    if (call->number.number != 0) {
        kvs_buf_init(&t->abridged, p->host, &storage_other);
        t->txn.abridged = &t->abridged;
    }
    if (KVS_UNLIKELY(call->task != NULL)) {
        const struct kvs_slice partition_key = call->partition_key;

        rc = call->task(t, refusal);
        invocation_scope(t, partition_key); /* it may run again */
    } else {
        rc = call->procedure.ops->run(procedure_state(p, call->procedure), &t->txn, call->input,
                                      &call->output, refusal);
    }
    if (KVS_UNLIKELY(t->violation != NULL) && rc != 0) {
        rc = kvs_err(refusal, KVS_ECONFLICT, "%s", t->violation);
    }
    if (rc == 0 && call->output.len > KVS_PROCEDURE_OUTPUT_MAX + call->output_extra) {
        rc = kvs_err(refusal, KVS_ETOOBIG, "the output of the procedure is too large");
    }
    if (call->output.failed || kvs_arena_failed(call->wb.arena)) {
        (void)cancel(t, KVS_ENOMEM);
    }
    if (rc != 0 || t->canceled != 0) {
        undo_to(t, t->start);
    }
    procedures_rely(p, leo);
    count_leaving(p);
    refusal->code = rc;
    if (call_may_recur(call) && t->canceled == 0) {
        response_keep(t);
    }
    if (t->abridged.ptr != NULL) {
        kvs_buf_fini(&t->abridged);
    }
    rely_on(t, t->batch != NULL && p->items.leo > t->start.leo ? BASIS_WRITTEN : BASIS_NOTHING);
    /* What a long call has superseded is purged in many rounds. */
    p->log.written += t->slices == NULL ? p->items.work - work : 0;
}

int partition_run(struct partition *p, struct procedure_call *call)
{
    struct invocation t;
    int rc;

    if (p->log.closing || !takes_writes(&p->log)) {
        return p->log.closing ? KVS_ECANCELED : KVS_ENOTLEADER;
    }
    if (call->is_outdated) {
        return CALL_IS_OUTDATED;
    }
    KVS_ASSERT(p->host, p->procedures.long_call == NULL); /* see partition_defer */
    KVS_ASSERT(p->host, !partition_has_intents(p));       /* see partition_await_calm */
    rc = call->is_read_only ? 0 : batch_prepare(p);
    if (rc != 0) {
        return rc;
    }
    procedures_check(p);
    invocation_begin(&t, p, call);
    invocation_run(&t);
    room_settle(&t, 1);
    p->procedures.turns.spent_ns += kvs_mono_ns(p->host) - t.begun_ns;
    return t.canceled == CALL_IS_LONG ? long_begin(p, call) : t.canceled;
}

int partition_answer(struct partition *p, struct procedure_call *call)
{
    struct write_batch *wb = &call->wb;
    int has_written = call->basis == BASIS_WRITTEN, rc = 0;

    wb->is_read = !has_written;
    if (call->basis == BASIS_NOTHING) {
        wb->cb(wb, 0);
    } else if (call->basis == BASIS_COMMITTED) {
        rc = confirm_batch(&p->log, wb);
    } else if (p->log.refuse_all && wb->acks == 2) {
        rc = KVS_ENOREPLICAS; /* what it has seen cannot be committed now */
    } else if (cannot_decide_expiry(&p->log)) {
        rc = KVS_ENOTLEADER; /* it has seen an expiry */
    } else {
        rc = wait_or_answer(&p->log, wb);
    }
    if (has_written) {
        (void)partition_evict(p, TURN_RECORDS);
    }
    return rc != 0 && log_has_too_few(&p->log) ? KVS_ENOREPLICAS : rc;
}

/* ---- between calls --------------------------------------------------------------------------- */

static int upkeep_one(struct partition *p, const struct procedure_state *s, struct kvs_slice table,
                      int has_clients)
{
    struct kvs_arena arena;
    struct procedure_call call = {
        .wb = {.acks = 2, .arena = &arena}, .table = table, .is_upkeep = 1};
    uint64_t work = p->items.work;
    struct invocation t;
    int wish;

    if (s->ops->upkeep == NULL || batch_prepare(p) != 0) {
        return 0;
    }
    invocation_begin(&t, p, &call);
    t.txn.flags |= has_clients ? KVS_TXN_HAS_CLIENTS : 0;
    kvs_arena_init(&arena, p->host, NULL, 0);
    wish = s->ops->upkeep(s->state, &t.txn);
    kvs_arena_fini(&arena);
    if (t.canceled != 0) {
        undo_to(&t, t.start);
        return 0;
    }
    if (t.batch != NULL) {
        procedures_rely(p, t.start.leo);
    }
    p->log.written += p->items.work - work;
    return wish;
}

enum kvs_upkeep partition_upkeep(struct partition *p, struct kvs_slice table, int has_clients)
{
    enum kvs_upkeep next = KVS_UPKEEP_DONE;
    int is_unawaited = p->log.open == NULL || p->log.open->may_wait;
    uint64_t leo = p->items.leo;

    batch_hurry(&p->log);
    if (p->procedures.long_call != NULL) {
        return next;
    }
    procedures_wake(p);
    if (p->log.closing || p->conf.limits.is_copy || !takes_writes(&p->log) ||
        p->items.leo - p->items.hw > BACKLOG_MAX || partition_has_intents(p)) {
        return next;
    }
    for (struct procedure_state *s = p->procedures.states; s != NULL; s = s->next) {
        int wish = upkeep_one(p, s, table, has_clients);

        if (wish == KVS_UPKEEP_DONE) {
            s->parts_leaving = 0;
        } else if (next != KVS_UPKEEP_AT_ONCE) {
            next = wish == KVS_UPKEEP_AT_LEISURE ? KVS_UPKEEP_AT_LEISURE : KVS_UPKEEP_AT_ONCE;
        }
    }
    if (has_clients && next == KVS_UPKEEP_AT_LEISURE && is_unawaited && p->items.leo > leo &&
        p->log.open != NULL) {
        p->log.open->may_wait = p->log.open->append.count < WAITING_MAX;
    }
    count_leaving(p);
    return next;
}

static void reading_begin(struct invocation *t, struct partition *p, struct procedure_call *call)
{
    call->is_read_only = call->is_upkeep = 1;
    invocation_begin(t, p, call);
}

int partition_hand_over(struct partition *p, struct kvs_slice table)
{
    struct procedure_call call = {.table = table};
    struct invocation t;
    int is_done = 1;

    procedures_wake(p);
    reading_begin(&t, p, &call);
    for (const struct procedure_state *s = p->procedures.states; s != NULL; s = s->next) {
        if (s->ops->hand_over != NULL) {
            is_done &= s->ops->hand_over(s->state, &t.txn) != 0;
        }
    }
    return is_done;
}

void partition_take_over(struct partition *p)
{
    struct procedure_call call = {0};
    struct invocation t;

    procedures_wake(p);
    reading_begin(&t, p, &call);
    for (const struct procedure_state *s = p->procedures.states; s != NULL; s = s->next) {
        if (s->ops->take_over != NULL) {
            s->ops->take_over(s->state, &t.txn);
        }
    }
}

void procedures_tell_removed(struct partition *p, const struct item *it)
{
    struct kvs_txn_item item;
    char room[KVS_KEY_SIZE_MAX];

    item_tell(p, it, &item, room);
    for (struct procedure_state *s = p->procedures.states; s != NULL; s = s->next) {
        if (s->ops->removed != NULL && item.content_type.len > 0) {
            s->parts_leaving += s->ops->removed(s->state, &item);
        }
    }
    count_leaving(p);
}
