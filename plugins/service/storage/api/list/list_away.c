/* SPDX-License-Identifier: MIT
 *
 * Reads the partitions of a list that other servers lead, with their method items.share; see
 * list.h.
 *
 *   request                                  response
 *   u8   version, 4                          u8   version, 4
 *   u8   1: descending                       u8   1: there are more rows
 *   u8   1: with values                      u8   enum share_status
 *   u8   the choice of `read`                u8   0
 *   u32  table, u32 secondary index          u32  number of rows
 *   u64  items, u64 bytes, u64 now (ms)      per row  u32 length of its position, u32 of its JSON,
 *   3 slices that are ignored                         u32 cost, u8 kind
 *   slice: after                             positions one after another, then JSON
 *   u64  entries, u64 cost
 *   2 slices: where, select
 *   the scope (scope.c), u8 includes_after, u8 is_backward, u32 portion, slice: through
 *   u32  number of partitions, u32 each
 *   only for a sweep: u8 enum way, and 2 slices: stats, group_by
 *
 * A slice is a u32 length (~0: absent) and the bytes. A limit of ~0 means that there is none.
 * Without a limit for the items, they are only counted. With the argument LEAN_ARG, rows have the
 * lean form (lean.h). */
#include <stdio.h>

#include "api/list/list.h"

#define VERSION       4u
#define IGNORED_COUNT 3u /* of the slices in a request */
#define ANSWER_SIZE   8u
#define ROW_SIZE_MIN  13u
#define LEAN_ARG      "lean"
#define LIVE_ARG      "live"

/* ---- asking another server ------------------------------------------------------------------- */

/* Whether the row counts towards a limit of the query, so that asking again must come to an end. */
static int row_is_valid(const struct query *q, const struct row *row)
{
    if (q->way == WAY_RANKS) {
        return row->kind == ROW_RANKED || row->kind == ROW_GIVEN_UP;
    }
    if (query_sweeps(q)) {
        return row->kind == ROW_SWEPT || row->kind == ROW_GIVEN_UP ||
               (row->kind == ROW_MATCH && !q->counts) ||
               (row->kind == ROW_RANKED && q->way == WAY_CUT && row->position_len > 0);
    }
    return row->kind == ROW_MATCH || row->kind == ROW_TOO_COSTLY ||
           (row->kind == ROW_MISS && query_is_bounded(q));
}

static int take_rows(struct share *sh, struct kvs_reader *in, uint32_t count)
{
    const struct query *q = &sh->list->q;
    size_t positions = 0, json = 0;

    for (uint32_t i = 0; i < count; i++) {
        struct row row = {.position_at = (uint32_t)(sh->positions.len + positions),
                          .json_at = (uint32_t)(sh->json.len + json)};

        row.position_len = kvs_read_u32(in);
        row.json_len = kvs_read_u32(in);
        row.cost = kvs_read_u32(in);
        row.kind = kvs_read_u8(in);
        if (!row_is_valid(q, &row)) {
            return KVS_EPEER;
        }
        positions += row.position_len;
        json += row.json_len;
        kvs_buf_append(&sh->rows, &row, sizeof row);
        amount_add(&sh->filled, &row);
    }
    if (in->failed || in->rest.len != positions + json) {
        return KVS_EPEER;
    }
    kvs_buf_append(&sh->positions, kvs_read_bytes(in, positions).ptr, positions);
    kvs_buf_append(&sh->json, in->rest.ptr, json);
    share_weigh(sh);
    return 0;
}

static int take_answer(struct share *sh, struct kvs_slice reply)
{
    struct kvs_reader in = kvs_read_begin(reply);
    uint8_t version = kvs_read_u8(&in);
    uint8_t more = kvs_read_u8(&in);
    uint8_t status = (uint8_t)kvs_read_u16(&in);
    uint32_t count = kvs_read_u32(&in);

    if (in.failed || version != VERSION) {
        return KVS_EPEER;
    }
    sh->more = more;
    sh->building = status == SHARE_BUILDING;
    sh->gone = status == SHARE_GONE;
    sh->not_leader = status == SHARE_NOT_LEADER;
    /* If there are more rows, there must be at least one to continue after. */
    if (count > in.rest.len / ROW_SIZE_MIN || (more && count == 0)) {
        return KVS_EPEER;
    }
    return take_rows(sh, &in, count);
}

