/* SPDX-License-Identifier: MIT
 *
 * R18: servers that send heartbeats, but have a slow or full disk, or cannot be reached. */
#include "metadata_members.h"

static const char *const IDS[] = {"a", "b", "c"};

static struct world *w;
static json_int_t epochs[3];

static int setup(void **state)
{
    (void)state;
    w = world_new(1);
    cluster_of(w, epochs, 3, TABLE(""));
    assert_string_equal(leader(w, 0), "a");
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    world_free(w);
    return 0;
}

/* The nodes send heartbeats with these members of "stats" for a while; NULL: that one is silent. */
static void report(uint64_t ms, const char *a, const char *b, const char *c)
{
    const char *const stats[] = {a, b, c};
    char more[128];

    for (uint64_t t = 0; t < ms; t += 100) {
        for (size_t i = 0; i < 3; i++) {
            if (stats[i] != NULL) {
                (void)snprintf(more, sizeof more, ",\"stats\":{%s}", stats[i]);
                assert_int_equal(heartbeat(w, IDS[i], epochs[i], more), 200);
            }
        }
        run(w, 50);
    }
}

static int is_sidelined(const char *id)
{
    assert_int_equal(ask(w, 0, "nodes.get", NULL, PARAMS("id", id)), 200);
    return json_object_get(w->body, "sidelined") != NULL;
}

static int has_reason(const char *subject, const char *code_)
{
    json_t *r;
    size_t i;

    assert_int_equal(ask(w, 0, "cluster.get", NULL, NULL), 200);
    json_array_foreach(json_object_get(w->body, "reasons"), i, r)
    {
        if (strcmp(json_string_value(json_object_get(r, "subject")), subject) == 0 &&
            strcmp(json_string_value(json_object_get(r, "code")), code_) == 0) {
            return 1;
        }
    }
    return 0;
}

#define FAST   "\"sync_us\":2000"
#define EDGE   "\"sync_us\":150000"
#define SLOW   "\"sync_us\":700000"
#define STUCK  "\"sync_us\":9000000"
#define FULL   "\"full_partitions\":1"
#define ROOMY  "\"full_partitions\":0"
#define MISS_A "\"cut_from\":[\"a\"]"

static void test_sideline__slow_for_a_session__hands_over_until_it_is_well(void **state)
{
    (void)state;
    report(2000, SLOW, FAST, FAST);
    report(200, FAST, FAST, FAST);
    report(2000, SLOW, FAST, FAST);
    assert_false(is_sidelined("a"));
    report(1500, SLOW, FAST, FAST);
    assert_true(is_sidelined("a"));
    assert_string_not_equal(leader(w, 0), "a");
    assert_true(has_reason("a", "slow_disk"));
    assert_false(has_reason("a", "draining"));
    report(20000, EDGE, FAST, FAST); /* too fast to be sidelined, too slow to return */
    report(14000, FAST, FAST, FAST);
    assert_true(is_sidelined("a"));
    report(1500, FAST, FAST, FAST);
    assert_false(is_sidelined("a"));
    assert_false(has_reason("a", "slow_disk"));
}

static void test_sideline__all_disks_slow__are_named_but_stay(void **state)
{
    (void)state;
    report(5000, SLOW, SLOW, SLOW);
    for (size_t i = 0; i < 3; i++) {
        assert_false(is_sidelined(IDS[i]));
        assert_true(has_reason(IDS[i], "slow_disk"));
    }
}

static void test_sideline__slowest_of_stalling_disks__hands_over_only_if_that_lasts(void **state)
{
    (void)state;
    report(9000, STUCK, SLOW, SLOW);
    report(9000, SLOW, STUCK, SLOW);
    assert_false(is_sidelined("a"));
    assert_false(is_sidelined("b"));
    report(7000, SLOW, STUCK, SLOW);
    assert_true(is_sidelined("b"));
}

static void test_sideline__one_disk_full__hands_over_until_it_has_space(void **state)
{
    (void)state;
    report(4000, FULL, ROOMY, ROOMY);
    assert_string_not_equal(leader(w, 0), "a");
    report(20000, FULL, ROOMY, ROOMY);
    report(1000, ROOMY, ROOMY, ROOMY);
    assert_true(is_sidelined("a"));
    assert_true(has_reason("a", "disk_full"));
    assert_false(has_reason("a", "slow_disk"));
    report(3000, ROOMY, ROOMY, ROOMY);
    assert_false(is_sidelined("a"));
    assert_false(has_reason("a", "disk_full"));
}

