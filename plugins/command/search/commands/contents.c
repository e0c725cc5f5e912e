/* SPDX-License-Identifier: MIT
 *
 * What FT.SEARCH returns of a document; see commands.h. It is read with the rights of the client,
 * and never taken from the index. */
#include <math.h>
#include <stdio.h>

#include "commands.h"

static void pair_append(struct kvs_buf *to, struct kvs_slice name, struct kvs_slice value)
{
    kvs_buf_sized(to, name);
    kvs_buf_sized(to, value);
}

/* Does nothing unless the document has a distance for this node. */
static void distance_append(const struct query *q, const double *distances, const struct node *n,
                            struct kvs_slice name, struct kvs_buf *to)
{
    char text[NUMBER_SIZE];

    for (uint32_t i = 0; i < q->distance_count; i++) {
        if (q->distances[i] == n && !isnan(distances[i])) {
            (void)snprintf(text, sizeof text, "%.12g", distances[i]);
            pair_append(to, name, kvs_slice_str(text));
        }
    }
}

/* ---- hashes ---------------------------------------------------------------------------------- */

static int hash_append(struct step *s, struct kvs_slice key, struct kvs_buf *to)
{
    const struct kvs_slice words[] = {kvs_slice_str("HGETALL"), key};
    struct kvs_resp all, element;

    if (!step_call(s, words, KVS_ARRAY_COUNT(words), &all)) {
        return 0;
    }
    while (kvs_resp_next(&all.text, 2, &element)) {
        kvs_buf_sized(to, element.text);
        if (!step_spend(s, 1)) {
            return 0;
        }
    }
    return 1;
}

/* Yields the elements of the reply to HMGET, one for each returned part. */
static int hash_fields_get(struct step *s, const struct request *r, struct kvs_slice key,
                           struct kvs_slice *ret)
{
    struct kvs_slice *words = step_alloc(s, 2 + r->returned_count, sizeof *words);
    struct kvs_resp reply;

    if (words == NULL) {
        return 0;
    }
    words[0] = kvs_slice_str("HMGET");
    words[1] = key;
    for (size_t i = 0; i < r->returned_count; i++) {
        words[2 + i] = r->returned[i].identifier;
    }
    if (!step_call(s, words, (uint32_t)(2 + r->returned_count), &reply)) {
        return 0;
    }
    *ret = reply.text;
    return 1;
}

/* ---- JSON documents -------------------------------------------------------------------------- */

/* Dialect 3 returns an array of all values. The others return the first. */
static int values_append(struct step *s, const struct request *r, struct kvs_slice name,
                         struct kvs_json_values found, struct kvs_buf *to)
{
    struct kvs_slice value = found.all[0];

    if (r->options.dialect >= 3) {
        kvs_buf_clear(&s->text);
        for (size_t i = 0; i < found.count; i++) {
            kvs_buf_append_str(&s->text, i == 0 ? "[" : ",");
            kvs_buf_append(&s->text, found.all[i].ptr, found.all[i].len);
        }
        kvs_buf_append_str(&s->text, "]");
        value = kvs_buf_slice(&s->text);
    }
    pair_append(to, name, value);
    if (to->len > KVS_COMMAND_REPLY_SIZE_MAX) {
        return refuse(s, "ERR RETURN asks for more than %u MiB", KVS_COMMAND_REPLY_SIZE_MAX >> 20);
    }
    return step_check(s, &s->text) && step_spend(s, value.len / 64);
}

/* Before dialect 3, null is left out, and a string has no quotes. */
static int path_append(struct step *s, const struct request *r, const struct returned *part,
                       struct kvs_slice document, struct kvs_buf *to)
{
    const struct kvs_jsonpath *path =
        part->field != NULL ? field_path(s, &r->schema, part->field) : part->path;
    struct kvs_json_values found;
    struct kvs_slice first;

    if (path == NULL || !path_follow(s, path, document, &found)) {
        return 0;
    }
    if (found.count == 0) {
        return 1;
    }
    if (r->options.dialect >= 3) {
        return values_append(s, r, part->name, found, to);
    }
    first = found.all[0];
    if (kvs_slice_eq_str(first, "null")) {
        return 1;
    }
    if (first.ptr[0] == '"' && !json_string(s, first, &first)) {
        return 0;
    }
    return values_append(s, r, part->name, (struct kvs_json_values){&first, 1}, to);
}

/* ---- both ------------------------------------------------------------------------------------ */

int contents_need_document(const struct request *r)
{
    for (size_t i = 0; i < r->returned_count; i++) {
        if (r->returned[i].distance == NULL) {
            return 1;
        }
    }
    return r->returned == NULL;
}

static int parts_append(struct step *s, const struct request *r, struct kvs_slice key,
                        const double *distances, struct kvs_buf *to)
{
    struct kvs_slice contents = {0};

    if (contents_need_document(r) && (r->schema.is_json ? !document_open(s, key, &contents)
                                                        : !hash_fields_get(s, r, key, &contents))) {
        return 0;
    }
    for (const struct returned *part = r->returned; part < r->returned + r->returned_count;
         part++) {
        struct kvs_resp value = {.type = KVS_RESP_NULL};

        if (!r->schema.is_json && contents.len > 0) {
            (void)kvs_resp_next(&contents, 2, &value); /* or it stays null */
        }
        if (part->distance != NULL) {
            distance_append(&r->query, distances, part->distance, part->name, to);
        } else if (value.type == KVS_RESP_STRING) {
            pair_append(to, part->name, value.text);
        } else if (r->schema.is_json && contents.ptr != NULL && !part->is_unknown &&
                   !path_append(s, r, part, contents, to)) {
            return 0;
        }
    }
    return 1;
}

int contents_append(struct step *s, const struct request *r, struct kvs_slice key,
                    const double *distances, struct kvs_buf *to)
{
    struct kvs_command_string found;

    if (r->returned != NULL) {
        return parts_append(s, r, key, distances, to);
    }
    for (uint32_t i = 0; i < r->query.distance_count; i++) {
        const struct node *n = r->query.distances[i];

        distance_append(&r->query, distances, n, n->distance_name, to);
    }
    if (!r->schema.is_json) {
        return hash_append(s, key, to);
    }
    if (!kvs_command_get(s->call, key, &found)) {
        return step_fail(s);
    }
    if (found.error.len > 0) {
        return refuse(s, "%.*s", (int)found.error.len, found.error.ptr);
    }
    found.bytes = blanks_trim(found.bytes);
    return found.bytes.len == 0 ||
           values_append(s, r, kvs_slice_str("$"), (struct kvs_json_values){&found.bytes, 1}, to);
}