static void refusal_take(struct share *sh)
{
    struct kvs_problem_seen problem;

    if (away_was_refused(&sh->away, "held", &problem)) {
        (void)snprintf(sh->held, sizeof sh->held, "%.*s", (int)sizeof sh->held - 1, problem.detail);
    } else if (away_was_refused(&sh->away, "busy", &problem)) {
        sh->no_room = 1;
    } else if (sh->away.call.status == 400 && forms_are_given(&sh->list->q.forms)) {
        sh->is_too_old = 1;
    } else {
        sh->not_leader = 1;
    }
}

static void on_answer(struct away *a, int rc)
{
    struct share *sh = KVS_CONTAINER_OF(a, struct share, away);
    size_t earlier_size = sh->rows.len;

    if (rc != 0 || take_answer(sh, a->call.reply) != 0) {
        sh->rows.len = earlier_size;
        /* Without a valid response, the page ends after the rows that the server gave before. If
         * there are none, it is treated like one that does not lead, so that the request is tried
         * again. */
        sh->more = sh->is_blocked = earlier_size > 0;
        if (earlier_size == 0) {
            refusal_take(sh);
        }
        sh->too_few = rc == KVS_ENOREPLICAS;
    }
    gather_answered(&sh->list->gather);
}

static void put_question(const struct share *sh, struct kvs_buf *b)
{
    const struct list *l = sh->list;
    const struct query *q = &l->q;

    kvs_buf_u8(b, VERSION);
    kvs_buf_u8(b, (uint8_t)q->descending);
    kvs_buf_u8(b, (uint8_t)q->with_value);
    kvs_buf_u8(b, (uint8_t)(q->is_from_any ? READ_ANY : q->read));
    kvs_buf_u32(b, q->table_id);
    kvs_buf_u32(b, q->scope.secondary_id);
    kvs_buf_u64(b, sh->quota.of[MEASURE_ITEMS]);
    kvs_buf_u64(b, sh->quota.of[MEASURE_BYTES]);
    kvs_buf_u64(b, q->now_ms);
    for (uint32_t i = 0; i < IGNORED_COUNT; i++) {
        slice_put(b, kvs_slice(NULL, 0));
    }
    slice_put(b, share_after(sh));
    kvs_buf_u64(b, sh->quota.of[MEASURE_ENTRIES]);
    kvs_buf_u64(b, sh->quota.of[MEASURE_COST]);
    slice_put(b, q->forms.where);
    slice_put(b, q->forms.select);
    scope_put(b, &q->scope);
    kvs_buf_u8(b, (uint8_t)share_includes_after(sh));
    kvs_buf_u8(b, (uint8_t)q->is_backward);
    kvs_buf_u32(b, q->portion);
    slice_put(b, q->through);
    kvs_buf_u32(b, sh->partition_count);
    for (uint32_t i = 0; i < l->partition_count; i++) {
        if (l->owners[i] == sh->owner) {
            kvs_buf_u32(b, i);
        }
    }
    if (query_sweeps(q)) {
        kvs_buf_u8(b, (uint8_t)q->way);
        slice_put(b, q->stats_of);
        slice_put(b, q->group_by);
    }
}

