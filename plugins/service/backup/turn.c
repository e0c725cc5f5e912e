/* SPDX-License-Identifier: MIT
 *
 * One turn of the archiver, on its queue. The changes of all tables come first, if they are due.
 * Audits, backups and the cleanup then get a slice of time each, and continue in the next turn.
 *
 * The slices grow with the time that the changes take. Otherwise, with many busy tables and distant
 * storage, no backup would be on time, and files would be written faster than they are deleted. */
#include <stdlib.h>

#include "backup.h"
#include "kvs/url.h"

#define SLICE_MS     500u     /* the shortest slice */
#define LOG_AGAIN_MS 60000u   /* a job that keeps failing is logged this often */
#define PRUNE_MS_MAX 3600000u /* the longest time between cleanups, and between audits */

/* ---- the tables ------------------------------------------------------------------------------ */

static size_t table_size(uint32_t partition_count)
{
    return sizeof(struct table) + partition_count * sizeof(uint64_t);
}

static void tables_free(const struct archiver *a, struct table *t)
{
    while (t != NULL) {
        struct table *next = t->next;

        json_decref(t->definition);
        json_decref(t->stored_definition);
        json_decref(t->shares);
        json_decref(t->cursors);
        copy_clear(&t->copy);
        kvs_buf_fini(&t->pass.files);
        kvs_free(a->host, &backup_memory, t, table_size(t->partition_count));
        t = next;
    }
}

static int is_chosen(const struct archiver *a, const char *name)
{
    const struct kvs_str_list *patterns = &a->conf->tables;
    uint64_t i = 0;

    while (i < patterns->count && !pattern_matches(patterns->items[i], name)) {
        i++;
    }
    return patterns->count == 0 || i < patterns->count;
}

/* Takes a table out of a list, or makes a new one. Returns NULL if out of memory. */
static struct table *table_take(const struct archiver *a, struct table **list,
                                const json_t *definition)
{
    uint32_t id = (uint32_t)archive_number(definition, "id");
    uint32_t count = (uint32_t)archive_number(definition, "partitions");
    struct table *t;

    while (*list != NULL && ((*list)->series.table_id != id ||
                             rename_count_of((*list)->definition) != rename_count_of(definition))) {
        list = &(*list)->next;
    }
    t = *list;
    if (t != NULL) {
        *list = t->next;
        t->next = NULL;
        return t;
    }
    t = kvs_calloc(a->host, &backup_memory, table_size(count));
    if (t != NULL) {
        t->series = (struct series){.table_id = id, .number = 1};
        (void)snprintf(t->series.table, sizeof t->series.table, "%s",
                       archive_text(definition, "name"));
        (void)snprintf(t->series.cluster, sizeof t->series.cluster, "%s",
                       archive_text(a->map, "cluster_id"));
        t->partition_count = count;
        t->history = 1;
        kvs_buf_init(&t->pass.files, a->host, &backup_memory);
        t->safe_ms = kvs_now_ms(a->host);
    }
    return t;
}

/* Updates the tables from a new map, which lists the partitions in the order of their tables. */
static int take_map(struct archiver *a, struct kvs_error *err)
{
    struct table *before = a->tables, **end = &a->tables;
    size_t i, first_partition = 0;
    json_t *definition;

    json_decref(a->map);
    a->map = json_loadb(a->map_text.ptr, a->map_text.len, 0, NULL);
    kvs_buf_fini(&a->map_text);
    a->tables = NULL;
    json_array_foreach(json_object_get(a->map, "tables"), i, definition)
    {
        if (is_chosen(a, archive_text(definition, "name"))) {
            *end = table_take(a, &before, definition);
            if (*end == NULL) { /* with some tables missing, the cleanup would delete theirs */
                json_decref(a->map);
                a->map = NULL;
                break;
            }
            (*end)->is_behind |= (*end)->is_loaded && !json_equal((*end)->definition, definition);
            json_decref((*end)->definition);
            (*end)->definition = json_incref(definition);
            (*end)->first_partition = first_partition;
            end = &(*end)->next;
        }
        first_partition += archive_number(definition, "partitions");
    }
    a->prune_due_ns = before != NULL ? 0 : a->prune_due_ns; /* it marks their series as ended */
    tables_free(a, before);
    return a->map == NULL ? no_memory(err) : 0;
}

