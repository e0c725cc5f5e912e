/* SPDX-License-Identifier: MIT
 *
 * Converts the responses of servers into results; see client_private.h. Small documents are parsed
 * into a tree (jansson). Pages and batches may be long, so they are parsed in one pass, and their
 * strings are not copied. */
#include <jansson.h>
#include <stdio.h>

#include "client_private.h"

#define JSON "application/json"

/* ---- forms ----------------------------------------------------------------------------------- */

struct answer answer_lean(struct kvs_slice body)
{
    const char *end = body.len == 0 ? NULL : memchr(body.ptr, '\n', body.len);
    size_t len = end == NULL ? 0 : (size_t)(end + 1 - body.ptr); /* no JSON is an error later */

    return (struct answer){kvs_slice(len == 0 ? "" : body.ptr, len),
                           len == 0 ? kvs_slice("", 0) : kvs_slice(end + 1, body.len - len)};
}

struct answer answer_of(const struct record *rec)
{
    const char *type = rec->r.item.content_type;

    if (type != NULL && strncmp(type, KVS_MEDIA_LEAN, strlen(KVS_MEDIA_LEAN)) == 0) {
        return answer_lean(kvs_buf_slice(&rec->body));
    }
    return (struct answer){.json = kvs_buf_slice(&rec->body)};
}

/* ---- problem documents ----------------------------------------------------------------------- */

static const char *member(struct record *rec, const json_t *o, const char *name)
{
    const json_t *v = json_object_get(o, name);

    return record_text(rec, kvs_slice(json_string_value(v), json_string_length(v)));
}

static uint32_t fate_named(const char *outcome)
{
    return strcmp(outcome, "not_applied") == 0 ? KVS_FATE_NOT_APPLIED
           : strcmp(outcome, "applied") == 0   ? KVS_FATE_APPLIED
           : strcmp(outcome, "unknown") == 0   ? KVS_FATE_UNKNOWN
                                               : KVS_FATE_NONE;
}

/* Returns the message of a problem, with the role that a refused request needs. */
static const char *detail_of(struct record *rec, const json_t *o)
{
    const char *detail = member(rec, o, "detail"), *needs = member(rec, o, "needs"), *longer;

    if (*needs == '\0') {
        return detail;
    }
    longer =
        kvs_arena_printf(&rec->arena, "%s. This needs the role %s, but the token has the role %s",
                         detail, needs, member(rec, o, "role"));
    return longer == NULL ? detail : longer;
}

static void read_problem(struct record *rec, struct kvs_result *r, struct kvs_slice json,
                         struct facts *f, const char **ret_leader)
{
    json_t *o = json.len == 0 ? NULL : json_loadb(json.ptr, json.len, 0, NULL);
    json_int_t after = json_integer_value(json_object_get(o, "retry_after_ms"));

    r->problem = member(rec, o, "code");
    r->detail = detail_of(rec, o);
    r->reason = json_is_string(json_object_get(o, "reason")) ? member(rec, o, "reason") : NULL;
    r->index = json_is_string(json_object_get(o, "index")) ? member(rec, o, "index") : NULL;
    r->retry_after_ms = after < 0 || after > 3600000 ? 0 : (uint64_t)after;
    if (json_is_integer(json_object_get(o, "operation"))) {
        r->has_operation = 1;
        r->operation = (uint32_t)json_integer_value(json_object_get(o, "operation"));
        r->item.version = json_object_get(o, "version") == NULL ? NULL : member(rec, o, "version");
    }
    f->retry_after_ms = r->retry_after_ms;
    f->outcome = fate_named(member(rec, o, "outcome"));
    f->retryable = json_is_true(json_object_get(o, "retryable"));
    if (ret_leader != NULL) {
        *ret_leader = member(rec, o, "leader");
    }
    json_decref(o);
    f->foreign = *r->problem == '\0';
    if (f->foreign) {
        char text[80];

        (void)snprintf(text, sizeof text, "the server responded with %d and gave no reason",
                       f->status);
        r->problem = "no_problem_document";
        r->detail = record_text(rec, kvs_slice_str(text));
    }
}

void answer_problem(struct record *rec, struct kvs_slice json, struct facts *f,
                    const char **ret_leader)
{
    read_problem(rec, &rec->r, json, f, ret_leader);
}

/* ---- items ----------------------------------------------------------------------------------- */

static int read_bytes(struct record *rec, const struct kvs_json_value *v, int coded,
                      struct kvs_slice *ret)
{
    char *bytes;
    size_t len;

