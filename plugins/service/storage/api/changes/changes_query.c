/* SPDX-License-Identifier: MIT
 *
 * Reads requests for the changes of a table, and the cursors that contain their positions; see
 * changes.h. With after=start, the client first gets a copy of all existing items, one partition
 * after the other. A cursor consists of
 *
 *   u8 format (4 or 5), u64 hash of the query, u32 first id of the table, then varints:
 *   only with format 5, for a table that was split: its number of partitions
 *   0 if nothing is being copied. Otherwise the index of the partition being copied, plus 1;
 *   whether its copy has begun; and the length and the name of the last item copied
 *   for each partition of the query: epoch and offset
 *   u32 hash of the cluster's id, u32 CRC-32C of everything before; cursors of 0.2.0 lack these two
 *
 * and a signature (cursor.c). Positions mean the same on every replica, so a client can continue at
 * any server. A position in a partition is also one in each of its children (S8), so the cursor of
 * one partition also serves a request for one of its children. */
#include "api/changes/changes.h"

#define FORMAT       4u
#define FORMAT_SPLIT 5u
#define HEAD         13u
#define TAIL         8u

/* ---- cursors --------------------------------------------------------------------------------- */

static uint32_t cluster_mark(const struct storage *s)
{
    return kvs_crc32c(0, s->cluster_id, strlen(s->cluster_id));
}

/* Whether a cursor with a wrong signature is intact, but was issued by another cluster. */
static int is_foreign(const struct storage *s, struct kvs_slice b)
{
    return b.len >= HEAD + TAIL && kvs_get_u32(b.ptr + b.len - TAIL) != cluster_mark(s) &&
           kvs_get_u32(b.ptr + b.len - 4) == kvs_crc32c(0, b.ptr, b.len - 4);
}

const char *feed_cursor(const struct feed *f, struct kvs_arena *arena)
{
    int copies = f->copying < f->part_count;
    size_t size =
        HEAD + (f->part_count + 4u) * 20u + (copies ? f->copied->len : 0) + TAIL + CURSOR_MAC;
    char *bytes = kvs_arena_alloc(arena, size);
    struct kvs_writer w;

    if (bytes == NULL) {
        return NULL;
    }
    w = kvs_write_begin(bytes, size - CURSOR_MAC);
    kvs_write_u8(&w, f->partition_count != f->root_count ? FORMAT_SPLIT : FORMAT);
    kvs_write_u64(&w, f->query);
    kvs_write_u32(&w, f->first_id);
    if (f->partition_count != f->root_count) {
        kvs_write_varint(&w, f->partition_count);
    }
    kvs_write_varint(&w, copies ? f->copying + 1u : 0);
    if (copies) {
        kvs_write_varint(&w, !f->parts[f->copying].from_now);
        kvs_write_varint(&w, f->copied->len);
        kvs_write_bytes(&w, f->copied->name, f->copied->len);
    }
    for (uint32_t i = 0; i < f->part_count; i++) {
        kvs_write_varint(&w, f->parts[i].at.epoch);
        kvs_write_varint(&w, f->parts[i].at.offset);
    }
    kvs_write_u32(&w, cluster_mark(f->svc));
    kvs_write_u32(&w, kvs_crc32c(0, bytes, kvs_written(&w)));
    return cursor_seal(f->svc, arena, bytes, kvs_written(&w));
}

void feed_copies(struct feed *f, uint32_t from)
{
    f->copied = kvs_arena_xcalloc(&f->req->arena, sizeof *f->copied);
    f->copying = from;
}

static void take_copy(struct feed *f, struct kvs_reader *in)
{
    uint64_t copying = kvs_read_varint(in), begun;
    struct kvs_slice name;

    if (copying == 0) {
        return;
    }
    begun = kvs_read_varint(in);
    name = kvs_read_sized(in);
    if (copying > f->part_count || name.len > NAME_SIZE_MAX) {
        kvs_read_fail(in);
        return;
    }
    feed_copies(f, (uint32_t)copying - 1);
    memcpy(f->copied->name, name.ptr, name.len);
    f->copied->len = (uint32_t)name.len;
    for (uint64_t i = copying - 1 + (begun != 0); i < f->part_count; i++) {
        f->parts[i].from_now = 1;
    }
}

/* S9: names a range of partitions in the coarsest layout that has it, so that a cursor stays valid
 * for the same keys. `fanout` is that of the layout in which the range is given. */
static uint64_t range_name(uint64_t first, uint64_t end, uint64_t fanout)
{
    for (uint64_t d = fanout; d > 1; d--) {
        if (first % d == 0 && end % d == 0 && fanout % d == 0) {
            return (fanout / d - 1) << 48 | first / d << 32 | (end / d - 1);
        }
    }
    return (fanout - 1) << 48 | first << 32 | (end - 1);
}

/* Whether the request is for a single partition, and `query` is the same for its parent among
 * `count` partitions. */
static int is_query_of_parent(const struct feed *f, uint64_t query, uint64_t count)
{
    uint64_t parent;

    if (f->part_count != 1 || count < f->root_count || count >= f->partition_count) {
        return 0;
    }
    parent = f->parts[0].partition * count / f->partition_count;
    return query == kvs_hash64(f->prefix, range_name(parent, parent + 1, count / f->root_count));
}

