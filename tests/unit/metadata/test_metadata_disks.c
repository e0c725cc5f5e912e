/* SPDX-License-Identifier: MIT
 *
 * R6, R8, R20 to R23 and R25 in the metadata state machine: disks that have less than they had.
 * A shape is written "leader|replicas|isr|elr|last known elr". */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "kvs/batch.h"
#include "metadata_world.h"

#define DAMAGED ",\"damaged\":[7,4294967296,8589934592]"

/* Continues from a snapshot, which must have everything that the rules use. */
static void reload(struct metadata_world *w)
{
    char *text = state_save(&w->s);

    assert_int_equal(state_load(&w->s, kvs_slice_str(text), NULL), 0);
    free(text);
}

static struct metadata_world *cluster(void **state, int factor, const char *more)
{
    struct metadata_world *w = *state;

    w->rules = KVS_LEVEL_PROOF;
    w->now_ms = 1000000;
    metadata_nodes(w, factor);
    metadata_table(w, factor, factor > 1 ? 2 : 1, more);
    return w;
}

static void restart(struct metadata_world *w, const char *node, const char *more)
{
    assert_int_equal(metadata_fence(w, node), 0);
    reload(w);
    assert_int_equal(
        metadata_run(w,
                     "{\"op\":\"node.register\",\"takeover\":0,\"id\":\"%s\",\"rack\":\"\","
                     "\"incarnation\":\"%" PRIx64 "\",\"clean_epoch\":%" PRIu64 "%s}",
                     node, ++w->process, metadata_epoch(w, node), more),
        0);
    reload(w);
}

static void hear(struct metadata_world *w, uint32_t slot, int progress)
{
    assert_int_equal(metadata_run(w, "{\"op\":\"tick\",\"heard\":[[%u,%" PRIu64 ",%d]]}", slot,
                                  w->s.nodes[slot].node_epoch, progress),
                     0);
}

static void change(struct metadata_world *w, int era, const char *setting)
{
    assert_int_equal(
        metadata_run(w, "{\"op\":\"table.alter\",\"name\":\"t\",\"era\":%d,\"body\":{%s}}", era,
                     setting),
        0);
}

/* A damaged replica is eligible again once its files are back. */
static void test_disks__r20_files_restored__leads_again(void **state)
{
    struct metadata_world *w = cluster(state, 1, NULL);

    restart(w, "a", DAMAGED);
    assert_shape(w, 0, "-|a|||");
    restart(w, "a", ",\"damaged\":true");
    assert_shape(w, 0, "-|a|||");
    restart(w, "a", ",\"damaged\":[7,4294967297]");
    assert_shape(w, 0, "a|a|a||");
}

/* Under a leader it cuts its log, and then merely looks intact. */
static void test_disks__r20_damaged_under_a_leader__stays_out(void **state)
{
    struct metadata_world *w = cluster(state, 2, NULL);

    restart(w, "b", DAMAGED);
    assert_int_equal(metadata_fence(w, "a"), 0);
    restart(w, "b", "");
    assert_shape(w, 0, "-|a,b||a|");
}

/* Progress is kept without a new map, and even the last replica needs it. */
static void test_disks__r20_less_progress__not_eligible(void **state)
{
    struct metadata_world *w = cluster(state, 1, NULL);
    uint64_t version = w->s.version;

    hear(w, 0, 50);
    assert_int_equal(w->s.version, version);
    restart(w, "a", ",\"progress\":50");
    restart(w, "a", ",\"progress\":0");
    assert_shape(w, 0, "a|a|a||");
    restart(w, "a", ",\"progress\":49");
    assert_shape(w, 0, "-|a|||a");
}

/* A crash counts until the server has reported syncs well after the change. */
static void test_disks__r8_durability_raised__trust_follows_syncs(void **state)
{
    struct metadata_world *w = cluster(state, 3, "\"partitions\":1,\"durability\":\"interval\"");

    change(w, 0, "\"durability\":\"always\"");
    hear(w, 1, 5);
    w->now_ms += 3600000;
    hear(w, 2, 5);
    assert_int_equal(metadata_alter(w, 0, "a"), 0);
    restart(w, "b", ",\"crashed\":1");
    restart(w, "c", ",\"crashed\":1");
    assert_shape(w, 0, "a|a,b,c|a|c|b");
}

