/* SPDX-License-Identifier: MIT
 *
 * Prepares, applies and removes intents, and keeps the decisions of a home; see steps.h. */
#include "features/transactions/transactions_private.h"

#define ATTEMPT_MS     60000u /* an attempt whose request has lost its partition ends by itself */
#define APPLY_KEY_SIZE 21u

int partition_is_unawaited(const struct partition *p)
{
    return (p->log.open == NULL || p->log.open->may_wait) && holder_count(p, HOLDER_READER) == 0 &&
           holder_count(p, HOLDER_WRITER) == 0;
}

/* Lets the open batch wait for the next request or upkeep, or ride on. */
static void batch_defer(struct partition *p, int was_rider)
{
    if (was_rider) {
        seal_ride(&p->log);
    } else if (p->log.open != NULL && p->conf.replicated) {
        p->log.open->may_wait = 1;
    }
}

/* ---- T2: prepare ----------------------------------------------------------------------------- */

static struct kvs_slice partition_key_of(const struct write_op *op)
{
    return op->partition_key.ptr != NULL ? op->partition_key : op->key;
}

/* The end of the operations that have the same partition key as the one at `begin`. */
static uint32_t group_end(const struct write_batch *wb, uint32_t begin)
{
    uint32_t end = begin + 1;

    while (end < wb->count &&
           kvs_slice_eq(partition_key_of(&wb->ops[end]), partition_key_of(&wb->ops[begin]))) {
        end++;
    }
    return end;
}

/* `first` is the offset that the first record of the intent had in the draft. */
static void version_defer(struct version *v, uint64_t first, uint64_t number)
{
    if (v->epoch != 0 && v->offset >= first) {
        *v = (struct version){EPOCH_UNKNOWN, number << 32 | (v->offset - first)};
    }
}

/* Takes the records of these operations from *records, and returns them. */
static struct kvs_slice records_take(struct kvs_slice *records, const struct write_op *ops,
                                     uint32_t count, uint32_t *ret_count)
{
    const struct kvs_slice all = *records;
    struct record r;

    *ret_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        *ret_count += op_changed(ops[i].result) && record_take(records, &r) == 0;
    }
    return kvs_slice(all.ptr, all.len - records->len);
}

/* U21: a delete gets its value only when its intent is applied, so that the intent stays small. */
static void previous_renew(struct partition *p, struct batch *b, struct record *r)
{
    const struct item *it = newest_version(&p->items, r->key, r->partition_key);

    r->previous = PREVIOUS_UNWANTED;
    if (p->conf.limits.keeps_previous && it != NULL && (it->flags & ITEM_TOMBSTONE) == 0) {
        previous_attach(p, b, it, r);
    }
}

/* The origin of a trial has no id. */
static int records_add(struct partition *p, const struct draft *d, struct kvs_slice records,
                       const struct origin *origin)
{
    int rc = 0;

    while (rc == 0 && records.len > 0) {
        struct record r;

        rc = record_take(&records, &r);
        r.origin = *origin;
        if (rc == 0 && r.kind == RECORD_DELETE && origin->id != 0) {
            previous_renew(p, d->batch, &r);
        }
        rc = rc != 0 ? rc : draft_add(p, d, &r);
    }
    return rc;
}

static uint32_t growth(uint64_t before, uint64_t after)
{
    return after > before ? (uint32_t)(after - before) : 0;
}

/* Applying an intent cannot be refused, so it takes its room within the table's limits now. Its
 * items are held, so a trial shows how much that will be. */
static int intent_measure(struct partition *p, struct batch *b, struct intent *intent)
{
    const struct draft trial = {b, p->items.leo, b->buf.len, b->append.count};
    uint64_t count = p->items.item_count, bytes = p->items.key_bytes + p->items.value_bytes;
    int rc;

    if (p->conf.limits.max_items == 0 && p->conf.limits.max_bytes == 0) {
        return 0;
    }
    rc = records_add(p, &trial, intent->records, &(struct origin){0});
    intent->added_count = growth(count, p->items.item_count);
    intent->added_bytes = growth(bytes, p->items.key_bytes + p->items.value_bytes);
    draft_undo(p, &trial);
    return rc;
}

