/* SPDX-License-Identifier: MIT
 *
 * Reports which files are under which key, and replaces those of former keys; see wal_private.h and
 * kvs/encryption.h.
 *
 * Each file has one key, which its header names. So the report needs only the files, and works
 * before the recovery. Nothing is encrypted again in place: the service is asked for snapshots, as
 * after damage, and the files that they replace go the usual way. Each call asks for what is still
 * missing, so a rewrite has no state that a crash could lose. */
#include <stdio.h>
#include <stdlib.h>

#include "wal_private.h"

#define PATH_SIZE 128u

struct survey {
    struct wal *w;
    struct kvs_rekey *rekey;
    uint64_t first_id;
    struct kvs_buf names; /* of a folder, each with its NUL */
    struct kvs_error *err;
    int rc; /* the first failure; the other files are still reported */
};

static void note_failure(struct survey *v, int rc, const struct kvs_error *why)
{
    if (rc != 0 && v->rc == 0) {
        v->rc = kvs_err(v->err, rc, "%s", why->msg);
    }
}

static int rewrites(const struct survey *v)
{
    return (v->rekey->flags & KVS_REKEY_REWRITE) != 0;
}

static int ends_with(const char *name, const char *end)
{
    return strlen(name) >= strlen(end) && strcmp(name + strlen(name) - strlen(end), end) == 0;
}

/* ---- rewriting the journal ------------------------------------------------------------------- */

/* Called with `turn` held. */
static int journal_rewrite(struct survey *v)
{
    struct wal *w = v->w;
    const struct segment *last = segment_newest(w);
    int rc = 0;

    if (last != NULL && last->key_id != v->first_id) {
        do {
            rc = writer_roll(w);
        } while (rc == KVS_ENOSPC && history_shed(w));
    }
    last = NULL;
    for (const struct segment *s = w->segments; s != NULL; s = s->next) {
        last = s->key_id != v->first_id ? s : last;
    }
    if (last != NULL && !last->is_old) {
        snapshots_want(w, &w->stale, last);
    }
    if (last != NULL && (v->rekey->flags & KVS_REKEY_DROP_HISTORY) != 0) {
        w->shed_seq = last->seq + 1;
    }
    segments_trim(w);
    for (w->recyclable = RECYCLE_MAX; w->recyclable > 0;) { /* also those it has lost count of */
        (void)history_shed(w);
    }
    return rc;
}

/* ---- one file -------------------------------------------------------------------------------- */

/* Returns KVS_ENOTFOUND if it is gone. One that the disk cannot open has no r->file. */
static int file_open(struct survey *v, const char *path, struct reader *r, struct kvs_error *err)
{
    int rc = file_open_sized(v->w, path, KVS_FS_READ, &r->file, &r->size, err);

    return rc == KVS_ECORRUPT ? 0 : rc;
}

/* For a segment whose header is damaged. Returns 0 if the recovery has left it out: it then keeps
 * its name until the next start, but nothing replaces it. */
static int is_in_use(struct wal *w, const char *name, uint64_t *ret_key_id)
{
    uint64_t seq = strtoull(name, NULL, 16);
    const struct segment *s;

    if (!atomic_load(&w->open)) {
        return 1;
    }
    turn_take(w);
    for (s = w->segments; s != NULL && s->seq != seq;) {
        s = s->next;
    }
    *ret_key_id = s == NULL ? 0 : s->key_id;
    (void)pthread_mutex_unlock(&w->turn);
    return s != NULL;
}

static int segment_visit(struct survey *v, const char *name, struct kvs_error *err)
{
    struct reader r = {.w = v->w};
    char path[PATH_SIZE];
    uint64_t key_id = 0;
    uint32_t use;
    int rc;

    if (strchr(name, '.') == NULL ? strncmp(name, "free-", 5) != 0 : ends_with(name, ".tmp")) {
        return 0; /* it has only numbers, or is not there for long */
    }
    (void)snprintf(path, sizeof path, "journal/%.100s", name);
    rc = file_open(v, path, &r, err);
    if (rc == KVS_ENOTFOUND && ends_with(path, ".seg")) {
        memcpy(strrchr(path, '.'), ".old", sizeof ".old");
        rc = file_open(v, path, &r, err);
    }
    use = ends_with(path, ".old")                                ? KVS_FILE_HISTORY
          : ends_with(path, ".seg") || strchr(name, '.') == NULL ? KVS_FILE_LIVE
                                                                 : KVS_FILE_SET_ASIDE;
    rc = rc != 0 ? rc : r.file == NULL ? KVS_ECORRUPT : segment_key_read(&r, &key_id, err);
    if (rc == KVS_ECORRUPT && strchr(name, '.') != NULL && !is_in_use(v->w, name, &key_id)) {
        use = KVS_FILE_SET_ASIDE;
    }
    rc = rc == KVS_ECORRUPT ? 0 : rc;
    if (rc == 0) {
        v->rekey->report(v->rekey, path, use, use == KVS_FILE_SET_ASIDE ? 0 : key_id, r.size);
    }
    reader_close(&r);
    return rc == KVS_ENOTFOUND ? 0 : rc;
}

