/* SPDX-License-Identifier: MIT
 *
 * Cursors: opaque strings that say where the next page starts, and that clients cannot forge.
 *
 *   u8 format (3), u64 hash of the query, u32 table, u32 secondary index, position, 16 bytes
 *   BLAKE2b keyed with the cluster's secret; all of this as base64url
 *
 * J8: a secret cursor has the format 6, and all between that and the MAC is encrypted with
 * XChaCha20, for which the MAC is the nonce. It is padded, so that its length tells little.
 *
 * They are valid on every server and after restarts, because all servers know the secret, and
 * because a position names an item rather than a place in memory. */
#include <sodium.h>

#include "api/api.h"

#define FORMAT        3
#define FORMAT_SECRET 6
#define PADDING       32u
#define HEAD          17u

static void sign(const struct storage *s, const char *bytes, size_t len, uint8_t mac[CURSOR_MAC])
{
    (void)crypto_generichash(mac, CURSOR_MAC, (const uint8_t *)bytes, len, s->secret,
                             sizeof s->secret);
}

/* Encrypts or decrypts all but the format. The key is the hash of a text that no cursor has. */
static void crypt_body(const struct storage *s, char *bytes, size_t len)
{
    static const uint8_t PURPOSE[] = "secret cursors";
    uint8_t key[crypto_stream_xchacha20_KEYBYTES], nonce[crypto_stream_xchacha20_NONCEBYTES] = {0};
    uint8_t *body = (uint8_t *)bytes + 1;

    memcpy(nonce, bytes + len, CURSOR_MAC);
    (void)crypto_generichash(key, sizeof key, PURPOSE, sizeof PURPOSE, s->secret, sizeof s->secret);
    (void)crypto_stream_xchacha20_xor(body, body, len - 1, nonce, key);
}

const char *cursor_seal(const struct storage *s, struct kvs_arena *arena, char *bytes, size_t len)
{
    size_t size =
        sodium_base64_ENCODED_LEN(len + CURSOR_MAC, sodium_base64_VARIANT_URLSAFE_NO_PADDING);
    char *text = kvs_arena_alloc(arena, size);
    uint8_t mac[CURSOR_MAC];

    sign(s, bytes, len, mac);
    memcpy(bytes + len, mac, sizeof mac);
    if (bytes[0] == FORMAT_SECRET) {
        crypt_body(s, bytes, len);
    }
    return text == NULL ? NULL
                        : sodium_bin2base64(text, size, (const uint8_t *)bytes, len + CURSOR_MAC,
                                            sodium_base64_VARIANT_URLSAFE_NO_PADDING);
}

int cursor_open(const struct storage *s, struct kvs_arena *arena, struct kvs_slice text,
                char format, struct kvs_slice *ret_bytes)
{
    char *bytes = kvs_arena_alloc(arena, text.len + 1);
    uint8_t mac[CURSOR_MAC];
    size_t len = 0;

    if (bytes == NULL) {
        return KVS_ENOMEM;
    }
    if (sodium_base642bin((uint8_t *)bytes, text.len + 1, text.ptr, text.len, NULL, &len, NULL,
                          sodium_base64_VARIANT_URLSAFE_NO_PADDING) != 0 ||
        len <= CURSOR_MAC || bytes[0] != format) {
        return KVS_EINVAL;
    }
    len -= CURSOR_MAC;
    if (format == FORMAT_SECRET) {
        crypt_body(s, bytes, len);
    }
    sign(s, bytes, len, mac);
    *ret_bytes = kvs_slice(bytes, len);
    return sodium_memcmp(mac, bytes + len, sizeof mac) == 0 ? 0 : KVS_EACCES;
}

const char *cursor_seal_secret(const struct storage *s, struct kvs_arena *arena,
                               struct kvs_slice bytes)
{
    size_t size = bytes.len, room = size + PADDING;
    char *padded = kvs_arena_xcalloc(arena, room + CURSOR_MAC);

    memcpy(padded, bytes.ptr, size);
    padded[0] = FORMAT_SECRET;
    (void)sodium_pad(&size, (uint8_t *)padded, size, PADDING, room);
    return cursor_seal(s, arena, padded, size);
}

static const char *make(struct storage *s, struct kvs_arena *arena, const struct cursor *c,
                        uint8_t format)
{
    size_t size = HEAD + c->position.len;
    struct kvs_writer w = kvs_write_begin(kvs_arena_xcalloc(arena, size + CURSOR_MAC), size);

    kvs_write_u8(&w, format);
    kvs_write_u64(&w, c->query);
    kvs_write_u32(&w, c->table_id);
    kvs_write_u32(&w, c->secondary_id);
    kvs_write_bytes(&w, c->position.ptr, c->position.len);
    return format == FORMAT_SECRET ? cursor_seal_secret(s, arena, kvs_slice(w.begin, size))
                                   : cursor_seal(s, arena, w.begin, size);
}

const char *cursor_make(struct storage *s, struct kvs_arena *arena, const struct cursor *c)
{
    return make(s, arena, c, FORMAT);
}

const char *cursor_make_secret(struct storage *s, struct kvs_arena *arena, const struct cursor *c)
{
    return make(s, arena, c, FORMAT_SECRET);
}

int cursor_open_secret(const struct storage *s, struct kvs_arena *arena, struct kvs_slice text,
                       struct kvs_slice *ret)
{
    int rc = cursor_open(s, arena, text, FORMAT_SECRET, ret);

    if (rc == 0 && sodium_unpad(&ret->len, (const uint8_t *)ret->ptr, ret->len, PADDING) != 0) {
        return KVS_EINVAL;
    }
    return rc;
}

int cursor_read(struct storage *s, struct kvs_arena *arena, struct kvs_slice text,
                struct cursor *ret_c)
{
    struct kvs_reader in = {0};
    int rc = cursor_open(s, arena, text, FORMAT, &in.rest);

    if (rc == KVS_EINVAL) {
        rc = cursor_open_secret(s, arena, text, &in.rest);
    }
    if (rc != 0) {
        return rc == KVS_ENOMEM ? rc : KVS_EINVAL;
    }
    (void)kvs_read_u8(&in); /* the format */
    ret_c->query = kvs_read_u64(&in);
    ret_c->table_id = kvs_read_u32(&in);
    ret_c->secondary_id = kvs_read_u32(&in);
    ret_c->position = in.rest;
    return in.failed || in.rest.len > KVS_INDEX_MAP_KEY_MAX ? KVS_EINVAL : 0;
}

/* What is signed begins with a zero, unlike any cursor. */
void item_id_put(struct kvs_buf *b, const struct storage *s, uint32_t table_id,
                 struct kvs_slice name)
{
    char bytes[5 + NAME_SIZE_MAX];
    char text[sodium_base64_ENCODED_LEN(CURSOR_MAC, sodium_base64_VARIANT_URLSAFE_NO_PADDING)];
    uint8_t mac[CURSOR_MAC];

    bytes[0] = '\0';
    kvs_put_u32(bytes + 1, table_id);
    memcpy(bytes + 5, name.ptr, name.len);
    sign(s, bytes, 5 + name.len, mac);
    kvs_buf_append_str(b, sodium_bin2base64(text, sizeof text, mac, sizeof mac,
                                            sodium_base64_VARIANT_URLSAFE_NO_PADDING));
}
