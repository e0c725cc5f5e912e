/* SPDX-License-Identifier: MIT
 *
 * The metadata state when an allocation fails: each one in turn, once or permanently. Applying a
 * command has the same effect as on every other member, or stops the process. Loading and copying
 * succeed or change nothing. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "kvs/mock.h"
#include "machine/state.h"

#define N_MAX 20000u

static uint64_t countdown; /* 0: no failure is planned */
static int once, fired;
static jmp_buf stopped;

static int strikes(void)
{
    if (countdown == 0 || --countdown > 0) {
        return 0;
    }
    countdown = once ? 0 : 1;
    fired = 1;
    return 1;
}

static void *(*mock_alloc)(void *ctx, const struct kvs_mem_tag *tag, size_t size);

static void *host_alloc(void *ctx, const struct kvs_mem_tag *tag, size_t size)
{
    return strikes() ? NULL : mock_alloc(ctx, tag, size);
}

/* An allocation of the JSON library, so that it can be freed after a stop. */
struct block {
    struct block *next, **link;
};
static struct block *blocks;

static void *json_take(size_t size)
{
    struct block *b = malloc(sizeof *b + size);

    assert_non_null(b);
    *b = (struct block){blocks, &blocks};
    if (blocks != NULL) {
        blocks->link = &b->next;
    }
    blocks = b;
    return b + 1;
}

static void json_release(void *p)
{
    struct block *b = p == NULL ? NULL : (struct block *)p - 1;

    if (b != NULL) {
        *b->link = b->next;
        if (b->next != NULL) {
            b->next->link = b->link;
        }
        free(b);
    }
}

static KVS_NORETURN void host_panic(void *ctx, const char *file, int line, const char *what)
{
    (void)ctx;
    (void)file;
    (void)line;
    (void)what;
    while (blocks != NULL) {
        json_release(blocks + 1);
    }
    longjmp(stopped, 1);
}

static void arm(uint64_t n, int only_once)
{
    countdown = n;
    once = only_once;
    fired = 0;
}

/* ---- a state --------------------------------------------------------------------------------- */

static const char *const COMMANDS[] = {
    "{\"op\":\"node.register\",\"takeover\":0,\"id\":\"n1\",\"rack\":\"r1\",\"incarnation\":\"1\","
    "\"endpoints\":"
    "[\"http://127.0.0.1:1\",\"http://127.0.0.1:2\"],\"now\":5}",
    "{\"op\":\"table.create\",\"seed\":\"00000000000000ab\",\"now\":7,\"body\":{\"name\":\"t\","
    "\"partitions\":5,\"indexes\":[{\"name\":\"a\",\"path\":\"/a\"},{\"name\":\"b\"}]}}",
    "{\"op\":\"setting.set\",\"values\":{\"session_timeout\":5000,\"lease\":1000}}",
    "{\"op\":\"table.create\",\"seed\":\"00000000000000ac\",\"now\":8,\"body\":{\"name\":\"s\"}}",
    "{\"op\":\"table.alter\",\"name\":\"t\",\"now\":9,\"body\":{\"ttl\":\"1h\",\"drop_indexes\":"
    "[\"b\"],\"add_indexes\":[{\"name\":\"c\",\"type\":\"number\",\"path\":\"/c\"}]}}",
    "{\"op\":\"table.drop\",\"name\":\"s\"}",
    "{\"op\":\"table.drop\",\"name\":\"none\"}",
    "{\"op\":",
};

struct fixture {
    struct kvs_mock *mock;
    struct kvs_host host;
    struct kvs_budget budget;
    struct meta_state s;
};

static void fixture_open(struct fixture *f, size_t commands)
{
    uint64_t value;

    arm(0, 0);
    f->mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1});
    f->host = *kvs_mock_host(f->mock);
    mock_alloc = f->host.alloc;
    f->host.alloc = host_alloc;
    kvs_mock_budget_init(&f->budget, &f->host);
    f->host.panic = host_panic;
    state_init(&f->s, &f->host);
    for (size_t i = 0; i < commands; i++) {
        (void)state_apply(&f->s, i + 1, kvs_slice_str(COMMANDS[i]), &value);
    }
}

