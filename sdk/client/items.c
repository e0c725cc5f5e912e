/* SPDX-License-Identifier: MIT
 *
 * Functions for single items: convert operations to requests, and responses to results; see
 * kvs/client.h. */
#include <inttypes.h>
#include <stdio.h>

#include "client_private.h"

/* ---- texts of requests ----------------------------------------------------------------------- */

void query_bytes(struct kvs_buf *b, const char *name, struct kvs_slice value)
{
    if (value.ptr != NULL) {
        kvs_buf_append_str(b, memchr(b->ptr, '?', b->len) == NULL ? "?" : "&");
        kvs_buf_append_str(b, name);
        kvs_buf_append_str(b, "=");
        kvs_percent_encode(b, value);
    }
}

void path_of_table(struct kvs_buf *b, const char *table, const char *rest)
{
    kvs_buf_append_str(b, "/v1/tables/");
    kvs_percent_encode(b, kvs_slice_str(table));
    kvs_buf_append_str(b, rest);
}

const char *ttl_text(uint64_t ttl_ms, char buf[32])
{
    if (ttl_ms == 0 || ttl_ms == KVS_TTL_NONE) {
        return ttl_ms == 0 ? NULL : "none";
    }
    (void)snprintf(buf, 32, "%llums", (unsigned long long)ttl_ms);
    return buf;
}

const char *acks_name(uint32_t acks)
{
    static const char *const NAMES[] = {NULL, "none", "leader", "all"};

    return NAMES[acks <= KVS_ACKS_ALL ? acks : 0];
}

const char *read_name(uint32_t read)
{
    static const char *const NAMES[] = {NULL, "uncommitted", "any"};

    return NAMES[read <= KVS_READ_ANY ? read : 0];
}

const char *where_of(const struct kvs_clauses *clauses)
{
    return clauses == NULL ? NULL : clauses->where;
}

const char *select_of(const struct kvs_clauses *clauses)
{
    return clauses == NULL ? NULL : clauses->select;
}

int op_is_patch(const struct kvs_op *op)
{
    return op->kind == KVS_OP_MERGE || op->kind == KVS_OP_PATCH;
}

int op_only_reads(const struct kvs_op *op)
{
    return op->kind == KVS_OP_GET || op->kind == KVS_OP_CHECK;
}

/* Adds the values of indexes as headers "name=value", both percent-encoded. Starts with the last
 * one, because call_header() adds headers at the front. The order must be the same as over gRPC,
 * since servers compare requests that have the same idempotency key. */
static void index_headers(struct call *call, const char *const *index)
{
    struct kvs_buf b;
    size_t count = 0;

    while (index != NULL && index[count] != NULL && index[count + 1] != NULL) {
        count += 2;
    }
    kvs_buf_init(&b, &client_heap, &client_memory);
    for (size_t i = count; i > 0; i -= 2) {
        kvs_buf_clear(&b);
        kvs_percent_encode(&b, kvs_slice_str(index[i - 2]));
        kvs_buf_append_str(&b, "=");
        kvs_percent_encode(&b, kvs_slice_str(index[i - 1]));
        kvs_buf_append(&b, "", 1);
        call->no_memory |= b.failed != 0;
        call_header(call, "KVS-Index", b.failed ? "" : b.ptr);
    }
    kvs_buf_fini(&b);
}

/* Returns the remaining time to live, which requests for single items contain. Batches contain the
 * expiry time instead. */
static uint64_t ttl_left(const struct kvs_op *op)
{
    uint64_t now;

    if (op->expires_at_ms == 0) {
        return op->ttl_ms;
    }
    now = wire_unix_ms();
    return op->expires_at_ms > now ? op->expires_at_ms - now : 1;
}

