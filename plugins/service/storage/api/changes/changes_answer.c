/* SPDX-License-Identifier: MIT
 *
 * Writes the changes that were collected: a page, or a stream; see changes.h.
 *
 *   page     {"changes":[{..},{..}],"next":"CURSOR"}
 *   lines    {..}  {..}  {"next":"CURSOR"}          one object per line, repeated
 *   events   data: {..}  ..  id: CURSOR             browsers send the id when they reconnect
 *
 * In a live query, each line or event is a whole page instead, so its result and its cursor advance
 * together.
 *
 * Some libraries drop an id that comes without data. So the id is part of the last event of a page,
 * and a page without changes has an event of the type `cursor`, with the data {"next":"CURSOR"}.
 *
 * A stream is a sequence of pages, each ending with its cursor. The next page is collected only
 * after the previous one was sent, so slow clients need no additional memory. If nothing changes, a
 * cursor is sent every HEARTBEAT_MS. A stream ends after several minutes; when clients reconnect,
 * their access is checked again, and they spread over the servers. A problem is sent as the last
 * line or event. */
#include "api/changes/changes.h"

#define HEARTBEAT_MS 15000u
#define LIFE_MS      600000u /* minimum duration of a stream */
/* Random extra time, so that streams do not all end at the same moment. */
#define LIFE_MORE_MS 300000u

/* ---- the end --------------------------------------------------------------------------------- */

void shares_release(struct feed *f)
{
    for (uint32_t i = 0; i < f->share_count; i++) {
        kvs_buf_fini(&f->shares[i].out);
        feed_weigh(&f->shares[i]);
        feed_leave(&f->shares[i]);
    }
}

void feed_release(struct feed *f)
{
    if (f->has_place) {
        wait_leave(f->svc, f->req);
        f->has_place = 0;
    }
    account_listened(&f->svc->account, f->kept_bytes);
    f->kept_bytes = 0;
    shares_release(f);
}

static void put_line(const struct feed *f, struct kvs_buf *b, struct kvs_slice line)
{
    kvs_buf_append_str(b, f->form == FORM_EVENTS ? "data: " : "");
    kvs_buf_append(b, line.ptr, line.len);
    kvs_buf_append_str(b, f->form == FORM_EVENTS ? "\n\n" : "\n");
}

void feed_finish(struct feed *f)
{
    struct kvs_request *req = f->req;
    const struct kvs_host *host = f->svc->host;

    if (f->has_begun) { /* the status was sent with the first page */
        kvs_buf_append_str(&f->piece, f->form == FORM_EVENTS ? "event: problem\n" : "");
        put_line(f, &f->piece, req->response.body);
        req->response.body = kvs_buf_slice(&f->piece);
    }
    feed_release(f);
    kvs_complete(host, req);
}

void feed_gone(struct feed *f, uint32_t reason, const char *why)
{
    figures_changes_gone(f->svc);
    kvs_problem(f->req,
                &(struct kvs_problem){.status = 410, .code = "changes_gone", .reason = reason},
                "%s: start again with after=start", why);
}

static int is_damaged(const struct feed *f)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < f->share_count; i++) {
        n += f->shares[i].is_damaged;
    }
    return n > 0;
}

static int has_lost_index(const struct feed *f)
{
    const struct table *t = map_table_by_id(loop_here(f->svc)->map, f->table_id);

    for (uint32_t i = 0; t != NULL && i < t->secondary_count; i++) {
        if (t->secondaries[i].id == f->scope.secondary_id) {
            return 0;
        }
    }
    return t != NULL && f->scope.secondary_id != 0;
}

