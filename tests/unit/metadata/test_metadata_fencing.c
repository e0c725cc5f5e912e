/* SPDX-License-Identifier: MIT
 *
 * R14: evidence decides whether a silent node is fenced, and only the end of its lease when. */
#include "metadata_members.h"

#define NODES 3u
#define A     1u /* bits of nodes */
#define C     2u
#define D     4u
#define ALL   (A | C | D)

static const char *const IDS[NODES] = {"a", "c", "d"};
static json_int_t epochs[NODES];

/* Lets time pass, while these nodes send heartbeats. */
static void beat(struct world *w, uint32_t nodes, uint64_t ms)
{
    for (uint64_t t = 0; t < ms; t += 50) {
        for (uint32_t i = 0; i < NODES; i++) {
            if ((nodes & 1u << i) != 0) {
                (void)heartbeat(w, IDS[i], epochs[i], ",\"version\":1000000");
            }
        }
        run(w, 0);
    }
}

static int is_fenced(struct world *w, const char *id)
{
    assert_int_equal(ask(w, (uint32_t)w->c.leader, "nodes.get", NULL, PARAMS("id", id)), 200);
    return strcmp(text(w, "state"), "fenced") == 0;
}

static struct world *cluster(void)
{
    struct world *w = world_new(3);

    for (uint32_t i = 0; i < NODES; i++) {
        epochs[i] = register_node(w, IDS[i], (int)i + 1);
    }
    return w;
}

