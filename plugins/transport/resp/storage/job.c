/* SPDX-License-Identifier: MIT
 *
 * What a busy connection waits for; see storage.h. It has one job at a time, which keeps its
 * commands in order, also when they are forwarded. */
#include "storage.h"

static void on_done(struct call *call, struct kvs_slice bytes, const char *error)
{
    struct conn *c = call->conn;
    struct output o = {0};

    if (error == NULL && (!output_read(bytes, &o) || o.taken > c->job->len)) {
        o = (struct output){0};
        error = MALFORMED_OUTPUT;
        call->is_in_doubt = 1;
    }
    if (!c->job->kind->done(c, &o, error) && c->state == CONN_BUSY) {
        c->ops->resume(c);
    }
}

void job_begin(struct conn *c, const struct job_kind *kind)
{
    if (c->state != CONN_BUSY) {
        conn_state_set(c, CONN_BUSY);
    }
    c->job->kind = kind;
}

struct call *job_call(struct conn *c, const struct job_kind *kind)
{
    job_begin(c, kind);
    if (c->job->call == NULL) {
        c->job->call = call_new(c);
        c->job->call->done = on_done;
    }
    return c->job->call;
}

uint32_t job_traits(const struct conn *c)
{
    return c->state == CONN_BUSY ? c->job->kind->traits : 0;
}

int job_was(const struct conn *c, const struct job_kind *kind)
{
    return c->job->kind == kind;
}

void job_finish(struct conn *c)
{
    if (c->job->call != NULL && c->job->call->state != CALL_IDLE) {
        call_abandon(c->job->call);
        c->job->call = NULL;
    }
    if (c->state == CONN_BUSY) {
        c->ops->resume(c);
    }
}
