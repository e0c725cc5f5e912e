/* SPDX-License-Identifier: MIT
 *
 * See numbers.h. This is a file of its own because the JSON library and frame/ctl.h use some of the
 * same names. */
#include "items/numbers.h"

#include "json/arena_job.h"
#include "json/text.h"

struct kvs_slice numbers_add(struct kvs_arena *arena, struct kvs_slice a, struct kvs_slice b)
{
    char *sum = kvs_arena_xcalloc(arena, DECIMAL_SIZE);
    struct arena_job job;

    arena_job_init(&job, arena, UINT64_MAX);
    return kvs_slice(sum, decimals_add(&job.job, a, b, sum));
}

int numbers_compare(struct kvs_slice a, struct kvs_slice b)
{
    return decimals_compare(a, b);
}

struct kvs_slice number_normalize(struct kvs_arena *arena, struct kvs_slice number)
{
    struct list bytes = {0};
    struct arena_job job;

    arena_job_init(&job, arena, UINT64_MAX);
    decimal_normalize(&job.job, &bytes, number);
    return list_text(&bytes);
}
