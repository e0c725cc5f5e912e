/* SPDX-License-Identifier: MIT
 *
 * Appends the changes of a table to its series.
 *
 * Each partition is read by itself, and from its leader. Only then does a page that is not full
 * prove that there are no more changes: a follower may be behind, and a page of several partitions
 * may end early for one of them. Pages are stored as they arrive, without being parsed.
 *
 * After a split, each partition continues from the last cursor of its parent (S8). So the new
 * series begins with the changes that the former one lacks, even after an outage of the archive.
 * So it does after a renaming (N6), where the numbers of the series go on under the new name. */
#include "backup.h"
#include "kvs/levels.h"

#define PAGE_BYTES      1048576u
#define PAGE_BYTES_TEXT "1048576"

static const char EMPTY[] = "{\"changes\":[],\"next\""; /* not even traces */

/* ---- where the series ends ------------------------------------------------------------------- */

void table_set_backups(struct table *t, const struct chain *c)
{
    size_t i = 0, count = chain_backup_count(c);
    uint64_t unusable_ms = t->lost_ms > t->locked_ms ? t->lost_ms : t->locked_ms;

    do {
        t->oldest = chain_backup(c, i++);
    } while (t->oldest.finished_ms != 0 && (t->oldest.finished_ms <= unusable_ms ||
                                            (t->oldest.begun_ms <= t->keyless_ms && i < count)));
    t->newest = chain_backup(c, count - 1);
    t->own = chain_backup(c, count - chain_last(c)->backup_count);
}

