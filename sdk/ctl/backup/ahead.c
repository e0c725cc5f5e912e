/* SPDX-License-Identifier: MIT
 *
 * Fetches files of changes before they are needed; see archived.h. A day has thousands of small
 * ones, so a restore that fetched them one by one would spend its time waiting for the storage.
 *
 * The files take turns among AHEAD_COUNT lanes. Each lane has a thread and a store, and holds one
 * file as it is stored. A lane that cannot have these fetches its files when they are needed. */
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>

#include "backup/archived.h"

struct lane {
    struct store *store; /* NULL: the lane has no thread */
    pthread_t thread;
    sem_t asked, fetched;
    /* These belong to the thread from `asked` to `fetched`. */
    char path[STORE_NAME_SIZE]; /* "": the thread ends */
    struct kvs_buf frame;
    struct kvs_error err;
    int rc;
};

struct ahead {
    struct archive *a;
    const struct stretch *stretch;
    uint64_t next; /* the number of the file that is needed next */
    struct lane lanes[AHEAD_COUNT];
};

static void wait_for(sem_t *s)
{
    while (sem_wait(s) != 0) {
    }
}

static void *lane_run(void *arg)
{
    struct lane *l = arg;

    for (wait_for(&l->asked); l->path[0] != '\0'; wait_for(&l->asked)) {
        l->rc = store_get(l->store, l->path, &l->frame, &l->err);
        (void)sem_post(&l->fetched);
    }
    return NULL;
}

/* Gives a file to its lane. One beyond the last ends the thread. */
static void ask(struct ahead *h, uint64_t number)
{
    struct lane *l = &h->lanes[number % AHEAD_COUNT];

    l->path[0] = '\0';
    if (number < h->stretch->end) {
        (void)series_changes(&h->stretch->series, number, l->path);
    }
    (void)sem_post(&l->asked);
}

struct ahead *ahead_start(struct archive *a, const struct stretch *s, uint64_t first)
{
    struct ahead *h = kvs_arena_alloc(&a->ctl->arena, sizeof *h);
    sigset_t all, before;

    *h = (struct ahead){.a = a, .stretch = s, .next = first};
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before); /* signals are for the main thread */
    for (uint64_t number = first; number < first + AHEAD_COUNT; number++) {
        struct lane *l = &h->lanes[number % AHEAD_COUNT];
        struct store **twin = &a->twins[number % AHEAD_COUNT];

        kvs_buf_init(&l->frame, &ctl_heap, &ctl_memory);
        (void)sem_init(&l->asked, 0, 0);
        (void)sem_init(&l->fetched, 0, 0);
        if (number < s->end && (*twin != NULL || store_open_twin(a->store, twin, &l->err) == 0)) {
            l->store = *twin;
            if (pthread_create(&l->thread, NULL, lane_run, l) != 0) {
                l->store = NULL;
            }
        }
        ask(h, number);
    }
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    return h;
}

int ahead_next(struct ahead *h, json_t **ret_head, struct kvs_buf *lines, struct kvs_error *err)
{
    struct lane *l = &h->lanes[h->next % AHEAD_COUNT];
    int rc;

    if (l->store != NULL) {
        wait_for(&l->fetched);
    } else {
        l->rc = store_get(h->a->store, l->path, &l->frame, &l->err);
    }
    *err = l->err;
    rc =
        archive_decode(h->a->store, l->path, l->rc, kvs_buf_slice(&l->frame), ret_head, lines, err);
    ask(h, h->next++ + AHEAD_COUNT);
    return rc;
}

void ahead_stop(struct ahead *take_h)
{
    for (struct lane *l = take_h->lanes; l < take_h->lanes + AHEAD_COUNT; l++) {
        if (l->store != NULL && l->path[0] != '\0') {
            wait_for(&l->fetched);
            l->path[0] = '\0';
            (void)sem_post(&l->asked);
        }
        if (l->store != NULL) {
            (void)pthread_join(l->thread, NULL);
        }
        (void)sem_destroy(&l->asked);
        (void)sem_destroy(&l->fetched);
        kvs_buf_fini(&l->frame);
    }
}
