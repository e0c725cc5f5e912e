/* SPDX-License-Identifier: MIT
 *
 * Reads the archive back: each new file at once, and the files of the latest moment again in turn.
 *
 * For the latter, an audit leaves a list of files with each table. The tables take turns, file by
 * file, while the allowance lasts. It grows by verify_per_day, and holds that of an hour.
 *
 * A file that cannot be read is not damaged: the storage may be busy, or refuse the credentials. So
 * the series goes on, and the status says that the table is not verified. In case the file never
 * returns, the table gets another backup, with which the latest moment no longer needs it. */
#include "backup.h"

#define REQUEST_BYTES 4096u /* a request costs about as much as a download of this size */
#define FAILURES_MAX  3u    /* of one file, with audits in between: then a backup is taken */
#define HOUR_NS       3.6e12

static int file_read(struct archiver *a, const char *path, struct kvs_error *err)
{
    json_t *head = NULL;
    int rc = archive_get(a->store, path, &head, &a->changes, err);

    json_decref(head);
    return rc;
}

int verify_put(struct archiver *a, const char *path, json_t *take_head, struct kvs_slice lines,
               struct kvs_error *err)
{
    int rc = archive_put(a->store, path, take_head, lines, STORE_CREATE, err);

    if (rc != 0) {
        return rc;
    }
    rc = file_read(a, path, err);
    if (is_loss(rc)) {
        return kvs_err(err, rc, "the storage has accepted '%s', but has not kept it", path);
    }
    if (rc != 0) {
        (void)kvs_err_wrap(err, NOT_VERIFIED);
    }
    return rc;
}

static int has_files(const struct table *t)
{
    return t->is_loaded && !t->pass.is_paused && t->pass.files.len > 0 &&
           t->pass.backup_ms == t->newest.finished_ms;
}

void verify_offer(const struct archiver *a, struct table *t, struct kvs_buf *take_files)
{
    t->pass.is_paused = 0;
    if (has_files(t) || take_files->failed) {
        kvs_buf_fini(take_files);
        return;
    }
    kvs_buf_fini(&t->pass.files);
    t->pass = (struct pass){
        .files = *take_files, .backup_ms = t->newest.finished_ms, .begun_ms = kvs_now_ms(a->host)};
}

int verify_begin_round(struct archiver *a)
{
    double hourly = (double)a->conf->verify_bytes / 24;
    uint64_t now_ns = kvs_mono_ns(a->host);
    int has_any = 0, has_begun = 0;

    a->allowance += hourly * (a->allowed_ns == 0 ? 1 : (double)(now_ns - a->allowed_ns) / HOUR_NS);
    a->allowance = a->allowance < hourly ? a->allowance : hourly;
    a->allowed_ns = now_ns;
    for (const struct table *t = a->tables; t != NULL; t = t->next) {
        has_any |= has_files(t);
        has_begun |= has_files(t) && t->pass.is_due;
    }
    for (struct table *t = a->tables; t != NULL && !has_begun; t = t->next) {
        t->pass.is_due = 1;
    }
    return has_any && a->allowance > 0;
}

static void note_unreadable(struct table *t, struct kvs_error *err)
{
    (void)kvs_err_wrap(err, NOT_VERIFIED);
    t->pass.error = *err;
    t->pass.is_paused = 1;
    if (++t->pass.failures == FAILURES_MAX && t->wished_ms < t->newest.begun_ms) {
        t->wished_ms = t->newest.begun_ms;
    }
}

int verify_step(struct archiver *a, struct table *t, struct kvs_error *err)
{
    struct files *f = (struct files *)(void *)t->pass.files.ptr;
    char path[STORE_NAME_SIZE];
    int rc;

    if (!has_files(t) || !t->pass.is_due || a->allowance <= 0) {
        return 0;
    }
    t->pass.is_due = 0;
    a->allowance -= REQUEST_BYTES;
    rc = file_read(a, files_path(f, f->first, path), err);
    a->allowance -= (double)a->store->read_bytes;
    if (rc == KVS_ENOTFOUND || rc == KVS_ENOKEY) {
        /* The audit knows whether another server has pruned the file, and keys.c about its key. */
        kvs_buf_fini(&t->pass.files);
        return 0;
    }
    rc = audit_confirm(a, rc, err);
    if (rc == KVS_ECORRUPT) {
        series_begin(a, t, err->msg);
        return rc;
    }
    if (rc != 0) {
        note_unreadable(t, err);
        return rc;
    }
    t->pass.failures = 0;
    if (++f->first == f->end) {
        kvs_buf_drop(&t->pass.files, sizeof *f);
    }
    t->verified_ms = t->pass.files.len == 0 ? t->pass.begun_ms : t->verified_ms;
    return 0;
}
