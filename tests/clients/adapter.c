/* SPDX-License-Identifier: MIT
 *
 * Makes the suite's calls with libkvs-client: see README.md. */
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include "adapter.h"

#define OPERATIONS_MAX 16
#define INDEXES_MAX    8
#define THREADS_MAX    16
#define MEMBERS_MAX    4
#define SOON_US        200000 /* until a call is interrupted */

static const char *text(const json_t *o, const char *name)
{
    return json_string_value(json_object_get(o, name));
}

static uint32_t number(const json_t *o, const char *name)
{
    return (uint32_t)json_integer_value(json_object_get(o, name));
}

static struct kvs_slice slice(const json_t *v)
{
    return kvs_slice(json_string_value(v), json_string_length(v));
}

static struct kvs_slice hex(const char *digits, char *to)
{
    size_t n = strlen(digits) / 2;

    for (size_t i = 0; i < n; i++) {
        const char pair[] = {digits[2 * i], digits[2 * i + 1], '\0'};

        to[i] = (char)strtoul(pair, NULL, 16);
    }
    return kvs_slice(to, n);
}

/* ---- results --------------------------------------------------------------------------------- */

static const char *class_of(const struct kvs_result *r)
{
    static const struct {
        int code;
        const char *name;
    } CLASSES[] = {
        {KVS_ENOTFOUND, "NotFound"},       {KVS_EPRECONDITION, "ConditionFailed"},
        {KVS_ECONFLICT, "Conflict"},       {KVS_EINVAL, "InvalidRequest"},
        {KVS_EREUSED, "InvalidRequest"},   {KVS_ETOOBIG, "TooLarge"},
        {KVS_EACCES, "AccessDenied"},      {KVS_ENOSPC, "StorageFull"},
        {KVS_EUNREACHABLE, "Unavailable"}, {KVS_EBUSY, "Unavailable"},
        {KVS_ETIMEDOUT, "Unavailable"},
    };

    if (r->fate == KVS_FATE_UNKNOWN) {
        return "OutcomeUnknown";
    }
    if (strcmp(r->problem, "changes_gone") == 0) {
        return "ChangesGone";
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CLASSES); i++) {
        if (CLASSES[i].code == r->code) {
            return CLASSES[i].name;
        }
    }
    return "ServerFailed";
}

json_t *shown_error(const struct kvs_result *r)
{
    static const char *const OUTCOMES[] = {NULL, "not_applied", "applied", "unknown"};

    return json_pack("{s:s?, s:o?, s:s, s:s, s:s?, s:s?, s:s?, s:b, s:s, s:s}", "index", r->index,
                     "operation", r->has_operation ? json_integer(r->operation) : NULL, "error",
                     class_of(r), "code", r->problem, "outcome", OUTCOMES[r->fate], "version",
                     r->item.version, "reason", r->reason, "keyed", *r->idempotency_key != '\0',
                     "key", r->idempotency_key, "detail", r->detail);
}

json_t *shown_value(const struct kvs_item *item)
{
    const char *type = item->content_type == NULL ? "" : item->content_type;
    json_t *bytes;
    char *digits;

    if (strncmp(type, "text/", 5) == 0) {
        return json_stringn(item->value.ptr, item->value.len);
    }
    if (strcmp(type, "application/json") == 0) {
        return json_pack("{s:s%}", "json", item->value.ptr, item->value.len);
    }
    digits = calloc(2 * item->value.len + 1, 1);
    if (digits == NULL) {
        abort();
    }
    for (size_t i = 0; i < item->value.len; i++) {
        (void)snprintf(digits + 2 * i, 3, "%02x", (unsigned char)item->value.ptr[i]);
    }
    bytes = json_pack("{s:s}", "bytes", digits);
    free(digits);
    return bytes;
}

static json_t *shown(const struct kvs_result *r, uint32_t kind)
{
    if (r->code == KVS_ENOTFOUND && strcmp(r->problem, "not_found") == 0) {
        return json_false();
    }
    if (r->code != 0) {
        return shown_error(r);
    }
    switch (kind) {
    case KVS_OP_GET:
        return shown_value(&r->item);
    case KVS_OP_PUT:
        return json_string(r->item.version);
    case KVS_OP_MERGE:
    case KVS_OP_PATCH:
        return r->item.value.ptr == NULL ? json_string(r->item.version) : shown_value(&r->item);
    case KVS_OP_ADD:
        return json_integer(strtoll(r->item.value.ptr, NULL, 10));
    default:
        return json_true();
    }
}

