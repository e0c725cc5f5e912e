/* SPDX-License-Identifier: MIT
 *
 * Evaluates a JSON Pointer (RFC 6901) on the text of a value, without allocating memory. A version
 * can therefore always be removed from an index, even when the server is out of memory. */
#include "partition_private.h"

#define TOKEN_SIZE_MAX 256u /* longer than any token in a valid path */

/* Decodes the next token (~1 is /, ~0 is ~). Returns the rest of the pointer. */
static const char *token_take(const char *pointer, char token[TOKEN_SIZE_MAX], size_t *ret_len)
{
    size_t n = 0;

    for (pointer++; *pointer != '\0' && *pointer != '/'; pointer++) {
        char c = *pointer;

        if (c == '~' && (pointer[1] == '0' || pointer[1] == '1')) {
            c = *++pointer == '0' ? '~' : '/';
        }
        if (n < TOKEN_SIZE_MAX) {
            token[n++] = c;
        }
    }
    *ret_len = n;
    return pointer;
}

/* Finds the first member with that name. Returns 1 and its value in *v, if there is one. */
static int into_object(struct kvs_json_reader *r, struct kvs_slice token, struct kvs_json_value *v)
{
    struct kvs_slice name;
    uint32_t n = 0;

    while (kvs_json_member(r, &n, &name) > 0 && kvs_json_read(r, v) == 0) {
        char text[TOKEN_SIZE_MAX];
        size_t len;

        if (kvs_json_unescape(name, text, sizeof text, &len) == 0 &&
            kvs_slice_eq(kvs_slice(text, len), token)) {
            return 1;
        }
        if (kvs_json_skip(r, v) != 0) {
            break;
        }
    }
    return 0;
}

static int into_array(struct kvs_json_reader *r, struct kvs_slice token, struct kvs_json_value *v)
{
    uint64_t index;
    uint32_t n = 0;

    if (kvs_u64_parse(token, &index) != 0 || (token.len > 1 && token.ptr[0] == '0')) {
        return 0;
    }
    while (kvs_json_element(r, &n) > 0 && kvs_json_read(r, v) == 0) {
        if (n > index) {
            return 1;
        }
        if (kvs_json_skip(r, v) != 0) {
            break;
        }
    }
    return 0;
}

int pointer_document(struct kvs_slice json)
{
    struct kvs_json_reader r;
    struct kvs_json_value v;

    kvs_json_begin(&r, json, NULL);
    return kvs_json_read(&r, &v) == 0 && (v.type == KVS_JSON_OBJECT || v.type == KVS_JSON_ARRAY) &&
           kvs_json_skip(&r, &v) == 0 && kvs_json_end(&r) == 0;
}

int pointer_each(struct kvs_slice json, const char *pointer,
                 int (*fn)(void *arg, const struct kvs_json_value *v), void *arg)
{
    struct kvs_json_reader r;
    struct kvs_json_value v;
    uint32_t n = 0;
    int rc = 0;

    kvs_json_begin(&r, json, NULL);
    if (kvs_json_read(&r, &v) != 0) {
        return 0;
    }
    while (*pointer == '/') {
        char token[TOKEN_SIZE_MAX];
        size_t len;
        int found;

        pointer = token_take(pointer, token, &len);
        found = v.type == KVS_JSON_OBJECT  ? into_object(&r, kvs_slice(token, len), &v)
                : v.type == KVS_JSON_ARRAY ? into_array(&r, kvs_slice(token, len), &v)
                                           : 0;
        if (!found) {
            return 0;
        }
    }
    if (v.type != KVS_JSON_ARRAY) {
        return fn(arg, &v);
    }
    while (rc == 0 && kvs_json_element(&r, &n) > 0 && kvs_json_read(&r, &v) == 0) {
        rc = fn(arg, &v);
        if (rc == 0 && kvs_json_skip(&r, &v) != 0) {
            break;
        }
    }
    return rc;
}