static void item_path(struct call *call, const struct kvs_op *op)
{
    char ttl[32];
    struct kvs_buf b;

    kvs_buf_init(&b, &client_heap, &client_memory);
    path_of_table(&b, call->table, "/items/");
    kvs_percent_encode(&b, op->key);
    query_bytes(&b, "partition_key", op->partition_key);
    query_bytes(&b, "ttl", kvs_slice_str(ttl_text(op->ttl_ms, ttl)));
    query_bytes(&b, op->kind == KVS_OP_GET ? "read" : "acks",
                kvs_slice_str(op->kind == KVS_OP_GET ? read_name(op->read) : acks_name(op->acks)));
    if (op->kind == KVS_OP_GET && (op->flags & OP_ENVELOPE) != 0) {
        query_bytes(&b, "format", kvs_slice_str("envelope"));
    }
    query_bytes(&b, "upsert", kvs_slice_str((op->flags & KVS_OP_UPSERT) != 0 ? "true" : NULL));
    query_bytes(&b, "where", kvs_slice_str(where_of(op->clauses)));
    query_bytes(&b, "select", kvs_slice_str(select_of(op->clauses)));
    call->path = record_text(call->record, kvs_buf_slice(&b));
    call->no_memory |= b.failed || *call->path == '\0';
    kvs_buf_fini(&b);
}

/* Adds the condition of a write or, for a long poll, the version that the user already has. */
static void condition(struct call *call, const struct kvs_op *op)
{
    int waits = op->kind == KVS_OP_GET;
    char tag[80];

    if (op->if_version != NULL) {
        (void)snprintf(tag, sizeof tag, "\"%s\"", op->if_version);
        call_header(call, waits ? "If-None-Match" : "If-Match",
                    waits && strcmp(op->if_version, "*") == 0 ? "*" : tag);
    }
    if (!waits && (op->flags & KVS_OP_IF_ABSENT) != 0) {
        call_header(call, "If-None-Match", "*");
    }
}

void item_over_http(struct call *call)
{
    const struct kvs_op *op = call->op;

    if (op == NULL || call->path != NULL) {
        return;
    }
    item_path(call, op);
    dots_avoid(call);
    if (op->kind != KVS_OP_GET || op->wait_ms > 0) {
        condition(call, op);
    }
    if (op_is_patch(op)) {
        call_header(call, "Content-Type",
                    op->kind == KVS_OP_MERGE ? "application/merge-patch+json"
                                             : "application/json-patch+json");
    }
    if (op->kind == KVS_OP_PUT) {
        call_header(call, "Content-Type", op->content_type);
        index_headers(call, op->index);
    }
}

/* ---- keys that a proxy could resolve: see "Keys in paths" in protocol.md --------------------- */

/* The key in the path of an item, still encoded. ptr is NULL for any other path. */
static struct kvs_slice key_in(const char *path)
{
    static const char TABLES[] = "/v1/tables/", ITEMS[] = "/items/";
    size_t len;

    if (strncmp(path, TABLES, strlen(TABLES)) != 0) {
        return kvs_slice(NULL, 0);
    }
    path += strlen(TABLES) + strcspn(path + strlen(TABLES), "/?");
    if (strncmp(path, ITEMS, strlen(ITEMS)) != 0) {
        return kvs_slice(NULL, 0);
    }
    path += strlen(ITEMS);
    len = strcspn(path, "/?");
    return path[len] == '/' ? kvs_slice(NULL, 0) : kvs_slice(path, len);
}

static int has_dot_segment(struct kvs_slice key)
{
    for (size_t begin = 0, end = 0; end <= key.len; end++) {
        if (end == key.len || key.ptr[end] == '/' || key.ptr[end] == '\\') {
            if (end > begin && end - begin <= 2 && key.ptr[begin] == '.' &&
                key.ptr[end - 1] == '.') {
                return 1;
            }
            begin = end + 1;
        }
    }
    return 0;
}

/* The path with the key in its query. The default partition key is spelled out: the deletion of a
 * table refuses that parameter, should the request still end up there. */
