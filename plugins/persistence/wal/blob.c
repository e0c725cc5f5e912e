/* SPDX-License-Identifier: MIT
 *
 * Small files that are replaced as a whole: a temporary file is written, synced and renamed.
 *
 *   offset size  field                little-endian
 *        0    4  magic                "KVBL"
 *        4    4  crc32c               over bytes 8 .. end
 *        8    4  format               1; 2: the bytes are an envelope, whose label is the name
 *       12    4  length
 *       16       bytes
 *
 * The name of the temporary file ends with '~', which blob names cannot contain. */
#include <inttypes.h>
#include <stdio.h>

#include "kvs/files.h"
#include "wal_private.h"

#define BLOB_MAGIC     0x4c42564bu /* "KVBL" */
#define BLOB_FORMAT    1u
#define BLOB_ENCRYPTED 2u /* a format */
#define BLOB_HEADER    16u
#define BLOB_SIZE_MAX  (64u << 10)
#define PATH_SIZE      96u

static void path_of(char out[PATH_SIZE], const char *dir, const char *name, const char *suffix)
{
    (void)snprintf(out, PATH_SIZE, "%s%s%s%s", dir, dir[0] == '\0' ? "" : "/", name, suffix);
}

static int file_write(struct wal *w, const char *dir, const char *name, uint32_t format,
                      struct kvs_slice bytes, int *ret_named, struct kvs_error *err)
{
    struct kvs_slice slices[2];
    uint8_t h[BLOB_HEADER];
    struct kvs_writer to = header_begin(h, sizeof h, BLOB_MAGIC);
    char path[PATH_SIZE], beside[PATH_SIZE];
    int rc;

    path_of(path, dir, name, "");
    path_of(beside, dir, name, "~");
    kvs_write_u32(&to, format);
    kvs_write_u32(&to, (uint32_t)bytes.len);
    header_end(h, sizeof h, bytes);
    slices[0] = kvs_slice(h, sizeof h);
    slices[1] = bytes;
    rc = kvs_fs_replace(w->host->fs, path, beside, slices, 2, ret_named, err);
    if (rc == KVS_ENOTFOUND && make_dirs(w, err) == 0) {
        rc = kvs_fs_replace(w->host->fs, path, beside, slices, 2, ret_named, err);
    }
    return rc;
}

int file_put(struct wal *w, const char *dir, const char *name, struct kvs_slice bytes,
             struct kvs_error *err)
{
    return file_write(w, dir, name, BLOB_FORMAT, bytes, NULL, err);
}

int file_replace(struct wal *w, const char *dir, const char *name, struct kvs_slice bytes,
                 int *ret_named, struct kvs_error *err)
{
    return file_write(w, dir, name, BLOB_FORMAT, bytes, ret_named, err);
}

static int content_check(const char *path, const uint8_t *p, size_t len, uint32_t *ret_format,
                         struct kvs_error *err)
{
    struct kvs_reader from = kvs_read_begin(kvs_slice(p, len));
    uint32_t magic = kvs_read_u32(&from);
    uint32_t crc = kvs_read_u32(&from);
    uint32_t format = kvs_read_u32(&from);
    uint32_t size = kvs_read_u32(&from);

    if (from.failed || magic != BLOB_MAGIC || size != from.rest.len) {
        return kvs_err(err, KVS_ECORRUPT, "'%s' is damaged at offset 0: incomplete blob", path);
    }
    if (header_crc(p, BLOB_HEADER, from.rest) != crc) {
        return kvs_err(err, KVS_ECORRUPT, "'%s' is damaged at offset 4: wrong checksum", path);
    }
    if (format != BLOB_FORMAT && format != BLOB_ENCRYPTED) {
        return kvs_err(err, KVS_EFORMAT,
                       "'%s' is in blob format %" PRIu32
                       ", but this version of kvs reads only formats up to %u",
                       path, format, BLOB_ENCRYPTED);
    }
    *ret_format = format;
    return 0;
}

static int content_read(struct wal *w, struct kvs_file *file, const char *path, uint64_t size,
                        size_t size_max, struct kvs_buf *ret_bytes, uint32_t *ret_format,
                        struct kvs_error *err)
{
    size_t len = 0;
    char *room;
    int rc;

    if (size > size_max + BLOB_HEADER) {
        return kvs_err(err, KVS_ECORRUPT,
                       "'%s' is damaged at offset %" PRIu64 ": data after the end", path,
                       (uint64_t)(size_max + BLOB_HEADER));
    }
    room = kvs_buf_reserve(ret_bytes, size == 0 ? 1 : size);
    if (room == NULL) {
        return kvs_err(err, KVS_ENOMEM, "cannot read '%s': out of memory", path);
    }
    rc = sectors_read(w, file, 0, room, size, &len, err);
    rc = rc < 0 ? rc : content_check(path, (const uint8_t *)room, len, ret_format, err);
    if (rc == 0) {
        ret_bytes->len = len - BLOB_HEADER;
        memmove(room, room + BLOB_HEADER, ret_bytes->len);
    }
    return rc;
}

/* Leaves *ret_format unchanged if there is no such file. */
static int file_read(struct wal *w, const char *dir, const char *name, size_t size_max,
                     struct kvs_buf *ret_bytes, uint32_t *ret_format, struct kvs_error *err)
{
    const struct kvs_fs *fs = w->host->fs;
    struct kvs_file *file = NULL;
    char path[PATH_SIZE];
    uint64_t size = 0;
    int rc;

