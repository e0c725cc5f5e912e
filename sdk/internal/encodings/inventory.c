/* SPDX-License-Identifier: MIT
 *
 * Measures the lines of a backup without decoding them; see inventory.h. It relies on the order in
 * which servers write the members. A line of another form counts for less, never for more. */
#include "inventory.h"

#include "kvs/batch.h"
#include "kvs/hashing.h"
#include "kvs/support.h"
#include "redis_items.h"
#include "trace_lists.h"

/* How LIBRARY_PREFIX, MARKER_PREFIX and NOTIFY_KEY begin in a line. */
#define SPECIAL_START "{\"key_base64\":\"/2"
#define SPECIAL_NEXT  "wxyzMNOP4"
#define EXPIRES       ",\"expires_at\":"

enum { MEMBER_KEY, MEMBER_PARTITION_KEY, MEMBER_VALUE, MEMBER_TYPE, MEMBER_VERSION, MEMBERS };

static const char *find(const char *at, const char *end, char c)
{
    const char *found = at < end ? memchr(at, c, (size_t)(end - at)) : NULL;

    return found == NULL ? end : found;
}

static int begins(const char *at, const char *end, const char *text)
{
    return (size_t)(end - at) >= strlen(text) && memcmp(at, text, strlen(text)) == 0;
}

/* Passes a member whose value is a string, and returns the number of bytes that this stands for. */
static uint64_t member_pass(const char **next, const char *end)
{
    const char *at = find(*next, end, ':'), *quote, *escape;
    int is_base64 = at - *next > 2 && at[-2] == '4';
    uint64_t size = 0;

    at = begins(at, end, ":\"") ? at + 2 : end;
    quote = find(at, end, '"');
    while ((escape = find(at, quote, '\\')) < quote) {
        size_t len = begins(escape, end, "\\u") ? strlen("\\u0000") : 2;

        size += (uint64_t)(escape - at) + 1;
        at = len < (size_t)(end - escape) ? escape + len : end;
        quote = at > quote ? find(at, end, '"') : quote;
    }
    size += (uint64_t)(quote - at);
    *next = quote < end ? quote + 1 : end;
    return is_base64 ? size / 4 * 3 : size;
}

static int has_expired(const char *at, const char *end, uint64_t now_ms)
{
    uint64_t ms;

    at = begins(at, end, EXPIRES) ? at + strlen(EXPIRES) : end;
    return kvs_u64_parse(kvs_slice(at, (size_t)(find(at, end, ',') - at)), &ms) == 0 &&
           ms <= now_ms;
}

static struct kvs_slice text_of(const json_t *item, const char *member)
{
    const json_t *v = json_object_get(item, member);

    return kvs_slice(json_is_string(v) ? json_string_value(v) : "", json_string_length(v));
}

void inventory_add_library(struct inventory *v, const json_t *item)
{
    struct kvs_slice coded = text_of(item, "key_base64"), value = text_of(item, "value");
    char key[KVS_KEY_SIZE_MAX + 1];
    size_t len = 0;

    if (kvs_base64_decode(coded, key, sizeof key - 1, &len) != 0 ||
        !begins(key, key + len, LIBRARY_PREFIX)) {
        return;
    }
    key[len] = '\0';
    value = value.len > 0 ? value : text_of(item, "value_base64");
    v->libraries = v->libraries != NULL ? v->libraries : json_object();
    (void)json_object_set_new(v->libraries, key + strlen(LIBRARY_PREFIX),
                              json_integer(kvs_crc32c(0, value.ptr, value.len)));
}

static struct kvs_slice bytes_of(const json_t *item, const char *member, const char *coded,
                                 char room[KVS_KEY_SIZE_MAX])
{
    size_t len = 0;

    if (json_object_get(item, coded) == NULL) {
        return text_of(item, member);
    }
    return kvs_base64_decode(text_of(item, coded), room, KVS_KEY_SIZE_MAX, &len) == 0
               ? kvs_slice(room, len)
               : kvs_slice("", 0);
}

