/* SPDX-License-Identifier: MIT
 *
 * Runs a call from its first attempt to the last; see client_private.h. */
#include <stdio.h>
#include <stdlib.h>

#include "client_private.h"
#include "kvs/url.h"

#define POLL_QUICK_MS 1000u /* a server that responds "unchanged" sooner than this has not waited */
#define POLL_PAUSE_MS 200u  /* delay until such a server is asked again */

/* ---- life cycle ------------------------------------------------------------------------------ */

int header_ok(const char *value)
{
    for (const unsigned char *p = (const unsigned char *)value; *p != '\0'; p++) {
        if (*p < ' ' || *p == 0x7f) {
            return 0;
        }
    }
    return 1;
}

/* Adds a header at the front of `list`. The new entry is in the arena and is freed with it; libcurl
 * only reads the list. */
static struct curl_slist *header(struct call *call, struct curl_slist *list, const char *name,
                                 const char *value)
{
    struct kvs_arena *arena = &call->record->arena;
    size_t name_len = strlen(name), size = strlen(value) + 1;
    struct curl_slist *node = kvs_arena_alloc(arena, sizeof *node);
    char *text = kvs_arena_alloc(arena, name_len + 2 + size);

    if (node == NULL || text == NULL) {
        call->no_memory = 1;
        return list;
    }
    memcpy(text, name, name_len + 1);
    memcpy(text + name_len, ": ", 3);
    memcpy(text + name_len + 2, value, size);
    *node = (struct curl_slist){.data = text, .next = list};
    return node;
}

void call_header(struct call *call, const char *name, const char *value)
{
    call->headers = header(call, call->headers, name, value);
}

struct call *call_new(struct kvs_client *c, uint64_t timeout_ms, kvs_done_fn done, void *arg,
                      int *ret_code)
{
    process_check_fork(c);
    if (c->call_count >= c->conf.calls) {
        *ret_code = KVS_ETOOMANY;
        return NULL;
    }
    return call_new_inner(c, timeout_ms, done, arg, ret_code);
}

struct call *call_new_inner(struct kvs_client *c, uint64_t timeout_ms, kvs_done_fn done, void *arg,
                            int *ret_code)
{
    struct call *call;

    *ret_code = c->closing ? KVS_ECANCELED : 0;
    if (*ret_code != 0) {
        return NULL;
    }
    call = calloc(1, sizeof *call);
    if (call != NULL) {
        call->record = record_new();
    }
    if (call == NULL || call->record == NULL) {
        free(call);
        *ret_code = KVS_ENOMEM;
        return NULL;
    }
    timeout_ms = client_timeout_ms(c, timeout_ms);
    call->client = c;
    call->is_shielded = c->shields;
    call->done = done;
    call->arg = arg;
    call->retry.deadline_ms = wire_now_ms() + timeout_ms;
    call->try_timeout_ms =
        timeout_ms == c->conf.timeout_ms ? c->conf.try_timeout_ms : timeout_ms / 3 + 1;
    return call;
}

void call_free(struct call *call)
{
    if (call->drop != NULL) {
        call->drop(call);
    }
    if (call->record != NULL) {
        kvs_result_free(&call->record->r);
    }
    free(call);
}

void call_finish(struct call *call)
{
    call_move(call, CALL_FINISHED);
}

static void rest(struct call *call, enum call_state state, uint64_t due_ms)
{
    call_move(call, state);
    call->due_ms = due_ms;
    if (due_ms < call->client->rest_due_ms) {
        call->client->rest_due_ms = due_ms;
    }
}

/* ---- headers of an attempt ------------------------------------------------------------------- */

static void make_key(struct call *call)
{
    char key[40];

    client_new_key(call->client, key);
    call->record->r.idempotency_key = record_text(call->record, kvs_slice_str(key));
    call->has_key = 1;
}

