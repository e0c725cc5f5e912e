/* SPDX-License-Identifier: MIT
 *
 * Chooses the key for new files, and keeps track of the keys that the archive still needs.
 *
 * Files never change, so a former key is needed until the last file under it is pruned. Reading all
 * files would take too long. Instead, the entry of each series in the cluster's file has `keys`:
 * for each id, when it was last in use. A series gets a file of changes under a new key even if its
 * table is idle, so a backup that begins after that time needs nothing under the former one. */
#include <stdlib.h>

#include "backup.h"
#include "kvs/levels.h"

int keys_choose(struct archiver *a, struct kvs_error *err)
{
    struct store *store = a->store;

    store->key_id = kvs_key_first(store->keys);
    /* Servers of earlier releases would take encrypted files for damaged ones. */
    return store->key_id != 0 && !store->is_encrypted &&
                   archive_number(a->map, "feature_level") >= KVS_LEVEL_ENCRYPTED_ARCHIVES
               ? archive_encrypt(store, err)
               : 0;
}

void keys_note(const struct archiver *a, json_t *entry, uint64_t key_id)
{
    char id[17];

    if (!a->store->is_encrypted) {
        return;
    }
    if (json_object_get(entry, "keys") == NULL) {
        (void)json_object_set_new(entry, "keys", json_object());
    }
    (void)snprintf(id, sizeof id, "%016" PRIx64, key_id);
    (void)json_object_set_new(json_object_get(entry, "keys"), id,
                              json_integer((json_int_t)kvs_now_ms(a->host)));
}

void keys_expire(struct archiver *a, const struct series *s, uint64_t before_ms)
{
    char name[ARCHIVE_SERIES_SIZE];
    json_t *keys = json_object_get(json_object_get(a->progress, series_name(s, name)), "keys");
    json_t *used;
    const char *id;
    void *next;

    json_object_foreach_safe(keys, next, id, used)
    {
        if ((uint64_t)json_integer_value(used) < before_ms && json_object_size(keys) > 1) {
            (void)json_object_del(keys, id);
            a->has_progress_changed = 1;
        }
    }
}

/* Returns the new number of ids. */
static uint32_t id_add(uint64_t ids[KEYS_MAX], uint32_t count, uint64_t id)
{
    uint32_t i = 0;

    while (i < count && ids[i] != id) {
        i++;
    }
    if (i == count && count < KEYS_MAX) {
        ids[count++] = id;
    }
    return count;
}

void keys_publish(struct archiver *a)
{
    uint64_t ids[KEYS_MAX];
    uint32_t count = 0;
    const char *name, *id;
    json_t *entry, *used;

    json_object_foreach(a->progress, name, entry)
    {
        json_t *keys = json_object_get(entry, "keys");

        count = keys == NULL ? id_add(ids, count, 0) : count;
        json_object_foreach(keys, id, used)
        {
            count = id_add(ids, count, strtoull(id, NULL, 16));
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        atomic_store(&a->key_ids[i], ids[i]);
    }
    atomic_store(&a->key_count, count);
}

int keys_report(void *archiver, struct kvs_rekey *rekey, struct kvs_error *err)
{
    struct archiver *a = archiver;

    (void)err;
    for (uint32_t i = 0; i < atomic_load(&a->key_count); i++) {
        rekey->report(rekey, a->conf->store.where, KVS_FILE_ARCHIVE, atomic_load(&a->key_ids[i]),
                      0);
    }
    return 0;
}
