/* SPDX-License-Identifier: MIT
 *
 * Appends the changes of a table to its series.
 *
 * Each partition is read by itself, and from its leader. Only then does a page that is not full
 * prove that there are no more changes: a follower may be behind, and a page of several partitions
 * may end early for one of them. Pages are stored as they arrive, without being parsed. */
#include "backup.h"

#define PAGE_BYTES      1048576u
#define PAGE_BYTES_TEXT "1048576"

static const char EMPTY[] = "{\"changes\":[]";

/* ---- where the series ends ------------------------------------------------------------------- */

void table_set_backups(struct table *t, const json_t *backups)
{
    size_t i = 0;

    do {
        t->oldest = series_backup_at(backups, i++);
    } while (t->oldest.finished_ms != 0 && t->oldest.finished_ms <= t->lost_ms);
    t->newest = series_backup_at(backups, json_array_size(backups) - 1);
}

/* Takes the state of the table from the head of its last file; NULL: the series is empty. */
static int continue_from(struct table *t, const json_t *head, struct kvs_error *err)
{
    json_decref(t->cursors);
    json_decref(t->stored_definition);
    t->stored_definition = json_incref(json_object_get(head, "table"));
    t->cursors = json_array();
    for (uint32_t i = 0; i < t->partition_count; i++) {
        json_t *cursor = json_array_get(json_object_get(head, "cursors"), i);

        if (json_array_append_new(t->cursors,
                                  head == NULL ? json_string("now") : json_incref(cursor)) != 0) {
            return no_memory(err);
        }
        t->read_ms[i] = t->until_ms;
    }
    t->is_loaded = 1;
    return 0;
}

void series_begin(const struct archiver *a, struct table *t, const char *why)
{
    KVS_LOG(a->host, KVS_LOG_WARN, "archive_gap",
            "table=%s reason='%s' effect='a new backup is taken; the moments until it is "
            "complete cannot be restored'",
            t->series.table, why);
    t->series.number++;
    t->is_loaded = 0;
    t->is_behind = 1;
    t->until_ms = t->saved_ms = 0;
    table_set_backups(t, NULL);
    copy_clear(&t->copy);
}

/* Finds the latest series of the table. */
static int find_series(struct archiver *a, struct table *t, struct kvs_error *err)
{
    int rc =
        a->series != NULL ? 0 : store_list(a->store, ARCHIVE_TABLES, "", SIZE_MAX, &a->series, err);
    struct series s;
    json_t *name;
    size_t i;

    json_array_foreach(a->series, i, name)
    {
        if (series_parse(json_string_value(name), &s) && is_same_table(&s, &t->series) &&
            s.number > t->series.number) {
            t->series = s;
            t->until_ms = t->saved_ms = 0;
            copy_clear(&t->copy);
        }
    }
    return rc;
}

/* Returns KVS_ECONFLICT if the series cannot be continued. */
static int load(struct archiver *a, struct table *t, struct kvs_error *err)
{
    char path[STORE_NAME_SIZE], name[ARCHIVE_SERIES_SIZE];
    json_t *backups = NULL, *head = NULL;
    const json_t *progress;
    int rc = find_series(a, t, err);

    rc = rc != 0 ? rc : series_backups(a->store, &t->series, &backups, err);
    rc = rc != 0 ? rc : series_end(a->store, &t->series, backups, &t->file_count, err);
    if (rc != 0) {
        json_decref(backups);
        return rc;
    }
    progress = json_object_get(a->progress, series_name(&t->series, name));
    if (archive_number(progress, "next") >= t->file_count) {
        t->file_count = archive_number(progress, "next");
        t->until_ms = archive_number(progress, "until");
    }
    if (t->file_count > 0) {
        rc = archive_get(a->store, series_changes(&t->series, t->file_count - 1, path), &head, NULL,
                         err);
        rc = rc == KVS_ENOTFOUND || rc == KVS_ECORRUPT ? KVS_ECONFLICT : rc;
        if (head != NULL || progress != NULL) {
            t->history = archive_history(head != NULL ? head : progress);
        }
    }
    if (rc == 0) {
        uint64_t until_ms = archive_number(head, "until");

        t->until_ms = until_ms > t->until_ms ? until_ms : t->until_ms;
        table_set_backups(t, backups);
        rc = continue_from(t, head, err);
    }
    json_decref(head);
    json_decref(backups);
    return rc;
}