    if (v->type != KVS_JSON_STRING) {
        return 0; /* null means that the item does not exist */
    }
    if (!coded) {
        *ret = v->text;
        return 0;
    }
    bytes = kvs_arena_alloc(&rec->arena, v->text.len + 1);
    if (bytes == NULL) {
        return KVS_ENOMEM;
    }
    if (kvs_base64_decode(v->text, bytes, v->text.len, &len) != 0) {
        return KVS_EPEER;
    }
    *ret = kvs_slice(bytes, len);
    return 0;
}

static uint64_t number_of(const struct kvs_json_value *v)
{
    uint64_t n;

    return v->type == KVS_JSON_NUMBER && kvs_u64_parse(v->text, &n) == 0 ? n : 0;
}

static uint32_t change_named(struct kvs_slice kind)
{
    static const char *const KINDS[] = {"", "put", "touch", "delete", "expire", "copy", "copied"};
    uint32_t n = KVS_ARRAY_COUNT(KINDS) - 1;

    while (n > 0 && !kvs_slice_eq_str(kind, KINDS[n])) {
        n--;
    }
    return n;
}

/* Takes the value that a `size` announces. */
static int read_attached(struct answer *a, const struct kvs_json_value *v, struct kvs_item *item)
{
    uint64_t size;

    if (v->type != KVS_JSON_NUMBER || kvs_u64_parse(v->text, &size) != 0 || size > a->values.len) {
        return KVS_EPEER;
    }
    item->value = kvs_slice(a->values.ptr, size);
    item->content_type = item->content_type == NULL ? JSON : item->content_type;
    a->values = kvs_slice(a->values.ptr + size, a->values.len - size);
    return 0;
}

static const char *content_type_keep(struct record *rec, struct kvs_slice type)
{
    return kvs_slice_eq_str(type, JSON) ? JSON : record_text(rec, type);
}

static int item_member(struct record *rec, struct answer *a, struct kvs_item *item,
                       struct kvs_slice name, const struct kvs_json_value *v)
{
    if (kvs_slice_eq_str(name, "key") || kvs_slice_eq_str(name, "key_base64")) {
        return read_bytes(rec, v, name.len > strlen("key"), &item->key);
    }
    if (kvs_slice_eq_str(name, "partition_key") || kvs_slice_eq_str(name, "partition_key_base64")) {
        return read_bytes(rec, v, name.len > strlen("partition_key"), &item->partition_key);
    }
    if (kvs_slice_eq_str(name, "value") || kvs_slice_eq_str(name, "value_base64")) {
        return read_bytes(rec, v, name.len > strlen("value"), &item->value);
    }
    if (kvs_slice_eq_str(name, "size") && a->values.ptr != NULL) {
        return read_attached(a, v, item);
    }
    if (kvs_slice_eq_str(name, "expires_at")) {
        item->expires_at_ms = number_of(v);
    } else if (kvs_slice_eq_str(name, "written_at")) {
        item->written_at_ms = number_of(v);
    } else if (kvs_slice_eq_str(name, "partition")) {
        item->partition = (uint32_t)number_of(v);
    } else if (v->type == KVS_JSON_STRING && kvs_slice_eq_str(name, "kind")) {
        item->change = change_named(v->text);
    } else if (v->type == KVS_JSON_STRING && kvs_slice_eq_str(name, "version")) {
        item->version = record_text(rec, v->text);
    } else if (v->type == KVS_JSON_STRING && kvs_slice_eq_str(name, "content_type")) {
        item->content_type = content_type_keep(rec, v->text);
    } else if (item->change != 0 && kvs_slice_eq_str(name, "previous_lost")) {
        item->previous_lost = v->type == KVS_JSON_TRUE;
    }
    return 0;
}

/* Reads the member "json", which has what `select` has chosen. */
static int read_selected(struct kvs_json_reader *r, struct kvs_item *item)
{
    const char *begin = r->at;
    struct kvs_json_value v;

    if (kvs_json_read(r, &v) != 0 || kvs_json_skip_document(r, &v) != 0) {
        return KVS_EPEER;
    }
    while (*begin == ' ' || *begin == '\t' || *begin == '\r' || *begin == '\n') {
        begin++;
    }
    item->value = kvs_slice(begin, (size_t)(r->at - begin));
    item->content_type = JSON;
    return 0;
}

