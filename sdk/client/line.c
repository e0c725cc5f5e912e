/* SPDX-License-Identifier: MIT
 *
 * Writes an operation as a line of a batch. Servers recognize a repeated batch by these bytes, so
 * they must stay the same from version to version. */
#include <inttypes.h>

#include "client_private.h"

/* Beside a longer value, the rest of a line may not fit into a batch. */
#define VALUE_TEXT_MAX (KVS_BATCH_BODY_SIZE_MAX - (1u << 20))

static inline void put_text(struct kvs_buf *b, const char *name, const char *value)
{
    if (value != NULL) {
        kvs_buf_append_str(b, ",\"");
        kvs_buf_append_str(b, name);
        kvs_buf_append_str(b, "\":");
        kvs_json_str(b, kvs_slice_str(value));
    }
}

static void put_indexes(struct kvs_buf *b, const struct kvs_op *op, struct kvs_slice kept)
{
    const char *const *index = op->index;
    const char *comma = "";

    if (kept.len == 0 && (index == NULL || index[0] == NULL)) {
        return;
    }
    /* With a version, servers skip the entries that they compute from the value. */
    put_text(b, "version", kept.len == 0 ? NULL : op->if_version);
    kvs_buf_append_str(b, ",\"indexes\":{");
    if (kept.len > 0) {
        kvs_buf_append(b, kept.ptr, kept.len);
        comma = ",";
    }
    for (; index != NULL && index[0] != NULL && index[1] != NULL; index += 2) {
        kvs_buf_append_str(b, comma);
        kvs_json_str(b, kvs_slice_str(index[0]));
        kvs_buf_append_str(b, ":");
        kvs_json_bytes(b, kvs_slice_str(index[1]));
        comma = ",";
    }
    kvs_buf_append_str(b, "}");
}

/* Control characters take six bytes each as text, so a sparse bitmap may fit only in base64. */
static void put_value(struct kvs_buf *b, struct kvs_slice value)
{
    size_t before = b->len;

    kvs_buf_append_str(b, ",");
    kvs_json_bytes_member(b, "value", value);
    if (b->len - before > VALUE_TEXT_MAX && b->len - before > 2 * value.len) {
        b->len = before;
        kvs_buf_append_str(b, ",\"value_base64\":\"");
        kvs_base64(b, value);
        kvs_buf_append_str(b, "\"");
    }
}

/* op_check has made sure that the patch is JSON, in which a line break is white space. */
static void put_patch(struct kvs_buf *b, const struct kvs_op *op)
{
    size_t at;

    kvs_buf_append_str(b, op->kind == KVS_OP_MERGE ? ",\"merge\":" : ",\"patch\":");
    at = b->len;
    kvs_buf_append(b, op->value.ptr, op->value.len);
    for (; at < b->len; at++) {
        if (b->ptr[at] == '\n' || b->ptr[at] == '\r') {
            b->ptr[at] = ' ';
        }
    }
}

void line_write(struct kvs_buf *b, const char *table, const struct kvs_op *op,
                struct kvs_slice kept_indexes)
{
    static const char *const NAMES[] = {"",    "get",   "put",   "delete", "touch",
                                        "add", "patch", "patch", "check"};
    char ttl[32];

    kvs_buf_append_str(b, "{\"op\":\"");
    kvs_buf_append_str(b, NAMES[op->kind]);
    kvs_buf_append_str(b, "\",");
    kvs_json_bytes_member(b, "key", op->key);
    if (op->partition_key.ptr != NULL) {
        kvs_buf_append_str(b, ",");
        kvs_json_bytes_member(b, "partition_key", op->partition_key);
    }
    if (op->kind == KVS_OP_PUT) {
        put_value(b, op->value);
        put_text(b, "content_type",
                 op->content_type == NULL ? "application/octet-stream" : op->content_type);
        put_indexes(b, op, kept_indexes);
    }
    if (op->kind == KVS_OP_PUT || op->kind == KVS_OP_CHECK) {
        kvs_buf_append_str(b, (op->flags & KVS_OP_IF_ABSENT) != 0 ? ",\"if_absent\":true" : "");
        kvs_buf_append_str(b, (op->flags & KVS_OP_IF_PRESENT) != 0 ? ",\"if_present\":true" : "");
    }
    if (op_is_patch(op)) {
        put_patch(b, op);
    }
    if (op->kind == KVS_OP_ADD && (op->by != 0 || (op->flags & KVS_OP_BY_ZERO) != 0)) {
        kvs_buf_printf(b, ",\"by\":%" PRId64, op->by);
    }
    if (op->kind != KVS_OP_GET && op->kind != KVS_OP_DELETE && op->expires_at_ms != 0) {
        kvs_buf_printf(b, ",\"expires_at\":%" PRIu64, op->expires_at_ms);
    } else if (op->kind != KVS_OP_GET && op->kind != KVS_OP_DELETE) {
        put_text(b, "ttl", ttl_text(op->ttl_ms, ttl));
    }
    kvs_buf_append_str(b, (op->flags & KVS_OP_UPSERT) != 0 ? ",\"upsert\":true" : "");
    put_text(b, "if_version", op->if_version);
    put_text(b, "where", where_of(op->clauses));
    put_text(b, "select", select_of(op->clauses));
    put_text(b, "table", table);
    kvs_buf_append_str(b, "}\n");
}

static void put_bytes(struct kvs_buf *b, const char *name, struct kvs_slice value)
{
    if (value.ptr != NULL) {
        kvs_buf_append_str(b, ",");
        kvs_json_bytes_member(b, name, value);
    }
}

static void put_list(struct kvs_buf *b, const char *name, const char *const *values)
{
    if (values == NULL) {
        return;
    }
    kvs_buf_printf(b, ",\"%s_base64\":[", name);
    for (size_t i = 0; values[i] != NULL; i++) {
        kvs_buf_append_str(b, i == 0 ? "\"" : ",\"");
        kvs_base64(b, kvs_slice_str(values[i]));
        kvs_buf_append_str(b, "\"");
    }
    kvs_buf_append_str(b, "]");
}

void line_write_query(struct kvs_buf *b, const struct page_ask *ask)
{
    const struct kvs_query *q = &ask->query;

    kvs_buf_append_str(b, "{\"op\":\"query\"");
    put_text(b, "table", ask->table);
    put_text(b, "index", q->index);
    put_bytes(b, "partition_key", q->partition_key);
    put_bytes(b, "prefix", q->prefix.len == 0 ? kvs_slice(NULL, 0) : q->prefix);
    if (q->index != NULL) {
        put_bytes(b, "eq", q->eq);
        put_list(b, "eq", q->eq_list);
        put_list(b, "in", q->clauses == NULL ? NULL : q->clauses->any_of);
        put_bytes(b, "from", q->from);
        put_bytes(b, "to", q->to);
    } else {
        put_bytes(b, "start", q->start);
        put_bytes(b, "end", q->end);
    }
    put_text(b, "where", where_of(q->clauses));
    if (ask->kind == PAGE_COUNT) {
        kvs_buf_append_str(b, ",\"count\":true");
        put_text(b, "stats", ask->stats);
        put_text(b, "group_by", ask->group_by);
        return;
    }
    put_text(b, "order", q->descending ? "desc" : NULL);
    put_text(b, "select", select_of(q->clauses));
    kvs_buf_append_str(b, q->without_values ? ",\"values\":false" : "");
    if (q->page_items != 0) {
        kvs_buf_printf(b, ",\"limit\":%" PRIu32, q->page_items);
    }
}
