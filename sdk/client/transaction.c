/* SPDX-License-Identifier: MIT
 *
 * Transactions that are functions; see kvs_transaction_run in kvs/client.h, and "Transactions" in
 * protocol.md. */
#include "commit.h"

/* Those of earlier runs and of this one. A transaction has at most half as many. */
#define ENTRIES_MAX       2000u
#define CHECKED_ITEMS_MAX 2u  /* up to this many known items, a read simply checks them all */
#define HELD_PAUSE_MS     20u /* in case a server refuses to let a function wait */
#define NO_VERSION        "00000000000000000000000000000000"

/* What the function's own writes have made of an item. */
enum own { OWN_NOTHING, OWN_KNOWN, OWN_COMPUTED };

enum mark {
    MARK_NONE = 0,
    MARK_ANY = 1,       /* all entries have it */
    MARK_KNOWN = 2,     /* `item` was read; all such items are of one moment */
    MARK_USED = 4,      /* the function has seen `item` */
    MARK_WRITTEN = 8,   /* the function has a write or check for it */
    MARK_WANTED = 16,   /* the next read gets it */
    MARK_RESERVED = 32, /* it must be released */
    MARK_CHANGED = 64   /* the function has a write for it */
};

/* An item that this run or an earlier one has used, or such a query. The result of a query has a
 * version, so it is checked like an item. */
struct entry {
    struct entry *next;
    const char *table;
    /* An item always has a partition key. The key of a query is the beginning of its line. */
    struct kvs_slice key, partition_key;
    int is_query;
    struct kvs_slice result; /* of a query that is known: its line of the response */
    uint32_t marks;
    enum own own;
    const struct kvs_item *item, *own_item; /* NULL if it does not exist */
};

struct kvs_tx {
    struct kvs_client *client;
    uint64_t timeout_ms;
    struct kvs_arena arena; /* of the entries */
    struct entry *entries, **last;
    uint32_t entry_count;
    int may_reserve;

    /* The current run. */
    struct record *memory; /* has its own items, and as parts the results of its reads */
    struct commit writes;
    struct kvs_result *error; /* the first failure, or NULL */
    int has_conflict;         /* an item that it needs has changed or is held */
    struct json_t *logs;      /* how far they were committed at the moment of its reads; or NULL */
    char reservation[40];
};

/* ---- entries --------------------------------------------------------------------------------- */

/* Makes the run fail, unless it already has. Returns its code. */
static int fail(struct kvs_tx *tx, struct kvs_result *take_error)
{
    if (tx->error == NULL) {
        tx->error = take_error;
    } else {
        kvs_result_free(take_error);
    }
    return tx->error->code;
}

static struct entry *entry_add(struct kvs_tx *tx, const char *table, struct kvs_slice key,
                               struct kvs_slice partition_key)
{
    struct entry *e = kvs_arena_alloc(&tx->arena, sizeof *e);

    if (e == NULL) {
        return NULL;
    }
    *e = (struct entry){
        .table = kvs_arena_strdup(&tx->arena, kvs_slice_str(table)),
        .key = {kvs_arena_strdup(&tx->arena, key), key.len},
        .partition_key = {kvs_arena_strdup(&tx->arena, partition_key), partition_key.len},
        .marks = MARK_ANY};
    if (e->table == NULL || e->key.ptr == NULL || e->partition_key.ptr == NULL) {
        return NULL;
    }
    *tx->last = e;
    tx->last = &e->next;
    tx->entry_count++;
    return e;
}

/* Finds or adds an entry. Returns NULL if the run has failed. */
static struct entry *entry_find(struct kvs_tx *tx, const char *table, struct kvs_slice key,
                                struct kvs_slice partition_key, int is_query)
{
    struct entry *e;

    for (e = tx->entries; e != NULL; e = e->next) {
        if (kvs_slice_eq(e->key, key) && kvs_slice_eq(e->partition_key, partition_key) &&
            strcmp(e->table, table) == 0 && e->is_query == is_query) {
            return e;
        }
    }
    if (tx->entry_count == ENTRIES_MAX) {
        (void)fail(tx, result_refusal(KVS_ETOOBIG, "too_large",
                                      "a transaction can have at most 1000 operations"));
        return NULL;
    }
    e = entry_add(tx, table, key, partition_key);
    if (e == NULL) {
        (void)fail(tx, record_no_memory());
        return NULL;
    }
    e->is_query = is_query;
    return e;
}

