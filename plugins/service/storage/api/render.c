/* SPDX-License-Identifier: MIT
 *
 * Items, versions and problems as text; see api.h. */
#include <inttypes.h>
#include <stdio.h>
#include <strings.h>

#include "api/api.h"
#include "features/transactions/steps.h"
#include "media_types.h"
#include "operations/takings.h"
#include "redis_items.h"

/* Parses a version such as "12-345", with or without quotes. */
int version_parse(struct kvs_slice text, struct version *ret)
{
    const char *dash;
    uint64_t epoch;

    if (text.len >= 2 && text.ptr[0] == '"' && text.ptr[text.len - 1] == '"') {
        text.ptr++;
        text.len -= 2;
    }
    dash = text.len == 0 ? NULL : memchr(text.ptr, '-', text.len);
    if (dash == NULL ||
        kvs_u64_parse(kvs_slice(text.ptr, (size_t)(dash - text.ptr)), &epoch) != 0 ||
        epoch > UINT32_MAX ||
        kvs_u64_parse(kvs_slice(dash + 1, text.len - (size_t)(dash - text.ptr) - 1),
                      &ret->offset) != 0) {
        return KVS_EINVAL;
    }
    ret->epoch = (uint32_t)epoch;
    return 0;
}

/* ---- media types ----------------------------------------------------------------------------- */

/* Compares text, ignoring case. */
static int text_is(struct kvs_slice text, const char *word)
{
    return text.len == strlen(word) && strncasecmp(text.ptr, word, text.len) == 0;
}

int text_is_media(struct kvs_slice text, const char *type)
{
    return text.len > 0 && text_is(kvs_list_next(&text, ';'), type);
}

/* The weight of a media range in thousandths, from its parameter "q=0.5" (RFC 9110, 12.4.2). */
static uint32_t weight_of(struct kvs_slice range)
{
    uint32_t weight = 1000, unit = 100;

    while (range.len > 0) {
        struct kvs_slice q = kvs_list_next(&range, ';');

        if (q.len < 3 || !text_is(kvs_slice(q.ptr, 2), "q=")) {
            continue;
        }
        weight = q.ptr[2] == '0' ? 0 : 1000;
        for (size_t i = 4; i < q.len && q.ptr[i] >= '0' && q.ptr[i] <= '9'; i++, unit /= 10) {
            weight += unit * (uint32_t)(q.ptr[i] - '0');
        }
    }
    return weight;
}

enum accepted accepted_form(struct kvs_slice accept)
{
    static const struct {
        const char *type;
        enum accepted form;
    } RANGES[] = {{KVS_MEDIA_LEAN, ACCEPTS_LEAN},
                  {NDJSON, ACCEPTS_NDJSON},
                  {"application/json", ACCEPTS_JSON},
                  {"application/*", ACCEPTS_JSON},
                  {"*/*", ACCEPTS_JSON}};
    enum accepted form = ACCEPTS_JSON;
    uint32_t best = 0;

    while (accept.len > 0) {
        struct kvs_slice range = kvs_list_next(&accept, ',');

        for (size_t i = 0; i < KVS_ARRAY_COUNT(RANGES); i++) {
            if (text_is_media(range, RANGES[i].type) && weight_of(range) > best) {
                best = weight_of(range);
                form = RANGES[i].form;
            }
        }
    }
    return form;
}

/* ---- items ----------------------------------------------------------------------------------- */

