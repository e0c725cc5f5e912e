/* SPDX-License-Identifier: MIT
 *
 * The calls of the archiver to the leaders of partitions, on a host that answers at once. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "backup.h"

static const char MAP[] = "{\"nodes\":[{\"id\":\"far\",\"endpoints\":[\"far:1\"]}],\"partitions\":"
                          "[{\"leader\":\"far\"},{\"leader\":\"far\"},{\"leader\":\"near\"}]}";

/* How the other server fails, and how often it was called. */
struct far {
    int rc;
    uint32_t call_count;
};

static void post(void *ctx, uint32_t loop, struct kvs_task *task)
{
    (void)ctx;
    (void)loop;
    task->run(task);
}

static int call(void *ctx, struct kvs_call *c, struct kvs_error *err)
{
    struct far *far = ctx;

    (void)err;
    far->call_count += c->peer != NULL;
    c->status = 200;
    c->cb(c, c->peer != NULL ? far->rc : 0);
    return 0;
}

static int ask(struct archiver *a, uint32_t partition)
{
    static const struct kvs_call_arg NONE[] = {{NULL, {NULL, 0}}};
    struct table t = {.partition_count = 3};
    struct kvs_error err;

    return ask_leader(a, &t, partition, "items.changes", NONE, &err);
}

/* A server that hangs or is cut off costs one wait in a turn, and the others are still asked. */
static void test_ask__silent_server__is_called_once_in_a_turn(void **state)
{
    static const int FAILURES[] = {KVS_ETIMEDOUT, KVS_EUNREACHABLE};

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(FAILURES); i++) {
        struct far far = {.rc = FAILURES[i]};
        const struct kvs_host host = {.ctx = &far, .node_id = "near", .post = post, .call = call};
        struct archiver a = {
            .host = &host, .map = json_loads(MAP, 0, NULL), .silent = json_object()};

        assert_int_equal(sem_init(&a.ask.answered, 0, 0), 0);
        assert_int_equal(ask(&a, 0), KVS_EPEER);
        assert_int_equal(ask(&a, 1), KVS_EPEER);
        assert_int_equal(ask(&a, 2), 0);
        assert_int_equal(far.call_count, 1);

        far.rc = 0;
        assert_int_equal(json_object_clear(a.silent), 0); /* the next turn */
        assert_int_equal(ask(&a, 1), 0);
        assert_int_equal(sem_destroy(&a.ask.answered), 0);
        kvs_buf_fini(&a.ask.reply);
        json_decref(a.silent);
        json_decref(a.map);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_ask__silent_server__is_called_once_in_a_turn),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