static void fixture_close(struct fixture *f)
{
    arm(0, 0);
    state_fini(&f->s);
    kvs_mock_free(f->mock);
}

static char *saved_after(size_t commands)
{
    struct fixture f;
    char *text, *copy;

    fixture_open(&f, commands);
    text = state_save(&f.s);
    fixture_close(&f);
    copy = text == NULL ? NULL : strdup(text);
    json_release(text);
    assert_non_null(copy);
    return copy;
}

/* ---- cases ----------------------------------------------------------------------------------- */

/* Returns whether an allocation failed. */
static int apply_with(size_t which, const char *wanted, int wanted_rc, uint64_t n, int only_once)
{
    struct fixture f;
    uint64_t value;
    char *text;
    int rc, struck;

    fixture_open(&f, which);
    arm(n, only_once);
    if (setjmp(stopped) != 0) { /* it stopped, so this state is not used any more */
        arm(0, 0);
        kvs_mock_crash(f.mock, 1);
        kvs_mock_free(f.mock);
        return 1;
    }
    rc = state_apply(&f.s, which + 1, kvs_slice_str(COMMANDS[which]), &value);
    struck = fired;
    arm(0, 0);
    text = state_save(&f.s);
    assert_int_equal(rc, wanted_rc);
    assert_string_equal(text, wanted);
    json_release(text);
    fixture_close(&f);
    return struck;
}

static void test_apply__nth_allocation_fails__as_on_every_member_or_stopped(void **state)
{
    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(COMMANDS); i++) {
        char *wanted = saved_after(i + 1);
        uint64_t value;
        struct fixture f;
        int rc;

        fixture_open(&f, i);
        rc = state_apply(&f.s, i + 1, kvs_slice_str(COMMANDS[i]), &value);
        fixture_close(&f);
        for (int only_once = 0; only_once < 2; only_once++) {
            uint64_t n = 1;

            while (apply_with(i, wanted, rc, n, only_once)) {
                n++;
                assert_true(n < N_MAX);
            }
        }
        free(wanted);
    }
}

static void test_load__nth_allocation_fails__done_or_as_it_was(void **state)
{
    struct fixture f;
    char *small = saved_after(2), *large = saved_after(5);

    (void)state;
    fixture_open(&f, 2);
    for (int only_once = 0; only_once < 2; only_once++) {
        for (uint64_t n = 1; n == 1 || fired; n++) {
            struct kvs_error err;
            char *text;
            int rc;

            arm(0, 0);
            assert_int_equal(state_load(&f.s, kvs_slice_str(small), &err), 0);
            arm(n, only_once);
            rc = state_load(&f.s, kvs_slice_str(large), &err);
            countdown = 0;
            assert_true(rc == 0 || (rc == KVS_ENOMEM && fired));
            text = state_save(&f.s);
            assert_string_equal(text, rc == 0 ? large : small);
            json_release(text);
        }
    }
    free(small);
    free(large);
    fixture_close(&f);
}

static void test_copy__nth_allocation_fails__done_or_nothing(void **state)
{
    struct fixture f;
    struct meta_state copy;

    (void)state;
    fixture_open(&f, 5);
    for (uint64_t n = 1; n == 1 || fired; n++) {
        arm(n, 1);
        if (state_copy(&f.s, &copy) == 0) {
            state_fini(&copy);
        } else {
            assert_true(fired);
        }
    }
    fixture_close(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_apply__nth_allocation_fails__as_on_every_member_or_stopped),
        cmocka_unit_test(test_load__nth_allocation_fails__done_or_as_it_was),
        cmocka_unit_test(test_copy__nth_allocation_fails__done_or_nothing),
    };

    json_set_alloc_funcs(json_take, json_release);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