/* ---- reading --------------------------------------------------------------------------------- */

/* The cursor at the end of a page: ..,"next":"CURSOR"}\n. Returns NULL if there is none. */
static json_t *cursor_of(struct kvs_slice page)
{
    static const char BEFORE[] = ",\"next\":\"", AFTER[] = "\"}\n";
    size_t end = page.len - strlen(AFTER), begin = end;

    if (page.len < sizeof EMPTY || memcmp(page.ptr + end, AFTER, strlen(AFTER)) != 0) {
        return NULL;
    }
    while (begin > strlen(BEFORE) && page.ptr[begin - 1] != '"') {
        begin--;
    }
    return memcmp(page.ptr + begin - strlen(BEFORE), BEFORE, strlen(BEFORE)) == 0
               ? json_stringn(page.ptr + begin, end - begin)
               : NULL;
}

/* Adds pages of a partition to a->changes, until there are no more or the file is full. */
static int read_partition(struct archiver *a, struct table *t, uint32_t partition, int *has_moved,
                          struct kvs_error *err)
{
    char number[12];

    (void)snprintf(number, sizeof number, "%" PRIu32, partition);
    while (a->changes.len < FILE_BYTES) {
        json_t *after = json_array_get(t->cursors, partition), *next;
        const struct kvs_call_arg args[] = {{"partitions", kvs_slice_str(number)},
                                            {"after", kvs_slice_str(json_string_value(after))},
                                            {"max_bytes", kvs_slice_str(PAGE_BYTES_TEXT)},
                                            {NULL, {NULL, 0}}};
        uint64_t asked_ms = kvs_now_ms(a->host);
        int rc = ask_leader(a, t, partition, "items.changes", args, err);
        struct kvs_slice page = kvs_buf_slice(&a->ask.reply);

        next = rc != 0 ? NULL : cursor_of(page);
        if (next == NULL) {
            return rc != 0 ? rc : kvs_err(err, KVS_EPEER, "a page of changes has no cursor");
        }
        if (memcmp(page.ptr, EMPTY, strlen(EMPTY)) != 0) {
            kvs_buf_append(&a->changes, page.ptr, page.len);
        }
        *has_moved |= !json_equal(after, next);
        if (json_array_set_new(t->cursors, partition, next) != 0 || a->changes.failed) {
            return no_memory(err);
        }
        if (page.len < PAGE_BYTES) {
            t->read_ms[partition] = asked_ms;
            break;
        }
    }
    return 0;
}

/* Reads all partitions that can be read. Returns KVS_EPEER if some could not. */
static int read_table(struct archiver *a, struct table *t, int *has_moved, struct kvs_error *err)
{
    int result = 0;

    for (uint32_t n = 0; n < t->partition_count && !t->is_behind && !is_stopped(a); n++) {
        int rc = read_partition(a, t, t->resume, has_moved, err);

        if (rc != 0 && rc != KVS_EPEER) {
            return rc;
        }
        result = rc != 0 ? rc : result;
        t->resume = (t->resume + 1) % t->partition_count;
        t->is_behind = a->changes.len >= FILE_BYTES;
    }
    return result;
}

/* ---- writing --------------------------------------------------------------------------------- */

