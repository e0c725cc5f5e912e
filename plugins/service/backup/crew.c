/* SPDX-License-Identifier: MIT
 *
 * The threads of a crew; see crew.h. */
#include "crew.h"

static void work(struct crew *c)
{
    while (c->has_jobs && c->job(c->arg)) {
    }
    c->has_jobs = 0;
}

static void member_run(struct kvs_work *member)
{
    struct crew_member *m = (struct crew_member *)member;
    struct crew *c = m->crew;

    (void)pthread_mutex_lock(&c->baton);
    c->busy_count++;
    work(c);
    c->busy_count--;
    m->is_called = 0;
    (void)pthread_cond_signal(&c->finished);
    (void)pthread_mutex_unlock(&c->baton);
}

int crew_start(struct crew *c, const struct kvs_host *host, struct kvs_error *err)
{
    *c = (struct crew){
        .host = host, .baton = PTHREAD_MUTEX_INITIALIZER, .finished = PTHREAD_COND_INITIALIZER};
    for (; c->member_count < KVS_ARRAY_COUNT(c->members); c->member_count++) {
        struct crew_member *m = &c->members[c->member_count];
        int rc = host->queue_new(host->ctx, "archive", 0, &m->queue, err);

        if (rc != 0) {
            return rc;
        }
        m->crew = c;
        m->work.run = member_run;
    }
    return 0;
}

void crew_stop(struct crew *c)
{
    for (uint32_t i = 0; i < c->member_count; i++) {
        c->host->queue_free(c->host->ctx, c->members[i].queue);
    }
}

void crew_run(struct crew *c, crew_job_fn *job, void *arg)
{
    (void)pthread_mutex_lock(&c->baton);
    c->job = job;
    c->arg = arg;
    c->has_jobs = 1;
    work(c);
    while (c->busy_count > 0) {
        (void)pthread_cond_wait(&c->finished, &c->baton);
    }
    c->job = NULL;
    (void)pthread_mutex_unlock(&c->baton);
}

void crew_pause(struct crew *c)
{
    struct crew_member *idle = NULL;

    if (c->job == NULL) {
        return;
    }
    for (uint32_t i = 0; c->has_jobs && i < c->member_count && idle == NULL; i++) {
        idle = c->members[i].is_called ? NULL : &c->members[i];
    }
    if (idle != NULL) {
        idle->is_called = 1;
    }
    (void)pthread_mutex_unlock(&c->baton);
    if (idle != NULL) {
        c->host->queue_submit(c->host->ctx, idle->queue, &idle->work);
    }
}

void crew_resume(struct crew *c)
{
    if (c->job != NULL) { /* it does not change while a job has not ended */
        (void)pthread_mutex_lock(&c->baton);
    }
}
