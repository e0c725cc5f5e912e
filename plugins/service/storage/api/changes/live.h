/* SPDX-License-Identifier: MIT
 *
 * The line that a live query has for an item in its result; see live.c. Lists write such lines,
 * too, for the live queries with a limit. */
#ifndef STORAGE_LIVE_H
#define STORAGE_LIVE_H

#include "api/api.h"

/* With this as its header Accept, a list or query returns NDJSON with such lines. */
#define MEDIA_LIVE_LINES "application/vnd.kvs.live-lines"

struct live_line {
    struct partition *p;
    const struct item_view *item;
    uint32_t first_id; /* of the table */
    uint32_t with_value;
    struct kvs_slice selected;  /* ptr is NULL without `select` */
    struct kvs_slice sort;      /* a position, without the head of its span */
    struct kvs_slice sort_desc; /* may be empty */
};

/* Appends it without a line feed. */
void live_line_put(struct kvs_buf *out, const struct storage *s, const struct live_line *line);

#endif
