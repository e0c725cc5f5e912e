/* SPDX-License-Identifier: MIT
 *
 * Stands in for a codec that encrypts: it inverts all bits. Input of an even length keeps its
 * length, and other input grows. It fails on input that contains FAILURE. With the
 * variable CIPHER_WRONG_KEY it decodes wrongly, or not at all if the value is "detected". */
#include <stdlib.h>

#include "kvs/compression.h"

#define FAILURE "cipher-fails"

static size_t cipher_bound(void *self, size_t len)
{
    (void)self;
    return len + len % 2;
}

static int cipher_compress(void *self, struct kvs_slice src, void *dst, size_t dst_size,
                           size_t *ret_len)
{
    char *to = dst;

    if (cipher_bound(self, src.len) > dst_size) {
        return KVS_ETOOBIG;
    }
    for (size_t i = 0; i < src.len; i++) {
        if (src.len - i >= strlen(FAILURE) && memcmp(src.ptr + i, FAILURE, strlen(FAILURE)) == 0) {
            return KVS_ENOMEM;
        }
        to[i] = (char)~src.ptr[i];
    }
    memset(to + src.len, 0, src.len % 2);
    *ret_len = cipher_bound(self, src.len);
    return 0;
}

static int cipher_decompress(void *self, struct kvs_slice src, void *dst, size_t dst_len)
{
    const char *wrong_key = getenv("CIPHER_WRONG_KEY"); // NOLINT(concurrency-mt-unsafe)
    char *to = dst;

    if (src.len != cipher_bound(self, dst_len) ||
        (wrong_key != NULL && strcmp(wrong_key, "detected") == 0)) {
        return KVS_ECORRUPT;
    }
    for (size_t i = 0; i < dst_len; i++) {
        to[i] = (char)(wrong_key != NULL ? src.ptr[i] : ~src.ptr[i]);
    }
    return 0;
}

static int cipher_init(const struct kvs_host *host, const void *conf, void **ret_self,
                       struct kvs_error *err)
{
    static int anchor;

    (void)host;
    (void)conf;
    (void)err;
    *ret_self = &anchor;
    return 0;
}

static void cipher_fini(void *self)
{
    (void)self;
}

static const struct kvs_compression_ops ops = {
    .size = sizeof ops,
    .id = 201,
    .bound = cipher_bound,
    .compress = cipher_compress,
    .decompress = cipher_decompress,
    .flags = KVS_CODEC_SEES_ALL,
};

KVS_PLUGIN(.kind = KVS_KIND_COMPRESSION, .name = "cipher", .version = "1",
           .summary = "inverts all bits", .ops = &ops, .init = cipher_init, .fini = cipher_fini);
