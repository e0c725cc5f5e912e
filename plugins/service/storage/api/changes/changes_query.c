/* SPDX-License-Identifier: MIT
 *
 * Reads requests for the changes of a table, and for live queries; see changes.h. */
#include "api/changes/changes.h"

/* Parses "3" or "0-31". An empty text means all partitions. Returns 0 or KVS_EINVAL. */
static int range_of(struct kvs_slice text, uint32_t count, uint64_t *ret_first, uint64_t *ret_last)
{
    const char *dash = text.len == 0 ? NULL : memchr(text.ptr, '-', text.len);
    size_t len = dash == NULL ? text.len : (size_t)(dash - text.ptr);

    *ret_first = 0;
    *ret_last = count - 1;
    if (text.ptr == NULL) {
        return 0;
    }
    if (kvs_u64_parse(kvs_slice(text.ptr, len), ret_first) != 0 ||
        (dash != NULL && kvs_u64_parse(kvs_slice(dash + 1, text.len - len - 1), ret_last) != 0)) {
        return KVS_EINVAL;
    }
    *ret_last = dash == NULL ? *ret_first : *ret_last;
    return *ret_first <= *ret_last ? 0 : KVS_EINVAL;
}

/* Returns nonzero if the request was refused. */
static int parts_make(struct feed *f, uint64_t first, uint64_t end)
{
    f->part_count = (uint32_t)(end - first);
    if (feed_memory_take(f)) {
        f->parts = kvs_arena_calloc(&f->req->arena, (f->part_count + 1) * sizeof *f->parts);
    }
    if (f->parts == NULL) {
        feed_release(f);
        kvs_complete(f->svc->host, f->req);
        return 1;
    }
    for (uint32_t i = 0; i < f->part_count; i++) {
        f->parts[i].partition = (uint32_t)first + i;
        f->parts[i].from_now = 1;
    }
    f->copying = f->part_count;
    return 0;
}

/* The cursor of a partition key does not depend on the number of its partition. */
static int take_owner(struct feed *f, const struct table *t)
{
    uint32_t partition = table_partition(t, f->scope.owner);

    if (kvs_arg_given(f->req, CHANGES_PARTITIONS)) {
        answer_malformed(f->svc, f->req, "give either `partition_key` or `partitions`");
        return 1;
    }
    f->query = f->seed = query_mix(query_mix(f->seed, f->prefix), f->scope.owner);
    return parts_make(f, partition, partition + 1);
}

/* Reads the parameters `partitions` and `of`. Returns nonzero if the request was refused. */
static int take_partitions(struct feed *f, const struct table *t)
{
    struct kvs_request *req = f->req;
    uint32_t of = kvs_arg_given(req, CHANGES_OF) ? t->partition_count : t->root_count;
    uint64_t first, last, end;

    if (answer_other_layout(f->svc, req, t, CHANGES_OF)) {
        return 1;
    }
    if (range_of(kvs_arg(req, CHANGES_PARTITIONS), of, &first, &last) != 0) {
        answer_malformed(f->svc, req,
                         "`partitions` must be a number or a range, such as 3 or 0-31");
        return 1;
    }
    if (last >= t->partition_count) {
        kvs_refuse(req, 404, "partition_not_found", "the table has %u partitions, numbered from 0",
                   t->partition_count);
        kvs_complete(f->svc->host, req);
        return 1;
    }
    f->query = feed_query(f, first, last + 1, of);
    /* Numbers from `of` on are valid, and have no keys. */
    end = timing_at_most(last + 1, of) * (t->partition_count / of);
    first = timing_at_most(first, of) * (t->partition_count / of);
    if (end - first > FEED_PARTITIONS_MAX) {
        answer_malformed(
            f->svc, req,
            "a request can follow at most 256 partitions: send several requests, each with a "
            "range such as partitions=0-255");
        return 1;
    }
    return parts_make(f, first, end);
}

static int take_start(struct feed *f, const struct table *t)
{
    if (!t->ordered && f->scope.secondary_id == 0) {
        answer_malformed(
            f->svc, f->req,
            f->is_live
                ? "this table has a hash index, which is not ordered: a live query needs `index`, "
                  "or a table with btree"
                : "this table has a hash index, which is not ordered: after=start requires btree");
        return KVS_EINVAL;
    }
    feed_from_start(f);
    return 0;
}

