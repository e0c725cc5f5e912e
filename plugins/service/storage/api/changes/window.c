/* SPDX-License-Identifier: MIT
 *
 * U20: live queries with a limit, whose result is a window on their range; see changes.h.
 *
 * If an item leaves the window, the log does not say which one moves up. So the changes only tell
 * when to read the window again, as ordinary pages of items.list or items.query. The feed has its
 * position before those are read, so a change that they miss causes another reading.
 *
 * The cursor has a hash of the result. If a reading gives another one, the response is the whole
 * result. Otherwise the request goes on waiting. */
#include <strings.h>

#include "api/changes/changes.h"
#include "api/list/list.h"

#define PAUSE_MS         50u /* from one reading to the next */
#define TIMEOUT_MS       10000u
#define RESULT_BYTES_MAX (16u << 20)
#define TOO_LARGE                                                                                  \
    "a live query with a limit can examine at most 10,000 entries and return at most 16 MiB: "     \
    "narrow it with an index, or use select"

static void page_ask(struct feed *f);

static struct kvs_buf *result_of(const struct feed *f)
{
    return &f->shares[0].out;
}

static void lines_clear(struct feed *f)
{
    shares_release(f);
    for (uint32_t i = 0; i < f->share_count; i++) {
        f->shares[i].sifted = 0;
    }
}

static struct kvs_slice header_of(const struct kvs_call *call, const char *name)
{
    for (uint64_t i = 0; i < call->reply_header_count; i++) {
        if (strcasecmp(call->reply_headers[i].name, name) == 0) {
            return kvs_slice_str(call->reply_headers[i].value);
        }
    }
    return kvs_slice(NULL, 0);
}

/* ---- the end of a reading -------------------------------------------------------------------- */

static void reading_end(struct feed *f)
{
    struct window *w = f->window;
    uint64_t version = kvs_hash64(kvs_buf_slice(result_of(f)), 0);

    kvs_arena_fini(&w->arena);
    f->shares[0].sifted = result_of(f)->len;
    feed_weigh(&f->shares[0]);
    if (f->is_reset || version != w->version) {
        f->is_reset = w->is_read = 1;
        w->version = version;
    } else {
        lines_clear(f);
    }
    if (w->is_read || feed_is_over(f)) {
        feed_answer(f);
    } else {
        feed_look(f);
    }
}

/* Ends a request whose response is set. */
static void reading_fail(struct feed *f)
{
    kvs_arena_fini(&f->window->arena);
    feed_finish(f);
}

static void problem_pass_on(struct kvs_request *req, const struct kvs_call *call)
{
    struct kvs_slice retry_after = header_of(call, "Retry-After");

    kvs_respond(req, call->status, "application/problem+json",
                kvs_slice_str(kvs_arena_xstrdup(&req->arena, call->reply)));
    if (retry_after.ptr != NULL) {
        kvs_response_header(req, "Retry-After", kvs_arena_xstrdup(&req->arena, retry_after));
    }
}

/* ---- pages ----------------------------------------------------------------------------------- */

/* An item with several entries in the range counts once, at the first of them. */
static void lines_take(struct feed *f, struct kvs_slice lines)
{
    while (lines.len > 0 && f->held->count < f->window->limit) {
        struct kvs_slice line = feed_line_next(&lines);
        uint32_t count = f->held->count;

        (void)live_hold(f->held, line);
        if (f->held->count > count) {
            kvs_buf_append(result_of(f), line.ptr, line.len);
            kvs_buf_append_str(result_of(f), "\n");
        }
    }
}

static void on_page(struct kvs_call *call, int rc)
{
    struct window *w = KVS_CONTAINER_OF(call, struct window, call);
    struct feed *f = w->feed;
    struct kvs_slice next;
    uint64_t examined;
    int is_complete;

    if (rc != 0) {
        kvs_postpone(f->req, 503, "busy", 1000, "the result could not be read: %s",
                     kvs_code_text(rc));
        reading_fail(f);
        return;
    }
    if (call->status != 200) {
        problem_pass_on(f->req, call);
        reading_fail(f);
        return;
    }
    lines_take(f, call->reply);
    if (kvs_u64_parse(header_of(call, "KVS-Examined"), &examined) == 0) {
        w->examined += examined;
    }
    next = header_of(call, "KVS-Next");
    is_complete = next.ptr == NULL || f->held->count == w->limit;
    if (result_of(f)->len > RESULT_BYTES_MAX || (!is_complete && w->examined >= EXAMINED_DEFAULT)) {
        kvs_refuse(f->req, 413, "too_large", TOO_LARGE);
        reading_fail(f);
    } else if (is_complete) {
        reading_end(f);
    } else {
        w->args[w->arg_count] =
            (struct kvs_call_arg){"cursor", kvs_slice_str(kvs_arena_xstrdup(&w->arena, next))};
        page_ask(f);
    }
}

