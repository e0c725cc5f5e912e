/* SPDX-License-Identifier: MIT
 *
 * The keys of a process: where they come from (key_list.c), and the cipher behind struct kvs_keys
 * (keyring.c). No message contains a key, or any part of a text that should have been one. */
#ifndef ENCRYPTION_KEYRING_H
#define ENCRYPTION_KEYRING_H

#include "kvs/encryption.h"

#define KEY_SIZE       32u
#define KEY_COUNT_MAX  32u
#define KEY_COMMAND_MS 30000u

/* ---- key_list.c ------------------------------------------------------------------------------ */

/* The first key encrypts; all of them decrypt. Zero it at first, and clear it after use. */
struct key_list {
    uint32_t count;
    uint64_t ids[KEY_COUNT_MAX];
    uint8_t secrets[KEY_COUNT_MAX][KEY_SIZE];
};

/* Adds a key, unless the list has it. Returns 0 or KVS_ETOOMANY. */
int key_list_add(struct key_list *list, const uint8_t secret[KEY_SIZE]);
int key_list_has(const struct key_list *list, uint64_t key_id);
void key_list_clear(struct key_list *list);

/* Adds the keys of a text: one per line, as 64 hexadecimal digits. Empty lines and comments (#) are
 * skipped. Returns KVS_EINVAL for anything else, and if there is no key. */
int key_list_parse(struct key_list *list, struct kvs_slice text,
                   struct kvs_error *err) KVS_MUST_CHECK;
/* The same for a file, and for the output of a program, which is killed after timeout_ms. `words`
 * ends with NULL. Both block. */
int key_list_read(struct key_list *list, const char *path, struct kvs_error *err) KVS_MUST_CHECK;
int key_list_run(struct key_list *list, const char *const *words, uint64_t timeout_ms,
                 struct kvs_error *err) KVS_MUST_CHECK;
/* Keeps this process from writing its memory, with keys and values, to a core dump. */
void core_dumps_forbid(void);

/* ---- keyring.c ------------------------------------------------------------------------------- */

struct keyring;

/* Makes a ring without keys. Its salts and nonces come from host->random, so that simulations
 * repeat; host NULL: from the system. Aborts the process if out of memory, as keyring_set does. */
struct keyring *keyring_new(const struct kvs_host *host);
void keyring_free(struct keyring *ring); /* accepts NULL */
/* Replaces the keys. Only one thread may call this; others may use the table meanwhile. */
void keyring_set(struct keyring *ring, const struct key_list *list);
/* Like keyring_set, but the first key stays, and those that the list lacks keep working. */
void keyring_extend(struct keyring *ring, const struct key_list *list);
/* Makes one of the keys the first. Thread-safe. */
void keyring_choose(struct keyring *ring, uint64_t key_id);
/* Makes a random key the only one. */
void keyring_set_random(struct keyring *ring);
const struct kvs_keys *keyring_table(const struct keyring *ring);

#endif
