/* SPDX-License-Identifier: MIT
 *
 * A string, then commands of command-json for it, one per line. Jansson judges what is JSON. */
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "json_key.h"

#define FLAGS    (JSON_DECODE_ANY | JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL)
#define STEP_MAX 500u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void require(int holds)
{
    if (!holds) {
        abort();
    }
}

/* Returns NULL for valid text that Jansson cannot represent. */
static json_t *valid_load(struct kvs_slice text, size_t flags)
{
    json_error_t error;
    json_t *tree = json_loadb(text.ptr, text.len, FLAGS | flags, &error);

    require(tree != NULL || json_error_code(&error) == json_error_numeric_overflow ||
            json_error_code(&error) == json_error_null_byte_in_key ||
            strstr(error.text, "invalid Unicode '") != NULL); /* an unpaired surrogate */
    return tree;
}

/* JSON.GET returns the same value. For what the plugin has stored, it returns the same text. */
static void value_check(struct json_key *k, int is_own)
{
    struct kvs_slice value = kvs_buf_slice(&k->value), rest;
    json_t *stored, *returned = NULL;
    struct kvs_resp reply;

    if (value.len == 0 || json_key_run(k, kvs_slice_str("JSON.GET\tk")) != 0) {
        return;
    }
    rest = kvs_buf_slice(&k->reply);
    require(kvs_resp_next(&rest, 2, &reply));
    require(!is_own || kvs_slice_eq(reply.text, value));
    if (reply.type == KVS_RESP_ERROR) {
        stored = json_loadb(value.ptr, value.len, FLAGS, NULL);
        /* Jansson overlooks a NUL after a number. */
        require(stored == NULL || memcmp(reply.text.ptr, "LIMIT", 5) == 0 ||
                memchr(value.ptr, 0, value.len) != NULL);
    } else {
        stored = valid_load(value, 0);
        returned = valid_load(reply.text, JSON_REJECT_DUPLICATES);
        require(stored == NULL || json_equal(stored, returned));
    }
    json_decref(stored);
    json_decref(returned);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct kvs_slice lines = kvs_slice(data, size), first = kvs_list_next(&lines, '\n');
    struct json_key k;

    json_key_init(&k);
    k.test.step_max = STEP_MAX;
    k.test.protocol = 2 + size % 2;
    k.dialect = size / 2 % 2;
    kvs_buf_append(&k.value, first.ptr, first.len);
    value_check(&k, 0);
    while (lines.len > 0) {
        int rc = json_key_run(&k, kvs_list_next(&lines, '\n'));

        require(rc != KVS_ECORRUPT);
        if (k.write_count > 0) {
            require(rc != 0 || k.reply.ptr[0] != '-');
            value_check(&k, 1);
        }
    }
    json_key_fini(&k);
    return 0;
}
