/* SPDX-License-Identifier: MIT
 *
 * Writes an RDB file of version 9; see rdb_file.h. The checksum is computed by reading it again.
 *
 * That version has no place for the highest deleted ID of a stream, nor for its counts of entries
 * added and read. A file with libraries gets version 10, the first that has them. One with the
 * deadlines of fields has version 12 of Redis, or 80 of Valkey, which cannot read each other's. */
#include <errno.h>
#include <unistd.h>

#include "redis/rdb_file.h"

#define FLUSH_BYTES (1u << 20)

struct file {
    struct rdb_writer w; /* must be first */
    int fd, error, has_libraries;
    uint32_t db; /* UINT32_MAX before the first key */
    uint64_t key_at;
    int is_lost; /* the current key */
};

static void write_at(struct rdb_writer *w, uint64_t at, const char *bytes, size_t len)
{
    struct file *f = (struct file *)w;

    while (len > 0 && f->error == 0) {
        ssize_t n = pwrite(f->fd, bytes, len, (off_t)at);

        f->error = n < 0 ? errno : 0;
        n = n < 0 ? 0 : n;
        at += (uint64_t)n;
        bytes += n;
        len -= (size_t)n;
    }
}

static void flush(struct file *f)
{
    f->error = f->w.out.failed ? EINVAL : f->error;
    write_at(&f->w, f->w.flushed, f->w.out.ptr, f->w.out.len);
    f->w.flushed += f->w.out.len;
    kvs_buf_clear(&f->w.out);
}

static void on_begin(struct sink *s, const struct key *key)
{
    struct file *f = (struct file *)s;
    struct kvs_buf *out = &f->w.out;

    if (key->db != f->db && key->kind != KIND_LIBRARY) {
        kvs_buf_u8(out, RDB_DATABASE);
        rdb_put_length(out, f->db = key->db);
    }
    f->key_at = f->w.flushed + out->len;
    f->is_lost = 0;
    f->has_libraries |= key->kind == KIND_LIBRARY;
    if (key->expires_ms != 0 && key->kind != KIND_LIBRARY) {
        kvs_buf_u8(out, RDB_DEADLINE_MS);
        kvs_buf_u64(out, key->expires_ms);
    }
    rdb_write_begin(&f->w, key);
}

static void on_part(struct sink *s, enum part part, const struct kvs_slice *words, size_t count)
{
    struct file *f = (struct file *)s;

    rdb_write_part(&f->w, part, words, count);
    if (f->w.out.len >= FLUSH_BYTES) {
        flush(f);
    }
}

static void on_lose(struct sink *s, enum loss loss)
{
    (void)loss;
    ((struct file *)s)->is_lost = 1;
}

static int on_end(struct sink *s)
{
    struct file *f = (struct file *)s;

    if (!rdb_write_end(&f->w) || f->is_lost) {
        rdb_cut_back(&f->w, f->key_at);
    }
    return f->error == 0;
}

struct sink *rdb_file_new(int fd, int is_for_newer, enum rdb_code deadlines_code)
{
    struct file *f = kvs_xcalloc(&ctl_heap, &ctl_memory, sizeof *f);

    f->w = (struct rdb_writer){.sink = {on_begin, on_part, on_lose, on_end},
                               .user = {.host = &ctl_heap, .tag = &ctl_memory},
                               .is_for_newer = is_for_newer,
                               .deadlines_code = deadlines_code,
                               .amend = write_at};
    f->fd = fd;
    f->db = UINT32_MAX;
    rdb_writer_init(&f->w);
    kvs_buf_append_str(&f->w.out, "REDIS0000");
    return &f->w.sink;
}

static const char *signature_of(const struct file *f)
{
    if (f->w.deadlines_code != 0) {
        return f->w.deadlines_code == RDB_HASH_DEADLINES ? "REDIS0012" : "VALKEY080";
    }
    return f->has_libraries ? "REDIS0010" : "REDIS0009";
}

int rdb_file_end(struct sink *take_sink)
{
    struct file *f = (struct file *)take_sink;
    char *chunk = buf_room(&f->w.node, FLUSH_BYTES);
    uint64_t crc = 0;
    ssize_t n = 0;
    int error;

    kvs_buf_u8(&f->w.out, RDB_END);
    flush(f);
    write_at(&f->w, 0, signature_of(f), 9);
    f->error = f->error != 0 || ftruncate(f->fd, (off_t)f->w.flushed) == 0 ? f->error : errno;
    for (off_t at = 0; f->error == 0 && (n = pread(f->fd, chunk, FLUSH_BYTES, at)) > 0; at += n) {
        crc = rdb_crc(crc, chunk, (size_t)n);
    }
    f->error = n < 0 ? errno : f->error;
    kvs_buf_u64(&f->w.out, crc);
    flush(f);
    error = f->error != 0 || fsync(f->fd) == 0 ? f->error : errno;
    rdb_writer_fini(&f->w);
    kvs_free(&ctl_heap, &ctl_memory, f, sizeof *f);
    return error;
}
