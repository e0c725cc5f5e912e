/* SPDX-License-Identifier: MIT
 *
 * Runs jobs side by side that mostly wait for distant storage.
 *
 * Only the thread with the baton runs, and it passes the baton on only while it waits for the
 * storage. So jobs need no locks, but what they share may change during any call of a store. */
#ifndef SERVICE_BACKUP_CREW_H
#define SERVICE_BACKUP_CREW_H

#include <pthread.h>

#include "archive/store.h"

#define CREW_MAX 16u /* jobs at the same time */

/* Takes the next job and runs it. Returns 0 if there is none. */
typedef int crew_job_fn(void *arg);

struct crew {
    const struct kvs_host *host;
    pthread_mutex_t baton; /* guards the rest */
    pthread_cond_t finished;
    struct crew_member {
        struct kvs_work work; /* must be the first member */
        struct kvs_queue *queue;
        struct crew *crew;
        uint32_t is_called;
    } members[CREW_MAX - 1];
    crew_job_fn *job; /* NULL outside crew_run */
    void *arg;
    uint32_t member_count, busy_count; /* without the caller of crew_run */
    uint32_t has_jobs;
};

/* It needs crew_stop even if this fails. */
int crew_start(struct crew *c, const struct kvs_host *host, struct kvs_error *err) KVS_MUST_CHECK;
void crew_stop(struct crew *c);
/* Returns when all jobs have ended. A job must not call it. */
void crew_run(struct crew *c, crew_job_fn *job, void *arg);
/* Between these two, other jobs run. */
void crew_pause(struct crew *c);
void crew_resume(struct crew *c);

/* shared.c. Replaces a store with one that all jobs may use. After a failure, it is unchanged. */
int store_share(struct crew *c, struct store **store, struct kvs_error *err) KVS_MUST_CHECK;

#endif
