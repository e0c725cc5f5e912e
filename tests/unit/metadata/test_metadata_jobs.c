/* SPDX-License-Identifier: MIT
 *
 * Placement, reassignment (R12) and the jobs of the metadata state machine. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "metadata_world.h"

static int reassign(struct metadata_world *w, const char *list)
{
    return metadata_run(w,
                        "{\"op\":\"partition.reassign\",\"table\":\"t\",\"partition\":0,"
                        "\"replicas\":[%s],\"now\":%d}",
                        list, (int)w->index);
}

static int finish(struct metadata_world *w, uint32_t partition)
{
    return metadata_run(w,
                        "{\"op\":\"move.finish\",\"table\":1,\"partition\":%u,\"leader_epoch\":%u}",
                        partition, metadata_partition(w, partition)->leader_epoch);
}

/* ---- placement ------------------------------------------------------------------------------- */

/* For any number of nodes and partitions, the leaders and replicas of a new table differ by at most
 * one between nodes of equal racks. A table created later evens out the differences. */
static void test_metadata__placement__is_balanced(void **state)
{
    (void)state;
    for (int nodes = 3; nodes <= 7; nodes++) {
        for (int partitions = 1; partitions <= 24; partitions += 1 + partitions / 3) {
            uint32_t leads[8] = {0}, holds[8] = {0}, low = UINT32_MAX, high = 0;
            struct metadata_world w;
            char more[64];

            metadata_world_init(&w);
            metadata_nodes(&w, nodes);
            (void)snprintf(more, sizeof more, "\"partitions\":%d", partitions);
            metadata_table(&w, 3, 2, more);
            for (int i = 0; i < partitions; i++) {
                const struct meta_partition *p = metadata_partition(&w, (uint32_t)i);

                leads[p->leader]++;
                for (uint8_t r = 0; r < p->replica_count; r++) {
                    holds[p->replicas[r]]++;
                }
            }
            for (int i = 0; i < nodes; i++) {
                assert_in_range(leads[i], (uint32_t)(partitions / nodes) - (partitions >= nodes),
                                (uint32_t)(partitions / nodes) + 1);
                low = holds[i] < low ? holds[i] : low;
                high = holds[i] > high ? holds[i] : high;
            }
            assert_true(high - low <= 1);
            metadata_world_fini(&w);
        }
    }
}

/* With more replicas than racks each rack gets its share. */
static void test_metadata__placement__racks_share_evenly(void **state)
{
    struct metadata_world *w = *state;

    for (char id[2] = "a"; id[0] <= 'f'; id[0]++) {
        assert_int_equal(metadata_start(w, id, id[0] < 'e' ? "one" : "two", 0), 0);
    }
    metadata_table(w, 4, 2, "\"partitions\":8");
    for (uint32_t i = 0; i < 8; i++) {
        const struct meta_partition *p = metadata_partition(w, i);
        int two = 0;

        for (uint8_t r = 0; r < p->replica_count; r++) {
            two += strcmp(w->s.nodes[p->replicas[r]].rack, "two") == 0;
        }
        assert_int_equal(two, 2);
    }
}

/* Draining and fenced nodes get no replicas. */
static void test_metadata__placement__only_active_nodes(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 4);
    assert_int_equal(metadata_run(w, "{\"op\":\"node.drain\",\"id\":\"a\"}"), 0);
    assert_int_equal(metadata_fence(w, "b"), 0);
    assert_int_equal(metadata_run(w, "{\"op\":\"table.create\",\"seed\":\"1\",\"body\":{\"name\":"
                                     "\"u\",\"replication_factor\":3}}"),
                     KVS_ENOREPLICAS);
    metadata_table(w, 2, 1, NULL);
    assert_shape(w, 0, "c|c,d|c,d||");
}

/* ---- R12 ------------------------------------------------------------------------------------- */

/* R12: the new replicas are added, enter the ISR, and the old ones are removed. Then the leader
 * epoch increases, even if the leader stays. */
