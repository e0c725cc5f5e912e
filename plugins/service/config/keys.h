/* SPDX-License-Identifier: MIT
 *
 * Secrets of the config server: keys for encrypted values, and the key that signs webhooks.
 *
 *   cipher_key_file       our own key, for libsodium's sealed boxes
 *   encrypt_key_file      the key of a Spring Cloud Config server, to decrypt its values
 *   webhook_secret_file   signs webhooks */
#ifndef SERVICE_CONFIG_KEYS_H
#define SERVICE_CONFIG_KEYS_H

#include <sodium.h>

#include "kvs/method.h"
#include "kvs/support.h"

#define KEYS_AES_SIZE         32u
#define CONFIG_SIGNATURE_SIZE 32u

enum crypt_kind { CRYPT_NONE = 0, CRYPT_TEXT = 1, CRYPT_RSA = 2 };

struct gnutls_privkey_st;

struct crypt_key {
    uint32_t kind; /* enum crypt_kind */
    unsigned char aes[KEYS_AES_SIZE];
    struct gnutls_privkey_st *rsa;
};

/* Does not change after init. */
struct config_keys {
    unsigned char secret_key[crypto_box_SECRETKEYBYTES], public_key[crypto_box_PUBLICKEYBYTES];
    crypto_auth_hmacsha256_state webhook; /* initialized with the secret */
    uint32_t has_cipher, has_webhook;
    struct crypt_key crypt;
    unsigned char hash_key[crypto_generichash_KEYBYTES]; /* derived from the keys that decrypt */
};

struct keys_files {
    const char *cipher, *crypt, *webhook; /* "" if there is no such file */
};

#define KEYS_FILE_SIZE 16384u
/* keys_open would refuse such a secret, so it must not be encrypted. */
#define KEYS_NOT_TEXT "a secret must be UTF-8 text: encode other data with base64"

/* Reads a secret from its file, without the line break at the end, and adds a NUL. */
int keys_read(const struct kvs_host *host, const char *path, char buf[KEYS_FILE_SIZE],
              size_t *ret_len, struct kvs_error *err);
/* Loads the keys. keys_unload must be called even if this fails. */
int keys_load(const struct kvs_host *host, const struct keys_files *files, struct config_keys *keys,
              struct kvs_error *err);
void keys_unload(struct config_keys *keys);
/* Returns whether a value begins with {cipher}. */
int keys_is_sealed(struct kvs_slice text);
/* Decrypts a value into the arena. It may begin with {cipher} and {key:..}. Returns KVS_EINVAL if
 * none of our keys can decrypt it, or if the result is not UTF-8; KVS_ENOMEM. */
int keys_open(const struct config_keys *keys, struct kvs_slice sealed, struct kvs_arena *arena,
              struct kvs_slice *ret);
/* Appends "{cipher}BASE64", encrypted with our key. */
int keys_seal(const struct config_keys *keys, struct kvs_slice text, struct kvs_buf *b);
/* Hashes two texts, which may contain secrets: without our keys, the result does not help to guess
 * them. Servers with the same keys get the same result. */
uint64_t keys_hash(const struct config_keys *keys, struct kvs_slice first, struct kvs_slice second);
/* Returns whether "sha256=HEX" is a valid signature of the body. */
int keys_signed(const struct config_keys *keys, struct kvs_slice signature, struct kvs_slice body,
                unsigned char ret_signature[CONFIG_SIGNATURE_SIZE]);
/* Returns whether this is the secret itself. If so, signs the body with it. */
int keys_is_secret(const struct config_keys *keys, struct kvs_slice secret, struct kvs_slice body,
                   unsigned char ret_signature[CONFIG_SIGNATURE_SIZE]);

/* crypt.c. Returns 0, KVS_EINVAL, KVS_EIO or KVS_ENOMEM. */
int crypt_load(struct crypt_key *key, const char *path, struct kvs_slice text,
               struct kvs_error *err);
void crypt_unload(struct crypt_key *key);
int crypt_open(const struct crypt_key *key, struct kvs_slice text, struct kvs_arena *arena,
               struct kvs_slice *ret);
int crypt_seal(const struct crypt_key *key, struct kvs_slice secret, struct kvs_buf *b);

#endif
