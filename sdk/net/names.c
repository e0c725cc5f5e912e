/* SPDX-License-Identifier: MIT
 *
 * Looks up host names; see kvs/names.h. */
#include "kvs/names.h"

#include <netdb.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "kvs/support.h"
#include "kvs/url.h"

#define FRESH_NS    1000000000u /* an older response is looked up again */
#define STALE_NS    1500000000u /* with an older one, a call waits for that, up to PATIENCE_MS */
#define PATIENCE_MS 100u

static const struct kvs_mem_tag TAG = {"transport.names"};

struct kvs_names_wait {
    struct kvs_task task;
    struct kvs_names_wait *next;
    const struct kvs_host *host;
    uint32_t loop;
    struct kvs_names_answer answer;
    struct kvs_names_answer stale; /* the result if `patience` ends first */
    struct kvs_timer *patience;
    /* Called on `loop` with the result. NULL: it was called, or the look-up was cancelled. */
    void (*cb)(void *arg, const struct kvs_names_answer *answer);
    void *arg;
};

struct entry {
    struct kvs_work work;
    struct entry *next;
    struct kvs_names *names;
    char host[KVS_NAMES_HOST_SIZE];
    struct kvs_names_answer known;  /* guarded by: lock; the last successful response */
    struct kvs_names_wait *waiting; /* guarded by: lock */
    uint64_t looked_ns;             /* guarded by: lock; when the last look-up ended */
    uint64_t began_ns;              /* guarded by: lock; when the last look-up was submitted */
    uint32_t looking, has_ended;    /* guarded by: lock */
};

struct kvs_names {
    const struct kvs_host *host;
    struct kvs_queue *queue;
    kvs_names_look_fn look;
    pthread_mutex_t lock;
    struct entry *entries; /* guarded by: lock */
};

static int system_look(const char *host, struct kvs_names_answer *ret)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *info = NULL;
    int rc = getaddrinfo(host, NULL, &hints, &info);

    for (struct addrinfo *at = rc == 0 ? info : NULL;
         at != NULL && ret->count < KVS_NAMES_ADDRESS_MAX; at = at->ai_next) {
        memcpy(&ret->addresses[ret->count].at, at->ai_addr, at->ai_addrlen);
        ret->addresses[ret->count++].len = at->ai_addrlen;
    }
    if (info != NULL) {
        freeaddrinfo(info);
    }
    return rc;
}

static void deliver(struct kvs_names_wait *w, const struct kvs_names_answer *answer)
{
    void (*cb)(void *arg, const struct kvs_names_answer *answer) = w->cb;

    kvs_names_forget(w);
    if (cb != NULL) {
        cb(w->arg, answer);
    }
}

static void on_impatient(void *arg)
{
    struct kvs_names_wait *w = arg;

    w->patience = NULL;
    deliver(w, &w->stale);
}

static void on_answer(struct kvs_task *task)
{
    struct kvs_names_wait *w = KVS_CONTAINER_OF(task, struct kvs_names_wait, task);
    const struct kvs_host *host = w->host;

    deliver(w, &w->answer);
    kvs_free(host, &TAG, w, sizeof *w);
}

/* Looks up a name. Runs on the queue's thread. */
static void on_look(struct kvs_work *work)
{
    struct entry *e = KVS_CONTAINER_OF(work, struct entry, work);
    struct kvs_names *n = e->names;
    struct kvs_names_answer answer = {.count = 0};
    struct kvs_names_wait *waiting;
    uint64_t now_ns;

    (void)n->look(e->host, &answer);
    now_ns = kvs_mono_ns(n->host);
    (void)pthread_mutex_lock(&n->lock);
    if (answer.count > 0) {
        e->known = answer;
    }
    answer = e->known;
    waiting = e->waiting;
    e->waiting = NULL;
    e->looking = 0;
    e->has_ended = 1;
    e->looked_ns = now_ns;
    (void)pthread_mutex_unlock(&n->lock);
    while (waiting != NULL) {
        struct kvs_names_wait *w = waiting;

        waiting = w->next;
        w->answer = answer;
        w->task.run = on_answer;
        kvs_post(n->host, w->loop, &w->task);
    }
}

static struct entry *entry_new(struct kvs_names *n, const char *host)
{
    struct entry *e =
        strlen(host) < KVS_NAMES_HOST_SIZE ? kvs_xcalloc(n->host, &TAG, sizeof *e) : NULL;

    if (e != NULL) {
        memcpy(e->host, host, strlen(host) + 1);
        e->names = n;
        e->work.run = on_look;
        e->work.reply_loop = KVS_LOOP_NONE;
    }
    return e;
}

static struct entry *entry_of_locked(struct kvs_names *n, const char *host)
{
    struct entry *e = n->entries;

    while (e != NULL && strcmp(e->host, host) != 0) {
        e = e->next;
    }
    return e;
}

/* Finds or creates the entry of a name. Entries are never removed. Returns NULL if out of
 * memory. */
static struct entry *entry_of(struct kvs_names *n, const char *host)
{
    struct entry *e, *fresh;

    (void)pthread_mutex_lock(&n->lock);
    e = entry_of_locked(n, host);
    (void)pthread_mutex_unlock(&n->lock);
    fresh = e == NULL ? entry_new(n, host) : NULL;
    if (fresh == NULL) {
        return e;
    }
    (void)pthread_mutex_lock(&n->lock);
    e = entry_of_locked(n, host); /* another loop may have added it in the meantime */
    if (e == NULL) {
        fresh->next = n->entries;
        n->entries = fresh;
    }
    (void)pthread_mutex_unlock(&n->lock);
    if (e != NULL) {
        kvs_free(n->host, &TAG, fresh, sizeof *fresh);
    }
    return e == NULL ? fresh : e;
}