static void test_metadata__r12_reassign__ends_when_all_new_are_in_sync(void **state)
{
    struct metadata_world *w = *state;
    uint64_t job;

    metadata_nodes(w, 5);
    metadata_table(w, 3, 2, NULL);
    assert_shape(w, 0, "a|a,b,c|a,b,c||");
    assert_int_equal(reassign(w, "\"d\",\"a\",\"e\""), 0);
    job = w->value;
    assert_shape(w, 0, "a|a,b,c,d,e|a,b,c||");
    assert_int_equal(metadata_partition(w, 0)->adding_count, 2);
    assert_int_equal(metadata_partition(w, 0)->leader_epoch, 1);
    assert_int_equal(reassign(w, "\"a\",\"b\",\"c\""), KVS_ECONFLICT);
    assert_int_equal(metadata_alter(w, 0, "a,b,c,d"), 0);
    assert_shape(w, 0, "a|a,b,c,d,e|a,b,c,d||");
    assert_int_equal(state_job(&w->s, job)->state, JOB_RUNNING);
    assert_int_equal(metadata_alter(w, 0, "a,b,c,d,e"), 0);
    assert_shape(w, 0, "a|d,a,e|d,a,e||");
    assert_int_equal(metadata_partition(w, 0)->leader_epoch, 2);
    assert_int_equal(state_job(&w->s, job)->state, JOB_DONE);
}

/* R12: a move does not end before min ISR members of the final replicas are in sync. */
static void test_metadata__r12_final_isr_too_small__waits(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 4);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(metadata_fence(w, "b"), 0);
    assert_int_equal(reassign(w, "\"b\",\"d\""), 0);
    assert_int_equal(metadata_alter(w, 0, "a,c,d"), 0);
    assert_shape(w, 0, "a|a,b,c,d|a,c,d||");
    assert_int_equal(metadata_again(w, "b"), 0);
    assert_int_equal(metadata_alter(w, 0, "a,b,c,d"), 0);
    assert_int_equal(finish(w, 0), 0);
    assert_shape(w, 0, "b|b,d|b,d||");
}

/* R12, R14: a leader that is to be removed first hands over the leadership, and stays in the ISR
 * until it has learned of that. Until then, nothing is committed without it, so its strong reads
 * miss nothing. */
static void test_metadata__r12_leader_goes__hands_over_first(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 4);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(reassign(w, "\"b\",\"c\",\"d\""), 0);
    assert_int_equal(finish(w, 0), KVS_ESTATE);
    assert_int_equal(metadata_alter(w, 0, "a,b,c,d"), 0);
    assert_shape(w, 0, "b|a,b,c,d|a,b,c,d||");
    assert_int_equal(metadata_partition(w, 0)->leader_epoch, 2);
    assert_int_equal(w->s.jobs_running, 1);
    assert_int_equal(metadata_run(w, "{\"op\":\"move.finish\",\"table\":1,\"partition\":0,"
                                     "\"leader_epoch\":1}"),
                     KVS_ESTATE);
    assert_int_equal(finish(w, 0), 0);
    assert_shape(w, 0, "b|b,c,d|b,c,d||");
    assert_int_equal(metadata_partition(w, 0)->leader_epoch, 3);
    assert_int_equal(w->s.jobs_running, 0);
}

/* R12: cancelling a move restores the former replicas in a new leader epoch, so that an old fetch
 * of a removed replica does not count if it is added again. If too few of the former replicas are
 * in sync, the move cannot be cancelled. */
static void test_metadata__r12_cancel__restores_the_former_set(void **state)
{
    struct metadata_world *w = *state;
    uint64_t job;

    metadata_nodes(w, 5);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(reassign(w, "\"d\",\"e\",\"a\""), 0);
    assert_int_equal(metadata_alter(w, 0, "a,b,c,d"), 0);
    job = w->value == 0 ? w->s.jobs[0].id : w->value;
    assert_int_equal(metadata_run(w, "{\"op\":\"job.cancel\",\"id\":%d}", (int)job), 0);
    assert_shape(w, 0, "a|a,b,c|a,b,c||");
    assert_int_equal(metadata_partition(w, 0)->leader_epoch, 2);
    assert_int_equal(metadata_partition(w, 0)->target_count, 0);
    assert_int_equal(state_job_left(&w->s, state_job(&w->s, job)), 1);
    assert_int_equal(metadata_run(w, "{\"op\":\"job.cancel\",\"id\":%d}", (int)job), KVS_ESTATE);

    assert_int_equal(reassign(w, "\"d\",\"e\",\"a\""), 0);
    job = w->value;
    assert_int_equal(metadata_alter(w, 0, "a,d"), 0);
    assert_int_equal(metadata_run(w, "{\"op\":\"job.cancel\",\"id\":%d}", (int)job), KVS_ECONFLICT);
    assert_shape(w, 0, "a|a,b,c,d,e|a,d||");
}