/* A probation needs a restart, outlasts its first leader, and ends with a change of the ISR. */
static void test_disks__r21_fuller_replica__takes_over(void **state)
{
    struct metadata_world *w = cluster(state, 2, NULL);
    uint32_t since;

    assert_int_equal(metadata_fence(w, "b") | metadata_fence(w, "a"), 0);
    assert_int_equal(metadata_again(w, "a"), 0);
    assert_int_equal(metadata_partition(w, 0)->probation_epoch, 0);
    restart(w, "a", "");
    restart(w, "b", "");
    since = metadata_partition(w, 0)->leader_epoch;
    assert_int_equal(metadata_partition(w, 0)->probation_epoch, since);
    assert_int_equal(
        metadata_run(w,
                     "{\"op\":\"isr.alter\",\"id\":\"a\",\"node_epoch\":%" PRIu64
                     ",\"changes\":[{\"table\":1,\"partition\":0,\"leader_epoch\":%u,\"yields\":%u,"
                     "\"partition_epoch\":%u,\"isr\":[{\"id\":\"b\",\"node_epoch\":%" PRIu64
                     "}]}]}",
                     metadata_epoch(w, "a"), since, since,
                     metadata_partition(w, 0)->partition_epoch, metadata_epoch(w, "b")),
        0);
    assert_shape(w, 0, "b|a,b|b||a");
    assert_int_equal(metadata_partition(w, 0)->probation_epoch, since);
    assert_int_equal(metadata_alter(w, 0, "a,b"), 0);
    assert_int_equal(metadata_partition(w, 0)->probation_epoch, 0);
}

/* An operator replaces a leader only by saying so, and the chosen replica is not questioned. */
static void test_disks__r22_chosen_copy__replaces_the_leader(void **state)
{
    static const char RECOVER[] =
        "\"op\":\"partition.recover\",\"table\":\"t\",\"partition\":0,\"node\":\"b\"";
    struct metadata_world *w = cluster(state, 2, NULL);

    assert_int_equal(metadata_run(w, "{%s}", RECOVER), KVS_ECONFLICT);
    assert_int_equal(metadata_run(w, "{%s,\"overrides\":1}", RECOVER), 0);
    reload(w);
    assert_shape(w, 0, "b|a,b|b||");
    assert_int_equal(metadata_partition(w, 0)->probation_epoch, 0);
    assert_int_equal(metadata_partition(w, 0)->unclean_epoch,
                     metadata_partition(w, 0)->leader_epoch);
}

static int is_lacking(struct metadata_world *w, uint64_t version, int era)
{
    assert_int_equal(
        metadata_run(w, "{\"op\":\"history.doubt\",\"seen\":[%" PRIu64 ",%d,9,1]}", version, era),
        0);
    reload(w);
    return state_is_set_back(&w->s);
}

/* Older metadata is noticed also after it has counted past the version that was seen. A table that
 * it has created meanwhile must not get the data of a lost one. */
static void test_disks__r23_same_version_of_another_era__waits_for_an_operator(void **state)
{
    static const char CREATE[] =
        "{\"op\":\"table.create\",\"seed\":\"2\",\"body\":{\"name\":\"u\"}}";
    struct metadata_world *w = cluster(state, 1, NULL);
    uint64_t copied;

    change(w, 11, "\"max_items\":1");
    copied = w->s.version;
    change(w, 22, "\"max_items\":2");
    assert_int_equal(metadata_run(w, "%s", CREATE), 0);
    assert_false(is_lacking(w, copied, 11) || is_lacking(w, copied + 1, 22));
    assert_true(is_lacking(w, copied + 1, 11));
    assert_int_equal(metadata_fence(w, "a"), KVS_EFAILED);
    assert_int_equal(metadata_run(w, "{\"op\":\"history.accept\",\"era\":22}"), KVS_ECONFLICT);
    assert_int_equal(metadata_run(w, "{\"op\":\"table.drop\",\"name\":\"u\"}"), 0);
    assert_int_equal(metadata_run(w, "%s", CREATE), KVS_EFAILED);
    assert_int_equal(metadata_run(w, "{\"op\":\"history.accept\",\"era\":22}"), 0);
    assert_false(is_lacking(w, copied + 1000, 11));
    assert_true(w->s.next_table_id >= 9);
    assert_shape(w, 0, "-|a||a|");
}

