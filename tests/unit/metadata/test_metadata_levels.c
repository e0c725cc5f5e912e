/* SPDX-License-Identifier: MIT
 *
 * The feature level: it counts all servers, never falls, and keeps older servers out. */
#include "metadata_members.h"

static void member_reports(struct world *w, uint32_t number, uint32_t level)
{
    char body[120];

    (void)snprintf(body, sizeof body,
                   "{\"id\":\"m%u\",\"endpoints\":[\"http://m%u:1\"],\"level\":%u}", number, number,
                   level);
    assert_int_equal(ask(w, 0, "quorum.endpoints", body, NULL), 200);
    run(w, 200);
}

/* held_by: the servers that hold it back, as JSON. */
static void assert_level(struct world *w, json_int_t level, const char *held_by)
{
    char *is;

    assert_int_equal(ask(w, (uint32_t)w->c.leader, "cluster.get", NULL, NULL), 200);
    assert_int_equal(number(w, "feature_level"), level);
    is = json_dumps(json_object_get(w->body, "feature_level_held_by"), JSON_COMPACT);
    assert_string_equal(is, held_by);
    free(is);
    assert_int_equal(ask(w, (uint32_t)w->c.leader, "metadata.watch", NULL, NULL), 200);
    assert_int_equal(number(w, "feature_level"), level);
}

static json_int_t register_at(struct world *w, const char *id, int incarnation, uint32_t level)
{
    json_int_t epoch;

    node_level = level;
    epoch = register_node(w, id, incarnation);
    node_level = KVS_FEATURE_LEVEL;
    return epoch;
}

/* An old storage server holds the level back, also while it is down. Once it is upgraded, it cannot
 * come back as it was, nor can another old one join. */
static void test_level__old_storage_server__holds_it_back(void **state)
{
    struct world *w = world_new(2);

    (void)state;
    assert_true(register_at(w, "a", 1, KVS_FEATURE_FLOOR) > 0);
    assert_true(register_node(w, "c", 2) > 0);
    member_reports(w, 2, KVS_FEATURE_FLOOR);
    assert_level(w, KVS_FEATURE_FLOOR, "[\"m2\",\"a\"]");
    member_reports(w, 2, KVS_FEATURE_LEVEL);
    run(w, 10000); /* both are fenced */
    assert_level(w, KVS_FEATURE_FLOOR, "[\"a\"]");
    assert_true(register_node(w, "a", 3) > 0);
    run(w, 10000);
    assert_level(w, KVS_FEATURE_LEVEL, "[]");
    assert_int_equal(register_at(w, "a", 4, KVS_FEATURE_FLOOR), 0);
    assert_string_equal(code(w), "server_too_old");
    assert_int_equal(register_at(w, "d", 5, KVS_FEATURE_FLOOR), 0);
    assert_non_null(strstr(text(w, "detail"), "'d' is too old"));
    world_free(w);
}

/* A new leader has not seen the registrations, and learns the levels from heartbeats. */
static void test_level__another_leader__waits_for_heartbeats(void **state)
{
    struct world *w = world_new(2);
    json_int_t epoch = register_node(w, "a", 1);

    (void)state;
    member_reports(w, 2, KVS_FEATURE_FLOOR);
    fake_lead(&w->c, 1);
    run(w, 500);
    assert_level(w, KVS_FEATURE_FLOOR, "[\"a\"]");
    assert_int_equal(heartbeat(w, "a", epoch, ""), 200);
    run(w, 200);
    assert_level(w, KVS_FEATURE_LEVEL, "[]");
    world_free(w);
}

/* What a member reports later does not lower it, at any level that is in the state. */
static void test_level__lower_report__does_not_fall(void **state)
{
    (void)state;
    for (uint32_t level = KVS_FEATURE_FLOOR; level <= KVS_FEATURE_LEVEL; level++) {
        struct world *w = world_new(2);

        member_reports(w, 2, level);
        member_reports(w, 2, 2);
        assert_level(w, level, level == KVS_FEATURE_LEVEL ? "[]" : "[\"m2\"]");
        world_free(w);
    }
}

/* Even before its members have reported, and while a session is alive. */
static void test_level__below_the_floor__is_refused_from_the_start(void **state)
{
    struct world *w = world_new(2);
    json_int_t epoch;

    (void)state;
    assert_level(w, KVS_FEATURE_FLOOR, "[\"m2\"]");
    for (uint32_t level = 0; level < KVS_FEATURE_FLOOR; level++) {
        assert_int_equal(register_at(w, "a", 1, level), 0);
        assert_string_equal(code(w), "server_too_old");
    }
    epoch = register_at(w, "a", 1, KVS_FEATURE_FLOOR);
    node_level = KVS_FEATURE_FLOOR - 1;
    assert_int_equal(heartbeat(w, "a", epoch, ""), 409);
    assert_string_equal(code(w), "server_too_old");
    node_level = KVS_FEATURE_LEVEL;
    world_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_level__old_storage_server__holds_it_back),
        cmocka_unit_test(test_level__another_leader__waits_for_heartbeats),
        cmocka_unit_test(test_level__lower_report__does_not_fall),
        cmocka_unit_test(test_level__below_the_floor__is_refused_from_the_start),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