/* ---- the store ------------------------------------------------------------------------------- */

static void drop_store(struct archiver *a)
{
    store_close(a->store);
    a->store = NULL;
    a->is_store_unusable = 0;
}

static int table_exists(const struct archiver *a, const char *name)
{
    const json_t *definition;
    struct series s;
    size_t i;

    if (!series_parse(name, &s)) {
        return 0;
    }
    json_array_foreach(json_object_get(a->map, "tables"), i, definition)
    {
        if (archive_number(definition, "id") == s.table_id) {
            return 1;
        }
    }
    return 0;
}

/* Another server may have read a table for longer than this one, without knowing yet that the table
 * was then deleted. Its entry must not bring the table back. A series also ends if nobody has
 * archived the table for `keep`, but then the other server is right to continue it. */
static void keep_ended(const struct archiver *a, const char *name, json_t *other)
{
    const json_t *own = json_object_get(a->progress, name);
    uint64_t ended_ms = archive_number(own, "ended");

    if (ended_ms != 0 && json_object_get(other, "ended") == NULL &&
        archive_number(other, "until") <= ended_ms + ARCHIVE_SKEW_MS && !table_exists(a, name)) {
        (void)json_object_set(other, "ended", json_object_get(own, "ended"));
    }
}

/* Takes from the cluster's file what other writers have added: other servers, or a copy of this
 * cluster. An entry that is older than `keep` may be one that this server has pruned. */
static int load_progress(struct archiver *a, struct kvs_error *err)
{
    char path[STORE_NAME_SIZE];
    json_t *head = NULL, *entry;
    const char *name;
    int is_first = a->progress == NULL;
    int rc = archive_get(a->store, archive_progress(archive_text(a->map, "cluster_id"), path),
                         &head, NULL, err);

    if (rc != 0 && rc != KVS_ENOTFOUND && rc != KVS_ECORRUPT) {
        return rc;
    }
    a->progress = is_first ? json_object() : a->progress;
    json_object_foreach(json_object_get(head, "series"), name, entry)
    {
        uint64_t until_ms = archive_number(entry, "until");

        if (is_first || (until_ms > archive_number(json_object_get(a->progress, name), "until") &&
                         until_ms + a->conf->keep_ms > kvs_now_ms(a->host))) {
            keep_ended(a, name, entry);
            (void)json_object_set(a->progress, name, entry);
        }
    }
    json_decref(head);
    return a->progress == NULL ? no_memory(err) : 0;
}

static int save_progress(struct archiver *a, struct kvs_error *err)
{
    char path[STORE_NAME_SIZE];
    int rc = load_progress(a, err);

    rc = rc != 0 ? rc
                 : archive_put(a->store, archive_progress(archive_text(a->map, "cluster_id"), path),
                               json_pack("{s:O}", "series", a->progress), kvs_slice(NULL, 0),
                               STORE_REPLACE, err);
    a->has_progress_changed = 0;
    for (struct table *t = a->tables; t != NULL && rc == 0; t = t->next) {
        t->safe_ms = is_restorable(t) ? t->until_ms : t->safe_ms;
        t->saved_ms = t->until_ms;
        t->has_gap &= !is_restorable(t);
    }
    return rc;
}

static int open_store(struct archiver *a, struct kvs_error *err)
{
    int rc = store_open(a->host, &a->conf->store, &a->stop, &a->store, err);

    if (rc != 0) {
        return rc;
    }
    a->store->key_id = kvs_key_first(a->store->keys);
    rc = store_share(&a->crew, &a->store, err);
    rc = rc != 0 ? rc : archive_claim(a->store, err);
    if (rc == 0 && a->progress == NULL) {
        rc = load_progress(a, err);
    }
    rc = rc != 0 ? rc : keys_read_strangers(a, err);
    if (rc != 0) {
        drop_store(a);
    }
    return rc;
}

/* ---- jobs ------------------------------------------------------------------------------------ */

