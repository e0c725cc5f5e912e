/* SPDX-License-Identifier: MIT
 *
 * Keys for a fake host, and what kvsd and an operator do with them. */
#ifndef KVS_TESTS_KEY_WORLD_H
#define KVS_TESTS_KEY_WORLD_H

#include <stdio.h>

#include "encryption/keyring.h"
#include "kvs/mock.h"

struct key_world {
    struct keyring *ring;
    struct key_list list;
    uint64_t serial; /* of the last key that was made */
};

/* What plugins have reported. */
struct census {
    struct kvs_rekey rekey;
    const struct key_world *keys;
    uint32_t is_used[KEY_COUNT_MAX];      /* by the index in the list */
    uint32_t missing;                     /* files under a key that is not in it */
    uint32_t stale[KVS_FILE_ARCHIVE + 1]; /* by their use: files that are not under the first key */
    char example[128];                    /* a live one of these */
};

/* Gives the host a ring with the keys of the list, which is empty at first. */
static inline void keys_attach(struct key_world *k, struct kvs_mock *mock)
{
    keyring_free(k->ring);
    k->ring = keyring_new(kvs_mock_host(mock));
    keyring_set(k->ring, &k->list);
    kvs_mock_keys(mock, keyring_table(k->ring));
}

/* Puts a new key in front of the others, unless there are too many. */
static inline void keys_rotate(struct key_world *k)
{
    uint8_t secret[KEY_SIZE] = {0};
    struct key_list fresh = {0};

    kvs_put_u64(secret, ++k->serial);
    (void)key_list_add(&fresh, secret);
    for (uint32_t i = 0; i < k->list.count; i++) {
        if (key_list_add(&fresh, k->list.secrets[i]) != 0) {
            return;
        }
    }
    k->list = fresh;
    keyring_set(k->ring, &k->list);
}

static inline void census_add(struct kvs_rekey *rekey, const char *path, uint32_t use,
                              uint64_t key_id, uint64_t bytes)
{
    struct census *c = KVS_CONTAINER_OF(rekey, struct census, rekey);

    (void)bytes;
    for (uint32_t i = 0; i < c->keys->list.count; i++) {
        c->is_used[i] |= c->keys->list.ids[i] == key_id;
    }
    c->missing += key_id != 0 && !key_list_has(&c->keys->list, key_id);
    if (key_id != c->keys->list.ids[0]) {
        c->stale[use]++;
    }
    if (key_id != c->keys->list.ids[0] && use == KVS_FILE_LIVE) {
        (void)snprintf(c->example, sizeof c->example, "%s", path);
    }
}

static inline struct census census_new(const struct key_world *k, uint32_t flags)
{
    return (struct census){.rekey = {sizeof(struct kvs_rekey), flags, census_add}, .keys = k};
}

/* Removes the former keys that a complete census has not found. Returns their number. */
static inline uint32_t keys_prune(struct key_world *k, const struct census *c)
{
    struct key_list kept = {0};
    uint32_t before = k->list.count;

    for (uint32_t i = 0; i < k->list.count; i++) {
        if (i == 0 || c->is_used[i]) {
            (void)key_list_add(&kept, k->list.secrets[i]);
        }
    }
    k->list = kept;
    keyring_set(k->ring, &k->list);
    return before - kept.count;
}

#endif