static const char *holdup_of(const char *job)
{
    json_t *cause;

    assert_int_equal(ask(w, 0, "jobs.get", NULL, PARAMS("id", job)), 200);
    cause = json_object_get(json_object_get(w->body, "waits_for"), "cause");
    return cause == NULL ? "" : json_string_value(cause);
}

static void move(const char *table, char job[24])
{
    assert_int_equal(ask(w, 0, "partitions.reassign", "{\"replicas\":[\"a\",\"b\",\"c\"]}",
                         PARAMS("table", table, "partition", "0")),
                     202);
    (void)snprintf(job, 24, "%" JSON_INTEGER_FORMAT, number(w, "id"));
}

static void test_sideline__move_to_a_full_or_lost_server__says_why_it_waits(void **state)
{
    char job[24];

    (void)state;
    assert_int_equal(ask(w, 0, "tables.create",
                         "{\"name\":\"u\",\"partitions\":1,\"replication_factor\":2}", NULL),
                     201);
    move("u", job);
    assert_string_equal(holdup_of(job), "");
    report(4000, ROOMY, ROOMY, FULL);
    assert_string_equal(holdup_of(job), "disk_full");
    assert_true(has_reason("c", "job_waits"));
    report(4000, ROOMY, ROOMY, ROOMY);
    assert_false(has_reason("c", "job_waits"));
    report(6000, ROOMY, ROOMY, NULL);
    assert_string_equal(holdup_of(job), "lost");
    assert_int_equal(ask(w, 0, "jobs.cancel", NULL, PARAMS("id", job)), 200);
    assert_false(has_reason("c", "job_waits"));
}

static void test_sideline__too_few_others_have_space__it_stays(void **state)
{
    (void)state;
    report(5000, FULL, FULL, ROOMY);
    assert_false(is_sidelined("a") || is_sidelined("b"));
    assert_true(has_reason("a", "disk_full"));
}

static void test_sideline__one_follower_misses_the_leader__only_that_is_reported(void **state)
{
    (void)state;
    report(5000, "", MISS_A, "");
    assert_string_equal(leader(w, 0), "a");
    assert_true(has_reason("b", "cut_off"));
    assert_false(has_reason("a", "cut_off"));
}

static void test_sideline__one_link_stays_broken__the_third_server_leads(void **state)
{
    (void)state;
    report(8000, "\"cut_from\":[\"b\"]", MISS_A, "");
    assert_string_equal(leader(w, 0), "c");
    report(20000, "\"cut_from\":[\"b\"]", MISS_A, "");
    assert_true(is_sidelined("a") && is_sidelined("b"));
    assert_false(has_reason("c", "cut_off"));
    report(16000, "", "", "");
    assert_false(is_sidelined("a") || is_sidelined("b"));
}

static void test_sideline__all_are_sidelined__the_best_links_lead_until_they_heal(void **state)
{
    (void)state;
    report(4000, FAST, FAST, SLOW);
    report(8000, FAST ",\"cut_from\":[\"b\"]", FAST "," MISS_A, SLOW);
    assert_true(is_sidelined("a") && is_sidelined("b") && is_sidelined("c"));
    assert_string_equal(leader(w, 0), "c");
    report(17000, FAST, FAST, FAST);
    assert_int_equal(ask(w, 0, "tables.elect_preferred", NULL, PARAMS("table", "t")), 200);
    assert_string_equal(leader(w, 0), "a");
}

static void test_sideline__follower_misses_all_others__they_stay(void **state)
{
    (void)state;
    report(8000, "", "\"cut_from\":[\"a\",\"c\"]", "");
    assert_false(is_sidelined("a") || is_sidelined("c"));
}

static void test_sideline__both_followers_miss_the_leader__it_is_replaced(void **state)
{
    (void)state;
    report(4000, "", MISS_A, MISS_A);
    assert_string_not_equal(leader(w, 0), "a");
    assert_true(has_reason("a", "cut_off"));
    assert_false(has_reason("b", "cut_off"));
}

static void test_sideline__operator_elects_the_preferred__returns_if_it_is_well(void **state)
{
    (void)state;
    report(4000, "", MISS_A, MISS_A);
    assert_int_equal(ask(w, 0, "tables.elect_preferred", NULL, PARAMS("table", "t")), 200);
    assert_string_not_equal(leader(w, 0), "a");
    report(500, "", "", "");
    assert_true(is_sidelined("a"));
    assert_int_equal(ask(w, 0, "tables.elect_preferred", NULL, PARAMS("table", "t")), 200);
    assert_string_equal(leader(w, 0), "a");
}