/* Takes the state of the table from the head of its last file; NULL: the series is empty. */
static int continue_from(const struct archiver *a, struct table *t, const json_t *head,
                         struct kvs_error *err)
{
    json_decref(t->cursors);
    json_decref(t->stored_definition);
    t->stored_definition = json_incref(json_object_get(head, "table"));
    t->key_id = head == NULL ? archive_key(a->store) : archive_key_of(head);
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

static void log_gap(const struct archiver *a, const struct table *t, const char *why)
{
    KVS_LOG(a->host, KVS_LOG_WARN, "archive_gap",
            "table=%s reason='%s' effect='a new backup is taken; the points in time until it is "
            "complete cannot be restored'",
            t->series.table, why);
}

void series_begin(const struct archiver *a, struct table *t, const char *why)
{
    log_gap(a, t, why);
    t->series.number++;
    t->is_loaded = 0;
    t->is_behind = t->has_gap = 1;
    t->until_ms = t->saved_ms = t->verified_ms = 0;
    t->oldest = t->newest = t->own = (struct archive_backup){0};
    copy_clear(&t->copy);
}

/* Finds the latest series of the table. */
static int find_series(struct archiver *a, struct table *t, struct kvs_error *err)
{
    json_t *names = NULL, *name;
    int rc =
        a->series != NULL ? 0 : store_list(a->store, ARCHIVE_TABLES, "", SIZE_MAX, &names, err);
    struct series s;
    size_t i;

    a->series = a->series != NULL ? a->series : json_incref(names); /* another job may be first */
    json_decref(names);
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

/* Finds the latest series that the table had before a split. Returns 0 if there is none. */
static int find_former(const struct archiver *a, const struct table *t, struct series *ret_former)
{
    struct series s, former = {0};
    json_t *name;
    size_t i;

    json_array_foreach(a->series, i, name)
    {
        if (series_parse(json_string_value(name), &s) && s.table_id != t->series.table_id &&
            series_precedes(&s, &t->series, t->definition) && series_is_later(&s, &former)) {
            former = s;
        }
    }
    *ret_former = former;
    return former.table_id != 0;
}

/* Where a series ends. */
struct tail {
    struct chain chain;
    uint64_t file_count, until_ms, bytes;
    const json_t *progress; /* its entry in the cluster's file, or NULL */
    json_t *head;           /* of its last file, or NULL */
};

/* Returns KVS_ECONFLICT if the last file is missing or damaged. Needs tail_fini in any case. */
static int tail_read(struct archiver *a, const struct table *t, const struct series *s,
                     struct tail *tail, struct kvs_error *err)
{
    char path[STORE_NAME_SIZE], name[ARCHIVE_SERIES_SIZE];
    int rc;

    *tail = (struct tail){.progress = json_object_get(a->progress, series_name(s, name))};
    rc = chain_read(a->store, s, lowest_id_of(t), &tail->chain, err);
    rc = rc != 0 ? rc : chain_find_end(a->store, &tail->chain, err);
    if (rc != 0) {
        return rc;
    }
    tail->file_count = chain_last(&tail->chain)->end;
    if (archive_number(tail->progress, "next") >= tail->file_count) {
        tail->file_count = archive_number(tail->progress, "next");
        tail->until_ms = archive_number(tail->progress, "until");
    }
    if (tail->file_count > 0) {
        rc = archive_get(a->store, series_changes(s, tail->file_count - 1, path), &tail->head,
                         &a->changes, err);
        tail->bytes = archive_number(tail->head, "bytes_before") + a->store->read_bytes;
        rc = audit_confirm(a, rc, err);
    }
    if (archive_number(tail->head, "until") > tail->until_ms) {
        tail->until_ms = archive_number(tail->head, "until");
    }
    return is_loss(rc) ? KVS_ECONFLICT : rc;
}

static void tail_fini(struct tail *tail)
{
    chain_fini(&tail->chain);
    json_decref(tail->head);
}

/* The head of a first file that gives each partition the cursor of its parent. */
static json_t *joining_head(const struct table *t, const struct tail *former)
{
    const json_t *parents = json_object_get(former->head, "cursors");
    char name[ARCHIVE_SERIES_SIZE];
    json_t *cursors = json_array();

    for (uint32_t i = 0; i < t->partition_count; i++) {
        size_t parent = i * json_array_size(parents) / t->partition_count;

        if (json_array_append(cursors, json_array_get(parents, parent)) != 0) {
            json_decref(cursors);
            return NULL;
        }
    }
    return json_pack("{s:I, s:I, s:O, s:o, s:{s:s, s:I}}", "until", (json_int_t)former->until_ms,
                     "history", (json_int_t)t->history, "table", t->definition, "cursors", cursors,
                     "former", "series", series_name(&chain_last(&former->chain)->series, name),
                     "next", (json_int_t)former->file_count);
}

/* Begins the empty series of a table where the one from before its split or renaming ends. If that
 * one cannot be continued, the series stays empty, and begins like any other. */
static int join(struct archiver *a, const struct table *t, const struct series *former,
                struct kvs_error *err)
{
    char path[STORE_NAME_SIZE];
    struct tail tail;
    int rc = tail_read(a, t, former, &tail, err);

    if (rc == 0 && json_array_size(json_object_get(tail.head, "cursors")) > 0) {
        rc = archive_put(a->store, series_changes(&t->series, 0, path), joining_head(t, &tail),
                         kvs_slice(NULL, 0), STORE_CREATE, err);
    } else if (rc == KVS_ECONFLICT) {
        log_gap(a, t, err->msg);
    }
    tail_fini(&tail);
    return rc == KVS_ECONFLICT || rc == KVS_EEXIST ? 0 : rc;
}

/* If the latest series with the id of the table is from before its last renaming, begins the
 * next. */
static int follow_renaming(struct archiver *a, struct table *t, struct kvs_error *err)
{
    struct series s, last = {0};
    struct tail tail;
    uint64_t count;
    json_t *name;
    size_t i;
    int rc;

    json_array_foreach(a->series, i, name)
    {
        if (series_parse(json_string_value(name), &s) && s.table_id == t->series.table_id &&
            strcmp(s.cluster, t->series.cluster) == 0 && s.number > last.number) {
            last = s;
        }
    }
    if (last.number < t->series.number) {
        return 0;
    }
    rc = tail_read(a, t, &last, &tail, err);
    count = tail.head != NULL ? rename_count_of(json_object_get(tail.head, "table"))
            : is_same_table(&last, &t->series) ? rename_count_of(t->definition)
                                               : 0;
    t->history = tail.head != NULL ? archive_history(tail.head) : t->history;
    tail_fini(&tail);
    if (rc != 0 && rc != KVS_ECONFLICT) {
        return rc;
    }
    if (count > rename_count_of(t->definition)) { /* another server has a newer map */
        t->is_missing = 1;
        return kvs_err(err, KVS_EPEER, "the table was renamed");
    }
    if (count == rename_count_of(t->definition)) {
        return 0;
    }
    t->series.number = last.number + 1;
    return join(a, t, &last, err);
}

/* Returns KVS_ECONFLICT if the series cannot be continued. */
static int load(struct archiver *a, struct table *t, struct kvs_error *err)
{
    struct tail tail = {0};
    struct series former;
    int rc = find_series(a, t, err);

    rc = rc != 0 || rename_count_of(t->definition) == 0 ? rc : follow_renaming(a, t, err);
    rc = rc != 0 ? rc : tail_read(a, t, &t->series, &tail, err);
    if (rc == 0 && tail.file_count == 0 && t->series.number == 1 && find_former(a, t, &former)) {
        tail_fini(&tail);
        tail = (struct tail){0};
        rc = join(a, t, &former, err);
        rc = rc != 0 ? rc : tail_read(a, t, &t->series, &tail, err);
    }
    if (rc == 0 || rc == KVS_ECONFLICT) {
        t->file_count = tail.file_count;
        t->changes_bytes = tail.bytes;
        t->until_ms = tail.until_ms > t->until_ms ? tail.until_ms : t->until_ms;
        if (tail.file_count > 0 && (tail.head != NULL || tail.progress != NULL)) {
            t->history = archive_history(tail.head != NULL ? tail.head : tail.progress);
        }
    }
    if (rc == 0) {
        table_set_backups(t, &tail.chain);
        t->has_gap |= t->series.number > 1 + rename_count_of(t->definition) && !is_restorable(t);
        rc = continue_from(a, t, tail.head, err);
    }
    if (rc == 0 && tail.progress == NULL) {
        rc = keys_recall(a, t, &tail.chain, err);
        t->is_loaded = rc == 0;
    }
    tail_fini(&tail);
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

/* T13: called when a partition has been read to its end. A transaction that is not in it yet may
 * have an earlier time than the request. Without the header, nothing new is known. */
static void note_read(const struct archiver *a, uint64_t *read_ms, uint64_t asked_ms)
{
    uint64_t complete_ms = a->ask.complete_ms;

    if (complete_ms > asked_ms || *read_ms > asked_ms) {
        *read_ms = asked_ms;
    } else if (complete_ms > *read_ms) {
        *read_ms = complete_ms - 1;
    }
}

/* Adds pages of a partition to a->changes, until there are no more or the file is full. */
static int read_partition(struct archiver *a, struct table *t, uint32_t partition, int *has_moved,
                          struct kvs_error *err)
{
    char number[12], clock[24];

    (void)snprintf(number, sizeof number, "%" PRIu32, partition);
    while (a->changes.len < FILE_BYTES) {
        uint64_t asked_ms = kvs_now_ms(a->host);
        int len = snprintf(clock, sizeof clock, "%" PRIu64, asked_ms);
        json_t *after = json_array_get(t->cursors, partition), *next;
        const struct kvs_call_arg args[] = {{"partitions", kvs_slice_str(number)},
                                            {"after", kvs_slice_str(json_string_value(after))},
                                            {"max_bytes", kvs_slice_str(PAGE_BYTES_TEXT)},
                                            {"clock", kvs_slice(clock, (size_t)len)},
                                            {NULL, {NULL, 0}}};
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
            note_read(a, &t->read_ms[partition], asked_ms);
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

/* Other jobs fill a->changes during the calls of the store, so this one takes its pages along. */
static int admit_transactions(struct archiver *a, struct kvs_error *err)
{
    struct kvs_buf pages = a->changes;
    int rc;

    kvs_buf_init(&a->changes, a->host, &backup_memory);
    rc = archive_admit_transactions(a->store, err);
    kvs_buf_fini(&a->changes);
    a->changes = pages;
    return rc;
}

static int write_file(struct archiver *a, struct table *t, uint64_t until_ms, struct kvs_error *err)
{
    char path[STORE_NAME_SIZE];
    int rc;

    if (a->changes.len >= PAGE_BYTES) {
        a->busy_until_ns = ns_after(a, 2 * a->conf->changes_every_ms);
    }
    shares_note(a, t, &a->changes);
    if (!a->store->has_transactions && has_transaction(&a->changes)) {
        rc = admit_transactions(a, err);
        if (rc != 0) {
            return rc;
        }
    }
    rc = verify_put(a, series_changes(&t->series, t->file_count, path),
                    json_pack("{s:I, s:I, s:I, s:I, s:O, s:O}", "until", (json_int_t)until_ms, "at",
                              (json_int_t)kvs_now_ms(a->host), "history", (json_int_t)t->history,
                              "bytes_before", (json_int_t)t->changes_bytes, "table", t->definition,
                              "cursors", t->cursors),
                    kvs_buf_slice(&a->changes), err);
    if (rc == 0) {
        t->changes_bytes += a->store->read_bytes;
        t->file_count++;
        t->key_id = archive_key(a->store);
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

/* former_key_id: that of the last file before this turn. */
static void note_progress(struct archiver *a, struct table *t, uint64_t until_ms,
                          uint64_t former_key_id)
{
    char name[ARCHIVE_SERIES_SIZE];
    json_t *before = json_object_get(a->progress, series_name(&t->series, name));
    uint64_t now_ms = kvs_now_ms(a->host);

    t->until_ms = until_ms;
    if (archive_number(before, "until") > now_ms + ARCHIVE_SKEW_MS) {
        note_set_back(a, before, now_ms);
    } else {
        (void)json_object_set_new(
            a->progress, name,
            json_pack(
                "{s:I, s:I, s:I, s:I, s:O*, s:O*, s:O*, s:O*}", "next", (json_int_t)t->file_count,
                "from", (json_int_t)first_moment(a, t), "until", (json_int_t)until_ms, "history",
                (json_int_t)t->history, "twice_from", json_object_get(before, "twice_from"),
                "twice_until", json_object_get(before, "twice_until"), "keys",
                json_object_get(before, "keys"), "shares", json_object_get(before, "shares")));
    }
    shares_keep(a, t, json_object_get(a->progress, name));
    keys_note(a, json_object_get(a->progress, name), former_key_id);
    keys_note(a, json_object_get(a->progress, name), t->key_id);
    if (t->has_lost_keys) {
        keys_note(a, json_object_get(a->progress, name), KVS_KEY_UNKNOWN);
        t->has_lost_keys = 0;
    }
    a->has_progress_changed = 1;
}

static int collect(struct archiver *a, struct table *t, struct kvs_error *err)
{
    int has_moved = 0, rc = 0, unread = read_table(a, t, &has_moved, err);
    uint64_t until_ms = a->map_ms; /* a later change of the definition is not known yet */
    uint64_t key_id = t->key_id;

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
    if (has_moved || key_id != archive_key(a->store) ||
        !json_equal(t->definition, t->stored_definition)) {
        rc = write_file(a, t, until_ms, err);
    }
    if (rc == 0) {
        note_progress(a, t, until_ms, key_id);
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
