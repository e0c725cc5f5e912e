/* SPDX-License-Identifier: MIT
 *
 * The methods items.list and items.query: turns their parameters into a query, and starts it; see
 * list.h. The functions that take parameters return 0 after they have completed the request. */
#include "api/list/list.h"

/* A request whose parameters are being read. */
struct asking {
    struct storage *s;
    struct kvs_request *req;
    const struct table *t;
    uint32_t first; /* the index at which its PAGE_RUN begins */
    struct query q;
    const struct kvs_arg *args; /* of an operation; NULL for those of the request */
};

static const struct kvs_arg *arg_at(const struct asking *a, uint32_t index)
{
    return a->args != NULL ? &a->args[index] : kvs_arg_at(a->req, index);
}

static const struct kvs_arg *page_arg(const struct asking *a, uint32_t which)
{
    return arg_at(a, a->first + which);
}

static int is_given(const struct asking *a, uint32_t which)
{
    return page_arg(a, which)->text.ptr != NULL;
}

static int malformed(const struct asking *a, const char *detail)
{
    answer_malformed(a->s, a->req, detail);
    return 0;
}

/* ---- what both methods have ------------------------------------------------------------------ */

/* The shares select the members that the statistics need. */
static int take_stats(struct asking *a)
{
    struct kvs_slice of = page_arg(a, PAGE_STATS)->text, by = page_arg(a, PAGE_GROUP_BY)->text;
    struct query *q = &a->q;
    const char *detail;

    if (of.ptr == NULL && by.ptr == NULL) {
        return 1;
    }
    if (!q->counts) {
        return malformed(a, "stats and group_by need count=true");
    }
    q->stats = stats_parse(&a->req->arena, of, by, &detail);
    if (q->stats == NULL) {
        answer_unreadable(a->s, a->req, detail != NULL ? KVS_EINVAL : KVS_ENOMEM, detail);
        return 0;
    }
    q->stats_of = of;
    q->group_by = by;
    q->forms.select =
        of.ptr == NULL   ? by
        : by.ptr == NULL ? of
                         : kvs_slice_str(kvs_arena_xprintf(&a->req->arena, "%.*s,%.*s", (int)of.len,
                                                           of.ptr, (int)by.len, by.ptr));
    return 1;
}

static int take_forms(struct asking *a)
{
    struct query *q = &a->q;

    q->forms = (struct forms){.where = page_arg(a, PAGE_WHERE)->text,
                              .select = page_arg(a, PAGE_SELECT)->text};
    q->with_value = page_arg(a, PAGE_VALUES)->u != 0;
    q->counts = page_arg(a, PAGE_COUNT)->u != 0;
    if (q->forms.where.ptr != NULL) {
        q->hash = query_mix(q->hash, q->forms.where);
    }
    if (q->counts && (is_given(a, PAGE_LIMIT) || is_given(a, PAGE_SELECT))) {
        return malformed(a, "count=true returns no items, so it takes neither limit nor select");
    }
    if (!q->with_value && is_given(a, PAGE_SELECT)) {
        return malformed(
            a, "select returns a part of each value, so it cannot be combined with values=false");
    }
    return take_stats(a) && !answer_bad_forms(a->s, a->req, &q->forms);
}

static void take_limits(struct asking *a)
{
    uint64_t *page = a->q.page.of, bytes = page_arg(a, PAGE_MAX_BYTES)->u;
    int is_bounded = a->q.counts || is_given(a, PAGE_WHERE) || is_given(a, PAGE_MAX_EXAMINED);

    page[MEASURE_ITEMS] =
        is_given(a, PAGE_LIMIT) ? page_arg(a, PAGE_LIMIT)->u : KVS_LIST_LIMIT_DEFAULT;
    /* A page stays in memory until the client has read it. */
    page[MEASURE_BYTES] = bytes < KVS_LIST_BYTES_MAX ? bytes : KVS_LIST_BYTES_MAX;
    page[MEASURE_ENTRIES] = is_bounded ? EXAMINED_DEFAULT : UNLIMITED;
    page[MEASURE_COST] = is_bounded || is_given(a, PAGE_SELECT) ? PAGE_COST_MAX : UNLIMITED;
    if (a->q.counts) {
        page[MEASURE_ITEMS] = UNLIMITED;
    }
    if (is_given(a, PAGE_MAX_EXAMINED)) {
        page[MEASURE_ENTRIES] = page_arg(a, PAGE_MAX_EXAMINED)->u;
    }
}