/* ---- calls ----------------------------------------------------------------------------------- */

/* An operation and the data it points to. */
struct call {
    struct kvs_op op;
    struct kvs_clauses clauses;
    const char *indexes[2 * INDEXES_MAX + 1];
    char value[64];
};

static void take_indexes(struct call *call, json_t *indexes)
{
    const char *name;
    json_t *values, *one;
    size_t i, n = 0;

    json_object_foreach(indexes, name, values)
    {
        if (json_is_string(values)) {
            call->indexes[n++] = name;
            call->indexes[n++] = json_string_value(values);
        }
        json_array_foreach(values, i, one)
        {
            call->indexes[n++] = name;
            call->indexes[n++] = json_string_value(one);
        }
    }
    call->op.index = call->indexes;
}

static uint64_t ttl_ms(const char *ttl)
{
    return ttl == NULL                ? 0
           : strcmp(ttl, "none") == 0 ? KVS_TTL_NONE
                                      : strtoull(ttl, NULL, 10) * 3600000;
}

/* C has no `within`: each call names the partition key. */
static struct kvs_slice partition_key_of(const json_t *more)
{
    const json_t *within = json_object_get(more, "within");

    return slice(within != NULL ? within : json_object_get(more, "partition_key"));
}

static const struct kvs_clauses *take_clauses(struct kvs_clauses *to, const json_t *more)
{
    *to = (struct kvs_clauses){.where = text(more, "where"), .select = text(more, "select")};
    return to->where == NULL && to->select == NULL ? NULL : to;
}

/* ["put", "k", "v", {"ttl": "1h"}] */
static void take_call(struct call *call, const json_t *words)
{
    static const struct {
        const char *name, *content_type;
        uint32_t kind;
    } KINDS[] = {
        {"get", NULL, KVS_OP_GET},
        {"put", "text/plain", KVS_OP_PUT},
        {"put_json", "application/json", KVS_OP_PUT},
        {"put_bytes", NULL, KVS_OP_PUT},
        {"patch", NULL, KVS_OP_MERGE},
        {"delete", NULL, KVS_OP_DELETE},
        {"touch", NULL, KVS_OP_TOUCH},
        {"add", NULL, KVS_OP_ADD},
        {"check", NULL, KVS_OP_CHECK},
        {"append", "text/plain", KVS_OP_PUT},
    };
    const char *name = json_string_value(json_array_get(words, 0));
    const json_t *operand = json_array_get(words, 2);
    const json_t *more = json_array_get(words, json_array_size(words) - 1);
    struct kvs_op *op = &call->op;

    *call = (struct call){.op.key = slice(json_array_get(words, 1)),
                          .op.by = json_integer_value(operand)};
    for (size_t i = 0; i < KVS_ARRAY_COUNT(KINDS); i++) {
        if (strcmp(name, KINDS[i].name) == 0) {
            op->kind = KINDS[i].kind;
            op->content_type = KINDS[i].content_type;
        }
    }
    op->value = strcmp(name, "put_bytes") == 0 ? hex(json_string_value(operand), call->value)
                                               : slice(operand);
    if (text(more, "content_type") != NULL) {
        op->content_type = text(more, "content_type");
    }
    op->ttl_ms = ttl_ms(op->kind == KVS_OP_TOUCH ? json_string_value(operand) : text(more, "ttl"));
    if (op->kind == KVS_OP_MERGE && *op->value.ptr == '[') {
        op->kind = KVS_OP_PATCH;
    }
    op->clauses = take_clauses(&call->clauses, more);
    op->partition_key = partition_key_of(more);
    op->read = text(more, "read") != NULL ? KVS_READ_ANY : 0;
    op->if_version = text(more, "if_version");
    op->idempotency_key = text(more, "idempotency_key");
    op->flags = json_is_true(json_object_get(more, "if_absent")) ? KVS_OP_IF_ABSENT : 0;
    op->flags |= json_is_true(json_object_get(more, "as_put")) ? KVS_OP_AS_PUT : 0;
    op->flags |= op->kind == KVS_OP_ADD && json_is_integer(operand) ? KVS_OP_BY_ZERO : 0;
    op->flags |= json_is_true(json_object_get(more, "if_present")) ? KVS_OP_IF_PRESENT : 0;
    take_indexes(call, json_object_get(more, "indexes"));
}