void share_ask(struct share *sh)
{
    struct list *l = sh->list;
    struct away *a = &sh->away;

    kvs_buf_clear(&sh->asked);
    put_question(sh, &sh->asked);
    if (sh->asked.failed || sh->after.failed) {
        sh->no_memory = 1;
        gather_answered(&l->gather);
        return;
    }
    naming_tell(l->q.naming, &a->naming);
    sh->args[0] = a->naming.arg;
    sh->args[1] = (struct kvs_call_arg){l->q.is_live ? LIVE_ARG : LEAN_ARG, kvs_slice_str("true")};
    a->answered = on_answer;
    a->call = (struct kvs_call){.peer = sh->peer,
                                .method = "items.share",
                                .args = sh->args,
                                .arg_count = l->q.is_lean || l->q.is_live ? 2 : 1,
                                .body = kvs_buf_slice(&sh->asked),
                                .content_type = "application/octet-stream"};
    gather_away(l->svc, a);
}

/* ---- answering another server ---------------------------------------------------------------- */

void share_respond(struct list *l, const struct page *page)
{
    const struct page_row *rows = page_rows(page);
    uint32_t count = (uint32_t)(page_row_count(page));
    struct kvs_buf b;

    kvs_buf_init(&b, l->svc->host, &list_memory);
    kvs_buf_u8(&b, VERSION);
    kvs_buf_u8(&b, (uint8_t)page->more);
    kvs_buf_u16(&b, SHARE_OK);
    kvs_buf_u32(&b, count);
    for (uint32_t i = 0; i < count; i++) {
        kvs_buf_u32(&b, rows[i].row->position_len);
        kvs_buf_u32(&b, rows[i].row->json_len);
        kvs_buf_u32(&b, rows[i].row->cost);
        kvs_buf_u8(&b, (uint8_t)rows[i].row->kind);
    }
    for (uint32_t i = 0; i < count; i++) {
        kvs_buf_append(&b, row_position(rows[i].share, rows[i].row).ptr, rows[i].row->position_len);
    }
    for (uint32_t i = 0; i < count; i++) {
        kvs_buf_append(&b, row_json(rows[i].share, rows[i].row).ptr, rows[i].row->json_len);
    }
    kvs_buf_count(&b);
    kvs_respond_buf(l->req, 200, "application/octet-stream", &b);
}

void share_refuse(struct storage *s, struct kvs_request *req, enum share_status status)
{
    struct kvs_writer w = kvs_write_begin(kvs_arena_xcalloc(&req->arena, ANSWER_SIZE), ANSWER_SIZE);

    kvs_write_u8(&w, VERSION);
    kvs_write_u8(&w, 0);
    kvs_write_u8(&w, (uint8_t)status);
    kvs_respond(req, 200, "application/octet-stream", kvs_slice(w.begin, ANSWER_SIZE));
    kvs_complete(s->host, req);
}

static int is_within(uint64_t limit, uint64_t most)
{
    return limit >= 1 && limit <= most;
}

static int query_is_valid(const struct query *q)
{
    const uint64_t *page = q->page.of;

    if (q->after.len > KVS_INDEX_MAP_KEY_MAX || q->through.len > KVS_INDEX_MAP_KEY_MAX) {
        return 0;
    }
    if (query_is_bounded(q) ? !is_within(page[MEASURE_ENTRIES], EXAMINED_MAX)
                            : q->counts || q->forms.where.ptr != NULL) {
        return 0;
    }
    if (page[MEASURE_COST] != UNLIMITED && !is_within(page[MEASURE_COST], PAGE_COST_MAX)) {
        return 0;
    }
    return q->counts || is_within(page[MEASURE_ITEMS], KVS_LIST_LIMIT_MAX);
}

