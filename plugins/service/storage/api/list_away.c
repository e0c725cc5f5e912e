/* SPDX-License-Identifier: MIT
 *
 * Reads the partitions of a list that other servers lead, with their method items.share; see
 * list.h.
 *
 *   request                                  response
 *   u8   version, 2                          u8   version, 2
 *   u8   1: descending                       u8   1: there are more rows
 *   u8   1: with values                      u8   0: ok, 1: index is being built, 2: no such table,
 *   u8   1: read uncommitted                      3: not the leader
 *   u32  table, u32 secondary index          u8   0
 *   u64  rows, u64 bytes, u64 now (ms)       u32  number of rows
 *   4 x  u32 length (~0: absent), bytes:     per row  u32 length of its position, u32 of its JSON
 *        prefix, low, high, after            positions one after another, then JSON
 *   u32  number of partitions, u32 each */
#include "api/list.h"

#define VERSION     2u
#define ANSWER_SIZE 8u
#define ROW_SIZE    8u

int node_leads(const struct table *t, uint32_t node)
{
    for (uint32_t i = 0; i < t->partition_count; i++) {
        if (t->placements[i].leader == (int)node) {
            return 1;
        }
    }
    return 0;
}

/* ---- requests -------------------------------------------------------------------------------- */

static void put_slice(struct kvs_buf *b, struct kvs_slice s)
{
    kvs_buf_u32(b, s.ptr == NULL ? UINT32_MAX : (uint32_t)s.len);
    kvs_buf_append(b, s.ptr, s.ptr == NULL ? 0 : s.len);
}

static int take_rows(struct share *sh, struct kvs_slice b)
{
    struct kvs_reader in = kvs_read_begin(b);
    uint8_t version = kvs_read_u8(&in);
    uint8_t more = kvs_read_u8(&in);
    uint8_t status = (uint8_t)kvs_read_u16(&in);
    uint32_t n = kvs_read_u32(&in);
    size_t positions = 0, json = 0;

    if (in.failed || version != VERSION) {
        return KVS_EPEER;
    }
    sh->more = more;
    sh->building = status == SHARE_BUILDING;
    sh->gone = status == SHARE_GONE;
    sh->not_leader = status == SHARE_NOT_LEADER;
    /* If there are more rows, there must be at least one to continue after. */
    if (n > in.rest.len / ROW_SIZE || (more && n == 0)) {
        return KVS_EPEER;
    }
    for (uint32_t i = 0; i < n; i++) {
        struct row row = {.position_at = (uint32_t)positions, .json_at = (uint32_t)json};

        row.position_len = kvs_read_u32(&in);
        row.json_len = kvs_read_u32(&in);
        positions += row.position_len;
        json += row.json_len;
        kvs_buf_append(&sh->rows, &row, sizeof row);
    }
    if (in.rest.len != positions + json) {
        return KVS_EPEER;
    }
    kvs_buf_append(&sh->positions, kvs_read_bytes(&in, positions).ptr, positions);
    kvs_buf_append(&sh->json, in.rest.ptr, json);
    sh->no_memory = sh->rows.failed || sh->positions.failed || sh->json.failed;
    return 0;
}

static void on_answer(struct away *a, int rc)
{
    struct share *sh = KVS_CONTAINER_OF(a, struct share, away);

    if (rc != 0 || take_rows(sh, a->call.reply) != 0) {
        kvs_buf_clear(&sh->rows);
        /* Without a valid response, the server is treated like one that does not lead, so that the
         * request is tried again. */
        sh->not_leader = 1;
        sh->too_few = rc == KVS_ENOREPLICAS;
    }
    gather_answered(&sh->list->gather);
}

int share_make_away(struct share *sh, const struct table *t, const struct map *m, uint32_t node)
{
    const struct query *q = &sh->list->q;
    struct kvs_buf *b = &sh->asked;
    uint32_t n = 0;

    kvs_buf_u8(b, VERSION);
    kvs_buf_u8(b, (uint8_t)q->descending);
    kvs_buf_u8(b, (uint8_t)q->with_value);
    kvs_buf_u8(b, q->read == READ_UNCOMMITTED);
    kvs_buf_u32(b, q->table_id);
    kvs_buf_u32(b, q->secondary_id);
    kvs_buf_u64(b, q->limit);
    kvs_buf_u64(b, q->max_bytes);
    kvs_buf_u64(b, q->now_ms);
    put_slice(b, q->prefix);
    put_slice(b, q->low);
    put_slice(b, q->high);
    put_slice(b, q->after);
    for (uint32_t i = 0; i < t->partition_count; i++) {
        n += t->placements[i].leader == (int)node;
    }
    kvs_buf_u32(b, n);
    for (uint32_t i = 0; i < t->partition_count; i++) {
        if (t->placements[i].leader == (int)node) {
            kvs_buf_u32(b, i);
        }
    }
    sh->away.answered = on_answer;
    sh->away.call.peer = away_peer(sh->list->req, &m->nodes[node]);
    sh->away.call.method = "items.share";
    sh->away.call.args = &sh->away.naming.arg;
    sh->away.call.arg_count = naming_tell(sh->list->svc, q->naming, &sh->away.naming);
    sh->away.call.body = kvs_buf_slice(b);
    sh->away.call.content_type = "application/octet-stream";
    return b->failed ? KVS_ENOMEM : 0;
}