static int setup(void **state)
{
    struct world *w = *state = cluster();

    refusing = "";
    beat(w, ALL, 5000);
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

static void test_fencing__idle_leader__renews_leases_with_barriers_alone(void **state)
{
    struct world *w = *state;
    uint32_t before = w->c.members[0].barriers;
    uint64_t index = w->c.index;

    w->c.tells_age = 1;
    for (uint32_t ms = 0; ms < 5000; ms += 50) {
        beat(w, ALL, 50);
        assert_int_equal(number(w, "lease_ms"), 400);
    }
    assert_in_range(w->c.members[0].barriers - before, 45, 55);
    assert_int_equal(w->c.index, index);
}

static void test_fencing__knock_refused__when_the_lease_has_ended(void **state)
{
    struct world *w = *state;

    assert_int_equal(number(w, "lease_ms"), 400);
    refusing = "http://a:1";
    beat(w, C | D, 350);
    assert_false(is_fenced(w, "a"));
    beat(w, C | D, 150);
    assert_true(is_fenced(w, "a"));
}

static void test_fencing__knock_accepted__after_the_session(void **state)
{
    struct world *w = *state;

    beat(w, C | D, 2800);
    assert_false(is_fenced(w, "a"));
    beat(w, C | D, 400);
    assert_true(is_fenced(w, "a"));
}

/* As behind a firewall: the address fails while heartbeats arrive. */
static void test_fencing__address_fails_anyway__knock_means_nothing(void **state)
{
    struct world *w = *state;

    refusing = "http://a:1";
    beat(w, ALL, 8000);
    beat(w, C | D, 2000);
    assert_false(is_fenced(w, "a"));
}

static void test_fencing__new_process_registers__when_the_lease_has_ended(void **state)
{
    struct world *w = *state;

    assert_int_equal(register_node(w, "a", 9), 0);
    beat(w, C | D, 350);
    assert_false(is_fenced(w, "a"));
    beat(w, C | D, 150);
    assert_true(register_node(w, "a", 9) > 0);
}

static void test_fencing__two_seem_gone__only_one_is_fenced_early(void **state)
{
    struct world *w = *state;

    refusing = "http://a:1 http://c:1";
    beat(w, D, 2500);
    assert_int_equal(is_fenced(w, "a") + is_fenced(w, "c"), 1);
}

static void test_fencing__first_one_is_back__the_next_is_fenced_early(void **state)
{
    struct world *w = *state;

    refusing = "http://a:1";
    beat(w, C | D, 500);
    assert_true(is_fenced(w, "a"));
    epochs[0] = register_node(w, "a", 9);
    refusing = "http://c:1";
    beat(w, A | D, 350);
    assert_false(is_fenced(w, "c"));
    beat(w, A | D, 250);
    assert_true(is_fenced(w, "c"));
}

static void test_fencing__new_leader__waits_for_the_horizon(void **state)
{
    struct world *w = *state;

    refusing = "http://a:1";
    fake_lead(&w->c, 1);
    beat(w, C | D, 600);
    assert_false(is_fenced(w, "a"));
    beat(w, C | D, 200);
    assert_true(is_fenced(w, "a"));
}

static void test_fencing__lease_set_by_hand__failover_waits_for_it(void **state)
{
    struct world *w = *state;

    assert_int_equal(ask(w, 0, "configuration.set", "{\"lease\":\"2s\"}", NULL), 200);
    beat(w, ALL, 500);
    refusing = "http://a:1";
    beat(w, C | D, 2000);
    assert_false(is_fenced(w, "a"));
    beat(w, C | D, 400);
    assert_true(is_fenced(w, "a"));
}

static void test_fencing__new_leader_missed_a_long_lease__waits_for_it(void **state)
{
    struct world *w = *state;

    w->c.members[1].lags = 1;
    assert_int_equal(ask(w, 0, "configuration.set", "{\"lease\":\"2s\"}", NULL), 200);
    beat(w, ALL, 500);
    assert_int_equal(ask(w, 0, "configuration.set", "{\"lease\":null}", NULL), 200);
    w->c.members[1].lags = 0;
    refusing = "http://a:1";
    fake_lead(&w->c, 1);
    beat(w, C | D, 2000);
    assert_false(is_fenced(w, "a"));
    beat(w, C | D, 1000);
    assert_true(is_fenced(w, "a"));
}

/* Otherwise the lease would end between two heartbeats. It must stay below the lag time (R14). */
static void test_fencing__heartbeats_set_by_hand__default_lease_follows(void **state)
{
    struct world *w = *state;
    static const char RARE[] = "{\"heartbeat_interval\":\"1s\"}";

    assert_int_equal(ask(w, 0, "configuration.set", "{\"replica_lag_time_max\":\"1s\"}", NULL),
                     200);
    assert_int_equal(ask(w, 0, "configuration.set", RARE, NULL), 400);
    assert_int_equal(ask(w, 0, "configuration.set", "{\"replica_lag_time_max\":null}", NULL), 200);
    assert_int_equal(ask(w, 0, "configuration.set", RARE, NULL), 200);
    beat(w, ALL, 500);
    assert_int_equal(number(w, "lease_ms"), 2000);
}

/* R13: the leader of the quorum would not get the heartbeats that its own shutdown waits for. */
static void test_fencing__leader_itself_stops__hands_the_quorum_over_first(void **state)
{
    struct world *w = world_new(3);
    json_int_t own = register_node(w, "m1", 1), other = register_node(w, "m2", 2);

    (void)state;
    assert_int_equal(heartbeat(w, "m2", other, ",\"want_shutdown\":true"), 200);
    assert_string_equal(w->c.changed, "");
    w->c.change_rc = KVS_ENOTFOUND;
    assert_int_equal(heartbeat(w, "m1", own, ",\"want_shutdown\":true"), 200);
    assert_string_equal(w->c.changed, "transfer  ");
    assert_string_equal(text(w, "state"), "active");
    run(w, 50); /* there is no successor */
    assert_int_equal(heartbeat(w, "m1", own, ",\"want_shutdown\":true"), 200);
    assert_string_equal(text(w, "state"), "draining");
    world_free(w);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(test_fencing__idle_leader__renews_leases_with_barriers_alone),
        CASE(test_fencing__knock_refused__when_the_lease_has_ended),
        CASE(test_fencing__knock_accepted__after_the_session),
        CASE(test_fencing__address_fails_anyway__knock_means_nothing),
        CASE(test_fencing__new_process_registers__when_the_lease_has_ended),
        CASE(test_fencing__two_seem_gone__only_one_is_fenced_early),
        CASE(test_fencing__first_one_is_back__the_next_is_fenced_early),
        CASE(test_fencing__new_leader__waits_for_the_horizon),
        CASE(test_fencing__lease_set_by_hand__failover_waits_for_it),
        CASE(test_fencing__new_leader_missed_a_long_lease__waits_for_it),
        CASE(test_fencing__heartbeats_set_by_hand__default_lease_follows),
        cmocka_unit_test(test_fencing__leader_itself_stops__hands_the_quorum_over_first),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