static int read_query(struct kvs_reader *in, struct kvs_arena *arena, struct query *q)
{
    uint64_t *page = q->page.of, bytes;
    uint8_t version = kvs_read_u8(in);

    if (!in->failed && version != VERSION) {
        return KVS_EFORMAT;
    }
    q->descending = kvs_read_u8(in) == 1;
    q->with_value = kvs_read_u8(in) == 1;
    q->read = kvs_read_u8(in);
    q->is_from_any = q->read == READ_ANY;
    q->read = q->read == READ_UNCOMMITTED ? READ_UNCOMMITTED : READ_COMMITTED;
    q->table_id = kvs_read_u32(in);
    q->scope.secondary_id = kvs_read_u32(in);
    page[MEASURE_ITEMS] = kvs_read_u64(in);
    bytes = kvs_read_u64(in);
    page[MEASURE_BYTES] = bytes == 0                     ? 1
                          : bytes < KVS_ANSWER_BYTES_MAX ? bytes
                                                         : KVS_ANSWER_BYTES_MAX;
    q->counts = page[MEASURE_ITEMS] == UNLIMITED;
    q->now_ms = kvs_read_u64(in);
    for (uint32_t i = 0; i < IGNORED_COUNT; i++) {
        (void)slice_take(in);
    }
    q->after = slice_take(in);
    page[MEASURE_ENTRIES] = kvs_read_u64(in);
    page[MEASURE_COST] = kvs_read_u64(in);
    q->forms.where = slice_take(in);
    q->forms.select = slice_take(in);
    scope_take(in, arena, &q->scope);
    q->includes_after = kvs_read_u8(in) == 1;
    q->is_backward = kvs_read_u8(in) == 1;
    q->portion = kvs_read_u32(in);
    q->through = slice_take(in);
    q->way = q->portion != 0 ? WAY_RANKS : WAY_ROWS;
    return in->failed || !query_is_valid(q) ? KVS_EINVAL : 0;
}

/* Reads the numbers of the partitions, which follow the query. */
static int read_partitions(struct kvs_reader *in, struct list *l)
{
    for (uint32_t n = kvs_read_u32(in); n > 0; n--) {
        uint32_t number = kvs_read_u32(in);

        if (in->failed || number >= l->partition_count) {
            return KVS_EINVAL;
        }
        l->owners[number] = OWNER_HERE;
    }
    return in->failed ? KVS_EINVAL : 0;
}

/* Reads what may follow those. */
static int read_sweep(struct kvs_reader *in, struct query *q)
{
    if (in->rest.len == 0) {
        return 0;
    }
    q->way = kvs_read_u8(in) == WAY_CUT ? WAY_CUT : WAY_SWEEP;
    q->stats_of = slice_take(in);
    q->group_by = slice_take(in);
    if (!kvs_read_done(in) || !query_is_plain(q) || !query_is_bounded(q)) {
        return KVS_EINVAL;
    }
    return q->stats_of.len <= FORM_SIZE_MAX && q->group_by.len <= FORM_SIZE_MAX ? 0 : KVS_EINVAL;
}

void items_share(void *self, struct kvs_request *req)
{
    struct storage *s = self;
    const struct loop *loop = loop_here(s);
    struct kvs_reader in = kvs_read_begin(req->body);
    struct query q = {0};
    const struct table *t;
    const char *detail;
    struct list *l;
    int rc = read_query(&in, &req->arena, &q);

    if (rc == 0) {
        /* A failure of the arena replaces the response. */
        rc = forms_check(&req->arena, &q.forms, &detail);
    }
    if (rc != 0) {
        peer_refuse(s, req, rc, "items.share");
        return;
    }
    t = loop->map == NULL ? NULL : map_table_by_id(loop->map, q.table_id);
    if (t == NULL || naming_differs(req, t)) {
        /* One of the two maps is too old, so the other server should try again. */
        share_refuse(s, req, SHARE_NOT_LEADER);
        return;
    }
    q.is_lean = req->param != NULL && req->param(req, LEAN_ARG, 0).ptr != NULL;
    q.is_live = req->param != NULL && req->param(req, LIVE_ARG, 0).ptr != NULL;
    l = list_new(s, req, t, &q);
    if (l == NULL) {
        return;
    }
    if (read_partitions(&in, l) != 0 || read_sweep(&in, &l->q) != 0 ||
        (q.scope.secondary_id == 0 && !t->ordered)) {
        peer_refuse(s, req, KVS_EINVAL, "items.share");
        return;
    }
    l->is_for_peer = 1;
    list_begin(l, t);
}