/* Reads the positions of a cursor from the time when the table had `count` partitions. */
static int take_positions(struct feed *f, struct kvs_reader *in, uint64_t count)
{
    uint64_t children = count == 0 ? 0 : f->partition_count / count;

    if (count > f->partition_count) {
        return KVS_ENOTLEADER;
    }
    if (children == 0 || (f->part_count > 1 && f->part_count % children != 0)) {
        return KVS_EINVAL;
    }
    for (uint32_t i = 0; i < f->part_count; i++) {
        f->parts[i].from_now = 0;
    }
    take_copy(f, in);
    if (children > 1 && f->copied != NULL) {
        return KVS_ESTATE;
    }
    for (uint32_t i = 0; i < f->part_count; i++) {
        KVS_DASSERT(f->svc->host, "S8", f->copied != NULL || !f->parts[i].from_now);
        if (i % children == 0) {
            f->parts[i].at.epoch = (uint32_t)kvs_read_varint(in);
            f->parts[i].at.offset = kvs_read_varint(in);
        } else {
            f->parts[i].at = f->parts[i - 1].at;
        }
    }
    return in->failed ? KVS_EINVAL : 0;
}

/* Reads a cursor. Returns KVS_EINVAL with the reason in *ret_why; KVS_ENOTFOUND if the cursor
 * belongs to another table, in this cluster or in another one; KVS_ESTATE if the table was split
 * while it was copied; KVS_ENOTLEADER if this server does not know of a split yet. */
static int cursor_take(struct feed *f, struct kvs_slice text, const char **ret_why)
{
    struct kvs_reader in = {0};
    int rc = cursor_open(f->svc, &f->req->arena, text, FORMAT, &in.rest);
    uint64_t query, count;
    uint8_t format;

    rc = rc == KVS_EINVAL ? cursor_open(f->svc, &f->req->arena, text, FORMAT_SPLIT, &in.rest) : rc;
    *ret_why =
        "`after` is not a cursor of this cluster: use `next` of the previous response, unchanged";
    if (rc == KVS_EACCES) {
        return is_foreign(f->svc, in.rest) ? KVS_ENOTFOUND : KVS_EINVAL;
    }
    if (rc != 0 || in.rest.len < HEAD) {
        return rc != 0 ? rc : KVS_EINVAL;
    }
    format = kvs_read_u8(&in);
    query = kvs_read_u64(&in);
    if (kvs_read_u32(&in) != f->first_id) {
        return KVS_ENOTFOUND;
    }
    count = format == FORMAT ? f->root_count : kvs_read_varint(&in);
    if (query != f->query && !is_query_of_parent(f, query, count)) {
        *ret_why =
            "the cursor belongs to another query: send the same `prefix` and `partitions` with it";
        return KVS_EINVAL;
    }
    return take_positions(f, &in, count);
}

/* ---- parameters ------------------------------------------------------------------------------ */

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
    f->query = kvs_hash64(f->prefix, range_name(first, last + 1, of / t->root_count));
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
    f->part_count = (uint32_t)(end - first);
    f->parts = kvs_arena_calloc(&req->arena, (f->part_count + 1) * sizeof *f->parts);
    if (f->parts == NULL) {
        kvs_complete(f->svc->host, req);
        return 1;
    }
    for (uint32_t i = 0; i < f->part_count; i++) {
        f->parts[i].partition = (uint32_t)first + i;
        f->parts[i].from_now = 1;
    }
    f->copying = f->part_count;
    return 0;
}

static int take_after(struct feed *f, const struct table *t)
{
    struct kvs_request *req = f->req;
    /* When a browser reconnects, it repeats the URL, including its old `after`, and sends the last
     * position it has received as Last-Event-ID. */
    struct kvs_slice after = kvs_arg(
        req, kvs_arg_given(req, CHANGES_LAST_EVENT_ID) ? CHANGES_LAST_EVENT_ID : CHANGES_AFTER);
    int starts = kvs_slice_eq_str(after, "start");
    const char *why = "";
    int rc;

    if (kvs_slice_eq_str(after, "now")) {
        f->is_first = 1;
        return 0;
    }
    if (starts && !t->ordered) {
        answer_malformed(
            f->svc, req,
            "this table has a hash index, which is not ordered: after=start requires btree");
        return KVS_EINVAL;
    }
    if (starts) {
        f->is_first = 1;
        f->has_copied = f->part_count == 0;
        feed_copies(f, 0);
        return 0;
    }
    rc = cursor_take(f, after, &why);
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
        f->is_lean = accepted_form(kvs_arg(req, CHANGES_ACCEPT)) == ACCEPTS_LEAN;
        return 0;
    }
    if (req->args[CHANGES_WAIT].u != 0) {
        answer_malformed(f->svc, f->req, "leave out `wait`: a stream stays open anyway");
        return 1;
    }
    feed_lasts(f, form);
    return 0;
}

void items_changes(void *self, struct kvs_request *req)
{
    struct storage *s = self;
    const struct table *t = route_table(s, req, CHANGES_MAP_VERSION);
    struct feed *f;

    if (t == NULL ||
        answer_not_operator(s, req, CHANGES_CLOCK, "`clock`, which dates transactions")) {
        return;
    }
    f = kvs_arena_xcalloc(&req->arena, sizeof *f);
    f->svc = s;
    f->req = req;
    f->table_id = t->id;
    f->first_id = t->first_id;
    f->naming = t->naming;
    f->root_count = t->root_count;
    f->partition_count = t->partition_count;
    f->values = req->args[CHANGES_VALUES].u != 0;
    f->max_bytes = req->args[CHANGES_MAX_BYTES].u;
    f->clock_ms = kvs_arg_given(req, CHANGES_CLOCK) ? req->args[CHANGES_CLOCK].u : 0;
    f->until_ns = req->start_ns + req->args[CHANGES_WAIT].u * UINT64_C(1000000);
    f->prefix = kvs_arg(req, CHANGES_PREFIX);
    f->prefix = f->prefix.ptr == NULL ? kvs_slice("", 0) : f->prefix;
    if (take_form(f) == 0 && take_partitions(f, t) == 0 && take_after(f, t) == 0) {
        feed_begin(f, t);
    }
}
