/* SPDX-License-Identifier: MIT
 *
 * Chooses the key for new files, and keeps track of the keys that the archive still needs.
 *
 * Files never change, so a former key is needed until the last file under it is pruned. Reading all
 * files would take too long. Instead, the entry of each series in the cluster's file has `keys`:
 * for each id, when it was last in use. A series gets a file of changes under a new key even if its
 * table is idle, so a backup that begins after that time needs nothing under the former one.
 *
 * Users remove the keys that the status does not name. So it says when it does not know them:
 * before the archive was read, and for files whose entry was lost. It also names those of other
 * clusters' files. */
#include <stdlib.h>

#include "backup.h"
#include "kvs/levels.h"

int keys_choose(struct archiver *a, struct kvs_error *err)
{
    struct store *store = a->store;

    /* The new key must be noted before a backup uses it. */
    for (struct table *t = a->tables; t != NULL && store->key_id != kvs_key_first(store->keys);
         t = t->next) {
        t->is_behind |= t->is_loaded;
    }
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

/* The first backup whose series has no entry. Those before a split or renaming may have theirs. */
static size_t first_unnoted(const struct archiver *a, const struct chain *c)
{
    char name[ARCHIVE_SERIES_SIZE];
    size_t i = 0;

    while (i < chain_backup_count(c) &&
           json_object_get(a->progress, series_name(&chain_stretch(c, i)->series, name)) != NULL) {
        i++;
    }
    return i;
}

int keys_recall(struct archiver *a, struct table *t, const struct chain *c, struct kvs_error *err)
{
    char path[STORE_NAME_SIZE];
    struct archive_backup oldest;
    size_t first = first_unnoted(a, c);
    json_t *head = NULL;
    int rc;

    if (!a->store->is_encrypted || first == chain_backup_count(c)) {
        return 0;
    }
    oldest = chain_backup(c, first);
    rc = archive_get(a->store, series_manifest(&chain_stretch(c, first)->series, &oldest, path),
                     &head, NULL, err);
    t->has_lost_keys = rc != 0 || archive_key_of(head) != t->key_id;
    json_decref(head);
    return rc == KVS_ENOTFOUND || rc == KVS_ECORRUPT || rc == KVS_ENOKEY ? 0 : rc;
}

/* A file that this server cannot read needs none of its keys, or does not tell. */
int keys_read_strangers(struct archiver *a, struct kvs_error *err)
{
    char own[STORE_NAME_SIZE], path[STORE_NAME_SIZE];
    json_t *names = NULL, *all = json_object(), *name;
    int rc = store_list(a->store, ARCHIVE_CLUSTERS, "", SIZE_MAX, &names, err);
    size_t i;

    (void)archive_progress(archive_text(a->map, "cluster_id"), own);
    json_array_foreach(names, i, name)
    {
        json_t *head = NULL;

        (void)snprintf(path, sizeof path, ARCHIVE_CLUSTERS "/%s", json_string_value(name));
        if (rc == 0 && strcmp(path, own) != 0) {
            rc = archive_get(a->store, path, &head, NULL, err);
            rc = rc == KVS_ENOTFOUND || rc == KVS_ECORRUPT || rc == KVS_ENOKEY ? 0 : rc;
            (void)json_object_update(all, json_object_get(head, "series"));
            json_decref(head);
        }
    }
    if (rc == 0) {
        json_decref(a->strangers);
        a->strangers = json_incref(all);
    }
    json_decref(all);
    json_decref(names);
    return rc;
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

/* Adds those of some series, which are NULL if they have not been read. */
static uint32_t ids_add(uint64_t ids[KEYS_MAX], uint32_t count, json_t *series)
{
    const char *name, *id;
    json_t *entry, *used;

    json_object_foreach(series, name, entry)
    {
        json_t *keys = json_object_get(entry, "keys");

        count = keys == NULL ? id_add(ids, count, 0) : count;
        json_object_foreach(keys, id, used)
        {
            count = id_add(ids, count, strtoull(id, NULL, 16));
        }
    }
    return series == NULL ? id_add(ids, count, KVS_KEY_UNKNOWN) : count;
}

void keys_publish(struct archiver *a)
{
    uint64_t ids[KEYS_MAX];
    uint32_t count = ids_add(ids, ids_add(ids, 0, a->progress), a->strangers);

    for (const struct table *t = a->tables; t != NULL; t = t->next) {
        char name[ARCHIVE_SERIES_SIZE];

        if (json_object_get(a->progress, series_name(&t->series, name)) == NULL) {
            count = id_add(ids, count, KVS_KEY_UNKNOWN);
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
    for (uint32_t i = 0; i < atomic_load(&a->key_count) && !atomic_load(&a->stands_by); i++) {
        rekey->report(rekey, a->conf->store.where, KVS_FILE_ARCHIVE, atomic_load(&a->key_ids[i]),
                      0);
    }
    return 0;
}