/* Keeps the error of a job for the status, and logs it. Ends the turn if the store is unusable. */
static void note_failure(struct archiver *a, enum job job, int rc, const struct kvs_error *err)
{
    if (is_stopped(a)) {
        return;
    }
    a->outcome.failures++;
    a->errors[job] = *err;
    a->errors[job].code = rc;
    if (rc == KVS_ENOKEY) {
        (void)kvs_err(&a->errors[job], rc, "%s. Add the key to node.encryption of %s", err->msg,
                      a->host->node_id);
    }
    if (kvs_mono_ns(a->host) >= a->logged_ns[job]) {
        a->logged_ns[job] = ns_after(a, LOG_AGAIN_MS);
        KVS_LOG(a->host, rc == KVS_EPEER ? KVS_LOG_WARN : KVS_LOG_ERROR, "archive_failed",
                "to='%s' error='%s' next=retrying", a->conf->store.where, a->errors[job].msg);
    }
    if (rc == KVS_EUNREACHABLE || rc == KVS_EACCES || rc == KVS_EFORMAT || rc == KVS_ENOKEY) {
        a->is_store_unusable = 1;
    }
}

/* Whether a step failed only because its table was deleted after the map was read. If later maps
 * still have the table, it is a failure after all. */
static int was_deleted(const struct archiver *a, struct table *t, int rc)
{
    if (rc != KVS_EPEER || !t->is_missing) {
        return 0;
    }
    t->missed_ns = t->missed_ns != 0 ? t->missed_ns : kvs_mono_ns(a->host);
    return kvs_mono_ns(a->host) - t->missed_ns < CALL_MS * UINT64_C(1000000);
}

static int can_work(const struct archiver *a)
{
    return a->store != NULL && !a->is_store_unusable && !is_stopped(a);
}

/* A step for each table, side by side. */
struct round {
    struct archiver *a;
    struct table *next;
    int (*step)(struct archiver *a, struct table *t, struct kvs_error *err);
    enum job job;
    uint64_t deadline_ns;
};

static int step_next(void *round)
{
    struct round *r = round;
    struct table *t = r->next;
    struct kvs_error err;
    int rc;

    if (t == NULL || !can_work(r->a) || kvs_mono_ns(r->a->host) >= r->deadline_ns) {
        return 0;
    }
    r->next = t->next;
    rc = r->step(r->a, t, &err);
    if (rc != 0 && !was_deleted(r->a, t, rc)) {
        (void)kvs_err_wrap(&err, "%s of %s", r->job == JOB_CHANGES ? "changes" : "check",
                           t->series.table);
        note_failure(r->a, r->job, rc, &err);
    }
    return 1;
}

static void round_run(struct round r)
{
    crew_run(&r.a->crew, step_next, &r);
}

/* A table that is behind goes on for a slice, without waiting for the others. */
static int catch_up(struct archiver *a, struct table *t, struct kvs_error *err)
{
    uint64_t deadline_ns = ns_after(a, UINT64_C(2) * SLICE_MS);
    int rc = t->is_behind ? changes_collect(a, t, err) : 0;

    while (rc == 0 && t->is_behind && t->is_loaded && can_work(a) &&
           kvs_mono_ns(a->host) < deadline_ns && !copy_is_urgent(a, t)) {
        rc = changes_collect(a, t, err);
    }
    return rc;
}

static void collect_changes(struct archiver *a, int is_due)
{
    for (struct table *t = a->tables; t != NULL && is_due; t = t->next) {
        t->is_behind = 1;
    }
    round_run((struct round){a, a->tables, catch_up, JOB_CHANGES, UINT64_MAX});
}

static void save_setup(struct archiver *a)
{
    struct kvs_error err;
    int rc = setup_save(a, &err);

    a->errors[JOB_SETUP].code = 0;
    if (rc != 0) {
        (void)kvs_err_wrap(&err, "settings and tokens");
        note_failure(a, JOB_SETUP, rc, &err);
    }
}

static struct table *next_to_audit(const struct archiver *a)
{
    struct table *t = a->tables;

    while (t != NULL && !t->needs_audit) {
        t = t->next;
    }
    return t;
}

/* Whether a folder was deleted or unmounted. Asking a bucket in each turn would cost money. */
static int is_emptied(const struct archiver *a)
{
    struct kvs_error err;

    return kvs_url_split(a->conf->store.where).scheme.ptr == NULL &&
           archive_check(a->store, &err) == KVS_ENOTFOUND;
}

static int audit_if_due(struct archiver *a, struct table *t, struct kvs_error *err)
{
    int rc = t->needs_audit ? audit_table(a, t, err) : 0;

    t->needs_audit = 0;
    return rc;
}