/* Reads the member "transaction" of a change, which follows its kind. */
static int read_transaction(struct record *rec, struct kvs_json_reader *r, struct kvs_item *item)
{
    struct kvs_json_value v;
    struct kvs_slice name;
    uint32_t n = 0;
    int more;

    if (kvs_json_read(r, &v) != 0 || v.type != KVS_JSON_OBJECT) {
        return KVS_EPEER;
    }
    while ((more = kvs_json_member(r, &n, &name)) > 0) {
        if (kvs_json_read(r, &v) != 0 || kvs_json_skip(r, &v) != 0) {
            return KVS_EPEER;
        }
        if (v.type == KVS_JSON_STRING && kvs_slice_eq_str(name, "id")) {
            item->transaction = record_text(rec, v.text);
        } else if (kvs_slice_eq_str(name, "changes")) {
            item->transaction_changes = (uint32_t)number_of(&v);
        }
    }
    return more < 0 ? KVS_EPEER : 0;
}

/* Reads the member "previous" of a change, whose value becomes that of the item. */
static int read_previous(struct record *rec, struct answer *a, struct kvs_json_reader *r,
                         struct kvs_item *item)
{
    struct kvs_json_value v;
    struct kvs_slice name;
    uint32_t n = 0;
    int more, rc = 0;

    if (kvs_json_read(r, &v) != 0 || v.type != KVS_JSON_OBJECT) {
        return KVS_EPEER;
    }
    while (rc == 0 && (more = kvs_json_member(r, &n, &name)) > 0) {
        if (kvs_json_read(r, &v) != 0 || kvs_json_skip(r, &v) != 0) {
            return KVS_EPEER;
        }
        rc = item_member(rec, a, item, name, &v);
    }
    return rc == 0 && more < 0 ? KVS_EPEER : rc;
}

/* Reads the members of an object whose opening bracket was already read. */
static int read_item(struct record *rec, struct answer *a, struct kvs_json_reader *r,
                     struct kvs_item *item)
{
    const char *begin = r->at - 1;
    struct kvs_json_value v;
    struct kvs_slice name;
    uint32_t n = 0;
    int more, rc = 0, is_selected = 0;

    *item = (struct kvs_item){.version = NULL};
    while (rc == 0 && (more = kvs_json_member(r, &n, &name)) > 0) {
        if (kvs_slice_eq_str(name, "json")) {
            is_selected = 1;
            rc = read_selected(r, item);
            continue;
        }
        if (item->change != 0 && kvs_slice_eq_str(name, "transaction")) {
            rc = read_transaction(rec, r, item);
            continue;
        }
        if (item->change != 0 && kvs_slice_eq_str(name, "previous")) {
            rc = read_previous(rec, a, r, item);
            continue;
        }
        rc = kvs_json_read(r, &v) != 0 ? KVS_EPEER : item_member(rec, a, item, name, &v);
        if (rc == 0 && kvs_json_skip(r, &v) != 0) {
            rc = KVS_EPEER;
        }
    }
    if (is_selected) {
        item->content_type = JSON; /* whatever the type of the whole value is */
    }
    if (item->partition_key.ptr == NULL) {
        item->partition_key = item->key; /* changes and the lean form omit it if they are equal */
    }
    if (a->values.ptr == NULL) {
        item->json = kvs_slice(begin, (size_t)(r->at - begin));
    }
    return rc != 0 ? rc : more < 0 ? KVS_EPEER : 0;
}

int answer_item(struct record *rec, struct kvs_slice json)
{
    struct kvs_json_reader r;
    struct kvs_json_value v;

    kvs_json_begin(&r, json, &rec->arena);
    if (kvs_json_read(&r, &v) != 0 || v.type != KVS_JSON_OBJECT) {
        return KVS_EPEER;
    }
    return read_item(rec, &(struct answer){.json = json}, &r, &rec->r.item);
}

/* Reads a change of a live query, whose opening bracket was already read. */
static int read_live(struct record *rec, struct answer *a, struct kvs_json_reader *r,
                     struct kvs_item *item)
{
    struct kvs_slice name, id = {NULL, 0}, sort = {NULL, 0};
    struct kvs_json_value v;
    uint32_t n = 0;
    int more, rc = 0;