static const char *path_with(struct call *call, struct kvs_slice encoded, struct kvs_slice key)
{
    const char *query = encoded.ptr + encoded.len, *path;
    struct kvs_buf b;

    kvs_buf_init(&b, &client_heap, &client_memory);
    kvs_buf_append(&b, call->path, (size_t)(encoded.ptr - call->path));
    kvs_buf_append_str(&b, "-");
    kvs_buf_append_str(&b, query);
    if (strstr(query, "?partition_key=") == NULL && strstr(query, "&partition_key=") == NULL) {
        query_bytes(&b, "partition_key", key);
    }
    query_bytes(&b, "real_key", key);
    path = record_text(call->record, kvs_buf_slice(&b));
    call->no_memory |= b.failed || *path == '\0';
    kvs_buf_fini(&b);
    return path;
}

void dots_avoid(struct call *call)
{
    struct kvs_slice encoded = key_in(call->path);
    char bytes[KVS_KEY_SIZE_MAX + 1];
    size_t len;

    if (encoded.ptr != NULL && kvs_percent_decode(encoded, 0, bytes, sizeof bytes, &len) == 0 &&
        has_dot_segment(kvs_slice(bytes, len))) {
        call->path = path_with(call, encoded, kvs_slice(bytes, len));
    }
}

/* ---- validation ------------------------------------------------------------------------------ */

const char *clauses_wrong(const struct kvs_clauses *clauses)
{
    const char *where = where_of(clauses), *select = select_of(clauses);

    if (where != NULL && *where == '\0') {
        return "the filter is empty. If it comes from kvs_where, check its format and size";
    }
    if (select != NULL && *select == '\0') {
        return "select is empty";
    }
    if (!kvs_utf8_valid(kvs_slice_str(where)) || !kvs_utf8_valid(kvs_slice_str(select))) {
        return "where and select must be UTF-8";
    }
    return NULL;
}

/* A patch becomes a part of a batch's line, so it must be exactly one JSON value. */
static int patch_check(struct record *rec, struct kvs_slice patch)
{
    struct kvs_json_reader r;
    struct kvs_json_value v;
    uint64_t line, column;

    kvs_json_begin(&r, patch.ptr == NULL ? kvs_slice("", 0) : patch, NULL);
    if (kvs_json_read(&r, &v) == 0 && kvs_json_skip_document(&r, &v) == 0 &&
        kvs_json_end(&r) == 0) {
        return 0;
    }
    kvs_json_place(&r, &line, &column);
    rec->r.problem = "malformed";
    record_fail(rec, KVS_EINVAL, "the patch is not JSON: line %" PRIu64 ", column %" PRIu64 ": %s",
                line, column, r.wrong);
    return KVS_EINVAL;
}

static const char *wrong_with(const char *table, const struct kvs_op *op)
{
    const char *const texts[] = {op->content_type, op->if_version, op->idempotency_key};

    if (within_wrong(table) != NULL) {
        return within_wrong(table);
    }
    if (table == NULL || *table == '\0' || strlen(table) > KVS_TABLE_NAME_SIZE_MAX) {
        return "the name of a table must have 1 to 64 characters";
    }
    if (op->kind < KVS_OP_GET || op->kind > KVS_OP_CHECK) {
        return "the kind of the operation is missing or invalid";
    }
    if (op->key.len == 0 || op->key.len > KVS_KEY_SIZE_MAX ||
        op->partition_key.len > KVS_KEY_SIZE_MAX ||
        (op->partition_key.ptr != NULL && op->partition_key.len == 0)) {
        return "a key must have 1 to 1024 bytes";
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(texts); i++) {
        if (texts[i] != NULL && (!header_ok(texts[i]) || strlen(texts[i]) > 128)) {
            return "content type, version and idempotency key must be one line of at most 128 "
                   "bytes";
        }
    }
    if (op->if_version != NULL && (strlen(op->if_version) > 64 || *op->if_version == '\0')) {
        return "a version must have the form 3-1042";
    }
    if (op->idempotency_key != NULL && *op->idempotency_key == '\0' && op->kind != KVS_OP_GET) {
        return "the idempotency key is empty";
    }
    if ((op->flags & KVS_OP_IF_ABSENT) != 0 && op->kind > KVS_OP_PUT && op->kind != KVS_OP_CHECK) {
        return "only a put or a check can have the condition that the item is absent";
    }
    if ((op->flags & KVS_OP_IF_PRESENT) != 0 && op->kind != KVS_OP_CHECK) {
        return "only a check can have the condition that the item is present";
    }
    if ((op->flags & KVS_OP_UPSERT) != 0 && op->kind != KVS_OP_PUT && !op_is_patch(op)) {
        return "only a put or a patch can be an upsert";
    }
    if ((op->flags & OP_ENVELOPE) != 0 && op->kind == KVS_OP_GET &&
        (op->if_version != NULL || (op->flags & KVS_OP_IF_ABSENT) != 0 || op->clauses != NULL)) {
        return "an update takes no condition: check the item in its function";
    }
    if (select_of(op->clauses) != NULL && op->kind != KVS_OP_GET && !op_is_patch(op)) {
        return "only a get or a patch can have select";
    }
    return clauses_wrong(op->clauses);
}

