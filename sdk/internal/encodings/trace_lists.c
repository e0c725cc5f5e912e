/* SPDX-License-Identifier: MIT
 *
 * Recognizes the lists of traces in a backup, and finds their partitions; see trace_lists.h. */
#include "trace_lists.h"

#include <stdlib.h>

size_t head_segment_len(struct kvs_slice text)
{
    const size_t mark_len = strlen(RECENT_BEGIN);
    size_t len = 0;

    while (len < text.len && text.ptr[len] != '\t' && text.ptr[len] != '\n') {
        len++;
    }
    if (len == text.len || ++len < mark_len) {
        return 0;
    }
    return memcmp(text.ptr + len - mark_len, RECENT_BEGIN, mark_len) == 0 ? len : 0;
}

json_t *head_parse(struct kvs_slice text)
{
    size_t len = head_segment_len(text);
    char *closed;
    json_t *head;

    if (len == 0) {
        return json_loadb(text.ptr, text.len, 0, NULL);
    }
    len -= strlen(RECENT_BEGIN);
    closed = malloc(len + 1);
    if (closed == NULL) {
        return NULL;
    }
    memcpy(closed, text.ptr, len);
    closed[len] = '}';
    head = json_loadb(closed, len + 1, 0, NULL);
    free(closed);
    return head;
}

struct kvs_slice segment_list(struct kvs_slice segment)
{
    size_t comma = segment.len > 0 && segment.ptr[0] == ',';

    return kvs_slice(segment.ptr + comma, segment.len - comma);
}

int is_trace_list(struct kvs_slice line)
{
    size_t len = strlen(TRACE_LIST_BEGIN);

    return line.len > len && memcmp(line.ptr, TRACE_LIST_BEGIN, len) == 0;
}

uint64_t trace_list_until(struct kvs_slice line)
{
    size_t at = line.len;
    uint64_t ms = 0;

    while (at > 0 && line.ptr[at - 1] != ':') {
        at--;
    }
    for (; at < line.len && line.ptr[at] >= '0' && line.ptr[at] <= '9'; at++) {
        ms = ms * 10 + (uint64_t)(line.ptr[at] - '0');
    }
    return ms;
}

static uint64_t number_of(const json_t *o, const char *member)
{
    return (uint64_t)json_integer_value(json_object_get(o, member));
}

static uint64_t roots_of(const json_t *table)
{
    return number_of(table, json_object_get(table, "roots") != NULL ? "roots" : "partitions");
}

static int has_same_roots(const json_t *a, const json_t *b)
{
    const json_t *hash = json_object_get(a, "hash"), *other = json_object_get(b, "hash");

    return json_equal(json_object_get(hash, "seed"), json_object_get(other, "seed")) &&
           json_equal(json_object_get(hash, "algorithm"), json_object_get(other, "algorithm")) &&
           roots_of(a) == roots_of(b);
}

/* S7: splits divide each root evenly, so equal parts of the partitions have the same keys. */
struct trace_reach trace_list_reach(const json_t *list, const json_t *saved, const json_t *copy)
{
    uint64_t from = number_of(list, "partition"), of = number_of(list, "of");
    uint64_t count = number_of(copy, "partitions");
    const struct trace_reach all = {0, (uint32_t)count};

    if (count == 0 || !has_same_roots(saved, copy)) {
        return all;
    }
    if (from >= of || of > KVS_PARTITION_COUNT_MAX) {
        return all;
    }
    if (of % count != 0 && count % of != 0) {
        return all;
    }
    return (struct trace_reach){(uint32_t)(from * count / of),
                                (uint32_t)(((from + 1) * count + of - 1) / of)};
}
