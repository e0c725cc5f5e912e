/* SPDX-License-Identifier: MIT
 *
 * Deletes what is no longer needed to restore the moments within `keep`.
 *
 *   a series that continues  keeps the newest backup that is older than `keep`, and all after it
 *   a series that has ended  is deleted `keep` after its table was deleted, or after a later series
 *                            of the table, such as that of a split, had a backup of its own
 *
 * Manifests go first, so a backup that has one is complete, wherever this is interrupted. */
#include "backup.h"

#define NAMES_MAX 1000u /* listed at a time */

struct removal {
    struct archiver *a;
    const char *folder, *limit;
    uint64_t deadline_ns;
    json_t *names;
    size_t next;
    struct kvs_error *err;
    int rc;
};

static int remove_next(void *removal)
{
    struct removal *r = removal;
    const char *name = json_string_value(json_array_get(r->names, r->next));
    char path[2 * STORE_NAME_SIZE];
    struct kvs_error err;
    int rc;

    if (name == NULL || r->rc != 0) {
        return 0;
    }
    (void)snprintf(path, sizeof path, "%s/%s", r->folder, name);
    if (r->limit != NULL && strcmp(path, r->limit) >= 0) {
        return 0;
    }
    r->next++;
    rc = store_remove(r->a->store, path, &err);
    if (rc != 0) {
        r->rc = rc;
        *r->err = err;
    } else if (r->rc == 0 && (r->next == NAMES_MAX || kvs_mono_ns(r->a->host) > r->deadline_ns)) {
        r->rc = KVS_EBUSY;
    }
    return 1;
}

/* Removes the files of a folder that come before the path `limit`; NULL: all. Returns KVS_EBUSY if
 * some are left at the deadline. */
static int remove_before(struct archiver *a, const char *folder, const char *limit,
                         uint64_t deadline_ns, struct kvs_error *err)
{
    struct removal r = {
        .a = a, .folder = folder, .limit = limit, .deadline_ns = deadline_ns, .err = err};

    r.rc = store_list(a->store, folder, "", NAMES_MAX, &r.names, err);
    if (remove_next(&r)) { /* alone, in case the bucket retains its files */
        crew_run(&a->crew, remove_next, &r);
    }
    json_decref(r.names);
    return r.rc;
}

/* Removes the files of a series that are older than a backup; NULL: all. */
static int remove_older(struct archiver *a, const struct series *s,
                        const struct archive_backup *kept, uint64_t deadline_ns,
                        struct kvs_error *err)
{
    const struct archive_backup b = kept != NULL ? *kept : (struct archive_backup){.first = 1};
    char folder[STORE_NAME_SIZE], limits[SERIES_FOLDER_COUNT][STORE_NAME_SIZE];
    int rc = 0;

    (void)series_manifest(s, &(struct archive_backup){.finished_ms = b.finished_ms},
                          limits[SERIES_BACKUPS]);
    (void)series_items(s, b.begun_ms, 0, limits[SERIES_ITEMS]);
    /* The file before the first one may be the last of all, which has the cursors. */
    (void)series_changes(s, b.first - 1, limits[SERIES_CHANGES]);
    for (enum series_folder i = 0; i < SERIES_FOLDER_COUNT && rc == 0; i++) {
        rc = remove_before(a, series_folder(s, i, folder), kept == NULL ? NULL : limits[i],
                           deadline_ns, err);
        if (rc == 0 && kept == NULL) { /* removes the folder if it was left empty */
            rc = store_remove(a->store, limits[i], err);
        }
    }
    return rc;
}

static int prune_current(struct archiver *a, struct table *t, uint64_t deadline_ns,
                         struct kvs_error *err)
{
    uint64_t now_ms = kvs_now_ms(a->host);
    struct archive_backup kept = {0};
    const struct stretch *of = NULL;
    struct chain chain;
    int rc = chain_read(a->store, &t->series, lowest_id_of(t), &chain, err), is_old = 0;

    /* The backups of two servers may overlap, so the oldest files may belong to any of them. */
    for (size_t i = chain_backup_count(&chain); i > 0 && rc == 0 && !is_old; i--) {
        struct archive_backup b = chain_backup(&chain, i - 1);

        kept = chain_stretch(&chain, i - 1) == of ? kept : b;
        of = chain_stretch(&chain, i - 1);
        kept.finished_ms = b.finished_ms;
        kept.begun_ms = b.begun_ms < kept.begun_ms ? b.begun_ms : kept.begun_ms;
        kept.first = b.first < kept.first ? b.first : kept.first;
        is_old = kept.finished_ms + a->conf->keep_ms <= now_ms && kept.finished_ms <= t->until_ms;
    }
    if (is_old && kept.finished_ms - 1 > t->lost_ms) {
        t->lost_ms = kept.finished_ms - 1;
    }
    if (rc == 0) {
        table_set_backups(t, &chain);
    }
    chain_fini(&chain);
    if (is_old && (rc = remove_older(a, &of->series, &kept, deadline_ns, err)) == 0) {
        keys_expire(a, &of->series, kept.begun_ms);
    }
    return rc;
}