static int intent_write(struct partition *p, const struct draft *d, const struct preparation *prep,
                        const struct write_op *ops, uint32_t count, struct kvs_slice records)
{
    struct intent intent = {.home_id = prep->home_id,
                            .floor_ms = partition_floor(p),
                            .home_key = prep->home_key,
                            .records = records};
    char room[NOTE_KEY_SIZE];
    struct kvs_buf holds, value;
    int rc = intent_measure(p, d->batch, &intent);

    if (rc != 0) {
        return rc;
    }
    kvs_buf_init(&holds, p->host, &storage_other);
    kvs_buf_init(&value, p->host, &storage_batches);
    holds_put(&holds, ops, count);
    intent.holds = kvs_buf_slice(&holds);
    intent_put(&value, &intent);
    rc = holds.failed || value.failed ? KVS_ENOMEM
                                      : draft_note(p, d, note_key(NOTE_INTENT, prep->attempt, room),
                                                   partition_key_of(ops), kvs_buf_slice(&value));
    kvs_buf_fini(&holds);
    kvs_buf_fini(&value);
    return rc;
}

/* `records` are those of the draft, which has been undone. */
static int intents_write(struct partition *p, const struct draft *d, struct preparation *prep,
                         struct kvs_slice records)
{
    const struct write_batch *wb = prep->wb;
    uint64_t first = d->leo;
    int rc = 0;

    for (uint32_t begin = 0, end; rc == 0 && begin < wb->count; begin = end) {
        struct write_op *ops = &wb->ops[begin];
        struct vote *v = &prep->votes[prep->vote_count];
        struct kvs_slice own;

        end = group_end(wb, begin);
        *v = (struct vote){partition_key_of(ops), {p->conf.leader_epoch, p->items.leo}, 0, 0};
        own = records_take(&records, ops, end - begin, &v->change_count);
        for (uint32_t i = 0; i < end - begin; i++) {
            version_defer(&ops[i].version, first, prep->first_number + prep->vote_count);
            version_defer(&ops[i].got.version, first, prep->first_number + prep->vote_count);
        }
        rc = intent_write(p, d, prep, ops, end - begin, own);
        first += v->change_count;
        prep->vote_count++;
    }
    return rc;
}

int partition_prepare(struct partition *p, struct preparation *prep)
{
    struct write_batch *wb = prep->wb;
    struct kvs_buf records;
    struct draft d;
    int rc = write_is_possible(&p->log);

    prep->vote_count = 0;
    if (rc != 0) {
        return rc;
    }
    /* An intent of this attempt comes from a copy of the same message. */
    if (holder_count(p, HOLDER_BARRIER) > 0 ||
        holder_find(p, HOLDER_INTENT, prep->attempt) != NULL ||
        !partition_is_free(p, prep->reservation, wb->ops, wb->count)) {
        return STEP_COLLIDED;
    }
    for (uint32_t i = 0; i < wb->count; i++) {
        wb->ops[i].loses_previous = 1; /* see previous_renew */
    }
    rc = draft_begin(p, wb, &d);
    if (rc != 0) {
        return rc;
    }
    kvs_buf_init(&records, p->host, &storage_batches);
    kvs_buf_append(&records, d.batch->buf.ptr + d.len, d.batch->buf.len - d.len);
    draft_undo(p, &d);
    rc = records.failed ? KVS_ENOMEM : intents_write(p, &d, prep, kvs_buf_slice(&records));
    kvs_buf_fini(&records);
    if (rc != 0) {
        draft_undo(p, &d);
        return rc;
    }
    draft_keep(p, &d);
    return 0;
}

/* ---- T4: apply ------------------------------------------------------------------------------- */

