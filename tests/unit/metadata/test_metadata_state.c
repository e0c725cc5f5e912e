/* SPDX-License-Identifier: MIT
 *
 * The metadata state machine: it is deterministic, validates commands, can be saved and loaded, and
 * survives malicious snapshots. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "kvs/mock.h"
#include "machine/state.h"

struct fixture {
    struct kvs_mock *mock;
    struct meta_state s;
    uint64_t index;
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);

    f->mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = 3});
    state_init(&f->s, kvs_mock_host(f->mock));
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    state_fini(&f->s);
    kvs_mock_free(f->mock);
    free(f);
    return 0;
}

static int apply(struct fixture *f, const char *command)
{
    uint64_t value;

    return state_apply(&f->s, ++f->index, kvs_slice_str(command), &value);
}

static void add_node(struct fixture *f, int i)
{
    char text[300];

    (void)snprintf(text, sizeof text,
                   "{\"op\":\"node.register\",\"takeover\":0,\"id\":\"n%d\",\"rack\":\"r%d\","
                   "\"incarnation\":\"%d\","
                   "\"endpoints\":[\"http://127.0.0.1:%d\"],\"now\":5}",
                   i, i % 2, i, 9000 + i);
    assert_int_equal(apply(f, text), 0);
}

static int create(struct fixture *f, const char *body)
{
    char text[2000];

    (void)snprintf(text, sizeof text,
                   "{\"op\":\"table.create\",\"seed\":\"00000000000000ab\",\"now\":7,\"body\":%s}",
                   body);
    return apply(f, text);
}

/* Each replica is on a different node, and in different racks if possible. Leaders are distributed
 * evenly. */
static void test_state__create_table__places_replicas_evenly(void **state)
{
    struct fixture *f = *state;
    uint32_t leads[4] = {0};
    struct meta_table *t;

    for (int i = 0; i < 4; i++) {
        add_node(f, i);
    }
    assert_int_equal(create(f, "{\"name\":\"t\",\"partitions\":8,\"replication_factor\":2}"), 0);
    t = state_table(&f->s, "t");
    assert_non_null(t);
    for (uint32_t i = 0; i < 8; i++) {
        struct meta_partition *p = &t->partitions[i];

        assert_int_equal(p->replica_count, 2);
        assert_int_equal(state_count_in(p, IN_ISR), 2);
        assert_int_equal(p->leader, p->replicas[0]);
        assert_string_not_equal(f->s.nodes[p->replicas[0]].rack, f->s.nodes[p->replicas[1]].rack);
        leads[p->leader]++;
    }
    for (int i = 0; i < 4; i++) {
        assert_int_equal(leads[i], 2);
    }
}

/* By default writes need two replicas if there are at least two, whoever chose the number of
 * replicas. */
static void test_state__create_table__default_min_isr_fits_the_factor(void **state)
{
    static const struct {
        const char *name, *body;
        uint32_t factor, min_isr;
    } CASES[] = {
        {"a", "{\"name\":\"a\"}", 3, 2},
        {"b", "{\"name\":\"b\",\"replication_factor\":1}", 1, 1},
        {"c", "{\"name\":\"c\",\"replication_factor\":2}", 2, 2},
        {"d", "{\"min_in_sync_replicas\":1,\"name\":\"d\",\"replication_factor\":2}", 2, 1},
    };
    struct fixture *f = *state;

    for (int i = 0; i < 3; i++) {
        add_node(f, i);
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        assert_int_equal(create(f, CASES[i].body), 0);
        assert_int_equal(state_table(&f->s, CASES[i].name)->spec.replication_factor,
                         CASES[i].factor);
        assert_int_equal(state_table(&f->s, CASES[i].name)->spec.min_isr, CASES[i].min_isr);
    }
}

/* The version of an item is <leader epoch>-<offset>. A table created again under the same name must
 * not repeat one, even after the state was saved and loaded. */
static void test_state__table_made_anew__begins_with_an_epoch_that_never_was(void **state)
{
    struct fixture *f = *state;
    uint32_t last = 0;

    add_node(f, 0);
    for (int life = 0; life < 4; life++) {
        char *text;

        assert_int_equal(create(f, "{\"name\":\"t\",\"partitions\":2}"), 0);
        assert_true(state_table(&f->s, "t")->partitions[0].leader_epoch > last);
        assert_true(state_table(&f->s, "t")->partitions[1].leader_epoch > last);
        state_table(&f->s, "t")->partitions[1].leader_epoch += 5;
        last = state_table(&f->s, "t")->partitions[1].leader_epoch;
        assert_int_equal(apply(f, "{\"op\":\"table.drop\",\"name\":\"t\"}"), 0);
        text = state_save(&f->s);
        assert_int_equal(state_load(&f->s, kvs_slice_str(text), NULL), 0);
        free(text);
    }
}

