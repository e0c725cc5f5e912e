/* SPDX-License-Identifier: MIT
 *
 * The rules of restores that depend on time, on elections or on the caller's tables. */
#include "metadata_members.h"

#define MINUTE_MS INT64_C(60000)
#define BODY(more)                                                                                 \
    "{\"table\":{\"partitions\":1,\"replication_factor\":3,\"min_in_sync_replicas\":2,"            \
    "\"unclean_recovery\":\"proactive\"},\"timeout_ms\":10000" more "}"
#define MONDAY BODY(",\"source\":\"monday\"")
#define HOLD   "{\"hold\":true}"

static const char *const NODES[] = {"a", "b", "c"};
static struct world *w;
static json_int_t epochs[3];
static char copy_id[24];

static int setup(void **state)
{
    (void)state;
    w = world_new(1);
    cluster_of(w, epochs, 3, NULL);
    let_plan(w, epochs, 3);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    world_free(w);
    return 0;
}

static void pass_seconds(int count)
{
    for (int n = 0; n < count; n++) {
        for (int i = 0; i < 3; i++) {
            assert_int_equal(heartbeat(w, NODES[i], epochs[i], ""), 200);
        }
        run(w, 950);
    }
}

static void skip_minutes(int count)
{
    kvs_mock_wall_jump(w->mocks[0], count * MINUTE_MS);
    pass_seconds(2);
}

static uint32_t begin(const char *body)
{
    uint32_t status = ask(w, 0, "restores.begin", body, PARAMS("table", "t"));

    (void)snprintf(copy_id, sizeof copy_id, "%d", (int)number(w, "id"));
    return status;
}

static uint32_t get(void)
{
    return ask(w, 0, "restores.get", NULL, PARAMS("table", "t", "restore", copy_id));
}

static uint32_t finish(const char *body)
{
    return ask(w, 0, "restores.finish", body, PARAMS("table", "t", "restore", copy_id));
}

static void test_restore__b1_replacing__needs_the_name_that_is_kept(void **state)
{
    (void)state;
    w->tables = "t";
    assert_int_equal(begin(BODY(",\"existing\":\"replace\"")), 403);
    w->tables = "t,t_*";
    assert_int_equal(begin(BODY(",\"existing\":\"replace\"")), 201);
}

static void test_restore__b2_another_name__does_not_reach_the_copy(void **state)
{
    (void)state;
    assert_int_equal(begin(BODY("")), 201);
    assert_int_equal(ask(w, 0, "restores.get", NULL, PARAMS("table", "u", "restore", copy_id)),
                     404);
}

static void test_restore__b4_keep_as__needs_a_right(void **state)
{
    (void)state;
    w->tables = "t,mine";
    assert_int_equal(begin(BODY("")), 201);
    assert_int_equal(finish("{\"hold\":true,\"keep_as\":\"theirs\"}"), 403);
    assert_int_equal(finish("{\"hold\":true,\"keep_as\":\"mine\"}"), 200);
}

static void test_restore__b4_unclean_election__ends_it(void **state)
{
    (void)state;
    assert_int_equal(begin(BODY("")), 201);
    for (int i = 0; i < 3; i++) {
        assert_int_equal(heartbeat(w, NODES[i], epochs[i], ",\"failed\":true"), 409);
    }
    assert_true(register_node(w, "a", 22) > 0); /* it has left the ISR first */
    assert_int_equal(finish(HOLD), 409);
    assert_non_null(strstr(text(w, "detail"), "unclean election"));
}

static void test_restore__b5_asking__renews_it_until_the_caller_is_gone(void **state)
{
    (void)state;
    assert_int_equal(begin(BODY("")), 201);
    for (int i = 0; i < 5; i++) {
        pass_seconds(6);
        assert_int_equal(get(), 200);
    }
    pass_seconds(13);
    assert_int_equal(get(), 409);
    assert_non_null(strstr(text(w, "detail"), "no longer there"));
}

static void test_restore__b5_new_leader__waits_for_the_caller(void **state)
{
    (void)state;
    assert_int_equal(begin(BODY("")), 201);
    fake_lead(&w->c, -1);
    run(w, 20000);
    fake_lead(&w->c, 0);
    run(w, 100);
    pass_seconds(6);
    assert_int_equal(get(), 200);
}

