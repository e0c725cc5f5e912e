/* SPDX-License-Identifier: MIT
 *
 * Secrets of the config server; see keys.h. */
#include "keys.h"
#include "kvs/binary.h"
#include "model/model.h"

#define CIPHER "{cipher}"

int keys_read(const struct kvs_host *host, const char *path, char buf[KEYS_FILE_SIZE],
              size_t *ret_len, struct kvs_error *err)
{
    struct kvs_file *file;
    int rc = host->fs->open(host->fs->ctx, path, KVS_FS_READ, &file, err);

    if (rc != 0) {
        return rc;
    }
    rc = host->fs->read(host->fs->ctx, file, 0, buf, KEYS_FILE_SIZE, ret_len, err);
    host->fs->close(host->fs->ctx, file);
    if (rc != 0) {
        return rc;
    }
    if (*ret_len == KEYS_FILE_SIZE) {
        return kvs_err(err, KVS_EINVAL, "'%s' is too long for a secret", path);
    }
    if (kvs_text_check(kvs_slice(buf, *ret_len), err) != 0) {
        return kvs_err_wrap(err, "'%s'", path);
    }
    *ret_len = kvs_text_tidy(buf, *ret_len);
    *ret_len -= *ret_len > 0 && buf[*ret_len - 1] == '\n';
    buf[*ret_len] = '\0';
    return *ret_len > 0 ? 0 : kvs_err(err, KVS_EINVAL, "'%s' is empty: put the secret there", path);
}

/* Returns the length without trailing white space, which is not part of the secret. */
static size_t trimmed(const char *text, size_t len)
{
    while (len > 0 && (unsigned char)text[len - 1] <= ' ') {
        len--;
    }
    return len;
}

static void hash_key_add(struct config_keys *keys, const void *secret, size_t len)
{
    unsigned char before[sizeof keys->hash_key];

    memcpy(before, keys->hash_key, sizeof before);
    (void)crypto_generichash(keys->hash_key, sizeof keys->hash_key, secret, len, before,
                             sizeof before);
    sodium_memzero(before, sizeof before);
}

int keys_load(const struct kvs_host *host, const struct keys_files *files, struct config_keys *keys,
              struct kvs_error *err)
{
    char text[KEYS_FILE_SIZE];
    size_t len = 0, n = 0;
    int rc = sodium_init() < 0 ? kvs_err(err, KVS_EIO, "cannot initialize libsodium") : 0;

    if (rc == 0 && files->cipher[0] != '\0') {
        rc = keys_read(host, files->cipher, text, &len, err);
        if (rc == 0 && (sodium_hex2bin(keys->secret_key, sizeof keys->secret_key, text,
                                       trimmed(text, len), NULL, &n, NULL) != 0 ||
                        n != sizeof keys->secret_key)) {
            rc = kvs_err(err, KVS_EINVAL,
                         "'%s' must contain 64 hexadecimal digits: openssl rand -hex 32",
                         files->cipher);
        }
        keys->has_cipher = rc == 0;
        (void)crypto_scalarmult_base(keys->public_key, keys->secret_key);
        hash_key_add(keys, keys->secret_key, sizeof keys->secret_key);
    }
    if (rc == 0 && files->crypt[0] != '\0') {
        rc = keys_read(host, files->crypt, text, &len, err);
        rc = rc != 0 ? rc : crypt_load(&keys->crypt, files->crypt, kvs_slice(text, len), err);
        hash_key_add(keys, text, rc == 0 ? len : 0);
    }
    if (rc == 0 && files->webhook[0] != '\0') {
        rc = keys_read(host, files->webhook, text, &len, err);
        if (rc == 0) { /* any length works: HMAC hashes long keys first */
            (void)crypto_auth_hmacsha256_init(&keys->webhook, (unsigned char *)text,
                                              trimmed(text, len));
            keys->has_webhook = 1;
        }
    }
    sodium_memzero(text, sizeof text);
    return rc;
}

void keys_unload(struct config_keys *keys)
{
    crypt_unload(&keys->crypt);
    sodium_memzero(keys, sizeof *keys);
}

int keys_is_sealed(struct kvs_slice text)
{
    return text.len >= strlen(CIPHER) && memcmp(text.ptr, CIPHER, strlen(CIPHER)) == 0;
}

/* Decrypts a value that was encrypted with our own key: a sealed box of libsodium in base64. */
static int open_box(const struct config_keys *keys, struct kvs_slice sealed,
                    struct kvs_arena *arena, struct kvs_slice *ret)
{
    unsigned char *bytes = kvs_arena_alloc(arena, sealed.len + 1),
                  *text = kvs_arena_alloc(arena, sealed.len + 1);
    size_t len = 0;