/* Checks an operation, and finds or adds its item. Returns NULL if the run has failed. */
static struct entry *entry_of(struct kvs_tx *tx, const char *table, const struct kvs_op *op)
{
    struct kvs_slice partition_key = op->partition_key;
    const struct kvs_result *why = &tx->memory->r;

    within_apply(&tx->memory->arena, &table, &partition_key);
    partition_key = partition_key.ptr != NULL ? partition_key : op->key;
    if (tx->error == NULL && op_check(tx->memory, table, op) != 0) {
        (void)fail(tx, result_refusal(why->code, why->problem, why->detail));
    }
    return tx->error != NULL ? NULL : entry_find(tx, table, op->key, partition_key, 0);
}

static void add_query(struct commit *m, const struct entry *e, uint32_t kind)
{
    const char *version = e->item == NULL ? NO_VERSION : e->item->version;

    commit_add_query(m, e->table, e->partition_key.len > 0 ? e->partition_key : kvs_slice(NULL, 0),
                     e->key, kind == KVS_OP_CHECK ? version : NULL);
}

/* Appends a get for each entry with this mark, or a check that it is still as it was read. */
static void add_marked(const struct kvs_tx *tx, struct commit *m, enum mark mark, uint32_t kind)
{
    for (const struct entry *e = tx->entries; e != NULL; e = e->next) {
        struct kvs_op op = {.kind = kind, .key = e->key};

        if (!kvs_slice_eq(e->key, e->partition_key)) {
            op.partition_key = e->partition_key;
        }
        if (kind == KVS_OP_CHECK) {
            op.flags = e->item == NULL ? KVS_OP_IF_ABSENT : 0;
            op.if_version = e->item == NULL ? NULL : e->item->version;
        }
        if ((e->marks & mark) != 0 && e->is_query) {
            add_query(m, e, kind);
        } else if ((e->marks & mark) != 0) {
            commit_add(m, e->table, &op);
        }
    }
}

static void unmark(struct kvs_tx *tx, enum mark mark)
{
    for (struct entry *e = tx->entries; e != NULL; e = e->next) {
        e->marks &= ~(uint32_t)mark;
    }
}

/* ---- requests -------------------------------------------------------------------------------- */

/* Begins a request with a get or check for each entry that has this mark. */
static void request_init(const struct kvs_tx *tx, struct commit *m, enum mark mark, uint32_t kind)
{
    commit_init(m, tx->timeout_ms);
    m->is_of_function = 1;
    add_marked(tx, m, mark, kind);
}

static struct kvs_result *request_run(const struct kvs_tx *tx, struct commit *take_m)
{
    struct kvs_result *r = commit_run(tx->client, take_m);

    commit_fini(take_m);
    return r;
}

/* Ends what is left of the reservation. If this fails, it ends by itself. */
static void release(struct kvs_tx *tx)
{
    struct commit m;

    request_init(tx, &m, MARK_RESERVED, KVS_OP_CHECK);
    if (m.table == NULL) {
        commit_fini(&m);
        return;
    }
    m.timeout_ms = tx->timeout_ms < COMMIT_RESERVE_MS ? tx->timeout_ms : COMMIT_RESERVE_MS;
    m.reservation = tx->reservation;
    m.is_shielded = 1;
    kvs_result_free(request_run(tx, &m));
    unmark(tx, MARK_RESERVED);
}

/* ---- reading --------------------------------------------------------------------------------- */

/* The line with this number in a response. */
static struct kvs_slice line_at(struct kvs_slice body, size_t number)
{
    struct kvs_slice line = kvs_list_next(&body, '\n');

    for (; number > 0; number--) {
        line = kvs_list_next(&body, '\n');
    }
    return line;
}

/* Gives the entries with this mark their items, which begin at the result `at`. Returns the first
 * result that has neither an item nor its absence, or NULL. */
static const struct kvs_result *learn(struct kvs_tx *tx, enum mark mark, struct kvs_result *take_r,
                                      size_t at)
{
    struct record *rec = (struct record *)(void *)take_r;
    const struct kvs_result *bad = NULL;

    rec->next = tx->memory->parts;
    tx->memory->parts = rec;
    for (struct entry *e = tx->entries; e != NULL; e = e->next) {
        const struct kvs_result *r = (e->marks & mark) != 0 ? take_r->results[at++] : NULL;

        if (r != NULL && (r->code == 0 || r->code == KVS_ENOTFOUND)) {
            e->item = r->code == 0 ? &r->item : NULL;
            e->result = e->is_query ? line_at(take_r->body, at - 1) : e->result;
            e->marks = (e->marks | MARK_KNOWN) & ~(uint32_t)MARK_WANTED;
        } else if (bad == NULL) {
            bad = r;
        }
    }
    return bad;
}