int op_check(struct record *rec, const char *table, const struct kvs_op *op)
{
    const char *wrong = wrong_with(table, op);

    if (wrong == NULL && op->value.len > KVS_VALUE_SIZE_MAX) {
        rec->r.problem = "too_large";
        record_fail(rec, KVS_ETOOBIG, "a value can have at most %u bytes", KVS_VALUE_SIZE_MAX);
        return KVS_ETOOBIG;
    }
    if (wrong != NULL) {
        rec->r.problem = "malformed";
        record_fail(rec, KVS_EINVAL, "%s", wrong);
        return KVS_EINVAL;
    }
    return op_is_patch(op) ? patch_check(rec, op->value) : 0;
}

/* ---- calls ----------------------------------------------------------------------------------- */

/* Refuses a response without a version, because it does not come from a kvs server, but for example
 * from a proxy. */
static int read_version(struct call *call)
{
    return call->record->r.item.version == NULL ? KVS_EPEER : 0;
}

static int read_value(struct call *call)
{
    struct kvs_buf *body = &call->record->body;

    if (call->facts.status == 304) { /* no value was sent, so item.value.ptr stays NULL */
        return 0;
    }
    if (call->facts.status == 204 && op_is_patch(call->op)) {
        return read_version(call);
    }
    call->record->r.item.value = body->len == 0 ? kvs_slice("", 0) : kvs_buf_slice(body);
    return read_version(call);
}

static int read_envelope(struct call *call)
{
    int rc = answer_item(call->record, kvs_buf_slice(&call->record->body));

    return rc != 0 ? rc : read_version(call);
}

void call_key(struct call *call, const char *idempotency_key)
{
    call->flags |= CALL_KEYED;
    if (idempotency_key != NULL) {
        call->has_key = 1;
        call->record->r.idempotency_key = record_text(call->record, kvs_slice_str(idempotency_key));
    }
}

/* Copies the values of indexes. */
static const char *const *keep_index(struct call *call, const char *const *index)
{
    const char **copy;
    size_t count = 0;

    while (index != NULL && index[count] != NULL && index[count + 1] != NULL) {
        count += 2;
    }
    copy = count == 0 ? NULL
                      : kvs_arena_alloc(&call->record->arena, (count + 1) * sizeof(const char *));
    if (copy == NULL) {
        call->no_memory |= count > 0;
        return NULL;
    }
    for (size_t i = 0; i < count; i++) {
        copy[i] = record_text(call->record, kvs_slice_str(index[i]));
    }
    copy[count] = NULL;
    return copy;
}

int clauses_keep(struct record *rec, const struct kvs_clauses **clauses)
{
    struct kvs_slice where = kvs_slice_str(where_of(*clauses));
    struct kvs_slice select = kvs_slice_str(select_of(*clauses));
    struct kvs_clauses *copy;

    if (*clauses == NULL) {
        return 0;
    }
    copy = kvs_arena_alloc(&rec->arena, sizeof *copy);
    if (copy == NULL || record_keep(rec, &where) != 0 || record_keep(rec, &select) != 0) {
        return 1;
    }
    *copy = (struct kvs_clauses){
        .where = where.ptr, .select = select.ptr, .any_of = (*clauses)->any_of};
    *clauses = copy;
    return record_keep_list(rec, &copy->any_of);
}

