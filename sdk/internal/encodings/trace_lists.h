/* SPDX-License-Identifier: MIT
 *
 * The lists of traces in a backup, with which a restored table recognizes the retries of recent
 * writes (rule B9 of the storage service). A list has this form:
 *
 *   {"traces":"WORD WORD ","partition":3,"of":16,"until":1767225600000}
 *
 * Its words come from this partition among so many, and all have expired at `until`.
 *
 * The backup of a table in a single file has the lists at the end of its first line, where readers
 * that do not know them ignore them. That line can be long, so tabs divide it into *segments*, and
 * a reader needs to hold only one:
 *
 *   {"format":"kvs-table-1",..,"recent":[ TAB LIST TAB ,LIST TAB ]} */
#ifndef KVS_TRACE_LISTS_H
#define KVS_TRACE_LISTS_H

#include <jansson.h>

#include "kvs/support.h"

#define TABLE_FORMAT     "kvs-table-1"
#define RECENT_BEGIN     ",\"recent\":[\t"
#define RECENT_END       "]}\n"
#define TRACE_LIST_BEGIN "{\"traces\":\""

/* The partitions from `first` up to, and without, `end`. */
struct trace_reach {
    uint32_t first, end;
};

/* The length of the first segment of a file, with its tab. Returns 0 if the first line has no
 * lists, or if `text` ends before them. */
size_t head_segment_len(struct kvs_slice text);
/* Parses that segment, or a first line without lists. Returns NULL if it is not JSON. */
json_t *head_parse(struct kvs_slice text);
/* The list in a further segment. */
struct kvs_slice segment_list(struct kvs_slice segment);

int is_trace_list(struct kvs_slice line);
/* The member `until`, with which the text of a list ends. */
uint64_t trace_list_until(struct kvs_slice line);
/* The partitions of `copy` that need a list from a backup of the table `saved`. A trace does not
 * say which items its request had. So it goes to each partition that can have items of the one that
 * it comes from, and to all if the copy hashes its keys in another way. */
struct trace_reach trace_list_reach(const json_t *list, const json_t *saved, const json_t *copy);

#endif