    path_of(path, dir, name, "");
    rc = file_open_sized(w, path, KVS_FS_READ, &file, &size, err);
    if (rc == KVS_ENOTFOUND) {
        return 0;
    }
    if (rc == 0) {
        rc = content_read(w, file, path, size, size_max, ret_bytes, ret_format, err);
        fs->close(fs->ctx, file);
    }
    return rc;
}

int file_get(struct wal *w, const char *dir, const char *name, size_t size_max,
             struct kvs_buf *ret_bytes, struct kvs_error *err)
{
    uint32_t format;

    return file_read(w, dir, name, size_max, ret_bytes, &format, err);
}

/* ---- blobs of the service -------------------------------------------------------------------- */

static int blob_write_locked(struct wal *w, const char *name, struct kvs_slice bytes,
                             struct kvs_error *err)
{
    uint64_t key_id = kvs_key_first(w->host->keys);
    struct kvs_buf envelope;
    int rc;

    if (key_id == 0) {
        return file_put(w, "blobs", name, bytes, err);
    }
    kvs_buf_init(&envelope, w->host, &wal_memory);
    rc = kvs_encrypt(w->host->keys, key_id, kvs_slice_str(name), bytes, &envelope, err);
    rc = rc != 0
             ? rc
             : file_write(w, "blobs", name, BLOB_ENCRYPTED, kvs_buf_slice(&envelope), NULL, err);
    kvs_buf_fini(&envelope);
    return rc;
}

/* Sets *ret_key_id even if that key is missing. */
static int blob_read(struct wal *w, const char *name, struct kvs_buf *bytes, uint64_t *ret_key_id,
                     struct kvs_error *err)
{
    uint32_t format = BLOB_FORMAT;
    int rc =
        file_read(w, "blobs", name, BLOB_SIZE_MAX + KVS_ENVELOPE_OVERHEAD, bytes, &format, err);

    *ret_key_id = 0;
    if (rc == 0 && format == BLOB_ENCRYPTED) {
        struct kvs_buf envelope = *bytes;
        char what[PATH_SIZE];

        (void)snprintf(what, sizeof what, "'blobs/%.64s'", name);
        kvs_buf_init(bytes, w->host, &wal_memory);
        *ret_key_id = kvs_envelope_key(kvs_buf_slice(&envelope));
        rc = kvs_decrypt(w->host->keys, what, kvs_slice_str(name), kvs_buf_slice(&envelope), bytes,
                         err);
        kvs_buf_fini(&envelope);
    }
    return rc;
}

/* Whether this is a valid name. It must not contain "..", because the host rejects such paths. */
static int name_ok(const char *name)
{
    size_t n = strlen(name);

    return n >= 1 && n <= 64 && strcmp(name, ".") != 0 && strstr(name, "..") == NULL &&
           strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789_.-") == n;
}

int wal_blob_put(void *self, const char *name, struct kvs_slice bytes, struct kvs_error *err)
{
    struct wal *w = self;
    int rc;

    if (!name_ok(name)) {
        return kvs_err(err, KVS_EINVAL, "blob '%s': invalid name", name);
    }
    if (bytes.len > BLOB_SIZE_MAX) {
        return kvs_err(err, KVS_ETOOBIG, "blob '%s': larger than 64 KiB", name);
    }
    (void)pthread_mutex_lock(&w->blob_lock);
    rc = blob_write_locked(w, name, bytes, err);
    (void)pthread_mutex_unlock(&w->blob_lock);
    return rc;
}

int wal_blob_get(void *self, const char *name, void *buf, size_t buf_size, size_t *ret_len,
                 struct kvs_error *err)
{
    struct wal *w = self;
    struct kvs_buf bytes;
    uint64_t key_id;
    int rc;

    if (!name_ok(name)) {
        return kvs_err(err, KVS_EINVAL, "blob '%s': invalid name", name);
    }
    kvs_buf_init(&bytes, w->host, &wal_memory);
    rc = blob_read(w, name, &bytes, &key_id, err);
    if (rc == 0 && bytes.len > buf_size) {
        rc = kvs_err(err, KVS_ETOOBIG, "blob '%s' is larger than the buffer", name);
    }
    if (rc == 0) {
        if (bytes.len > 0) {
            memcpy(buf, bytes.ptr, bytes.len);
        }
        *ret_len = bytes.len;
    }
    kvs_buf_fini(&bytes);
    return rc;
}

int blob_rekey(struct wal *w, const char *name, struct kvs_rekey *rekey, struct kvs_error *err)
{
    const struct kvs_fs *fs = w->host->fs;
    uint64_t key_id, first = kvs_key_first(w->host->keys);
    int is_draft = name[strlen(name) - 1] == '~',
        rewrites = (rekey->flags & KVS_REKEY_REWRITE) != 0;
    char path[PATH_SIZE];
    struct kvs_buf bytes;
    int rc;

    path_of(path, "blobs", name, "");
    if (!name_ok(name)) {
        if (is_draft && (!rewrites || fs->remove(fs->ctx, path, err) != 0)) {
            rekey->report(rekey, path, KVS_FILE_LIVE, 0, 0);
        }
        return 0;
    }
    kvs_buf_init(&bytes, w->host, &wal_memory);
    rc = blob_read(w, name, &bytes, &key_id, err);
    if (rc == 0 && rewrites && key_id != first) {
        rc = blob_write_locked(w, name, kvs_buf_slice(&bytes), err);
        key_id = rc == 0 ? first : key_id;
    }
    rekey->report(rekey, path, rc == KVS_ECORRUPT ? KVS_FILE_SET_ASIDE : KVS_FILE_LIVE, key_id,
                  bytes.len + BLOB_HEADER);
    kvs_buf_fini(&bytes);
    return rc == KVS_ECORRUPT || rc == KVS_ENOKEY ? 0 : rc;
}