/* R12: invalid replicas are refused. */
static void test_metadata__r12_bad_targets__are_refused(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 4);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(reassign(w, ""), KVS_EINVAL);
    assert_int_equal(reassign(w, "\"a\",\"a\",\"b\""), KVS_EINVAL);
    assert_int_equal(reassign(w, "\"a\""), KVS_EINVAL); /* below min ISR */
    assert_int_equal(reassign(w, "\"a\",\"zz\""), KVS_ENOTFOUND);
    assert_int_equal(reassign(w, "7"), KVS_EINVAL);
    assert_int_equal(metadata_fence(w, "d"), 0);
    assert_int_equal(reassign(w, "\"a\",\"d\""), KVS_ENOREPLICAS);
    assert_int_equal(w->s.job_count, 0);
}

/* R12: a partition may get fewer replicas. Then min ISR cannot be raised above their number. */
static void test_metadata__r12_fewer_replicas__bound_min_isr(void **state)
{
    static const char RAISE[] =
        "{\"op\":\"table.alter\",\"name\":\"t\",\"body\":{\"min_in_sync_replicas\":3}}";
    struct metadata_world *w = *state;

    metadata_nodes(w, 3);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(reassign(w, "\"a\",\"b\""), 0);
    assert_shape(w, 0, "a|a,b|a,b||");
    assert_int_equal(metadata_run(w, RAISE), KVS_ECONFLICT);
    assert_int_equal(reassign(w, "\"a\",\"b\",\"c\""), 0);
    assert_int_equal(metadata_run(w, RAISE), 0);
    assert_shape(w, 0, "a|a,b,c|a,b||");
}

/* R12: the number of moves in progress is limited; further ones wait. */
static void test_metadata__r12_moves__are_bounded(void **state)
{
    struct metadata_world *w = *state;
    uint32_t moving = 0;

    metadata_nodes(w, 4);
    metadata_table(w, 1, 1, "\"partitions\":4");
    assert_int_equal(
        metadata_run(w, "{\"op\":\"setting.set\",\"values\":{\"replica_moves_max\":1}}"), 0);
    for (int i = 0; i < 4; i++) {
        assert_int_equal(metadata_run(w,
                                      "{\"op\":\"partition.reassign\",\"table\":\"t\","
                                      "\"partition\":%d,\"replicas\":[\"%c\"]}",
                                      i,
                                      'a' + (metadata_partition(w, (uint32_t)i)->leader + 1) % 4),
                         0);
    }
    for (uint32_t i = 0; i < 4; i++) {
        moving += metadata_partition(w, i)->target_count > 0;
    }
    assert_int_equal(moving, 1);
    assert_int_equal(w->s.jobs_running, 4);
    for (uint32_t i = 0; i < 4; i++) {
        char isr[4] = {(char)('a' + metadata_partition(w, i)->replicas[0]), ',',
                       (char)('a' + metadata_partition(w, i)->replicas[1]), '\0'};

        assert_int_equal(metadata_partition(w, i)->target_count, 1);
        assert_int_equal(metadata_alter(w, i, isr), 0);
        assert_int_equal(finish(w, i), 0);
    }
    assert_int_equal(w->s.jobs_running, 0);
}

/* R12: if min ISR was raised while a move to fewer replicas was waiting, the move fails, because it
 * could never end. */
