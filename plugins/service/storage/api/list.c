/* SPDX-License-Identifier: MIT
 *
 * Lists and index queries in a single order over all partitions; see api.h.
 *
 * Each loop merges its own partitions and writes at most one page (list_share.c). So does every
 * other server that leads partitions of the table (list_away.c). When all of them have finished,
 * their pages are merged into the response. */
#include "api/list.h"
#include "kvs/levels.h"

const struct kvs_mem_tag list_memory = {"storage.lists"};

/* ---- merging --------------------------------------------------------------------------------- */

/* A buffer has no memory if all its pieces are empty. */
static struct kvs_slice piece_of(const struct kvs_buf *b, uint32_t at, uint32_t len)
{
    return kvs_slice(len == 0 ? "" : b->ptr + at, len);
}

static struct kvs_slice position_of_row(const struct share *sh, const struct row *row)
{
    return piece_of(&sh->positions, row->position_at, row->position_len);
}

static struct kvs_slice json_of_row(const struct share *sh, const struct row *row)
{
    return piece_of(&sh->json, row->json_at, row->json_len);
}

static int row_compare(const struct share *a, const struct share *b)
{
    return kvs_slice_cmp(position_of_row(a, a->next), position_of_row(b, b->next));
}

/* Returns the share that has the next row. *ret_stop is set if all rows of a share have been
 * merged, but its partitions have more: the next row could be one of those, so the page must
 * end. */
static struct share *next_share(struct list *l, int *ret_stop)
{
    struct share *best = NULL;

    *ret_stop = 0;
    for (uint32_t i = 0; i < l->share_count; i++) {
        struct share *sh = &l->shares[i];
        int c;

        if (sh->next == sh->end) {
            *ret_stop |= (int)sh->more;
            continue;
        }
        c = best == NULL ? -1 : row_compare(sh, best);
        if (best == NULL || (l->q.descending ? c > 0 : c < 0)) {
            best = sh;
        }
    }
    return best;
}

static void put_next(struct list *l, struct kvs_buf *b, struct kvs_slice last)
{
    struct cursor c = {.query = l->q.hash,
                       .table_id = l->q.first_id,
                       .secondary_id = l->q.secondary_id,
                       .position = last};
    const char *text = cursor_make(l->svc, &l->req->arena, &c);

    if (text == NULL) {
        b->failed = 1;
    } else if (l->q.ndjson) {
        kvs_response_header(l->req, "KVS-Next", text);
    } else {
        kvs_buf_printf(b, ",\"next\":\"%s\"", text);
    }
}

static void shares_begin(struct list *l)
{
    for (uint32_t i = 0; i < l->share_count; i++) {
        struct share *one = &l->shares[i];

        one->next = (const struct row *)(const void *)one->rows.ptr;
        one->end = one->next == NULL ? NULL : one->next + one->rows.len / sizeof *one->next;
    }
}

static void merge(struct list *l, struct kvs_buf *b)
{
    struct kvs_slice last = l->q.after;
    struct share *sh;
    uint64_t n = 0;
    int stop = 0;

    shares_begin(l);
    kvs_buf_append_str(b, l->q.ndjson ? "" : "{\"items\":[");
    while ((sh = next_share(l, &stop)) != NULL && !stop && n < l->q.limit &&
           (n == 0 || b->len < l->q.max_bytes)) {
        const struct row *row = sh->next++;

        kvs_buf_append_str(b, n > 0 && !l->q.ndjson ? "," : "");
        kvs_buf_append(b, json_of_row(sh, row).ptr, row->json_len);
        kvs_buf_append_str(b, l->q.ndjson ? "\n" : "");
        last = position_of_row(sh, row);
        n++;
    }
    kvs_buf_append_str(b, l->q.ndjson ? "" : "]");
    if (sh != NULL || stop) {
        put_next(l, b, last);
    }
    kvs_buf_append_str(b, l->q.ndjson ? "" : "}\n");
}

/* Merges the rows of this server's loops. The server that requested them merges the rows of all
 * servers. */
