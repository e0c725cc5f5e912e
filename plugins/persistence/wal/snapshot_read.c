/* SPDX-License-Identifier: MIT
 *
 * Reads snapshots: at recovery, and to check them.
 *
 *   offset size  field                 little-endian
 *        0    4  magic                 "KVSS"
 *        4    4  crc32c                over bytes 8 .. 55 and meta
 *        8    4  format                1; 2 for a codec with KVS_CODEC_SEES_ALL; 3 with a key
 *       12    4  codec                 KVS_CODEC_*
 *       16    8  stream
 *       24    8  offset                the snapshot has all records below it
 *       32    8  item_count
 *       40    4  leader_epoch
 *       44    4  meta_len
 *       48    8  key_id                0, or meta and all blocks but the last are in envelopes
 *       56       meta, then blocks:
 *        0    4  crc32c                over bytes 4 .. 15 and the stored bytes
 *        4    4  stored_len            equal to raw_len: not compressed. In format 2 the highest
 *                                    bit is set: it has passed the codec, whatever its length.
 *                                    The next bit is set if it is an envelope
 *        8    4  raw_len               0: the end
 *       12    4  index                 0, 1, 2, ..
 *       16       stored bytes
 *
 * A file is synced before it gets its final name, so an incomplete file with such a name is
 * damaged. If a stream has two files, the newer one is used; the older one was about to be
 * removed. */
#include <inttypes.h>
#include <stdio.h>

#include "wal_private.h"

struct snapshot_file {
    struct snapshot_file *next;
    uint64_t stream, offset, size;
};

struct file {
    struct wal *w;
    struct kvs_file *file;
    char path[80];
    uint64_t at, size;
    uint8_t *stored, *raw;
    size_t stored_cap, raw_cap;
    int is_coded;     /* the last block that was read has SNAPSHOT_CODED */
    int is_encrypted; /* and SNAPSHOT_ENCRYPTED */
    int is_head_lost;
    uint8_t head[SNAPSHOT_BLOCK_HEADER]; /* of that block */
    uint64_t stream, offset, key_id;
    struct kvs_buf decrypted; /* its host is NULL until it is used */
};

static int broken(const struct file *f, uint64_t offset, const char *what, struct kvs_error *err)
{
    return kvs_err(err, KVS_ECORRUPT, "'%s' is damaged at offset %" PRIu64 ": %s. " WAL_RESTORE,
                   f->path, offset, what);
}

static int no_memory(const struct file *f, struct kvs_error *err)
{
    return kvs_err(err, KVS_ENOMEM, "cannot read '%s': out of memory", f->path);
}

static int room_for(struct file *f, uint8_t **at, size_t *cap, size_t n, struct kvs_error *err)
{
    return buffer_room(f->w, at, cap, n) == 0 ? 0 : no_memory(f, err);
}

static int read_exact(struct file *f, void *buf, size_t n, struct kvs_error *err)
{
    size_t got = 0;
    int rc = sectors_read(f->w, f->file, f->at, buf, n, &got, err);

    if (rc >= 0 && got < n) {
        return broken(f, f->at, "the file is truncated", err);
    }
    f->at += n;
    return rc < 0 ? rc : 0;
}

/* Whether the header of a block can have these lengths. */
static int lengths_fit(uint32_t stored_len, uint32_t raw_len)
{
    return raw_len <= KVS_SNAPSHOT_BLOCK_MAX &&
           (stored_len & ~(SNAPSHOT_CODED | SNAPSHOT_ENCRYPTED)) <=
               ((stored_len & SNAPSHOT_CODED) != 0 ? KVS_CODEC_BOUND_MAX(raw_len) : raw_len) +
                   ((stored_len & SNAPSHOT_ENCRYPTED) != 0 ? KVS_ENVELOPE_OVERHEAD : 0);
}

/* Replaces an envelope with its plaintext. `head`: see snapshot_label. */
static int bytes_decrypt(struct file *f, const uint8_t *head, struct kvs_slice *bytes,
                         struct kvs_error *err)
{
    uint8_t label[SNAPSHOT_LABEL_SIZE];
    char what[sizeof f->path + 2];
    int rc;

