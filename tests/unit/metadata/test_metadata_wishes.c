/* SPDX-License-Identifier: MIT
 *
 * A table is as safe as was asked for, whichever servers were up; a removed server stays out; and a
 * change of one partition sends only that to storage servers. */
#include "metadata_members.h"

static struct world *w;
static json_int_t epochs[3];

static int setup(void **state)
{
    (void)state;
    w = world_new(1);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    world_free(w);
    return 0;
}

static json_int_t of_table(const char *name)
{
    assert_int_equal(ask(w, 0, "tables.get", NULL, PARAMS("table", "t")), 200);
    return number(w, name);
}

static size_t count_of(const char *list)
{
    return json_array_size(json_object_get(partition(w, 0), list));
}

/* The leader of partition 0 reports that a, b and c are in sync. */
static void catch_up(void)
{
    json_t *p = partition(w, 0);
    char body[400];

    (void)snprintf(
        body, sizeof body,
        "{\"id\":\"a\",\"node_epoch\":%d,\"changes\":[{\"table\":1,\"partition\":0,"
        "\"leader_epoch\":%d,\"partition_epoch\":%d,\"isr\":[{\"id\":\"a\",\"node_epoch\""
        ":%d},{\"id\":\"b\",\"node_epoch\":%d},{\"id\":\"c\",\"node_epoch\":%d}]}]}",
        (int)epochs[0], (int)json_integer_value(json_object_get(p, "leader_epoch")),
        (int)json_integer_value(json_object_get(p, "partition_epoch")), (int)epochs[0],
        (int)epochs[1], (int)epochs[2]);
    assert_int_equal(ask(w, 0, "partitions.alter", body, NULL), 200);
}

static void test_wishes__server_down__a_new_table_has_a_replica_there(void **state)
{
    (void)state;
    cluster_of(w, epochs, 3, NULL);
    assert_int_equal(heartbeat(w, "c", epochs[2], ",\"failed\":true"), 409);
    assert_int_equal(ask(w, 0, "tables.create", "{\"name\":\"t\",\"partitions\":1}", NULL), 201);
    assert_int_equal(of_table("replication_factor"), 3);
    assert_int_equal(count_of("replicas"), 3);
    assert_int_equal(count_of("isr"), 2);
}

static void test_wishes__servers_still_starting__the_table_grows(void **state)
{
    (void)state;
    cluster_of(w, epochs, 1, "{\"name\":\"t\",\"partitions\":1}");
    assert_int_equal(of_table("replication_factor"), 1);
    epochs[1] = register_node(w, "b", 2);
    epochs[2] = register_node(w, "c", 3);
    assert_int_equal(of_table("replication_factor"), 3);
    assert_int_equal(of_table("min_in_sync_replicas"), 1); /* writes go on meanwhile */
    let_plan(w, epochs, 3);
    assert_int_equal(count_of("replicas"), 3);
}

static void test_wishes__factor_was_given__the_table_stays(void **state)
{
    (void)state;
    cluster_of(w, epochs, 1, "{\"name\":\"t\",\"partitions\":1,\"replication_factor\":1}");
    assert_true(register_node(w, "b", 2) > 0);
    assert_int_equal(of_table("replication_factor"), 1);
}

static json_int_t replicate(void)
{
    assert_int_equal(ask(w, 0, "tables.alter", "{\"replication_factor\":3}", PARAMS("table", "t")),
                     200);
    return json_integer_value(json_object_get(json_object_get(w->body, "job"), "id"));
}

static void test_wishes__change_canceled_and_repeated__ends_like_an_undisturbed_one(void **state)
{
    char id[24];

    (void)state;
    assert_int_equal(ask(w, 0, "configuration.set", "{\"session_timeout\":\"1m\"}", NULL), 200);
    cluster_of(w, epochs, 3, "{\"name\":\"t\",\"partitions\":1,\"replication_factor\":1}");
    (void)snprintf(id, sizeof id, "%d", (int)replicate());
    assert_int_equal(ask(w, 0, "jobs.cancel", NULL, PARAMS("id", id)), 200);
    (void)replicate();
    let_plan(w, epochs, 3);
    catch_up();
    assert_int_equal(of_table("min_in_sync_replicas"), 2);
}

static uint32_t start_on_disk(int incarnation, int disk, const char *rejoin)
{
    char body[300];

    (void)snprintf(body, sizeof body,
                   "{\"id\":\"d\",\"rack\":\"\",\"incarnation\":\"%x\",\"endpoints\":[],"
                   "\"disk\":\"%x\",\"level\":%u,\"rejoin\":%s}",
                   (unsigned)incarnation, (unsigned)disk, node_level, rejoin);
    return ask(w, 0, "nodes.register", body, NULL);
}

static void test_wishes__removed_server_restarts__stays_out_unless_it_may_rejoin(void **state)
{
    (void)state;
    assert_int_equal(start_on_disk(1, 7, "false"), 200);
    assert_int_equal(ask(w, 0, "nodes.remove", NULL, PARAMS("id", "d")), 202);
    assert_int_equal(start_on_disk(2, 7, "false"), 409);
    assert_int_equal(start_on_disk(3, 7, "true"), 200);
    assert_int_equal(ask(w, 0, "nodes.remove", NULL, PARAMS("id", "d")), 202);
    assert_int_equal(start_on_disk(4, 8, "false"), 200);
}

static void test_wishes__one_partition_changes__a_sparse_map_has_only_that(void **state)
{
    char after[24];

    (void)state;
    cluster_of(w, epochs, 3, "{\"name\":\"t\",\"partitions\":100,\"replication_factor\":1}");
    assert_int_equal(ask(w, 0, "metadata.watch", NULL, NULL), 200);
    (void)snprintf(after, sizeof after, "%d", (int)number(w, "version"));
    assert_int_equal(ask(w, 0, "partitions.reassign", "{\"replicas\":[\"a\",\"b\",\"c\"]}",
                         PARAMS("table", "t", "partition", "7")),
                     202);
    assert_int_equal(ask(w, 0, "metadata.watch", NULL,
                         PARAMS("after", after, "delta", "true", "sparse", "true")),
                     200);
    assert_int_equal(listed(w, "tables"), 1);
    assert_int_equal(listed(w, "partitions"), 1);
    assert_int_equal(ask(w, 0, "metadata.watch", NULL, PARAMS("after", after, "delta", "true")),
                     200);
    assert_int_equal(listed(w, "partitions"), 100); /* as servers of 0.3 expect */
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_wishes__server_down__a_new_table_has_a_replica_there),
        TEST(test_wishes__servers_still_starting__the_table_grows),
        TEST(test_wishes__factor_was_given__the_table_stays),
        TEST(test_wishes__change_canceled_and_repeated__ends_like_an_undisturbed_one),
        TEST(test_wishes__removed_server_restarts__stays_out_unless_it_may_rejoin),
        TEST(test_wishes__one_partition_changes__a_sparse_map_has_only_that),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