static void merge_away(struct list *l, struct kvs_buf *b)
{
    struct share all = {.list = l};
    struct share *sh;
    uint64_t n = 0;
    int stop = 0;

    shares_begin(l);
    kvs_buf_init(&all.json, l->svc->host, &list_memory);
    kvs_buf_init(&all.positions, l->svc->host, &list_memory);
    kvs_buf_init(&all.rows, l->svc->host, &list_memory);
    while ((sh = next_share(l, &stop)) != NULL && !stop && n < l->q.limit &&
           (n == 0 || all.json.len < l->q.max_bytes)) {
        const struct row *row = sh->next++;
        struct row moved = *row;

        moved.position_at = (uint32_t)all.positions.len;
        moved.json_at = (uint32_t)all.json.len;
        kvs_buf_append(&all.positions, position_of_row(sh, row).ptr, row->position_len);
        kvs_buf_append(&all.json, json_of_row(sh, row).ptr, row->json_len);
        kvs_buf_append(&all.rows, &moved, sizeof moved);
        n++;
    }
    all.more = sh != NULL || stop;
    share_encode(&all, b);
    b->failed |= all.json.failed || all.positions.failed || all.rows.failed;
    kvs_buf_fini(&all.json);
    kvs_buf_fini(&all.positions);
    kvs_buf_fini(&all.rows);
}

static void shares_free(struct list *l)
{
    for (uint32_t i = 0; i < l->share_count; i++) {
        kvs_buf_fini(&l->shares[i].json);
        kvs_buf_fini(&l->shares[i].positions);
        kvs_buf_fini(&l->shares[i].rows);
        kvs_buf_fini(&l->shares[i].after);
        kvs_buf_fini(&l->shares[i].asked);
    }
}

static void respond(struct list *l)
{
    struct kvs_buf b;

    kvs_buf_init(&b, l->svc->host, &list_memory);
    if (l->away) {
        merge_away(l, &b);
    } else {
        merge(l, &b);
    }
    kvs_response_header(l->req, "Vary", "Accept");
    kvs_respond_buf(l->req, 200,
                    l->away       ? "application/octet-stream"
                    : l->q.ndjson ? NDJSON
                                  : "application/json",
                    &b);
}

static void answer_list(struct gather *g)
{
    struct list *l = KVS_CONTAINER_OF(g, struct list, gather);
    struct kvs_request *req = l->req;
    uint32_t building = 0, gone = 0, not_leader = 0, too_few = 0, no_memory = 0, undecided = 0;

    for (uint32_t i = 0; i < l->share_count; i++) {
        building |= l->shares[i].building;
        gone |= l->shares[i].gone;
        not_leader |= l->shares[i].not_leader;
        too_few |= l->shares[i].too_few;
        no_memory |= l->shares[i].no_memory;
        undecided |= l->shares[i].undecided;
    }
    if (not_leader && !gone) {
        shares_free(l);
        answer_unread(l->svc, req, (int)too_few,
                      "a partition of the table has no leader that can be reached");
        return;
    }
    if (undecided && !gone) {
        shares_free(l);
        answer_undecided(l->svc, req);
        return;
    }
    if (l->away && (gone || building)) {
        shares_free(l);
        share_refuse(l->svc, req, gone ? SHARE_GONE : SHARE_BUILDING);
        return;
    }
    if (gone) {
        kvs_refuse(req, 404, "table_not_found", "the table was deleted");
    } else if (building) {
        kvs_postpone(req, 503, "index_building", 1000,
                     "the index is still being built: try again soon. That pauses while a server "
                     "is at its memory_limit");
    } else if (no_memory) {
        kvs_no_memory(req);
    } else {
        respond(l);
    }
    shares_free(l);
    kvs_response_header(req, "KVS-Served-By", l->svc->host->node_id);
    kvs_complete(l->svc->host, req);
}

static void share_arrives(struct kvs_task *task)
{
    struct share *sh = KVS_CONTAINER_OF(task, struct share, task);

    if (share_run(sh)) {
        kvs_post(sh->list->svc->host, sh->loop, task);
    } else {
        gather_answered(&sh->list->gather);
    }
}

static void share_init(struct list *l, struct share *sh, uint32_t loop)
{
    sh->list = l;
    sh->loop = loop;
    sh->task.run = share_arrives;
    kvs_buf_init(&sh->json, l->svc->host, &list_memory);
    kvs_buf_init(&sh->positions, l->svc->host, &list_memory);
    kvs_buf_init(&sh->rows, l->svc->host, &list_memory);
    kvs_buf_init(&sh->after, l->svc->host, &list_memory);
    kvs_buf_init(&sh->asked, l->svc->host, &list_memory);
}

/* The task that reads the rows of `loop`. In the array, the shares of loops come before those of
 * other servers. */
