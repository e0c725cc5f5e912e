/* SPDX-License-Identifier: MIT
 *
 * Reads files of which the disk may have lost parts; see wal_private.h. */
#include <errno.h>

#include "wal_private.h"

#define PAGE_BYTES 4096u

int is_lost_by_disk(int rc, const struct kvs_error *err)
{
    return rc == KVS_EIO && err != NULL &&
           (err->os_errno == EIO || err->os_errno == EBADMSG || err->os_errno == EUCLEAN);
}

int is_lack(int rc, const struct kvs_error *err)
{
    return rc == KVS_ENOMEM || rc == KVS_EACCES ||
           (rc == KVS_EIO && (err->os_errno == EMFILE || err->os_errno == ENFILE));
}

int lack_soften(int rc, const struct kvs_error *err)
{
    return err != NULL && is_lack(rc, err) ? KVS_ENOMEM : rc;
}

static int pass_on(int rc, const struct kvs_error *why, struct kvs_error *err)
{
    if (err != NULL) {
        *err = *why;
    }
    return rc;
}

int file_open_sized(struct wal *w, const char *path, uint32_t flags, struct kvs_file **ret_file,
                    uint64_t *ret_size, struct kvs_error *err)
{
    const struct kvs_fs *fs = w->host->fs;
    struct kvs_error why = {0};
    struct kvs_file *file = NULL;
    int rc = fs->open(fs->ctx, path, flags, &file, &why);

    rc = rc != 0 ? rc : fs->file_size(fs->ctx, file, ret_size, &why);
    if (rc == 0) {
        *ret_file = file;
        return 0;
    }
    if (file != NULL) {
        fs->close(fs->ctx, file);
    }
    if (is_lost_by_disk(rc, &why)) {
        return kvs_err(err, KVS_ECORRUPT, "'%s' is damaged: the disk cannot open it. " WAL_RESTORE,
                       path);
    }
    return pass_on(rc, &why, err);
}

/* Returns 1 if the disk has lost some of these bytes. */
static int piece_read(struct wal *w, struct kvs_file *file, uint64_t offset, void *to, size_t len,
                      size_t *ret_len, struct kvs_error *err)
{
    const struct kvs_fs *fs = w->host->fs;
    struct kvs_error why = {0};
    int rc = fs->read(fs->ctx, file, offset, to, len, ret_len, &why);

    if (is_lost_by_disk(rc, &why)) {
        return 1;
    }
    return rc == 0 ? 0 : pass_on(rc, &why, err);
}

/* A failing read can take seconds, and the system reads whole pages. So the pieces are pages. */
int sectors_read(struct wal *w, struct kvs_file *file, uint64_t offset, void *to, size_t len,
                 size_t *ret_len, struct kvs_error *err)
{
    const struct kvs_fs *fs = w->host->fs;
    uint64_t size = 0;
    int has_holes = 0, rc = piece_read(w, file, offset, to, len, ret_len, err);

    if (rc != 1) {
        return rc;
    }
    rc = fs->file_size(fs->ctx, file, &size, err);
    len = offset >= size ? 0 : size - offset < len ? (size_t)(size - offset) : len;
    for (size_t done = 0, n, got; rc >= 0 && done < len; done += n) {
        n = PAGE_BYTES - (offset + done) % PAGE_BYTES;
        n = n < len - done ? n : len - done;
        got = 0;
        rc = piece_read(w, file, offset + done, (char *)to + done, n, &got, err);
        got = rc == 0 ? got : 0;
        memset((char *)to + done + got, 0, n - got);
        has_holes |= rc == 1;
    }
    if (rc < 0) {
        return rc;
    }
    if (has_holes) {
        KVS_LOG(w->host, KVS_LOG_WARN, "disk_read_failed",
                "effect='the bytes count as damaged' hint='check the disk'");
    }
    *ret_len = len;
    return has_holes;
}
