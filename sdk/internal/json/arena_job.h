/* SPDX-License-Identifier: MIT
 *
 * A job in the dialect STRICT that has its memory from an arena, and stops after some work. */
#ifndef JSON_ARENA_JOB_H
#define JSON_ARENA_JOB_H

#include "job.h"

struct arena_job {
    struct job job;
    struct kvs_arena *arena;
    uint64_t spent, allowed; /* work */
};

static inline void *arena_job_alloc(void *owner, size_t size)
{
    return kvs_arena_alloc(((struct arena_job *)owner)->arena, size);
}

static inline int arena_job_is_exhausted(const struct arena_job *a)
{
    return a->spent > a->allowed;
}

static inline int arena_job_spend(void *owner, size_t work)
{
    struct arena_job *a = owner;

    a->spent += work;
    return !arena_job_is_exhausted(a);
}

static inline void arena_job_init(struct arena_job *a, struct kvs_arena *arena, uint64_t work_max)
{
    *a = (struct arena_job){
        .job = {.owner = a, .alloc = arena_job_alloc, .spend = arena_job_spend, .dialect = STRICT},
        .arena = arena,
        .allowed = work_max};
}

/* From now on, the job may do this much work. */
static inline void arena_job_allow(struct arena_job *a, uint64_t work)
{
    a->allowed = a->spent + a->job.work + work;
}

/* The error of the job, without its code word. */
static inline const char *arena_job_detail(const struct arena_job *a)
{
    return strchr(a->job.error, ' ') + 1;
}

#endif