void call_headers_of_try(struct call *call)
{
    char version[24];

    item_over_http(call);
    call->sent_headers = call->headers;
    if (call->client->token != NULL) {
        call->sent_headers = header(call, call->sent_headers, "Authorization", call->client->token);
    }
    if ((call->flags & CALL_KEYED) != 0) {
        call->sent_headers =
            header(call, call->sent_headers, "Idempotency-Key", call->record->r.idempotency_key);
    }
    if ((call->flags & CALL_ITEMS) != 0) {
        (void)snprintf(version, sizeof version, "%llu", (unsigned long long)call->map_version_sent);
        call->sent_headers = header(call, call->sent_headers, "KVS-Map-Version", version);
    }
    if ((call->flags & CALL_DIRECT) != 0) {
        call->sent_headers = header(call, call->sent_headers, "KVS-Route", "direct");
    }
}

/* ---- one attempt ----------------------------------------------------------------------------- */

static void forget_answer(struct call *call)
{
    struct kvs_result *r = &call->record->r;

    kvs_buf_clear(&call->record->body);
    r->item = (struct kvs_item){.version = NULL};
    r->problem = r->detail = r->request_id = "";
    r->reason = NULL;
    r->status = 0;
    r->retry_after_ms = 0;
    r->has_operation = r->operation = 0;
    call->map_version = 0;
    call->placed = call->too_big = 0;
}

static void refuse(struct call *call, int code, const char *detail)
{
    call->record->r.fate = call->retry.doubt   ? KVS_FATE_UNKNOWN
                           : call->retry.write ? KVS_FATE_NOT_APPLIED
                                               : KVS_FATE_NONE;
    if (call->retry.applied) {
        call->record->r.fate = KVS_FATE_APPLIED;
    }
    record_fail(call->record, code, "%s", detail);
    call_finish(call);
}

/* The last attempt often has too little time, so an earlier one tells more about the cause. */
static void add_cause(struct call *call, int timed_out)
{
    const struct kvs_result *r = &call->record->r;
    const char *cause = call->refusal == NULL && timed_out ? call->breakdown : call->refusal;

    if (cause != NULL) {
        record_fail(call->record, r->code, "%s. Before that: %s", r->detail, cause);
    }
}

/* Returns how long the server may wait before it responds to this attempt, and adds this time to
 * the path. */
static uint64_t poll_ms(struct call *call, uint64_t now)
{
    uint64_t ms = call->wait_until_ms > now ? call->wait_until_ms - now : 0;

    if (call->poll == NULL) {
        return 0;
    }
    ms = ms > CLIENT_WAIT_MS ? CLIENT_WAIT_MS : ms;
    call->path =
        kvs_arena_printf(&call->record->arena, "%s%cwait=%llums", call->poll,
                         strchr(call->poll, '?') == NULL ? '?' : '&', (unsigned long long)ms);
    call->no_memory |= call->path == NULL;
    return ms;
}

/* Lets the call wait for the first map. Returns 0 if it need not. */
static int wait_for_map(struct call *call, uint64_t now)
{
    struct kvs_client *c = call->client;
    uint64_t due_ms = call->retry.deadline_ms, ms = c->conf.try_timeout_ms;

    if (c->map.version != 0) {
        return 0;
    }
    if (call->server == NULL) { /* it also works without a map, so the wait is limited */
        ms = call->try_timeout_ms < ms ? call->try_timeout_ms : ms;
        due_ms = now + ms < due_ms ? now + ms : due_ms;
    } else if (kvs_url_split(call->server).scheme.ptr != NULL &&
               map_find(&c->map, call->server) != NULL) {
        return 0;
    }
    rest(call, CALL_WAITS_MAP, due_ms);
    follow_want(c);
    return 1;
}

/* Lets follow_check abandon this attempt, if it is safe to repeat, and is a long poll, reads items
 * or goes to one partition. */
static void watch_leader(struct call *call, uint64_t now)
{
    struct kvs_client *c = call->client;
    int reads_items = (call->flags & CALL_ITEMS) != 0 && !call->retry.write;

    call->overdue_ms = UINT64_MAX;
    call->map_version_chosen = c->map.version;
    call->fencings_chosen = c->map.fencings;
    if (call->partition_key.ptr == NULL && call->poll == NULL && !reads_items) {
        return;
    }
    if (call->server != NULL || (call->retry.write && !call->retry.keyed) ||
        c->map.server_count < 2) {
        return;
    }
    call->leader = (call->flags & CALL_DIRECT) != 0 ? call->asked : choose_leader(call);
    call->overdue_ms = now + CLIENT_OVERDUE_MS;
    if (call->overdue_ms < c->follow.check_ms) {
        c->follow.check_ms = call->overdue_ms;
    }
}