static int snapshot_visit(struct survey *v, const char *name, struct kvs_error *err)
{
    struct kvs_snapshot_info which = {0};
    const char *rest = snapshot_name_read(name, &which.stream, &which.offset);
    struct reader r = {.w = v->w};
    char path[PATH_SIZE];
    uint64_t key_id = 0;
    int is_aside, rc;

    if (rest == NULL) {
        return 0;
    }
    is_aside = *rest != '\0' && strcmp(rest, ".tmp") != 0; /* remains.c may still read it */
    (void)snprintf(path, sizeof path, "snapshots/%.100s", name);
    rc = file_open(v, path, &r, err);
    rc = rc != 0 || r.file == NULL ? rc : snapshot_key_read(&r, &which, &key_id, err);
    if (rc == 0 && (r.size > 0 || *rest == '\0' || is_aside)) {
        v->rekey->report(v->rekey, path, is_aside ? KVS_FILE_SET_ASIDE : KVS_FILE_LIVE, key_id,
                         r.size);
    }
    if (rc == 0 && rewrites(v) && *rest == '\0' && key_id != v->first_id &&
        atomic_load(&v->w->open) && snapshot_offset(v->w, which.stream) == which.offset) {
        snapshot_want(v->w, &v->w->stale, which.stream, which.offset);
    }
    reader_close(&r);
    return rc == KVS_ENOTFOUND ? 0 : rc;
}

static int blob_visit(struct survey *v, const char *name, struct kvs_error *err)
{
    return blob_rekey(v->w, name, v->rekey, err);
}

/* ---- folders --------------------------------------------------------------------------------- */

static int name_add(void *arg, const char *name)
{
    kvs_buf_append(arg, name, strlen(name) + 1);
    return 0;
}

static void folder_list(struct survey *v, const char *folder)
{
    const struct kvs_fs *fs = v->w->host->fs;
    struct kvs_error why = {0};
    int rc;

    kvs_buf_clear(&v->names);
    rc = fs->list(fs->ctx, folder, name_add, &v->names, &why);
    rc = v->names.failed ? kvs_err(&why, KVS_ENOMEM, "out of memory") : rc;
    note_failure(v, rc == KVS_ENOTFOUND ? 0 : rc, &why);
}

static void folder_visit(struct survey *v, const char *folder,
                         int (*visit)(struct survey *v, const char *name, struct kvs_error *err))
{
    const struct kvs_fs *fs = v->w->host->fs;
    struct kvs_error why = {0};

    for (size_t at = 0; at < v->names.len; at += strlen(v->names.ptr + at) + 1) {
        note_failure(v, visit(v, v->names.ptr + at, &why), &why);
    }
    /* A power failure must not bring back a file whose key was removed because of this report. */
    if (v->first_id != 0 && v->names.len > 0) {
        note_failure(v, fs->sync_dir(fs->ctx, folder, &why), &why);
    }
}

int wal_rekey(void *self, struct kvs_rekey *rekey, struct kvs_error *err)
{
    struct wal *w = self;
    struct survey v = {
        .w = w, .rekey = rekey, .first_id = kvs_key_first(w->host->keys), .err = err};
    int rc;

    kvs_buf_init(&v.names, w->host, &wal_memory);
    turn_take(w); /* no segment is being created or renamed meanwhile */
    if (rewrites(&v) && atomic_load(&w->open) && w->is_loss_unknown && !w->dirty &&
        !damage_remains(w)) {
        (void)manifest_write(w); /* a server without replicas has no append that would do this */
    }
    rc = rewrites(&v) && journal_is_writable(w) ? journal_rewrite(&v) : 0;
    if (rc != 0) {
        v.rc = kvs_err(err, rc, "cannot begin a new journal file: %s", kvs_code_text(rc));
    }
    folder_list(&v, "journal");
    (void)pthread_mutex_unlock(&w->turn);
    folder_visit(&v, "journal", segment_visit);

    snapshots_report_active(w, rekey); /* first, because they may get their names meanwhile */
    folder_list(&v, "snapshots");
    folder_visit(&v, "snapshots", snapshot_visit);

    (void)pthread_mutex_lock(&w->blob_lock);
    folder_list(&v, "blobs");
    folder_visit(&v, "blobs", blob_visit);
    (void)pthread_mutex_unlock(&w->blob_lock);
    kvs_buf_fini(&v.names);
    return v.rc;
}