static int write_file(struct archiver *a, struct table *t, uint64_t until_ms, struct kvs_error *err)
{
    char path[STORE_NAME_SIZE];
    int rc = archive_put(a->store, series_changes(&t->series, t->file_count, path),
                         json_pack("{s:I, s:I, s:O, s:O}", "until", (json_int_t)until_ms, "history",
                                   (json_int_t)t->history, "table", t->definition, "cursors",
                                   t->cursors),
                         kvs_buf_slice(&a->changes), STORE_CREATE, err);

    if (a->changes.len >= PAGE_BYTES) {
        a->busy_until_ns = ns_after(a, 2 * a->conf->changes_every_ms);
    }
    if (rc == 0) {
        t->file_count++;
        json_decref(t->stored_definition);
        t->stored_definition = json_incref(t->definition);
    }
    return rc;
}

/* Records the moments that occur twice, because the clock was set back from `until`. */
static void note_set_back(const struct archiver *a, json_t *entry, uint64_t now_ms)
{
    uint64_t from_ms = archive_number(entry, "twice_from");
    uint64_t until_ms = archive_number(entry, "twice_until");

    if (until_ms + a->conf->keep_ms < now_ms || now_ms < from_ms) {
        (void)json_object_set_new(entry, "twice_from", json_integer((json_int_t)now_ms));
    }
    (void)json_object_set(entry, "twice_until", json_object_get(entry, "until"));
}

static void note_progress(struct archiver *a, struct table *t, uint64_t until_ms)
{
    char name[ARCHIVE_SERIES_SIZE];
    json_t *before = json_object_get(a->progress, series_name(&t->series, name));
    uint64_t now_ms = kvs_now_ms(a->host);

    t->until_ms = until_ms;
    if (archive_number(before, "until") > now_ms + ARCHIVE_SKEW_MS) {
        note_set_back(a, before, now_ms);
    } else {
        (void)json_object_set_new(a->progress, name,
                                  json_pack("{s:I, s:I, s:I, s:O*, s:O*}", "next",
                                            (json_int_t)t->file_count, "until",
                                            (json_int_t)until_ms, "history", (json_int_t)t->history,
                                            "twice_from", json_object_get(before, "twice_from"),
                                            "twice_until", json_object_get(before, "twice_until")));
    }
    a->has_progress_changed = 1;
}

static int collect(struct archiver *a, struct table *t, struct kvs_error *err)
{
    int has_moved = 0, rc = 0, unread = read_table(a, t, &has_moved, err);
    uint64_t until_ms = a->map_ms; /* a later change of the definition is not known yet */

    if (unread != 0 && unread != KVS_EPEER) {
        return unread;
    }
    t->missed_ns = unread == 0 ? 0 : t->missed_ns;
    for (uint32_t i = 0; i < t->partition_count; i++) {
        until_ms = t->read_ms[i] < until_ms ? t->read_ms[i] : until_ms;
    }
    if (t->file_count == 0 && (unread != 0 || is_stopped(a))) {
        t->is_loaded = 0; /* the first file needs a cursor for every partition */
        return unread;
    }
    if (has_moved || !json_equal(t->definition, t->stored_definition)) {
        rc = write_file(a, t, until_ms, err);
    }
    if (rc == 0) {
        note_progress(a, t, until_ms);
    }
    return rc != 0 ? rc : unread;
}

int changes_collect(struct archiver *a, struct table *t, struct kvs_error *err)
{
    int rc = t->is_loaded ? 0 : load(a, t, err);

    t->is_behind = a->ask.has_diverged = 0;
    kvs_buf_clear(&a->changes);
    rc = rc != 0 ? rc : collect(a, t, err);
    if (rc == KVS_ECONFLICT && t->file_count > 0) {
        series_begin(a, t, err->msg);
        t->history = a->ask.has_diverged ? t->series.number : t->history;
        return 0;
    }
    if (rc != 0 && rc != KVS_EPEER) {
        t->is_loaded = t->is_behind = 0; /* the cursors may be ahead of the archive */
    }
    return rc == KVS_EEXIST ? 0 : rc; /* another server has stored these changes */
}