static int take_partition(struct asking *a)
{
    struct kvs_slice key = page_arg(a, PAGE_PARTITION_KEY)->text;
    struct query *q = &a->q;

    if (is_given(a, PAGE_EXACT) && page_arg(a, PAGE_EXACT)->u == 0) {
        return malformed(a,
                         "exact=false is not supported, because a partition_key always returns "
                         "only its own items. To list other items, too, leave out partition_key");
    }
    if (is_given(a, PAGE_EXACT) && key.ptr == NULL) {
        return malformed(a, "exact needs a partition_key");
    }
    if (is_given(a, PAGE_EXACT)) {
        q->hash = query_mix(q->hash, key);
    }
    if (key.ptr != NULL) {
        q->scope.owner = key;
        q->single = 1;
        q->partition = table_partition(a->t, key);
    }
    return 1;
}

static int take_cursor(struct asking *a)
{
    struct query *q = &a->q;
    struct cursor c;
    int rc;

    q->is_backward = (uint32_t)is_given(a, PAGE_BEFORE);
    q->cursor = page_arg(a, q->is_backward ? PAGE_BEFORE : PAGE_CURSOR)->text;
    if (q->cursor.ptr == NULL) {
        return 1;
    }
    if (q->is_backward && is_given(a, PAGE_CURSOR)) {
        return malformed(
            a, "give either `cursor` for the next page, or `before` for the previous one");
    }
    rc = cursor_read(a->s, &a->req->arena, q->cursor, &c);
    if (rc != 0) {
        answer_unreadable(
            a->s, a->req, rc,
            "this is not a cursor of this cluster: use `next` of the previous response, unchanged");
        return 0;
    }
    if (c.table_id != a->t->first_id && table_was_renamed(a->t)) { /* N5 */
        kvs_refuse(a->req, 410, "table_replaced",
                   "the cursor belongs to a table that '%s' has replaced: start again without it",
                   a->t->name);
        kvs_complete(a->s->host, a->req);
        return 0;
    }
    q->is_sparse = c.query == hash_sparse(q->hash);
    c.query = q->is_sparse ? q->hash : c.query;
    if (c.table_id != a->t->first_id || c.secondary_id != q->scope.secondary_id ||
        (c.query != q->hash && c.query != hash_flipped(q->hash))) {
        return malformed(a,
                         "the cursor belongs to another query: send the same parameters with it");
    }
    q->after = c.position;
    q->includes_after = q->is_backward == (c.query == q->hash);
    q->descending ^= q->is_backward;
    return 1;
}

/* Leaves a list of one partition to its leader on another server. */
static void send_to_leader(const struct asking *a)
{
    struct route r = {.svc = a->s, .req = a->req, .partition = a->q.partition};

    route_to_leader(&r, a->t, "the leader of this partition cannot be reached");
}

static void single_begin(const struct asking *a)
{
    struct list *l;

    if (owner_of(loop_here(a->s)->map, a->t, a->q.partition) != OWNER_HERE) {
        send_to_leader(a);
        return;
    }
    l = list_new(a->s, a->req, a->t, &a->q);
    if (l != NULL) {
        l->owners[a->q.partition] = OWNER_HERE;
        list_begin(l, a->t);
    }
}

/* R26. A page that may examine many entries is left to the leaders, which share that work. */
static int may_borrow(const struct query *q, const struct map *m, const struct table *t)
{
    int has_follower = 0;

    if (query_is_bounded(q) || q->read != READ_COMMITTED) {
        return 0;
    }
    for (uint32_t i = 0; i < t->partition_count; i++) {
        const struct placement *pl = &t->placements[i];

        if (pl->leader != m->me && !placement_allows_loan(m, pl)) {
            return 0;
        }
        has_follower |= pl->leader != m->me;
    }
    return has_follower;
}