/* Begins an attempt of a call that is ready. It waits for the first map at most once. */
static void try_now(struct call *call, int has_waited)
{
    struct kvs_client *c = call->client;
    uint64_t now = wire_now_ms(), left = call->retry.deadline_ms - now, most;
    struct server *s;
    int direct;

    if (now >= call->retry.deadline_ms) {
        call->record->r.problem = "no_answer";
        refuse(call, call->retry.doubt ? KVS_ETIMEDOUT : KVS_EUNREACHABLE,
               "no server responded in time");
        add_cause(call, 1);
        return;
    }
    if (!has_waited && wait_for_map(call, now)) {
        return;
    }
    if (call->go != NULL) {
        call_move(call, CALL_PARTS);
        call->go(call);
        return;
    }
    forget_answer(call);
    s = choose_server(call, now, &direct);
    if (s == NULL) {
        refuse(call, KVS_ENOTFOUND, "there is no such server in the cluster");
        return;
    }
    if ((call->flags & CALL_KEYED) != 0 && !call->has_key) {
        make_key(call);
    }
    /* Tell the server the version of the map, so that a server with an older map fetches the new
     * one. For a write, all attempts must name the same version: servers treat it as part of the
     * request, and requests with the same idempotency key must be identical. */
    if (call->record->r.tries == 0 || !call->retry.write) {
        call->map_version_sent = c->map.version;
    }
    call->flags = (call->flags & ~(uint32_t)CALL_DIRECT) | (direct ? (uint32_t)CALL_DIRECT : 0);
    call->asked = s;
    call->record->r.endpoint = record_text(call->record, kvs_slice_str(s->url));
    call->record->r.tries++;
    most = call->try_timeout_ms + poll_ms(call, now);
    left = most < left ? most : left;
    watch_leader(call, now);
    call_move(call, CALL_FLYING);
    if (call->no_memory || wire_send(call, left) != 0) {
        queue_leave(call);
        wire_cancel(call);
        refuse(call, KVS_ENOMEM, "this program is out of memory");
    }
}

void call_wait(struct call *call, uint64_t wait_ms, int32_t still)
{
    wait_ms = wait_ms > CLIENT_TIMEOUT_MS_MAX ? CLIENT_TIMEOUT_MS_MAX : wait_ms;
    call->poll = call->path;
    call->wait_until_ms = wire_now_ms() + wait_ms;
    call->retry.deadline_ms += wait_ms;
    call->still = still;
    call->flags |= CALL_ALONE;
}

void call_start(struct call *call, int rc)
{
    struct kvs_client *c = call->client;

    c->call_count++;
    if (call->body.ptr != NULL) {
        call_header(call, "Expect", ""); /* otherwise libcurl would wait for "100 Continue" */
    }
    call->retry.keyed |= (call->flags & CALL_KEYED) != 0;
    if (call->retry.write && !call->retry.keyed) {
        call->flags |= CALL_FRESH;
    }
    if (rc == 0 && c->is_in_function &&
        (call->flags & (CALL_ITEMS | CALL_UNQUEUED)) == CALL_ITEMS) {
        call->record->r.problem = "malformed";
        refuse(call, KVS_EINVAL, CALL_BYPASSES);
    } else if (rc != 0 || call->no_memory) {
        const char *detail = call->record->r.detail;

        rc = rc == 0 ? KVS_ENOMEM : rc;
        refuse(call, rc, rc == KVS_ENOMEM ? "this program is out of memory" : detail);
    } else {
        budget_earn(&c->budget);
        try_now(call, 0);
    }
    if (c->polled && !c->turning) {
        wire_wake(c, wire_now_ns());
    }
}

/* ---- the end of an attempt ------------------------------------------------------------------- */