const char *json_flaw(const struct kvs_host *host, struct kvs_arena *arena, struct write_op *op)
{
    struct kvs_reader value = kvs_read_begin(op->value);
    struct kvs_json_reader r;
    struct kvs_json_value v;
    uint64_t line, column;

    if (op->kind != WRITE_PUT || !media_is_json(op->content_type)) {
        return NULL;
    }
    if (is_digest(op->key)) {
        (void)kvs_read_sized(&value); /* the long key */
    } else {
        op->text_state = forms_examine(host, op->value);
    }
    if (op->text_state != TEXT_UNKNOWN) {
        return NULL;
    }
    kvs_json_begin(&r, value.failed ? op->value : value.rest, NULL);
    if (kvs_json_read(&r, &v) == 0 && kvs_json_skip_document(&r, &v) == 0 &&
        kvs_json_end(&r) == 0) {
        return NULL;
    }
    kvs_json_place(&r, &line, &column);
    return kvs_arena_xprintf(
        arena,
        "the content type says JSON, but the value is not: line %" PRIu64 ", column %" PRIu64
        ": %s. Correct it, or store it with another content type, such as text/plain",
        line, column, r.wrong);
}

struct indexes {
    struct kvs_buf *b;
    const char *opening; /* what comes before the first index */
    const char *last;    /* name of the previous value's index */
};

/* Adds a value of an index. Values of the same index follow each other, first those given
 * explicitly, then those found through a path. */
static void put_index(void *arg, const struct item_index *key)
{
    struct indexes *x = arg;
    char text[NUMBER_TEXT_SIZE];
    struct kvs_slice value = secondary_decode(key->type, key->encoded, text);

    if (key->name != x->last) {
        kvs_buf_append_str(x->b, x->last == NULL ? x->opening : "],");
        kvs_json_str(x->b, kvs_slice_str(key->name));
        kvs_buf_append_str(x->b, ":[");
    } else {
        kvs_buf_append_str(x->b, ",");
    }
    x->last = key->name;
    if (key->type == SECONDARY_NUMBER) {
        kvs_buf_append(x->b, value.ptr, value.len);
    } else {
        kvs_json_bytes(x->b, value);
    }
}

static void put_names(struct kvs_buf *b, const struct item_view *item)
{
    kvs_buf_append_str(b, "{");
    kvs_json_bytes_member(b, "key", item->key);
    kvs_buf_append_str(b, ",");
    kvs_json_bytes_member(b, "partition_key", item->partition_key);
}

/* Writes what follows the value. */
void render_version_text(struct kvs_buf *b, struct version version)
{
    if (KVS_UNLIKELY(version.epoch == EPOCH_UNKNOWN)) {
        kvs_buf_u8(b, VERSION_GAP);
    } else {
        kvs_json_u64(b, version.epoch);
        kvs_buf_append_str(b, "-");
    }
    kvs_json_u64(b, version.offset);
}

void render_version_member(struct kvs_buf *b, struct version version)
{
    if (version.epoch != 0) {
        kvs_buf_append_str(b, ",\"version\":\"");
        render_version_text(b, version);
        kvs_buf_append_str(b, "\"");
    }
}

/* Faster than kvs_buf_printf, which matters when every change is archived. */
static void put_number(struct kvs_buf *b, const char *before, uint64_t n)
{
    kvs_buf_append_str(b, before);
    kvs_json_u64(b, n);
}

static void put_content_type(struct kvs_buf *b, struct kvs_slice type)
{
    kvs_buf_append_str(b, ",\"content_type\":");
    kvs_json_str(b, type);
}

static struct kvs_slice content_type_of(const struct item_view *item)
{
    return item->content_type.len == 0 ? kvs_slice_str("application/octet-stream")
                                       : item->content_type;
}

static void put_properties(struct kvs_buf *b, struct partition *p, const struct item_view *item)
{
    struct indexes x = {b, "", NULL};

    put_content_type(b, content_type_of(item));
    kvs_buf_append_str(b, ",\"version\":\"");
    render_version_text(b, item->version);
    kvs_buf_append_str(b, "\",\"expires_at\":");
    if (item->expires_at_ms != 0) {
        kvs_json_u64(b, item->expires_at_ms);
    } else {
        kvs_buf_append_str(b, "null");
    }
    kvs_buf_append_str(b, ",\"indexes\":{");
    partition_item_indexes(p, item, put_index, &x);
    kvs_buf_append_str(b, x.last != NULL ? "]}}" : "}}");
}

