/* SPDX-License-Identifier: MIT
 *
 * Tables with a partition key; see kvs_within. The text is the name of the table, a character that
 * no name has, and the key with percent-encoding. */
#include <stdio.h>

#include "client_private.h"

#define MARK '\x1f'

const char *kvs_within(char *buf, size_t size, const char *table, struct kvs_slice partition_key)
{
    struct kvs_buf b;

    kvs_buf_init(&b, &client_heap, &client_memory);
    kvs_buf_printf(&b, "%s%c", table, MARK);
    kvs_percent_encode(&b, partition_key);
    kvs_buf_append(&b, "", 1);
    if (b.failed || b.len > size || partition_key.len == 0 || strchr(table, MARK) != NULL) {
        buf[0] = '\0';
    } else {
        memcpy(buf, b.ptr, b.len);
    }
    kvs_buf_fini(&b);
    return buf;
}

void within_apply(struct kvs_arena *arena, const char **table, struct kvs_slice *partition_key)
{
    const char *mark = *table == NULL ? NULL : strchr(*table, MARK);
    size_t len = mark == NULL ? 0 : strlen(mark);
    char *name, *key;

    if (mark == NULL) {
        return;
    }
    name = kvs_arena_strdup(arena, kvs_slice(*table, (size_t)(mark - *table)));
    key = kvs_arena_alloc(arena, len);
    if (name != NULL && key != NULL &&
        kvs_percent_decode(kvs_slice_str(mark + 1), 0, key, len, &len) == 0 &&
        (partition_key->ptr == NULL || kvs_slice_eq(*partition_key, kvs_slice(key, len)))) {
        *table = name;
        *partition_key = kvs_slice(key, len);
    }
}

const char *within_wrong(const char *table)
{
    return table != NULL && strchr(table, MARK) != NULL
               ? "this table is within another partition key"
               : NULL;
}

const struct table *within_table(const struct map *m, const char *table)
{
    char name[KVS_TABLE_NAME_SIZE_MAX + 1];

    (void)snprintf(name, sizeof name, "%.*s", (int)strcspn(table, (const char[]){MARK, '\0'}),
                   table);
    return map_table(m, name);
}
