/* SPDX-License-Identifier: MIT
 *
 * D9: counts, sums, minima and maxima of some members of values, in groups. */
#ifndef JSON_STATS_H
#define JSON_STATS_H

#include "kvs/support.h"

struct outline;
struct stats;

/* Both texts are lists of paths, and one of them may be missing. These functions return NULL or 0
 * if their arena has failed, or else with the reason in *ret_detail. */
struct stats *stats_parse(struct kvs_arena *arena, struct kvs_slice of, struct kvs_slice group_by,
                          const char **ret_detail);
/* Begins without any groups. They get their memory from this arena. */
int stats_begin(struct stats *s, struct kvs_arena *arena);
/* How much they have taken. */
uint64_t stats_size_bytes(const struct stats *s);
/* Takes a compact value, of which it needs only the members that it has the paths of. It is empty
 * for one that is not JSON. `outline` may be NULL. */
int stats_add(struct stats *s, struct kvs_slice value, struct outline *outline,
              const char **ret_detail);
uint32_t stats_group_count(const struct stats *s);
/* The size of the names and values of the groups, and of their longest numbers. */
uint64_t stats_text_bytes(const struct stats *s);
/* Appends the groups, as an array of JSON. Their order does not depend on the order in which they
 * were found, so every server gives the same response. Nothing can be added afterwards. */
void stats_put(struct stats *s, struct kvs_buf *b);

/* Appends the groups for stats_merge, which may run on another server. Each has its sized name, its
 * sized values as JSON, and a varint count. For each path, a varint count follows, and unless that
 * is 0, the sum, the minimum and the maximum as sized texts. */
void stats_pack(struct stats *s, struct kvs_buf *b);
/* Adds the groups of statistics with the same paths. Returns 0 if they are malformed, or memory is
 * short; then stats_parse has to begin anew. */
int stats_merge(struct stats *s, struct kvs_slice packed);

#endif
