/* SPDX-License-Identifier: MIT
 *
 * AES-256-GCM by GnuTLS for the envelopes of kvs/encryption.h; see keyring.h.
 *
 * Random nonces of 96 bits are safe for 2^32 messages under one key, which a journal could exceed.
 * So the cipher gets a key that is derived from a salt, and the salt changes with each start, and
 * after 1 GiB or a million envelopes. A salt for each envelope would do, too, but deriving a key
 * takes several times as long as decrypting a small write, which a recovery does millions of times.
 *
 * There are no locks. Keys stay in the list until the ring is freed, and a thread takes a prepared
 * cipher out of its slot while it uses it. */
#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/random.h>

#include <gnutls/crypto.h>

#include "encryption/keyring.h"

enum { AT_LENGTH = 8, AT_KEY = 12, AT_SALT = 20, AT_NONCE = 32 };

#define SALT_SIZE      12u
#define NONCE_SIZE     12u
#define TAG_SIZE       16u
#define SALT_SHIFT     30u   /* log2 of the bytes that are encrypted with one salt */
#define ENVELOPE_BYTES 1024u /* what each envelope adds to these */

KVS_STATIC_ASSERT(AT_NONCE + NONCE_SIZE == KVS_ENVELOPE_HEAD_SIZE, "layout");
KVS_STATIC_ASSERT(KVS_ENVELOPE_HEAD_SIZE + TAG_SIZE == KVS_ENVELOPE_OVERHEAD, "layout");

struct cipher {
    uint8_t salt[SALT_SIZE];
    gnutls_aead_cipher_hd_t handle;
};

struct key {
    struct key *next;
    uint64_t id;
    uint8_t secret[KEY_SIZE];
    uint64_t salt;                                   /* random; the rest of a salt counts the GiB */
    _Atomic uint64_t used_bytes;                     /* by this process */
    _Atomic uint32_t is_listed;                      /* 0: keyring_set has removed it */
    _Atomic uint32_t is_stored;                      /* the last list has it */
    _Atomic(struct cipher *) encrypting, decrypting; /* the last ones used, or NULL */
};

struct keyring {
    struct kvs_keys table;
    const struct kvs_host *host;
    _Atomic(struct key *) keys;
    _Atomic uint64_t first_id;
};

static void random_fill(const struct keyring *ring, void *to, size_t len)
{
    if (ring->host != NULL) {
        ring->host->random(ring->host->ctx, to, len);
    } else if (getentropy(to, len) != 0) {
        abort(); /* cannot happen: Linux always fills requests of up to 256 bytes */
    }
}

static struct key *key_find(const struct keyring *ring, uint64_t id)
{
    struct key *key = atomic_load(&ring->keys);

    while (key != NULL && key->id != id) {
        key = key->next;
    }
    return key;
}

/* ---- ciphers --------------------------------------------------------------------------------- */

static void cipher_free(struct cipher *c)
{
    if (c != NULL) {
        gnutls_aead_cipher_deinit(c->handle);
        free(c);
    }
}

/* Returns the cipher for a salt, or NULL if out of memory. Give it back with cipher_keep. */
static struct cipher *cipher_take(const struct key *key, _Atomic(struct cipher *) *slot,
                                  const uint8_t *salt)
{
    struct cipher *c = atomic_exchange(slot, NULL);
    uint8_t derived[KEY_SIZE];

    if (c != NULL && memcmp(c->salt, salt, SALT_SIZE) == 0) {
        return c;
    }
    cipher_free(c);
    c = malloc(sizeof *c);
    if (c == NULL ||
        gnutls_hmac_fast(GNUTLS_MAC_SHA256, key->secret, KEY_SIZE, salt, SALT_SIZE, derived) != 0 ||
        gnutls_aead_cipher_init(&c->handle, GNUTLS_CIPHER_AES_256_GCM,
                                &(gnutls_datum_t){derived, sizeof derived}) != 0) {
        free(c);
        c = NULL;
    } else {
        memcpy(c->salt, salt, SALT_SIZE);
    }
    gnutls_memset(derived, 0, sizeof derived);
    return c;
}

static void cipher_keep(_Atomic(struct cipher *) *slot, struct cipher *take_c)
{
    cipher_free(atomic_exchange(slot, take_c));
}

/* ---- the table ------------------------------------------------------------------------------- */

static uint64_t table_first(void *ctx)
{
    const struct keyring *ring = ctx;

    return atomic_load(&ring->first_id);
}

static int table_is_stored(void *ctx, uint64_t key_id)
{
    const struct key *key = key_find(ctx, key_id);

    return key != NULL && atomic_load(&key->is_stored);
}