void feed_refuse(struct feed *f, uint32_t fault)
{
    struct kvs_request *req = f->req;

    if (has_lost_index(f)) {
        kvs_refuse(req, 404, "index_not_found", "the index was dropped");
        feed_finish(f);
        return;
    }
    switch (fault) {
    case FEED_BUILDING:
        problem_building(req);
        break;
    case FEED_HELD:
        problem_held(req, "a transaction in this table is not finished, so a new consumer cannot "
                          "begin yet: try again");
        break;
    case FEED_TOO_COSTLY:
        kvs_refuse(req, 413, "too_large", TOO_COSTLY);
        break;
    case FEED_DROPPED:
        kvs_refuse(req, 404, "table_not_found", "the table was deleted");
        break;
    case FEED_LOST:
        feed_gone(f, KVS_REASON_LOST,
                  "changes that were already returned were lost, in an unclean election or "
                  "because data was put back to an earlier copy");
        break;
    case FEED_TOO_OLD:
        if (is_damaged(f)) {
            feed_gone(f, KVS_REASON_LOST, "the changes after this cursor are damaged on disk");
        } else {
            feed_gone(f, KVS_REASON_TOO_OLD, "the changes after this cursor are no longer kept");
        }
        break;
    case FEED_BUSY:
        problem_too_many(f->svc, req);
        break;
    case FEED_NO_MEMORY:
        if (f->lacks_room_away) {
            problem_no_room(req);
        } else {
            kvs_no_memory(req);
        }
        break;
    default:
        kvs_postpone(
            req, 503, "no_leader", 1000,
            "this server has lost contact with the leader of a partition: try another server");
    }
    feed_finish(f);
}

/* ---- formats --------------------------------------------------------------------------------- */

struct kvs_slice feed_line_next(struct kvs_slice *lines)
{
    const char *end = memchr(lines->ptr, '\n', lines->len);
    struct kvs_slice line = {lines->ptr, end == NULL ? lines->len : (size_t)(end - lines->ptr)};
    size_t used = line.len + (end != NULL);

    *lines = kvs_slice(lines->ptr + used, lines->len - used);
    return line;
}

static const char COPIED[] = "{\"kind\":\"copied\"}\n";

static int is_trace(struct kvs_slice line)
{
    return line.len > 0 && line.ptr[0] != '{';
}

/* B9. Readers of archives rely on its place after the changes, and on its lack of brackets. */
static void put_traces(const struct feed *f, struct kvs_buf *b)
{
    struct kvs_slice lines = kvs_buf_slice(&f->shares[0].out);
    uint64_t count = 0;

    while (lines.len > 0) {
        struct kvs_slice line = feed_line_next(&lines);

        if (is_trace(line)) {
            kvs_buf_append_str(b, count++ == 0 ? ",\"recent\":" TRACE_LIST_BEGIN : "");
            kvs_buf_append(b, line.ptr, line.len);
            kvs_buf_append_str(b, " ");
        }
    }
    if (count > 0) {
        traces_render_end(b, f->svc, f->parts[0].partition, f->partition_count);
    }
}

enum page_part { PART_JSON, PART_VALUES };

/* Writes the lines as the members of a JSON array, or the values that follow in the lean form. */
static void put_part(struct kvs_buf *b, struct kvs_slice lines, enum page_part part)
{
    while (lines.len > 0) {
        struct kvs_slice value = lean_value_take(&lines), json = feed_line_next(&lines);

        if (is_trace(json)) {
            continue;
        }
        if (part == PART_JSON) {
            kvs_json_comma(b);
            kvs_buf_append(b, json.ptr, json.len);
        } else {
            kvs_buf_append(b, value.ptr, value.len);
        }
    }
}

static void put_page(const struct feed *f, struct kvs_buf *b, const char *next)
{
    size_t size = strlen(next) + 2 * sizeof COPIED + sizeof "{'changes':[],'next':''}";

    for (uint32_t i = 0; i < f->share_count; i++) {
        size += f->shares[i].out.len;
    }
    (void)kvs_buf_reserve(b, size);
    kvs_buf_append_str(b, f->is_reset ? "{\"reset\":true,\"changes\":[" : "{\"changes\":[");
    for (uint32_t i = 0; i < f->share_count; i++) {
        put_part(b, kvs_buf_slice(&f->shares[i].out), PART_JSON);
    }
    put_part(b, kvs_slice_str(f->has_copied && !f->is_live ? COPIED : ""), PART_JSON);
    kvs_buf_append_str(b, "]");
    if (feed_has_traces(f) && f->share_count > 0) {
        put_traces(f, b);
    }
    kvs_buf_printf(b, "%s,\"next\":\"%s\"}\n",
                   f->is_live && f->copying == f->part_count ? ",\"ready\":true" : "", next);
    for (uint32_t i = 0; f->is_lean && i < f->share_count; i++) {
        put_part(b, kvs_buf_slice(&f->shares[i].out), PART_VALUES);
    }
}

