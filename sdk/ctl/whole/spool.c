/* SPDX-License-Identifier: MIT
 *
 * See spool.h. */
#define _GNU_SOURCE /* memfd_create */
#include "whole/spool.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "kvs/binary.h"

#define TAIL_BYTES   (512u << 10)
#define QUIET_BYTES  (16u << 20)
#define MEMORY_ROOM  (2u << 20)
#define DISK_SHARE   4u /* of what is free: a command has several spools */
#define RUN_BYTES    (4u << 20)
#define WINDOW_BYTES (4u << 10) /* read from a run at a time */
#define SIZES_BYTES  (3 * sizeof(uint32_t))

void spool_init(struct spool *s)
{
    *s = (struct spool){.fd = -1};
    kvs_buf_init(&s->tail, &ctl_heap, &ctl_memory);
}

void spool_fini(struct spool *s)
{
    if (s->fd >= 0) {
        (void)close(s->fd);
    }
    kvs_buf_fini(&s->tail);
}

static uint64_t room_of(int fd)
{
    struct statvfs disk;

    if (fd < 0) {
        return MEMORY_ROOM;
    }
    return fstatvfs(fd, &disk) != 0 || disk.f_blocks == 0
               ? UINT64_MAX
               : (uint64_t)disk.f_bavail * disk.f_frsize / DISK_SHARE;
}

static void file_prepare(struct spool *s)
{
    if (s->fd < 0) {
        s->fd = temporary_try();
        if (s->fd >= 0 && room_of(s->fd) < RUN_BYTES) { /* a nearly full disk counts as none */
            (void)close(s->fd);
            s->fd = -1;
        }
        s->must_warn = s->fd < 0;
        s->room = room_of(s->fd);
        s->fd = s->fd < 0 ? memfd_create("kvsctl", MFD_CLOEXEC) : s->fd;
        need_memory(s->fd >= 0);
    }
    if (s->must_warn && s->flushed > QUIET_BYTES) {
        s->must_warn = 0;
        (void)fputs("kvsctl: warning: no temporary file can be created, so the data is held in "
                    "memory. Set TMPDIR to a folder with room for it\n",
                    stderr);
    }
}

void spool_append(struct spool *s, const void *bytes, size_t len)
{
    kvs_buf_append(&s->tail, bytes, len);
    if (s->tail.len < TAIL_BYTES) {
        return;
    }
    file_prepare(s);
    for (size_t done = 0; s->error == 0 && done < s->tail.len;) {
        ssize_t n = write(s->fd, s->tail.ptr + done, s->tail.len - done);

        s->error = n < 0 && errno != EINTR ? errno : 0;
        done += n < 0 ? 0 : (size_t)n;
    }
    s->flushed += s->tail.len;
    kvs_buf_clear(&s->tail);
}

int spool_read(struct spool *s, uint64_t at, size_t len, struct kvs_buf *to)
{
    while (s->error == 0 && len > 0 && at < s->flushed) {
        ssize_t n = pread(s->fd, kvs_buf_reserve(to, len), len, (off_t)at);

        if (n > 0) {
            to->len += (size_t)n;
            at += (size_t)n;
            len -= (size_t)n;
        } else if (n == 0 || errno != EINTR) {
            s->error = n == 0 ? EIO : errno;
        }
    }
    if (s->error == 0 && len > 0) {
        kvs_buf_append(to, s->tail.ptr + (at - s->flushed), len);
    }
    return s->error == 0;
}

enum outcome spool_outcome(struct ctl *ctl, const struct spool *s)
{
    return s->error == 0 ? DONE
                         : fail(ctl, REFUSED,
                                "a temporary file cannot be used: %s. Set TMPDIR to a folder with "
                                "room for the data",
                                strerror(s->error));
}

/* ---- sorting --------------------------------------------------------------------------------- */

/* A sorted range of the spool. A record is the u32 lengths of its three members, and then these. */
struct run {
    uint64_t at, end;      /* of what is not in the window yet */
    struct kvs_buf window; /* from `taken` on it has the next record, at least up to its value */
    size_t taken;
};

static struct sorted_record record_at(const char *at)
{
    struct sorted_record r = {.key = kvs_slice(at + SIZES_BYTES, kvs_get_u32(at))};

    r.tie = kvs_slice(r.key.ptr + r.key.len, kvs_get_u32(at + sizeof(uint32_t)));
    r.value = kvs_slice(r.tie.ptr + r.tie.len, kvs_get_u32(at + 2 * sizeof(uint32_t)));
    return r;
}

static size_t size_at(const char *at, int with_value)
{
    return SIZES_BYTES + kvs_get_u32(at) + kvs_get_u32(at + sizeof(uint32_t)) +
           (with_value ? kvs_get_u32(at + 2 * sizeof(uint32_t)) : 0);
}

