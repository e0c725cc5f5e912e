/* SPDX-License-Identifier: MIT
 *
 * The methods that write one item: put, patch and delete; see writes.h. */
#include "api/writes/writes.h"

#define INDEX_LINES_MAX 64u /* as the host allows for any header */

/* The state of a write, allocated in the request's arena. */
struct write {
    struct route route; /* must be first */
    struct write_batch wb;
    struct write_op op;
    struct ticket ticket;
    struct hold_wait wait;
    struct search *search;
    struct kvs_slice if_match;
    /* Stored here because the table may be dropped before the response is written. */
    uint64_t max_value_bytes;
};

static struct write *write_new(struct storage *s, struct kvs_request *req, uint32_t kind)
{
    struct write *w = kvs_arena_xcalloc(&req->arena, sizeof *w);

    w->route.svc = s;
    w->route.req = req;
    w->op.kind = kind;
    w->wb.ops = &w->op;
    w->wb.count = 1;
    w->wb.arena = &req->arena;
    return w;
}

/* ---- conditions ------------------------------------------------------------------------------ */

/* Evaluates If-Match. The engine compares the item with a single version, so a list of versions is
 * compared here, just before the write. */
static void if_match(struct write *w, struct partition *p)
{
    struct kvs_slice tags = w->if_match;
    struct write_op *op = &w->op;
    struct item_view item;

    if (tags.ptr == NULL) {
        return;
    }
    if (kvs_slice_eq_str(tags, "*")) {
        op->if_present = 1;
        return;
    }
    op->if_match = 1;
    if (memchr(tags.ptr, ',', tags.len) == NULL &&
        version_parse(kvs_list_next(&tags, ','), &op->if_version) == 0) {
        return;
    }
    op->if_version = (struct version){.epoch = UINT32_MAX, .offset = UINT64_MAX};
    if (partition_get(p, op->key, op->partition_key, READ_UNCOMMITTED, &item) &&
        kvs_tags_name(w->if_match, render_version(&w->route.req->arena, item.version), 0)) {
        op->if_version = item.version;
    }
}

/* ---- idempotency ----------------------------------------------------------------------------- */

static uint64_t former_hash_of_single(const void *request)
{
    const struct kvs_request *req = request;

    return kvs_hash64(req->content_type, former_hash(req));
}

/* The hash covers the arguments and not the target, which differs in a forwarded request.
 * map_version is the index of that parameter. */
static uint64_t write_hash(const struct write *w, uint32_t map_version)
{
    const struct kvs_request *req = w->route.req;
    uint64_t hash = kvs_hash64(req->body, req->method->verb);

    if (w->op.kind == WRITE_PATCH) {
        hash += (uint64_t)text_is_media(req->content_type, JSON_PATCH);
    }
    for (uint32_t i = 0; i < req->method->param_count; i++) {
        /* Retries must match across an upgrade, and `restore` once had the place of `where`. */
        uint32_t place = w->op.kind == WRITE_PUT && i == PUT_RESTORE ? PUT_WHERE : i;

        if (i == map_version) {
            continue; /* differs between repeats of the same request */
        }
        for (const struct kvs_arg *a = &req->args[i]; a != NULL && a->text.ptr != NULL;
             a = a->next) {
            hash = kvs_hash64(a->text, hash + place);
        }
    }
    return hash;
}

/* ---- KVS-Index ------------------------------------------------------------------------------- */

/* Whether the text begins with the name of an index of the table, and "=". */
static int begins_entry(const struct table *t, struct kvs_slice text)
{
    char name[sizeof t->secondaries->name];
    size_t len = text.len < 3 * sizeof name ? text.len : 3 * sizeof name; /* with escapes */
    const char *sign = memchr(text.ptr, '=', len);

    if (sign == NULL || kvs_percent_decode(kvs_slice(text.ptr, (size_t)(sign - text.ptr)), 0, name,
                                           sizeof name, &len) != 0) {
        return 0;
    }
    for (uint32_t i = 0; i < t->secondary_count; i++) {
        if (kvs_slice_eq_str(kvs_slice(name, len), t->secondaries[i].name)) {
            return 1;
        }
    }
    return 0;
}

