/* SPDX-License-Identifier: MIT
 *
 * Looks for the entries of an index in a value; see import.h. */
#include <stdlib.h>

#include "import/import.h"

static int scalars_equal(struct kvs_arena *arena, struct kvs_json_value a, struct kvs_json_value b)
{
    if (a.type != b.type) {
        return 0;
    }
    if (a.type == KVS_JSON_NUMBER) { /* an entry need not have the notation of the value */
        return strtod(kvs_arena_strdup(arena, a.text), NULL) ==
               strtod(kvs_arena_strdup(arena, b.text), NULL);
    }
    return kvs_slice_eq(a.text, b.text);
}

/* Visits the strings and numbers of a JSON text, at any depth. */
struct scalars {
    struct kvs_json_reader r;
    uint32_t depth, counts[KVS_JSON_DOCUMENT_DEPTH_MAX];
    uint8_t is_object[KVS_JSON_DOCUMENT_DEPTH_MAX];
    int has_begun;
};

static void scalars_begin(struct scalars *s, struct kvs_slice text, struct kvs_arena *arena)
{
    kvs_json_begin(&s->r, text, arena);
    s->depth = 0;
    s->has_begun = 0;
}

/* Moves to the next value. Returns 0 at the end. */
static int scalars_advance(struct scalars *s)
{
    struct kvs_slice name;

    for (; s->depth > 0; s->depth--) {
        uint32_t *count = &s->counts[s->depth - 1];

        if ((s->is_object[s->depth - 1] ? kvs_json_member(&s->r, count, &name)
                                        : kvs_json_element(&s->r, count)) > 0) {
            return 1;
        }
    }
    return s->has_begun++ == 0;
}

static int scalars_next(struct scalars *s, struct kvs_json_value *ret)
{
    while (scalars_advance(s) && kvs_json_read(&s->r, ret) == 0 &&
           s->depth < KVS_JSON_DOCUMENT_DEPTH_MAX) {
        if (ret->type == KVS_JSON_STRING || ret->type == KVS_JSON_NUMBER) {
            return 1;
        }
        if (ret->type == KVS_JSON_OBJECT || ret->type == KVS_JSON_ARRAY) {
            s->counts[s->depth] = 0;
            s->is_object[s->depth++] = ret->type == KVS_JSON_OBJECT;
        }
    }
    return 0;
}

int value_has(struct kvs_arena *arena, struct kvs_slice value, struct kvs_slice entries)
{
    struct kvs_json_value entry, part;
    struct scalars wanted, given;
    int is_found = 1;

    scalars_begin(&wanted, entries, arena);
    while (is_found && scalars_next(&wanted, &entry)) {
        is_found = 0;
        scalars_begin(&given, value, arena);
        while (!is_found && scalars_next(&given, &part)) {
            is_found = scalars_equal(arena, entry, part);
        }
    }
    return is_found;
}