    *item = (struct kvs_item){.version = NULL};
    while (rc == 0 && (more = kvs_json_member(r, &n, &name)) > 0) {
        if (kvs_json_read(r, &v) != 0) {
            return KVS_EPEER;
        }
        if (v.type == KVS_JSON_OBJECT && kvs_slice_eq_str(name, "item")) {
            rc = read_item(rec, a, r, item);
        } else if (v.type == KVS_JSON_STRING && kvs_slice_eq_str(name, "id")) {
            id = v.text;
        } else if (v.type == KVS_JSON_STRING && kvs_slice_eq_str(name, "sort")) {
            sort = v.text;
        } else if (kvs_json_skip(r, &v) != 0) {
            return KVS_EPEER;
        }
    }
    if (rc != 0 || more < 0 || id.len == 0 ||
        (sort.ptr != NULL) != (item->key.ptr != NULL && item->version != NULL)) {
        return rc != 0 ? rc : KVS_EPEER;
    }
    rc = record_keep(rec, &id) | record_keep(rec, &sort);
    item->id = id.ptr;
    item->sort = sort.ptr;
    return rc != 0 ? KVS_ENOMEM : 0;
}

static int read_items(struct record *rec, struct answer *a, struct kvs_json_reader *r)
{
    struct kvs_item *items = NULL;
    size_t count = 0, cap = 0;
    struct kvs_json_value v;
    uint32_t n = 0;
    int more, rc;

    while ((more = kvs_json_element(r, &n)) > 0) {
        if (count == cap) {
            size_t larger = cap == 0 ? 128 : cap * 2;
            struct kvs_item *to = kvs_arena_alloc(&rec->arrays, larger * sizeof *to);

            if (to == NULL) {
                return KVS_ENOMEM;
            }
            if (count > 0) {
                memcpy(to, items, count * sizeof *to);
            }
            items = to;
            cap = larger;
        }
        if (kvs_json_read(r, &v) != 0 || v.type != KVS_JSON_OBJECT) {
            return KVS_EPEER;
        }
        rc = (rec->is_live ? read_live : read_item)(rec, a, r, &items[count]);
        if (rc != 0) {
            return rc;
        }
        count++;
    }
    rec->r.items = items;
    rec->r.item_count = count;
    return more < 0 ? KVS_EPEER : 0;
}

/* Reads a member of a page that has no items. */
static int page_member(struct record *rec, struct kvs_slice name, const struct kvs_json_value *v)
{
    const char **cursor = kvs_slice_eq_str(name, "next")       ? &rec->r.next
                          : kvs_slice_eq_str(name, "previous") ? &rec->r.previous
                                                               : NULL;

    if (cursor != NULL && v->type == KVS_JSON_STRING) {
        *cursor = kvs_arena_strdup(&rec->arena, v->text);
        return *cursor == NULL ? KVS_ENOMEM : 0;
    }
    if (kvs_slice_eq_str(name, "examined")) {
        rec->examined = number_of(v);
    }
    rec->is_reset |= v->type == KVS_JSON_TRUE && kvs_slice_eq_str(name, "reset");
    rec->is_ready |= v->type == KVS_JSON_TRUE && kvs_slice_eq_str(name, "ready");
    return 0;
}

int answer_page(struct record *rec, struct answer a)
{
    struct kvs_json_reader r;
    struct kvs_json_value v;
    struct kvs_slice name;
    uint32_t n = 0;
    int more, rc = 0, has_items = 0;

    rec->r.next = rec->r.previous = NULL;
    rec->is_reset = rec->is_ready = 0;
    kvs_json_begin(&r, a.json, &rec->arena);
    if (kvs_json_read(&r, &v) != 0 || v.type != KVS_JSON_OBJECT) {
        return KVS_EPEER;
    }
    while ((more = kvs_json_member(&r, &n, &name)) > 0) {
        if (kvs_json_read(&r, &v) != 0) {
            return KVS_EPEER;
        }
        if (v.type == KVS_JSON_ARRAY &&
            (kvs_slice_eq_str(name, "items") || kvs_slice_eq_str(name, "changes"))) {
            has_items = 1;
            rc = read_items(rec, &a, &r);
        } else if (v.type == KVS_JSON_NUMBER && kvs_slice_eq_str(name, "count")) {
            has_items = 1;
            rec->count = number_of(&v);
        } else {
            rc = kvs_json_skip(&r, &v) != 0 ? KVS_EPEER : page_member(rec, name, &v);
        }
        if (rc != 0) {
            return rc;
        }
    }
    return more < 0 || kvs_json_end(&r) != 0 || !has_items || a.values.len > 0 ? KVS_EPEER : 0;
}