/* Separates the lines of KVS-Index that a client or proxy has joined with commas (RFC 9110, 5.3),
 * so that idempotency keys and other servers see the same request as with several lines. Any other
 * comma belongs to its value. Returns 0 if the request was refused. */
static int take_index_lines(struct storage *s, struct kvs_request *req, const struct table *t)
{
    uint32_t count = 0;

    for (struct kvs_arg *a = &req->args[PUT_INDEX]; a != NULL && a->text.ptr != NULL; a = a->next) {
        struct kvs_slice rest = a->text, last;

        if (++count > INDEX_LINES_MAX) {
            answer_malformed(s, req, "header 'KVS-Index' occurs more than 64 times");
            return 0;
        }
        do {
            last = kvs_list_next(&rest, ',');
            while (rest.len > 0 && (*rest.ptr == ' ' || *rest.ptr == '\t')) {
                rest = kvs_slice(rest.ptr + 1, rest.len - 1);
            }
        } while (rest.len > 0 && !begins_entry(t, rest));
        if (rest.len > 0) {
            struct kvs_arg *next = kvs_arena_xcalloc(&req->arena, sizeof *next);

            next->text = rest;
            next->next = a->next;
            a->text.len = (size_t)(last.ptr + last.len - a->text.ptr);
            a->next = next;
        }
    }
    return 1;
}

/* Parses "name=value", where both parts are percent-encoded. */
static int index_values(struct write *w, const struct kvs_arg *arg)
{
    struct kvs_arena *arena = &w->route.req->arena;
    struct index_value *values;
    uint32_t n = 0;

    if (arg->text.ptr == NULL) {
        return 0;
    }
    for (const struct kvs_arg *a = arg; a != NULL; a = a->next) {
        n++;
    }
    values = kvs_arena_alloc(arena, n * sizeof *values);
    if (values == NULL) {
        return KVS_ENOMEM;
    }
    n = 0;
    for (const struct kvs_arg *a = arg; a != NULL; a = a->next, n++) {
        const char *eq = memchr(a->text.ptr, '=', a->text.len);
        size_t name_len = eq == NULL ? 0 : (size_t)(eq - a->text.ptr), len;
        char *to = kvs_arena_alloc(arena, a->text.len + 1);

        if (eq == NULL || to == NULL ||
            kvs_percent_decode(kvs_slice(a->text.ptr, name_len), 0, to, a->text.len, &len) != 0) {
            return to == NULL ? KVS_ENOMEM : KVS_EINVAL;
        }
        values[n].name = kvs_slice(to, len);
        to += len;
        if (kvs_percent_decode(kvs_slice(eq + 1, a->text.len - name_len - 1), 0, to,
                               a->text.len - len, &len) != 0) {
            return KVS_EINVAL;
        }
        values[n].value = kvs_slice(to, len);
    }
    w->op.indexes = values;
    w->op.index_count = n;
    return 0;
}

/* ---- answers of writes ----------------------------------------------------------------------- */

static void answer_selected(struct kvs_request *req, struct kvs_slice selected)
{
    answer_inert(req);
    kvs_respond(req, req->response.status == 201 ? 201 : 200, "application/json", selected);
}