/* Audits all tables twice within late_after, and reads files for the rest of the slice. */
static void audit(struct archiver *a, uint64_t slice_ms)
{
    uint64_t deadline_ns = ns_after(a, slice_ms), every_ms = a->conf->late_after_ms / 2;
    struct kvs_error err;
    struct table *t;
    int rc;

    if (next_to_audit(a) == NULL && kvs_mono_ns(a->host) >= a->audit_due_ns) {
        a->errors[JOB_AUDIT].code = 0;
        a->audit_due_ns = ns_after(a, every_ms < PRUNE_MS_MAX ? every_ms : PRUNE_MS_MAX);
        for (t = a->tables; t != NULL; t = t->next) {
            t->needs_audit = 1;
        }
        setup_forget(a); /* writing it again is as cheap as checking it */
        rc = keys_read_strangers(a, &err);
        if (rc != 0) {
            note_failure(a, JOB_AUDIT, rc, &err);
        }
    }
    round_run((struct round){a, a->tables, audit_if_due, JOB_AUDIT, deadline_ns});
    while (can_work(a) && kvs_mono_ns(a->host) < deadline_ns && verify_begin_round(a)) {
        round_run((struct round){a, a->tables, verify_step, JOB_AUDIT, deadline_ns});
    }
}

static void take_wishes(struct archiver *a)
{
    for (struct table *t = a->tables; t != NULL; t = t->next) {
        char id[12];
        uint64_t wished_ms;

        (void)snprintf(id, sizeof id, "%" PRIu32, first_id_of(t));
        wished_ms = archive_number(a->wishes, id);
        if (wished_ms > t->wished_ms && wished_ms < kvs_now_ms(a->host)) {
            t->wished_ms = wished_ms;
        }
    }
}

static void take_backups(struct archiver *a, uint64_t slice_ms)
{
    uint64_t deadline_ns = ns_after(a, slice_ms);
    struct kvs_error err;
    struct table *t;

    while (can_work(a) && kvs_mono_ns(a->host) < deadline_ns && (t = copy_choose(a)) != NULL) {
        int rc = copy_step(a, t, &err);

        /* To wait for another backup is no failure. If that lasts, the archive becomes late. */
        if (rc != 0 && !t->copy.is_waiting && !was_deleted(a, t, rc)) {
            (void)kvs_err_wrap(&err, "backup of %s", t->series.table);
            note_failure(a, JOB_COPY, rc, &err);
        }
    }
    for (t = a->tables; t != NULL && (!t->copy.has_failed || t->copy.is_waiting); t = t->next) {
    }
    if (t == NULL) {
        a->errors[JOB_COPY].code = 0;
    }
    if (copy_choose(a) == NULL) {
        kvs_buf_fini(&a->items);
    }
}

/* A file that the bucket retains for longer than `keep` does no harm to the archive. */
static void note_protected(struct archiver *a, const struct kvs_error *err)
{
    if (kvs_mono_ns(a->host) >= a->protected_logged_ns) {
        a->protected_logged_ns = ns_after(a, PRUNE_MS_MAX);
        KVS_LOG(a->host, KVS_LOG_WARN, "cleanup_refused", "to='%s' error='%s' next=retrying",
                a->conf->store.where, err->msg);
    }
}

static void prune(struct archiver *a, uint64_t slice_ms)
{
    uint64_t deadline_ns = ns_after(a, slice_ms), every_ms = a->conf->keep_ms / 4;
    struct kvs_error err;

    if (a->to_prune == NULL && kvs_mono_ns(a->host) < a->prune_due_ns) {
        return;
    }
    if (a->to_prune == NULL) {
        a->errors[JOB_PRUNE].code = 0;
        a->prune_due_ns = ns_after(a, every_ms < PRUNE_MS_MAX ? every_ms : PRUNE_MS_MAX);
    }
    do {
        int rc = prune_step(a, deadline_ns, &err);

        if (rc == KVS_ELOCKED) {
            note_protected(a, &err);
        } else if (rc != 0) {
            (void)kvs_err_wrap(&err, "cleanup");
            note_failure(a, JOB_PRUNE, rc, &err);
            if (a->to_prune == NULL) { /* it has not begun; the error must end with the outage */
                a->prune_due_ns = a->changes_due_ns;
            }
        }
    } while (a->to_prune != NULL && can_work(a) && kvs_mono_ns(a->host) < deadline_ns);
}