static void test_disks__r6_all_silent__all_stay_eligible(void **state)
{
    struct metadata_world *w = cluster(state, 3, NULL);

    w->rules = KVS_LEVEL_SURVIVORS;
    assert_int_equal(
        metadata_run(w, "{\"op\":\"nodes.fence\",\"nodes\":[{\"id\":\"a\"},{\"id\":\"b\"},"
                        "{\"id\":\"c\"}]}"),
        0);
    assert_shape(w, 0, "-|a,b,c||a,b,c|");
}

/* "b" cannot prove what it has, and "c" turns out to have nothing. */
static void test_disks__r8_other_replica_is_lost__doubted_one_leads(void **state)
{
    struct metadata_world *w = cluster(state, 3, NULL);

    w->rules = KVS_LEVEL_SURVIVORS;
    assert_int_equal(metadata_fence(w, "a"), 0);
    assert_int_equal(metadata_fence(w, "b"), 0);
    assert_int_equal(metadata_fence(w, "c"), 0);
    assert_int_equal(metadata_start(w, "b", "", 0), 0);
    reload(w);
    assert_shape(w, 0, "-|a,b,c||c|b");
    restart(w, "c", DAMAGED);
    assert_shape(w, 0, "b|a,b,c|b||");
}

#define PLAN                                                                                       \
    "{'disks':{'a':'a1'},'map':{'cluster_id':'former','version':90,'next_table_id':8,"             \
    "'cluster_secret':'0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef',"         \
    "'settings':{'default_partitions':3,'lease':400},'nodes':[{'id':'a','rack':''},"               \
    "{'id':'b','rack':''}],'tables':[{'table':{'id':7,'name':'t','hash':{'seed':'5'},"             \
    "'partitions':2,'replication_factor':2},'partitions':[[9,9,0,[0,1],[0,1]],[9,9,0,[0,1],[1]]]}" \
    "]}}"

/* Sends the plan in two pieces. */
static int rebuild(struct metadata_world *w, const char *plan)
{
    size_t len = strlen(plan), half = len / 2;

    for (size_t at = 0; at < len; at = at == 0 ? half : len) {
        json_t *piece = json_pack("{s:s, s:I, s:s%}", "op", "rebuild.piece", "offset",
                                  (json_int_t)at, "text", plan + at, at == 0 ? half : len - half);
        char *text = json_dumps(piece, JSON_COMPACT);

        (void)metadata_run(w, "%s", text);
        free(text);
        json_decref(piece);
        reload(w);
    }
    return metadata_run(w, "{\"op\":\"rebuild.apply\",\"sum\":%" PRIu32 "}",
                        kvs_crc32c(0, plan, len));
}

static void plan_make(char plan[sizeof PLAN])
{
    for (size_t i = 0; i < sizeof PLAN; i++) {
        plan[i] = (char)(PLAN[i] == '\'' ? '"' : PLAN[i]);
    }
}

static void test_disks__r25_rebuild__only_offered_disks_lead(void **state)
{
    struct metadata_world *w = *state;
    char plan[sizeof PLAN];

    w->rules = 6;
    plan_make(plan);
    assert_int_equal(rebuild(w, plan), 0);
    assert_int_equal(rebuild(w, plan), KVS_ECONFLICT);
    assert_string_equal(w->s.cluster_id, "former");
    assert_true(w->s.version > 90 && w->s.version == w->s.rebuilt && w->s.next_table_id > 8);
    assert_int_equal(w->s.settings[SETTING_DEFAULT_PARTITIONS], 3);
    assert_int_equal(w->s.settings[SETTING_LEASE], UINT64_MAX);
    restart(w, "b", ",\"disk\":\"b1\"");
    assert_shape(w, 0, "-|a,b||a|b");
    restart(w, "a", ",\"disk\":\"a1\"");
    assert_shape(w, 0, "a|a,b|a||b");
    assert_true(metadata_partition(w, 0)->probation_epoch > 9);
    assert_shape(w, 1, "-|a,b|||b");
}

