/* SPDX-License-Identifier: MIT
 *
 * Programs may write any number of items among those of procedure-redis. No walk past them may hold
 * up the event loop, and neither may the parts of a deleted collection. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
/* This needs the others first. */
#include <cmocka.h>

#include "kvs/mock.h"
#include "store/store.h"

#define STRANGER_COUNT 20000u
#define STRETCH_MAX    (STRANGER_COUNT / 4)
#define UPKEEPS_MAX    1000u

const struct kvs_plugin *kvs_plugin_entry(void);

struct world {
    struct kvs_mock *mock;
    struct kvs_mock_partition *partition;
    const struct kvs_procedure_ops *ops;
    void *self, *state;
    struct kvs_txn plain; /* the functions that count call these */
    uint64_t stretch;     /* steps of walks since the loop has had a chance to serve others */
    uint64_t delete_count;
};

static struct world w;

static int next_counted(struct kvs_txn *txn, struct kvs_txn_cursor *at)
{
    assert_true(++w.stretch < STRETCH_MAX);
    return w.plain.next(txn, at);
}

static uint64_t pace_counted(struct kvs_txn *txn)
{
    w.stretch = 0;
    return w.plain.pace(txn);
}

static struct kvs_txn *txn_begin(void)
{
    w.stretch = 0;
    return kvs_mock_txn_begin(w.partition, 0, 0);
}

static int world_begin(void **state)
{
    static const struct redis_conf CONF = {1, 5000, 4 << 20, 5000, 100};
    struct kvs_txn *txn;

    (void)state;
    w.mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1});
    w.ops = kvs_plugin_entry()->ops;
    kvs_mock_enter(w.mock, 0);
    assert_int_equal(kvs_plugin_entry()->init(kvs_mock_host(w.mock), &CONF, &w.self, NULL), 0);
    w.state = w.ops->open(w.self);
    w.partition = kvs_mock_partition_new(w.mock);
    txn = txn_begin();
    w.plain = *txn;
    txn->next = next_counted;
    txn->pace = pace_counted;
    return 0;
}

static int world_end(void **state)
{
    (void)state;
    w.ops->close(w.state);
    kvs_plugin_entry()->fini(w.self);
    kvs_mock_partition_free(w.partition);
    kvs_mock_free(w.mock);
    return 0;
}

static void strangers_put(const char *prefix)
{
    struct kvs_txn *txn = txn_begin();
    char key[32];

    for (uint32_t n = 0; n < STRANGER_COUNT; n++) {
        (void)snprintf(key, sizeof key, "%s%05u", prefix, n);
        assert_int_equal(
            txn->put(txn, &(struct kvs_txn_item){.key = kvs_slice_str(key), .value = {"v", 1}}, 0),
            0);
    }
}

static void expect(const char *command, const char *reply)
{
    struct kvs_buf output;

    kvs_buf_init(&output, kvs_mock_host(w.mock), &redis_memory);
    assert_int_equal(w.ops->run(w.state, txn_begin(), kvs_slice_str(command), &output, NULL), 0);
    assert_true(kvs_slice_eq_str(kvs_buf_slice(&output), reply));
    kvs_buf_fini(&output);
}

static int has_item(const char *key)
{
    struct kvs_txn *txn = txn_begin();
    struct kvs_txn_item item;

    return txn->peek(txn, kvs_slice_str(key), &item);
}

/* The strangers come first in the slot of the hash, so its alarm is found only behind them. */
static void test_strangers__before_an_alarm__are_passed_in_steps(void **state)
{
    char prefix[8] = ALARM_PREFIX;
    uint32_t n = 0;

    (void)state;
    redis_slot_put(prefix + PREFIX_SIZE, redis_key_slot(kvs_slice_str("h")));
    prefix[PREFIX_SIZE + REDIS_SLOT_SIZE] = 1;
    strangers_put(prefix);
    expect("HSETEX h PX 1 FIELDS 1 f v", ":1\r\n");
    for (; has_item("h"); n++) {
        struct kvs_txn *txn = txn_begin();

        assert_true(n < UPKEEPS_MAX);
        txn->now_ms += 1000;
        (void)w.ops->upkeep(w.state, txn);
    }
    assert_true(n > 1);
}

/* A new script looks for the oldest one. */
static void test_strangers__among_the_scripts__let_the_loop_go_on(void **state)
{
    (void)state;
    strangers_put(SCRIPT_PREFIX);
    expect("EVAL 'return 1' 0", ":1\r\n");
}

static int del_counted(struct kvs_txn *txn, struct kvs_slice key)
{
    w.delete_count++;
    return w.plain.del(txn, key);
}

/* Returns how many items it has deleted. */
static uint64_t upkeep(uint32_t flags)
{
    struct kvs_txn *txn = txn_begin();

    txn->flags |= flags;
    txn->del = del_counted;
    w.delete_count = 0;
    (void)w.ops->upkeep(w.state, txn);
    return w.delete_count;
}

/* The cleaner takes small steps beside clients, and large ones without. */
static void test_garbage__beside_clients__goes_in_small_steps(void **state)
{
    uint64_t count, step;

    (void)state;
    expect("EVAL 'for i = 1, 2000 do redis.call(\"sadd\", KEYS[1], i) end' 1 s", "$-1\r\n");
    expect("UNLINK s", ":1\r\n");
    count = upkeep(0);
    assert_in_range(count, 500, 512);
    for (uint32_t n = 0; (step = upkeep(KVS_TXN_HAS_CLIENTS)) > 0; n++) {
        assert_true(step <= 64 && n < 25);
        count += step;
    }
    assert_int_equal(count, 2000 + 1); /* and the marker */
}

static void upkeep_at(uint64_t now_ms, uint32_t flags)
{
    struct kvs_txn *txn = txn_begin();

    txn->flags |= flags;
    txn->now_ms = now_ms;
    (void)w.ops->upkeep(w.state, txn);
}

/* The small steps of the cleaner do not pay for a search each. Regular ones are 100 ms apart. */
static void test_alarms__beside_clients__wait_for_a_regular_step(void **state)
{
    uint64_t begin_ms = txn_begin()->now_ms;

    (void)state;
    expect("HSETEX a PX 10 FIELDS 1 f v", ":1\r\n");
    expect("HSETEX b PX 110 FIELDS 1 f v", ":1\r\n");
    upkeep_at(begin_ms, KVS_TXN_HAS_CLIENTS);
    upkeep_at(begin_ms + 20, KVS_TXN_HAS_CLIENTS);
    assert_true(has_item("a"));
    upkeep_at(begin_ms + 100, KVS_TXN_HAS_CLIENTS);
    assert_false(has_item("a"));
    upkeep_at(begin_ms + 120, 0); /* as when memory is short */
    assert_false(has_item("b"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_strangers__before_an_alarm__are_passed_in_steps,
                                        world_begin, world_end),
        cmocka_unit_test_setup_teardown(test_strangers__among_the_scripts__let_the_loop_go_on,
                                        world_begin, world_end),
        cmocka_unit_test_setup_teardown(test_garbage__beside_clients__goes_in_small_steps,
                                        world_begin, world_end),
        cmocka_unit_test_setup_teardown(test_alarms__beside_clients__wait_for_a_regular_step,
                                        world_begin, world_end),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
