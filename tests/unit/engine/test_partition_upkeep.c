/* SPDX-License-Identifier: MIT
 *
 * What procedures write at leisure shares the appends of clients, and so their syncs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "features/procedures/calls.h"
#include "partition_world.h"

#define STEP 64u

static const struct kvs_mem_tag TAG = {"test"};
static struct world w;
static struct chores {
    uint32_t step, written, flags;
    enum kvs_upkeep wish;
} chores;

static void *chores_open(void *self)
{
    return self;
}

static void chores_close(void *state)
{
    (void)state;
}

static int chores_run(void *state, struct kvs_txn *txn, struct kvs_slice input,
                      struct kvs_buf *output, struct kvs_error *err)
{
    struct kvs_txn_item item;

    (void)state;
    (void)err;
    kvs_buf_append_str(output, txn->peek(txn, input, &item) ? "yes" : "no");
    return 0;
}

static int chores_step(void *state, struct kvs_txn *txn)
{
    (void)state;
    chores.flags = txn->flags;
    for (uint32_t i = 0; i < chores.step; i++) {
        char key[16];
        struct kvs_txn_item item = {.value = {"v", 1}};

        (void)snprintf(key, sizeof key, "c%u", chores.written++);
        item.key = kvs_slice_str(key);
        assert_int_equal(txn->put(txn, &item, 0), 0);
    }
    return (int)chores.wish;
}

static const struct kvs_procedure_ops CHORES = {.size = sizeof CHORES,
                                                .run = chores_run,
                                                .open = chores_open,
                                                .close = chores_close,
                                                .upkeep = chores_step};
static uint32_t answer_count;

static void on_answer(struct write_batch *wb, int rc)
{
    (void)wb;
    assert_int_equal(rc, 0);
    answer_count++;
}

/* Reads a key with the procedure, which must be answered without another upkeep. */
static void peek(const char *key)
{
    struct kvs_arena arena;
    struct procedure_call call = {.wb = {.acks = 2, .arena = &arena, .cb = on_answer},
                                  .procedure.ops = &CHORES,
                                  .input = kvs_slice_str(key),
                                  .is_read_only = 1};

    kvs_arena_init(&arena, w.conf.host, NULL, 0);
    kvs_buf_init(&call.output, w.conf.host, &TAG);
    answer_count = 0;
    assert_int_equal(partition_run(w.p, &call), 0);
    assert_int_equal(partition_answer(w.p, &call), 0);
    world_settle(&w);
    assert_int_equal(answer_count, 1);
    kvs_buf_fini(&call.output);
    kvs_arena_fini(&arena);
}

/* Returns the number of appends so far. */
static uint32_t upkeep(int has_clients)
{
    assert_int_equal(partition_upkeep(w.p, kvs_slice_str("table"), has_clients), chores.wish);
    assert_int_equal((chores.flags & KVS_TXN_HAS_CLIENTS) != 0, has_clients);
    world_settle(&w);
    return w.journal.append_count;
}

static int begin(void **state)
{
    (void)state;
    world_open(&w, 1, 0, 0);
    chores = (struct chores){.step = STEP, .wish = KVS_UPKEEP_AT_LEISURE};
    peek("any"); /* the procedure gets its state */
    return 0;
}

static int end(void **state)
{
    (void)state;
    world_close(&w);
    return 0;
}

/* A hundred writes need a hundred appends, although there are two steps before each. */
static void test_upkeep__between_writes__needs_no_append(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < 100; i++) {
        assert_int_equal(upkeep(1), i);
        assert_int_equal(upkeep(1), i);
        (void)world_do(&w, op_put("k", "v"));
        assert_int_equal(partition_hw(w.p), chores.written + i + 1);
    }
    assert_true(world_recovers(&w));
}

/* Without writes, eight steps share an append, so only few records wait. */
static void test_upkeep__beside_reads__is_appended_in_groups(void **state)
{
    (void)state;
    for (uint32_t i = 1; i <= 80; i++) {
        assert_int_equal(upkeep(1), i / 8);
        peek("other");
    }
}

/* A read that has seen such a record does not wait for the next step. */
static void test_upkeep__seen_by_a_read__is_appended(void **state)
{
    (void)state;
    assert_int_equal(upkeep(1), 0);
    peek("c0");
    assert_int_equal(w.journal.append_count, 1);
}

/* A step in the same round does not hold up the batch of a client. */
static void test_upkeep__after_a_write__does_not_delay_it(void **state)
{
    struct write_op op = op_put("k", "v");
    struct request r = {.fired = 0};

    (void)state;
    assert_int_equal(world_submit(&w, &r, &op, 1, 0, 2), 0);
    assert_int_equal(upkeep(1), 1);
    assert_int_equal(r.fired, 1);
    request_fini(&r);
}

/* Nothing waits once the clients are gone, or the work is urgent, is stuck, or has ended. */
static void test_upkeep__not_at_leisure__leaves_nothing(void **state)
{
    static const struct chores NEXT[] = {{.step = STEP, .wish = KVS_UPKEEP_AT_ONCE},
                                         {.step = 0, .wish = KVS_UPKEEP_AT_LEISURE},
                                         {.step = STEP, .wish = KVS_UPKEEP_DONE}};

    (void)state;
    assert_int_equal(upkeep(1), 0);
    assert_int_equal(upkeep(0), 1);
    for (uint32_t i = 0; i < sizeof NEXT / sizeof *NEXT; i++) {
        chores = (struct chores){.step = STEP, .wish = KVS_UPKEEP_AT_LEISURE};
        assert_int_equal(upkeep(1), i + 1);
        chores = NEXT[i];
        assert_int_equal(upkeep(1), i + 2);
        assert_int_equal(partition_hw(w.p), partition_leo(w.p));
    }
}

static uint64_t survey_packable(const void *state)
{
    return *(const uint64_t *)state;
}

/* What a procedure could save by packing is reported only if it is a good share of the memory. */
static void test_upkeep__small_saving__is_not_reported(void **state)
{
    static const struct kvs_procedure_ops SURVEY = {.size = sizeof SURVEY,
                                                    .open = chores_open,
                                                    .close = chores_close,
                                                    .packable = survey_packable};
    uint64_t bytes = 1;

    (void)state;
    (void)world_do(&w, op_put("k2", "v"));
    (void)procedure_state(w.p, (struct procedure){&SURVEY, &bytes});
    assert_int_equal(partition_packable_bytes(w.p), 0);
    bytes = 40;
    assert_int_equal(partition_packable_bytes(w.p), 40);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_upkeep__between_writes__needs_no_append, begin, end),
        cmocka_unit_test_setup_teardown(test_upkeep__beside_reads__is_appended_in_groups, begin,
                                        end),
        cmocka_unit_test_setup_teardown(test_upkeep__seen_by_a_read__is_appended, begin, end),
        cmocka_unit_test_setup_teardown(test_upkeep__after_a_write__does_not_delay_it, begin, end),
        cmocka_unit_test_setup_teardown(test_upkeep__not_at_leisure__leaves_nothing, begin, end),
        cmocka_unit_test_setup_teardown(test_upkeep__small_saving__is_not_reported, begin, end),
    };

    return cmocka_run_group_tests_name("upkeep", tests, NULL, NULL);
}
