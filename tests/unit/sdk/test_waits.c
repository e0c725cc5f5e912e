/* SPDX-License-Identifier: MIT
 *
 * The life of a request on the fake host, whose waits are those of kvsd: each reason to resume, two
 * reasons in one round, a wait on another loop, and the delivery after the callback. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "kvs/mock.h"
#include "kvs/service.h"

#define NOT_YET UINT32_MAX

static struct world {
    struct kvs_mock *mock;
    const struct kvs_host *host;
    struct kvs_request *req;
    struct kvs_wait wait;
    uint32_t loop; /* on which the request waits; it arrives on loop 0 */
    uint64_t limit_ms;
    uint32_t why, resumes, again, answers;
    void (*drained)(void *arg);
    void *drained_arg;
} w;

static void on_resume(struct kvs_wait *wait, uint32_t why)
{
    assert_int_equal(w.host->loop_current(w.host->ctx), w.loop);
    w.why = why;
    w.resumes++;
    if (w.again > 0) {
        w.again--;
        kvs_suspend(w.host, w.req, wait, w.limit_ms);
        return;
    }
    w.req->response.status = 204;
    kvs_complete(w.host, w.req);
    assert_int_equal(w.answers, 0);
    (void)kvs_arena_xcalloc(&w.req->arena, 10000);
}

static void suspend(struct kvs_task *task)
{
    (void)task;
    kvs_suspend(w.host, w.req, &w.wait, w.limit_ms);
    assert_int_equal(w.resumes, 0);
}

static void handler(void *self, struct kvs_request *req)
{
    (void)self;
    w.req = req;
    req->task.run = suspend;
    kvs_post(w.host, w.loop, &req->task);
}

static void on_answer(void *arg, const struct kvs_mock_answer *answer)
{
    (void)arg;
    assert_int_equal(answer->status, 204);
    w.answers++;
}

/* Sends the request; it is suspended when the mock runs. */
static void ask(uint32_t loop, uint64_t limit_ms, uint32_t flags)
{
    static const struct kvs_method METHOD = KVS_METHOD("wait", GET, "/", NONE, handler, .flags = 0);
    static const struct kvs_service_ops OPS = {sizeof OPS, .method_count = 1, .methods = &METHOD};

    w = (struct world){.loop = loop, .limit_ms = limit_ms, .why = NOT_YET};
    w.wait = (struct kvs_wait){.resume = on_resume, .flags = flags};
    w.mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1, .loop_count = 2});
    w.host = kvs_mock_host(w.mock);
    kvs_mock_add(w.mock, KVS_KIND_SERVICE, "test", &OPS, &w);
    assert_int_equal(kvs_mock_ask(w.mock, &(struct kvs_mock_ask){"wait", .cb = on_answer}), 0);
}

static void still_waits(uint64_t ms)
{
    (void)kvs_mock_run(w.mock, ms);
    assert_int_equal(w.why, NOT_YET);
}

static void wake(void)
{
    kvs_mock_enter(w.mock, w.loop);
    kvs_wake(w.host, &w.wait);
    kvs_mock_enter(w.mock, KVS_LOOP_NONE);
}

/* Also checks that nothing follows, and that no timer is left. */
static void ends_within(uint64_t ms, uint32_t why, uint32_t resumes)
{
    (void)kvs_mock_run(w.mock, ms);
    assert_int_equal(w.why, why);
    assert_int_equal(kvs_mock_leaks(w.mock), 0);
    wake();
    (void)kvs_mock_run(w.mock, 100000);
    assert_int_equal(w.resumes, resumes);
    assert_int_equal(w.answers, 1);
    kvs_mock_free(w.mock);
}

static void test_wait__each_reason__resumes_once_on_its_loop(void **state)
{
    (void)state;
    for (uint32_t loop = 0; loop < 2; loop++) {
        ask(loop, 5000, 0);
        still_waits(4999);
        ends_within(1, KVS_WAKE_TIME, 1);

        ask(loop, KVS_WAIT_FOREVER, 0);
        still_waits(100000);
        wake();
        wake();
        assert_int_equal(w.resumes, 0);
        ends_within(0, KVS_WAKE_READY, 1);

        ask(loop, 5000, 0);
        still_waits(10);
        kvs_mock_cancel(w.mock, NULL);
        assert_int_equal(w.resumes, 0);
        ends_within(loop == 0 ? 0 : 100, KVS_WAKE_CANCELED, 1);

        ask(loop, 5000, 0);
        still_waits(10);
        kvs_mock_drain(w.mock, &w, NULL, NULL, NULL);
        ends_within(0, KVS_WAKE_STOPPING, 1);
    }
}

/* Nothing may be done for a client that has left, even if the wait was over a moment before. */
static void test_wait__woken_and_canceled_in_one_round__is_canceled(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < 4; i++) {
        ask(i % 2, 5000, 0);
        still_waits(10);
        if (i < 2) {
            wake();
        }
        kvs_mock_cancel(w.mock, NULL);
        wake();
        ends_within(0, KVS_WAKE_CANCELED, 1);
    }
}

static void test_wait__woken_then_drained__is_ready(void **state)
{
    (void)state;
    ask(0, 5000, 0);
    still_waits(10);
    wake();
    kvs_mock_drain(w.mock, &w, NULL, NULL, NULL);
    ends_within(0, KVS_WAKE_READY, 1);
}

static void test_wait__reason_came_before__resumes_afterwards(void **state)
{
    (void)state;
    ask(0, 5000, 0);
    kvs_mock_cancel(w.mock, NULL);
    ends_within(0, KVS_WAKE_CANCELED, 1);

    ask(1, 5000, 0);
    w.again = 2;
    kvs_mock_drain(w.mock, &w, NULL, NULL, NULL);
    ends_within(0, KVS_WAKE_STOPPING, 3);
}

static void test_wait__without_client__goes_on(void **state)
{
    (void)state;
    for (uint32_t loop = 0; loop < 2; loop++) {
        ask(loop, 5000, KVS_WAIT_WITHOUT_CLIENT);
        still_waits(10);
        kvs_mock_cancel(w.mock, NULL);
        still_waits(4000);
        ends_within(1000, KVS_WAKE_TIME, 1);
    }
}

static void slow_drain(void *self, void (*done)(void *arg), void *arg)
{
    (void)self;
    w.drained = done;
    w.drained_arg = arg;
}

static void test_wait__through_drain__ends_after_it(void **state)
{
    (void)state;
    ask(0, 5000, KVS_WAIT_THROUGH_DRAIN);
    still_waits(10);
    kvs_mock_drain(w.mock, &w, slow_drain, NULL, NULL);
    still_waits(1000);
    w.drained(w.drained_arg);
    ends_within(0, KVS_WAKE_STOPPING, 1);
}

static void test_wait__another_service_drains__goes_on(void **state)
{
    ask(0, 5000, 0);
    still_waits(10);
    kvs_mock_drain(w.mock, state, NULL, NULL, NULL);
    still_waits(1000);
    ends_within(4000, KVS_WAKE_TIME, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_wait__each_reason__resumes_once_on_its_loop),
        cmocka_unit_test(test_wait__woken_and_canceled_in_one_round__is_canceled),
        cmocka_unit_test(test_wait__woken_then_drained__is_ready),
        cmocka_unit_test(test_wait__reason_came_before__resumes_afterwards),
        cmocka_unit_test(test_wait__without_client__goes_on),
        cmocka_unit_test(test_wait__through_drain__ends_after_it),
        cmocka_unit_test(test_wait__another_service_drains__goes_on),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