static void answer_write(struct write *w)
{
    struct kvs_request *req = w->route.req;
    struct kvs_problem problem;
    const char *detail;

    answer_headers(w->route.svc, req, w->route.partition);
    switch (w->op.result) {
    case WRITE_CREATED:
    case WRITE_REPLACED:
        req->response.status = w->op.result == WRITE_CREATED ? 201 : 204;
        kvs_response_header(req, "ETag", render_version(&req->arena, w->op.version));
        answer_expiry(req, w->op.expires_at_ms);
        if (w->op.selected.ptr != NULL) {
            answer_selected(req, w->op.selected);
        }
        break;
    case WRITE_DELETED:
        req->response.status = 204;
        break;
    default:
        if (w->wb.replayed && w->op.result != WRITE_FORGOTTEN) {
            kvs_effect_none(req); /* this is the result of the attempt that was in doubt */
        }
        if (w->op.result == WRITE_BAD_INDEX) {
            figures_not_indexed(w->route.svc);
        }
        problem_of(&w->op, w->max_value_bytes, &problem, &detail);
        if (problem.status == 412 && w->op.version.epoch != 0) {
            kvs_response_header(req, "ETag", render_version(&req->arena, w->op.version));
        }
        kvs_problem(req, &problem, "%s", detail);
    }
    if (w->wb.replayed) {
        kvs_response_header(req, "KVS-Replayed", "true");
    }
    kvs_complete(w->route.svc->host, req);
}

/* Responds to a write that failed. from_callback is set if the write had begun, so that it may have
 * taken effect. */
static void answer_failed(struct write *w, int rc, int from_callback)
{
    const char *detail;

    if (write_problem(rc, from_callback, &detail).outcome == KVS_OUTCOME_UNKNOWN) {
        kvs_effect_possible(w->route.req);
    }
    /* The partition knows the idempotency key of this request, so it cannot take effect twice, and
     * may be sent to the new leader. */
    if (rc == KVS_ENOTLEADER && w->wb.replayed && route_again(w->route.svc, w->route.req)) {
        return;
    }
    answer_headers(w->route.svc, w->route.req, w->route.partition);
    answer_write_failed(w->route.svc, w->route.req, rc, from_callback);
}

static void on_written(struct write_batch *wb, int rc)
{
    struct write *w = KVS_CONTAINER_OF(wb, struct write, wb);

    if (rc != 0) {
        answer_failed(w, rc, 1);
        return;
    }
    answer_write(w);
}

static void write_run(struct route *r, const struct table *t, struct partition *p)
{
    struct write *w = (struct write *)r;
    struct storage *s = r->svc;
    struct ticket ticket;
    int rc;

    if (!route_has_turn(r, &w->wait,
                        partition_await_write(p, &w->wait, &w->op, 1, &r->req->task))) {
        return;
    }
    w->wb.verdict = admit(s, &w->ticket, operations_size(p, &w->op, 1), &r->req->task);
    if (w->wb.verdict == WAIT) {
        return;
    }
    ticket = w->ticket; /* the response may free the request */
    w->max_value_bytes = t->limits.max_value_bytes;
    w->wb.cb = on_written;
    if_match(w, p);
    rc = write_uniquely(s, t, r->partition, p, &w->wb, &w->search, &r->req->task);
    admit_end(s, &ticket);
    if (rc == WRITE_MUST_LOOK) {
        w->ticket = ticket;
        kvs_step_aside(r->req);
    } else if (rc != 0) {
        answer_failed(w, rc, 0);
    }
}

/* ---- put, patch and delete ------------------------------------------------------------------- */

/* The indexes of the parameters that all three methods have. */
struct write_params {
    uint32_t key, real_key, partition_key, acks, if_match, where, idempotency_key, map_version;
};

#define WRITE_PARAMS(P)                                                                            \
    {                                                                                              \
        P##_KEY, P##_REAL_KEY, P##_PARTITION_KEY, P##_ACKS, P##_IF_MATCH, P##_WHERE,               \
            P##_IDEMPOTENCY_KEY, P##_MAP_VERSION                                                   \
    }

/* Reads those parameters, checks the operation, and starts the write. `ttl` is NULL for a method
 * that has no such parameter. */
