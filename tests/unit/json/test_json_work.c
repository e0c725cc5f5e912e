/* SPDX-License-Identifier: MIT
 *
 * The JSON commands report their work, and can be stopped anywhere in it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "json_key.h"

static const char *const LINES[] = {
    "JSON.GET\tk\tINDENT\t-\t$\t$..n",
    "JSON.GET\tk\t$.list[?(@.n>$.list[1].n||@.s=='x')].s",
    "JSON.MGET\tk\tk\t$.list[-1:0:-1]",
    "JSON.GET\tk\t$.list[0,'a',::-2,?$.list[*].n&&!@.s-1].n",
    "JSON.RESP\tk",
    "JSON.OBJKEYS\tk\t$..*",
    "JSON.DEBUG\tFIELDS\tk",
    "JSON.SET\tk\t$.list[*].n\t{ \"a\":1, \"\\u0061\":2 }",
    "JSON.MERGE\tk\t$.list[*]\t{\"n\":null,\"o\":{\"a\":1}}",
    "JSON.MSET\tk\t$.a\t1\tk\t$..n\t2",
    "JSON.DEL\tk\t$..*",
    "JSON.CLEAR\tk\t$..s",
    "JSON.NUMINCRBY\tk\t..n\t0.5",
    "JSON.STRAPPEND\tk\t$..s\t\"\\n\"",
    "JSON.ARRINSERT\tk\t$.list\t-1\t1\t2",
    "JSON.ARRINDEX\tk\t$.list\t{\"s\":1,\"n\":1}",
    "JSON.ARRPOP\tk\t.list",
    "JSON.ARRTRIM\tk\t$.list\t1\t-2",
};

static void repeat(struct kvs_buf *b, const char *text, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        kvs_buf_append_str(b, text);
    }
}

static int run_on_list(struct json_key *k, const char *line, uint32_t count, uint32_t escape_count)
{
    kvs_buf_clear(&k->value);
    kvs_buf_append_str(&k->value, "{\"list\": [");
    for (uint32_t i = 0; i < count; i++) {
        kvs_buf_printf(&k->value, "{\"n\":%u,\"s\":\"", i);
        repeat(&k->value, "\\\"", escape_count);
        kvs_buf_append_str(&k->value, "\"},");
    }
    kvs_buf_append_str(&k->value, "null]}");
    return json_key_run(k, kvs_slice_str(line));
}

/* A command that the host stops asks it for nothing more. */
static void test_json__stopped_at_each_point__returns_at_once(void **state)
{
    struct json_key k;

    (void)state;
    json_key_init(&k);
    for (size_t i = 0; i < 2 * KVS_ARRAY_COUNT(LINES); i++) {
        const char *line = LINES[i / 2];
        int rc;

        k.dialect = i % 2;
        for (k.test.fail_at = 1; (rc = run_on_list(&k, line, 6, 700)) != 0; k.test.fail_at++) {
            assert_int_equal(rc, KVS_ECANCELED);
            assert_int_equal(k.test.use_count, k.test.fail_at);
        }
        assert_int_not_equal(k.reply.ptr[0], '-');
    }
    json_key_fini(&k);
}

/* The steps grow with the document, but not with its square. */
static void test_json__ten_times_the_elements__ten_times_the_steps(void **state)
{
    struct json_key k;

    (void)state;
    json_key_init(&k);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(LINES); i++) {
        uint64_t steps;

        assert_int_equal(run_on_list(&k, LINES[i], 500, 1), 0);
        steps = k.test.step_count;
        assert_int_equal(run_on_list(&k, LINES[i], 5000, 1), 0);
        assert_in_range(k.test.step_count, 8 * steps, 14 * steps);
    }
    json_key_fini(&k);
}

/* These paths match nothing, and would need years to find that out. */
static void test_json__exponential_path__is_stopped(void **state)
{
    static const char *const STEPS[][2] = {{"[0,0,0,0]", ""}, {"..*", ""}, {"..[?@", "]"}};
    struct json_key k;

    (void)state;
    json_key_init(&k);
    k.test.step_max = 10000;
    repeat(&k.value, "[", 100);
    repeat(&k.value, "]", 100);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(STEPS); i++) {
        struct kvs_buf line;

        kvs_buf_init(&line, k.value.host, k.value.tag);
        kvs_buf_append_str(&line, "JSON.DEL\tk\t$");
        repeat(&line, STEPS[i][0], 30);
        kvs_buf_append_str(&line, ".none");
        repeat(&line, STEPS[i][1], 30);
        assert_int_equal(json_key_run(&k, kvs_buf_slice(&line)), KVS_ECANCELED);
        assert_in_range(k.test.step_count, k.test.step_max, k.test.step_max + 100);
        kvs_buf_fini(&line);
    }
    json_key_fini(&k);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_json__stopped_at_each_point__returns_at_once),
        cmocka_unit_test(test_json__ten_times_the_elements__ten_times_the_steps),
        cmocka_unit_test(test_json__exponential_path__is_stopped),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