json_t *shown_result(const struct kvs_result *r, const json_t *words)
{
    struct call call;

    take_call(&call, words);
    return shown(r, call.op.kind);
}

static json_t *batch(struct kvs_client *c, const json_t *words, uint32_t flags)
{
    static struct call calls[OPERATIONS_MAX];
    struct kvs_op ops[OPERATIONS_MAX] = {{0}};
    const json_t *more = json_array_get(words, json_array_size(words) - 1);
    size_t count = json_array_size(words) - (json_is_object(more) ? 2 : 1);
    json_t *out = json_array();
    struct kvs_result *r;

    for (size_t i = 0; i < count; i++) {
        take_call(&calls[i], json_array_get(words, i + 1));
        ops[i] = calls[i].op;
        if (text(more, "within") != NULL) {
            ops[i].partition_key = partition_key_of(more);
        }
    }
    ops[0].idempotency_key = text(more, "idempotency_key");
    (void)kvs_batch_run(c, "t", ops, count, flags, &r);
    for (size_t i = 0; i < r->result_count; i++) {
        (void)json_array_append_new(out, shown(r->results[i], ops[i].kind));
    }
    if (json_is_true(json_object_get(more, "whole"))) {
        json_decref(out);
        out = shown_error(r);
    }
    kvs_result_free(r);
    return out;
}

/* A number or text, as the query expects it. */
static struct kvs_slice bound(const json_t *more, const char *name, char to[24])
{
    const json_t *v = json_object_get(more, name);

    if (!json_is_integer(v)) {
        return slice(v);
    }
    (void)snprintf(to, 24, "%lld", (long long)json_integer_value(v));
    return kvs_slice_str(to);
}

/* A query and the data it points to. */
struct query {
    struct kvs_query q;
    struct kvs_clauses clauses;
    const char *eq[MEMBERS_MAX + 1];
    char numbers[3][24];
};

static void take_query(struct query *to, const char *index, const json_t *more)
{
    const json_t *eq = json_object_get(more, "eq");
    struct kvs_query *q = &to->q;

    *to = (struct query){.q.index = index};
    *(index != NULL ? &q->from : &q->start) = bound(more, "start", to->numbers[0]);
    *(index != NULL ? &q->to : &q->end) = bound(more, "end", to->numbers[1]);
    q->eq = bound(more, "eq", to->numbers[2]);
    for (size_t i = 0; i < json_array_size(eq); i++) {
        to->eq[i] = json_string_value(json_array_get(eq, i));
        q->eq_list = to->eq;
    }
    q->prefix = slice(json_object_get(more, "prefix"));
    q->partition_key = partition_key_of(more);
    q->exact = json_is_true(json_object_get(more, "exact")) || text(more, "within") != NULL;
    q->descending = json_is_true(json_object_get(more, "descending"));
    q->page_items = number(more, "page_size") + number(more, "limit");
    q->clauses = take_clauses(&to->clauses, more);
}

/* Returns `take_success`, or the error. */
static json_t *unless_failed(struct kvs_result *take_r, json_t *take_success)
{
    json_t *out = take_success;

    if (take_r->code != 0) {
        json_decref(take_success);
        out = shown_error(take_r);
    }
    kvs_result_free(take_r);
    return out;
}

static json_t *pages(struct kvs_client *c, const json_t *words)
{
    const json_t *more = json_array_get(words, 2);
    json_int_t most = json_integer_value(json_array_get(words, 1));
    json_t *keys = json_array(), *values = json_array();
    struct kvs_result *r = NULL;
    struct query query;

    take_query(&query, text(more, "index"), more);
    do {
        struct kvs_result *before = r;
        json_t *some = json_array();

        (void)kvs_page_run(c, "t", &query.q, r == NULL ? text(more, "cursor") : r->next, &r);
        kvs_result_free(before);
        for (const struct kvs_item *i = r->items; json_array_size(some) < r->item_count; i++) {
            (void)json_array_append_new(some, json_stringn(i->key.ptr, i->key.len));
            (void)json_array_append_new(values, shown_value(i));
        }
        (void)json_array_append_new(keys, some);
    } while (r->code == 0 && r->next != NULL && --most > 0);
    return unless_failed(
        r, json_pack("{s:o, s:o, s:s?}", "keys", keys, "values", values, "next", r->next));
}

