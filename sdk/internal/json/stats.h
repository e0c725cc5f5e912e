/* SPDX-License-Identifier: MIT
 *
 * D9: counts, sums, minima and maxima of some members of values, in groups. */
#ifndef JSON_STATS_H
#define JSON_STATS_H

#include "kvs/support.h"

#define STATS_GROUPS_MAX 1000u

struct stats;

/* Both texts are lists of paths, and one of them may be missing. These functions return NULL or 0
 * if their arena has failed, or else with the reason in *ret_detail. */
struct stats *stats_parse(struct kvs_arena *arena, struct kvs_slice of, struct kvs_slice group_by,
                          const char **ret_detail);
/* Must precede stats_add. The groups get their memory from this arena. */
int stats_begin(struct stats *s, struct kvs_arena *arena);
/* How much they have taken. */
uint64_t stats_size_bytes(const struct stats *s);
/* Takes a compact value, of which it needs only the members that it has the paths of. It is empty
 * for one that is not JSON. It must not be full. */
int stats_add(struct stats *s, struct kvs_slice value, const char **ret_detail);
int stats_is_full(const struct stats *s);
/* Appends the groups, as an array of JSON. */
void stats_put(const struct stats *s, struct kvs_buf *b);

#endif