/* Copies what a request needs of an operation into call->op. */
static void keep_op(struct call *call, const struct kvs_op *from)
{
    struct record *rec = call->record;
    struct kvs_op *op = kvs_arena_alloc(&rec->arena, sizeof *op);

    if (op == NULL) {
        call->no_memory = 1;
        return;
    }
    *op = *from;
    call->no_memory |= record_keep(rec, &op->key) | record_keep(rec, &op->partition_key) |
                       record_keep(rec, &op->value) | clauses_keep(rec, &op->clauses);
    op->if_version =
        from->if_version == NULL ? NULL : record_text(rec, kvs_slice_str(from->if_version));
    op->ttl_ms = op->kind == KVS_OP_PUT || op_is_patch(op) ? ttl_left(from) : 0;
    if (op->kind == KVS_OP_PUT) {
        op->content_type = from->content_type == NULL
                               ? "application/octet-stream"
                               : record_text(rec, kvs_slice_str(from->content_type));
        op->index = keep_index(call, from->index);
    }
    call->op = op;
    call->partition_key = op->partition_key.ptr != NULL ? op->partition_key : op->key;
}

static void make_request(struct call *call, const char *table, const struct kvs_op *op)
{
    static const char *const VERBS[] = {[KVS_OP_GET] = "GET",
                                        [KVS_OP_PUT] = "PUT",
                                        [KVS_OP_DELETE] = "DELETE",
                                        [KVS_OP_MERGE] = "PATCH",
                                        [KVS_OP_PATCH] = "PATCH"};

    call->verb = VERBS[op->kind];
    call->flags |= CALL_ITEMS;
    call->table = record_text(call->record, kvs_slice_str(table));
    keep_op(call, op);
    if (call->no_memory) {
        return;
    }
    if (op_is_patch(op) || (op->flags & KVS_OP_UPSERT) != 0 || where_of(op->clauses) != NULL ||
        select_of(op->clauses) != NULL) {
        call->flags |= CALL_ALONE; /* the messages of a shared connection cannot express these */
    }
    if (op->kind == KVS_OP_GET) {
        call->read = read_value;
        if ((op->flags & OP_ENVELOPE) != 0) {
            call->read = read_envelope;
            call->flags |= CALL_ALONE;
        }
        if (op->wait_ms > 0) {
            item_over_http(call);
            call_wait(call, op->wait_ms, op->if_version == NULL ? 404 : 304);
        } else if (op->read == KVS_READ_ANY && (op->flags & OP_ENVELOPE) == 0) {
            call->flags |= CALL_ANY_REPLICA;
        }
        return;
    }
    call_key(call, op->idempotency_key);
    call->retry.doubt = op->idempotency_key != NULL; /* the user may be repeating the write */
    if (op->kind == KVS_OP_PUT) {
        call->read = read_version;
        call->body = call->op->value.ptr == NULL ? kvs_slice("", 0) : call->op->value;
    } else if (op_is_patch(op)) {
        call->read = read_value;
        call->body = call->op->value;
    }
}

void item_start(struct call *call, const char *table, const struct kvs_op *op)
{
    struct kvs_op placed = *op;
    int rc;

    within_apply(&call->record->arena, &table, &placed.partition_key);
    rc = op_check(call->record, table, &placed);
    call->retry.write = op->kind != KVS_OP_GET;
    if (rc == 0) {
        make_request(call, table, &placed);
    }
    call_start(call, rc);
}