static void tell(struct call *call, int64_t again_ms)
{
    const struct kvs_client *c = call->client;
    const struct kvs_result *r = &call->record->r;
    char url[MAP_URL_SIZE + 4096];
    struct kvs_try t = {.verb = call->verb,
                        .url = url,
                        .request_id = r->request_id,
                        .problem = *r->problem == '\0' ? NULL : r->problem,
                        .status = r->status,
                        .number = r->tries,
                        .again_ms = again_ms};

    if (c->conf.on_try != NULL) {
        item_over_http(call); /* sets call->path */
        t.problem = call->facts.end == TRY_ANSWERED ? t.problem : call->why;
        t.duration_us = (wire_now_ns() - call->began_ns) / 1000u;
        (void)snprintf(url, sizeof url, "%s%s", r->endpoint, call->path);
        c->conf.on_try(c->conf.arg, &t);
    }
}

/* Whether a 404 says nothing about the item, because it comes from a server that stores no items:
 * another kind of kvs server, or not a kvs server at all. Only the body of the response shows this.
 * A response to HEAD has none, so its 404 always means that the item is missing. */
static int is_misdirected(const struct call *call)
{
    const char *problem = call->record->r.problem;

    return (call->flags & CALL_ITEMS) != 0 && call->facts.status == 404 && !call->placed &&
           strcmp(call->verb, "HEAD") != 0 &&
           (strcmp(problem, "resource_not_found") == 0 ||
            strcmp(problem, "no_problem_document") == 0);
}

static void look_at_problem(struct call *call)
{
    struct facts *f = &call->facts;
    const char *leader;
    int rc;

    answer_problem(call->record, kvs_buf_slice(&call->record->body), f, &leader);
    if (f->status >= 500 || f->status == 429) {
        call->refusal = call->record->r.detail;
    }
    if (is_misdirected(call)) {
        server_has_no_items(call->asked, wire_now_ms());
        f->status = 421;
        f->outcome = KVS_FATE_NOT_APPLIED;
    } else if (f->foreign && f->status >= 502 && f->status <= 504) {
        server_failed(call->asked, 0, wire_now_ms()); /* its proxy cannot reach it */
    }
    if (f->status == 421 && *leader != '\0') {
        call->redirect = map_server(&call->client->map, kvs_slice_str(leader), &rc);
        if (call->redirect != NULL && call->redirect->is_fenced &&
            (call->flags & CALL_ITEMS) != 0) {
            call->redirect = NULL; /* the server that names it has an older map */
        }
        f->to_leader = call->redirect != NULL;
    }
}

static int nobody_there(const struct kvs_client *c)
{
    uint64_t now = wire_now_ms();

    for (uint32_t i = 0; i < c->map.server_count; i++) {
        if (!server_is_avoided(c->map.servers[i], now)) {
            return 0;
        }
    }
    return 1;
}

/* Sets code, fate and detail of a completed call. rc is the error in a response that looked
 * successful, or 0. */
static void conclude(struct call *call, int rc)
{
    struct kvs_result *r = &call->record->r;
    const struct facts *f = &call->facts;

    r->code = rc != 0 ? rc : retry_code(&call->retry, f);
    r->fate = rc == KVS_EPEER && call->retry.write ? KVS_FATE_UNKNOWN : retry_fate(&call->retry, f);
    r->body = kvs_buf_slice(&call->record->body);
    if (r->body.ptr != NULL) {
        call->record->body.ptr[r->body.len] = '\0';
    }
    if (f->end != TRY_ANSWERED) {
        r->problem = "no_answer";
        record_fail(call->record, r->code, "%s: %s", r->endpoint, call->why);
        add_cause(call, call->timed_out);
    } else if (rc != 0 && *r->detail == '\0') {
        r->problem = "bad_answer";
        record_fail(call->record, rc, "%s: the response is malformed", r->endpoint);
    }
    call_finish(call);
}

/* Handles a response that was not read completely, because it exceeds a limit or this program is
 * out of memory. Returns 1 if the call has ended. */