/* ---- responses ------------------------------------------------------------------------------- */

void share_encode(const struct share *sh, struct kvs_buf *b)
{
    const struct row *rows = (const struct row *)(const void *)sh->rows.ptr;
    uint32_t n = (uint32_t)(sh->rows.len / sizeof *rows);

    kvs_buf_u8(b, VERSION);
    kvs_buf_u8(b, (uint8_t)sh->more);
    kvs_buf_u16(b, 0);
    kvs_buf_u32(b, n);
    for (uint32_t i = 0; i < n; i++) {
        kvs_buf_u32(b, rows[i].position_len);
        kvs_buf_u32(b, rows[i].json_len);
    }
    kvs_buf_append(b, sh->positions.ptr, sh->positions.len);
    kvs_buf_append(b, sh->json.ptr, sh->json.len);
}

static struct kvs_slice take_slice(struct kvs_reader *in)
{
    uint32_t len = kvs_read_u32(in);

    return len == UINT32_MAX ? kvs_slice(NULL, 0) : kvs_read_bytes(in, len);
}

static int read_query(struct kvs_reader *in, struct query *q)
{
    uint8_t version = kvs_read_u8(in);

    q->descending = kvs_read_u8(in) == 1;
    q->with_value = kvs_read_u8(in) == 1;
    q->read = kvs_read_u8(in) == 1 ? READ_UNCOMMITTED : READ_COMMITTED;
    q->table_id = kvs_read_u32(in);
    q->secondary_id = kvs_read_u32(in);
    q->limit = kvs_read_u64(in);
    q->max_bytes = kvs_read_u64(in);
    q->now_ms = kvs_read_u64(in);
    if (!in->failed && version != VERSION) {
        return KVS_EFORMAT;
    }
    q->prefix = take_slice(in);
    q->low = take_slice(in);
    q->high = take_slice(in);
    q->after = take_slice(in);
    return in->failed || q->limit == 0 || q->limit > KVS_LIST_LIMIT_MAX ? KVS_EINVAL : 0;
}

/* Reads the numbers of the partitions, which follow the query. */
static int read_partitions(struct kvs_reader *in, const struct table *t, uint8_t *only)
{
    for (uint32_t n = kvs_read_u32(in); n > 0; n--) {
        uint32_t number = kvs_read_u32(in);

        if (in->failed || number >= t->partition_count) {
            return KVS_EINVAL;
        }
        only[number] = 1;
    }
    return kvs_read_done(in) ? 0 : KVS_EINVAL;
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

void items_share(void *self, struct kvs_request *req)
{
    struct storage *s = self;
    const struct loop *loop = loop_here(s);
    struct list *l = kvs_arena_xcalloc(&req->arena, sizeof *l);
    struct kvs_reader in = kvs_read_begin(req->body);
    const struct table *t;
    uint8_t *only;
    int rc;

    l->svc = s;
    l->req = req;
    rc = read_query(&in, &l->q);
    if (rc != 0) {
        peer_refuse(s, req, rc, "items.share");
        return;
    }
    t = loop->map == NULL ? NULL : map_table_by_id(loop->map, l->q.table_id);
    if (t == NULL || naming_differs(req, t)) {
        /* One of the two maps is too old, so the other server should try again. */
        share_refuse(s, req, SHARE_NOT_LEADER);
        return;
    }
    only = kvs_arena_calloc(&req->arena, t->partition_count);
    if (only == NULL) {
        kvs_complete(s->host, req);
        return;
    }
    if (read_partitions(&in, t, only) != 0 || (l->q.secondary_id == 0 && !t->ordered)) {
        peer_refuse(s, req, KVS_EINVAL, "items.share");
        return;
    }
    l->q.only = only;
    l->q.first_id = t->first_id;
    l->q.naming = t->naming;
    if (list_begin_away(l, t) != 0) {
        kvs_no_memory(req);
        kvs_complete(s->host, req);
    }
}