/* An invalid table is refused with a code that tells why, and nothing changes. */
static void test_state__bad_tables__are_refused(void **state)
{
    static const struct {
        const char *body;
        int code;
    } CASES[] = {
        {"{}", KVS_EINVAL},
        {"{\"name\":\"T\"}", KVS_EINVAL},
        {"{\"name\":\"9t\"}", KVS_EINVAL},
        {"{\"name\":\"t\",\"partitions\":0}", KVS_EINVAL},
        {"{\"name\":\"t\",\"partitions\":4097}", KVS_EINVAL},
        {"{\"name\":\"t\",\"partitions\":\"many\"}", KVS_EINVAL},
        {"{\"name\":\"t\",\"replication_factor\":3,\"min_in_sync_replicas\":2}", KVS_ENOREPLICAS},
        {"{\"name\":\"t\",\"ttl\":\"soon\"}", KVS_EINVAL},
        {"{\"name\":\"t\",\"ttl\":\"0s\"}", KVS_EINVAL},
        {"{\"name\":\"t\",\"acks\":\"most\"}", KVS_EINVAL},
        {"{\"name\":\"t\",\"max_value_bytes\":16777217}", KVS_EINVAL},
        {"{\"name\":\"t\",\"partition\":3}", KVS_EINVAL},
        {"{\"name\":\"t\",\"indexes\":[{\"name\":\"a\"},{\"name\":\"a\"}]}", KVS_ECONFLICT},
        {"{\"name\":\"t\",\"indexes\":[{\"name\":\"a\",\"path\":\"b\"}]}", KVS_EINVAL},
        {"{\"name\":\"t\",\"indexes\":[{\"name\":\"a\",\"type\":\"date\"}]}", KVS_EINVAL},
        {"[]", KVS_EINVAL},
    };
    struct fixture *f = *state;
    uint64_t version;

    add_node(f, 0);
    version = f->s.version;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        assert_int_equal(create(f, CASES[i].body), CASES[i].code);
    }
    assert_int_equal(f->s.table_count, 0);
    assert_int_equal(f->s.version, version);
    assert_int_equal(create(f, "{\"name\":\"t\"}"), 0);
    assert_int_equal(create(f, "{\"name\":\"t\"}"), KVS_EEXIST);
}

/* A rule that was added after a release applies to requests only. What was acknowledged before is
 * applied, and a table that breaks the rule can still be altered. */
static void test_spec__later_rules__bind_requests_and_not_the_log(void **state)
{
    static const char *const BODIES[] = {
        "{\"name\":\"t\",\"replication_factor\":1,\"min_in_sync_replicas\":2}",
        "{\"name\":\"t\",\"ttl\":\"99999d\"}",
        "{\"name\":\"t\",\"indexes\":[{\"name\":\"a\",\"path\":\"/b~2\"}]}",
        "{\"name\":\"t\",\"indexes\":[{\"name\":\"a\",\"path\":\"/b~\"}]}",
    };
    struct fixture *f = *state;

    add_node(f, 0);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(BODIES); i++) {
        json_t *body = json_loads(BODIES[i], 0, NULL);
        char name[KVS_TABLE_NAME_SIZE_MAX + 1], *text;
        struct meta_spec spec;
        uint32_t next = 1;
        const char *member;
        struct kvs_error err;

        spec_defaults(&spec, 1);
        assert_int_equal(spec_parse(body, SPEC_CREATE, &spec, name, &next, &member, &err), 0);
        assert_int_equal(spec_check(&spec, NULL, &err), KVS_EINVAL);
        json_decref(body);
        assert_int_equal(create(f, BODIES[i]), 0);
        text = state_save(&f->s);
        assert_int_equal(state_load(&f->s, kvs_slice_str(text), NULL), 0);
        free(text);
        if (i > 0) {
            assert_int_equal(
                spec_check(&state_table(&f->s, "t")->spec, &state_table(&f->s, "t")->spec, &err),
                0);
        }
        assert_int_equal(apply(f, "{\"op\":\"table.drop\",\"name\":\"t\"}"), 0);
    }
}

/* Each metadata server reports a number that says which commands it knows. Older releases report
 * none, which counts as 0. */
