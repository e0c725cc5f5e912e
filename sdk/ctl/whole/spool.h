/* SPDX-License-Identifier: MIT
 *
 * Temporary space, so that memory does not grow with a table or a file. Small amounts need no file.
 * The first error is kept, and later calls do nothing. */
#ifndef CTL_SPOOL_H
#define CTL_SPOOL_H

#include "frame/ctl.h"

struct spool {
    int fd, error;       /* fd is -1 until it is needed; error is an errno */
    int must_warn;       /* that the file is in memory, if it grows */
    uint64_t room;       /* what the file may take without crowding its disk or the memory */
    uint64_t flushed;    /* bytes in the file */
    struct kvs_buf tail; /* and those that follow */
};

void spool_init(struct spool *s);
void spool_fini(struct spool *s);

static inline uint64_t spool_size(const struct spool *s)
{
    return s->flushed + s->tail.len;
}

/* Whether its owner should make do with less, if it can. */
static inline int spool_is_crowded(const struct spool *s)
{
    return s->flushed > s->room;
}

void spool_append(struct spool *s, const void *bytes, size_t len);
/* Appends a range to a buffer. Returns 0 after an error. */
int spool_read(struct spool *s, uint64_t at, size_t len, struct kvs_buf *to);
/* Returns DONE, or REFUSED after printing the error. */
enum outcome spool_outcome(struct ctl *ctl, const struct spool *s);

struct sorted_record {
    struct kvs_slice key, tie, value;
};

/* Sorts records by key, and then by tie. */
struct sorter {
    struct spool spool;
    struct kvs_buf records; /* of the next run */
    size_t record_count;
    struct kvs_buf runs; /* a heap, once it is read */
    int is_read;
};

void sorter_init(struct sorter *s);
void sorter_fini(struct sorter *s);
void sorter_add(struct sorter *s, struct sorted_record record);
/* Nothing may be added after this. The record is valid until the next call. Returns 0 at the end,
 * or after an error of the spool. */
int sorter_next(struct sorter *s, struct sorted_record *ret);

#endif