    if (f->decrypted.host == NULL) {
        kvs_buf_init(&f->decrypted, f->w->host, &wal_memory);
    }
    kvs_buf_clear(&f->decrypted);
    (void)snprintf(what, sizeof what, "'%s'", f->path);
    rc = kvs_decrypt(f->w->host->keys, what, snapshot_label(label, f->stream, f->offset, head),
                     *bytes, &f->decrypted, err);
    *bytes = kvs_buf_slice(&f->decrypted);
    return rc;
}

static const struct kvs_compression_ops *codec_by_id(struct wal *w, uint32_t id, void **ret_self)
{
    const void *ops;

    for (uint32_t i = 0;
         w->host->each(w->host->ctx, KVS_KIND_COMPRESSION, i, NULL, &ops, ret_self) == 0; i++) {
        if (((const struct kvs_compression_ops *)ops)->id == id) {
            return ops;
        }
    }
    return NULL;
}

/* Leaves info->meta as it is stored. */
static int read_stored_head(struct file *f, struct kvs_snapshot_info *info, uint32_t *ret_codec,
                            struct kvs_error *err)
{
    uint8_t h[SNAPSHOT_HEADER_SIZE] = {0};
    struct kvs_reader from = kvs_read_begin(kvs_slice(h, sizeof h));
    uint32_t magic, crc, format, meta_len;
    uint64_t stream, offset;
    int rc = read_exact(f, h, sizeof h, err);

    if (rc != 0) {
        return rc;
    }
    magic = kvs_read_u32(&from);
    crc = kvs_read_u32(&from);
    format = kvs_read_u32(&from);
    *ret_codec = kvs_read_u32(&from);
    stream = kvs_read_u64(&from);
    offset = kvs_read_u64(&from);
    info->item_count = kvs_read_u64(&from);
    info->leader_epoch = kvs_read_u32(&from);
    meta_len = kvs_read_u32(&from);
    if (magic != SNAPSHOT_MAGIC || meta_len > KVS_SNAPSHOT_META_MAX + KVS_ENVELOPE_OVERHEAD) {
        return broken(f, 0, "not a snapshot", err);
    }
    rc = room_for(f, &f->raw, &f->raw_cap, meta_len, err);
    rc = rc != 0 ? rc : read_exact(f, f->raw, meta_len, err);
    if (rc != 0) {
        return rc;
    }
    if (header_crc(h, sizeof h, kvs_slice(f->raw, meta_len)) != crc) {
        return broken(f, 0, "the header fails its checksum", err);
    }
    if (format > SNAPSHOT_FORMAT_ENCRYPTED) {
        return kvs_err(err, KVS_EFORMAT,
                       "'%s' is in snapshot format %" PRIu32
                       ", but this version of kvs reads only formats up to %u",
                       f->path, format, SNAPSHOT_FORMAT_ENCRYPTED);
    }
    if (stream != info->stream || offset != info->offset) {
        return broken(f, 16, "the stream or offset in its header does not match the file name",
                      err);
    }
    f->key_id = kvs_read_u64(&from);
    info->meta = kvs_slice(f->raw, meta_len);
    return 0;
}

static int read_head(struct file *f, struct kvs_snapshot_info *info, uint32_t *ret_codec,
                     struct kvs_error *err)
{
    int rc = read_stored_head(f, info, ret_codec, err);

    f->stream = info->stream;
    f->offset = info->offset;
    return rc != 0 || f->key_id == 0 ? rc : bytes_decrypt(f, NULL, &info->meta, err);
}

