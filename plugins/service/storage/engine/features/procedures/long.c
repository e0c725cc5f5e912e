/* SPDX-License-Identifier: MIT
 *
 * Calls that take long or write much; see calls.h.
 *
 * A call first runs like any function. If it is still running after call_limits.turn_ns, or does
 * not fit into a batch, it is undone and started again on a fiber, which gives way to the loop
 * every few milliseconds. So heartbeats, followers and other partitions are served meanwhile, while
 * a loop that hangs is still noticed. Short calls pay nothing for this.
 *
 * The partition is occupied until the call ends. Nothing else adds, moves or frees a version:
 * requests wait (turns.c), and the upkeep and the purge pause. What cannot wait, such as a change
 * of the role, stops the call first. Its records stay in batches of its own, which neither the
 * journal nor a follower sees before the end. Then they are appended as one unit (log/unit.c). */
#include "calls.h"
#include "fiber.h"

#define SLICES_PER_TURN 25u

struct long_call {
    struct fiber fiber;   /* must be first */
    uint64_t used_ns;     /* processor time of the former slices */
    uint64_t slice_ns;    /* when this one began */
    uint32_t must_end;    /* it gives way no more */
    struct batch *pieces; /* when it has ended: its batches, sealed, the oldest first */
    struct invocation t;
};

uint64_t txn_pace(struct kvs_txn *txn)
{
    struct invocation *t = invocation_of(txn);
    struct long_call *c = t->slices;
    uint64_t turn_ns = t->p->conf.calls.turn_ns, now_ns = kvs_mono_ns(t->p->host);

    if (t->call->output.failed) {
        (void)cancel(t, KVS_ENOMEM);
    }
    if (c == NULL) {
        t->is_paced = t->call->ran != NULL;
        if (t->is_paced && now_ns - t->begun_ns >= turn_ns) {
            (void)cancel(t, CALL_IS_LONG);
        }
    } else if (!c->must_end && now_ns - c->slice_ns >= turn_ns / SLICES_PER_TURN) {
        fiber_yield(&c->fiber);
    }
    return t->canceled != 0 ? KVS_PACE_STOP : c == NULL ? now_ns - t->begun_ns : c->used_ns;
}

/* Seals the batches. They all get the same time, so that no restore divides them. */
static void pieces_seal(struct long_call *c)
{
    struct invocation *t = &c->t;
    uint64_t now_ms = kvs_now_ms(t->p->host);

    while (t->batch != NULL) {
        struct batch *b = t->batch;

        t->batch = b->older;
        if (b->append.count == 0) {
            batch_release(b);
            continue;
        }
        b->is_continued = c->pieces != NULL;
        batch_pack(&t->p->log, b, now_ms);
        b->newer = c->pieces;
        c->pieces = b;
        (void)txn_pace(&t->txn);
    }
}

static void run(struct fiber *f)
{
    struct long_call *c = (struct long_call *)f;

    invocation_run(&c->t);
    pieces_seal(c);
}

int long_begin(struct partition *p, struct procedure_call *call)
{
    struct long_call *c;

    if (p->log.open != NULL) {
        batch_seal(&p->log);
    }
    if (!call->is_read_only && p->items.leo < p->log.told) {
        return KVS_ENOSPC; /* the journal has just refused that batch */
    }
    c = kvs_calloc(p->host, &storage_other, sizeof *c);
    if (c == NULL || fiber_init(&c->fiber, run) != 0) {
        kvs_free(p->host, &storage_other, c, sizeof *c);
        return KVS_ENOMEM;
    }
    kvs_buf_clear(&call->output);
    invocation_begin(&c->t, p, call);
    c->t.slices = c;
    p->procedures.long_call = c;
    log_occupy(&p->log);
    turn_soon(p);
    return CALL_IS_LONG;
}

/* Appends the batches, until the journal refuses one. */
static void pieces_append(struct partition *p, struct batch *b, uint64_t end)
{
    while (b != NULL) {
        struct batch *next = b->newer;

        if (p->items.leo == end && p->log.open == NULL && p->log.failed == 0) {
            seal_begun(&p->log);
            batch_append(&p->log, b);
        } else {
            if (p->log.failed != 0) {
                roll_back(&p->log, b->append.base_offset);
            }
            batch_release(b);
        }
        b = next;
    }
}

static void long_end(struct partition *p)
{
    struct long_call *c = p->procedures.long_call;
    struct procedure_call *call = c->t.call;
    struct batch *pieces = c->pieces;
    uint64_t end = p->items.leo;

    if (pieces != NULL && c->t.canceled == 0) {
        c->t.canceled = write_refusal(&c->t); /* it may have changed since the first write */
    }
    if (c->t.canceled != 0) {
        roll_back(&p->log, p->log.occupied_from);
    }
    room_settle(&c->t, 1);
    /* The response must wait for the records before the journal can refuse them. */
    call->ran(call, p, c->t.canceled);
    p->procedures.long_call = NULL;
    log_vacate(&p->log);
    p->procedures.turns.spent_ns += c->used_ns;
    fiber_fini(&c->fiber);
    kvs_free(p->host, &storage_other, c, sizeof *c);
    pieces_append(p, pieces, end);
    confirmations_resume(&p->log);
    purge_soon(&p->log);
}

void long_resume(struct partition *p)
{
    struct long_call *c = p->procedures.long_call;
    uint64_t before_ns = kvs_processor_ns(p->host);

    c->slice_ns = kvs_mono_ns(p->host);
    if (fiber_resume(&c->fiber)) {
        long_end(p);
    } else {
        c->used_ns += kvs_processor_ns(p->host) - before_ns;
    }
}

void long_call_stop(struct partition *p, int rc)
{
    if (p->procedures.long_call != NULL) {
        (void)cancel(&p->procedures.long_call->t, rc);
        p->procedures.long_call->must_end = 1;
        long_resume(p);
    }
}