static struct kvs_task *share_of(struct gather *g, uint32_t loop)
{
    struct list *l = KVS_CONTAINER_OF(g, struct list, gather);
    struct share *sh = &l->shares[l->q.single ? 0 : loop];

    return sh->loop == loop ? &sh->task : NULL;
}

static void list_run(struct list *l)
{
    gather_begin(&l->gather, l->svc, l->share_count, answer_list);
    for (uint32_t i = 0; i < l->share_count; i++) {
        if (l->shares[i].away.call.peer != NULL) {
            gather_away(l->svc, &l->shares[i].away);
        }
    }
    gather_here(&l->gather, share_of);
}

/* Creates a share for each loop, and for each other server that leads partitions of the table. */
static int shares_make(struct list *l, const struct table *t)
{
    struct storage *s = l->svc;
    const struct map *m = loop_here(s)->map;
    uint32_t loops = l->q.single ? 1 : s->host->loop_count;

    l->shares = kvs_arena_alloc(&l->req->arena, (loops + m->node_count) * sizeof *l->shares);
    if (l->shares == NULL) {
        return KVS_ENOMEM;
    }
    memset(l->shares, 0, (loops + m->node_count) * sizeof *l->shares);
    for (uint32_t i = 0; i < loops; i++) {
        share_init(l, &l->shares[i], l->q.single ? loop_of(s, l->q.table_id, l->q.partition) : i);
    }
    l->share_count = loops;
    for (uint32_t i = 0; !l->q.single && !l->away && i < m->node_count; i++) {
        struct share *sh = &l->shares[l->share_count];

        if ((int)i == m->me || !node_leads(t, i)) {
            continue;
        }
        share_init(l, sh, 0);
        l->share_count++;
        if (share_make_away(sh, t, m, i) != 0) {
            shares_free(l);
            return KVS_ENOMEM;
        }
    }
    return 0;
}

/* Marks the partitions that this server leads. The others are read by their leaders. */
static int partitions_place(struct list *l, const struct table *t)
{
    const struct map *m = loop_here(l->svc)->map;
    uint8_t *only = kvs_arena_alloc(&l->req->arena, t->partition_count);

    for (uint32_t i = 0; only != NULL && i < t->partition_count; i++) {
        int owner = owner_of(m, t, i);

        if (owner == OWNER_NONE) {
            return KVS_ENOTLEADER;
        }
        only[i] = owner == OWNER_HERE;
    }
    l->q.only = only;
    return only == NULL ? KVS_ENOMEM : 0;
}

static void begin(struct storage *s, struct kvs_request *req, const struct table *t,
                  const struct query *q)
{
    struct list *l;
    int rc;

    if (q->single && owner_of(loop_here(s)->map, t, q->partition) != OWNER_HERE) {
        struct route r = {.svc = s, .req = req, .partition = q->partition};

        if (q->owner.ptr != NULL && t->limits.feature_level < KVS_LEVEL_EXACT_LISTS) {
            kvs_refuse(req, 409, "upgrade_unfinished",
                       "exact needs feature level %u: upgrade the servers that GET /v1/cluster "
                       "names in feature_level_held_by",
                       KVS_LEVEL_EXACT_LISTS);
            kvs_complete(s->host, req);
            return;
        }
        route_to_leader(&r, t, "the leader of this partition cannot be reached");
        return;
    }
    l = kvs_arena_xcalloc(&req->arena, sizeof *l);
    l->svc = s;
    l->req = req;
    l->q = *q;
    rc = q->single ? 0 : partitions_place(l, t);
    if (rc == KVS_ENOTLEADER) {
        answer_no_leader(s, req, "a partition of the table has no leader at the moment");
        return;
    }
    if (rc == 0) {
        rc = shares_make(l, t);
    }
    if (rc != 0) {
        kvs_no_memory(req);
        kvs_complete(s->host, req);
        return;
    }
    list_run(l);
}

int list_begin_away(struct list *l, const struct table *t)
{
    int rc;

    l->away = 1;
    rc = shares_make(l, t);
    if (rc == 0) {
        list_run(l);
    }
    return rc;
}

/* ---- parameters ------------------------------------------------------------------------------ */

static uint64_t mix(uint64_t hash, struct kvs_slice s)
{
    return kvs_hash64(s.ptr == NULL ? kvs_slice("", 0) : s, hash * 31 + (s.ptr != NULL));
}

/* Reads the cursor parameter. Returns 0, or KVS_EINVAL after answering the request. */
static int take_cursor(struct storage *s, struct kvs_request *req, const struct table *t,
                       struct query *q, uint32_t arg)
{
    struct kvs_slice text = kvs_arg(req, arg);
    struct cursor c;
    int rc;