/* Reads and verifies a block as it is stored. */
static int read_stored(struct file *f, uint32_t index, struct kvs_slice *ret_stored,
                       uint32_t *ret_raw_len, struct kvs_error *err)
{
    uint64_t at = f->at;
    struct kvs_reader from = kvs_read_begin(kvs_slice(f->head, sizeof f->head));
    uint32_t crc, stored_len, raw_len;
    int rc = read_exact(f, f->head, sizeof f->head, err);

    if (rc != 0) {
        return rc;
    }
    crc = kvs_read_u32(&from);
    stored_len = kvs_read_u32(&from);
    raw_len = kvs_read_u32(&from);
    if (!lengths_fit(stored_len, raw_len) || kvs_read_u32(&from) != index) {
        return broken(f, at, "not a block", err);
    }
    f->is_coded = (stored_len & SNAPSHOT_CODED) != 0;
    f->is_encrypted = (stored_len & SNAPSHOT_ENCRYPTED) != 0;
    stored_len &= ~(SNAPSHOT_CODED | SNAPSHOT_ENCRYPTED);
    if (stored_len > f->size - f->at) {
        return broken(f, at, "the file is truncated", err);
    }
    rc = room_for(f, &f->stored, &f->stored_cap, stored_len, err);
    rc = rc != 0 ? rc : read_exact(f, f->stored, stored_len, err);
    if (rc != 0) {
        return rc;
    }
    if (block_crc(f->head, kvs_slice(f->stored, stored_len)) != crc) {
        return broken(f, at, "a block fails its checksum", err);
    }
    if (raw_len == 0 && f->at != f->size) {
        return broken(f, f->at, "data after the end", err);
    }
    *ret_stored = kvs_slice(f->stored, stored_len);
    *ret_raw_len = raw_len;
    return 0;
}

static int read_block(struct file *f, uint32_t index, const struct kvs_compression_ops *codec,
                      void *codec_self, struct kvs_slice *ret_raw, struct kvs_error *err)
{
    uint64_t at = f->at;
    uint32_t raw_len = 0;
    int rc = read_stored(f, index, ret_raw, &raw_len, err);

    rc = rc != 0 || !f->is_encrypted ? rc : bytes_decrypt(f, f->head, ret_raw, err);
    if (rc != 0 || (ret_raw->len == raw_len && !f->is_coded)) {
        return rc;
    }
    if (codec == NULL) {
        return kvs_err(err, KVS_ENOTFOUND,
                       "'%s' was compressed with a plugin that is not loaded: add it under "
                       "plugins.compression",
                       f->path);
    }
    rc = buffer_room(f->w, &f->raw, &f->raw_cap, raw_len);
    rc = rc != 0 ? rc : codec->decompress(codec_self, *ret_raw, f->raw, raw_len);
    if (rc != 0) {
        return rc == KVS_ENOMEM
                   ? no_memory(f, err)
                   : kvs_err(err, KVS_EFORMAT,
                             "'%s' is intact, but its compression plugin cannot decode the block "
                             "at offset %" PRIu64 ": check that plugin and its key",
                             f->path, at);
    }
    *ret_raw = kvs_slice(f->raw, raw_len);
    return 0;
}

static int read_file(struct file *f, const struct kvs_recover_ops *ops, void *arg,
                     struct kvs_snapshot_info *info, struct kvs_error *err)
{
    const struct kvs_compression_ops *codec;
    void *codec_self = NULL;
    uint32_t codec_id = 0;
    int rc = read_head(f, info, &codec_id, err);

    rc = rc != 0 ? rc : ops->snapshot_begin(arg, info, err);
    codec = codec_by_id(f->w, codec_id, &codec_self);
    for (uint32_t index = 0; rc == 0; index++) {
        uint64_t at = f->at;
        struct kvs_slice raw = {NULL, 0};

        rc = read_block(f, index, codec, codec_self, &raw, err);
        if (rc == 0 && raw.len == 0) {
            break;
        }
        rc = rc != 0 ? rc : ops->snapshot_block(arg, info->stream, raw, err);
        if (rc == KVS_ECORRUPT && err != NULL && strstr(err->msg, f->path) == NULL) {
            (void)kvs_err_wrap(err, "'%s' is damaged at offset %" PRIu64, f->path, at);
        } else if (rc == KVS_EFORMAT && err != NULL && strstr(err->msg, f->path) == NULL) {
            (void)kvs_err_wrap(err, "'%s' is intact", f->path);
        }
    }
    return rc != 0 ? rc : ops->snapshot_end(arg, info->stream, err);
}

