/* SPDX-License-Identifier: MIT
 *
 * Calls that may be sent again, because they have an idempotency key or a number; see calls.h.
 *
 * The response is the last record of the call, so it is committed with its writes or not at all.
 * It is a u8 of enum form, followed by the output, or by the negated code as a u8 and the message.
 *
 *   the call             is remembered
 *   has a key            in the log, unless it was refused for a reason that may pass
 *   has written          in the log
 *   has used `confirm`   in this replica's memory: its effects are not in the log either
 *   is a repetition      in the log: the first attempt may still arrive, and must not run then
 *
 * Any other call has had no effect, and simply runs again.
 *
 * The response to a numbered call is needed until its sender has it. To forget it earlier would
 * lose what a pop has taken. So while such responses exceed their share of the memory, further
 * calls are refused, and their senders try again with higher floors. */
#include "calls.h"

enum form { FORM_OUTPUT = 1, FORM_REFUSAL, FORM_NOT_KEPT };

#define HEAD_SIZE_MAX (RESULTS_HOME_SIZE + 2u)
#define UNTOLD_SIZE   1024u /* of responses that have arrived: worth a record that frees them */
#define GRANTED_SIZE  (64u << 10) /* of responses that a partition may always have on their way */

/* ---- recalling ------------------------------------------------------------------------------- */

static int response_give(const struct partition *p, const struct answer *a,
                         struct procedure_call *call)
{
    struct kvs_reader in = kvs_read_begin(results_of_call(answer_results(a)));
    uint32_t form = kvs_read_u8(&in);

    call->refusal.code = 0;
    if (form == FORM_OUTPUT) {
        kvs_buf_append(&call->output, in.rest.ptr, in.rest.len);
    } else if (form == FORM_REFUSAL) {
        int code = -(int)kvs_read_u8(&in);

        call->refusal.code = kvs_err(&call->refusal, code, "%.*s", (int)in.rest.len, in.rest.ptr);
    } else {
        return CALL_IS_FORGOTTEN;
    }
    call->wb.replayed = 1;
    /* A committed response is valid, whichever replica leads now. */
    call->basis = a->is_pending && a->offset >= p->items.hw ? BASIS_PENDING : BASIS_NOTHING;
    return call->output.failed ? KVS_ENOMEM : CALL_IS_RECALLED;
}

/* The other replicas learn a floor only from the log, and this call may write nothing. If the
 * record fails, the sender's next one does its work. */
static void floor_tell(struct partition *p, const struct sender *s)
{
    struct record r = {.kind = RECORD_REPLY, .sender = s->id, .floor = s->floor};
    struct batch *b;

    if (s->logged_bytes < sender_needs(s) + UNTOLD_SIZE || !takes_writes(&p->log) ||
        p->log.failed != 0 || batch_prepare(p) != 0 || (b = batch_open(&p->log, 0)) == NULL) {
        return;
    }
    (void)answer_write(p, b, &r, answer_new(p, r.key, r.answers, r.answers), 0);
}

/* A repetition keeps its number, so the oldest one has to run before the floor can rise. */
static int must_wait(const struct partition *p, const struct call_number *n)
{
    return p->items.posting.reply_bytes > GRANTED_SIZE &&
           account_is_full_of_replies(p->conf.account) &&
           !(n->is_repeated && n->number == n->floor) && senders_need(p) > GRANTED_SIZE;
}

static int number_recall(struct partition *p, struct procedure_call *call)
{
    const struct call_number *n = &call->number;
    uint64_t bytes = p->items.posting.reply_bytes;
    const struct sender *s = sender_hear(p, n->sender, n->floor);
    const struct answer *a;

    floor_tell(p, s);
    if (p->items.posting.reply_bytes != bytes) {
        items_post(&p->items); /* what the floor has freed counts for this call */
    }
    a = reply_find(s, n->number);
    if (a != NULL) {
        return response_give(p, a, call);
    }
    return n->number < s->floor ? CALL_IS_FORGOTTEN : must_wait(p, n) ? CALL_IS_CROWDED : 0;
}

int partition_recall(struct partition *p, struct procedure_call *call)
{
    const struct answer *a;

    call->wb.replayed = 0;
    if (p->log.closing || p->log.role != PARTITION_LEADER) {
        return 0; /* partition_run refuses it */
    }
    if (call->wb.idempotency_key.ptr == NULL) {
        return number_recall(p, call);
    }
    a = answer_find(p, call->wb.idempotency_key);
    if (a != NULL && a->hash != call->wb.idempotency_hash) {
        return KVS_EREUSED;
    }
    if (a == NULL) {
        return trace_exists(p, call->wb.idempotency_key) ? CALL_IS_FORGOTTEN : 0;
    }
    return response_give(p, a, call);
}

