/* SPDX-License-Identifier: MIT
 *
 * Keeps a restore from timing out while kvsctl reads files or waits; see restore.h. */
#include <errno.h>
#include <pthread.h>
#include <time.h>

#include "restore/restore.h"

#define EVERY_S 2

struct pulse {
    struct kvs_client *client;
    const char *path;
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t ending;
    int has_ended; /* guarded by: lock */
};

/* Returns 0 once it has ended. */
static int pause_for_next(struct pulse *p)
{
    const struct timespec until = {.tv_sec = time(NULL) + EVERY_S};
    int goes_on;

    (void)pthread_mutex_lock(&p->lock);
    while (!p->has_ended && pthread_cond_timedwait(&p->ending, &p->lock, &until) != ETIMEDOUT) {
    }
    goes_on = !p->has_ended;
    (void)pthread_mutex_unlock(&p->lock);
    return goes_on;
}

static void *pulse_run(void *arg)
{
    struct pulse *p = arg;
    const struct kvs_ask ask = {.path = p->path, .timeout_ms = EVERY_S * UINT64_C(1000)};

    while (pause_for_next(p)) {
        struct kvs_result *result = NULL;

        (void)kvs_ask_run(p->client, &ask, &result); /* the restore notices what is wrong */
        kvs_result_free(result);
    }
    return NULL;
}

struct pulse *pulse_begin(struct ctl *ctl, const char *path)
{
    struct pulse *p = kvs_arena_alloc(&ctl->arena, sizeof *p);

    *p = (struct pulse){.client = session_client_new(ctl),
                        .path = path,
                        .lock = PTHREAD_MUTEX_INITIALIZER,
                        .ending = PTHREAD_COND_INITIALIZER};
    /* Without a client, as when the token came from a pipe, progress alone keeps it alive. */
    need_memory(p->client == NULL || pthread_create(&p->thread, NULL, pulse_run, p) == 0);
    return p;
}

void pulse_end(struct pulse *p)
{
    (void)pthread_mutex_lock(&p->lock);
    p->has_ended = 1;
    (void)pthread_cond_signal(&p->ending);
    (void)pthread_mutex_unlock(&p->lock);
    if (p->client != NULL) {
        (void)pthread_join(p->thread, NULL);
        kvs_client_free(p->client);
    }
}