/* The defaults that depend on the founding stay those of the former cluster. */
static void test_disks__r25_rebuild__keeps_the_origin(void **state)
{
    struct metadata_world *w = *state;

    for (uint32_t first = 0; first <= KVS_LEVEL_MAPPED_ORIGIN; first += 3) {
        char plan[sizeof PLAN], whole[sizeof PLAN + 32];

        metadata_world_fini(w);
        metadata_world_init(w);
        w->rules = KVS_LEVEL_MAPPED_ORIGIN;
        plan_make(plan);
        (void)snprintf(whole, sizeof whole, "%.*s,\"%s\":%" PRIu32 "}}", (int)strlen(plan) - 2,
                       plan, first == 0 ? "other" : "first_level", first);
        assert_int_equal(rebuild(w, whole), 0);
        reload(w);
        assert_int_equal(state_origin(&w->s), first == 0 ? KVS_LEVEL_MAPPED_ORIGIN - 1 : first);
    }
}

/* Whatever byte of a plan is changed, the state stays one that can be loaded. */
static void test_disks__r25_garbled_plan__all_or_nothing(void **state)
{
    struct metadata_world *w = *state;
    uint32_t refused = 0;

    for (size_t i = 0; i < 2 * (sizeof PLAN - 1); i++) {
        char plan[sizeof PLAN];

        metadata_world_fini(w);
        metadata_world_init(w);
        w->rules = 6;
        plan_make(plan);
        plan[i / 2] = "03"[i % 2];
        if (rebuild(w, plan) != 0) {
            refused++;
            assert_true(state_is_blank(&w->s) && w->s.node_count + w->s.table_count == 0);
        }
        reload(w);
    }
    assert_true(refused > sizeof PLAN);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_disks__r20_files_restored__leads_again, metadata_setup,
                                        metadata_teardown),
        cmocka_unit_test_setup_teardown(test_disks__r20_damaged_under_a_leader__stays_out,
                                        metadata_setup, metadata_teardown),
        cmocka_unit_test_setup_teardown(test_disks__r20_less_progress__not_eligible, metadata_setup,
                                        metadata_teardown),
        cmocka_unit_test_setup_teardown(test_disks__r8_durability_raised__trust_follows_syncs,
                                        metadata_setup, metadata_teardown),
        cmocka_unit_test_setup_teardown(test_disks__r21_fuller_replica__takes_over, metadata_setup,
                                        metadata_teardown),
        cmocka_unit_test_setup_teardown(test_disks__r22_chosen_copy__replaces_the_leader,
                                        metadata_setup, metadata_teardown),
        cmocka_unit_test_setup_teardown(
            test_disks__r23_same_version_of_another_era__waits_for_an_operator, metadata_setup,
            metadata_teardown),
        cmocka_unit_test_setup_teardown(test_disks__r6_all_silent__all_stay_eligible,
                                        metadata_setup, metadata_teardown),
        cmocka_unit_test_setup_teardown(test_disks__r8_other_replica_is_lost__doubted_one_leads,
                                        metadata_setup, metadata_teardown),
        cmocka_unit_test_setup_teardown(test_disks__r25_rebuild__only_offered_disks_lead,
                                        metadata_setup, metadata_teardown),
        cmocka_unit_test_setup_teardown(test_disks__r25_rebuild__keeps_the_origin, metadata_setup,
                                        metadata_teardown),
        cmocka_unit_test_setup_teardown(test_disks__r25_garbled_plan__all_or_nothing,
                                        metadata_setup, metadata_teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