/* Whether reading ahead has failed because of something that the function may no longer need. */
static int may_be_obsolete(const struct kvs_result *r)
{
    return r->status == 400 || r->status == 404 || r->status == 409 || r->status == 413;
}

static struct kvs_result *get_all(struct kvs_tx *tx)
{
    struct kvs_result *r;
    struct commit m;

    request_init(tx, &m, MARK_ANY, KVS_OP_GET);
    if (!tx->may_reserve) {
        return request_run(tx, &m);
    }
    m.reservation = tx->reservation;
    m.reserves = 1;
    r = request_run(tx, &m);
    if (r->status == 403 || may_be_obsolete(r) || strcmp(r->problem, "held") == 0) {
        return r;
    }
    /* Also after other errors: a request that was given up must leave the queue. */
    for (struct entry *e = tx->entries; e != NULL; e = e->next) {
        e->marks |= MARK_RESERVED;
    }
    return r;
}

/* Reads and reserves the items of earlier runs. */
static void read_ahead(struct kvs_tx *tx)
{
    struct kvs_result *r = get_all(tx);

    if (r->status == 403 && tx->may_reserve) {
        kvs_result_free(r);
        tx->may_reserve = 0;
        r = get_all(tx);
    }
    if (r->code == 0) {
        (void)learn(tx, MARK_ANY, r, 0); /* an item that is needed is asked for again */
        return;
    }
    if (may_be_obsolete(r)) {
        kvs_result_free(r);
        tx->entries = NULL;
        tx->last = &tx->entries;
        tx->entry_count = 0;
        return;
    }
    if (tx->may_reserve && strcmp(r->problem, "held") == 0) {
        tx->has_conflict = 1;
        client_pause(tx->client, HELD_PAUSE_MS);
    }
    (void)fail(tx, r);
}

/* Gets the wanted items. Returns NULL unless they were the same at the moment of this run, or the
 * request has failed. */
static struct kvs_result *read_unchanged(const struct kvs_tx *tx)
{
    struct kvs_result *r;
    struct commit m;

    if (tx->logs == NULL) {
        return NULL;
    }
    request_init(tx, &m, MARK_WANTED, KVS_OP_GET);
    if (m.has_query) {
        commit_fini(&m);
        return NULL;
    }
    m.positions = "items";
    r = request_run(tx, &m);
    if (r->code != 0 || moment_has(tx->logs, r)) {
        return r;
    }
    kvs_result_free(r);
    return NULL;
}

/* Checks all known items, and gets the wanted ones. That moves the moment of this run. */
static struct kvs_result *read_checking(struct kvs_tx *tx, size_t *ret_check_count)
{
    struct kvs_result *r;
    struct commit m;

    request_init(tx, &m, MARK_KNOWN, KVS_OP_CHECK);
    *ret_check_count = m.only_reads.len;
    add_marked(tx, &m, MARK_WANTED, KVS_OP_GET);
    /* A query has no position in a log, so each later read must check it. */
    m.positions = *ret_check_count > CHECKED_ITEMS_MAX && !m.has_query ? "logs" : NULL;
    r = request_run(tx, &m);
    moment_free(tx->logs);
    tx->logs = r->code == 0 && m.positions != NULL ? moment_of(r) : NULL;
    return r;
}

/* Makes the wanted items known. */
static int fetch(struct kvs_tx *tx)
{
    const struct kvs_result *bad;
    struct kvs_result *r = read_unchanged(tx);
    size_t check_count = 0;

    if (r == NULL) {
        r = read_checking(tx, &check_count);
    }
    if (r->code == KVS_EPRECONDITION) {
        kvs_result_free(r);
        tx->has_conflict = 1;
        return fail(tx, result_refusal(KVS_ECONFLICT, "conflict",
                                       "an item has changed, so the function runs again"));
    }
    if (r->code != 0) {
        r->has_operation = 0;
        return fail(tx, r);
    }
    bad = learn(tx, MARK_WANTED, r, check_count);
    return bad == NULL ? 0 : fail(tx, result_refusal(bad->code, bad->problem, bad->detail));
}