static void test_metadata__r12_min_isr_raised__waiting_move_fails(void **state)
{
    struct metadata_world *w = *state;

    w->rules = KVS_LEVEL_GUIDED;
    metadata_nodes(w, 4);
    metadata_table(w, 3, 2, "\"partitions\":2");
    assert_int_equal(
        metadata_run(w, "{\"op\":\"setting.set\",\"values\":{\"replica_moves_max\":1}}"), 0);
    assert_int_equal(reassign(w, "\"a\",\"b\",\"c\",\"d\""), 0);
    assert_int_equal(metadata_run(w,
                                  "{\"op\":\"partition.reassign\",\"table\":\"t\",\"partition\":1,"
                                  "\"replicas\":[\"a\",\"b\"]}"),
                     0);
    assert_int_equal(metadata_run(w, "{\"op\":\"table.alter\",\"name\":\"t\",\"body\":{"
                                     "\"min_in_sync_replicas\":3}}"),
                     0);
    assert_int_equal(metadata_run(w, "{\"op\":\"job.cancel\",\"id\":%d}", (int)w->s.jobs[0].id), 0);
    assert_int_equal(w->s.jobs[1].state, JOB_FAILED);
    assert_int_equal(w->s.jobs[1].fault, JOB_TOO_FEW);
    assert_int_equal(metadata_partition(w, 1)->target_count, 0);
}

/* ---- jobs ------------------------------------------------------------------------------------ */

/* The replicas of a node being removed are moved first. Its process cannot register again by
 * itself. */
static void test_metadata__remove__moves_replicas_first(void **state)
{
    struct metadata_world *w = *state;
    uint64_t job;

    metadata_nodes(w, 4);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(metadata_run(w, "{\"op\":\"node.remove\",\"id\":\"a\",\"now\":7}"), 0);
    job = w->value;
    assert_shape(w, 0, "b|a,b,c,d|a,b,c||");
    assert_int_equal(state_job_left(&w->s, state_job(&w->s, job)), 1);
    assert_int_equal(metadata_run(w, "{\"op\":\"node.undrain\",\"id\":\"a\"}"), KVS_ECONFLICT);
    assert_int_equal(metadata_run(w, "{\"op\":\"node.remove\",\"id\":\"a\"}"), 0);
    assert_int_equal(w->value, job);
    assert_int_equal(metadata_alter(w, 0, "a,b,c,d"), 0);
    assert_shape(w, 0, "b|d,b,c|d,b,c||");
    assert_int_equal(state_job(&w->s, job)->state, JOB_DONE);
    assert_null(state_node(&w->s, "a", NULL));
    assert_int_equal(
        metadata_run(w, "{\"op\":\"node.register\",\"takeover\":0,\"id\":\"a\",\"rack\":\"\","
                        "\"incarnation\":\"1\",\"endpoints\":[]}"),
        KVS_ESTATE);
    assert_int_equal(metadata_start(w, "a", "a", 0), 0);
    assert_int_equal(w->s.node_count, 5);
}

/* A node is not removed if its replicas have no other place, or if it has the last complete copy.
 */
static void test_metadata__remove__refused_when_data_would_go(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 3);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(metadata_run(w, "{\"op\":\"node.remove\",\"id\":\"a\"}"), KVS_ENOREPLICAS);
    assert_int_equal(metadata_start(w, "d", "d", 0), 0);
    assert_int_equal(metadata_start(w, "e", "e", 0), 0);
    assert_int_equal(metadata_run(w, "{\"op\":\"table.alter\",\"name\":\"t\",\"body\":"
                                     "{\"min_in_sync_replicas\":1}}"),
                     0);
    assert_int_equal(metadata_alter(w, 0, "a"), 0);
    assert_int_equal(metadata_fence(w, "a"), 0);
    assert_shape(w, 0, "-|a,b,c||a|");
    assert_int_equal(metadata_run(w, "{\"op\":\"node.remove\",\"id\":\"a\"}"), KVS_ECONFLICT);
    assert_int_equal(metadata_run(w, "{\"op\":\"node.remove\",\"id\":\"b\"}"), 0);
    assert_int_equal(metadata_run(w, "{\"op\":\"node.remove\",\"id\":\"zz\"}"), KVS_ENOTFOUND);
}

