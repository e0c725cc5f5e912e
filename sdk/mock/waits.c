/* SPDX-License-Identifier: MIT
 *
 * Suspended requests on the fake host, and the drain of a service, which resumes them. All plugins
 * share one host table here, so a request tells to which service it belongs. */
#include <stdlib.h>

#include "mock_private.h"

struct service {
    LIST_ENTRY(service) others;
    struct kvs_mock *mock;
    const void *self;
    struct kvs_waits waits[MOCK_LOOP_MAX];
    /* After its drain. */
    struct kvs_task drained;
    void (*done)(void *arg);
    void *arg;
};

static struct service *service_find(const struct kvs_mock *m, const void *self)
{
    struct service *s = LIST_FIRST(&m->services);

    while (s != NULL && s->self != self) {
        s = LIST_NEXT(s, others);
    }
    return s;
}

static struct service *service_of(struct kvs_mock *m, const void *self)
{
    struct service *s = service_find(m, self);

    if (s == NULL) {
        s = mock_need(calloc(1, sizeof *s));
        s->mock = m;
        s->self = self;
        LIST_INSERT_HEAD(&m->services, s, others);
    }
    return s;
}

static void mock_suspend(void *ctx, struct kvs_request *req, struct kvs_wait *w, uint64_t limit_ms)
{
    struct kvs_mock *m = ctx;

    if (m->current == KVS_LOOP_NONE) {
        mock_stop_test("suspend outside a loop");
    }
    kvs_waits_add(&service_of(m, req->service)->waits[m->current], &m->host, req, w, limit_ms);
}

static void mock_wake(void *ctx, struct kvs_wait *w)
{
    struct kvs_mock *m = ctx;

    if (w->link != NULL && w->waits - service_of(m, w->req->service)->waits != m->current) {
        mock_stop_test("wake of a request that waits on another loop");
    }
    kvs_waits_wake(m, w);
}

static void waits_end(struct service *s, enum kvs_waits_stage stage)
{
    struct kvs_mock *m = s->mock;
    uint32_t before = m->current;

    m->depth++;
    for (m->current = 0; m->current < m->loop_count; m->current++) {
        kvs_waits_end(&s->waits[m->current], stage);
        mock_returned(m);
    }
    m->depth--;
    m->current = before;
}

static void after_drain(struct kvs_task *task)
{
    struct service *s = KVS_CONTAINER_OF(task, struct service, drained);

    waits_end(s, KVS_WAITS_DRAINED);
    if (s->done != NULL) {
        s->done(s->arg);
    }
}

static void on_drained(void *arg)
{
    struct service *s = arg;

    if (s->drained.run != NULL) {
        mock_stop_test("drain calls done twice");
    }
    s->drained.run = after_drain;
    mock_push(s->mock, &s->mock->tasks[0], &s->drained);
}

void kvs_mock_drain(struct kvs_mock *m, void *service,
                    void (*drain)(void *self, void (*done)(void *arg), void *arg),
                    void (*done)(void *arg), void *arg)
{
    struct service *s = service_of(m, service);

    s->done = done;
    s->arg = arg;
    s->drained.run = NULL;
    waits_end(s, KVS_WAITS_DRAINING);
    if (drain != NULL) {
        drain(service, on_drained, s);
    } else {
        on_drained(s);
    }
}

void mock_waits_freed(struct kvs_mock *m, const void *memory)
{
    struct service *s = service_find(m, memory);

    if (s == NULL) {
        return;
    }
    for (uint32_t i = 0; i < m->loop_count; i++) {
        if (s->waits[i].first != NULL) {
            mock_stop_test("a service ends while its requests are suspended: use kvs_mock_drain");
        }
    }
    LIST_REMOVE(s, others);
    free(s);
}

void mock_waits_forget(struct kvs_mock *m)
{
    struct service *next;

    for (struct service *s = LIST_FIRST(&m->services); s != NULL; s = next) {
        next = LIST_NEXT(s, others);
        free(s);
    }
    LIST_INIT(&m->services);
}

void mock_waits_fill(struct kvs_mock *m)
{
    m->host.suspend = mock_suspend;
    m->host.wake = mock_wake;
}
