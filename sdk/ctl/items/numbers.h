/* SPDX-License-Identifier: MIT
 *
 * Exact arithmetic with the numbers of JSON, as servers do it. Results are in the arena. */
#ifndef CTL_NUMBERS_H
#define CTL_NUMBERS_H

#include "kvs/support.h"

struct kvs_slice numbers_add(struct kvs_arena *arena, struct kvs_slice a, struct kvs_slice b);
int numbers_compare(struct kvs_slice a, struct kvs_slice b); /* the sign of a - b */
/* Returns bytes that equal numbers share, such as 1.5 and 1.50. */
struct kvs_slice number_normalize(struct kvs_arena *arena, struct kvs_slice number);

#endif