/* Why the function cannot get this item, or NULL. */
static const char *wrong_with_get(const struct entry *e, const struct kvs_op *op)
{
    if (op->kind != KVS_OP_GET || op->if_version != NULL || op->flags != 0 || op->clauses != NULL) {
        return "a function gets whole items, without a condition";
    }
    if (e->own == OWN_COMPUTED) {
        return "the result of a patch or add is known only after the commit. Get the item first, "
               "and put its new value";
    }
    return NULL;
}

int kvs_tx_get_many(struct kvs_tx *tx, const struct kvs_step *gets, size_t count,
                    const struct kvs_item **ret_items)
{
    int must_fetch = 0;

    for (size_t i = 0; i < count && tx->error == NULL; i++) {
        struct entry *e = entry_of(tx, gets[i].table, &gets[i].op);
        const char *wrong = e == NULL ? NULL : wrong_with_get(e, &gets[i].op);

        if (wrong != NULL) {
            return fail(tx, result_refusal(KVS_EINVAL, "malformed", wrong));
        }
        if (e != NULL && e->own == OWN_NOTHING) {
            e->marks |= MARK_USED | ((e->marks & MARK_KNOWN) == 0 ? MARK_WANTED : 0);
            must_fetch |= (e->marks & MARK_WANTED) != 0;
        }
    }
    if (tx->error == NULL && must_fetch) {
        (void)fetch(tx); /* it sets tx->error */
    }
    for (size_t i = 0; i < count && tx->error == NULL; i++) {
        const struct entry *e = entry_of(tx, gets[i].table, &gets[i].op);

        if (e != NULL) {
            ret_items[i] = e->own == OWN_KNOWN ? e->own_item : e->item;
        }
    }
    return tx->error == NULL ? 0 : tx->error->code;
}

int kvs_tx_get(struct kvs_tx *tx, const char *table, struct kvs_slice key,
               const struct kvs_item **ret_item)
{
    const struct kvs_step get = {table, {.kind = KVS_OP_GET, .key = key}};

    return kvs_tx_get_many(tx, &get, 1, ret_item);
}

/* ---- queries --------------------------------------------------------------------------------- */

static int has_changed(const struct kvs_tx *tx, const char *table)
{
    const struct entry *e = tx->entries;

    while (e != NULL && ((e->marks & MARK_CHANGED) == 0 || strcmp(e->table, table) != 0)) {
        e = e->next;
    }
    return e != NULL;
}

/* Checks a query, and finds or adds its entry. Returns NULL if the run has failed. */
static struct entry *entry_of_query(struct kvs_tx *tx, struct page_ask *ask)
{
    const struct kvs_result *why = &tx->memory->r;
    struct kvs_slice *owner = &ask->query.partition_key;
    struct entry *e = NULL;
    struct kvs_buf line;

    within_apply(&tx->memory->arena, &ask->table, owner);
    if (tx->error == NULL && page_check(tx->memory, ask) != 0) {
        (void)fail(tx, result_refusal(why->code, why->problem, why->detail));
    }
    if (tx->error == NULL && has_changed(tx, ask->table)) {
        (void)fail(tx, result_refusal(KVS_EINVAL, "malformed",
                                      "a query would not see the function's own writes to its "
                                      "table. Query the table before you write to it"));
    }
    if (tx->error != NULL) {
        return NULL;
    }
    kvs_buf_init(&line, &client_heap, &client_memory);
    line_write_query(&line, ask);
    if (line.failed) {
        (void)fail(tx, record_no_memory());
    } else {
        e = entry_find(tx, ask->table, kvs_buf_slice(&line),
                       owner->ptr != NULL ? *owner : kvs_slice("", 0), 1);
    }
    kvs_buf_fini(&line);
    return e;
}

/* Returns the result as a page whose body is its JSON, or NULL if the run has failed. */
static const struct record *query_run(struct kvs_tx *tx, struct page_ask ask,
                                      const struct kvs_query *query)
{
    struct record *page;
    struct entry *e;
    int rc;

    if (query != NULL) {
        ask.query = *query;
    }
    e = entry_of_query(tx, &ask);
    if (e == NULL) {
        return NULL;
    }
    e->marks |= MARK_USED | ((e->marks & MARK_KNOWN) == 0 ? MARK_WANTED : 0);
    if ((e->marks & MARK_WANTED) != 0 && fetch(tx) != 0) {
        return NULL;
    }
    page = record_new();
    if (page == NULL) {
        (void)fail(tx, record_no_memory());
        return NULL;
    }
    page->next = tx->memory->parts;
    tx->memory->parts = page;
    page->r.body = e->result;
    rc = answer_page(page, (struct answer){.json = e->result});
    if (rc != 0) {
        (void)fail(tx, result_refusal(rc, "bad_answer", "the result of a query cannot be read"));
    }
    return rc == 0 ? page : NULL;
}