/* The slice of a job other than the backups. It is short while a partition is being copied, because
 * its server aborts a copy that is not read. */
static uint64_t slice_beside_copy(const struct archiver *a, uint64_t slice_ms)
{
    const struct table *t = copy_choose(a);

    return t != NULL && t->copy.cursor[0] != '\0' ? SLICE_MS : slice_ms;
}

static void run_jobs(struct archiver *a)
{
    uint64_t begin_ns = kvs_mono_ns(a->host), slice_ms;
    int is_due = begin_ns >= a->changes_due_ns, rc = 0;
    struct kvs_error err;

    if (is_due) {
        a->changes_due_ns = ns_after(a, a->conf->changes_every_ms);
        a->errors[JOB_CHANGES].code = 0;
    }
    if (a->map_text.len > 0) {
        rc = take_map(a, &err);
    }
    if (rc == 0 && archive_number(a->map, "feature_level") < KVS_FEATURE_FLOOR) {
        rc = kvs_err(&err, KVS_ESTATE,
                     "the cluster has not been upgraded to kvs " KVS_FLOOR_RELEASE);
    }
    if (rc == 0 && a->store == NULL) {
        rc = open_store(a, &err);
    }
    if (rc == 0 && is_due && is_emptied(a)) {
        a->audit_due_ns = 0;
    }
    if (rc == 0 && (rc = keys_choose(a, &err)) != 0) {
        drop_store(a); /* nothing more may be written without encryption */
    }
    if (rc == 0) {
        collect_changes(a, is_due);
        rc = can_work(a) && a->has_progress_changed ? save_progress(a, &err) : 0;
    }
    if (rc != 0) {
        note_failure(a, JOB_CHANGES, rc, &err);
    }
    slice_ms = SLICE_MS + (kvs_mono_ns(a->host) - begin_ns) / 1000000;
    if (a->map != NULL && can_work(a)) {
        audit(a, slice_beside_copy(a, slice_ms));
    }
    if (a->map != NULL && can_work(a)) {
        save_setup(a);
    }
    if (a->map != NULL && can_work(a)) {
        keys_renew(a);
        take_wishes(a);
        take_backups(a, slice_ms);
    }
    if (a->map != NULL && can_work(a)) {
        prune(a, slice_beside_copy(a, slice_ms));
    }
    if (a->map != NULL && can_work(a)) {
        size_step(a, ns_after(a, SLICE_MS));
    }
}

static int has_more(const struct archiver *a)
{
    const struct table *t = a->tables;

    while (t != NULL && !t->is_behind && !t->needs_audit) {
        t = t->next;
    }
    return a->store != NULL && a->map != NULL &&
           (t != NULL || a->to_prune != NULL || copy_choose(a) != NULL);
}

void turn_run(struct archiver *a)
{
    a->outcome.failures = 0;
    a->silent = json_object();
    run_jobs(a);
    if (a->is_store_unusable) {
        drop_store(a);
    }
    outcome_sum_up(a);
    a->next_turn_ns = has_more(a) ? 0 : a->changes_due_ns;
    keys_publish(a);
    json_decref(a->silent);
    json_decref(a->series);
    json_decref(a->wishes);
    a->silent = a->series = a->wishes = NULL;
    /* Under load the buffers are kept, because fresh memory costs more than filling it. */
    if (kvs_mono_ns(a->host) > a->busy_until_ns) {
        kvs_buf_fini(&a->changes);
        kvs_buf_fini(&a->ask.reply);
    }
}

void turn_forget(struct archiver *a)
{
    drop_store(a);
    setup_forget(a);
    tables_free(a, a->tables);
    json_decref(a->map);
    json_decref(a->progress);
    json_decref(a->strangers);
    json_decref(a->to_prune);
    kvs_buf_fini(&a->items);
    kvs_buf_fini(&a->changes);
    kvs_buf_fini(&a->ask.reply);
    kvs_buf_fini(&a->size.cursor);
    a->size = (struct size){.cursor = a->size.cursor};
    a->tables = NULL;
    a->rewrites_begun = atomic_load(&a->rewrites_done);
    a->map = a->progress = a->strangers = a->to_prune = NULL;
    a->changes_due_ns = a->prune_due_ns = a->audit_due_ns = 0;
    keys_publish(a);
    memset(a->errors, 0, sizeof a->errors);
}