/* R14: the former leader may have a lease, so it must stay in the ISR. */
static void test_sideline__leader_has_dropped_its_followers__one_is_recalled(void **state)
{
    char body[300];
    json_t *p = partition(w, 0);

    (void)state;
    (void)snprintf(body, sizeof body,
                   "{\"id\":\"a\",\"node_epoch\":%d,\"changes\":[{\"table\":1,\"partition\":0,"
                   "\"leader_epoch\":%d,\"partition_epoch\":1,\"isr\":[{\"id\":\"a\","
                   "\"node_epoch\":%d}]}]}",
                   (int)epochs[0], (int)json_integer_value(json_object_get(p, "leader_epoch")),
                   (int)epochs[0]);
    assert_int_equal(ask(w, 0, "partitions.alter", body, NULL), 200);
    assert_int_equal(json_array_size(json_object_get(partition(w, 0), "isr")), 1);
    report(4000, "", MISS_A, MISS_A);
    assert_string_equal(leader(w, 0), "b");
    p = json_object_get(partition(w, 0), "isr");
    assert_int_equal(json_array_size(p), 2);
    assert_string_equal(json_string_value(json_array_get(p, 0)), "a");
}

/* A pause that is shorter than a session causes no failover. */
static void test_sideline__leader_is_silent_itself__is_left_to_the_session(void **state)
{
    (void)state;
    report(200, "", "", "");
    report(2000, NULL, MISS_A, MISS_A);
    report(300, "", MISS_A, MISS_A);
    report(1000, "", "", "");
    assert_string_equal(leader(w, 0), "a");
}

#define WAITS_FOR(id) "\"slow\":[\"" id "\"]"
#define NEAR          "\"ping_us\":300"
#define FAR           "\"ping_us\":200000"

static void test_sideline__ends_of_a_slow_link_accuse_each_other__one_leaves(void **state)
{
    (void)state;
    report(20000, WAITS_FOR("b"), WAITS_FOR("a"), "");
    assert_true(has_reason("a", "slow_replica"));
    assert_false(is_sidelined("b") || is_sidelined("c"));
}

static void test_sideline__long_round_trips__count_only_beside_short_ones(void **state)
{
    (void)state;
    report(20000, FAR, FAR, FAR);
    assert_false(is_sidelined("a") || is_sidelined("b") || is_sidelined("c"));
    report(4000, FAR, NEAR, NEAR);
    assert_true(has_reason("a", "slow_replica"));
    assert_string_not_equal(leader(w, 0), "a");
}

static void test_sideline__relapses__wait_longer_each_time(void **state)
{
    (void)state;
    for (uint64_t calm_ms = 15000; calm_ms <= 60000; calm_ms *= 2) {
        report(4000, FAR, NEAR, NEAR);
        report(calm_ms - 1000, NEAR, NEAR, NEAR);
        assert_true(is_sidelined("a"));
        report(2000, NEAR, NEAR, NEAR);
        assert_false(is_sidelined("a"));
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_sideline__slow_for_a_session__hands_over_until_it_is_well),
        TEST(test_sideline__ends_of_a_slow_link_accuse_each_other__one_leaves),
        TEST(test_sideline__long_round_trips__count_only_beside_short_ones),
        TEST(test_sideline__relapses__wait_longer_each_time),
        TEST(test_sideline__all_disks_slow__are_named_but_stay),
        TEST(test_sideline__slowest_of_stalling_disks__hands_over_only_if_that_lasts),
        TEST(test_sideline__one_disk_full__hands_over_until_it_has_space),
        TEST(test_sideline__move_to_a_full_or_lost_server__says_why_it_waits),
        TEST(test_sideline__too_few_others_have_space__it_stays),
        TEST(test_sideline__one_follower_misses_the_leader__only_that_is_reported),
        TEST(test_sideline__one_link_stays_broken__the_third_server_leads),
        TEST(test_sideline__all_are_sidelined__the_best_links_lead_until_they_heal),
        TEST(test_sideline__follower_misses_all_others__they_stay),
        TEST(test_sideline__both_followers_miss_the_leader__it_is_replaced),
        TEST(test_sideline__operator_elects_the_preferred__returns_if_it_is_well),
        TEST(test_sideline__leader_has_dropped_its_followers__one_is_recalled),
        TEST(test_sideline__leader_is_silent_itself__is_left_to_the_session),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