/* ---- results of a batch ---------------------------------------------------------------------- */

static int line_member(struct record *rec, struct answer *a, struct kvs_result *r,
                       struct kvs_json_reader *reader, struct kvs_slice name, struct facts *f)
{
    struct kvs_json_value v;
    const char *begin;

    if (kvs_slice_eq_str(name, "json")) {
        return read_selected(reader, &r->item);
    }
    if (kvs_json_read(reader, &v) != 0) {
        return KVS_EPEER;
    }
    if (v.type == KVS_JSON_OBJECT && kvs_slice_eq_str(name, "item")) {
        return read_item(rec, a, reader, &r->item);
    }
    begin = reader->at - 1;
    if (kvs_json_skip_document(reader, &v) != 0) { /* the items of a query may have selections */
        return KVS_EPEER;
    }
    if (v.type == KVS_JSON_OBJECT && kvs_slice_eq_str(name, "problem")) {
        read_problem(rec, r, kvs_slice(begin, (size_t)(reader->at - begin)), f, NULL);
    } else if (kvs_slice_eq_str(name, "status")) {
        r->status = (int32_t)(number_of(&v) % 1000);
        f->status = r->status;
    } else if (r->item.key.ptr == NULL) {
        return item_member(rec, a, &r->item, name, &v);
    }
    return 0;
}

static int read_result(struct record *rec, struct answer *a, struct kvs_json_reader *reader,
                       struct kvs_result *r, struct facts *f)
{
    struct kvs_json_value v;
    struct kvs_slice name;
    uint32_t n = 0;
    int more, rc = 0;

    *r = (struct kvs_result){.problem = "", .detail = "", .idempotency_key = ""};
    *f = (struct facts){.end = TRY_ANSWERED};
    if (kvs_json_read(reader, &v) != 0 || v.type != KVS_JSON_OBJECT) {
        return KVS_EPEER;
    }
    while (rc == 0 && (more = kvs_json_member(reader, &n, &name)) > 0) {
        rc = line_member(rec, a, r, reader, name, f);
    }
    return rc != 0 ? rc : more < 0 || r->status < 200 ? KVS_EPEER : 0;
}

/* The results are the elements of an array in the lean form, and otherwise follow each other. */
int answer_lines(struct record *rec, struct answer a, uint32_t count,
                 struct kvs_result **ret_results, struct facts *ret_passing)
{
    struct kvs_result *results = kvs_arena_alloc(&rec->arrays, (count + 1) * sizeof *results);
    int is_array = a.values.ptr != NULL;
    struct kvs_json_reader reader;
    struct kvs_json_value v;
    struct facts f;
    uint32_t n = 0;

    *ret_passing = (struct facts){.end = TRY_ANSWERED};
    if (results == NULL) {
        return KVS_ENOMEM;
    }
    kvs_json_begin(&reader, a.json.len == 0 ? kvs_slice("", 0) : a.json, &rec->arena);
    if (is_array && (kvs_json_read(&reader, &v) != 0 || v.type != KVS_JSON_ARRAY)) {
        return KVS_EPEER;
    }
    for (uint32_t i = 0; i < count; i++) {
        int rc = is_array && kvs_json_element(&reader, &n) <= 0
                     ? KVS_EPEER
                     : read_result(rec, &a, &reader, &results[i], &f);

        if (rc != 0) {
            return rc;
        }
        if (f.status >= 500 && f.status != 507 && f.retryable && ret_passing->status == 0) {
            *ret_passing = f;
        }
        results[i].fate = f.outcome; /* as reported by the server; see complete() in batch.c */
    }
    if (is_array && kvs_json_element(&reader, &n) != 0) {
        return KVS_EPEER;
    }
    *ret_results = results;
    return kvs_json_end(&reader) == 0 && a.values.len == 0 ? 0 : KVS_EPEER;
}

void answer_complete(struct kvs_result *r, const struct kvs_result *whole, int is_read,
                     uint32_t doubt)
{
    const struct facts f = {.end = TRY_ANSWERED, .status = r->status, .outcome = r->fate};
    struct retry retry = {.write = !is_read, .doubt = doubt};

    retry.doubt |= (uint32_t)retry_is_unknown(&retry, &f);
    r->code = retry_code(&retry, &f);
    r->fate = retry_fate(&retry, &f);
    r->request_id = whole->request_id;
    r->endpoint = whole->endpoint;
    r->idempotency_key = whole->idempotency_key;
    r->tries = whole->tries;
}