static int take_after(struct feed *f, const struct table *t)
{
    struct kvs_request *req = f->req;
    /* When a browser reconnects, it repeats the URL, including its old `after`, and sends the last
     * position it has received as Last-Event-ID. */
    struct kvs_slice after = kvs_arg(
        req, kvs_arg(req, CHANGES_LAST_EVENT_ID).len > 0 ? CHANGES_LAST_EVENT_ID : CHANGES_AFTER);
    const char *why = "";
    int rc;

    if (kvs_slice_eq_str(after, "now") && !f->is_live) {
        f->is_first = 1;
        return 0;
    }
    if (kvs_slice_eq_str(after, "start")) {
        return take_start(f, t);
    }
    rc = feed_cursor_take(f, after, &why);
    if (f->is_live && (rc == KVS_ENOTFOUND || rc == KVS_ESTATE)) {
        return take_start(f, t);
    }
    if (rc == KVS_ENOTFOUND) {
        feed_gone(f, KVS_REASON_NEW_TABLE,
                  "the cursor belongs to another table, such as one of this name that was "
                  "deleted or replaced, or restored from another cluster");
        kvs_complete(f->svc->host, req);
    } else if (rc == KVS_ESTATE) {
        feed_gone(f, KVS_REASON_TOO_OLD, "the table was split while its items were being copied");
        kvs_complete(f->svc->host, req);
    } else if (rc == KVS_ENOTLEADER) {
        answer_no_leader(f->svc, req, "the table was split, and this server does not know it yet");
    } else if (rc != 0) {
        answer_unreadable(f->svc, req, rc, why);
    }
    return rc;
}

static uint32_t form_of(const struct kvs_request *req)
{
    struct kvs_slice accept = kvs_arg(req, CHANGES_ACCEPT), rest = accept;
    uint32_t form = accepted_form(accept) == ACCEPTS_NDJSON ? FORM_LINES : FORM_PAGE;

    while (rest.len > 0) {
        form = text_is_media(kvs_list_next(&rest, ','), "text/event-stream") ? FORM_EVENTS : form;
    }
    return form;
}

int changes_is_stream(const struct kvs_request *req)
{
    return form_of(req) != FORM_PAGE;
}

/* Reads from the header Accept whether the client wants a page or a stream. Returns nonzero if the
 * request was refused. */
static int take_form(struct feed *f)
{
    const struct kvs_request *req = f->req;
    uint32_t form = form_of(req);

    if (form == FORM_PAGE || !req->pieces) {
        f->is_lean = !f->is_live && accepted_form(kvs_arg(req, CHANGES_ACCEPT)) == ACCEPTS_LEAN;
        return 0;
    }
    if (req->args[CHANGES_WAIT].u != 0) {
        answer_malformed(f->svc, f->req, "leave out `wait`: a stream stays open anyway");
        return 1;
    }
    feed_lasts(f, form);
    return 0;
}

static struct feed *feed_new(struct storage *s, struct kvs_request *req, const struct table *t)
{
    struct feed *f = kvs_arena_xcalloc(&req->arena, sizeof *f);

    f->svc = s;
    f->req = req;
    f->table_id = t->id;
    f->first_id = t->first_id;
    f->naming = t->naming;
    f->root_count = t->root_count;
    f->partition_count = t->partition_count;
    f->values = req->args[CHANGES_VALUES].u != 0;
    f->max_bytes = req->args[CHANGES_MAX_BYTES].u;
    f->until_ns = req->start_ns + req->args[CHANGES_WAIT].u * UINT64_C(1000000);
    f->prefix = kvs_slice("", 0);
    f->scope.owner = kvs_arg(req, CHANGES_PARTITION_KEY);
    return f;
}

static void take_rest_and_begin(struct feed *f, const struct table *t)
{
    struct account *account = &f->svc->account;
    uint64_t kept_bytes;

    if (take_form(f) != 0) {
        return;
    }
    if (f->scope.owner.ptr != NULL ? take_owner(f, t) : take_partitions(f, t)) {
        return;
    }
    kept_bytes = f->kept_bytes; /* a refusal ends the request, and `f` with it */
    if (take_after(f, t) == 0) {
        feed_begin(f, t);
    } else {
        account_listened(account, kept_bytes);
    }
}