    if (text.ptr == NULL) {
        return 0;
    }
    rc = cursor_read(s, &req->arena, text, &c);
    if (rc != 0) {
        answer_unreadable(
            s, req, rc,
            "this is not a cursor of this cluster: use `next` of the previous response, unchanged");
        return KVS_EINVAL;
    }
    if (c.table_id != q->first_id && table_was_renamed(t)) { /* N5 */
        kvs_refuse(req, 410, "table_replaced",
                   "the cursor belongs to a table that '%s' has replaced: start again without it",
                   t->name);
        kvs_complete(s->host, req);
        return KVS_EINVAL;
    }
    if (c.table_id != q->first_id || c.secondary_id != q->secondary_id || c.query != q->hash) {
        answer_malformed(s, req,
                         "the cursor belongs to another query: send the same parameters with it");
        return KVS_EINVAL;
    }
    q->after = c.position;
    return 0;
}

/* Returns 0, or KVS_EINVAL after answering the request. */
static int take_partition(struct storage *s, struct kvs_request *req, const struct table *t,
                          struct query *q)
{
    int is_list = q->secondary_id == 0;
    struct kvs_slice key = kvs_arg(req, is_list ? LIST_PARTITION_KEY : QUERY_PARTITION_KEY);

    if (req->args[is_list ? LIST_EXACT : QUERY_EXACT].u != 0) {
        if (key.ptr == NULL) {
            answer_malformed(s, req, "exact needs a partition_key");
            return KVS_EINVAL;
        }
        q->owner = key;
        q->hash = mix(q->hash, key);
    }
    if (key.ptr != NULL) {
        q->single = 1;
        q->partition = table_partition(t, key);
    }
    return 0;
}

/* Limits the size of a page, because it is written in one go and stays in memory until the client
 * has read it. */
static uint64_t page_bytes(const struct kvs_request *req, uint32_t arg)
{
    return req->args[arg].u < KVS_LIST_BYTES_MAX ? req->args[arg].u : KVS_LIST_BYTES_MAX;
}

void items_list(void *self, struct kvs_request *req)
{
    struct storage *s = self;
    const struct table *t = route_table(s, req, LIST_MAP_VERSION);
    struct query q = {0};

    if (t == NULL) {
        return;
    }
    if (!t->ordered) {
        answer_malformed(
            s, req,
            "this table has a hash index, which is not ordered: items can only be read by key");
        return;
    }
    q.table_id = t->id;
    q.first_id = t->first_id;
    q.naming = t->naming;
    q.prefix = kvs_arg(req, LIST_PREFIX);
    q.low = kvs_arg(req, LIST_START);
    q.high = kvs_arg(req, LIST_END);
    q.hash = mix(mix(mix(mix(1, q.prefix), q.low), q.high), kvs_arg(req, LIST_PARTITION_KEY));
    if (q.prefix.ptr != NULL && (q.low.ptr == NULL || kvs_slice_cmp(q.low, q.prefix) < 0)) {
        q.low = q.prefix;
    }
    q.with_value = req->args[LIST_VALUES].u != 0;
    q.limit = req->args[LIST_LIMIT].u;
    q.max_bytes = page_bytes(req, LIST_MAX_BYTES);
    q.read = versions_read(req, LIST_READ);
    q.ndjson = (uint32_t)accepts_ndjson(kvs_arg(req, LIST_ACCEPT));
    q.now_ms = kvs_now_ms(s->host);
    if (take_partition(s, req, t, &q) == 0 && take_cursor(s, req, t, &q, LIST_CURSOR) == 0) {
        begin(s, req, t, &q);
    }
}

/* The position of a value in the index, allocated in the arena. ptr is NULL if the request was
 * answered with an error. */
static struct kvs_slice position_of(struct storage *s, struct kvs_request *req,
                                    const struct secondary_def *def, struct kvs_slice text)
{
    char encoded[KVS_INDEX_KEY_SIZE_MAX];
    struct kvs_slice position = {NULL, 0};
    struct kvs_buf b;
    size_t len;

    if (secondary_encode(def->type, text, encoded, &len) != 0) {
        answer_malformed(s, req,
                         def->type == SECONDARY_NUMBER
                             ? "eq, from and to must be numbers for a number index"
                             : "eq, from and to must be at most 512 bytes long");
        return position;
    }
    kvs_buf_init(&b, s->host, &list_memory);
    partition_position(&b, def->type, kvs_slice(encoded, len));
    if (!b.failed) {
        position = kvs_slice(kvs_arena_strdup(&req->arena, kvs_buf_slice(&b)), b.len);
    }
    kvs_buf_fini(&b);
    if (position.ptr == NULL) {
        kvs_no_memory(req);
        kvs_complete(s->host, req);
    }
    return position;
}