/* Returns 1 with the last response in *ret. If a look-up has to end first, adds w to the entry's
 * list `waiting` and returns 0. Sets *ret_submit if the caller has to start a new look-up. */
static int find_locked(struct entry *e, struct kvs_names_answer *ret, struct kvs_names_wait *w,
                       uint64_t now_ns, uint64_t patience_ms, int *ret_submit)
{
    int is_worth_waiting;

    *ret_submit = !e->looking && (!e->has_ended || now_ns > e->looked_ns + FRESH_NS);
    if (*ret_submit) {
        e->looking = 1;
        e->began_ns = now_ns;
    }
    is_worth_waiting =
        e->known.count == 0 || (patience_ms > 0 && now_ns > e->looked_ns + STALE_NS &&
                                now_ns < e->began_ns + patience_ms * 1000000u);
    if (!e->looking || !is_worth_waiting) {
        *ret = e->known;
        return 1;
    }
    w->stale = e->known;
    w->next = e->waiting;
    e->waiting = w;
    return 0;
}

static int find(struct kvs_names *n, const char *host, uint64_t patience_ms,
                struct kvs_names_answer *ret,
                void (*cb)(void *arg, const struct kvs_names_answer *answer), void *arg,
                struct kvs_names_wait **ret_wait)
{
    struct addrinfo hints = {.ai_flags = AI_NUMERICHOST, .ai_socktype = SOCK_STREAM}, *info = NULL;
    struct kvs_names_wait *w;
    struct entry *e;
    int filled = -1, submit = 0;

    memset(ret, 0, sizeof *ret);
    if (getaddrinfo(host, NULL, &hints, &info) == 0) {
        memcpy(&ret->addresses[0].at, info->ai_addr, info->ai_addrlen);
        ret->addresses[0].len = info->ai_addrlen;
        ret->count = 1;
        freeaddrinfo(info);
        return 1;
    }
    w = kvs_xcalloc(n->host, &TAG, sizeof *w);
    *w = (struct kvs_names_wait){
        .host = n->host, .loop = n->host->loop_current(n->host->ctx), .cb = cb, .arg = arg};
    e = entry_of(n, host);
    if (e != NULL) {
        uint64_t now_ns = kvs_mono_ns(n->host);

        /* No function of the host table is called while this lock is held. */
        (void)pthread_mutex_lock(&n->lock);
        filled = find_locked(e, ret, w, now_ns, patience_ms, &submit);
        (void)pthread_mutex_unlock(&n->lock);
    }
    if (submit) {
        n->host->queue_submit(n->host->ctx, n->queue, &e->work);
    }
    if (filled != 0) {
        kvs_free(n->host, &TAG, w, sizeof *w);
        return filled;
    }
    if (w->stale.count > 0) {
        w->patience = n->host->timer_start(n->host->ctx, patience_ms, 0, on_impatient, w);
    }
    *ret_wait = w;
    return 0;
}

int kvs_names_find(struct kvs_names *n, const char *host, struct kvs_names_answer *ret,
                   void (*cb)(void *arg, const struct kvs_names_answer *answer), void *arg,
                   struct kvs_names_wait **ret_wait)
{
    return find(n, host, 0, ret, cb, arg, ret_wait);
}

int kvs_names_find_fresh(struct kvs_names *n, const char *host, uint64_t timeout_ms,
                         struct kvs_names_answer *ret,
                         void (*cb)(void *arg, const struct kvs_names_answer *answer), void *arg,
                         struct kvs_names_wait **ret_wait)
{
    int is_short = timeout_ms != 0 && timeout_ms / 4 < PATIENCE_MS;

    return find(n, host, is_short ? timeout_ms / 4 : PATIENCE_MS, ret, cb, arg, ret_wait);
}

int kvs_names_split(const char *url, char host[KVS_NAMES_HOST_SIZE], char port[8])
{
    struct kvs_url parts = kvs_url_split(url);

    if (parts.host.len == 0 || parts.host.len >= KVS_NAMES_HOST_SIZE || parts.port.len > 5) {
        return KVS_EINVAL;
    }
    (void)snprintf(host, KVS_NAMES_HOST_SIZE, "%.*s", (int)parts.host.len, parts.host.ptr);
    (void)snprintf(port, 8, "%.*s", (int)parts.port.len,
                   parts.port.ptr == NULL ? "" : parts.port.ptr);
    return 0;
}

void kvs_names_forget(struct kvs_names_wait *wait)
{
    wait->cb = NULL;
    kvs_timer_end(wait->host, &wait->patience);
}

struct kvs_names *kvs_names_new(const struct kvs_host *host, kvs_names_look_fn look,
                                struct kvs_error *err)
{
    struct kvs_names *n = kvs_xcalloc(host, &TAG, sizeof *n);

    n->host = host;
    n->look = look == NULL ? system_look : look;
    if (host->queue_new(host->ctx, "names", 1, &n->queue, err) != 0) {
        kvs_free(host, &TAG, n, sizeof *n);
        return NULL;
    }
    (void)pthread_mutex_init(&n->lock, NULL);
    return n;
}

void kvs_names_free(struct kvs_names *n)
{
    if (n == NULL) {
        return;
    }
    n->host->queue_free(n->host->ctx, n->queue);
    while (n->entries != NULL) {
        struct entry *e = n->entries;

        n->entries = e->next;
        while (e->waiting != NULL) {
            struct kvs_names_wait *w = e->waiting;

            e->waiting = w->next;
            kvs_free(n->host, &TAG, w, sizeof *w);
        }
        kvs_free(n->host, &TAG, e, sizeof *e);
    }
    (void)pthread_mutex_destroy(&n->lock);
    kvs_free(n->host, &TAG, n, sizeof *n);
}