static json_t *count_items(struct kvs_client *c, const json_t *words)
{
    const json_t *more = json_array_get(words, 1);
    struct kvs_result *r;
    struct query query;
    uint64_t count = 0;

    take_query(&query, text(more, "index"), more);
    (void)kvs_count_run(c, "t", &query.q, &count, &r);
    return unless_failed(r, json_integer((json_int_t)count));
}

static json_t *change_index(struct kvs_client *c, const json_t *words)
{
    const char *name = json_string_value(json_array_get(words, 1));
    const char *definition = json_string_value(json_array_get(words, 2));
    int waits = !json_is_false(json_object_get(json_array_get(words, 3), "wait"));
    struct kvs_result *r;

    if (definition == NULL) {
        (void)kvs_table_drop_index(c, "t", name, &r);
    } else {
        uint32_t unique =
            text(json_array_get(words, 3), "unique") != NULL ? KVS_ADD_INDEX_UNIQUE : 0;

        (void)kvs_table_add_index(c, "t", name, definition,
                                  unique | (waits ? 0 : KVS_ADD_INDEX_NO_WAIT), &r);
    }
    return unless_failed(r, json_true());
}

static json_t *increment(struct kvs_client *c, const json_t *words)
{
    struct kvs_result *r;
    struct call call;
    json_t *out;

    take_call(&call, words);
    (void)kvs_item_increment(c, "t", &call.op, call.op.value.ptr,
                             json_integer_value(json_array_get(words, 3)), &r);
    out = shown(r, KVS_OP_PATCH);
    kvs_result_free(r);
    return out;
}

/* The format must be a literal, so this knows the filters that the suite uses. */
static json_t *where(struct kvs_client *c, const json_t *words)
{
    const char *template = json_string_value(json_array_get(words, 1));
    const json_t *v = json_array_get(words, 2);
    char filter[128];

    (void)c;
    if (strcmp(template, "@.a == '{}'") == 0) {
        (void)kvs_where(filter, sizeof filter, "@.a == '%s'", json_string_value(v));
    } else if (json_is_string(v)) {
        (void)kvs_where(filter, sizeof filter, "@['\\'{}'] == %s", json_string_value(v));
    } else if (json_is_integer(v)) {
        (void)kvs_where(filter, sizeof filter, "@.a < %lld", (long long)json_integer_value(v));
    } else {
        (void)kvs_where(filter, sizeof filter, "@.a < %g", json_real_value(v));
    }
    return *filter == '\0' ? json_pack("{s:s}", "error", "InvalidRequest") : json_string(filter);
}

static json_t *list(struct kvs_client *c, const json_t *words, int by_index)
{
    const json_t *more = json_array_get(words, json_array_size(words) - 1);
    const struct kvs_item *item;
    json_t *keys = json_array();
    struct kvs_iter *it;
    struct query query;
    int rc;

    take_query(&query, by_index ? json_string_value(json_array_get(words, 1)) : NULL, more);
    if (!by_index) {
        query.q.prefix = slice(json_array_get(words, 1));
    }
    if (kvs_iter_begin(c, "t", &query.q, &it) != 0) {
        abort();
    }
    while ((rc = kvs_iter_next(it, &item)) == 0 && item != NULL) {
        (void)json_array_append_new(keys, json_stringn(item->key.ptr, item->key.len));
        (void)poll(NULL, 0, json_array_size(keys) == 1 ? (int)json_integer_value(more) : 0);
    }
    if (rc != 0) {
        json_decref(keys);
        keys = shown_error(kvs_iter_result(it));
    }
    kvs_iter_end(it);
    return keys;
}

uint64_t duration_ms(const json_t *more, const char *name, uint64_t otherwise)
{
    const char *given = text(more, name);
    char *unit;
    uint64_t n = given == NULL ? 0 : strtoull(given, &unit, 10);

    return given == NULL ? otherwise : *unit == 'm' ? n : *unit == 's' ? n * 1000 : n * 3600000;
}

static json_t *wait_for(struct kvs_client *c, const json_t *words)
{
    const json_t *more = json_array_get(words, 2);
    struct kvs_op op = {.kind = KVS_OP_GET,
                        .key = slice(json_array_get(words, 1)),
                        .if_version = text(more, "version"),
                        .wait_ms = duration_ms(more, "timeout", 30000)};
    struct kvs_result *r;
    json_t *out;

    (void)kvs_item_run(c, "t", &op, &r);
    if (r->status == 304) { /* the other clients return the item even then */
        kvs_result_free(r);
        (void)kvs_item_get(c, "t", op.key, &r);
    }
    out = shown(r, KVS_OP_GET);
    kvs_result_free(r);
    return out;
}

