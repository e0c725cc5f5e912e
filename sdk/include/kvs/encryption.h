/* SPDX-License-Identifier: MIT
 *
 * Encryption at rest, for plugins that store data. The host holds the keys
 * (node.encryption), and plugins only see their ids. The id 0 means "not encrypted".
 *
 * Everything that is encrypted is an envelope:
 *
 *   offset size  field                little-endian
 *        0    4  magic                "KVSE"
 *        4    4  crc32c               over bytes 8 .. end
 *        8    4  length               of the plaintext
 *       12    8  key id               a keyed hash of the key
 *       20   12  salt                 the cipher's key is HMAC-SHA256(key, salt)
 *       32   12  nonce                random
 *       44       ciphertext           AES-256-GCM; then its tag, 16 bytes
 *
 * The checksum covers the ciphertext. So damage is found without a key, and a wrong key never looks
 * like damage: it is KVS_ENOKEY, for which nothing may be deleted, repaired or reported as lost. */
#ifndef KVS_ENCRYPTION_H
#define KVS_ENCRYPTION_H

#include "kvs/support.h"

#ifdef __cplusplus
extern "C" {
#endif

#define KVS_ENVELOPE_MAGIC     0x4553564bu /* "KVSE" */
#define KVS_ENVELOPE_HEAD_SIZE 44u
#define KVS_ENVELOPE_OVERHEAD  60u /* an envelope is this much longer than its plaintext */
#define KVS_ENVELOPE_SIZE_MAX  (1u << 30)

/* host->keys. All functions are thread-safe and never block; use them through those below. */
struct kvs_keys {
    uint32_t size;
    uint32_t reserved;
    void *ctx;
    uint64_t (*first)(void *ctx);
    /* Writes an envelope to `to`, except for its first 8 bytes. */
    int (*encrypt)(void *ctx, uint64_t key_id, struct kvs_slice label, struct kvs_slice plain,
                   void *to, struct kvs_error *err);
    /* Writes the plaintext of an intact envelope to `to`. Messages lack their subject. */
    int (*decrypt)(void *ctx, struct kvs_slice label, struct kvs_slice envelope, void *to,
                   struct kvs_error *err);
    int (*is_stored)(void *ctx, uint64_t key_id);
};

/* The id of the key for new files; 0 if there is none. A reload may change it. `keys` may be NULL,
 * here and below. */
static inline uint64_t kvs_key_first(const struct kvs_keys *keys)
{
    return keys == NULL ? 0 : keys->first(keys->ctx);
}

/* Whether the server would have this key after a restart. One that has left the settings
 * works until then. */
static inline int kvs_key_is_stored(const struct kvs_keys *keys, uint64_t key_id)
{
    return keys != NULL && keys->is_stored(keys->ctx, key_id);
}

/* Appends an envelope to `out`, which must not contain `plain`. The label is not stored, but
 * decrypting needs the same one: use it to tie the envelope to its place. Returns KVS_ENOKEY,
 * KVS_ETOOBIG or KVS_ENOMEM. */
int kvs_encrypt(const struct kvs_keys *keys, uint64_t key_id, struct kvs_slice label,
                struct kvs_slice plain, struct kvs_buf *out, struct kvs_error *err) KVS_MUST_CHECK;
/* Appends the plaintext to `out`, which must not contain the envelope. Returns KVS_ECORRUPT,
 * KVS_ENOKEY or KVS_ENOMEM. Their messages begin with `what`, such as "a block" or a path. */
int kvs_decrypt(const struct kvs_keys *keys, const char *what, struct kvs_slice label,
                struct kvs_slice envelope, struct kvs_buf *out,
                struct kvs_error *err) KVS_MUST_CHECK;

/* The size of the envelope that these bytes begin with, unverified. 0 if they do not begin with the
 * head of one. */
size_t kvs_envelope_size(struct kvs_slice bytes);
/* The id of an envelope's key. 0 unless these bytes are exactly one intact envelope. */
uint64_t kvs_envelope_key(struct kvs_slice envelope);

/* ---- which files are under which key --------------------------------------------------------- */

/* As the key of a KVS_FILE_ARCHIVE: it may need keys besides those that were reported. */
#define KVS_KEY_UNKNOWN UINT64_MAX

enum kvs_file_use {
    KVS_FILE_LIVE = 0,
    KVS_FILE_HISTORY = 1,   /* it is deleted for its age, or with KVS_REKEY_DROP_HISTORY */
    KVS_FILE_SET_ASIDE = 2, /* only the operator deletes it; key id 0 also means "unknown" */
    KVS_FILE_ARCHIVE = 3,   /* outside the data directory: the server can run without its key */
    KVS_FILE_AWAITED = 4,   /* a backup that a rewrite has asked for, until it exists */
};

/* Begin or continue to replace the files that are not under the first key. The host repeats this
 * until none is left, so the plugin need not wait for the result, or remember the request. */
#define KVS_REKEY_REWRITE      1u
#define KVS_REKEY_DROP_HISTORY 2u /* with REWRITE */

/* The argument of kvs_plugin.rekey. The plugin calls `report` for each file that has data of users
 * or of the cluster, once for each key in it. It must not report an id that no checksum confirms,
 * and must include a file that is about to be written under a former key. The host uses that for
 * the status, and neither starts nor reloads without a key that was reported. */
struct kvs_rekey {
    uint32_t size;
    uint32_t flags; /* KVS_REKEY_*; 0: change nothing */
    void (*report)(struct kvs_rekey *rekey, const char *path, uint32_t use, uint64_t key_id,
                   uint64_t bytes);
};

#ifdef __cplusplus
}
#endif

#endif
