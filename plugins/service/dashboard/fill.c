/* SPDX-License-Identifier: MIT
 *
 * Writes rows into a table, in batches; see runs.h.
 *
 * A new table is not on all servers immediately, and a cluster may briefly have no leader. So a
 * row that fails is sent again for a while. That is safe, because it is only a put. */
#include <stdio.h>

#include "runs.h"

#define BATCH_ROWS  500u
#define BATCH_BYTES (1u << 20)
#define BATCH_SHARE 128u /* a batch is at most this part of a memory_limit */
#define ROW_BYTES   256u /* of memory for an item and its index entries, besides its text */
#define TIMEOUT_MS  20000u
#define AGAIN_MS    100u
#define PATIENCE_MS 20000u

static uint64_t mono_ms(const struct fill *f)
{
    return kvs_mono_ns(f->run->d->host) / 1000000u;
}

void wrong_text(char text[RUN_TEXT_SIZE], const struct kvs_call *call, int rc)
{
    json_t *o = rc != 0 ? NULL : json_loadb(call->reply.ptr, call->reply.len, 0, NULL);
    const char *detail = json_string_value(json_object_get(o, "detail"));

    if (detail != NULL) {
        (void)snprintf(text, RUN_TEXT_SIZE, "%.250s", detail);
    } else if (rc != 0) {
        (void)snprintf(text, RUN_TEXT_SIZE, "no response: %s", kvs_code_text(rc));
    } else {
        (void)snprintf(text, RUN_TEXT_SIZE, "the response had status %u", call->status);
    }
    json_decref(o);
}

/* ---- batches --------------------------------------------------------------------------------- */

static void batch_rest(struct fill_batch *b)
{
    struct fill *f = b->fill;

    f->unknown += b->unknown < b->count ? b->unknown : b->count;
    b->count = b->unknown = 0;
    if (--f->busy == 0) {
        f->done(f);
    }
}

static uint64_t batch_cost(const struct fill_batch *b)
{
    return b->body.len + b->count * ROW_BYTES;
}

static void batch_take_rows(struct fill_batch *b, uint64_t cost_max)
{
    struct fill *f = b->fill;

    kvs_buf_clear(&b->body);
    for (; f->next < f->count && b->count < BATCH_ROWS && b->body.len < BATCH_BYTES &&
           batch_cost(b) <= cost_max;
         b->count++) {
        kvs_buf_append_str(&b->body, "{\"op\":\"put\",");
        kvs_buf_append_str(&b->body, f->if_absent ? "\"if_absent\":true," : "");
        f->row(f, f->next++, &b->body);
        kvs_buf_append_str(&b->body, "}\n");
    }
    b->ask.call.body = kvs_buf_slice(&b->body);
}

/* Returns whether the batch was sent. Otherwise it has to wait, unless f->wrong is set. */
static int batch_try(struct fill_batch *b)
{
    struct fill *f = b->fill;
    const struct room_figures *room = room_figures(f->run->d);
    struct kvs_error err = {0};

    if (room == NULL) {
        b->failed_ms = b->failed_ms == 0 ? mono_ms(f) : b->failed_ms;
        if (mono_ms(f) - b->failed_ms > PATIENCE_MS) {
            (void)snprintf(f->wrong, sizeof f->wrong,
                           "the metadata leader does not say how much memory is free");
        }
        return 0;
    }
    if (b->count == 0) {
        batch_take_rows(b, room->limit_bytes / BATCH_SHARE);
    }
    if (b->body.failed) {
        (void)snprintf(f->wrong, sizeof f->wrong, "the dashboard is out of memory");
    } else if (batch_cost(b) + f->spare_bytes > room->free_bytes ||
               (room->total_bytes > 0 && f->least_bytes > room->total_bytes)) {
        room_refusal(room, f->wrong);
    } else if (room_take(f->run->d, batch_cost(b))) {
        if (ask_send(&b->ask, &err) == 0) {
            return 1;
        }
        room_settle(f->run->d, batch_cost(b));
        (void)snprintf(f->wrong, sizeof f->wrong, "%s", err.msg);
    }
    return 0;
}

