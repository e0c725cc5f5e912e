/* SPDX-License-Identifier: MIT
 *
 * The rows of commands, and their replies; see kvs/command.h. */
#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "kvs/mock.h"
#include "protocol/commands.h"

static const struct kvs_mem_tag memory = {"test"};

static void reply_all(void *self, struct kvs_command_call *c)
{
    (void)self;
    kvs_resp_array(c, 6);
    kvs_resp_integer(c, INT64_MIN);
    kvs_resp_map(c, 1);
    kvs_resp_string(c, kvs_command_printf(c, "%d\r\n", 7));
    kvs_resp_null(c);
    kvs_resp_double(c, 0.1);
    kvs_resp_double(c, -(double)INFINITY);
    kvs_resp_status(c, "a\r\nb");
    kvs_resp_error(c, "ERR %s", "no");
}

/* No beginning of a reply is taken for a whole one. */
static void test_resp__written__is_read_only_as_a_whole(void **state)
{
    static const char *const TEXTS[] = {
        "*6\r\n:-9223372036854775808\r\n*2\r\n$3\r\n7\r\n\r\n$-1\r\n$3\r\n0.1\r\n$4\r\n-inf\r\n"
        "+a  b\r\n-ERR no\r\n",
        "*6\r\n:-9223372036854775808\r\n%1\r\n$3\r\n7\r\n\r\n_\r\n,0.1\r\n,-inf\r\n"
        "+a  b\r\n-ERR no\r\n"};
    static const struct kvs_command ROWS[] = {{"a", 2, 1, 1, 1, KVS_COMMAND_READS, reply_all}};
    static const struct kvs_command_ops OPS = {KVS_COMMANDS(ROWS)};
    static const struct kvs_slice ARGV[] = {{"A", 1}, {"k", 1}};
    struct kvs_mock *m = kvs_mock_new(&(struct kvs_mock_conf){0});
    struct kvs_resp all, one;
    struct kvs_buf reply;

    (void)state;
    for (uint32_t protocol = 2; protocol <= 3; protocol++) {
        struct kvs_mock_command test = {.ops = &OPS, .protocol = protocol};

        kvs_buf_init(&reply, kvs_mock_host(m), &memory);
        assert_int_equal(kvs_mock_command_run(&test, ARGV, 2, &reply), 0);
        assert_true(kvs_slice_eq_str(kvs_buf_slice(&reply), TEXTS[protocol - 2]));
        for (size_t len = 0; len <= reply.len; len++) {
            assert_int_equal(kvs_resp_next(&(struct kvs_slice){reply.ptr, len}, protocol, &all),
                             len == reply.len);
        }
        assert_true(kvs_resp_next(&all.text, protocol, &one) && one.number == INT64_MIN);
        assert_true(kvs_resp_next(&all.text, protocol, &one) && one.number == 2);
        assert_true(kvs_resp_next(&all.text, protocol, &one) && kvs_slice_eq_str(one.text, "0.1"));
        kvs_buf_fini(&reply);
    }
    kvs_mock_free(m);
}

/* Clients, and scripts, would misread these. */
static void test_resp__malformed__is_refused(void **state)
{
    static const char *const TEXTS[] = {
        "\r\n",    ":\r\n",        ":01\r\n",   ":-0\r\n", ":+1\r\n",
        "$-2\r\n", "$1\r\nab\r\n", "+a\nb\r\n", "%-1\r\n", "%9223372036854775807\r\n",
        ">0\r\n",  "_x\r\n"};
    char deep[4 * (KVS_RESP_DEPTH_MAX + 2) + 1];
    struct kvs_resp value;

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(TEXTS); i++) {
        assert_false(kvs_resp_next(&(struct kvs_slice){TEXTS[i], strlen(TEXTS[i])}, 3, &value));
    }
    for (size_t i = 0; i < KVS_RESP_DEPTH_MAX + 2; i++) {
        memcpy(deep + 4 * i, i <= KVS_RESP_DEPTH_MAX ? "*1\r\n" : ":1\r\n", 5);
    }
    assert_false(kvs_resp_next(&(struct kvs_slice){deep, strlen(deep)}, 2, &value));
    assert_true(kvs_resp_next(&(struct kvs_slice){deep + 4, strlen(deep + 4)}, 2, &value));
}

/* Beside a plugin with as many commands as are allowed, each further row has its own error. */
static void test_index__bad_rows__stop_the_start(void **state)
{
    static const struct {
        struct kvs_command row;
        const char *error;
    } CASES[] = {{{"Big", 2, 1, 1, 1, 0, reply_all}, "a name has"},
                 {{"a", 2, 1, 1, 1, 0, NULL}, "no function"},
                 {{"a", 2, 1, 1, 1, 3, reply_all}, "its effect"},
                 {{"a", INT32_MIN, 1, 1, 1, 0, reply_all}, "its arity"},
                 {{"a", 2, 0, 0, 0, 0, reply_all}, "declare a key"},
                 {{"a", 2, 1, 2, 1, 0, reply_all}, "no room"},
                 {{"a", -2, 1, -2, 1, 0, reply_all}, "no room"},
                 {{"a", -2, 16, 16, 1, 0, reply_all}, "at most 15"},
                 {{"get", 2, 1, 1, 1, 0, reply_all}, "Call it 'two.get'"},
                 {{"c7", 2, 1, 1, 1, 0, reply_all}, "command.two: plugins.command.one has"},
                 {{"a", 2, 1, 1, 1, 0, reply_all}, "at most 256"}};
    static struct kvs_command rows[KVS_COMMAND_COUNT_MAX];
    static char names[KVS_COMMAND_COUNT_MAX][8];
    static struct command_index index;
    struct kvs_command_ops one = {KVS_COMMANDS(rows)}, two = one;
    struct kvs_mock *m = kvs_mock_new(&(struct kvs_mock_conf){0});
    struct kvs_error err;

    (void)state;
    for (uint32_t i = 0; i < KVS_COMMAND_COUNT_MAX; i++) {
        (void)snprintf(names[i], sizeof names[i], "c%u", i);
        rows[i] = (struct kvs_command){names[i], 2, 1, 1, 1, 0, reply_all};
    }
    kvs_mock_add(m, KVS_KIND_COMMAND, "one", &one, m);
    assert_int_equal(command_index_init(&index, kvs_mock_host(m), &err), 0);
    for (uint32_t i = 0; i < COMMAND_COUNT_MAX; i++) {
        assert_ptr_equal(command_find(&index, kvs_slice_str(index.all[i]->name)), index.all[i]);
    }
    kvs_mock_add(m, KVS_KIND_COMMAND, "two", &two, m);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        two.commands = &CASES[i].row;
        two.command_count = 1;
        assert_int_equal(command_index_init(&index, kvs_mock_host(m), &err), KVS_EINVAL);
        assert_non_null(strstr(err.msg, CASES[i].error));
    }
    kvs_mock_free(m);
}

/* Only the names of 0.7.0 are barred; a plugin may have any that came later. */
static void test_index__new_commands__yield(void **state)
{
    uint32_t barred = 0;

    (void)state;
    for (uint32_t id = 0; id < COMMAND_COUNT; id++) {
        barred += !command_is(&COMMANDS[id], YIELDS);
    }
    assert_int_equal(barred, 240);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_resp__written__is_read_only_as_a_whole),
        cmocka_unit_test(test_resp__malformed__is_refused),
        cmocka_unit_test(test_index__bad_rows__stop_the_start),
        cmocka_unit_test(test_index__new_commands__yield),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