/* After a removal is cancelled, the node is as before, and the job still has its replica left. */
static void test_metadata__remove_cancelled__node_is_active_again(void **state)
{
    struct metadata_world *w = *state;
    char *saved;

    metadata_nodes(w, 4);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(metadata_run(w, "{\"op\":\"node.remove\",\"id\":\"b\"}"), 0);
    assert_shape(w, 0, "a|a,b,c,d|a,b,c||");
    w->rules = KVS_LEVEL_JOB_RESTS;
    assert_int_equal(metadata_run(w, "{\"op\":\"job.cancel\",\"id\":%d}", (int)w->value), 0);
    assert_shape(w, 0, "a|a,b,c|a,b,c||");
    assert_int_equal(state_node(&w->s, "b", NULL)->state, NODE_ACTIVE);
    assert_int_equal(w->s.jobs[0].state, JOB_CANCELED);
    saved = state_save(&w->s);
    assert_int_equal(state_load(&w->s, kvs_slice_str(saved), NULL), 0);
    free(saved);
    assert_int_equal(state_job_left(&w->s, &w->s.jobs[0]), 1);
    assert_int_equal(w->s.jobs_running, 0);
}

/* The number of jobs is limited. Finished ones are removed first, running ones never. */
static void test_metadata__jobs__oldest_finished_makes_room(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 1);
    for (uint32_t i = 0; i < META_JOB_MAX + 5; i++) {
        assert_int_equal(metadata_run(w, "{\"op\":\"node.drain\",\"id\":\"a\"}"), 0);
    }
    assert_int_equal(w->s.job_count, META_JOB_MAX);
    assert_int_equal(w->s.jobs_running, 0);
    assert_int_equal(w->s.jobs[META_JOB_MAX - 1].id, w->index);
    assert_null(state_job(&w->s, 2));
}

/* If a table is dropped, the job that moves its partition fails. */
static void test_metadata__jobs__table_dropped__job_fails(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 4);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(reassign(w, "\"b\",\"c\",\"d\""), 0);
    assert_int_equal(metadata_run(w, "{\"op\":\"table.drop\",\"name\":\"t\",\"now\":44}"), 0);
    assert_int_equal(w->s.jobs[0].state, JOB_FAILED);
    assert_int_equal(w->s.jobs[0].finished_at, 44);
    assert_int_equal(w->s.jobs[0].begun, 1); /* members of earlier levels record no reason */
}

static void test_metadata__jobs__chosen_node_is_removed__reason_outlasts_the_table(void **state)
{
    struct metadata_world *w = *state;

    w->rules = KVS_LEVEL_GUIDED;
    metadata_nodes(w, 5);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(reassign(w, "\"b\",\"c\",\"d\""), 0);
    assert_int_equal(metadata_fence(w, "d"), 0);
    assert_int_equal(metadata_run(w, "{\"op\":\"node.remove\",\"id\":\"d\"}"), 0);
    assert_int_equal(metadata_run(w, "{\"op\":\"table.drop\",\"name\":\"t\"}"), 0);
    assert_int_equal(w->s.jobs[0].state, JOB_FAILED);
    assert_int_equal(w->s.jobs[0].fault, JOB_TARGET_LOST);
}

/* ---- metadata servers, formats --------------------------------------------------------------- */

/* The addresses of metadata servers are stored by id and are never forgotten. */
static void test_metadata__member_endpoints__are_kept(void **state)
{
    static const char SET[] = "{\"op\":\"member.endpoints\",\"id\":\"%s\",\"endpoints\":[%s]}";
    struct metadata_world *w = *state;
    uint64_t version;

    assert_int_equal(metadata_run(w, SET, "m2", "\"http://h:2\""), 0);
    assert_int_equal(metadata_run(w, SET, "m1", "\"http://h:1\",\"grpc://h:1\""), 0);
    version = w->s.version;
    assert_int_equal(metadata_run(w, SET, "m2", "\"http://h:2\""), 0);
    assert_int_equal(w->s.version, version);
    assert_string_equal(state_member(&w->s, "m1")->endpoints[1].url, "grpc://h:1");
    assert_int_equal(metadata_run(w, SET, "m1", ""), 0);
    assert_null(state_member(&w->s, "m1"));
    assert_string_equal(state_member(&w->s, "m2")->endpoints[0].url, "http://h:2");
    assert_int_equal(metadata_run(w, SET, "m1", ""), KVS_ENOTFOUND);
}