void render_item(struct kvs_buf *b, struct partition *p, const struct item_view *item,
                 int with_value)
{
    put_names(b, item);
    if (with_value) {
        kvs_buf_append_str(b, ",");
        kvs_json_bytes_member(b, "value", item->value);
    }
    put_properties(b, p, item);
}

void render_selected(struct kvs_buf *b, struct partition *p, const struct item_view *item,
                     struct kvs_slice selected)
{
    put_names(b, item);
    kvs_buf_append_str(b, ",\"json\":");
    kvs_buf_append(b, selected.ptr, selected.len);
    put_properties(b, p, item);
}

/* Announces a value of the lean form. */
static void put_size(struct kvs_buf *b, struct kvs_slice value, struct kvs_slice type)
{
    if (!kvs_slice_eq_str(type, "application/json")) {
        put_content_type(b, type);
    }
    put_number(b, ",\"size\":", value.len);
}

struct kvs_slice render_lean_members(struct kvs_buf *b, struct partition *p,
                                     const struct item_view *item, struct kvs_slice selected,
                                     int with_value)
{
    struct indexes x = {b, ",\"indexes\":{", NULL};

    if (item->expires_at_ms != 0) {
        put_number(b, ",\"expires_at\":", item->expires_at_ms);
    }
    if (selected.ptr != NULL) { /* finding its keys in the indexes would take as long as all else */
        put_number(b, ",\"size\":", selected.len);
        return selected;
    }
    partition_item_indexes(p, item, put_index, &x);
    kvs_buf_append_str(b, x.last != NULL ? "]}" : "");
    if (with_value) {
        put_size(b, item->value, content_type_of(item));
        return item->value;
    }
    put_content_type(b, content_type_of(item));
    return kvs_slice("", 0);
}

void render_lean_item(struct kvs_buf *b, struct partition *p, const struct item_view *item,
                      struct kvs_slice selected, int with_value)
{
    if (with_value) {
        lean_value_put(b, selected.ptr != NULL ? selected : item->value);
    }
    kvs_buf_append_str(b, "{");
    kvs_json_bytes_member(b, "key", item->key);
    if (!kvs_slice_eq(item->partition_key, item->key)) {
        kvs_buf_append_str(b, ",");
        kvs_json_bytes_member(b, "partition_key", item->partition_key);
    }
    render_version_member(b, item->version);
    (void)render_lean_members(b, p, item, selected, with_value);
    kvs_buf_append_str(b, "}");
}

/* Writes the values of indexes that have no path. A change lists no others, since they can be
 * computed from the value. */
static void put_given(struct kvs_buf *b, struct partition *p, const struct log_change *c)
{
    struct indexes x = {b, "", NULL};

    if (c->indexes.len > 0) {
        kvs_buf_append_str(b, ",\"indexes\":{");
        partition_change_indexes(p, c, put_index, &x);
        kvs_buf_append_str(b, x.last != NULL ? "]}" : "}");
    }
}

/* U21. Only the value of a put can follow a page of the lean form, so this one is always in the
 * JSON. */
static void put_previous(struct kvs_buf *b, const struct log_change *c, enum value_form form)
{
    if (c->previous == PREVIOUS_LOST) {
        kvs_buf_append_str(b, ",\"previous_lost\":true");
    }
    if (c->previous != PREVIOUS_KEPT) {
        return;
    }
    kvs_buf_append_str(b, ",\"previous\":{");
    if (form == VALUE_OMITTED) {
        put_number(b, "\"value_bytes\":", c->value.len);
    } else {
        kvs_json_bytes_member(b, "value", c->value);
    }
    if (c->content_type.len > 0) {
        put_content_type(b, c->content_type);
    }
    kvs_buf_append_str(b, "}");
}