static void put_events(const struct feed *f, struct kvs_buf *b, struct kvs_slice lines)
{
    while (lines.len > 0) {
        put_line(f, b, feed_line_next(&lines));
    }
}

static void put_stream(const struct feed *f, struct kvs_buf *b)
{
    for (uint32_t i = 0; i < f->share_count; i++) {
        const struct kvs_buf *out = &f->shares[i].out;

        if (f->form == FORM_EVENTS) {
            put_events(f, b, kvs_buf_slice(out));
        } else {
            kvs_buf_append(b, out->ptr, out->len);
        }
    }
    if (f->has_copied) {
        put_line(f, b, kvs_slice(COPIED, sizeof COPIED - 2));
    }
}

static void put_event_id(struct kvs_buf *b, const char *next)
{
    if (b->len == 0) {
        kvs_buf_printf(b, "event: cursor\ndata: {\"next\":\"%s\"}\n", next);
    } else {
        b->len--; /* the empty line that ends the last event */
    }
    kvs_buf_printf(b, "id: %s\n\n", next);
}

/* Writes the changes into an empty buffer, followed by the cursor. */
static void put_answer(struct feed *f, struct kvs_buf *b)
{
    /* Cursors have an arena of their own: in that of the request, they would accumulate for as long
     * as the stream lasts. */
    struct kvs_arena arena;
    const char *next;

    kvs_arena_init(&arena, f->svc->host, NULL, 0);
    next = feed_cursor(f, &arena);
    if (next == NULL) {
        b->failed = 1;
    } else if (f->form == FORM_PAGE || (f->is_live && f->form == FORM_LINES)) {
        put_page(f, b, next);
    } else if (f->is_live) {
        kvs_buf_append_str(b, "data: ");
        put_page(f, b, next);
        kvs_buf_printf(b, "id: %s\n\n", next);
    } else if (f->form == FORM_LINES) {
        put_stream(f, b);
        kvs_buf_printf(b, "{\"next\":\"%s\"}\n", next);
    } else {
        put_stream(f, b);
        put_event_id(b, next);
    }
    kvs_arena_fini(&arena);
}

/* ---- streams --------------------------------------------------------------------------------- */

static void piece_free(void *arg)
{
    struct feed *f = arg;

    kvs_buf_fini(&f->piece);
}

/* Called when the previous page was sent, or the client has disconnected. */
static void go_on(struct kvs_request *req)
{
    struct feed *f = req->state;

    if (req->gone) {
        feed_release(f);
        kvs_complete(f->svc->host, req);
        return;
    }
    piece_free(f);
    f->is_first = 0;
    f->until_ns = kvs_mono_ns(f->svc->host) + HEARTBEAT_MS * UINT64_C(1000000);
    feed_look(f);
}

static void give_piece(struct feed *f)
{
    struct kvs_request *req = f->req;
    const struct storage *s = f->svc;

    kvs_buf_init(&f->piece, s->host, &feed_memory);
    put_answer(f, &f->piece);
    kvs_buf_count(&f->piece);
    if (f->piece.failed) {
        piece_free(f);
        feed_refuse(f, FEED_NO_MEMORY);
        return;
    }
    for (uint32_t i = 0; i < f->share_count; i++) {
        kvs_buf_fini(&f->shares[i].out);
        f->shares[i].sifted = 0;
        feed_weigh(&f->shares[i]);
    }
    f->has_copied = f->is_reset = 0;
    if (f->window != NULL) {
        f->window->is_read = 0;
    }
    if (!f->has_begun) {
        f->has_begun = 1;
        req->state = f;
        req->response.status = 200;
        req->response.content_type = f->form == FORM_EVENTS ? "text/event-stream" : NDJSON;
        req->response.body_free = piece_free;
        req->response.body_arg = f;
        kvs_response_header(req, "KVS-Served-By", s->host->node_id);
        kvs_response_header(req, "Cache-Control", "no-store, no-transform");
        /* Without this header, nginx buffers the response. */
        kvs_response_header(req, "X-Accel-Buffering", "no");
    }
    req->response.body = kvs_buf_slice(&f->piece);
    if (kvs_mono_ns(s->host) < f->ends_ns) {
        req->next = go_on;
    } else {
        feed_release(f);
    }
    kvs_complete(s->host, req);
}

