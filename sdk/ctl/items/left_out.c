/* SPDX-License-Identifier: MIT
 *
 * The items that an index leaves out: how many there are, which ones, and why. Servers only count
 * them, so the list comes from reading the whole table. */
#include <math.h>

#include "items/items.h"
#include "pointer.h"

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
    int wants_number;
    uint32_t held; /* values of this item that the index holds */
    const char *reason;
};

/* Why the index cannot hold a value, or NULL. These are the rules of the storage service. */
static const char *misfit(const struct judge *j, const struct kvs_json_value *v)
{
    char text[KVS_INDEX_KEY_SIZE_MAX];
    size_t len;

    switch (v->type) {
    case KVS_JSON_STRING:
        return j->wants_number ? "a string, in an index of numbers"
               : kvs_json_unescape(v->text, text, sizeof text, &len) != 0
                   ? "a string of more than 512 bytes"
                   : NULL;
    case KVS_JSON_NUMBER: /* the rest of the document ends it */
        return !j->wants_number                       ? "a number, in an index of strings"
               : !isfinite(strtod(v->text.ptr, NULL)) ? "a number that is too large"
                                                      : NULL;
    case KVS_JSON_TRUE:
    case KVS_JSON_FALSE:
        return j->wants_number ? "a boolean, in an index of numbers" : NULL;
    case KVS_JSON_OBJECT:
        return "an object";
    case KVS_JSON_ARRAY:
        return "an array within an array";
    default:
        return "not valid JSON, such as NaN or half of a surrogate pair";
    }
}

static int judge_value(void *arg, const struct kvs_json_value *v)
{
    struct judge *j = arg;

    if (v->type == KVS_JSON_NULL) {
        return 0;
    }
    j->reason = misfit(j, v);
    if (j->reason == NULL && ++j->held > KVS_INDEX_KEYS_PER_ITEM_MAX) {
        j->reason = "more than 64 values";
    }
    return j->reason != NULL;
}

const char *left_out_reason(const json_t *index, const struct kvs_item *item)
{
    struct judge j = {.wants_number = strcmp(s_of(index, "type"), "number") == 0};

    if (*s_of(index, "path") != '\0' && pointer_document(item->value)) {
        (void)pointer_each(item->value, s_of(index, "path"), judge_value, &j);
    }
    return j.reason;
}