static json_t *run(struct kvs_client *c, const json_t *words);

json_t *run_all(struct kvs_client *c, const json_t *calls)
{
    json_t *out = json_array();
    const json_t *words;
    size_t i;

    json_array_foreach(calls, i, words)
    {
        (void)json_array_append_new(out, run(c, words));
    }
    return out;
}

/* One after the other, because this client does not share requests. */
json_t *together(struct kvs_client *c, const json_t *words)
{
    json_t *calls = json_copy((json_t *)(uintptr_t)words), *out;

    (void)json_array_remove(calls, 0);
    out = run_all(c, calls);
    json_decref(calls);
    return out;
}

static int append_suffix(void *arg, const struct kvs_item *item, struct kvs_slice *ret_value)
{
    struct call *call = arg;

    (void)snprintf(call->value, sizeof call->value, "%.*s%s", (int)item->value.len, item->value.ptr,
                   call->op.value.ptr);
    *ret_value = kvs_slice_str(call->value);
    return 1;
}

/* ---- transactions ---------------------------------------------------------------------------- */

static int is_named(const json_t *words, const char *name)
{
    return strcmp(json_string_value(json_array_get(words, 0)), name) == 0;
}

static struct kvs_step take_step(struct call *call, const json_t *words)
{
    const char *table = text(json_array_get(words, json_array_size(words) - 1), "table");

    take_call(call, words);
    return (struct kvs_step){table == NULL ? "t" : table, call->op};
}

static json_t *commit(struct kvs_client *c, const json_t *words)
{
    static struct call calls[OPERATIONS_MAX];
    struct kvs_step steps[OPERATIONS_MAX] = {{0}};
    const json_t *more = json_array_get(words, json_array_size(words) - 1);
    size_t count = json_array_size(words) - (json_is_object(more) ? 2 : 1);
    json_t *out = json_array();
    struct kvs_result *r;

    for (size_t i = 0; i < count; i++) {
        steps[i] = take_step(&calls[i], json_array_get(words, i + 1));
    }
    steps[0].op.idempotency_key = text(more, "idempotency_key");
    (void)kvs_commit_run(c, steps, count, &r);
    for (size_t i = 0; i < r->result_count; i++) {
        (void)json_array_append_new(out, shown(r->results[i], steps[i].op.kind));
    }
    return unless_failed(r, out);
}

struct function {
    struct kvs_client *client;
    const json_t *words;
    json_t *got;
    int runs;
};

json_t *shown_sum(struct kvs_slice json)
{
    char *text = strndup(json.ptr, json.len);
    const char *sum = text == NULL ? NULL : strstr(text, "\"sum\":");
    json_t *out;

    if (sum == NULL) {
        abort();
    }
    sum += strlen("\"sum\":");
    out = json_stringn(sum, strcspn(sum, ",}"));
    free(text);
    return out;
}

static int run_query_step(struct function *f, struct kvs_tx *tx, const json_t *words)
{
    const json_t *first = json_array_get(words, 1), *second = json_array_get(words, 2);
    const struct kvs_query keys = {.prefix = slice(first)};
    const struct kvs_query last = {
        .index = json_string_value(first), .eq = slice(second), .descending = 1, .page_items = 2};
    const struct kvs_item *items;
    struct kvs_slice json;
    size_t item_count;
    char said[64] = "";
    uint64_t count;

    if (is_named(words, "count") && kvs_tx_count(tx, "t", &keys, &count) == 0) {
        return json_array_append_new(f->got, json_integer((json_int_t)count));
    }
    if (is_named(words, "sum") &&
        kvs_tx_stats(tx, "t", &keys, json_string_value(second), NULL, &json) == 0) {
        return json_array_append_new(f->got, shown_sum(json));
    }
    if (!is_named(words, "last") || kvs_tx_query(tx, "t", &last, &items, &item_count) != 0) {
        return kvs_tx_error(tx)->code;
    }
    for (size_t i = 0; i < item_count; i++) {
        size_t len = strlen(said);

        (void)snprintf(said + len, sizeof said - len, "%s%.*s", i == 0 ? "" : " ",
                       (int)items[i].key.len, items[i].key.ptr);
    }
    return json_array_append_new(f->got, json_string(said));
}