static int read_one(struct recovery *v, const struct snapshot_file *found, struct file *f,
                    struct kvs_error *err)
{
    struct wal *w = v->w;
    const struct kvs_fs *fs = w->host->fs;
    struct kvs_snapshot_info info = {.stream = found->stream, .offset = found->offset};
    int rc;

    f->at = 0;
    snapshot_path(f->path, found->stream, found->offset, 0);
    rc = file_open_sized(w, f->path, KVS_FS_READ, &f->file, &f->size, err);
    if (rc == 0) {
        rc = read_file(f, v->ops, v->arg, &info, err);
        fs->close(fs->ctx, f->file);
    }
    if (rc == 0) {
        rc = stream_map_raise(w, &w->snapshots, found->stream, found->offset);
        rc = rc != 0 ? kvs_err(err, rc, "cannot read '%s': %s", f->path, kvs_code_text(rc)) : 0;
    }
    if (rc == 0) {
        snapshot_count(w, found->stream, found->size);
        v->report->snapshot_count++;
        recovery_progress(v, found->size);
    }
    return rc;
}

static void file_fini(struct file *f)
{
    kvs_free(f->w->host, &wal_memory, f->stored, f->stored_cap);
    kvs_free(f->w->host, &wal_memory, f->raw, f->raw_cap);
    kvs_buf_fini(&f->decrypted);
}

int snapshots_read(struct recovery *v, const struct snapshot_file *list, struct kvs_error *err)
{
    struct file f = {.w = v->w};
    int rc = 0;

    for (; list != NULL && rc == 0; list = list->next) {
        rc = damage_in_snapshot(v, list->stream, list->offset, read_one(v, list, &f, err), err);
    }
    file_fini(&f);
    return rc;
}

int snapshot_check(struct reader *r, const struct kvs_snapshot_info *which, struct place *at,
                   int *ret_done, struct kvs_error *err)
{
    struct file f = {.w = r->w, .file = r->file, .at = at->pos, .size = r->size};
    struct kvs_snapshot_info info = *which;
    struct kvs_slice stored;
    uint32_t codec, raw_len = 1;
    int rc;

    snapshot_path(f.path, which->stream, which->offset, 0);
    rc = at->pos == 0 ? read_stored_head(&f, &info, &codec, err)
                      : read_stored(&f, (uint32_t)at->number++, &stored, &raw_len, err);
    at->pos = f.at;
    *ret_done = raw_len == 0;
    file_fini(&f);
    return rc;
}

int snapshot_key_read(struct reader *r, const struct kvs_snapshot_info *which, uint64_t *ret_key_id,
                      struct kvs_error *err)
{
    struct file f = {.w = r->w, .file = r->file, .size = r->size};
    struct kvs_snapshot_info info = *which;
    uint32_t codec;
    int rc;

    snapshot_path(f.path, which->stream, which->offset, 0);
    rc = read_stored_head(&f, &info, &codec, err);
    *ret_key_id = f.key_id;
    file_fini(&f);
    return rc == KVS_ECORRUPT ? 0 : rc;
}

/* ---- a damaged file -------------------------------------------------------------------------- */

/* Moves f->at on to the next place that looks like a block with an index from *index on, and sets
 * that; otherwise to the end of the file. The last intact block has ended at `since`. */
static int block_find(struct file *f, uint64_t since, uint32_t *index, struct kvs_error *err)
{
    struct reader r = {.w = f->w, .file = f->file, .size = f->size};
    const uint8_t *h;
    int rc;

    for (; (rc = reader_at(&r, f->at, SNAPSHOT_BLOCK_HEADER, &h, err)) == 0 && h != NULL; f->at++) {
        uint32_t stored_len = kvs_get_u32(h + 4), raw_len = kvs_get_u32(h + 8);
        uint32_t found = kvs_get_u32(h + 12);

        if (lengths_fit(stored_len, raw_len) && found >= *index &&
            found - *index <= (f->at - since) / SNAPSHOT_BLOCK_HEADER &&
            (raw_len > 0 ? stored_len > 0 : f->at + SNAPSHOT_BLOCK_HEADER == f->size)) {
            *index = found;
            break;
        }
    }
    f->at = h == NULL ? f->size : f->at;
    r.file = NULL;
    reader_close(&r);
    return rc;
}

