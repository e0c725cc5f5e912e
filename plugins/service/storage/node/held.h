/* SPDX-License-Identifier: MIT
 *
 * The tables whose items an unfinished transaction holds for long, and the partitions that decide
 * those transactions. Heartbeats carry them to the metadata leader, which knows whether such a
 * partition can answer; see ../../metadata/status/held.c. */
#ifndef STORAGE_HELD_H
#define STORAGE_HELD_H

#include "service.h"

/* What one upkeep of a loop has found. There is one entry for each pair of tables. */
struct held {
    uint32_t count;
    uint64_t entries[HELD_MAX];
};

/* For each partition that the loop leads. */
void held_note(struct held *held, const struct table *t, const struct part *part);
void held_show(const struct loop *l, const struct held *held);
/* Returns [[table id, id of the home's table, its partition, whether it has lasted a minute]..], or
 * NULL if there are none. */
json_t *held_report(const struct storage *s);

#endif