static int run_step(struct function *f, struct kvs_tx *tx, const json_t *words)
{
    const struct kvs_item *item = NULL;
    struct call call;
    struct kvs_step step = take_step(&call, words);
    int rc;

    if (is_named(words, "get")) {
        rc = kvs_tx_get_many(tx, &step, 1, &item);
        (void)json_array_append_new(f->got, item == NULL ? json_false() : shown_value(item));
        return rc;
    }
    if (is_named(words, "append") && kvs_tx_get(tx, step.table, step.op.key, &item) == 0 &&
        item != NULL) {
        (void)append_suffix(&call, item, &step.op.value);
    }
    return kvs_tx_write(tx, step.table, &step.op);
}

static int run_steps(void *arg, struct kvs_tx *tx)
{
    struct function *f = arg;
    int rc = 0;

    f->runs++;
    (void)json_array_clear(f->got);
    for (size_t i = 1; i < json_array_size(f->words) && rc == 0; i++) {
        const json_t *words = json_array_get(f->words, i);

        if (is_named(words, "raise")) {
            rc = 1;
        } else if (is_named(words, "bypass")) {
            json_t *results = together(f->client, words);

            rc = json_array_extend(f->got, results);
            json_decref(results);
        } else if (is_named(words, "count") || is_named(words, "sum") || is_named(words, "last")) {
            rc = run_query_step(f, tx, words);
        } else if (!is_named(words, "meanwhile")) {
            rc = run_step(f, tx, words);
        } else if (f->runs == 1) {
            meanwhile(words);
        }
    }
    return rc;
}

static json_t *transaction(struct kvs_client *c, const json_t *words)
{
    struct function f = {c, words, json_array(), 0};
    struct kvs_result *r;

    if (kvs_transaction_run(c, run_steps, &f, 0, &r) == 1) {
        kvs_result_free(r);
        json_decref(f.got);
        return json_pack("{s:i, s:b}", "runs", f.runs, "raised", 1);
    }
    return unless_failed(r, json_pack("{s:i, s:o}", "runs", f.runs, "got", f.got));
}

static json_t *current; /* the question that has made the current client */

static struct kvs_client *connect_as(const json_t *question);

void meanwhile(const json_t *words)
{
    struct kvs_client *other = connect_as(current);

    json_decref(together(other, words));
    kvs_client_free(other);
}

struct worker {
    pthread_t thread;
    struct kvs_client *client;
    const json_t *words;
    json_t *out;
};

static void *worker_run(void *arg)
{
    struct worker *w = arg;

    w->out = run(w->client, w->words);
    return NULL;
}

/* A function blocks, so each needs a thread and a client of its own. */
static json_t *many_functions(size_t count, const json_t *words)
{
    struct worker workers[THREADS_MAX];
    json_int_t successes = 0;

    for (size_t i = 0; i < count; i++) {
        workers[i] = (struct worker){.client = connect_as(current), .words = words};
        if (pthread_create(&workers[i].thread, NULL, worker_run, &workers[i]) != 0) {
            abort();
        }
    }
    for (size_t i = 0; i < count; i++) {
        (void)pthread_join(workers[i].thread, NULL);
        successes += json_object_get(workers[i].out, "got") != NULL;
        json_decref(workers[i].out);
        kvs_client_free(workers[i].client);
    }
    return json_integer(successes);
}

/* ---- other calls ----------------------------------------------------------------------------- */

static json_t *watch(struct kvs_client *c, const json_t *words)
{
    static const char *const KINDS[] = {"", "put", "touch", "delete", "expire", "copy", "copied"};
    const json_t *more = json_array_get(words, 2);
    const struct kvs_query q = {.prefix = slice(json_object_get(more, "prefix"))};
    json_int_t count = json_integer_value(json_array_get(words, 1));
    json_t *out = json_array();
    struct kvs_iter *it;

    if (kvs_watch(c, "t", &q, text(more, "after"), &it) != 0) {
        abort();
    }
    json_decref(run_all(c, json_object_get(more, "do")));
    while (count-- > 0) {
        const struct kvs_item *item;

        if (kvs_iter_next(it, &item) != 0) {
            json_decref(out);
            out = shown_error(kvs_iter_result(it));
            break;
        }
        (void)json_array_append_new(
            out, json_sprintf("%s %.*s", KINDS[item->change], (int)item->key.len, item->key.ptr));
    }
    kvs_iter_end(it);
    return out;
}

