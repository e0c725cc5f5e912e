/* SPDX-License-Identifier: MIT
 *
 * Describes why a write failed, and whether it may still take effect; see reach.h. */
#include <stdio.h>

#include "reach/reach.h"

void problem_stopping(struct kvs_request *req)
{
    kvs_postpone(req, status_no_leader(req), "stopping", 1000,
                 "this server is stopping: try another server");
}

void problem_no_room(struct kvs_request *req)
{
    kvs_postpone(req, 503, "busy", 100, KVS_DETAIL_NO_ROOM);
}

struct kvs_problem write_problem(int rc, int begun, const char **ret_detail)
{
    static const struct {
        int rc;
        int unknown; /* if the write had begun, its outcome is unknown */
        const char *detail;
        struct kvs_problem problem;
    } WHY[] = {
        {0,
         1,
         "the journal of this server failed: restart the server, so that it accepts writes again",
         {.status = 503, .code = "storage_failed", .retryable = 1}},
        {KVS_ECONFLICT,
         0,
         NOTHING_COMMITTED,
         {.status = 503, .code = "not_committed", .retryable = 1, .retry_after_ms = 200}},
        {KVS_EREUSED,
         0,
         "this Idempotency-Key was already used for a different request",
         {.status = 422, .code = "idempotency_reused"}},
        {KVS_ENOSPC,
         0,
         DISK_FULL,
         {.status = 507, .code = "no_space", .retryable = 1, .retry_after_ms = 1000}},
        {KVS_ENOMEM,
         0,
         "the server is out of memory",
         {.status = 507, .code = "no_memory", .retryable = 1}},
        {KVS_EBUSY,
         0,
         "writes with acks=none arrive faster than the disk can write them: nothing was written",
         {.status = 429, .code = "too_many", .retryable = 1, .retry_after_ms = 100}},
        {KVS_ETOOMANY,
         0,
         KVS_DETAIL_NO_ROOM,
         {.status = 503, .code = "busy", .retryable = 1, .retry_after_ms = 200}},
        {KVS_ENOREPLICAS,
         0,
         "fewer replicas are in sync than min_in_sync_replicas requires: nothing was written. "
         "Writes with acks=leader still work",
         {.status = 503, .code = "not_enough_replicas", .retryable = 1, .retry_after_ms = 1000}},
        {KVS_ETOOBIG,
         0,
         "a transaction is written in one step, and this one is too large for that: send fewer "
         "operations, smaller values, or fewer index keys",
         {.status = 413, .code = "too_large"}},
        {KVS_ENOTFOUND, 0, "the table was deleted", {.status = 404, .code = "table_not_found"}},
        {KVS_EUNREACHABLE,
         0,
         "the partition has no leader that can be reached",
         {.status = 503, .code = "no_leader", .retryable = 1, .retry_after_ms = 200}},
        {KVS_ENOTLEADER,
         1,
         "not enough replicas confirmed the write in time: it may still take effect",
         {.status = 504, .code = "outcome_unknown", .retryable = 1, .retry_after_ms = 200}},
        {KVS_ESTATE,
         1,
         "this server is stopping",
         {.status = 503, .code = "stopping", .retryable = 1, .retry_after_ms = 1000}},
    };
    struct kvs_problem problem;
    size_t i = KVS_ARRAY_COUNT(WHY) - 1;

    if (rc == KVS_ECANCELED) {
        rc = KVS_ESTATE;
    } else if (rc == KVS_ETIMEDOUT || rc == KVS_EPEER || rc == KVS_ENOTLEADER) {
        rc = begun ? KVS_ENOTLEADER : KVS_EUNREACHABLE;
    }
    while (i > 0 && WHY[i].rc != rc) {
        i--;
    }
    *ret_detail = WHY[i].detail;
    problem = WHY[i].problem;
    problem.outcome = WHY[i].unknown && begun ? KVS_OUTCOME_UNKNOWN : KVS_OUTCOME_NOT_APPLIED;
    return problem;
}

void answer_write_failed(struct storage *s, struct kvs_request *req, int rc, int from_callback)
{
    int elsewhere =
        rc == KVS_EUNREACHABLE || rc == KVS_ECONFLICT || (rc == KVS_ENOTLEADER && !from_callback);
    const char *detail;
    struct kvs_problem problem = write_problem(rc, from_callback, &detail);

    if (elsewhere && s->out_of_contact != NULL) {
        answer_no_leader(s, req, detail);
        return;
    }
    if (elsewhere && route_again(s, req)) {
        return;
    }
    problem.status = elsewhere ? status_no_leader(req) : problem.status;
    kvs_problem(req, &problem, "%s", detail);
    kvs_complete(s->host, req);
}

const char *why_not_led(const struct route *r, const char *otherwise)
{
    const struct map *m = loop_here(r->svc)->map;
    const struct table *t = m == NULL ? NULL : map_table_by_id(m, r->table_id);

    return t != NULL && r->partition < t->partition_count && t->placements[r->partition].leader < 0
               ? LEADERLESS
               : otherwise;
}

void answer_unread(struct storage *s, struct kvs_request *req, int too_few, const char *detail)
{
    if (!too_few || s->out_of_contact != NULL) {
        answer_no_leader(s, req, detail);
        return;
    }
    kvs_postpone(
        req, 503, "not_enough_replicas", 1000,
        "too few replicas are in sync to confirm the latest writes. Start the servers that "
        "are down. Reads with read=uncommitted still work");
    kvs_complete(s->host, req);
}

void answer_undecided(struct storage *s, struct kvs_request *req)
{
    if (!route_again(s, req)) {
        kvs_postpone(req, status_no_leader(req), "not_committed", 100, UNDECIDED);
        kvs_complete(s->host, req);
    }
}

const char *held_detail(const struct storage *s, const struct hold_wait *w,
                        char room[HELD_DETAIL_SIZE])
{
    const struct table *t = map_table_of_lineage(loop_here(s)->map, w->home_id);

    if (t == NULL) {
        return "other transactions have been using an item for three seconds: try again";
    }
    (void)snprintf(room, HELD_DETAIL_SIZE,
                   "an item is held by a transaction that partition %s/%u has not finished for "
                   "three seconds. Try again; if it lasts, kvsctl cluster status says what that "
                   "partition lacks",
                   t->name, table_partition(t, w->home_key));
    return room;
}

void problem_held(struct kvs_request *req, const char *detail)
{
    kvs_postpone(req, 503, "held", 100, "%s", detail);
}

int route_has_turn(const struct route *r, const struct hold_wait *w, enum hold_turn turn)
{
    char room[HELD_DETAIL_SIZE];

    if (KVS_UNLIKELY(turn == TURN_LATER)) {
        kvs_step_aside(r->req);
    }
    if (KVS_UNLIKELY(turn == TURN_MISSED)) {
        problem_held(r->req, held_detail(r->svc, w, room));
        kvs_complete(r->svc->host, r->req);
    }
    return turn == TURN_NOW;
}

int answer_other_layout(struct storage *s, struct kvs_request *req, const struct table *t,
                        uint32_t arg)
{
    if (!kvs_arg_given(req, arg) || req->args[arg].u == t->partition_count) {
        return 0;
    }
    /* The caller may know a newer map. */
    if (req->args[arg].u < t->partition_count || req->routing.restarts > 0 ||
        !route_again(s, req)) {
        answer_layout_changed(s, req, t);
    }
    return 1;
}