int kvs_tx_query(struct kvs_tx *tx, const char *table, const struct kvs_query *query,
                 const struct kvs_item **ret_items, size_t *ret_count)
{
    const struct record *page =
        query_run(tx, (struct page_ask){.kind = PAGE_ITEMS, .table = table}, query);

    if (page == NULL) {
        return tx->error->code;
    }
    *ret_items = page->r.items;
    *ret_count = page->r.item_count;
    return 0;
}

int kvs_tx_count(struct kvs_tx *tx, const char *table, const struct kvs_query *query,
                 uint64_t *ret_count)
{
    const struct record *page =
        query_run(tx, (struct page_ask){.kind = PAGE_COUNT, .table = table}, query);

    if (page == NULL) {
        return tx->error->code;
    }
    *ret_count = page->count;
    return 0;
}

int kvs_tx_stats(struct kvs_tx *tx, const char *table, const struct kvs_query *query,
                 const char *of, const char *group_by, struct kvs_slice *ret_json)
{
    const struct page_ask ask = {
        .kind = PAGE_COUNT, .table = table, .stats = of, .group_by = group_by};
    const struct record *page = query_run(tx, ask, query);

    if (page == NULL) {
        return tx->error->code;
    }
    *ret_json = page->r.body;
    return 0;
}

/* ---- writing --------------------------------------------------------------------------------- */

/* Returns NULL if out of memory. */
static const struct kvs_item *item_of_put(struct record *memory, const struct entry *e,
                                          const struct kvs_op *put)
{
    struct kvs_item *item = kvs_arena_alloc(&memory->arena, sizeof *item);

    if (item == NULL) {
        return NULL;
    }
    *item = (struct kvs_item){.key = e->key,
                              .partition_key = e->partition_key,
                              .value = put->value.ptr == NULL ? kvs_slice("", 0) : put->value,
                              .content_type = "application/octet-stream"};
    if (put->content_type != NULL) {
        item->content_type = record_text(memory, kvs_slice_str(put->content_type));
    }
    return record_keep(memory, &item->value) == 0 ? item : NULL;
}

int kvs_tx_write(struct kvs_tx *tx, const char *table, const struct kvs_op *op)
{
    struct entry *e = entry_of(tx, table, op);
    struct kvs_op kept = *op;

    if (e == NULL) {
        return tx->error->code;
    }
    if (op->kind == KVS_OP_GET) {
        return fail(tx, result_refusal(KVS_EINVAL, "malformed", "a get needs kvs_tx_get"));
    }
    kept.key = e->key; /* the commit borrows these */
    if (op->partition_key.ptr != NULL || !kvs_slice_eq(e->partition_key, e->key)) {
        kept.partition_key = e->partition_key;
    }
    commit_add(&tx->writes, e->table, &kept);
    e->marks |= MARK_WRITTEN | (op_only_reads(op) ? 0 : MARK_CHANGED);
    if (op->kind == KVS_OP_PUT) {
        e->own = OWN_KNOWN;
        e->own_item = item_of_put(tx->memory, e, op);
        return e->own_item == NULL ? fail(tx, record_no_memory()) : 0;
    }
    if (op->kind == KVS_OP_DELETE) {
        e->own = OWN_KNOWN;
        e->own_item = NULL;
    } else if (op->kind == KVS_OP_ADD || op_is_patch(op)) {
        e->own = OWN_COMPUTED;
    }
    return 0;
}

int kvs_tx_put(struct kvs_tx *tx, const char *table, struct kvs_slice key, struct kvs_slice value)
{
    return kvs_tx_write(tx, table,
                        &(struct kvs_op){.kind = KVS_OP_PUT, .key = key, .value = value});
}

const struct kvs_result *kvs_tx_error(const struct kvs_tx *tx)
{
    return tx->error;
}

/* ---- committing ------------------------------------------------------------------------------ */

/* Returns the error that ends the call, or sets has_conflict if it may be due to an outdated
 * read. */