void render_change(struct kvs_buf *b, struct partition *p, uint32_t partition,
                   const struct log_change *c, enum value_form form)
{
    static const char *const KINDS[] = {"", "put", "touch", "delete", "expire", "copy"};
    int has_value = c->kind == CHANGE_PUT || c->kind == CHANGE_COPY;
    int is_lean = has_value && form == VALUE_LEAN;

    if (is_lean) {
        lean_value_put(b, c->value);
    }
    put_number(b, "{\"partition\":", partition);
    kvs_buf_append_str(b, ",\"kind\":\"");
    kvs_buf_append_str(b, KINDS[c->kind]);
    kvs_buf_append_str(b, "\",");
    kvs_json_bytes_member(b, "key", c->key);
    if (c->partition_key.len > 0) {
        kvs_buf_append_str(b, ",");
        kvs_json_bytes_member(b, "partition_key", c->partition_key);
    }
    put_number(b, ",\"version\":\"", c->version.epoch);
    put_number(b, "-", c->version.offset);
    kvs_buf_append_str(b, "\"");
    if (has_value && form == VALUE_IN_JSON) {
        kvs_buf_append_str(b, ",");
        kvs_json_bytes_member(b, "value", c->value);
    } else if (has_value && form == VALUE_OMITTED) {
        put_number(b, ",\"value_bytes\":", c->value.len);
    }
    if (is_lean) {
        put_size(b, c->value, c->content_type);
    } else if (has_value && c->content_type.len > 0) {
        put_content_type(b, c->content_type);
    }
    put_previous(b, c, form);
    if (c->expires_at_ms != 0) {
        put_number(b, ",\"expires_at\":", c->expires_at_ms);
    } else if (c->kind == CHANGE_TOUCH) {
        kvs_buf_append_str(b, ",\"expires_at\":null");
    }
    put_given(b, p, c);
    if (c->written_at_ms != 0) {
        put_number(b, ",\"written_at\":", c->written_at_ms);
    }
    if (c->transaction != 0) {
        kvs_buf_printf(b,
                       ",\"transaction\":{\"id\":\"%016" PRIx64 "\",\"changes\":%" PRIu32
                       ",\"tables\":\"%" PRIx64 "\"}",
                       c->transaction, c->change_count, c->tables);
    }
    kvs_buf_append_str(b, "}");
}

/* ---- problems -------------------------------------------------------------------------------- */

/* J9, for WRITE_PRECONDITION. */
static uint32_t reason_of(const struct write_op *op)
{
    if (op->version.epoch == 0) {
        return KVS_REASON_MISSING;
    }
    return op->if_absent ? KVS_REASON_EXISTS : KVS_REASON_VERSION;
}