int kvs_item_start(struct kvs_client *c, const char *table, const struct kvs_op *op,
                   kvs_done_fn done, void *arg)
{
    struct call *call;
    int rc;

    if (op->kind == KVS_OP_TOUCH || op->kind == KVS_OP_ADD || op->kind == KVS_OP_CHECK) {
        return single_start(c, table, op, kvs_slice(NULL, 0), done, arg);
    }
    call = call_new(c, op->timeout_ms, done, arg, &rc);
    if (call == NULL) {
        return rc;
    }
    item_start(call, table, op);
    return 0;
}

int kvs_item_run(struct kvs_client *c, const char *table, const struct kvs_op *op,
                 struct kvs_result **ret_result)
{
    struct waiter w = {NULL};

    return waiter_wait(c, kvs_item_start(c, table, op, waiter_done, &w), &w, ret_result);
}

int kvs_item_get(struct kvs_client *c, const char *table, struct kvs_slice key,
                 struct kvs_result **ret_result)
{
    return kvs_item_run(c, table, &(struct kvs_op){.kind = KVS_OP_GET, .key = key}, ret_result);
}

int kvs_item_put(struct kvs_client *c, const char *table, struct kvs_slice key,
                 struct kvs_slice value, struct kvs_result **ret_result)
{
    const struct kvs_op op = {.kind = KVS_OP_PUT, .key = key, .value = value};

    return kvs_item_run(c, table, &op, ret_result);
}

int kvs_item_delete(struct kvs_client *c, const char *table, struct kvs_slice key,
                    struct kvs_result **ret_result)
{
    return kvs_item_run(c, table, &(struct kvs_op){.kind = KVS_OP_DELETE, .key = key}, ret_result);
}

int kvs_item_touch(struct kvs_client *c, const char *table, struct kvs_slice key, uint64_t ttl_ms,
                   struct kvs_result **ret_result)
{
    const struct kvs_op op = {.kind = KVS_OP_TOUCH, .key = key, .ttl_ms = ttl_ms};

    return kvs_item_run(c, table, &op, ret_result);
}

int kvs_item_add(struct kvs_client *c, const char *table, struct kvs_slice key, int64_t by,
                 int64_t *ret_sum, struct kvs_result **ret_result)
{
    const struct kvs_op op = {.kind = KVS_OP_ADD, .flags = KVS_OP_BY_ZERO, .key = key, .by = by};
    struct kvs_result *r = NULL;
    int64_t sum = 0;
    int rc = kvs_item_run(c, table, &op, &r);

    if (rc == 0 && (r == NULL || kvs_i64_parse(r->item.value, &sum) != 0)) {
        rc = KVS_EPEER;
    }
    if (rc == 0 && ret_sum != NULL) {
        *ret_sum = sum;
    }
    result_hand_over(r, ret_result);
    return rc;
}

int kvs_item_swap(struct kvs_client *c, const char *table, struct kvs_slice key,
                  const char *version, struct kvs_slice value, struct kvs_result **ret_result)
{
    const struct kvs_op op = {.kind = KVS_OP_PUT,
                              .flags = version == NULL ? KVS_OP_IF_ABSENT : 0,
                              .key = key,
                              .value = value,
                              .if_version = version};

    return kvs_item_run(c, table, &op, ret_result);
}

int kvs_item_increment(struct kvs_client *c, const char *table, const struct kvs_op *op,
                       const char *path, int64_t by, struct kvs_result **ret_result)
{
    struct kvs_op patch = *op;
    struct kvs_buf b;
    int rc = KVS_ENOMEM;

    kvs_buf_init(&b, &client_heap, &client_memory);
    kvs_buf_append_str(&b, "[{\"op\":\"increment\",\"path\":");
    kvs_json_str(&b, kvs_slice_str(path));
    kvs_buf_printf(&b, ",\"value\":%" PRId64 "}]", by);
    patch.kind = KVS_OP_PATCH;
    patch.value = kvs_buf_slice(&b);
    if (b.failed) {
        result_hand_over(record_no_memory(), ret_result);
    } else {
        rc = kvs_item_run(c, table, &patch, ret_result);
    }
    kvs_buf_fini(&b);
    return rc;
}