/* Returns what `work` returns in a child process. */
static json_t *in_child(json_t *(*work)(struct kvs_client *c, void *arg), struct kvs_client *c,
                        void *arg)
{
    json_t *out;
    int ends[2];
    pid_t child;

    if (pipe(ends) != 0 || (child = fork()) < 0) {
        abort();
    }
    if (child == 0) {
        (void)json_dumpfd(work(c, arg), ends[1], JSON_ENCODE_ANY);
        kvs_client_free(c);
        _exit(0);
    }
    (void)close(ends[1]);
    out = json_loadfd(ends[0], JSON_DECODE_ANY, NULL);
    (void)close(ends[0]);
    (void)waitpid(child, NULL, 0);
    return out;
}

static json_t *run_argument(struct kvs_client *c, void *words)
{
    return run(c, words);
}

static json_t *forked(struct kvs_client *c, const json_t *words)
{
    return in_child(run_argument, c, json_array_get(words, 1));
}

static struct kvs_client *volatile to_interrupt;

static void on_alarm(int number)
{
    (void)number;
    kvs_client_interrupt(to_interrupt);
}

static json_t *interrupted(struct kvs_client *c, const json_t *words)
{
    to_interrupt = c;
    (void)sigaction(SIGALRM, &(struct sigaction){.sa_handler = on_alarm}, NULL);
    (void)setitimer(ITIMER_REAL, &(struct itimerval){.it_value.tv_usec = SOON_US}, NULL);
    return run(c, json_array_get(words, 1));
}

static void count_success(void *count, struct kvs_result *take_result)
{
    *(json_int_t *)count += take_result->code == 0;
    kvs_result_free(take_result);
}

static json_t *many(struct kvs_client *c, const json_t *words)
{
    json_int_t successes = 0;
    struct call call;

    if (is_named(json_array_get(words, 2), "transaction")) {
        return many_functions((size_t)json_integer_value(json_array_get(words, 1)),
                              json_array_get(words, 2));
    }
    take_call(&call, json_array_get(words, 2));
    for (json_int_t n = json_integer_value(json_array_get(words, 1)); n > 0; n--) {
        if (kvs_item_start(c, "t", &call.op, count_success, &successes) != 0) {
            abort();
        }
    }
    while (kvs_client_wait(c, -1) > 0) {
    }
    return json_integer(successes);
}

static json_t *update(struct kvs_client *c, const json_t *words)
{
    struct kvs_result *r;
    struct call call;
    json_t *out;

    take_call(&call, words);
    out = kvs_item_update(c, "t", &call.op, append_suffix, &call, &r) == 0 ? json_string(call.value)
                                                                           : shown_error(r);
    kvs_result_free(r);
    return out;
}

static json_t *create_table(struct kvs_client *c, const json_t *words)
{
    char settings[96];
    struct kvs_result *r;
    json_t *out;

    (void)snprintf(settings, sizeof settings, "{\"name\":\"%s\"}",
                   json_string_value(json_array_get(words, 1)));
    (void)kvs_table_create(c, settings, &r);
    out = r->code == 0 || strcmp(r->problem, "already_exists") == 0 ? json_true() : shown_error(r);
    kvs_result_free(r);
    return out;
}

/* Returns NULL if the lock was held until now. */
static json_t *unlock(struct kvs_client *c, void *lease)
{
    (void)c;
    return kvs_unlock(lease) == 0 ? NULL : json_pack("{s:s}", "error", "LockLost");
}

static json_t *lock(struct kvs_client *c, const json_t *words)
{
    const json_t *more = json_array_get(words, 2);
    const struct kvs_op op = {.key = slice(json_array_get(words, 1)),
                              .partition_key = partition_key_of(more),
                              .ttl_ms = duration_ms(more, "ttl", 0),
                              .wait_ms = duration_ms(more, "wait", UINT64_MAX)};
    struct kvs_lease *lease;
    struct kvs_result *r;
    json_t *out, *lost;

    if (kvs_lock(c, "t", &op, &lease, &r) != 0) {
        out = shown_error(r);
        kvs_result_free(r);
        return out;
    }
    kvs_result_free(r);
    out = run_all(c, json_object_get(more, "do"));
    while (json_is_true(json_object_get(more, "until_lost")) && kvs_lease_left_ms(lease) > 0) {
        (void)kvs_client_wait(c, -1);
    }
    if (json_is_true(json_object_get(more, "fence"))) {
        (void)json_array_append_new(out, json_string(kvs_lease_fence(lease)));
    }
    if (json_is_true(json_object_get(more, "fork"))) {
        (void)json_array_append_new(out, in_child(unlock, c, lease));
    }
    lost = unlock(c, lease);
    if (lost != NULL) {
        json_decref(out);
        out = lost;
    }
    return out;
}