static int records_compare(const char *a, const char *b)
{
    int order = kvs_slice_cmp(record_at(a).key, record_at(b).key);

    return order != 0 ? order : kvs_slice_cmp(record_at(a).tie, record_at(b).tie);
}

static int by_record(const void *a, const void *b)
{
    return records_compare(*(const char *const *)a, *(const char *const *)b);
}

static struct run *run_at(const struct sorter *s, size_t index)
{
    return (struct run *)(void *)s->runs.ptr + index;
}

static size_t run_count(const struct sorter *s)
{
    return s->runs.len / sizeof(struct run);
}

void sorter_init(struct sorter *s)
{
    *s = (struct sorter){0};
    spool_init(&s->spool);
    s->records = s->runs = s->spool.tail;
}

void sorter_fini(struct sorter *s)
{
    for (size_t i = 0; i < run_count(s); i++) {
        kvs_buf_fini(&run_at(s, i)->window);
    }
    kvs_buf_fini(&s->runs);
    kvs_buf_fini(&s->records);
    spool_fini(&s->spool);
}

static void run_write(struct sorter *s)
{
    const char **sorted = calloc(s->record_count, sizeof *sorted), *at = s->records.ptr;
    struct run run = {.at = spool_size(&s->spool), .end = spool_size(&s->spool) + s->records.len};

    need_memory(sorted != NULL);
    for (size_t i = 0; i < s->record_count; i++, at += size_at(at, 1)) {
        sorted[i] = at;
    }
    qsort(sorted, s->record_count, sizeof *sorted, by_record);
    for (size_t i = 0; i < s->record_count; i++) {
        spool_append(&s->spool, sorted[i], size_at(sorted[i], 1));
    }
    free(sorted);
    kvs_buf_init(&run.window, &ctl_heap, &ctl_memory);
    kvs_buf_append(&s->runs, &run, sizeof run);
    kvs_buf_clear(&s->records);
    s->record_count = 0;
}

void sorter_add(struct sorter *s, struct sorted_record record)
{
    const struct kvs_slice members[] = {record.key, record.tie, record.value};

    for (size_t i = 0; i < KVS_ARRAY_COUNT(members); i++) {
        kvs_buf_u32(&s->records, (uint32_t)members[i].len);
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(members); i++) {
        kvs_buf_append(&s->records, members[i].ptr, members[i].len);
    }
    s->record_count++;
    if (s->records.len >= RUN_BYTES) {
        run_write(s);
    }
}

static const char *next_of(const struct run *run)
{
    return run->window.ptr + run->taken;
}

/* Makes the window reach this far into the next record. */
static int run_reach(struct sorter *s, struct run *run, size_t size)
{
    size_t len = size > WINDOW_BYTES ? size : WINDOW_BYTES, left = run->window.len - run->taken;

    if (left >= size) {
        return 1;
    }
    run->at -= left;
    run->taken = 0;
    kvs_buf_fini(&run->window); /* it may have had a large record */
    len = len < run->end - run->at ? len : (size_t)(run->end - run->at);
    run->at += len;
    return spool_read(&s->spool, run->at - len, len, &run->window);
}

/* Reads the next key of a run, and moves that down the heap. */
static void run_sink(struct sorter *s, size_t at)
{
    struct run *top = run_at(s, at), run;

    if (s->spool.error != 0 || !run_reach(s, top, SIZES_BYTES) ||
        !run_reach(s, top, size_at(next_of(top), 0))) {
        return;
    }
    run = *top;
    for (size_t child = 2 * at + 1; child < run_count(s); at = child, child = 2 * at + 1) {
        child += child + 1 < run_count(s) &&
                 records_compare(next_of(run_at(s, child + 1)), next_of(run_at(s, child))) < 0;
        if (records_compare(next_of(run_at(s, child)), next_of(&run)) >= 0) {
            break;
        }
        *run_at(s, at) = *run_at(s, child);
    }
    *run_at(s, at) = run;
}

int sorter_next(struct sorter *s, struct sorted_record *ret)
{
    size_t unsunk = 1;
    struct run *top;

    if (!s->is_read && s->record_count > 0) {
        run_write(s);
    }
    if (run_count(s) == 0 || s->spool.error != 0) {
        return 0;
    }
    top = run_at(s, 0);
    if (!s->is_read) {
        s->is_read = 1;
        kvs_buf_fini(&s->records);
        unsunk = run_count(s);
    } else if (top->taken == top->window.len && top->at == top->end) {
        kvs_buf_fini(&top->window);
        s->runs.len -= sizeof *top;
        if (run_count(s) == 0) {
            return 0;
        }
        *top = *run_at(s, run_count(s));
    }
    while (unsunk > 0) {
        run_sink(s, --unsunk);
    }
    if (s->spool.error != 0 || !run_reach(s, top, size_at(next_of(top), 1))) {
        return 0;
    }
    *ret = record_at(next_of(top));
    top->taken += size_at(next_of(top), 1);
    return 1;
}