/* Like read_block. If the header of the file is damaged, its codec is only the first guess. */
static int block_guess(struct file *f, uint32_t index, uint32_t codec_id, struct kvs_slice *ret_raw,
                       struct kvs_error *err)
{
    const struct kvs_host *host = f->w->host;
    uint64_t at = f->at;
    void *self = NULL;
    const void *codec = codec_by_id(f->w, codec_id, &self);
    int rc = read_block(f, index, codec, self, ret_raw, err);

    for (uint32_t i = 0; f->is_head_lost && (rc == KVS_EFORMAT || rc == KVS_ENOTFOUND) &&
                         host->each(host->ctx, KVS_KIND_COMPRESSION, i, NULL, &codec, &self) == 0;
         i++) {
        f->at = at;
        rc = read_block(f, index, codec, self, ret_raw, err);
    }
    return rc;
}

static int blocks_salvage(struct recovery *v, struct file *f, uint64_t stream, uint32_t codec_id,
                          struct kvs_error *err)
{
    uint64_t since = f->at;
    uint32_t next = 0;
    int rc = 0, has_ended = 0;

    while (rc == 0 && !has_ended) {
        struct kvs_slice raw = {NULL, 0};
        uint32_t index = next;
        uint64_t at;

        rc = block_find(f, since, &index, err);
        at = f->at;
        if (rc != 0 || at == f->size) {
            return rc != 0 ? rc : v->gap(v->arg, stream, f->size - since, err);
        }
        rc = block_guess(f, index, codec_id, &raw, err);
        if (rc == KVS_ECORRUPT) {
            f->at = at + 1;
            rc = 0;
            continue;
        }
        rc = rc != 0 || index == next ? rc : v->gap(v->arg, stream, at - since, err);
        rc = rc != 0 || raw.len == 0 ? rc : v->ops->snapshot_block(v->arg, stream, raw, err);
        has_ended = raw.len == 0;
        next = index + 1;
        since = f->at;
    }
    return rc;
}

int snapshot_remains(struct recovery *v, const char *path, uint64_t stream, uint64_t offset,
                     struct kvs_error *err)
{
    struct kvs_snapshot_info info = {.stream = stream, .offset = offset};
    struct file f = {.w = v->w};
    uint32_t codec_id = 0;
    int rc;

    (void)snprintf(f.path, sizeof f.path, "%s", path);
    rc = file_open_sized(v->w, path, KVS_FS_READ, &f.file, &f.size, err);
    rc = rc != 0 ? rc : read_head(&f, &info, &codec_id, err);
    if (rc == KVS_ECORRUPT) {
        info = (struct kvs_snapshot_info){.stream = stream, .offset = offset};
        f.is_head_lost = 1;
        f.at = 0;
        rc = 0;
    }
    rc = rc != 0 ? rc : v->gap(v->arg, stream, f.file == NULL ? KVS_GAP_ALL : 0, err);
    rc = rc != 0 ? rc : v->ops->snapshot_begin(v->arg, &info, err);
    rc = rc != 0 || f.file == NULL ? rc : blocks_salvage(v, &f, stream, codec_id, err);
    if (f.file != NULL) {
        v->w->host->fs->close(v->w->host->fs->ctx, f.file);
    }
    file_fini(&f);
    return rc != 0 ? rc : v->ops->snapshot_end(v->arg, stream, err);
}

/* ---- the directory --------------------------------------------------------------------------- */

struct listing {
    struct wal *w;
    struct snapshot_file *first; /* the newest file of each stream */
    int temporary;               /* removes unfinished files as well */
    int only_one;                /* removes all files of `stream`, and no others */
    uint64_t stream;
    struct kvs_error *err;
};

const char *snapshot_name_read(const char *name, uint64_t *ret_stream, uint64_t *ret_offset)
{
    return strlen(name) < 38 || !hex16(name, ret_stream) || name[16] != '-' ||
                   !hex16(name + 17, ret_offset) || strncmp(name + 33, ".snap", 5) != 0
               ? NULL
               : name + 38;
}