static void test_state__level_of_members__is_kept(void **state)
{
#define TOLD(id, more)                                                                             \
    "{\"op\":\"member.endpoints\",\"id\":\"" id "\",\"endpoints\":[\"http://a:1\"]" more "}"
    struct fixture *f = *state;

    assert_int_equal(apply(f, TOLD("old", "")), 0);
    assert_int_equal(apply(f, TOLD("new", ",\"level\":7")), 0);
    for (int loaded = 0; loaded < 2; loaded++) {
        char *text = state_save(&f->s);

        assert_int_equal(state_member(&f->s, "old")->level, 0);
        assert_int_equal(state_member(&f->s, "new")->level, 7);
        assert_int_equal(state_load(&f->s, kvs_slice_str(text), NULL), 0);
        free(text);
    }
    assert_int_equal(apply(f, TOLD("old", ",\"level\":2")), 0); /* upgraded */
    assert_int_equal(state_member(&f->s, "old")->level, 2);
}

/* Otherwise the option would undo an operator's change after the next restart. */
static void test_state__leader_zone_of_the_option__is_kept(void **state)
{
#define SET_ZONE(zone, more)                                                                       \
    "{\"op\":\"setting.set\",\"values\":{\"leader_zone\":\"" zone "\"}" more "}"
    struct fixture *f = *state;
    char *text;

    assert_int_equal(apply(f, SET_ZONE("a", ",\"from_option\":true")), 0);
    assert_int_equal(apply(f, SET_ZONE("b", "")), 0);
    text = state_save(&f->s);
    assert_int_equal(state_load(&f->s, kvs_slice_str(text), NULL), 0);
    free(text);
    assert_string_equal(f->s.leader_zone, "b");
    assert_string_equal(f->s.leader_zone_option, "a");
}

/* The level rises only if no server has registered since the leader has looked, and then keeps
 * older ones out. Snapshots have it. */
static void test_state__level_raise__and_a_registration__exclude_each_other(void **state)
{
#define OLD(id)                                                                                    \
    "{\"op\":\"node.register\",\"takeover\":0,\"id\":\"" id                                        \
    "\",\"rack\":\"\",\"incarnation\":\"1\",\"level\":3}"
    struct fixture *f = *state;
    char *text;

    assert_int_equal(apply(f, OLD("early")), 0);
    assert_int_equal(apply(f, "{\"op\":\"level.raise\",\"level\":4,\"node_epoch\":0}"), KVS_ESTATE);
    assert_int_equal(apply(f, "{\"op\":\"level.raise\",\"level\":4,\"node_epoch\":1}"), 0);
    assert_int_equal(apply(f, "{\"op\":\"level.raise\",\"level\":3,\"node_epoch\":1}"), 0);
    text = state_save(&f->s);
    assert_int_equal(state_load(&f->s, kvs_slice_str(text), NULL), 0);
    free(text);
    assert_int_equal(f->s.level, 4);
    assert_int_equal(apply(f, OLD("late")), KVS_EFORMAT);
}

/* In the log of f57b77b a new process takes its node's place without a fence. It leads under a new
 * epoch. */
static void test_state__log_of_the_first_release__leads_under_new_epochs(void **state)
{
#define PLAIN(incarnation)                                                                         \
    "{\"op\":\"node.register\",\"id\":\"n0\",\"rack\":\"r\",\"incarnation\":\"" incarnation        \
    "\",\"endpoints\":[]}"
    static const struct {
        const char *command;
        int leader;
        uint32_t epoch;
    } STEPS[] = {
        {PLAIN("77"), 0, 2},
        {PLAIN("77"), 0, 2},
        {"{\"op\":\"node.state\",\"id\":\"n0\",\"state\":1}", -1, 3},
        {PLAIN("77"), 0, 4},
        {PLAIN("78"), 0, 5},
    };
    struct fixture *f = *state;

    add_node(f, 0);
    assert_int_equal(create(f, "{\"name\":\"t\",\"partitions\":1}"), 0);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(STEPS); i++) {
        assert_int_equal(apply(f, STEPS[i].command), 0);
        assert_int_equal(state_table(&f->s, "t")->partitions[0].leader, STEPS[i].leader);
        assert_int_equal(state_table(&f->s, "t")->partitions[0].leader_epoch, STEPS[i].epoch);
    }
}