static json_t *request(struct kvs_client *c, const json_t *words)
{
    const struct kvs_ask ask = {.verb = json_string_value(json_array_get(words, 1)),
                                .path = json_string_value(json_array_get(words, 2))};
    struct kvs_result *r;
    json_t *out;

    out = kvs_ask_run(c, &ask, &r) != 0 ? shown_error(r)
          : r->body.len == 0            ? json_null()
                             : json_loadb(r->body.ptr, r->body.len, JSON_DECODE_ANY, NULL);
    kvs_result_free(r);
    return out;
}

static json_t *run(struct kvs_client *c, const json_t *words)
{
    static const struct {
        const char *name;
        json_t *(*run)(struct kvs_client *c, const json_t *words);
    } CALLS[] = {{"request", request},
                 {"wait", wait_for},
                 {"watch", watch},
                 {"lock", lock},
                 {"together", together},
                 {"many", many},
                 {"fork", forked},
                 {"interrupted", interrupted},
                 {"update", update},
                 {"create_table", create_table},
                 {"pages", pages},
                 {"count", count_items},
                 {"add_index", change_index},
                 {"drop_index", change_index},
                 {"increment", increment},
                 {"where", where},
                 {"commit", commit},
                 {"read", commit},
                 {"transaction", transaction}};
    const char *name = json_string_value(json_array_get(words, 0));
    const json_t *more = json_array_get(words, json_array_size(words) - 1);
    const char *table = text(more, "table");
    struct kvs_result *r;
    struct call call;
    json_t *out;

#ifdef ADAPTER_CXX
    out = run_in_cxx(c, words);
    if (out != NULL) {
        return out;
    }
#endif
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CALLS); i++) {
        if (strcmp(name, CALLS[i].name) == 0) {
            return CALLS[i].run(c, words);
        }
    }
    if (strcmp(name, "list") == 0 || strcmp(name, "slow_list") == 0 || strcmp(name, "query") == 0) {
        return list(c, words, *name == 'q');
    }
    if (strcmp(name, "batch") == 0 || strcmp(name, "atomic") == 0) {
        return batch(c, words, *name == 'a' ? KVS_BATCH_ALL_OR_NONE : 0);
    }
    take_call(&call, words);
    (void)kvs_item_run(c, table == NULL ? "t" : table, &call.op, &r);
    out = shown(r, call.op.kind);
    kvs_result_free(r);
    return out;
}

static struct kvs_client *connect_as(const json_t *question)
{
    char endpoints[512] = "";
    struct kvs_client *c;
    struct kvs_error err;
    const json_t *url;
    size_t i;

    json_array_foreach(json_object_get(question, "endpoints"), i, url)
    {
        size_t len = strlen(endpoints);

        (void)snprintf(endpoints + len, sizeof endpoints - len, "%s%s", i == 0 ? "" : ",",
                       json_string_value(url));
    }
    if (kvs_client_new(KVS_CLIENT_CONF(.endpoints = endpoints, .token = text(question, "token"),
                                       .ca_file = text(question, "ca_file"),
                                       .token_file = text(question, "token_file"),
                                       .cert_file = text(question, "cert_file"),
                                       .key_file = text(question, "key_file"),
                                       .timeout_ms = number(question, "timeout"),
                                       .try_timeout_ms = number(question, "try_timeout"),
                                       .answer_bytes_max = number(question, "max_answer")),
                       &c, &err) != 0) {
        (void)fprintf(stderr, "%s\n", err.msg);
        exit(1);
    }
    return c;
}

int main(void)
{
    struct kvs_client *c = NULL;
    json_t *question;

    while ((question = json_loadf(stdin, JSON_DISABLE_EOF_CHECK | JSON_ALLOW_NUL, NULL)) != NULL) {
        json_t *out;

        if (json_object_get(question, "endpoints") != NULL) {
            kvs_client_free(c);
            json_decref(current);
            current = json_incref(question);
            c = connect_as(question);
        }
        out = run_all(c, json_object_get(question, "calls"));
        (void)json_dumpf(out, stdout, JSON_COMPACT);
        (void)puts("");
        (void)fflush(stdout);
        json_decref(out);
        json_decref(question);
    }
    kvs_client_free(c);
    json_decref(current);
    return 0;
}