/* Returns 1 for the name of a snapshot, 2 for the same with ".tmp", otherwise 0. */
static int name_read(const char *name, uint64_t *ret_stream, uint64_t *ret_offset)
{
    const char *rest = snapshot_name_read(name, ret_stream, ret_offset);

    return rest == NULL ? 0 : rest[0] == '\0' ? 1 : strcmp(rest, ".tmp") == 0 ? 2 : 0;
}

static int find_visit(void *arg, const char *name)
{
    struct listing *l = arg;
    uint64_t stream, offset;
    struct snapshot_file *f = l->first;

    if (name_read(name, &stream, &offset) != 1 ||
        stream_map_get(&l->w->snapshots, stream) == STREAM_DROPPED) {
        return 0;
    }
    if (f != NULL && f->stream == stream) { /* names are sorted, so this one is newer */
        f->offset = offset;
        return 0;
    }
    f = kvs_xcalloc(l->w->host, &wal_memory, sizeof *f);
    f->stream = stream;
    f->offset = offset;
    f->next = l->first;
    l->first = f;
    return 0;
}

static int size_find(struct wal *w, struct snapshot_file *f, struct kvs_error *err)
{
    const struct kvs_fs *fs = w->host->fs;
    struct kvs_file *file = NULL;
    char path[80];
    int rc;

    snapshot_path(path, f->stream, f->offset, 0);
    rc = file_open_sized(w, path, KVS_FS_READ, &file, &f->size, err);
    if (rc == 0) {
        fs->close(fs->ctx, file);
    }
    return rc == KVS_ECORRUPT ? 0 : rc; /* read_one reports it */
}

int snapshots_find(struct recovery *v, struct snapshot_file **ret_list, struct kvs_error *err)
{
    const struct kvs_fs *fs = v->w->host->fs;
    struct listing l = {.w = v->w, .err = err};
    /* Make the names of the files durable, in case the server stopped before it did that. */
    int rc = fs->sync_dir(fs->ctx, "snapshots", err);

    rc = rc != 0 ? rc : fs->list(fs->ctx, "snapshots", find_visit, &l, err);
    for (struct snapshot_file *f = l.first; f != NULL && rc == 0; f = f->next) {
        rc = size_find(v->w, f, err);
        v->total_bytes += f->size;
    }
    *ret_list = l.first;
    return rc;
}

void snapshots_forget(struct recovery *v, struct snapshot_file *take_list)
{
    while (take_list != NULL) {
        struct snapshot_file *next = take_list->next;

        kvs_free(v->w->host, &wal_memory, take_list, sizeof *take_list);
        take_list = next;
    }
}

static int is_obsolete(const struct listing *l, int kind, uint64_t stream, uint64_t offset)
{
    if (l->only_one) {
        return kind == 1 && stream == l->stream;
    }
    return kind == 2 ? l->temporary : kind == 1 && offset < snapshot_offset(l->w, stream);
}

static int remove_visit(void *arg, const char *name)
{
    struct listing *l = arg;
    const struct kvs_fs *fs = l->w->host->fs;
    uint64_t stream = 0, offset = 0;
    int kind = name_read(name, &stream, &offset);
    char path[96];

    (void)snprintf(path, sizeof path, "snapshots/%.48s", name);
    return is_obsolete(l, kind, stream, offset) ? fs->remove(fs->ctx, path, l->err) : 0;
}

static int remove_all(struct listing *l)
{
    const struct kvs_fs *fs = l->w->host->fs;
    int rc = fs->list(fs->ctx, "snapshots", remove_visit, l, l->err);

    return rc != 0 ? rc : fs->sync_dir(fs->ctx, "snapshots", l->err);
}

int snapshots_remove(struct wal *w, uint64_t stream, struct kvs_error *err)
{
    return remove_all(&(struct listing){.w = w, .only_one = 1, .stream = stream, .err = err});
}

int snapshots_tidy(struct wal *w, int temporary, struct kvs_error *err)
{
    return remove_all(&(struct listing){.w = w, .temporary = temporary, .err = err});
}