static int table_encrypt(void *ctx, uint64_t key_id, struct kvs_slice label, struct kvs_slice plain,
                         void *to, struct kvs_error *err)
{
    struct key *key = key_find(ctx, key_id);
    size_t len = plain.len + TAG_SIZE;
    uint8_t *head = to;
    struct cipher *c;
    uint64_t used;
    int rv;

    if (key == NULL || !atomic_load(&key->is_listed)) {
        return kvs_err(err, KVS_ENOKEY, "cannot encrypt: key %016" PRIx64 " is missing", key_id);
    }
    used = atomic_fetch_add(&key->used_bytes, plain.len + ENVELOPE_BYTES);
    kvs_put_u32(head + AT_LENGTH, (uint32_t)plain.len);
    kvs_put_u64(head + AT_KEY, key_id);
    kvs_put_u64(head + AT_SALT, key->salt);
    kvs_put_u32(head + AT_SALT + sizeof key->salt, (uint32_t)(used >> SALT_SHIFT));
    random_fill(ctx, head + AT_NONCE, NONCE_SIZE);
    c = cipher_take(key, &key->encrypting, head + AT_SALT);
    if (c == NULL) {
        return kvs_err(err, KVS_ENOMEM, "cannot encrypt: out of memory");
    }
    rv = gnutls_aead_cipher_encrypt(c->handle, head + AT_NONCE, NONCE_SIZE, label.ptr, label.len,
                                    TAG_SIZE, plain.len == 0 ? "" : plain.ptr, plain.len,
                                    head + KVS_ENVELOPE_HEAD_SIZE, &len);
    cipher_keep(&key->encrypting, c);
    return rv == 0 ? 0 : kvs_err(err, KVS_ENOKEY, "cannot encrypt: %s", gnutls_strerror(rv));
}

static int table_decrypt(void *ctx, struct kvs_slice label, struct kvs_slice envelope, void *to,
                         struct kvs_error *err)
{
    const uint8_t *head = (const uint8_t *)envelope.ptr;
    uint64_t key_id = kvs_get_u64(head + AT_KEY);
    struct key *key = key_find(ctx, key_id);
    size_t len = envelope.len - KVS_ENVELOPE_OVERHEAD;
    struct cipher *c;
    int rv;

    if (key == NULL || !atomic_load(&key->is_listed)) {
        return kvs_err(err, KVS_ENOKEY, "is encrypted with key %016" PRIx64 ", which is missing",
                       key_id);
    }
    c = cipher_take(key, &key->decrypting, head + AT_SALT);
    if (c == NULL) {
        return kvs_err(err, KVS_ENOMEM, "cannot be decrypted: out of memory");
    }
    rv = gnutls_aead_cipher_decrypt(c->handle, head + AT_NONCE, NONCE_SIZE, label.ptr, label.len,
                                    TAG_SIZE, head + KVS_ENVELOPE_HEAD_SIZE, len + TAG_SIZE, to,
                                    &len);
    cipher_keep(&key->decrypting, c);
    return rv == 0 ? 0
                   : kvs_err(err, KVS_ENOKEY,
                             "cannot be decrypted with key %016" PRIx64
                             ", although its checksum matches: its contents were changed or moved",
                             key_id);
}

/* ---- the ring -------------------------------------------------------------------------------- */

static void *zeroed(size_t size)
{
    void *p = calloc(1, size);

    if (p == NULL) {
        abort();
    }
    return p;
}

struct keyring *keyring_new(const struct kvs_host *host)
{
    struct keyring *ring = zeroed(sizeof *ring);

    ring->host = host;
    ring->table = (struct kvs_keys){.size = sizeof ring->table,
                                    .ctx = ring,
                                    .first = table_first,
                                    .encrypt = table_encrypt,
                                    .decrypt = table_decrypt,
                                    .is_stored = table_is_stored};
    return ring;
}

void keyring_free(struct keyring *ring)
{
    for (struct key *key = ring == NULL ? NULL : atomic_load(&ring->keys), *next; key != NULL;
         key = next) {
        next = key->next;
        cipher_keep(&key->encrypting, NULL);
        cipher_keep(&key->decrypting, NULL);
        gnutls_memset(key->secret, 0, KEY_SIZE);
        free(key);
    }
    free(ring);
}

void keyring_extend(struct keyring *ring, const struct key_list *list)
{
    struct key *key;

    for (uint32_t i = 0; i < list->count; i++) {
        key = key_find(ring, list->ids[i]);
        if (key == NULL) {
            key = zeroed(sizeof *key);
            key->next = atomic_load(&ring->keys);
            key->id = list->ids[i];
            memcpy(key->secret, list->secrets[i], KEY_SIZE);
            random_fill(ring, &key->salt, sizeof key->salt);
            atomic_store(&ring->keys, key);
        }
        atomic_store(&key->is_listed, 1);
    }
    for (key = atomic_load(&ring->keys); key != NULL; key = key->next) {
        atomic_store(&key->is_stored, (uint32_t)key_list_has(list, key->id));
    }
}

void keyring_choose(struct keyring *ring, uint64_t key_id)
{
    atomic_store(&ring->first_id, key_id);
}

void keyring_set(struct keyring *ring, const struct key_list *list)
{
    keyring_extend(ring, list);
    keyring_choose(ring, list->count == 0 ? 0 : list->ids[0]);
    for (struct key *key = atomic_load(&ring->keys); key != NULL; key = key->next) {
        atomic_store(&key->is_listed, (uint32_t)key_list_has(list, key->id));
    }
}

void keyring_set_random(struct keyring *ring)
{
    struct key_list list = {0};
    uint8_t secret[KEY_SIZE];

    random_fill(ring, secret, sizeof secret);
    (void)key_list_add(&list, secret); /* the list is empty */
    keyring_set(ring, &list);
    gnutls_memset(secret, 0, sizeof secret);
    key_list_clear(&list);
}

const struct kvs_keys *keyring_table(const struct keyring *ring)
{
    return &ring->table;
}