/* ---- remembering ----------------------------------------------------------------------------- */

/* Returns NULL if out of memory. A response beyond `size_max` is replaced by a mark. */
static struct answer *response_new(const struct invocation *t, size_t size_max)
{
    const struct procedure_call *call = t->call;
    const struct kvs_error *refusal = &call->refusal;
    const struct kvs_buf *output =
        t->abridged.len > 0 && !t->abridged.failed ? &t->abridged : &call->output;
    struct kvs_slice key = call->wb.idempotency_key;
    struct kvs_slice body =
        refusal->code != 0 ? kvs_slice_str(refusal->msg) : kvs_buf_slice(output);
    char head[HEAD_SIZE_MAX];
    size_t head_len = key.ptr == NULL ? 0 : results_put_home(t->p, call->partition_key, head);
    struct answer *a;

    head[head_len++] = (char)(body.len > size_max  ? FORM_NOT_KEPT
                              : refusal->code != 0 ? FORM_REFUSAL
                                                   : FORM_OUTPUT);
    if (refusal->code != 0) {
        head[head_len++] = (char)-refusal->code;
    }
    body.len = body.len > size_max ? 0 : body.len;
    a = answer_new(t->p, key, kvs_slice(head, head_len), body);
    if (a != NULL) {
        a->hash = call->wb.idempotency_hash;
    }
    return a;
}

static void keep_here(const struct invocation *t)
{
    const struct call_number *n = &t->call->number;
    struct partition *p = t->p;
    struct sender *s = sender_hear(p, n->sender, n->floor);
    struct answer *a = response_new(t, KVS_PROCEDURE_KEPT_MAX);

    if (a != NULL) {
        reply_add(p, s, n->number, a);
    } else if (s->floor <= n->number) {
        s->floor = n->number + 1; /* what it has done cannot be undone, so it must not run again */
    }
    items_post(&p->items);
}

static int keep_in_log(struct invocation *t, struct batch *b)
{
    const struct procedure_call *call = t->call;
    struct partition *p = t->p;
    size_t len = b->buf.len, used = len + (size_t)2 * RECORD_SIZE_EXTRA + KVS_KEY_SIZE_MAX;
    size_t room = used < KVS_BATCH_SIZE_MAX ? KVS_BATCH_SIZE_MAX - used : 0;
    struct answer *a =
        response_new(t, room < KVS_PROCEDURE_KEPT_MAX ? room : KVS_PROCEDURE_KEPT_MAX);
    struct record r = {.kind = call->wb.idempotency_key.ptr != NULL ? RECORD_ANSWER : RECORD_REPLY,
                       .key = call->wb.idempotency_key,
                       .hash = call->wb.idempotency_hash,
                       .time_ms = t->txn.latest_ms,
                       .sender = call->number.sender,
                       .number = call->number.number,
                       .floor = call->number.floor};

    if (a == NULL) {
        return KVS_ENOMEM;
    }
    r.answers = answer_results(a);
    if (answer_write(p, b, &r, a, p->items.leo == t->start.leo) != 0) {
        return KVS_ENOMEM;
    }
    t->size += b->buf.len - len;
    if (b->buf.len - len >= SMALL_WRITE) {
        items_post(&p->items); /* for the next call of this round */
    }
    return 0;
}

static int is_final(int code)
{
    return code == 0 || code == KVS_EINVAL || code == KVS_ENOTFOUND || code == KVS_ECONFLICT;
}

void response_keep(struct invocation *t)
{
    const struct procedure_call *call = t->call;
    int has_written = t->batch != NULL && t->p->items.leo > t->start.leo;

    if (call->wb.idempotency_key.ptr != NULL ? !is_final(call->refusal.code)
                                             : call->refusal.code != 0) {
        return;
    }
    if (call->wb.idempotency_key.ptr == NULL && !has_written && call->is_confirmed) {
        keep_here(t);
    } else if (call->wb.idempotency_key.ptr != NULL || has_written || call->number.is_repeated) {
        if ((t->batch == NULL && write_begin(t) != 0) || keep_in_log(t, t->batch) != 0) {
            (void)cancel(t, KVS_ENOMEM);
            undo_to(t, t->start);
        }
    }
}