/* A snapshot in the format from before replication is loaded. */
static void test_metadata__format_1__loads(void **state)
{
    static const char OLD[] =
        "{\"format\":1,\"version\":3,\"cluster_id\":\"c\",\"secret\":"
        "\"000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f\",\"next_table_id\":2,"
        "\"settings\":{},\"nodes\":[{\"id\":\"a\",\"rack\":\"\",\"incarnation\":"
        "\"0000000000000001\",\"node_epoch\":2,\"registered_at\":5,\"state\":0,\"endpoints\":[]}],"
        "\"tables\":[{\"id\":1,\"name\":\"t\",\"seed\":\"0000000000000001\",\"created_at\":1,"
        "\"changed\":3,\"next_index_id\":1,\"spec\":{\"partitions\":1},\"partitions\":"
        "[[0,1,1,[0],[0],[]]]}]}";
    struct metadata_world *w = *state;
    struct kvs_error err;

    assert_int_equal(state_load(&w->s, kvs_slice_str(OLD), &err), 0);
    assert_shape(w, 0, "a|a|a||");
    w->process = 7;
    assert_int_equal(metadata_fence(w, "a"), 0);
    assert_int_equal(metadata_start(w, "a", "", 0), 0);
    assert_shape(w, 0, "a|a|a||");
}

/* R12, R15: a leadership does not return to a replica that is being removed. Nothing would take it
 * away again, and the move would never end. */
static void test_metadata__r15_prefer__leaves_handed_leaderships(void **state)
{
    struct metadata_world *w = *state;

    metadata_nodes(w, 4);
    metadata_table(w, 3, 2, NULL);
    assert_int_equal(reassign(w, "\"b\",\"c\",\"d\""), 0);
    assert_int_equal(metadata_alter(w, 0, "a,b,c,d"), 0);
    assert_shape(w, 0, "b|a,b,c,d|a,b,c,d||");
    assert_int_equal(state_leader_imbalance(&w->s), 0);
    assert_int_equal(metadata_run(w, "{\"op\":\"leaders.prefer\",\"settled\":1}"), 0);
    assert_shape(w, 0, "b|a,b,c,d|a,b,c,d||");
    assert_int_equal(finish(w, 0), 0);
    assert_shape(w, 0, "b|b,c,d|b,c,d||");
    assert_int_equal(w->s.jobs_running, 0);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, metadata_setup, metadata_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(test_metadata__placement__is_balanced),
        CASE(test_metadata__placement__racks_share_evenly),
        CASE(test_metadata__placement__only_active_nodes),
        CASE(test_metadata__r12_reassign__ends_when_all_new_are_in_sync),
        CASE(test_metadata__r12_final_isr_too_small__waits),
        CASE(test_metadata__r12_leader_goes__hands_over_first),
        CASE(test_metadata__r15_prefer__leaves_handed_leaderships),
        CASE(test_metadata__r12_cancel__restores_the_former_set),
        CASE(test_metadata__r12_bad_targets__are_refused),
        CASE(test_metadata__r12_fewer_replicas__bound_min_isr),
        CASE(test_metadata__r12_moves__are_bounded),
        CASE(test_metadata__r12_min_isr_raised__waiting_move_fails),
        CASE(test_metadata__remove__moves_replicas_first),
        CASE(test_metadata__remove__refused_when_data_would_go),
        CASE(test_metadata__remove_cancelled__node_is_active_again),
        CASE(test_metadata__jobs__oldest_finished_makes_room),
        CASE(test_metadata__jobs__table_dropped__job_fails),
        CASE(test_metadata__jobs__chosen_node_is_removed__reason_outlasts_the_table),
        CASE(test_metadata__member_endpoints__are_kept),
        CASE(test_metadata__format_1__loads),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