static void scattering_add(struct inventory *v, const json_t *item)
{
    char rooms[2][KVS_KEY_SIZE_MAX];
    struct kvs_slice key = bytes_of(item, "key", "key_base64", rooms[0]);
    struct kvs_slice value = bytes_of(item, "value", "value_base64", rooms[1]);
    struct kvs_slice type = text_of(item, "content_type");

    if (kvs_slice_eq(text_of(item, "key_base64"), text_of(item, "partition_key_base64")) &&
        redis_item_is_misplaced(key, type, value, REDIS_SLOT_COUNT)) {
        for (uint32_t count = 2; count <= REDIS_PARTITIONS_MAX; count++) {
            v->is_scattered[count] =
                v->is_scattered[count] || redis_item_is_misplaced(key, type, value, count);
        }
    }
}

/* Of the item whose partition key is the member from `at` to `end`. */
static uint32_t partition_of(const struct inventory *v, const char *at, const char *end)
{
    const char *colon = find(at, end, ':');
    char room[KVS_KEY_SIZE_MAX + 1];
    struct kvs_slice key;
    size_t len = 0;

    if (v->count == 1 || colon - at < 2 || end - colon < 3 || v->roots == 0 ||
        v->count % v->roots != 0) {
        return 0;
    }
    key = kvs_slice(colon + 2, (size_t)(end - colon) - 3);
    if ((colon[-2] == '4' ? kvs_base64_decode(key, room, sizeof room, &len)
                          : kvs_json_unescape(key, room, sizeof room, &len)) == 0) {
        key = kvs_slice(room, len);
    }
    return v->has_slots ? redis_item_partition(key, v->count)
                        : kvs_hash_bucket2(key, v->seed, v->roots, v->count);
}

static void line_add(struct inventory *v, const char *at, const char *end, uint64_t now_ms)
{
    uint64_t sizes[MEMBERS];
    const char *ends[MEMBERS];

    if (is_trace_list(kvs_slice(at, (size_t)(end - at)))) {
        return;
    }
    if (begins(at, end, SPECIAL_START) && at + strlen(SPECIAL_START) < end &&
        strchr(SPECIAL_NEXT, at[strlen(SPECIAL_START)]) != NULL) {
        json_t *item = json_loadb(at, (size_t)(end - at), JSON_ALLOW_NUL, NULL);

        inventory_add_library(v, item);
        scattering_add(v, item);
        json_decref(item);
    }
    for (size_t i = 0; i < MEMBERS; i++) {
        sizes[i] = member_pass(&at, end);
        ends[i] = at;
    }
    if (has_expired(at, end, now_ms)) {
        return;
    }
    v->items++;
    v->bytes += sizes[MEMBER_KEY] + sizes[MEMBER_VALUE];
    if (v->count > 0) {
        struct inventory_size *size =
            &v->sizes[partition_of(v, ends[MEMBER_KEY], ends[MEMBER_PARTITION_KEY])];

        size->items++;
        size->bytes += sizes[MEMBER_KEY] + sizes[MEMBER_VALUE];
    }
}

void inventory_add(struct inventory *v, struct kvs_slice lines, uint64_t now_ms)
{
    for (size_t at = 0; at < lines.len;) {
        const char *eol = find(lines.ptr + at, lines.ptr + lines.len, '\n');

        line_add(v, lines.ptr + at, eol, now_ms);
        at = (size_t)(eol - lines.ptr) + 1;
    }
}

json_t *inventory_json(const struct inventory *v)
{
    json_t *counts = NULL;

    for (uint32_t count = 2; count <= REDIS_PARTITIONS_MAX; count++) {
        if (v->is_scattered[count]) {
            counts = counts != NULL ? counts : json_array();
            (void)json_array_append_new(counts, json_integer(count));
        }
    }
    return json_pack("{s:I, s:I, s:O*, s:o*}", "items", (json_int_t)v->items, "bytes",
                     (json_int_t)v->bytes, "libraries", v->libraries, "scattered_by", counts);
}

json_t *inventory_sizes(const struct inventory *v)
{
    json_t *list = json_array();

    for (uint32_t i = 0; i < v->count; i++) {
        (void)json_array_append_new(list, json_pack("[I, I]", (json_int_t)v->sizes[i].items,
                                                    (json_int_t)v->sizes[i].bytes));
    }
    return list;
}

void inventory_fini(struct inventory *v)
{
    json_decref(v->libraries);
    *v = (struct inventory){0};
}
