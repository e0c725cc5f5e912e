/* SPDX-License-Identifier: MIT
 *
 * B9: the traces of recent writes (traces.c), as backups have them. Each is a word of 32
 * hexadecimal digits and a space: 16 for the hash, 8 for the number and 8 for the second. */
#ifndef STORAGE_SAVED_H
#define STORAGE_SAVED_H

#include "partition.h"

#define TRACE_WORD_SIZE 33u

struct record;

/* How far the traces of a partition have been read. It begins zeroed. */
struct trace_walk {
    enum { WALK_DECISIONS, WALK_ANSWERS, WALK_QUEUE, WALK_DONE } stage;
    uint64_t offset, place;
};

/* Appends the next words, which may be none. In the end, they cover every request that the
 * partition recognized when the walk began, and still does. */
void partition_walk_traces(const struct partition *p, struct trace_walk *w, struct kvs_buf *b);
/* Returns whether a record of the log shows that a request was executed within the window. */
int record_trace(const struct partition *p, const struct record *r, char ret_word[TRACE_WORD_SIZE]);
/* Writes the traces that have not expired to the log, and calls wb->cb when they are committed.
 * Returns KVS_EINVAL if the words are malformed, and otherwise what partition_write would. */
int partition_adopt_traces(struct partition *p, struct kvs_slice words, struct write_batch *wb);

#endif
