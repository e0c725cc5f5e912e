/* SPDX-License-Identifier: MIT
 *
 * The flags that protect methods, parameters and options, and the names that imply them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "access/access.h"
#include "redis_restrictions.h"

static uint32_t of_method(const char *name, uint32_t access, uint32_t flags)
{
    return kvs__method_flags(&(struct kvs_method){.name = name, .access = access, .flags = flags});
}

static uint32_t of_option(const char *name, uint32_t kind)
{
    return kvs__option_flags(&(struct kvs_plugin){.kind = kind}, &(struct kvs_opt){.name = name});
}

/* Plugins that declare nothing keep the protection that they had by their names. */
static void test_flags__frozen_names__imply_flags(void **state)
{
    static const char *const REPLACING[] = {"tables.rename", "tables.restore", "restores.begin",
                                            "restores.finish"};

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(REPLACING); i++) {
        assert_int_equal(of_method(REPLACING[i], KVS_ACCESS_OPERATOR, KVS_METHOD_WRITE),
                         KVS_METHOD_REPLACES_TABLES | KVS_METHOD_WRITE);
    }
    assert_int_equal(of_method("tokens.create", KVS_ACCESS_ADMIN, 0), KVS_METHOD_MAKES_CREDENTIALS);
    assert_int_equal(of_method("tables.get", KVS_ACCESS_OPERATOR, 0), 0);
    assert_int_equal(of_option("listen", KVS_KIND_TRANSPORT), KVS_OPT_LISTENS);
    assert_int_equal(of_option("metadata", KVS_KIND_SERVICE), KVS_OPT_PEERS);
    assert_int_equal(of_option("join", KVS_KIND_CONSENSUS), KVS_OPT_PEERS);
    assert_int_equal(of_option("table_prefix", KVS_KIND_TRANSPORT), KVS_OPT_SHARED);
    assert_int_equal(of_option("table_prefix", KVS_KIND_SERVICE), 0);
    assert_int_equal(of_option("depth", KVS_KIND_COMMAND), KVS_OPT_SHARED);
    assert_true(kvs__action_signs_in("AUTH") && kvs__action_signs_in("dashboard.login"));
    assert_false(kvs__action_signs_in("tokens.create"));
}

/* Names and flags find the same parameters, and only those of the path are a scope. */
static void test_flags__parameters__say_what_a_request_concerns(void **state)
{
    static const struct kvs_param PARAMS[][3] = {
        {KVS_PATH("table", STR, .flags = 0), KVS_PATH("key", STR, .flags = 0),
         KVS_QUERY("real_key", STR, .flags = 0)},
        {KVS_PATH("a", STR, .flags = KVS_PARAM_TABLE), KVS_PATH("b", STR, .flags = KVS_PARAM_KEY),
         KVS_QUERY("c", STR, .flags = KVS_PARAM_KEY)},
        {KVS_PATH("id", STR, .flags = 0), KVS_PATH("application", STR, .flags = 0),
         KVS_QUERY("real_key", STR, .flags = 0)},
        {KVS_PATH("id", STR, .flags = 0), KVS_QUERY("table", STR, .flags = 0),
         KVS_QUERY("key", STR, .flags = 0)},
    };
    struct kvs_method m = {.param_count = 3};
    struct kvs_request req = {.method = &m, .args = {{{"t", 1}, 0, NULL}, {{"k", 1}, 0, NULL}}};

    (void)state;
    for (size_t i = 0; i < 2; i++) {
        m.params = PARAMS[i];
        req.args[2].text = kvs_slice(NULL, 0);
        assert_ptr_equal(kvs__request_scope(&req), &req.args[0]);
        assert_true(kvs_slice_eq_str(kvs__request_table(&req), "t"));
        assert_true(kvs_slice_eq_str(kvs__request_key(&req), "k"));
        req.args[2].text = kvs_slice_str("..");
        assert_true(kvs_slice_eq_str(kvs__request_key(&req), ".."));
    }
    for (size_t i = 2; i < 4; i++) {
        m.params = PARAMS[i];
        assert_ptr_equal(kvs__request_scope(&req), i == 2 ? &req.args[1] : NULL);
        assert_null(kvs__request_table(&req).ptr);
        assert_null(kvs__request_key(&req).ptr);
    }
}

/* A flag can neither take the check away from a name, nor promise one that is not made. */
static void test_flags__scope_that_is_not_checked__is_refused(void **state)
{
    static const struct kvs_param PARAMS[][2] = {
        {KVS_PATH("application", STR, .flags = 0), KVS_PATH("table", STR, .flags = 0)},
        {KVS_PATH("table", STR, .flags = KVS_PARAM_TABLE), KVS_QUERY("table", STR, .flags = 0)},
        {KVS_PATH("a", STR, .flags = KVS_PARAM_SCOPE), KVS_PATH("table", STR, .flags = 0)},
        {KVS_PATH("a", STR, .flags = 0), KVS_QUERY("b", STR, .flags = KVS_PARAM_TABLE)},
    };

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(PARAMS); i++) {
        const struct kvs_method m = {.name = "m", KVS_PARAMS(PARAMS[i])};

        assert_int_equal(kvs__scope_check(&m, NULL), i < 2 ? 0 : KVS_EINVAL);
    }
}

/* This program has no restriction_rules, so nothing understands a restriction. */
static void test_flags__restriction_without_rules__lets_nothing_through(void **state)
{
    static const char GRANT[] = "admin * deny=keys oidc user *";
    const struct kvs_method m = {.name = "m"};
    struct kvs_request req = {.size = sizeof req, .method = &m, .restrictions = "channels=a"};
    struct kvs__grant g;
    char words[sizeof GRANT];

    (void)state;
    memcpy(words, GRANT, sizeof words);
    assert_int_equal(kvs__grant_read(GRANT, words, &g, NULL), KVS_EINVAL);
    assert_int_equal(kvs__rights_check_text("channels=a", NULL), KVS_EINVAL);
    assert_non_null(kvs__rights_refusal(kvs__access_now(), &req));
    assert_true(kvs__rights_hide_keys(&req));
}

/* Only storage's procedure checks each command itself, and a table may be anywhere in a path. */
static void test_flags__other_way_to_a_table__is_barred(void **state)
{
    static const struct kvs_param PARAMS[] = {KVS_PATH("aisle", STR, .flags = 0),
                                              KVS_PATH("table", STR, .flags = 0),
                                              KVS_PATH("procedure", STR, .flags = 0)};
    struct kvs_method m = {.name = "procedures.run", .params = PARAMS + 1, .param_count = 2};
    struct kvs_request req = {.size = sizeof req,
                              .method = &m,
                              .args = {{{"t", 1}, 0, NULL}, {{"redis", 5}, 0, NULL}},
                              .restrictions = "deny=keys"};

    (void)state;
    assert_false(restrictions_bar(&req));
    m.name = "shelves.count";
    assert_true(restrictions_bar(&req));
    m.params = PARAMS;
    assert_true(restrictions_bar(&req));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_flags__frozen_names__imply_flags),
        cmocka_unit_test(test_flags__parameters__say_what_a_request_concerns),
        cmocka_unit_test(test_flags__scope_that_is_not_checked__is_refused),
        cmocka_unit_test(test_flags__restriction_without_rules__lets_nothing_through),
        cmocka_unit_test(test_flags__other_way_to_a_table__is_barred),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
