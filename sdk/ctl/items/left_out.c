/* SPDX-License-Identifier: MIT
 *
 * The items that an index leaves out: how many there are, which ones, and why. Servers only count
 * them, so the list comes from reading the whole table. */
#include <math.h>

#include "index_paths.h"
#include "items/items.h"
#include "pointer.h"
#include "whole/whole.h"

uint64_t left_out_count(const json_t *partitions, const char *index)
{
    const json_t *p;
    uint64_t sum = 0;
    size_t i;

    json_array_foreach(json_object_get(partitions, "partitions"), i, p)
    {
        const json_t *leader =
            find_in(json_object_get(p, "replica_status"), "node", s_of(p, "leader"));

        sum += u_of(find_in(json_object_get(leader, "left_out"), "index", index), "items");
    }
    return sum;
}

struct judge {
    int wants_number, has_members;
    uint32_t held;  /* values of this item that the index holds */
    size_t longest; /* of the strings among them */
    struct kvs_slice texts[KVS_INDEX_KEYS_PER_ITEM_MAX + 1]; /* with has_members: those values */
    const char *reason;
};

static const char *number_misfit(struct kvs_slice text)
{
    const double d = strtod(text.ptr, NULL);
    size_t first = 0, last = 0, count = 0; /* the places of its significant digits, from 1 */
    uint64_t whole_count = 16;             /* of the digits before the point, for the range below */

    for (size_t i = 0; i < text.len && (text.ptr[i] | ' ') != 'e'; i++) {
        count += text.ptr[i] >= '0';
        last = text.ptr[i] > '0' ? count : last;
        first = first == 0 ? last : first;
    }
    if (!isfinite(d)) {
        return "a number that is too large";
    }
    if (last - first >= 100) {
        return "a number of more than 100 digits";
    }
    whole_count +=
        (uint64_t)(fabs(d) >= 1e16) + (fabs(d) >= 1e17) + (fabs(d) >= 1e18) + (fabs(d) >= 1e19);
    if (fabs(d) >= 0x1p53 && d >= -0x1p63 && d <= 0x1p64 && last - first >= whole_count) {
        return "a number with a fraction, between 2^53 and 2^64";
    }
    return NULL;
}

/* Why the index cannot hold a value, or NULL. These are the rules of the storage service. */
static const char *misfit(struct judge *j, const struct kvs_json_value *v)
{
    char text[KVS_INDEX_KEY_SIZE_MAX];
    size_t len = 0;

    switch (v->type) {
    case KVS_JSON_STRING:
        if (j->wants_number) {
            return "a string, in an index of numbers";
        }
        if (kvs_json_unescape_document(v->text, text, sizeof text, &len) != 0) {
            return "a string of more than 512 bytes";
        }
        j->longest = len > j->longest ? len : j->longest;
        return NULL;
    case KVS_JSON_NUMBER: /* the rest of the document ends it */
        return j->wants_number ? number_misfit(v->text) : "a number, in an index of strings";
    case KVS_JSON_TRUE:
    case KVS_JSON_FALSE:
        return j->wants_number ? "a boolean, in an index of numbers" : NULL;
    case KVS_JSON_OBJECT:
        return "an object";
    case KVS_JSON_ARRAY:
        return j->has_members ? "an array, where the path has no [*]"
                              : "an array, where the path needs a single value";
    case POINTER_NO_ARRAY:
        return "not an array, although the path has [*]";
    default:
        return "not valid JSON, such as NaN";
    }
}

/* Paths that begin with $ give one entry for equal values. */
static int is_repeated(struct judge *j, const struct kvs_json_value *v)
{
    for (uint32_t i = 0; i < j->held; i++) {
        if (kvs_slice_eq(j->texts[i], v->text)) {
            return 1;
        }
    }
    j->texts[j->held] = v->text;
    return 0;
}

static int judge_value(void *arg, const struct kvs_json_value *v)
{
    struct judge *j = arg;

    if (v->type == KVS_JSON_NULL) {
        return 0;
    }
    j->reason = misfit(j, v);
    if (j->reason == NULL && j->has_members && is_repeated(j, v)) {
        return 0;
    }
    if (j->reason == NULL && ++j->held > KVS_INDEX_KEYS_PER_ITEM_MAX) {
        j->reason = "more than 64 values";
    }
    return j->reason != NULL;
}

static const char *members_misfit(const struct index_paths *paths, const struct pointer_document *d)
{
    size_t size = 0;

    for (uint32_t i = 0; i < paths->count; i++) {
        struct judge j = {.wants_number = index_member_is_number(paths, i), .has_members = 1};

        (void)pointer_follow(d, index_member_steps(paths, i), judge_value, &j);
        if (j.reason != NULL || (i == 0 && j.held == 0)) {
            return j.reason;
        }
        size += j.longest;
    }
    return size > KVS_INDEX_KEY_SIZE_MAX ? "strings of more than 512 bytes together" : NULL;
}

static int paths_read(const json_t *index, struct index_paths *ret)
{
    struct kvs_arena arena;
    int rc;

    kvs_arena_init(&arena, &ctl_heap, NULL, 0);
    rc = index_paths_parse(&arena, s_of(index, "path"), s_of(index, "type"), ret, NULL);
    kvs_arena_fini(&arena);
    return rc;
}

int left_out_can_judge(const json_t *index)
{
    static const char *const TYPES[] = {"string", "number", NULL};
    struct kvs_slice types = kvs_slice_str(s_of(index, "type"));
    struct index_paths paths;

    while (types.len > 0) {
        if (kvs_word_index(kvs_list_next(&types, ','), TYPES) < 0) {
            return 0;
        }
    }
    if (index_path_has_members(s_of(index, "path"))) {
        return paths_read(index, &paths) == 0;
    }
    return s_of(index, "path")[0] == '/';
}

const char *left_out_reason(const json_t *index, const struct kvs_item *item)
{
    const char *path = s_of(index, "path"), *type = s_of(index, "type");
    struct judge j = {.wants_number = strcmp(type, "number") == 0};
    struct pointer_document d;
    struct index_paths paths;

    if (*path == '\0') {
        return NULL;
    }
    if (is_in_pieces(item)) {
        return "a Redis string in pieces, which no index reads";
    }
    if (!pointer_open(document_of(item->key, item->value), &d)) {
        return NULL;
    }
    if (!index_path_has_members(path)) {
        (void)pointer_each(&d, path, judge_value, &j);
        return j.reason;
    }
    return paths_read(index, &paths) == 0 ? members_misfit(&paths, &d) : NULL;
}
