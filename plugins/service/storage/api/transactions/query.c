/* SPDX-License-Identifier: MIT
 *
 * U6: parses the operations `query` of a transaction; see transactions.h.
 *
 * Their members are the parameters of items.query, or without `index` those of items.list. So they
 * become the arguments of that method, and list/list_query.c checks them. */
#include "api/list/list.h"
#include "api/transactions/transactions.h"

#define BASE64_SUFFIX "_base64"

/* The parameters that concern the result, and not its pages. */
static const char *const MEMBERS[] = {"index",    "eq",     "in",     "from",  "to",
                                      "prefix",   "start",  "end",    "order", "partition_key",
                                      "where",    "select", "values", "count", "stats",
                                      "group_by", "limit",  "op",     "table", "if_version",
                                      NULL};

struct reading {
    struct kvs_arena *arena;
    struct kvs_json_reader r;
    const struct kvs_method *method;
    struct kvs_arg *args; /* [method->param_count] */
    struct kvs_slice if_version;
};

static const struct kvs_method *method_of(kvs_handler_fn *handler)
{
    const struct kvs_method *method = STORAGE_METHODS;

    while (method->handler != handler) {
        method++;
    }
    return method;
}

/* The text of an operation is known to be a JSON object. */
static void reading_begin(struct reading *rd, struct kvs_slice text)
{
    struct kvs_json_value object;

    kvs_json_begin(&rd->r, text, rd->arena);
    (void)kvs_json_read(&rd->r, &object);
}

static int has_index(struct reading *rd, struct kvs_slice text)
{
    struct kvs_json_value v;
    struct kvs_slice name;
    uint32_t n = 0;

    reading_begin(rd, text);
    while (kvs_json_member(&rd->r, &n, &name) > 0) {
        if (kvs_slice_eq_str(name, "index")) {
            return 1;
        }
        if (kvs_json_read(&rd->r, &v) != 0 || kvs_json_skip(&rd->r, &v) != 0) {
            break;
        }
    }
    return 0;
}

/* ---- members. These functions return what is wrong, or NULL ---------------------------------- */

static const char *value_take(struct reading *rd, const struct kvs_param *param, int is_coded,
                              const struct kvs_json_value *v, struct kvs_arg *arg)
{
    char room[KVS_WRONG_SIZE], *bytes;
    const char *wrong = NULL;

    arg->text = v->text;
    if (v->type == KVS_JSON_TRUE || v->type == KVS_JSON_FALSE) {
        arg->text = kvs_slice_str(v->type == KVS_JSON_TRUE ? "true" : "false");
    } else if (v->type != KVS_JSON_STRING && v->type != KVS_JSON_NUMBER) {
        wrong = "must be a string, a number or a boolean";
    }
    if (wrong == NULL && is_coded) {
        bytes = kvs_arena_xstrdup(rd->arena, arg->text);
        if (kvs_base64_decode(arg->text, bytes, arg->text.len, &arg->text.len) != 0) {
            wrong = "is not valid base64 (RFC 4648, with padding)";
        }
        arg->text.ptr = bytes;
    }
    wrong = wrong != NULL ? wrong : kvs_param_parse(param, arg, room);
    return wrong == NULL ? NULL : kvs_arena_xprintf(rd->arena, "'%s' %s", param->name, wrong);
}

static const char *values_take_all(struct reading *rd, const struct kvs_param *param, int is_coded,
                                   struct kvs_arg *arg)
{
    const char *wrong = NULL;
    struct kvs_json_value v;
    uint32_t n = 0;

    while (wrong == NULL && kvs_json_element(&rd->r, &n) > 0 && kvs_json_read(&rd->r, &v) == 0) {
        if (n > SPAN_COUNT_MAX) {
            return kvs_arena_xprintf(rd->arena, "'%s' can have at most 32 values", param->name);
        }
        if (arg->text.ptr != NULL) {
            arg->next = kvs_arena_xcalloc(rd->arena, sizeof *arg);
            arg = arg->next;
        }
        wrong = value_take(rd, param, is_coded, &v, arg);
    }
    return n == 0 && strcmp(param->name, "in") == 0 ? "'in' needs at least one value" : wrong;
}

static const char *param_take(struct reading *rd, struct kvs_slice name, int is_coded,
                              const struct kvs_json_value *v)
{
    for (uint32_t i = 0; i < rd->method->param_count; i++) {
        const struct kvs_param *param = &rd->method->params[i];

        if (!kvs_slice_eq_str(name, param->name)) {
            continue;
        }
        if (rd->args[i].text.ptr != NULL) {
            return kvs_arena_xprintf(rd->arena, "'%s' is given twice", param->name);
        }
        if (v->type == KVS_JSON_ARRAY && (param->flags & KVS_PARAM_REPEAT) != 0) {
            return values_take_all(rd, param, is_coded, &rd->args[i]);
        }
        return value_take(rd, param, is_coded, v, &rd->args[i]);
    }
    return kvs_arena_xprintf(rd->arena, "'%.*s' %s", (int)name.len, name.ptr,
                             rd->method->handler == items_list
                                 ? "needs an index"
                                 : "applies only to keys, so it cannot be combined with an index");
}

static const char *if_version_take(struct reading *rd, const struct kvs_json_value *v)
{
    if (rd->if_version.ptr != NULL) {
        return "'if_version' is given twice";
    }
    rd->if_version = v->text;
    return v->type == KVS_JSON_STRING && v->text.len == (size_t)2 * QUERY_VERSION_SIZE
               ? NULL
               : "if_version must be the version in an earlier result of this query";
}