static void test_restore__b5_verified_copy__is_kept_for_an_hour(void **state)
{
    (void)state;
    assert_int_equal(begin(BODY("")), 201);
    assert_int_equal(finish(HOLD), 200);
    pass_seconds(13);
    skip_minutes(55);
    assert_int_equal(get(), 200);
    skip_minutes(65);
    assert_int_equal(get(), 409);
}

static void test_restore__b6_same_source__returns_only_a_verified_copy(void **state)
{
    (void)state;
    assert_int_equal(begin(MONDAY), 201);
    assert_int_equal(begin(MONDAY), 201);
    assert_int_equal(finish(HOLD), 200);
    assert_int_equal(begin(MONDAY), 200);
    assert_int_equal(begin(BODY(",\"source\":\"tuesday\"")), 201);
}

static void test_restore__b6_after_a_day__begins_again(void **state)
{
    (void)state;
    assert_int_equal(begin(MONDAY), 201);
    assert_int_equal(finish(HOLD), 200);
    for (int i = 0; i < 30; i++) {
        skip_minutes(50);
        assert_int_equal(get(), 200);
    }
    assert_int_equal(begin(MONDAY), 201);
}

static void test_restore__b6_other_digest__begins_again(void **state)
{
    (void)state;
    assert_int_equal(begin(MONDAY), 201);
    assert_int_equal(finish("{\"hold\":true,\"record\":{\"digest\":\"a\"}}"), 200);
    assert_int_equal(begin(BODY(",\"source\":\"monday\",\"digest\":\"a\"")), 200);
    assert_int_equal(begin(BODY(",\"source\":\"monday\",\"digest\":\"b\"")), 201);
}

static uint32_t claim(const char *owner, const char *one, const char *other)
{
    char body[96];

    (void)snprintf(body, sizeof body, "{\"tables\":[{\"name\":\"%s\"},{\"name\":\"%s\"}]}", one,
                   other);
    return ask(w, 0, "restores.claim", body, PARAMS("owner", owner));
}

static void test_restore__b7_claim__takes_all_tables_or_none(void **state)
{
    (void)state;
    assert_int_equal(claim("ann", "s", "t"), 200);
    assert_int_equal(claim("bob", "u", "t"), 409);
    assert_int_equal(claim("cyd", "u", "v"), 200);
    w->tables = "x";
    assert_int_equal(claim("bob", "x", "y"), 403);
}

static void test_restore__b7_owner__is_displaced_only_when_it_is_gone(void **state)
{
    (void)state;
    assert_int_equal(claim("ann", "s", "t"), 200);
    assert_int_equal(begin(BODY("")), 503);
    assert_int_equal(begin(BODY(",\"owner\":\"ann\"")), 201);
    for (int i = 0; i < 4; i++) {
        pass_seconds(6);
        assert_int_equal(claim("bob", "t", "u"), 409);
        assert_int_equal(ask(w, 0, "restores.renew", NULL, PARAMS("owner", "ann")), 200);
    }
    assert_int_equal(finish("{\"hold\":true,\"owner\":\"ann\"}"), 200);
    fake_lead(&w->c, -1);
    run(w, 20000);
    fake_lead(&w->c, 0);
    run(w, 100);
    assert_int_equal(claim("bob", "t", "u"), 409);
    pass_seconds(12);
    assert_int_equal(claim("bob", "t", "u"), 200);
    assert_int_equal(finish("{\"hold\":true,\"owner\":\"ann\"}"), 409);
    assert_int_equal(ask(w, 0, "restores.renew", NULL, PARAMS("owner", "ann")), 404);
}

#define CASE(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(test_restore__b1_replacing__needs_the_name_that_is_kept),
        CASE(test_restore__b2_another_name__does_not_reach_the_copy),
        CASE(test_restore__b4_keep_as__needs_a_right),
        CASE(test_restore__b4_unclean_election__ends_it),
        CASE(test_restore__b5_asking__renews_it_until_the_caller_is_gone),
        CASE(test_restore__b5_new_leader__waits_for_the_caller),
        CASE(test_restore__b5_verified_copy__is_kept_for_an_hour),
        CASE(test_restore__b6_same_source__returns_only_a_verified_copy),
        CASE(test_restore__b6_after_a_day__begins_again),
        CASE(test_restore__b6_other_digest__begins_again),
        CASE(test_restore__b7_claim__takes_all_tables_or_none),
        CASE(test_restore__b7_owner__is_displaced_only_when_it_is_gone),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