static void begin(struct asking *a)
{
    const struct map *m = loop_here(a->s)->map;
    struct query *q = &a->q;

    if (q->single) {
        single_begin(a);
        return;
    }
    ranks_choose(q, a->t->partition_count);
    sweep_choose(q, m, a->t->partition_count);
    q->borrows = (uint32_t)may_borrow(q, m, a->t);
    list_begin_whole(a->s, a->req, a->t, q);
}

/* Goes on with a query whose range is known. */
static void take_page_and_begin(struct asking *a)
{
    struct query *q = &a->q;

    q->table_id = a->t->id;
    q->read = versions_read(a->req, a->first + PAGE_READ);
    q->is_from_any = page_arg(a, PAGE_READ)->u == READ_ANY;
    q->is_live = (uint32_t)kvs_slice_eq_str(page_arg(a, PAGE_ACCEPT)->text, MEDIA_LIVE_LINES);
    q->ndjson = q->is_live || accepted_form(page_arg(a, PAGE_ACCEPT)->text) == ACCEPTS_NDJSON;
    q->is_lean = accepted_form(page_arg(a, PAGE_ACCEPT)->text) == ACCEPTS_LEAN;
    q->now_ms = kvs_now_ms(a->s->host);
    if (!take_partition(a) || !take_forms(a)) {
        return;
    }
    take_limits(a);
    if (take_cursor(a)) {
        begin(a);
    }
}

/* ---- lists ----------------------------------------------------------------------------------- */

static int take_keys(struct asking *a)
{
    static const uint32_t HASHED[] = {LIST_PREFIX, LIST_START, LIST_END, LIST_PARTITION_KEY};
    struct query *q = &a->q;

    if (!a->t->ordered) {
        return malformed(
            a, "this table has a hash index, which is not ordered: items can only be read by key");
    }
    a->first = LIST_ORDER;
    q->descending = page_arg(a, PAGE_ORDER)->u == ORDER_DESCENDING;
    q->hash = q->descending ? 4 : 1;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(HASHED); i++) {
        q->hash = query_mix(q->hash, arg_at(a, HASHED[i])->text);
    }
    scope_of_keys(&q->scope, &a->req->arena, arg_at(a, LIST_PREFIX)->text,
                  arg_at(a, LIST_START)->text, arg_at(a, LIST_END)->text);
    return 1;
}

void items_list(void *self, struct kvs_request *req)
{
    struct asking a = {.s = self, .req = req, .t = route_table(self, req, LIST_MAP_VERSION)};

    if (a.t != NULL && take_keys(&a)) {
        take_page_and_begin(&a);
    }
}

/* ---- index queries --------------------------------------------------------------------------- */

static int take_index(struct asking *a)
{
    static const uint32_t HASHED[] = {QUERY_EQ, QUERY_FROM, QUERY_TO, QUERY_PARTITION_KEY};
    struct query *q = &a->q;

    a->first = QUERY_ORDER;
    q->descending = page_arg(a, PAGE_ORDER)->u == ORDER_DESCENDING;
    q->hash = 2 + q->descending;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(HASHED); i++) {
        q->hash = query_mix(q->hash, arg_at(a, HASHED[i])->text);
    }
    return scope_of_index(&q->scope, a->s, a->req, a->t, arg_at(a, QUERY_INDEX), &q->hash);
}

void items_query(void *self, struct kvs_request *req)
{
    struct asking a = {.s = self, .req = req, .t = route_table(self, req, QUERY_MAP_VERSION)};

    if (a.t != NULL && take_index(&a)) {
        take_page_and_begin(&a);
    }
}

/* ---- operations ------------------------------------------------------------------------------ */

int query_of_operation(struct storage *s, struct kvs_request *req, const struct table *t,
                       const struct kvs_arg *args, int has_index, struct query *ret)
{
    struct asking a = {.s = s, .req = req, .t = t, .args = args};

    if (!(has_index ? take_index(&a) : take_keys(&a)) || !take_partition(&a) || !take_forms(&a)) {
        return 0;
    }
    a.q.page.of[MEASURE_ITEMS] = is_given(&a, PAGE_LIMIT) ? page_arg(&a, PAGE_LIMIT)->u : UNLIMITED;
    *ret = a.q;
    return 1;
}
