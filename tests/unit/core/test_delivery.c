/* SPDX-License-Identifier: MIT
 *
 * When a completed request reaches its transport, with real event loops: only after the callback
 * that has completed it, wherever that runs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include <semaphore.h>
#include <stdatomic.h>

#include "api/requests.h"
#include "base/mem.h"
#include "obs/metrics.h"
#include "sched/sched.h"

enum place { IN_HANDLER, IN_TIMER, ON_OTHER_LOOP };

static struct kvs_request req;
static enum place place;
static sem_t delivered, passed;
static atomic_int has_returned, was_early, was_in_dispatch, is_done;

static void on_done(struct kvs_request *r)
{
    was_early = !has_returned || kvs__loop_current() != r->loop;
    is_done = 1;
    (void)sem_post(&delivered);
}

static void await(sem_t *sem)
{
    while (sem_wait(sem) != 0) {
    }
}

static void pass(struct kvs_task *task)
{
    (void)task;
    (void)sem_post(&passed);
}

static void finish(void *arg)
{
    static struct kvs_task behind = {.run = pass};

    (void)arg;
    req.response.status = 204;
    kvs__request_complete(&req);
    if (place == ON_OTHER_LOOP) { /* let the loop of the request run all that it has got so far */
        kvs__loop_post(req.loop, &behind);
        await(&passed);
    }
    has_returned = 1;
}

static void finish_task(struct kvs_task *task)
{
    finish(task);
}

static void handler(void *self, struct kvs_request *r)
{
    if (place == IN_HANDLER) {
        finish(self);
    } else if (place == IN_TIMER) {
        (void)kvs__timer_start(0, 0, finish, self);
    } else {
        r->task.run = finish_task;
        kvs__loop_post(1, &r->task);
    }
}

static struct kvs_slice nothing(struct kvs_request *r, const char *name, uint32_t nth)
{
    (void)r;
    (void)name;
    (void)nth;
    return kvs_slice(NULL, 0);
}

static void dispatch(void *arg)
{
    (void)arg;
    kvs__request_dispatch(kvs__mem_host(), &req);
    was_in_dispatch = is_done;
}

static void test_request__completed__is_delivered_after_the_callback(void **state)
{
    static const struct kvs_method METHOD =
        KVS_METHOD("test.get", GET, "/test", NONE, handler, .summary = "Test");
    static const struct kvs_service_ops OPS = {sizeof OPS, .method_count = 1, .methods = &METHOD};
    struct kvs_error err;

    (void)state;
    assert_int_equal(sem_init(&delivered, 0, 0) | sem_init(&passed, 0, 0), 0);
    assert_int_equal(kvs__router_add(&OPS, NULL, &err), 0);
    assert_int_equal(kvs__loops_start(2, &err), 0);
    for (enum place p = IN_HANDLER; p <= ON_OTHER_LOOP; p++) {
        place = p;
        has_returned = is_done = 0;
        req = (struct kvs_request){.magic = KVS_REQUEST_MAGIC,
                                   .size = sizeof req,
                                   .method_name = METHOD.name,
                                   .header = nothing,
                                   .param = nothing,
                                   .transport = "test",
                                   .done = on_done};
        kvs_arena_init(&req.arena, kvs__mem_host(), NULL, 0);
        assert_int_equal(kvs__router_route(&req), 0);
        kvs__loop_run_on(0, dispatch, NULL);
        await(&delivered);
        assert_false(was_early);
        assert_int_equal(was_in_dispatch, p == IN_HANDLER);
        assert_int_equal(kvs__requests_in_flight(), 0);
        kvs_arena_fini(&req.arena);
    }
    kvs__loops_stop();
    kvs__router_fini();
    kvs__metrics_fini();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_request__completed__is_delivered_after_the_callback),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