    if (bytes == NULL || text == NULL) {
        return KVS_ENOMEM;
    }
    if (!keys->has_cipher || kvs_base64_decode(sealed, bytes, sealed.len, &len) != 0 ||
        len < crypto_box_SEALBYTES ||
        crypto_box_seal_open(text, bytes, len, keys->public_key, keys->secret_key) != 0) {
        return KVS_EINVAL;
    }
    *ret = kvs_slice(text, len - crypto_box_SEALBYTES);
    return 0;
}

int keys_open(const struct config_keys *keys, struct kvs_slice sealed, struct kvs_arena *arena,
              struct kvs_slice *ret)
{
    const char *close;
    struct kvs_slice text;
    int rc;

    /* Skip {cipher}, and {key:name} or {secret:..}, which select one of several keys. */
    while (sealed.len > 0 && sealed.ptr[0] == '{' &&
           (close = memchr(sealed.ptr, '}', sealed.len)) != NULL) {
        sealed.len -= (size_t)(close + 1 - sealed.ptr);
        sealed.ptr = close + 1;
    }
    rc = open_box(keys, sealed, arena, &text);
    rc = rc == KVS_EINVAL ? crypt_open(&keys->crypt, sealed, arena, &text) : rc;
    if (rc == 0 && !kvs_utf8_valid(text)) {
        return KVS_EINVAL;
    }
    *ret = rc == 0 ? text : *ret;
    return rc;
}

int keys_seal(const struct config_keys *keys, struct kvs_slice text, struct kvs_buf *b)
{
    size_t len = text.len + crypto_box_SEALBYTES;
    unsigned char *sealed = kvs_alloc(b->host, b->tag, len);

    if (sealed == NULL ||
        crypto_box_seal(sealed, (const unsigned char *)text.ptr, text.len, keys->public_key) != 0) {
        kvs_free(b->host, b->tag, sealed, len);
        return KVS_ENOMEM;
    }
    kvs_buf_append_str(b, CIPHER);
    kvs_base64(b, kvs_slice(sealed, len));
    kvs_free(b->host, b->tag, sealed, len);
    return b->failed ? KVS_ENOMEM : 0;
}

uint64_t keys_hash(const struct config_keys *keys, struct kvs_slice first, struct kvs_slice second)
{
    unsigned char hash[crypto_generichash_BYTES_MIN];
    crypto_generichash_state state;

    (void)crypto_generichash_init(&state, keys->hash_key, sizeof keys->hash_key, sizeof hash);
    (void)crypto_generichash_update(&state, (const unsigned char *)first.ptr, first.len);
    (void)crypto_generichash_update(&state, (const unsigned char *)second.ptr, second.len);
    (void)crypto_generichash_final(&state, hash, sizeof hash);
    return kvs_get_u64(hash);
}

static void sign(crypto_auth_hmacsha256_state state, struct kvs_slice body,
                 unsigned char ret[CONFIG_SIGNATURE_SIZE])
{
    (void)crypto_auth_hmacsha256_update(&state, (const unsigned char *)body.ptr, body.len);
    (void)crypto_auth_hmacsha256_final(&state, ret);
}

int keys_is_secret(const struct config_keys *keys, struct kvs_slice secret, struct kvs_slice body,
                   unsigned char ret_signature[CONFIG_SIGNATURE_SIZE])
{
    crypto_auth_hmacsha256_state theirs;
    unsigned char ours[CONFIG_SIGNATURE_SIZE];

    if (!keys->has_webhook || secret.len == 0) {
        return 0;
    }
    (void)crypto_auth_hmacsha256_init(&theirs, (const unsigned char *)secret.ptr, secret.len);
    sign(theirs, body, ret_signature);
    sign(keys->webhook, body, ours);
    return sodium_memcmp(ours, ret_signature, sizeof ours) == 0;
}

int keys_signed(const struct config_keys *keys, struct kvs_slice signature, struct kvs_slice body,
                unsigned char ret_signature[CONFIG_SIGNATURE_SIZE])
{
    static const char PREFIX[] = "sha256=";
    unsigned char ours[CONFIG_SIGNATURE_SIZE];
    size_t n = 0, skip = sizeof PREFIX - 1;

    if (!keys->has_webhook || signature.len != skip + 2 * sizeof ours ||
        memcmp(signature.ptr, PREFIX, skip) != 0 ||
        sodium_hex2bin(ret_signature, sizeof ours, signature.ptr + skip, signature.len - skip, NULL,
                       &n, NULL) != 0 ||
        n != sizeof ours) {
        return 0;
    }
    sign(keys->webhook, body, ours);
    return sodium_memcmp(ours, ret_signature, sizeof ours) == 0;
}
