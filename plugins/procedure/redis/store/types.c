/* SPDX-License-Identifier: MIT
 *
 * The types of keys, one row each; see store.h. */
#include <strings.h>

#include "store.h"

/* The name is part of the content type of a head, so it must never change. */
#define COLLECTION(name_, packed_, spread_, ...)                                                   \
    {                                                                                              \
        .name = (name_), .content_type = {HEAD_PREFIX name_, sizeof(HEAD_PREFIX name_) - 1},       \
        .packed = (packed_), .spread = (spread_), __VA_ARGS__                                      \
    }

const struct type_info TYPES[TYPE_COUNT] = {
    [TYPE_NONE] = {.name = "none"},
    [TYPE_STRING] = {.name = "string"},
    [TYPE_HASH] = COLLECTION("hash", "listpack", "hashtable", .entries_per_member = 1),
    [TYPE_SET] = COLLECTION("set", "listpack", "hashtable", .entries_per_member = 1),
    [TYPE_LIST] = COLLECTION("list", "listpack", "quicklist", .entries_per_member = 1,
                             .field_count = 3, .has_pops = 1),
    [TYPE_ZSET] =
        COLLECTION("zset", "listpack", "skiplist", .entries_per_member = 2, .has_pops = 1),
    [TYPE_STREAM] = COLLECTION("stream", "stream", "stream", .entries_per_member = 1,
                               .field_count = FIELDS_MAX, .stays_when_empty = 1),
    [TYPE_PIECES] = {.name = "string",
                     .content_type = {PIECES_TYPE, sizeof(PIECES_TYPE) - 1},
                     .packed = "raw",
                     .spread = "raw",
                     .entries_per_member = 1,
                     .field_count = 1,
                     .stays_when_empty = 1},
    [TYPE_UNKNOWN] = {.name = "unknown", .packed = "unknown"},
};

enum type type_of(const struct kvs_txn_item *item)
{
    if (item->content_type.len < strlen(HEAD_PREFIX) ||
        memcmp(item->content_type.ptr, HEAD_PREFIX, strlen(HEAD_PREFIX)) != 0) {
        return TYPE_STRING;
    }
    for (enum type t = TYPE_NONE; t < TYPE_COUNT; t++) {
        if (is_collection(t) && kvs_slice_eq(item->content_type, TYPES[t].content_type)) {
            return t;
        }
    }
    return TYPE_UNKNOWN;
}

static int is_alike(struct kvs_slice text, const char *word)
{
    return text.len == strlen(word) && strncasecmp(text.ptr, word, text.len) == 0;
}

/* Those of the plugin that names strings with the item's content type, or NULL. */
static const struct kvs_command_names *names_of(const struct call *c,
                                                const struct kvs_txn_item *item)
{
    const struct command_index *index = &c->request->db->redis->commands;
    struct kvs_slice rest = item->content_type;
    struct kvs_slice bare = rest.len == 0 ? rest : kvs_list_next(&rest, ';');

    for (uint32_t i = 0; i < index->type_count && bare.len > 0; i++) {
        if (is_alike(bare, index->types[i].content_type) && type_of(item) == TYPE_STRING) {
            return &index->types[i];
        }
    }
    return NULL;
}

const char *type_name(const struct call *c, const struct kvs_txn_item *item)
{
    const struct kvs_command_names *names = names_of(c, item);

    return names != NULL && names->hides_string ? names->type : TYPES[type_of(item)].name;
}

int type_is_named(const struct call *c, const struct kvs_txn_item *item, struct kvs_slice name)
{
    const struct kvs_command_names *names = names_of(c, item);

    return (names != NULL && is_alike(name, names->type)) ||
           ((names == NULL || !names->hides_string) && is_word(name, TYPES[type_of(item)].name));
}