static int prune_ended(struct archiver *a, const struct series *s, uint64_t deadline_ns,
                       struct kvs_error *err)
{
    char name[ARCHIVE_SERIES_SIZE];
    json_t *progress = json_object_get(a->progress, series_name(s, name));
    uint64_t now_ms = kvs_now_ms(a->host), ended_ms = archive_number(progress, "ended");
    int rc;

    if (ended_ms == 0) {
        if (progress == NULL && json_object_set_new(a->progress, name, json_object()) != 0) {
            return no_memory(err);
        }
        if (progress == NULL) {
            keys_note(a, json_object_get(a->progress, name), KVS_KEY_UNKNOWN);
        }
        (void)json_object_set_new(json_object_get(a->progress, name), "ended",
                                  json_integer((json_int_t)now_ms));
        a->has_progress_changed = 1;
        return 0;
    }
    if (ended_ms + a->conf->keep_ms > now_ms) {
        return 0;
    }
    rc = remove_older(a, s, NULL, deadline_ns, err);
    if (rc == 0) {
        (void)json_object_del(a->progress, name);
        a->has_progress_changed = 1;
    }
    return rc;
}

/* Whether a series of the table is no longer needed for its latest moment. One of another history
 * may belong to a copy of this cluster that still runs, so it must have been idle for `keep`. */
static int is_replaced(const struct archiver *a, const struct table *t, const struct series *s,
                       const json_t *progress)
{
    if (t->own.finished_ms == 0 || t->own.finished_ms > t->until_ms) {
        return 0;
    }
    if (s->table_id != t->series.table_id || s->number == t->series.number) {
        return s->table_id != t->series.table_id;
    }
    return progress == NULL || archive_history(progress) == t->history
               ? s->number < t->series.number
               : archive_number(progress, "until") + a->conf->keep_ms <= kvs_now_ms(a->host);
}

/* For a table that this server does not archive: whether another one may continue the series. */
static int may_go_on(const struct archiver *a, const struct series *s, const json_t *progress)
{
    const json_t *definition;
    size_t i;

    if (archive_number(progress, "until") + a->conf->keep_ms <= kvs_now_ms(a->host)) {
        return 0;
    }
    json_array_foreach(json_object_get(a->map, "tables"), i, definition)
    {
        if (archive_number(definition, "id") == s->table_id) {
            return strcmp(archive_text(definition, "name"), s->table) == 0;
        }
    }
    return 0;
}

static int prune_series(struct archiver *a, const char *name, uint64_t deadline_ns,
                        struct kvs_error *err)
{
    struct table *t = a->tables;
    struct series s;
    int rc = 0;

    /* A table that is newer than the map has not been deleted: another server has seen it first. */
    if (!series_parse(name, &s) || strcmp(s.cluster, archive_text(a->map, "cluster_id")) != 0 ||
        s.table_id >= archive_number(a->map, "next_table_id")) {
        return 0;
    }
    while (t != NULL && s.table_id != t->series.table_id &&
           !series_precedes(&s, &t->series, t->definition)) {
        t = t->next;
    }
    if (t == NULL && may_go_on(a, &s, json_object_get(a->progress, name))) {
        return 0;
    }
    if (t != NULL && !is_replaced(a, t, &s, json_object_get(a->progress, name))) {
        return is_same_table(&t->series, &s) && s.number == t->series.number
                   ? prune_current(a, t, deadline_ns, err)
                   : 0;
    }
    if (t != NULL && series_precedes(&s, &t->series, t->definition)) {
        rc = prune_current(a, t, deadline_ns, err); /* the status must give up its moments first */
    }
    return rc != 0 ? rc : prune_ended(a, &s, deadline_ns, err);
}

/* Lists the series: those in the archive, and those that only the cluster's file still names. */
static int begin(struct archiver *a, uint64_t deadline_ns, struct kvs_error *err)
{
    int rc = archive_claim(a->store, err); /* in case the archive was emptied */
    const char *name;
    json_t *unlisted, *v;
    size_t i;

    if (rc == 0 && !a->has_pruned) {
        rc = remove_before(a, STORE_INCOMING, NULL, deadline_ns, err);
    }
    rc = rc != 0 ? rc : store_list(a->store, ARCHIVE_TABLES, "", SIZE_MAX, &a->to_prune, err);
    if (rc != 0) {
        return rc;
    }
    a->has_pruned = 1;
    unlisted = json_copy(a->progress);
    json_array_foreach(a->to_prune, i, v)
    {
        (void)json_object_del(unlisted, json_string_value(v));
    }
    json_object_foreach(unlisted, name, v)
    {
        (void)json_array_append_new(a->to_prune, json_string(name));
    }
    json_decref(unlisted);
    return 0;
}

int prune_step(struct archiver *a, uint64_t deadline_ns, struct kvs_error *err)
{
    size_t count = json_array_size(a->to_prune);
    int rc;

    if (a->to_prune == NULL) {
        rc = begin(a, deadline_ns, err);
        return rc == KVS_EBUSY ? 0 : rc;
    }
    if (count == 0) {
        json_decref(a->to_prune);
        a->to_prune = NULL;
        return 0;
    }
    rc = prune_series(a, json_string_value(json_array_get(a->to_prune, count - 1)), deadline_ns,
                      err);
    if (rc == KVS_EBUSY) {
        return 0;
    }
    (void)json_array_remove(a->to_prune, count - 1); /* after a failure, the next cleanup retries */
    return rc;
}