/* It begins with a zero byte, which the keys of clients cannot have. */
static struct kvs_slice apply_key(uint64_t attempt, struct version v, char room[APPLY_KEY_SIZE])
{
    struct kvs_writer w = kvs_write_begin(room, APPLY_KEY_SIZE);

    kvs_write_u8(&w, 0);
    kvs_write_u64(&w, attempt);
    kvs_write_u32(&w, v.epoch);
    kvs_write_u64(&w, v.offset);
    return kvs_slice(room, APPLY_KEY_SIZE);
}

static struct version first_recall(struct partition *p, struct kvs_slice key)
{
    const struct answer *a = answer_find(p, key);
    struct kvs_reader in;
    struct version v;

    if (a == NULL) {
        return (struct version){0};
    }
    in = kvs_read_begin(results_of_call(answer_results(a)));
    v.epoch = kvs_read_u32(&in);
    v.offset = kvs_read_u64(&in);
    return v;
}

static int first_remember(struct partition *p, const struct draft *d,
                          const struct request_name *name, struct version first)
{
    char room[sizeof first.epoch + sizeof first.offset];
    struct kvs_writer w = kvs_write_begin(room, sizeof room);

    kvs_write_u32(&w, first.epoch);
    kvs_write_u64(&w, first.offset);
    return draft_remember(p, d, name, kvs_slice(room, sizeof room));
}

static struct item *intent_find(const struct partition *p, uint64_t attempt, const struct vote *v)
{
    struct item *note = note_find(p, NOTE_INTENT, attempt, v->partition_key);
    struct version version =
        note == NULL ? (struct version){0} : item_stored_version(&p->items, note);

    return version.epoch == v->version.epoch && version.offset == v->version.offset ? note : NULL;
}

int partition_apply(struct partition *p, const struct origin *origin, const struct vote *vote,
                    uint32_t remembers, struct version *ret_first)
{
    char room[APPLY_KEY_SIZE];
    const struct request_name name = {apply_key(origin->id, vote->version, room), 0,
                                      vote->partition_key};
    const struct item *note = intent_find(p, origin->id, vote);
    struct kvs_slice records;
    struct draft d;
    int rc;

    if (note == NULL) {
        *ret_first = first_recall(p, name.key);
        return 0;
    }
    rc = p->log.refuse_all ? KVS_ENOREPLICAS : draft_open(p, item_value_len(note), &d);
    if (rc != 0) {
        return rc;
    }
    note = intent_find(p, origin->id, vote); /* the journal may have refused the former batch */
    records = note == NULL ? kvs_slice(NULL, 0) : intent_of(note).records;
    if (note == NULL || (records.len > 0 && disk_is_full(&p->log))) {
        return KVS_ENOSPC;
    }
    *ret_first = (struct version){p->conf.leader_epoch, p->items.leo};
    rc = records_add(p, &d, records, origin);
    rc = rc != 0 ? rc : draft_unnote(p, &d, note);
    if (rc == 0 && remembers && records.len > 0) {
        rc = first_remember(p, &d, &name, *ret_first);
    }
    if (rc != 0) {
        draft_undo(p, &d);
        return rc;
    }
    draft_keep(p, &d);
    return 0;
}

/* ---- T6: abort ------------------------------------------------------------------------------- */

static int is_live_intent(const struct hold *h, uint64_t attempt)
{
    return h->holder->kind == HOLDER_INTENT && h->holder->owner == attempt &&
           (h->holder->note->flags & ITEM_SUPERSEDED) == 0;
}

int partition_abort(struct partition *p, uint64_t attempt)
{
    struct draft d;
    int rc;

    if (holder_find(p, HOLDER_INTENT, attempt) == NULL) {
        return 0;
    }
    rc = draft_open(p, 0, &d);
    if (rc != 0) {
        return rc;
    }
    for (const struct hold *h = hold_first(p, attempt); rc == 0 && h != NULL; h = hold_next(h)) {
        rc = is_live_intent(h, attempt) ? draft_unnote(p, &d, h->holder->note) : 0;
    }
    draft_keep(p, &d); /* the next question removes the rest */
    return rc;
}

