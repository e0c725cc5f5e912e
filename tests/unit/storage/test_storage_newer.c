/* SPDX-License-Identifier: MIT
 *
 * The storage service on the fake host: maps of a newer version cost it no data. */
#include "kvs/procedure.h"
#include "storage_node.h"

#define TWO_TABLES BOTH_HERE "," ALONE(2, 0, 1) "," ALONE(2, 1, 1)

/* Sets a map with two tables, in which the first occurrence of a text is replaced. */
static void map_with(struct world *w, const char *was, const char *is)
{
    char text[sizeof w->map];
    const char *at;
    int len;

    map_text(w, text, sizeof text, 2, "", TWO_TABLES);
    at = strstr(text, was);
    assert_non_null(at);
    len = snprintf(w->map, sizeof w->map, "%.*s%s%s", (int)(at - text), text, is, at + strlen(was));
    assert_true((size_t)len < sizeof w->map);
    if (w->started) {
        (void)kvs_mock_run(w->mock, 3000);
    }
}

static struct world *world_with_data(void)
{
    struct world *w = world_new();

    map_set(w, 2, "", TWO_TABLES);
    node_start(w);
    fill(w, "t1", 201);
    fill(w, "t2", 201);
    return w;
}

static void assert_whole_after_a_restart(struct world *w)
{
    node_stop(w);
    map_set(w, 2, "", TWO_TABLES);
    node_start(w);
    assert_int_equal(answered(w, "t1", 200), 20);
    assert_int_equal(answered(w, "t2", 200), 20);
    world_free(w);
}

/* The table is refused and keeps its data. The other table is served. */
static void test_table__other_hash_or_partitions__is_refused(void **state)
{
    static const char *const CHANGES[][2] = {
        {"\"seed\"", "\"algorithm\":\"ring-crc64\",\"seed\""},
        {"\"seed\"", "\"algorithm\":\"jump-xxh3-64\",\"version\":3,\"seed\""},
        {"\"partitions\":2", "\"partitions\":4"},
        {"\"partitions\":2", "\"partitions\":1"},
    };

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CHANGES); i++) {
        struct world *w = world_with_data();

        for (int again = 0; again < 2; again++) {
            map_with(w, CHANGES[i][0], CHANGES[i][1]);
            assert_int_equal(answered(w, "t1", 501), 20);
            assert_int_equal(answered(w, "t2", 200), 20);
        }
        assert_whole_after_a_restart(w);
    }
}

/* At its start, a server does not join with what it cannot read, and says why. */
static void test_start__unknown_hash_or_higher_level__keeps_its_data(void **state)
{
    static const char *const CHANGES[][3] = {
        {"\"seed\"", "\"algorithm\":\"ring-crc64\",\"seed\"", "its hash is unknown"},
        {"\"tables\":[", "\"feature_level\":99,\"tables\":[],\"others\":[", "feature level 99"},
    };

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CHANGES); i++) {
        struct world *w = world_with_data();

        node_stop(w);
        map_with(w, CHANGES[i][0], CHANGES[i][1]);
        node_start(w);
        assert_non_null(strstr(kvs_mock_not_ready(w->mock, "data"), CHANGES[i][2]));
        assert_whole_after_a_restart(w);
    }
}

static int tell_level(void *self, struct kvs_txn *txn, struct kvs_slice input,
                      struct kvs_buf *output, struct kvs_error *err)
{
    (void)self;
    (void)input;
    (void)err;
    kvs_buf_printf(output, "%u", txn->feature_level);
    return 0;
}

static void assert_level(struct world *w, const char *level)
{
    assert_int_equal(ask(w, "procedures.run",
                         PARAMS("table", "t2", "procedure", "level", "partition_key", "k"), "x"),
                     200);
    assert_true(kvs_slice_eq_str(w->a->body, level));
}

/* A procedure learns the level of the cluster. */
static void test_procedure__level_rises__may_use_it(void **state)
{
    static const struct kvs_procedure_ops OPS = {
        .size = sizeof OPS, .content_type = "text/plain", .run = tell_level};
    struct world *w = world_new();

    (void)state;
    kvs_mock_add(w->mock, KVS_KIND_PROCEDURE, "level", &OPS, w);
    map_set(w, 2, "", TWO_TABLES);
    node_start(w);
    assert_level(w, MAP_LEVEL);
    map_with(w, "\"tables\":", "\"feature_level\":11,\"tables\":");
    assert_level(w, "11");
    world_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_table__other_hash_or_partitions__is_refused),
        cmocka_unit_test(test_start__unknown_hash_or_higher_level__keeps_its_data),
        cmocka_unit_test(test_procedure__level_rises__may_use_it),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