void problem_of(const struct write_op *op, uint64_t limit, struct kvs_problem *ret,
                const char **ret_detail)
{
    static const struct {
        struct kvs_problem problem;
        const char *detail;
    } PROBLEMS[] = {
        [WRITE_NOT_FOUND] = {{.status = 404, .code = "not_found"},
                             "the table holds no item with this key"},
        [WRITE_PRECONDITION] = {{.status = 412, .code = "precondition_failed"},
                                "the condition is not met: the item has a different version"},
        [WRITE_TOO_LARGE] = {{.status = 413, .code = "too_large"},
                             "the value is larger than the table's max_value_bytes"},
        [WRITE_LIMIT] =
            {{.status = 507, .code = "table_full"},
             "the table has reached its max_items or max_bytes: delete items or raise the limit"},
        [WRITE_FORBIDDEN] = {{.status = 403, .code = "forbidden"}, SHARED_LIBRARIES},
        [WRITE_BAD_INDEX] = {{.status = 400, .code = "malformed"}, "an index key is not valid"},
        [WRITE_CONFLICT] = {{.status = 409, .code = "conflict"},
                            "another operation of this atomic batch failed, so none took effect"},
        [WRITE_NO_MEMORY] = {{.status = 507, .code = "no_memory", .retryable = 1},
                             "the server is out of memory"},
        [WRITE_NO_SPACE] =
            {{.status = 507, .code = "no_space", .retryable = 1, .retry_after_ms = 1000},
             DISK_FULL},
        [WRITE_NO_ROOM] =
            {{.status = 413, .code = "too_large"},
             "this item does not fit into the response: request fewer items, or raise max_bytes"},
        [WRITE_BUSY] =
            {{.status = 503, .code = "busy", .retryable = 1, .retry_after_ms = 1000},
             "the responses in progress use all the memory that there is for them: try again"},
        [WRITE_UNDECIDED] =
            {{.status = 503, .code = "not_committed", .retryable = 1, .retry_after_ms = 100},
             UNDECIDED},
        [WRITE_NOT_NUMBER] = {{.status = 409, .code = "not_a_number"},
                              "the value is not an integer, or the sum needs more than 64 bits"},
        [WRITE_OVER_MEMORY] =
            {{.status = 507, .code = "memory_limit", .retryable = 1, .retry_after_ms = 1000},
             "items, indexes and responses remembered under an Idempotency-Key (at most a quarter) "
             "have reached the memory_limit of this server: delete items or raise the limit"},
        [WRITE_UNMATCHED] = {{.status = 412,
                              .code = "precondition_failed",
                              .reason = KVS_REASON_WHERE},
                             "the condition is not met: the value of the item does not pass "
                             "`where`, or is not JSON"},
        [WRITE_PATCH_FAILED] = {{.status = 409, .code = "patch_failed"},
                                "the patch does not fit the value"},
        [WRITE_FORGOTTEN] = {{.status = 410,
                              .code = "response_not_kept",
                              .outcome = KVS_OUTCOME_APPLIED},
                             "the first attempt of this patch has taken effect, but its selection "
                             "is no longer known: get the item"},
        [WRITE_TRACED] = {{.status = 410,
                           .code = "response_not_kept",
                           .outcome = KVS_OUTCOME_UNKNOWN},
                          "this write was not executed, because an earlier attempt may have taken "
                          "effect, and its response is no longer known: read the item"},
        [WRITE_HELD] = {{.status = 503, .code = "held", .retryable = 1, .retry_after_ms = 100},
                        "an item is held by a transaction that is not finished: try again"},
        [WRITE_DUPLICATE] = {{.status = 409, .code = "duplicate"},
                             "another item has this value of a unique index"},
        [WRITE_CHECK_FAILED] = {{.status = 409, .code = "check_failed"}, CHECK_FAILED},
        [WRITE_TOO_COSTLY] = {{.status = 413, .code = "too_large"}, TOO_COSTLY},
    };

    *ret = (struct kvs_problem){.status = 500, .code = "internal"};
    *ret_detail = "";
    if (op->result >= KVS_ARRAY_COUNT(PROBLEMS) || PROBLEMS[op->result].detail == NULL) {
        return;
    }
    *ret = PROBLEMS[op->result].problem;
    *ret_detail = PROBLEMS[op->result].detail;
    if (op->result == WRITE_PRECONDITION) {
        ret->reason = reason_of(op);
        if (ret->reason != KVS_REASON_VERSION) {
            *ret_detail = ret->reason == KVS_REASON_EXISTS
                              ? "the condition is not met: the item already exists"
                              : "the condition is not met: the item does not exist";
        }
    } else if (op->result == WRITE_TOO_LARGE || op->result == WRITE_NO_ROOM) {
        ret->limit = limit;
        if (op->result == WRITE_NO_ROOM && op->kind != WRITE_GET && op->unread != NULL) {
            *ret_detail = "the item was not changed, because its value does not fit into the "
                          "response: send fewer operations, or raise max_bytes";
        }
    } else if (op->result == WRITE_FORGOTTEN && op->kind == WRITE_GET) {
        ret->outcome = KVS_OUTCOME_NONE;
        *ret_detail = "the first attempt of this batch has read the item and then changed it, and "
                      "the former value is no longer known. A transaction would have remembered it";
    } else if ((op_has_detail(op) || op->result == WRITE_HELD) && op->detail != NULL) {
        *ret_detail = op->detail;
    }
    if (op->result == WRITE_DUPLICATE) {
        ret->needs = duplicate_index(*ret_detail);
    }
}