/* The messages name the member and the most similar known word. */
static void test_spec__unknown_member__names_the_nearest(void **state)
{
    json_t *body = json_loads("{\"name\":\"t\",\"replication_facto\":3}", 0, NULL);
    struct meta_spec spec;
    char name[KVS_TABLE_NAME_SIZE_MAX + 1];
    uint32_t next = 1;
    const char *member;
    struct kvs_error err;

    (void)state;
    spec_defaults(&spec, 1);
    assert_int_equal(spec_parse(body, SPEC_CREATE, &spec, name, &next, &member, &err), KVS_EINVAL);
    assert_string_equal(err.msg,
                        "unknown member 'replication_facto'. Did you mean 'replication_factor'?");
    json_decref(body);
    body = json_pack("{s:s, s:s}", "name", "t", "durability", "everysec");
    assert_int_equal(spec_parse(body, SPEC_CREATE, &spec, name, &next, &member, &err), KVS_EINVAL);
    assert_non_null(strstr(err.msg, "Did you mean 'interval'?"));
    json_decref(body);
}

/* An index keeps its id as long as it is unchanged, and an id is never given to another index. */
static void test_state__alter_indexes__ids_are_never_reused(void **state)
{
    struct fixture *f = *state;
    struct meta_table *t;

    add_node(f, 0);
    assert_int_equal(create(f, "{\"name\":\"t\",\"indexes\":[{\"name\":\"a\"},{\"name\":\"b\"}]}"),
                     0);
    t = state_table(&f->s, "t");
    assert_int_equal(t->spec.indexes[1].id, 2);
    assert_int_equal(apply(f, "{\"op\":\"table.alter\",\"name\":\"t\",\"body\":"
                              "{\"drop_indexes\":[\"a\"],\"add_indexes\":[{\"name\":\"c\"}]}}"),
                     0);
    assert_int_equal(t->spec.index_count, 2);
    assert_string_equal(t->spec.indexes[0].name, "b");
    assert_int_equal(t->spec.indexes[0].id, 2);
    assert_int_equal(t->spec.indexes[1].id, 3);
    assert_int_equal(apply(f, "{\"op\":\"table.alter\",\"name\":\"t\",\"body\":{\"indexes\":"
                              "[{\"name\":\"c\"},{\"name\":\"b\",\"type\":\"number\"}]}}"),
                     0);
    assert_int_equal(t->spec.indexes[0].id, 3);
    assert_true(t->spec.indexes[1].id > 3);
    assert_int_equal(
        apply(f, "{\"op\":\"table.alter\",\"name\":\"t\",\"body\":{\"partitions\":9}}"),
        KVS_EINVAL);
    assert_int_equal(apply(f, "{\"op\":\"table.alter\",\"name\":\"x\",\"body\":{}}"),
                     KVS_ENOTFOUND);
}

/* Two machines with the same log are equal byte by byte, even if one of them was saved and loaded
 * in between. */
static void test_state__same_log__same_bytes(void **state)
{
    static const char *const LOG[] = {
        "{\"op\":\"cluster.init\",\"cluster_id\":\"c1\",\"secret\":"
        "\"000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f\"}",
        "{\"op\":\"node.register\",\"takeover\":0,\"id\":\"a\",\"rack\":\"r\",\"incarnation\":"
        "\"1\",\"endpoints\":"
        "[],"
        "\"now\":1}",
        "{\"op\":\"table.create\",\"seed\":\"1\",\"now\":2,\"body\":{\"name\":\"zz\",\"ttl\":"
        "\"5m\","
        "\"indexes\":[{\"name\":\"i\",\"path\":\"/x\",\"type\":\"number\"}]}}",
        "{\"op\":\"table.create\",\"seed\":\"2\",\"now\":3,\"body\":{\"name\":\"aa\",\"max_items\":"
        "5}}",
        "garbage",
        "{\"op\":\"setting.set\",\"values\":{\"lease\":\"1s\",\"default_partitions\":3}}",
        "{\"op\":\"table.drop\",\"name\":\"zz\"}",
        "{\"op\":\"table.create\",\"seed\":\"3\",\"now\":4,\"body\":{\"name\":\"bb\"}}",
        "{\"op\":\"setting.set\",\"values\":{\"lease\":null}}",
    };
    struct fixture *f = *state;
    struct meta_state other;
    struct kvs_error err;
    char *one, *two;

    state_init(&other, f->s.host);
    for (uint64_t i = 0; i < KVS_ARRAY_COUNT(LOG); i++) {
        uint64_t a, b;

        assert_int_equal(state_apply(&f->s, i, kvs_slice_str(LOG[i]), &a),
                         state_apply(&other, i, kvs_slice_str(LOG[i]), &b));
        assert_true(a == b);
        one = state_save(&other);
        assert_int_equal(state_load(&other, kvs_slice_str(one), &err), 0);
        free(one);
    }
    one = state_save(&f->s);
    two = state_save(&other);
    assert_string_equal(one, two);
    assert_int_equal(state_table(&f->s, "bb")->spec.partitions, 3);
    free(one);
    free(two);
    state_fini(&other);
}

