/* SPDX-License-Identifier: MIT
 *
 * Keeps keys such as ".." out of paths. Proxies resolve those segments even if they are
 * percent-encoded, and would turn the deletion of an item into that of its table. See "Keys in
 * paths" in protocol.md. */
#include "client_private.h"

/* The key in the path of an item, still encoded. ptr is NULL for any other path. */
static struct kvs_slice key_in(const char *path)
{
    static const char TABLES[] = "/v1/tables/", ITEMS[] = "/items/";
    size_t len;

    if (strncmp(path, TABLES, strlen(TABLES)) != 0) {
        return kvs_slice(NULL, 0);
    }
    path += strlen(TABLES) + strcspn(path + strlen(TABLES), "/?");
    if (strncmp(path, ITEMS, strlen(ITEMS)) != 0) {
        return kvs_slice(NULL, 0);
    }
    path += strlen(ITEMS);
    len = strcspn(path, "/?");
    return path[len] == '/' ? kvs_slice(NULL, 0) : kvs_slice(path, len);
}

static int has_dot_segment(struct kvs_slice key)
{
    for (size_t begin = 0, end = 0; end <= key.len; end++) {
        if (end == key.len || key.ptr[end] == '/' || key.ptr[end] == '\\') {
            if (end > begin && end - begin <= 2 && key.ptr[begin] == '.' &&
                key.ptr[end - 1] == '.') {
                return 1;
            }
            begin = end + 1;
        }
    }
    return 0;
}

/* The path with another last segment. The default partition key is spelled out: the deletion of a
 * table refuses that parameter, should the request still end up there. */
static const char *path_with(struct call *call, struct kvs_slice encoded, struct kvs_slice key,
                             int is_in_query)
{
    const char *query = encoded.ptr + encoded.len, *path;
    struct kvs_buf b;

    kvs_buf_init(&b, &client_heap, &client_memory);
    kvs_buf_append(&b, call->path, (size_t)(encoded.ptr - call->path));
    kvs_buf_append(&b, is_in_query ? "-" : encoded.ptr, is_in_query ? 1 : encoded.len);
    kvs_buf_append_str(&b, query);
    if (strstr(query, "?partition_key=") == NULL && strstr(query, "&partition_key=") == NULL) {
        query_bytes(&b, "partition_key", key);
    }
    if (is_in_query) {
        query_bytes(&b, "real_key", key);
    }
    path = record_text(call->record, kvs_buf_slice(&b));
    call->no_memory |= b.failed || *path == '\0';
    kvs_buf_fini(&b);
    return path;
}

void dots_avoid(struct call *call)
{
    struct kvs_slice encoded = key_in(call->path);
    char bytes[KVS_KEY_SIZE_MAX + 1];
    size_t len;

    if (encoded.ptr != NULL && kvs_percent_decode(encoded, 0, bytes, sizeof bytes, &len) == 0 &&
        has_dot_segment(kvs_slice(bytes, len))) {
        call->older_path = path_with(call, encoded, kvs_slice(bytes, len), 0);
        call->path = path_with(call, encoded, kvs_slice(bytes, len), 1);
    }
}

int dots_fall_back(struct call *call)
{
    if (call->older_path == NULL || strcmp(call->record->r.problem, "unknown_parameter") != 0) {
        return 0;
    }
    call->path = call->older_path;
    call->poll = call->poll == NULL ? NULL : call->older_path;
    call->older_path = NULL;
    return 1;
}