static struct kvs_result *judge(struct kvs_tx *tx, struct kvs_result *take_error,
                                uint32_t check_count)
{
    struct kvs_result *checked;
    struct commit m;

    if (!take_error->has_operation || take_error->fate == KVS_FATE_UNKNOWN) {
        return take_error;
    }
    if (take_error->operation < check_count) {
        take_error->has_operation = 0;
        tx->has_conflict = take_error->code == KVS_EPRECONDITION;
        return take_error;
    }
    take_error->operation -= check_count;
    /* Of several failures, a server reports any one. */
    request_init(tx, &m, MARK_USED, KVS_OP_CHECK);
    checked = request_run(tx, &m);
    if (checked->code == 0) {
        kvs_result_free(checked);
        return take_error;
    }
    kvs_result_free(take_error);
    tx->has_conflict = checked->code == KVS_EPRECONDITION;
    return checked;
}

static struct kvs_result *commit(struct kvs_tx *tx)
{
    struct kvs_result *r;
    struct commit m;

    /* Without writes, its reads are enough, so the request stays empty. */
    request_init(tx, &m, tx->writes.table == NULL ? MARK_NONE : MARK_USED, KVS_OP_CHECK);
    m.own_from = (uint32_t)m.only_reads.len;
    commit_append(&m, &tx->writes);
    if (m.own_from > 0) {
        m.reservation = tx->reservation;
    } else {
        release(tx); /* under a reservation, a collision would fail the function's own check */
    }
    r = request_run(tx, &m);
    if (r == record_no_memory()) {
        return r;
    }
    r->idempotency_key = ""; /* a program has no way to repeat this commit */
    if (r->code != 0 && r->fate != KVS_FATE_APPLIED) {
        return judge(tx, r, m.own_from);
    }
    r->code = 0;
    r->problem = r->detail = "";
    r->results = NULL;
    r->result_count = 0;
    for (struct entry *e = tx->entries; e != NULL; e = e->next) {
        if ((e->marks & (MARK_USED | MARK_WRITTEN)) != 0) {
            e->marks &= ~(uint32_t)MARK_RESERVED;
        }
    }
    return r;
}

static void run_end(struct kvs_tx *tx)
{
    release(tx);
    for (struct entry *e = tx->entries; e != NULL; e = e->next) {
        e->marks = MARK_ANY;
        e->own = OWN_NOTHING;
        e->item = e->own_item = NULL;
    }
    commit_fini(&tx->writes);
    kvs_result_free(&tx->memory->r);
    moment_free(tx->logs);
    tx->logs = NULL;
    tx->error = NULL;
}

static struct kvs_result *run_once(struct kvs_tx *tx, kvs_transaction_fn function, void *arg)
{
    struct kvs_result *r;
    int rc = 0;

    tx->has_conflict = 0;
    tx->memory = record_new();
    if (tx->memory == NULL) {
        return record_no_memory();
    }
    commit_init(&tx->writes, 0);
    process_check_fork(tx->client); /* a child must not use the keys of its parent */
    client_new_key(tx->client, tx->reservation);
    if (tx->entries != NULL) {
        read_ahead(tx);
    }
    if (tx->error == NULL) {
        tx->client->is_in_function = 1;
        rc = function(arg, tx);
        tx->client->is_in_function = 0;
    }
    if (tx->error != NULL) {
        r = tx->error;
    } else if (rc != 0) {
        r = result_refusal(rc, "aborted", "the function has ended the transaction");
    } else {
        r = commit(tx);
    }
    run_end(tx);
    return r;
}

int kvs_transaction_run(struct kvs_client *c, kvs_transaction_fn function, void *arg,
                        uint64_t timeout_ms, struct kvs_result **ret_result)
{
    struct kvs_tx tx = {
        .client = c, .timeout_ms = client_timeout_ms(c, timeout_ms), .may_reserve = 1};
    struct kvs_result *r;
    uint64_t give_up_ms;
    int rc;

    if (c->is_in_function) {
        result_hand_over(result_refusal(KVS_EINVAL, "malformed", CALL_BYPASSES), ret_result);
        return KVS_EINVAL;
    }
    kvs_arena_init(&tx.arena, &client_heap, NULL, 0);
    tx.last = &tx.entries;
    r = run_once(&tx, function, arg);
    give_up_ms = wire_now_ms() + tx.timeout_ms;
    while (tx.has_conflict && wire_now_ms() < give_up_ms) {
        kvs_result_free(r);
        r = run_once(&tx, function, arg);
    }
    if (tx.has_conflict) {
        kvs_result_free(r);
        r = result_refusal(
            KVS_ECONFLICT, "conflict",
            "others kept changing or holding the items of the transaction until the timeout. "
            "A function is protected from them for 2 s, if it uses the same items "
            "in each run");
    }
    kvs_arena_fini(&tx.arena);
    rc = r->code;
    result_hand_over(r, ret_result);
    return rc;
}