/* A damaged or foreign snapshot is refused as a whole, and the state does not change. */
static void test_state__damaged_snapshot__is_refused(void **state)
{
    struct fixture *f = *state;
    struct kvs_error err;
    char *text, *again;
    size_t len, refused = 0;

    add_node(f, 0);
    assert_int_equal(create(f, "{\"name\":\"t\",\"partitions\":2,\"indexes\":[{\"name\":\"i\"}]}"),
                     0);
    text = state_save(&f->s);
    len = strlen(text);
    for (size_t cut = 0; cut < len; cut++) {
        assert_int_not_equal(state_load(&f->s, kvs_slice(text, cut), &err), 0);
    }
    for (size_t i = 0; i < len; i++) {
        struct meta_state copy;

        text[i] ^= 1;
        state_init(&copy, f->s.host);
        refused += state_load(&copy, kvs_slice(text, len), &err) != 0;
        state_fini(&copy);
        text[i] ^= 1;
    }
    /* Checksums of the log detect the rest; here nothing may crash. */
    assert_true(refused > len / 3);
    again = state_save(&f->s);
    assert_string_equal(text, again);
    assert_int_equal(state_load(&f->s, kvs_slice_str("{\"format\":99}"), &err), KVS_EFORMAT);
    free(text);
    free(again);
}

/* The numbers of a partition must refer to existing things, above all to nodes. */
static void test_state__partition_of_unknown_nodes__is_refused(void **state)
{
    static const struct {
        const char *partition;
        int rc;
    } CASES[] = {
        {"0 1 1 0 0 0 1 0 0 0 0 0", 0}, /* no leader; a replica on the node in place 0 */
        {"0 1 1 0 0 0 1 1 0 0 0 0", KVS_ECORRUPT},
        {"2 1 1 0 0 0 1 0 0 0 0 0", KVS_ECORRUPT},
    };
    struct fixture *f = *state;
    struct kvs_error err;

    add_node(f, 0);
    assert_int_equal(create(f, "{\"name\":\"t\",\"partitions\":1}"), 0);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CASES); i++) {
        char *text = state_save(&f->s), changed[4096];
        const char *from = strstr(text, "\"partitions\":[\"") + 15, *until = strchr(from, '"');

        (void)snprintf(changed, sizeof changed, "%.*s%s%s", (int)(from - text), text,
                       CASES[i].partition, until);
        assert_int_equal(state_load(&f->s, kvs_slice_str(changed), &err), CASES[i].rc);
        free(text);
    }
}

/* A copy is complete, and later changes of the original do not affect it. */
static void test_state__copy__is_independent(void **state)
{
    struct fixture *f = *state;
    struct meta_state copy;
    char *before, *after;

    add_node(f, 0);
    assert_int_equal(create(f, "{\"name\":\"t\"}"), 0);
    assert_int_equal(state_copy(&f->s, &copy), 0);
    before = state_save(&f->s);
    assert_int_equal(apply(f, "{\"op\":\"table.drop\",\"name\":\"t\"}"), 0);
    add_node(f, 1);
    after = state_save(&copy);
    assert_string_equal(before, after);
    free(before);
    free(after);
    state_fini(&copy);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_state__create_table__places_replicas_evenly, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_state__create_table__default_min_isr_fits_the_factor,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(
            test_state__table_made_anew__begins_with_an_epoch_that_never_was, setup, teardown),
        cmocka_unit_test_setup_teardown(test_state__bad_tables__are_refused, setup, teardown),
        cmocka_unit_test(test_spec__unknown_member__names_the_nearest),
        cmocka_unit_test_setup_teardown(test_state__level_of_members__is_kept, setup, teardown),
        cmocka_unit_test_setup_teardown(test_state__leader_zone_of_the_option__is_kept, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(
            test_state__level_raise__and_a_registration__exclude_each_other, setup, teardown),
        cmocka_unit_test_setup_teardown(test_spec__later_rules__bind_requests_and_not_the_log,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(
            test_state__log_of_the_first_release__leads_under_new_epochs, setup, teardown),
        cmocka_unit_test_setup_teardown(test_state__alter_indexes__ids_are_never_reused, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_state__same_log__same_bytes, setup, teardown),
        cmocka_unit_test_setup_teardown(test_state__damaged_snapshot__is_refused, setup, teardown),
        cmocka_unit_test_setup_teardown(test_state__partition_of_unknown_nodes__is_refused, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_state__copy__is_independent, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