static void write_begin(struct write *w, const struct table *t, const struct write_params *at,
                        const struct kvs_arg *ttl, struct forms forms)
{
    struct storage *s = w->route.svc;
    struct kvs_request *req = w->route.req;
    struct decoded d = {.forms = forms, .has_expiry = ttl != NULL && ttl->text.ptr != NULL};
    struct idempotency id = {kvs_arg(req, at->idempotency_key), 0, former_hash_of_single};
    const char *detail;
    int rc;

    if (!take_real_key(s, req, at->key, at->real_key)) {
        return;
    }
    w->op.key = kvs_arg(req, at->key);
    w->op.partition_key = kvs_arg(req, at->partition_key);
    w->if_match = kvs_arg(req, at->if_match);
    w->wb.acks = kvs_arg_given(req, at->acks) ? (uint32_t)req->args[at->acks].u : t->acks;
    d.forms.where = kvs_arg(req, at->where);
    if (d.has_expiry || t->ttl_ms != 0) { /* other writes need not read the clock */
        d.latest_ms = kvs_latest_ms(s->host);
    }
    if (d.has_expiry && ttl->u != 0) {
        w->op.expires_at_ms = d.latest_ms + ttl->u;
    }
    detail = operation_flaw(&w->op);
    rc = detail != NULL ? KVS_EINVAL : operation_complete(&w->op, &d, t, &req->arena, &detail);
    if (rc != 0) {
        answer_unreadable(s, req, rc, detail);
        return;
    }
    if (answer_barred(s, req, t, &w->op)) {
        return;
    }
    if (id.key.ptr != NULL) {
        id.hash = write_hash(w, at->map_version);
        idempotency_attach(&id, req, &w->wb);
    }
    w->route.run = write_run;
    start_routed(&w->route, t, &id, placing_key(&w->op));
}

void items_put(void *self, struct kvs_request *req)
{
    static const struct write_params AT = WRITE_PARAMS(PUT);
    struct storage *s = self;
    const struct table *t = route_table_early(s, req, PUT_MAP_VERSION);
    struct kvs_slice none_match = kvs_arg(req, PUT_IF_NONE_MATCH);
    struct write *w;
    int rc;

    if (t == NULL || !take_index_lines(s, req, t)) {
        return;
    }
    if (none_match.ptr != NULL && !kvs_slice_eq_str(none_match, "*")) {
        answer_malformed(s, req,
                         "If-None-Match of a PUT must be *: create the item, but never replace it");
        return;
    }
    w = write_new(s, req, WRITE_PUT);
    w->op.value = req->body.ptr == NULL ? kvs_slice("", 0) : req->body;
    w->op.content_type = kvs_arg(req, PUT_CONTENT_TYPE);
    w->op.if_absent = none_match.ptr != NULL;
    w->op.upserts = req->args[PUT_UPSERT].u != 0;
    rc = index_values(w, &req->args[PUT_INDEX]);
    if (rc != 0) {
        answer_unreadable(s, req, rc, "KVS-Index must be name=value, both percent-encoded");
        return;
    }
    write_begin(w, t, &AT, &req->args[PUT_TTL], (struct forms){0});
}

void items_delete(void *self, struct kvs_request *req)
{
    static const struct write_params AT = WRITE_PARAMS(DELETE);
    const struct table *t = route_table_early(self, req, DELETE_MAP_VERSION);

    if (t != NULL) {
        write_begin(write_new(self, req, WRITE_DELETE), t, &AT, NULL, (struct forms){0});
    }
}

void items_patch(void *self, struct kvs_request *req)
{
    static const struct write_params AT = WRITE_PARAMS(PATCH);
    struct forms forms = {.patch = req->body, .select = kvs_arg(req, PATCH_SELECT)};
    const struct table *t = route_table_early(self, req, PATCH_MAP_VERSION);
    struct write *w;

    if (t == NULL) {
        return;
    }
    forms.patch_format =
        text_is_media(req->content_type, JSON_PATCH) ? PATCH_OPERATIONS : PATCH_MERGE;
    w = write_new(self, req, WRITE_PATCH);
    w->op.value = req->body;
    w->op.upserts = req->args[PATCH_UPSERT].u != 0;
    write_begin(w, t, &AT, &req->args[PATCH_TTL], forms);
}
