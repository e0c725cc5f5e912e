/* SPDX-License-Identifier: MIT
 *
 * Checks that the archive has the files for the moments that the status promises.
 *
 * A backup and the changes up to the next one form a span, which may cross a split. An audit checks
 * the newest span, which the latest moment needs, and one of the older ones in turn, so its cost
 * does not grow with `keep`. It reads manifests, and only lists the other files for verify.c.
 *
 *   the newest span lacks a file  a new series begins, with a backup
 *   an older span does            the status promises only the moments after it
 *   an older span lacks its key   the same, until the key is back
 *   any other failure             the table is not verified, and keeps all its moments */
#include "backup.h"

/* What a check has found. */
struct span {
    struct extent extent;
    struct kvs_buf files; /* see struct pass */
};

/* Checks files against sorted names, from *at on. */
static int find_files(struct span *found, const struct files *f, const json_t *names, size_t *at,
                      struct kvs_error *err)
{
    char path[STORE_NAME_SIZE];

    for (uint64_t number = f->first; number < f->end; number++) {
        const char *name = strrchr(files_path(f, number, path), '/') + 1;
        int order = -1;

        while (order < 0 && *at < json_array_size(names)) {
            order = strcmp(json_string_value(json_array_get(names, (*at)++)), name);
        }
        if (order != 0) {
            return kvs_err(err, KVS_ENOTFOUND, "'%s' is missing", path);
        }
    }
    kvs_buf_append(&found->files, f, f->first < f->end ? sizeof *f : 0);
    return 0;
}

/* Lists the names from the first of these files on: enough, even with some others among them. */
static int list_files(struct archiver *a, const struct files *f, json_t **ret_names,
                      struct kvs_error *err)
{
    char folder[STORE_NAME_SIZE], path[STORE_NAME_SIZE];
    char *after = strrchr(files_path(f, f->first, path), '/') + 1;

    after[strcspn(after, ".")] = '\0'; /* sorts just before the name itself */
    return store_list(a->store, series_folder(&f->series, f->folder, folder), after,
                      2 * (size_t)(f->end - f->first) + 1, ret_names, err);
}

static int check_backup(struct archiver *a, struct span *found, const struct series *s,
                        const struct archive_backup *b, struct kvs_error *err)
{
    struct files f = {.series = *s, .folder = SERIES_ITEMS, .begun_ms = b->begun_ms};
    char path[STORE_NAME_SIZE];
    json_t *manifest = NULL, *names = NULL;
    int rc = archive_get(a->store, series_manifest(s, b, path), &manifest, NULL, err);
    const json_t *partitions = json_object_get(manifest, "partitions");
    const json_t *p = json_array_get(partitions, json_array_size(partitions) - 1);
    size_t at = 0;

    f.end = archive_number(p, "first_piece") + archive_number(p, "piece_count");
    rc = rc != 0 ? rc : list_files(a, &f, &names, err);
    for (size_t i = 0; i < json_array_size(partitions) && rc == 0; i++) {
        p = json_array_get(partitions, i);
        f.first = archive_number(p, "first_piece");
        f.end = f.first + archive_number(p, "piece_count");
        rc = find_files(found, &f, names, &at, err);
    }
    json_decref(names);
    found->extent = (struct extent){archive_number(manifest, "bytes"),
                                    archive_number(manifest, "bytes_before")};
    json_decref(manifest);
    return rc;
}

static int check_changes(struct archiver *a, struct span *found, const struct series *s,
                         uint64_t first, uint64_t end, struct kvs_error *err)
{
    const struct files f = {.series = *s, .folder = SERIES_CHANGES, .first = first, .end = end};
    json_t *names = NULL;
    size_t at = 0;
    int rc = first < end ? list_files(a, &f, &names, err) : 0;

    rc = rc != 0 ? rc : find_files(found, &f, names, &at, err);
    json_decref(names);
    return rc;
}

/* Checks the span of the i-th backup. */
static int check_span(struct archiver *a, struct span *found, const struct table *t,
                      const struct chain *c, size_t i, struct kvs_error *err)
{
    struct archive_backup b = chain_backup(c, i), next = chain_backup(c, i + 1);
    const struct stretch *s = chain_stretch(c, i), *last = chain_stretch(c, i + 1);
    uint64_t first = b.first, end = next.first != 0 ? next.first : t->file_count;
    int rc = check_backup(a, found, &s->series, &b, err);

    for (; s <= last && rc == 0; s++, first = 0) {
        rc = check_changes(a, found, &s->series, first, s == last ? end : s->end, err);
    }
    return rc;
}

