/* SPDX-License-Identifier: MIT
 *
 * Reads and writes the files of a backup, and temporary ones; see backup.h. */
#define _GNU_SOURCE /* memrchr */
#include <errno.h>
#include <fcntl.h>
#include <lz4.h>
#include <unistd.h>

#include "backup/backup.h"

#define LABEL_SIZE 160u

struct file file_of_table(struct ctl *ctl, const char *folder, const char *id, const char *table)
{
    struct file file =
        file_whole(textf(ctl, "%s/%s.%s", folder, table, *id == '\0' ? "ndjson" : "encrypted"));

    file.keys = *id == '\0' ? NULL : keys_given(ctl);
    file.label = textf(ctl, "%s %s", id, table);
    return file;
}

struct file file_of_traces(struct ctl *ctl, const char *folder, const char *id, const char *table)
{
    struct file file = file_of_table(ctl, folder, id, table);

    file.path = textf(ctl, "%s/%s.traces", folder, table);
    file.label = textf(ctl, "%s traces", file.label);
    return file;
}

static struct kvs_slice label_at(const struct file *file, uint64_t offset, char text[LABEL_SIZE])
{
    (void)snprintf(text, LABEL_SIZE, "%" PRIu64 " %s", offset, file->label);
    return kvs_slice_str(text);
}

/* ---- writing --------------------------------------------------------------------------------- */

static int write_all(struct file *file, struct kvs_slice bytes)
{
    for (size_t done = 0; done < bytes.len;) {
        ssize_t n = pwrite(file->fd, bytes.ptr + done, bytes.len - done, (off_t)(file->end + done));

        if (n < 0 && errno != EINTR) {
            return errno;
        }
        done += n < 0 ? 0 : (size_t)n;
    }
    file->end += bytes.len;
    return 0;
}

static struct kvs_slice pack(struct kvs_slice piece, struct kvs_buf *room)
{
    int size = (int)piece.len, most = LZ4_compressBound(size);
    char *to = kvs_buf_reserve(room, sizeof size + (size_t)most);

    need_memory(to != NULL);
    memcpy(to, &size, sizeof size);
    return kvs_slice(to, sizeof size +
                             (size_t)LZ4_compress_default(piece.ptr, to + sizeof size, size, most));
}

int file_append(struct file *file, struct kvs_slice bytes, size_t piece_bytes)
{
    char label[LABEL_SIZE];
    struct kvs_buf envelopes, block;
    int e = 0;

    if (file->keys == NULL) {
        return write_all(file, bytes);
    }
    kvs_buf_init(&envelopes, &ctl_heap, &ctl_memory);
    block = envelopes;
    if (file->is_packed && piece_bytes > FILE_PIECE_BYTES / 2) { /* a block may be larger */
        piece_bytes = FILE_PIECE_BYTES / 2;
    }
    for (size_t at = 0, len; at < bytes.len && e == 0; at += len) {
        len = bytes.len - at < piece_bytes ? bytes.len - at : piece_bytes;
        if (kvs_encrypt(file->keys, kvs_key_first(file->keys),
                        label_at(file, file->end + envelopes.len, label),
                        file->is_packed ? pack(kvs_slice(bytes.ptr + at, len), &block)
                                        : kvs_slice(bytes.ptr + at, len),
                        &envelopes, NULL) != 0) {
            e = ENOMEM;
        } else if (envelopes.len >= FILE_PIECE_BYTES / 4 || at + len == bytes.len) {
            e = write_all(file, kvs_buf_slice(&envelopes));
            kvs_buf_clear(&envelopes);
        }
    }
    kvs_buf_fini(&envelopes);
    kvs_buf_fini(&block);
    return e;
}

/* ---- reading --------------------------------------------------------------------------------- */

/* Appends at most `size` bytes from file->begin on. */
static int read_some(struct file *file, size_t size, struct kvs_buf *to)
{
    size_t wanted = file->end - file->begin < size ? (size_t)(file->end - file->begin) : size;
    ssize_t n = pread(file->fd, kvs_buf_reserve(to, wanted), wanted, (off_t)file->begin);

    if (n < 0) {
        return errno;
    }
    to->len += (size_t)n;
    file->begin += (size_t)n;
    file->end = n == 0 ? file->begin : file->end;
    return 0;
}

/* The block is one that this process has packed: nobody else has its key. */
static int unpack(const struct kvs_buf *block, struct kvs_buf *to)
{
    int size;

    memcpy(&size, block->ptr, sizeof size);
    if (LZ4_decompress_safe(block->ptr + sizeof size, kvs_buf_reserve(to, (size_t)size),
                            (int)(block->len - sizeof size), size) != size) {
        return EBADMSG;
    }
    to->len += (size_t)size;
    return 0;
}

int file_next(struct file *file, struct kvs_buf *to)
{
    char label[LABEL_SIZE];
    struct kvs_buf envelope, block;
    uint64_t at = file->begin;
    size_t size = KVS_ENVELOPE_HEAD_SIZE;
    int e = 0;

    if (file->keys == NULL) {
        return read_some(file, FILE_PIECE_BYTES, to);
    }
    kvs_buf_init(&envelope, &ctl_heap, &ctl_memory);
    block = envelope;
    while (e == 0 && envelope.len < size && size <= FILE_PIECE_BYTES + KVS_ENVELOPE_OVERHEAD &&
           file->begin < file->end) {
        e = read_some(file, size - envelope.len, &envelope);
        size = envelope.len < KVS_ENVELOPE_HEAD_SIZE ? size
                                                     : kvs_envelope_size(kvs_buf_slice(&envelope));
    }
    if (e == 0 && envelope.len > 0 &&
        kvs_decrypt(file->keys, file->path, label_at(file, at, label), kvs_buf_slice(&envelope),
                    file->is_packed ? &block : to, NULL) != 0) {
        e = EBADMSG; /* the manifest has the same key */
    }
    e = e == 0 && block.len > 0 ? unpack(&block, to) : e;
    kvs_buf_fini(&block);
    kvs_buf_fini(&envelope);
    return e;
}

static int read_pieces(struct file f, struct kvs_buf *b,
                       int (*take)(void *arg, struct kvs_slice lines), void *arg)
{
    const char line_end = f.is_segmented ? '\t' : '\n';
    int rc = 0;

    while (rc == 0 && f.begin < f.end) {
        size_t had = b->len;
        const char *eol;

        rc = file_next(&f, b);
        eol = rc != 0 || b->len == had ? NULL : memrchr(b->ptr + had, line_end, b->len - had);
        if (eol != NULL) {
            size_t whole = (size_t)(eol - b->ptr) + 1;

            rc = take(arg, kvs_slice(b->ptr, whole));
            kvs_buf_drop(b, whole);
        }
    }
    return rc != 0 || b->len == 0 ? rc : take(arg, kvs_buf_slice(b));
}

int file_read(const struct file *file, int (*take)(void *arg, struct kvs_slice lines), void *arg)
{
    struct file f = *file;
    struct kvs_buf b;
    int rc;

    f.fd = f.fd < 0 ? open(f.path, O_RDONLY | O_CLOEXEC) : f.fd;
    if (f.fd < 0) {
        return errno;
    }
    kvs_buf_init(&b, &ctl_heap, &ctl_memory);
    rc = read_pieces(f, &b, take, arg);
    kvs_buf_fini(&b);
    if (file->fd < 0) {
        (void)close(f.fd);
    }
    return rc;
}
