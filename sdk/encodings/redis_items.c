/* SPDX-License-Identifier: MIT
 *
 * See redis_items.h. */
#include "redis_items.h"

#include <gnutls/crypto.h>

size_t redis_key_store(struct kvs_slice name, char *room)
{
    size_t escape_len = redis_key_is_escaped(name) ? PREFIX_SIZE : 0;
    int is_long = name.len + escape_len > KVS_KEY_SIZE_MAX, is_hashed;
    struct kvs_writer w = kvs_write_begin(room, is_long ? LONG_KEY_SIZE : KVS_KEY_SIZE_MAX);
    gnutls_hash_hd_t hash;

    if (!is_long) {
        kvs_write_bytes(&w, ESCAPED_PREFIX, escape_len);
        kvs_write_bytes(&w, name.ptr, name.len);
        return kvs_written(&w);
    }
    kvs_write_bytes(&w, LONG_PREFIX, strlen(LONG_PREFIX));
    if (gnutls_hash_init(&hash, GNUTLS_DIG_SHA256) != 0) {
        return 0;
    }
    is_hashed = gnutls_hash(hash, ESCAPED_PREFIX, escape_len) == 0 &&
                gnutls_hash(hash, name.ptr, name.len) == 0;
    gnutls_hash_deinit(hash, room + kvs_written(&w));
    return is_hashed ? LONG_KEY_SIZE : 0;
}