/* Like check_span, but no file is missed if it was pruned meanwhile by another server, which
 * removes the manifest first. */
static int check_listed(struct archiver *a, struct span *found, const struct table *t,
                        const struct chain *c, size_t i, struct kvs_error *err)
{
    int rc = check_span(a, found, t, c, i, err);
    struct chain left;

    if (rc != KVS_ENOTFOUND) {
        return audit_confirm(a, rc, err);
    }
    rc = chain_read(a->store, &t->series, lowest_id_of(t), &left, err);
    if (rc == 0 && chain_backup(&left, 0).finished_ms <= chain_backup(c, i).finished_ms) {
        rc = KVS_ENOTFOUND; /* err still names the file */
    }
    chain_fini(&left);
    return audit_confirm(a, rc, err);
}

static int check_newest(struct archiver *a, struct table *t, const struct chain *c,
                        struct kvs_error *err)
{
    char path[STORE_NAME_SIZE];
    size_t last = chain_backup_count(c) - 1;
    struct span found = {0};
    int rc;

    kvs_buf_init(&found.files, a->host, &backup_memory);
    if (chain_backup(c, last).finished_ms < t->newest.finished_ms) {
        rc = kvs_err(err, KVS_ENOTFOUND, "'%s' is missing",
                     series_manifest(&t->series, &t->newest, path));
        rc = audit_confirm(a, rc, err);
    } else {
        rc = check_listed(a, &found, t, c, last, err);
    }
    if (rc == 0) {
        table_set_backups(t, c);
        t->extent = found.extent;
        t->extent_ms = t->newest.finished_ms;
        verify_offer(a, t, &found.files);
        return 0;
    }
    kvs_buf_fini(&found.files);
    if (is_loss(rc)) {
        series_begin(a, t, err->msg);
    } else if (rc == KVS_ENOKEY) {
        t->renew_ms = kvs_now_ms(a->host);
    }
    return rc;
}

/* Goes from newer spans to older ones, and then starts again. */
static int check_older(struct archiver *a, struct table *t, const struct chain *c,
                       struct kvs_error *err)
{
    size_t i = chain_backup_count(c) - 1;
    int rc = 0;

    do {
        i--; /* before the first one, chain_backup returns zeros */
    } while (t->audited_ms != 0 && chain_backup(c, i).finished_ms >= t->audited_ms);
    t->audited_ms = chain_backup(c, i).finished_ms;
    if (t->audited_ms > t->lost_ms) {
        struct span found;

        kvs_buf_init(&found.files, a->host, &backup_memory);
        rc = check_listed(a, &found, t, c, i, err);
        kvs_buf_fini(&found.files);
        if (is_loss(rc)) {
            t->lost_ms = t->audited_ms;
        } else if (rc == KVS_ENOKEY) {
            t->locked_ms = t->audited_ms > t->locked_ms ? t->audited_ms : t->locked_ms;
            rc = 0; /* a key may be destroyed on purpose */
        } else if (rc == 0 && t->locked_ms == t->audited_ms) {
            t->locked_ms = chain_backup(c, i - 1).finished_ms; /* the next audit checks that one */
        }
    }
    if (chain_backup(c, i - 1).finished_ms <= t->lost_ms) {
        t->audited_ms = 0;
    }
    table_set_backups(t, c);
    return rc;
}

int audit_mark(struct archiver *a, struct kvs_error *err)
{
    int rc = archive_check(a->store, err);

    return rc == KVS_ENOTFOUND ? archive_claim(a->store, err) : rc;
}

int audit_confirm(struct archiver *a, int rc, struct kvs_error *err)
{
    struct kvs_error why;
    int mark_rc = is_loss(rc) ? audit_mark(a, &why) : 0;

    if (mark_rc == 0) {
        return rc;
    }
    return kvs_err(err, is_loss(mark_rc) ? KVS_EUNREACHABLE : mark_rc, "%s", why.msg);
}

int audit_table(struct archiver *a, struct table *t, struct kvs_error *err)
{
    struct chain chain = {0};
    int rc;

    if (!t->is_loaded || t->newest.finished_ms == 0) {
        return 0; /* nothing is promised, or the changes report why they fail */
    }
    rc = audit_mark(a, err);
    rc = rc != 0 ? rc : chain_read(a->store, &t->series, lowest_id_of(t), &chain, err);
    rc = rc != 0 ? rc : check_newest(a, t, &chain, err);
    rc = rc != 0 ? rc : check_older(a, t, &chain, err);
    chain_fini(&chain);
    if (rc != 0 && !is_loss(rc)) {
        (void)kvs_err_wrap(err, NOT_VERIFIED);
    }
    return rc;
}