/* Sends the rows that the batch has, or else the next ones. */
static void batch_send(void *arg)
{
    struct fill_batch *b = arg;
    struct fill *f = b->fill;
    const struct kvs_host *host = f->run->d->host;

    if (run_stopped(f->run) || f->wrong[0] != '\0' || (b->count == 0 && f->next == f->count)) {
        batch_rest(b);
    } else if (!batch_try(b) && host->timer_start(host->ctx, AGAIN_MS, 0, batch_send, b) == NULL) {
        (void)snprintf(f->wrong, sizeof f->wrong, "the dashboard is out of memory");
        batch_rest(b);
    }
}

static int may_pass(int status)
{
    return status == 404 || status == 429 || (status >= 500 && status != 507);
}

static int has_start(struct kvs_slice text, const char *start)
{
    return text.len > strlen(start) && memcmp(text.ptr, start, strlen(start)) == 0;
}

static int is_not_applied(const json_t *problem)
{
    const char *outcome = json_string_value(json_object_get(problem, "outcome"));

    return outcome != NULL && strcmp(outcome, "not_applied") == 0;
}

/* What has failed in an attempt. */
struct failure {
    int status; /* the first one that is final, or else the first; 0: nothing */
    uint64_t unknown;
    char wrong[RUN_TEXT_SIZE];
};

/* Notes the result of a row, such as {"status":503,"problem":{..}}. */
static void failure_add(struct failure *all, struct kvs_slice result)
{
    json_t *o = json_loadb(result.ptr, result.len, 0, NULL);
    const json_t *problem = json_object_get(o, "problem");
    const char *detail = json_string_value(json_object_get(problem, "detail"));
    int status = (int)json_integer_value(json_object_get(o, "status"));

    status = status == 0 ? 500 : status;
    all->unknown += status >= 500 && !is_not_applied(problem);
    if (all->status == 0 || (may_pass(all->status) && !may_pass(status))) {
        all->status = status;
        (void)snprintf(all->wrong, sizeof all->wrong, "%.250s",
                       detail == NULL ? "a row could not be written" : detail);
    }
    json_decref(o);
}

/* Counts the rows that were written or whose keys exist, and leaves the others in the batch. */
static void batch_sift(struct fill_batch *b, struct failure *failure)
{
    struct kvs_slice rows = kvs_buf_slice(&b->body), results = b->ask.call.reply;

    for (b->body.len = b->count = 0; rows.len > 0;) {
        struct kvs_slice row = kvs_list_next(&rows, '\n');
        struct kvs_slice result =
            results.len == 0 ? kvs_slice("", 0) : kvs_list_next(&results, '\n');

        if (has_start(result, "{\"status\":20")) {
            b->fill->written++;
        } else if (has_start(result, "{\"status\":412")) {
            b->fill->kept++;
        } else {
            failure_add(failure, result);
            memmove(b->body.ptr + b->body.len, row.ptr, row.len + 1);
            b->body.len += row.len + 1;
            b->count++;
        }
    }
    b->ask.call.body = kvs_buf_slice(&b->body);
}

/* Notes that the whole request has failed. */
static void batch_refused(const struct fill_batch *b, int rc, struct failure *failure)
{
    const struct kvs_call *call = &b->ask.call;
    json_t *problem = rc != 0 ? NULL : json_loadb(call->reply.ptr, call->reply.len, 0, NULL);

    failure->status = rc != 0 ? 503 : (int)call->status;
    if (failure->status >= 500 && rc != KVS_EUNREACHABLE && !is_not_applied(problem)) {
        failure->unknown = b->count;
    }
    wrong_text(failure->wrong, call, rc);
    json_decref(problem);
}

static void on_batch(struct ask *a, int rc)
{
    struct fill_batch *b = (struct fill_batch *)a;
    struct fill *f = b->fill;
    const struct kvs_host *host = a->d->host;
    struct failure failure = {0};

    room_settle(a->d, batch_cost(b));
    if (rc == 0 && a->call.status == 200) {
        batch_sift(b, &failure);
    } else {
        batch_refused(b, rc, &failure);
    }
    if (failure.status == 0) {
        b->failed_ms = b->unknown = 0;
        batch_send(b);
        return;
    }
    b->unknown = failure.unknown > b->unknown ? failure.unknown : b->unknown;
    b->failed_ms = b->failed_ms == 0 ? mono_ms(f) : b->failed_ms;
    if (rc == KVS_ECANCELED || !may_pass(failure.status) ||
        mono_ms(f) - b->failed_ms > PATIENCE_MS ||
        host->timer_start(host->ctx, AGAIN_MS, 0, batch_send, b) == NULL) {
        memcpy(f->wrong, failure.wrong, sizeof failure.wrong);
        batch_rest(b);
    }
}