static void page_ask(struct feed *f)
{
    const struct kvs_host *host = f->svc->host;
    struct window *w = f->window;
    int rc;

    w->call = (struct kvs_call){.method = f->scope.secondary_id != 0 ? "items.query" : "items.list",
                                .args = w->args,
                                .arg_count = w->arg_count + (w->args[w->arg_count].name != NULL),
                                .timeout_ms = TIMEOUT_MS,
                                .cb = on_page};
    rc = host->call(host->ctx, &w->call, NULL);
    if (rc != 0) {
        on_page(&w->call, rc);
    }
}

static void reading_begin(struct feed *f)
{
    struct window *w = f->window;

    kvs_arena_init(&w->arena, f->svc->host, NULL, 0);
    w->args[w->arg_count].name = NULL;
    w->read_at_ms = kvs_now_ms(f->svc->host);
    w->examined = 0;
    f->held->count = 0;
    page_ask(f);
}

static void on_paused(struct kvs_wait *wait, uint32_t why)
{
    struct feed *f = KVS_CONTAINER_OF(wait, struct window, pause)->feed;

    f->is_stopping |= why == KVS_WAKE_STOPPING;
    reading_begin(f);
}

void window_read(struct feed *f)
{
    struct window *w = f->window;
    uint64_t now_ms = kvs_now_ms(f->svc->host), due_ms = w->read_at_ms + PAUSE_MS;

    /* This also leaves the calls to other servers, so that the positions stay as they are. */
    lines_clear(f);
    if (now_ms >= due_ms) {
        reading_begin(f);
        return;
    }
    w->pause.resume = on_paused;
    kvs_suspend(f->svc->host, f->req, &w->pause, timing_at_most(due_ms - now_ms, PAUSE_MS));
}

/* ---- the request ----------------------------------------------------------------------------- */

/* The parameters that a live query passes on to its pages. */
static const struct {
    uint32_t index;
    const char *name;
} PASSED[] = {{LIVE_TABLE, "table"},   {LIVE_PARTITION_KEY, "partition_key"},
              {LIVE_INDEX, "index"},   {LIVE_EQ, "eq"},
              {LIVE_IN, "in"},         {LIVE_FROM, "from"},
              {LIVE_TO, "to"},         {LIVE_PREFIX, "prefix"},
              {LIVE_START, "start"},   {LIVE_END, "end"},
              {LIVE_WHERE, "where"},   {LIVE_SELECT, "select"},
              {LIVE_VALUES, "values"}, {LIVE_ORDER, "order"},
              {LIVE_LIMIT, "limit"}};

/* Counts them, and also stores them unless `args` is NULL. */
static uint32_t args_take(const struct kvs_request *req, struct kvs_call_arg *args)
{
    uint32_t count = 0;

    for (size_t i = 0; i < KVS_ARRAY_COUNT(PASSED); i++) {
        const struct kvs_arg *arg = kvs_arg_at(req, PASSED[i].index);

        for (; arg != NULL && arg->text.ptr != NULL; arg = arg->next, count++) {
            if (args != NULL) {
                args[count] = (struct kvs_call_arg){PASSED[i].name, arg->text};
            }
        }
    }
    return count;
}

void window_open(struct feed *f)
{
    struct kvs_request *req = f->req;
    struct window *w = kvs_arena_xcalloc(&req->arena, sizeof *w);

    w->feed = f;
    w->limit = (uint32_t)kvs_arg_at(req, LIVE_LIMIT)->u;
    w->args = kvs_arena_xcalloc(&req->arena, (args_take(req, NULL) + 2) * sizeof *w->args);
    w->arg_count = args_take(req, w->args);
    w->args[w->arg_count++] = (struct kvs_call_arg){"Accept", kvs_slice_str(MEDIA_LIVE_LINES)};
    f->window = w;
    f->seed += 1 + 2 * w->limit + (kvs_arg_at(req, LIVE_ORDER)->u == ORDER_DESCENDING);
    /* Its changes are not sent, so they need no values. */
    f->values = 0;
    f->forms.select = kvs_slice(NULL, 0);
}