static int is_our_fault(struct call *call)
{
    if (!call->too_big && !call->no_memory) {
        return 0;
    }
    /* The body, which would say whether the write was applied, was not read completely. After a
     * lost connection or a server error, the write may have been applied. */
    call->retry.doubt |=
        call->retry.write && (call->facts.end == TRY_LOST || call->facts.status >= 500);
    call->record->r.problem = call->too_big ? "bad_answer" : "no_memory";
    record_fail(call->record, 0, "%s",
                call->too_big ? "the response is larger than answer_bytes_max"
                              : "this program is out of memory");
    conclude(call, call->too_big ? KVS_ETOOBIG : KVS_ENOMEM);
    return 1;
}

/* If a long poll has ended because nothing has changed, returns the delay in ms until it is sent
 * again. Otherwise returns RETRY_END. */
static int64_t poll_again(const struct call *call, uint64_t now)
{
    const struct facts *f = &call->facts;
    int is_still = f->end == TRY_ANSWERED && f->status == call->still &&
                   (f->status < 400 || strcmp(call->record->r.problem, "not_found") == 0);

    if (!is_still || now >= call->wait_until_ms) {
        return RETRY_END;
    }
    return wire_now_ns() - call->began_ns < POLL_QUICK_MS * UINT64_C(1000000) ? POLL_PAUSE_MS : 0;
}

static int is_final(const struct call *call)
{
    return call->final_problem != NULL && strcmp(call->record->r.problem, call->final_problem) == 0;
}

static void note_end(struct call *call, uint64_t now)
{
    struct server *s = call->asked;

    queue_leave(call);
    call->record->r.status = call->facts.status;
    zone_learn(call, wire_now_ns());
    if (call->facts.end == TRY_ANSWERED) {
        server_responded(s);
        return;
    }
    if (!server_is_avoided(s, now)) {
        queue_dismiss(s);
    }
    if (!call->timed_out) {
        call->breakdown = kvs_arena_printf(&call->record->arena, "%s: %s", s->url, call->why);
    }
    server_failed(s, call->timed_out && !call->sent, now);
    if (call->timed_out && call->sent) { /* a NAT may have forgotten the idle connections, too */
        s->silent_ms = now;
        plain_forget(s);
    }
}

void call_ended(struct call *call)
{
    struct kvs_client *c = call->client;
    struct facts *f = &call->facts;
    uint64_t now = wire_now_ms();
    int64_t again = RETRY_END;
    int rc = 0;

    note_end(call, now);
    if ((call->flags & CALL_INTERNAL) != 0) {
        tell(call, RETRY_END);
        follow_ended(c, call);
        return;
    }
    if (is_our_fault(call)) {
        return;
    }
    if (f->end == TRY_ANSWERED && !retry_is_success(f->status)) {
        look_at_problem(call);
    } else if (f->end == TRY_ANSWERED && call->read != NULL) {
        rc = call->read(call);
    }
    if (rc == 0 && !is_final(call)) {
        again = poll_again(call, now);
        again = again != RETRY_END ? again
                                   : retry_next(&call->retry, &c->budget, f, now, client_dice(c));
    }
    if (f->end == TRY_NOT_SENT && c->conf.fail_fast && nobody_there(c)) {
        again = RETRY_END;
    }
    if (again > 0 && call->map_version_chosen != c->map.version) {
        again = 0; /* the map that would end this pause has already arrived */
    }
    if (call->map_version > c->map.version || f->end != TRY_ANSWERED || f->status == 421 ||
        f->status == 502 || f->status == 503) {
        follow_want(c);
    }
    tell(call, again);
    if (again == RETRY_END) {
        conclude(call, rc);
    } else {
        rest(call, CALL_PAUSED, now + (uint64_t)again);
    }
}

void call_choose_again(struct call *call)
{
    queue_leave(call);
    wire_cancel(call);
    wire_doubt(call);
    if (call->sent) {
        call->facts = (struct facts){.end = TRY_LOST};
        (void)snprintf(call->why, sizeof call->why, "no response, so trying another server");
        tell(call, 0);
    } else {
        call->record->r.tries--;
    }
    call->asked = NULL;
    rest(call, CALL_PAUSED, 0);
}

