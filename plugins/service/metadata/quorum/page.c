/* SPDX-License-Identifier: MIT
 *
 * Lists, complete or in pages. Each is sorted by its key, and a cursor names the last element
 * returned, as opaque text that clients cannot forge:
 *
 *   "tables.orders", then 16 bytes BLAKE2b keyed with the cluster's secret, all as base64url
 *
 * Cursors are valid on every metadata server and after restarts. The storage service has its own
 * cursors for items. */
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>

#include "metadata.h"

#define CURSOR_MAX 512u
#define MAC        16u
#define BASE64     sodium_base64_VARIANT_URLSAFE_NO_PADDING

enum { LIMIT, MAX_BYTES, CURSOR }; /* positions within PAGE_PARAMS */

static void sign(const struct metadata *self, const char *text, size_t len, uint8_t mac[MAC])
{
    const struct meta_state *s = &self->view->state;

    (void)crypto_generichash(mac, MAC, (const uint8_t *)text, len, s->secret, sizeof s->secret);
}

/* The key in a cursor of this list, or NULL if it is invalid. */
static const char *cursor_read(const struct metadata *self, struct kvs_request *req,
                               struct kvs_slice cursor, const char *plural)
{
    char *text = kvs_arena_xcalloc(&req->arena, CURSOR_MAX);
    size_t len = 0, plural_len = strlen(plural);
    uint8_t mac[MAC];

    if (sodium_base642bin((uint8_t *)text, CURSOR_MAX, cursor.ptr, cursor.len, NULL, &len, NULL,
                          BASE64) != 0 ||
        len <= plural_len + 1 + MAC) {
        return NULL;
    }
    len -= MAC;
    sign(self, text, len, mac);
    if (sodium_memcmp(mac, text + len, MAC) != 0) {
        return NULL;
    }
    text[len] = '\0';
    return strncmp(text, plural, plural_len) == 0 && text[plural_len] == '.' ? text + plural_len + 1
                                                                             : NULL;
}

static int is_behind(const json_t *key, const char *at)
{
    uint64_t n = 0;

    return json_is_string(key) ? strcmp(json_string_value(key), at) > 0
                               : at[0] == '\0' || (kvs_u64_parse(kvs_slice_str(at), &n) == 0 &&
                                                   (uint64_t)json_integer_value(key) > n);
}

static void set_next(const struct metadata *self, json_t *answer, const char *plural,
                     const json_t *key)
{
    char text[CURSOR_MAX / 2 + MAC], cursor[CURSOR_MAX];
    int len = json_is_string(key)
                  ? snprintf(text, CURSOR_MAX / 2, "%s.%s", plural, json_string_value(key))
                  : snprintf(text, CURSOR_MAX / 2, "%s.%" PRId64, plural,
                             (int64_t)json_integer_value(key));

    KVS_ASSERT(self->host, len > 0 && (size_t)len < CURSOR_MAX / 2);
    sign(self, text, (size_t)len, (uint8_t *)text + len);
    (void)json_object_set_new(
        answer, "next",
        json_string(sodium_bin2base64(cursor, sizeof cursor, (const uint8_t *)text,
                                      (size_t)len + MAC, BASE64)));
}

void metadata_reply_list(struct metadata *self, struct kvs_request *req, uint32_t first,
                         const char *plural, const char *key, json_t *take_list)
{
    uint64_t limit = kvs_arg_given(req, first + LIMIT) ? req->args[first + LIMIT].u : UINT64_MAX;
    uint64_t room =
        kvs_arg_given(req, first + MAX_BYTES) ? req->args[first + MAX_BYTES].u : UINT64_MAX;
    const char *at = kvs_arg_given(req, first + CURSOR)
                         ? cursor_read(self, req, kvs_arg(req, first + CURSOR), plural)
                         : "";
    json_t *page = json_array(), *answer = json_pack("{s:o}", plural, page), *v;
    const json_t *last = NULL;
    size_t i;

    if (at == NULL) {
        metadata_problem(self, req, 400, "malformed", 0,
                         "parameter 'cursor' must be `next` of a list of %s", plural);
        json_decref(answer);
        json_decref(take_list);
        return;
    }
    json_array_foreach(take_list, i, v)
    {
        uint64_t size = room == UINT64_MAX ? 0 : json_dumpb(v, NULL, 0, JSON_COMPACT);

        if (!is_behind(json_object_get(v, key), at)) {
            continue;
        }
        if (last != NULL && (json_array_size(page) >= limit || size > room)) {
            set_next(self, answer, plural, last);
            break;
        }
        room -= room == UINT64_MAX ? 0 : size < room ? size : room;
        (void)json_array_append(page, v);
        last = json_object_get(v, key);
    }
    metadata_reply(self, req, 200, answer);
    json_decref(take_list);
}