void feed_lasts(struct feed *f, uint32_t form)
{
    uint32_t more;

    f->form = form;
    kvs_buf_init(&f->piece, f->svc->host, &feed_memory);
    f->svc->host->random(f->svc->host->ctx, &more, sizeof more);
    f->ends_ns = f->req->start_ns + (LIFE_MS + more % LIFE_MORE_MS) * UINT64_C(1000000);
}

/* ---- answers --------------------------------------------------------------------------------- */

/* T13: only if each partition was read to its end, on this server, as its leader. */
static void tell_completeness(const struct feed *f)
{
    uint64_t before_ms = f->clock_ms == 0 || f->part_count == 0 ? 0 : UINT64_MAX;

    for (uint32_t i = 0; i < f->part_count && before_ms != 0; i++) {
        before_ms = timing_at_most(before_ms, f->parts[i].complete_ms);
    }
    if (before_ms != 0) {
        kvs_response_header(f->req, "KVS-Complete-Before",
                            render_number(&f->req->arena, before_ms));
    }
}

static void give_page(struct feed *f, uint32_t fault)
{
    struct kvs_request *req = f->req;
    const char *type = f->is_lean ? KVS_MEDIA_LEAN : "application/json";
    struct kvs_buf b;

    kvs_buf_init(&b, f->svc->host, &feed_memory);
    if (f->is_away) {
        feed_encode(f, fault, &b);
        kvs_buf_count(&b);
    } else {
        put_answer(f, &b);
    }
    kvs_respond_buf(req, 200, f->is_away ? "application/octet-stream" : type, &b);
    kvs_response_header(req, "Vary", "Accept");
    kvs_response_header(req, "KVS-Served-By", f->svc->host->node_id);
    tell_completeness(f);
    feed_release(f);
    kvs_complete(f->svc->host, req);
}

/* Starts the request again if another server may have the changes. Otherwise returns 0. */
static int ask_others(struct feed *f, uint32_t fault)
{
    struct storage *s = f->svc;
    struct kvs_request *req = f->req;

    if (f->is_away || f->has_begun) {
        return 0;
    }
    if (fault == FEED_MOVED) {
        feed_release(f);
        answer_no_leader(s, req, "a replica is moving, or has no leader that can be reached");
        return 1;
    }
    if (fault == FEED_TOO_OLD && req->routing.restarts == 0 &&
        (req->flags & KVS_REQUEST_DIRECT) == 0) {
        feed_release(f);
        req->routing.restarts = 1; /* ask the leaders next, since they may have kept more changes */
        (f->is_live ? items_live : items_changes)(s, req);
        return 1;
    }
    return 0;
}

void feed_answer(struct feed *f)
{
    uint32_t fault = feed_fault(f);

    if (kvs_canceled(f->req)) {
        kvs_no_client(f->req);
        feed_finish(f);
    } else if (f->is_stopping && (fault == FEED_OK ? !feed_has_news(f) : fault <= FEED_MOVED)) {
        problem_stopping(f->req);
        feed_finish(f);
    } else if (ask_others(f, fault)) {
        return;
    } else if (f->is_live && !f->is_away && (fault == FEED_TOO_OLD || fault == FEED_LOST)) {
        feed_reset(f);
    } else if (fault != FEED_OK && !f->is_away) {
        feed_refuse(f, fault);
    } else if (f->window != NULL && !f->window->is_read && feed_has_news(f)) {
        window_read(f);
    } else if (f->form != FORM_PAGE) {
        give_piece(f);
    } else {
        give_page(f, fault);
    }
}