void call_extend(struct call *call, uint64_t pause_ms)
{
    call->retry.deadline_ms += pause_ms;
    if ((call->state == CALL_FLYING || call->state == CALL_QUEUED) &&
        call->try_due_ns <= wire_now_ns()) {
        call_choose_again(call);
    }
}

/* ---- all calls ------------------------------------------------------------------------------- */

uint64_t calls_resume(struct kvs_client *c, uint64_t now)
{
    struct call *due = NULL, *call, *next;

    if (now >= c->rest_due_ms) {
        c->rest_due_ms = UINT64_MAX;
        for (call = c->resting; call != NULL; call = next) {
            next = call->next;
            if (call->due_ms <= now) {
                call_unlink(call);
                call_link(&due, call);
            } else if (call->due_ms < c->rest_due_ms) {
                c->rest_due_ms = call->due_ms;
            }
        }
        while ((call = due) != NULL) {
            int has_waited = call->state == CALL_WAITS_MAP;

            call_move(call, CALL_READY);
            try_now(call, has_waited);
        }
    }
    return c->rest_due_ms;
}

void calls_mapped(struct kvs_client *c, int changed)
{
    for (struct call *call = c->resting; call != NULL; call = call->next) {
        if (call->state == CALL_WAITS_MAP || changed) {
            call->due_ms = 0;
            c->rest_due_ms = 0;
        }
    }
}

/* Removes the first call of a list, which must not be empty. */
static struct call *call_pop(struct call **list)
{
    struct call *call = *list;

    *list = call->next;
    if (call->next != NULL) {
        call->next->at = list;
    }
    call->at = NULL;
    return call;
}

void calls_deliver(struct kvs_client *c)
{
    /* Deliver at most as many calls as there are now. Callbacks may start calls that complete
     * immediately, and would otherwise keep this loop running. */
    for (uint32_t n = c->call_count; n > 0 && c->finished != NULL; n--) {
        struct call *call = call_pop(&c->finished);
        struct record *rec = call->record;

        c->call_count--;
        call->record = NULL;
        call->done(call->arg, &rec->r);
        call_free(call);
        mux_flush_early(c);
    }
}

void call_cancel(struct call *call)
{
    queue_leave(call);
    wire_cancel(call);
    refuse(call, KVS_ECANCELED, "the call was canceled");
}

uint32_t calls_interrupt(struct kvs_client *c)
{
    struct call *lists[] = {c->flying, c->resting};
    uint32_t count = 0;

    for (size_t i = 0; i < KVS_ARRAY_COUNT(lists); i++) {
        for (struct call *call = lists[i], *next; call != NULL; call = next) {
            next = call->next;
            if ((call->flags & CALL_INTERNAL) == 0 && !call->is_shielded) {
                call->retry.doubt |= call->retry.write && i == 0 && call->sent;
                call->record->r.problem = "interrupted";
                call_cancel(call);
                count++;
            }
        }
    }
    return count;
}

void calls_cancel(struct kvs_client *c)
{
    struct call **lists[] = {&c->flying, &c->resting};

    for (size_t i = 0; i < KVS_ARRAY_COUNT(lists); i++) {
        while (*lists[i] != NULL) {
            struct call *call = *lists[i];

            call->retry.doubt |= call->retry.write && i == 0;
            if ((call->flags & CALL_INTERNAL) != 0) {
                wire_cancel(call);
                call_free(call_pop(lists[i]));
            } else {
                call_cancel(call);
            }
        }
    }
    while (c->finished != NULL) {
        calls_deliver(c);
    }
}

/* ---- blocking -------------------------------------------------------------------------------- */

void waiter_done(void *arg, struct kvs_result *take_result)
{
    ((struct waiter *)arg)->result = take_result;
}

int waiter_wait(struct kvs_client *c, int rc, struct waiter *w, struct kvs_result **ret_result)
{
    if (rc != 0) { /* the call was not started */
        w->result = result_refusal(rc, "", kvs_code_text(rc));
    }
    while (w->result == NULL) {
        client_turn(c, -1);
    }
    rc = w->result->code;
    result_hand_over(w->result, ret_result);
    return rc;
}