/* ---- the home -------------------------------------------------------------------------------- */

int partition_attempt_open(struct partition *p, uint64_t attempt)
{
    int rc = write_is_possible(&p->log);
    struct holder *h = rc != 0 ? NULL : holder_new(p, HOLDER_ATTEMPT, attempt, kvs_slice(NULL, 0));

    if (h == NULL) {
        return rc != 0 ? rc : KVS_ENOMEM;
    }
    h->due_ns = h->since_ns + ATTEMPT_MS * NS_PER_MS;
    return 0;
}

int partition_attempt_is_open(const struct partition *p, uint64_t attempt)
{
    return holder_find(p, HOLDER_ATTEMPT, attempt) != NULL;
}

int partition_knows_attempt(const struct partition *p, uint64_t attempt)
{
    return partition_attempt_is_open(p, attempt) ||
           holder_find(p, HOLDER_DECISION, attempt) != NULL;
}

int draft_decide(struct partition *p, const struct draft *d, uint64_t attempt,
                 struct kvs_slice home_key, struct kvs_slice decision)
{
    char room[NOTE_KEY_SIZE];

    KVS_ASSERT(p->host, partition_attempt_is_open(p, attempt));
    return draft_note(p, d, note_key(NOTE_DECISION, attempt, room), home_key, decision);
}

int partition_conclude(struct partition *p, uint64_t attempt, const struct request_name *name,
                       struct kvs_slice response)
{
    int is_unawaited = p->log.open == NULL || p->log.open->may_wait;
    int is_rider = p->log.open != NULL && p->log.open->rides_from != 0;
    const struct item *note;
    struct draft d;
    int rc = p->procedures.long_call != NULL ? KVS_EBUSY : draft_open(p, response.len, &d);

    note = rc != 0 ? NULL : note_find(p, NOTE_DECISION, attempt, name->home_key);
    if (note == NULL) {
        return rc;
    }
    rc = draft_unnote(p, &d, note);
    if (rc == 0 && name->key.ptr != NULL) {
        rc = draft_remember(p, &d, name, response);
    }
    if (rc != 0) {
        draft_undo(p, &d);
        return rc;
    }
    draft_keep(p, &d);
    if (is_unawaited) {
        batch_defer(p, is_rider);
    }
    return 0;
}

static int response_recall(const struct partition *p, const struct answer *a,
                           const struct request_name *name, struct recollection *ret)
{
    struct kvs_slice results = answer_results(a);

    if (a->former) {
        return RECALLED_BATCH; /* which has another hash */
    }
    if (a->hash != name->hash) {
        return KVS_EREUSED;
    }
    ret->bytes = results_of_call(results);
    ret->is_committed = a->offset < p->items.hw;
    if (results.len == 0) {
        return RECALLED_NOTHING; /* it has only claimed the key */
    }
    return ret->bytes.len < results.len ? RECALLED_RESPONSE : RECALLED_BATCH;
}

int partition_recall_request(struct partition *p, const struct request_name *name,
                             struct recollection *ret)
{
    const struct answer *a;
    const struct holder *h;
    struct decision d;
    int rc;

    if (name->key.ptr == NULL) {
        return RECALLED_NOTHING;
    }
    a = answer_find(p, name->key);
    rc = a == NULL ? RECALLED_NOTHING : response_recall(p, a, name, ret);
    if (rc != RECALLED_NOTHING) {
        return rc;
    }
    h = decision_find(p, name->key, &d, &ret->bytes);
    if (h == NULL) {
        return trace_exists(p, name->key) ? RECALLED_TRACE : RECALLED_NOTHING;
    }
    ret->attempt = h->owner;
    ret->is_committed = !item_pending(&p->items, h->note);
    return d.name.hash == name->hash ? RECALLED_DECISION : KVS_EREUSED;
}