/* Returns the first position after all those that begin with `p`, the position of a value. ptr is
 * NULL if the request was answered with an error. */
static struct kvs_slice behind(struct storage *s, struct kvs_request *req, struct kvs_slice p)
{
    char *next = kvs_arena_alloc(&req->arena, p.len);
    size_t n = p.len;

    if (next == NULL) {
        kvs_complete(s->host, req);
        return kvs_slice(NULL, 0);
    }
    memcpy(next, p.ptr, n);
    while ((uint8_t)next[n - 1] == 0xff) { /* no position consists only of 0xff */
        n--;
    }
    next[n - 1] = (char)((uint8_t)next[n - 1] + 1);
    return kvs_slice(next, n);
}

/* Converts eq, from and to into bounds. Returns 0, or KVS_EINVAL after answering the request. */
static int take_bounds(struct storage *s, struct kvs_request *req, const struct secondary_def *def,
                       struct query *q)
{
    struct kvs_slice eq = kvs_arg(req, QUERY_EQ), from = kvs_arg(req, QUERY_FROM);
    struct kvs_slice to = kvs_arg(req, QUERY_TO);

    if (eq.ptr != NULL && (from.ptr != NULL || to.ptr != NULL)) {
        answer_malformed(s, req, "give either eq, or from and to");
        return KVS_EINVAL;
    }
    if (eq.ptr != NULL) {
        q->low = position_of(s, req, def, eq);
        q->high = q->low.ptr == NULL ? q->low : behind(s, req, q->low);
        return q->high.ptr == NULL ? KVS_EINVAL : 0;
    }
    if (from.ptr != NULL) {
        q->low = position_of(s, req, def, from);
        if (q->low.ptr == NULL) {
            return KVS_EINVAL;
        }
    }
    if (to.ptr != NULL) {
        q->high = position_of(s, req, def, to);
        if (q->high.ptr == NULL) {
            return KVS_EINVAL;
        }
    }
    return 0;
}

static const struct secondary_def *find_index(const struct table *t, struct kvs_slice name)
{
    for (uint32_t i = 0; i < t->secondary_count; i++) {
        if (kvs_slice_eq_str(name, t->secondaries[i].name)) {
            return &t->secondaries[i];
        }
    }
    return NULL;
}

void items_query(void *self, struct kvs_request *req)
{
    struct storage *s = self;
    const struct table *t = route_table(s, req, QUERY_MAP_VERSION);
    const struct secondary_def *def;
    struct query q = {0};

    if (t == NULL) {
        return;
    }
    def = find_index(t, kvs_arg(req, QUERY_INDEX));
    if (def == NULL) {
        kvs_refuse(req, 404, "index_not_found",
                   "the table has no such index: see GET /v1/tables/%s", t->name);
        kvs_complete(s->host, req);
        return;
    }
    q.table_id = t->id;
    q.first_id = t->first_id;
    q.naming = t->naming;
    q.secondary_id = def->id;
    q.descending = req->args[QUERY_ORDER].u == ORDER_DESCENDING;
    q.hash = mix(mix(mix(mix(2 + q.descending, kvs_arg(req, QUERY_EQ)), kvs_arg(req, QUERY_FROM)),
                     kvs_arg(req, QUERY_TO)),
                 kvs_arg(req, QUERY_PARTITION_KEY));
    q.with_value = req->args[QUERY_VALUES].u != 0;
    q.limit = req->args[QUERY_LIMIT].u;
    q.max_bytes = page_bytes(req, QUERY_MAX_BYTES);
    q.read = versions_read(req, QUERY_READ);
    q.ndjson = (uint32_t)accepts_ndjson(kvs_arg(req, QUERY_ACCEPT));
    q.now_ms = kvs_now_ms(s->host);
    if (take_partition(s, req, t, &q) == 0 && take_bounds(s, req, def, &q) == 0 &&
        take_cursor(s, req, t, &q, QUERY_CURSOR) == 0) {
        begin(s, req, t, &q);
    }
}