static const char *member_take(struct reading *rd, struct kvs_slice name,
                               const struct kvs_json_value *v)
{
    size_t stem_len = name.len > strlen(BASE64_SUFFIX) ? name.len - strlen(BASE64_SUFFIX) : 0;
    int is_coded =
        stem_len > 0 && memcmp(name.ptr + stem_len, BASE64_SUFFIX, strlen(BASE64_SUFFIX)) == 0;
    struct kvs_slice stem = is_coded ? kvs_slice(name.ptr, stem_len) : name;
    char guess[KVS_GUESS_SIZE];

    if (kvs_slice_eq_str(name, "op") || kvs_slice_eq_str(name, "table")) {
        return kvs_json_skip(&rd->r, v) == 0 ? NULL : "the operation is malformed";
    }
    if (kvs_slice_eq_str(name, "if_version")) {
        return if_version_take(rd, v);
    }
    if (kvs_word_index(stem, MEMBERS) < 0) {
        return kvs_arena_xprintf(rd->arena, "a query has no member '%.*s'%s",
                                 (int)(name.len < 60 ? name.len : 60), name.ptr,
                                 kvs_guess(name, MEMBERS, guess));
    }
    return param_take(rd, stem, is_coded, v);
}

static const char *members_take(struct reading *rd, struct kvs_slice text)
{
    char room[KVS_WRONG_SIZE];
    const char *wrong = NULL;
    struct kvs_json_value v;
    struct kvs_slice name;
    uint32_t n = 0;

    reading_begin(rd, text);
    while (wrong == NULL && kvs_json_member(&rd->r, &n, &name) > 0 &&
           kvs_json_read(&rd->r, &v) == 0) {
        wrong = member_take(rd, name, &v);
    }
    for (uint32_t i = 0; i < rd->method->param_count; i++) {
        if (rd->args[i].text.ptr == NULL && rd->method->params[i].fallback != NULL) {
            rd->args[i].text = kvs_slice_str(rd->method->params[i].fallback);
            (void)kvs_param_parse(&rd->method->params[i], &rd->args[i], room);
        }
    }
    return wrong;
}

/* ---- queries. These functions return 0 after they have refused the request ------------------- */

static int query_read(struct coordinator *c, struct asked *ret)
{
    struct batch_request *b = c->b;
    struct operation *o = &b->ops[ret->index];
    const struct table *t = map_table_by_name(loop_here(b->svc)->map, o->table->name);
    struct reading rd = {.arena = &b->req->arena};
    int is_of_index = has_index(&rd, o->text);
    const char *wrong;
    struct query q;

    rd.method = method_of(is_of_index ? items_query : items_list);
    rd.args = kvs_arena_xcalloc(rd.arena, rd.method->param_count * sizeof *rd.args);
    wrong = members_take(&rd, o->text);
    if (wrong != NULL) {
        return !refuse_operation(b, ret->index, wrong);
    }
    if (kvs_arena_failed(rd.arena)) {
        answer_unreadable(b->svc, b->req, KVS_ENOMEM, NULL);
        return 0;
    }
    if (answer_below_level(b->svc, b->req, t, KVS_LEVEL_RULES, "a query in a transaction") ||
        !query_of_operation(b->svc, b->req, t, rd.args, is_of_index, &q)) {
        return 0;
    }
    ret->sight = (struct sight){
        q.scope, q.forms, q.counts, q.descending,
        q.page.of[MEASURE_ITEMS] == UNLIMITED ? 0 : (uint32_t)q.page.of[MEASURE_ITEMS]};
    ret->with_value = q.with_value;
    ret->stats_of = q.stats_of;
    ret->group_by = q.group_by;
    ret->if_version = rd.if_version;
    o->op.partition_key = q.scope.owner;
    return 1;
}

/* The first operation that writes the table of this one, or b->count. */
static uint32_t writer_of(const struct batch_request *b, const struct operation *query)
{
    uint32_t i = 0;

    while (i < b->count && (b->ops[i].table != query->table || op_only_reads(&b->ops[i].op))) {
        i++;
    }
    return i;
}

static int query_add(struct coordinator *c, uint32_t index)
{
    struct batch_request *b = c->b;
    uint32_t writer = writer_of(b, &b->ops[index]);
    struct asked *q = &c->queries[c->query_count++];

    if (writer < index) {
        return !refuse_operation(b, index,
                                 "a query would not see the transaction's earlier write to its "
                                 "table: put it before that write");
    }
    *q = (struct asked){.index = index, .is_written = writer < b->count};
    return query_read(c, q);
}

int queries_read(struct coordinator *c)
{
    struct batch_request *b = c->b;
    uint32_t count = 0;

    for (uint32_t i = 0; i < b->count; i++) {
        count += b->ops[i].is_query;
        if (count > QUERY_COUNT_MAX) {
            return !refuse_operation(b, i, "a transaction has at most 100 queries");
        }
    }
    c->queries = count == 0 ? NULL : kvs_arena_xcalloc(&b->req->arena, count * sizeof *c->queries);
    for (uint32_t i = 0; c->query_count < count; i++) {
        if (b->ops[i].is_query && !query_add(c, i)) {
            return 0;
        }
    }
    return 1;
}
