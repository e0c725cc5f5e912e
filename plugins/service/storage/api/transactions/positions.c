/* SPDX-License-Identifier: MIT
 *
 * T11: the positions in a consistent read, with which a function tells that a further item belongs
 * to the moment of its earlier ones; see transactions.h.
 *
 * A *log* is named by its table, its partition and the epoch of its leader, because committed
 * offsets are certain to stay only within one epoch. A log that is missing in a response only costs
 * the client another request, so the errors of STEP_LOCATE are ignored. */
#include <inttypes.h>

#include "api/transactions/transactions.h"

#define LOGS_PER_OPERATION 8u
#define LOCATE_MS          250u

#define LOG_FORMAT "\"%" PRIu32 ".%" PRIu32 ".%" PRIu32 "\""

/* ---- on a leader ----------------------------------------------------------------------------- */

void position_put(struct kvs_buf *b, struct partition *p)
{
    struct version position = partition_locate(p);

    kvs_buf_u32(b, position.epoch);
    kvs_buf_u64(b, position.offset);
}

const char *position_members(struct kvs_arena *arena, const struct address *at, struct partition *p,
                             const struct write_op *op)
{
    struct version since;

    if (op->kind != WRITE_GET || !partition_unchanged_since(p, op, &since)) {
        return NULL;
    }
    return kvs_arena_xprintf(arena, ",\"log\":" LOG_FORMAT ",\"since\":%" PRIu64, at->table_id,
                             at->partition, since.epoch, since.offset);
}

/* ---- on the coordinator ---------------------------------------------------------------------- */

struct question {
    struct message message; /* must be first */
    struct coordinator *c;
};

static void question_end(struct coordinator *c)
{
    if (--c->logs.awaited_count == 0) {
        c->logs.then(c);
    }
}

static void on_located(struct message *m, int rc)
{
    struct question *q = (struct question *)m;
    struct coordinator *c = q->c;
    struct kvs_reader in;

    if (reply_open(m, rc, &in) == REPLY_DONE) {
        uint32_t epoch = kvs_read_u32(&in);
        uint64_t offset = kvs_read_u64(&in);

        if (kvs_read_done(&in)) {
            kvs_buf_printf(&c->logs.text, "%s" LOG_FORMAT ":%" PRIu64,
                           c->logs.text.len > 0 ? "," : "", m->to.table_id, m->to.partition, epoch,
                           offset);
        }
    }
    kvs_free(c->route.svc->host, &transaction_memory, q, sizeof *q);
    question_end(c);
}

static void table_ask(struct coordinator *c, const struct map *m, const struct table *t)
{
    struct storage *s = c->route.svc;

    for (uint32_t i = 0; i < t->partition_count; i++) {
        struct question *q;

        if (owner_of(m, t, i) == OWNER_NONE) {
            continue;
        }
        q = kvs_xcalloc(s->host, &transaction_memory, sizeof *q);
        q->c = c;
        message_begin(s, &q->message,
                      &(struct step_head){.kind = STEP_LOCATE, .to = address_of(t, i)});
        q->message.timeout_ms = LOCATE_MS;
        c->logs.awaited_count++;
        message_send(s, &q->message, on_located);
    }
}

void logs_ask(struct coordinator *c, void (*then)(struct coordinator *c))
{
    const struct map *m = loop_here(c->route.svc)->map;
    /* Asking for the logs should cost no more than the checks of the function have so far. */
    uint64_t left = timing_at_most(c->b->count, LOGS_PER_OPERATION) * c->b->count;

    c->logs.then = then;
    c->logs.awaited_count = 1;
    for (const struct named_table *n = c->b->tables; n != NULL; n = n->next) {
        const struct table *t = map_table_by_name(m, n->name);

        if (t != NULL && t->partition_count <= left) {
            left -= t->partition_count;
            table_ask(c, m, t);
        }
    }
    question_end(c);
}

void logs_attach(struct coordinator *c)
{
    struct kvs_slice *first = &c->attempt.results[0];
    const struct kvs_buf *logs = &c->logs.text;

    if (logs->len == 0 || logs->failed || first->len == 0) {
        return;
    }
    *first = kvs_slice_str(kvs_arena_xprintf(&c->attempt.arena, "%.*s,\"logs\":{%.*s}}",
                                             (int)(first->len - strlen("}")), first->ptr,
                                             (int)logs->len, logs->ptr));
}