static void write_rows(struct fill *f)
{
    (void)snprintf(f->method, sizeof f->method, "POST /v1/tables/%s/batch", f->table);
    f->busy = FILL_BATCHES;
    for (uint32_t i = 0; i < FILL_BATCHES; i++) {
        struct fill_batch *b = &f->batches[i];

        b->fill = f;
        kvs_buf_init(&b->body, f->run->d->host, &dashboard_memory);
        ask_init(&b->ask, f->run->d, &f->run->user);
        b->ask.of = ASK_ITEMS;
        b->ask.done = on_batch;
        b->ask.call.method = f->method;
        b->ask.call.content_type = "application/x-ndjson";
        b->ask.call.timeout_ms = TIMEOUT_MS;
    }
    for (uint32_t i = 0; i < FILL_BATCHES; i++) {
        batch_send(&f->batches[i]); /* the last batch to finish calls f->done */
    }
}

/* ---- the table ------------------------------------------------------------------------------- */

static void about_table(struct fill *f, void (*done)(struct ask *a, int rc))
{
    struct kvs_error err = {0};

    f->ask.done = done;
    if (ask_send(&f->ask, &err) != 0) {
        (void)snprintf(f->wrong, sizeof f->wrong, "%s", err.msg);
        f->done(f);
    }
}

static void on_made(struct ask *a, int rc)
{
    struct fill *f = KVS_CONTAINER_OF(a, struct fill, ask);

    /* 409: the table was created in the meantime. */
    if (rc == 0 && (a->call.status == 201 || a->call.status == 409)) {
        write_rows(f);
        return;
    }
    if (rc == 0 && a->call.status == 403 && f->run->user.role < KVS_ACCESS_OPERATOR) {
        (void)snprintf(f->wrong, sizeof f->wrong,
                       "there is no table '%s', and creating one needs the role operator",
                       f->table);
    } else {
        wrong_text(f->wrong, &a->call, rc);
    }
    f->done(f);
}

static void on_looked(struct ask *a, int rc)
{
    struct fill *f = KVS_CONTAINER_OF(a, struct fill, ask);

    if (rc == 0 && a->call.status == 200) {
        json_t *table = json_loadb(a->call.reply.ptr, a->call.reply.len, 0, NULL);
        const char *when_full = json_string_value(json_object_get(table, "when_full"));

        if (when_full != NULL && strcmp(when_full, "evict") == 0) {
            f->least_bytes = 0;
        }
        json_decref(table);
        write_rows(f);
    } else if (rc == 0 && a->call.status == 404) {
        (void)snprintf(f->method, sizeof f->method, "POST /v1/tables");
        (void)snprintf(f->body, sizeof f->body, "{\"name\":\"%s\"%s}", f->table, f->spec);
        a->call.body = kvs_slice_str(f->body);
        a->call.content_type = "application/json";
        about_table(f, on_made);
    } else {
        wrong_text(f->wrong, &a->call, rc);
        f->done(f);
    }
}

void fill_begin(struct fill *f)
{
    (void)room_figures(f->run->d); /* they arrive while the table is looked up */
    ask_init(&f->ask, f->run->d, &f->run->user);
    (void)snprintf(f->method, sizeof f->method, "GET /v1/tables/%s", f->table);
    f->ask.call.method = f->method;
    f->ask.call.timeout_ms = TIMEOUT_MS;
    about_table(f, on_looked);
}

void fill_tell(const struct fill *f, json_t *run)
{
    (void)json_object_set_new(run, "written", json_integer((json_int_t)f->written));
    if (f->kept > 0) {
        (void)json_object_set_new(run, "kept", json_integer((json_int_t)f->kept));
    }
    if (f->unknown > 0) {
        (void)json_object_set_new(run, "unknown", json_integer((json_int_t)f->unknown));
    }
}

void fill_free(struct fill *f)
{
    for (uint32_t i = 0; i < FILL_BATCHES; i++) {
        if (f->batches[i].fill != NULL) {
            kvs_buf_fini(&f->batches[i].body);
        }
    }
}