void items_changes(void *self, struct kvs_request *req)
{
    struct storage *s = self;
    const struct table *t = route_table(s, req, CHANGES_MAP_VERSION);
    const struct kvs_slice none = {0};
    struct feed *f;

    if (t == NULL ||
        answer_not_operator(s, req, CHANGES_CLOCK, "`clock`, which dates transactions")) {
        return;
    }
    f = feed_new(s, req, t);
    f->clock_ms = kvs_arg_given(req, CHANGES_CLOCK) ? req->args[CHANGES_CLOCK].u : 0;
    f->is_traced = f->clock_ms != 0 && t->limits.feature_level >= KVS_LEVEL_SAVED_TRACES;
    if (kvs_arg_given(req, CHANGES_PREFIX)) {
        f->prefix = kvs_arg(req, CHANGES_PREFIX);
    }
    scope_of_keys(&f->scope, &req->arena, f->prefix, none, none);
    take_rest_and_begin(f, t);
}

/* ---- live queries ---------------------------------------------------------------------------- */

/* Why its parameters do not fit together, or NULL. */
static const char *live_misfit(const struct kvs_request *req)
{
    int has_index = kvs_arg_given(req, LIVE_INDEX);

    for (uint32_t i = LIVE_EQ; i <= LIVE_TO && !has_index; i++) {
        if (kvs_arg_given(req, i)) {
            return "eq, in, from and to need an `index`. For a range of keys, use start and end";
        }
    }
    if (has_index && (kvs_arg_given(req, LIVE_START) || kvs_arg_given(req, LIVE_END))) {
        return "start and end apply to keys. With an `index`, use from and to";
    }
    if (has_index && kvs_arg(req, LIVE_PREFIX).len > KVS_INDEX_KEY_SIZE_MAX) {
        return "with an `index`, prefix must be at most 512 bytes long";
    }
    if (req->args[CHANGES_VALUES].u == 0 && kvs_arg_given(req, LIVE_SELECT)) {
        return "select returns a part of each value, so it cannot be combined with values=false";
    }
    if (kvs_arg_given(req, LIVE_ORDER) && !kvs_arg_given(req, LIVE_LIMIT)) {
        return "order needs a limit. Without one, sort the items by their `sort`";
    }
    if (kvs_arg_given(req, LIVE_LIMIT) && kvs_arg_given(req, CHANGES_PARTITIONS)) {
        return "a limit applies to the whole table, so it cannot be combined with `partitions`";
    }
    return NULL;
}

void items_live(void *self, struct kvs_request *req)
{
    struct storage *s = self;
    const struct table *t = route_table(s, req, CHANGES_MAP_VERSION);
    struct feed *f;

    if (t == NULL) {
        return;
    }
    if (live_misfit(req) != NULL) {
        answer_malformed(s, req, live_misfit(req));
        return;
    }
    if (kvs_arg_given(req, LIVE_LIMIT) &&
        answer_below_level(s, req, t, KVS_LEVEL_RULES, "a live query with a limit")) {
        return;
    }
    f = feed_new(s, req, t);
    f->is_live = 1;
    f->held = kvs_arena_xcalloc(&req->arena, sizeof *f->held);
    f->forms =
        (struct forms){.where = kvs_arg(req, LIVE_WHERE), .select = kvs_arg(req, LIVE_SELECT)};
    if (answer_bad_forms(s, req, &f->forms)) {
        return;
    }
    for (uint32_t i = LIVE_INDEX; i <= LIVE_WHERE; i++) {
        f->seed = query_mix(f->seed + 1, kvs_arg(req, i));
    }
    if (kvs_arg_given(req, LIVE_LIMIT)) {
        window_open(f);
    }
    if (!kvs_arg_given(req, LIVE_INDEX)) {
        scope_of_keys(&f->scope, &req->arena, kvs_arg(req, LIVE_PREFIX), kvs_arg(req, LIVE_START),
                      kvs_arg(req, LIVE_END));
    } else if (!scope_of_index(&f->scope, s, req, t, &req->args[LIVE_INDEX], &f->seed)) {
        return;
    }
    take_rest_and_begin(f, t);
}
