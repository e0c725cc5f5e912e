/* SPDX-License-Identifier: MIT
 *
 * Replication as the storage service does it, with faults: a replica that is rebuilt from its
 * leader's items, calls that are lost, repeated, late and damaged, and nodes that crash. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "replica_world.h"

static struct replica_world w;

/* Fills text with characters that cannot be compressed. Returns the state for the next call. */
static uint32_t noise(uint32_t state, char *text, uint32_t len)
{
    for (uint32_t i = 0; i < len; i++) {
        state = state * 1664525u + 1013904223u;
        text[i] = (char)('0' + (state >> 27));
    }
    return state;
}

static void fill(uint32_t from, uint32_t count, const char *what)
{
    for (uint32_t i = from; i < from + count; i++) {
        char key[16], value[512], much[401] = "";

        (void)noise(i, much, sizeof much - 1);
        (void)snprintf(key, sizeof key, "k%05u", i);
        (void)snprintf(value, sizeof value,
                       "{\"color\":\"c%u\",\"stats\":{\"n\":%u},\"v\":\"%s%s\"}", i % 7, i, what,
                       much);
        assert_true(replica_put(&w, (uint32_t)w.leader, key, kvs_slice_str(value), 0));
    }
}

/* Writes the same items again and again. */
static void replace(uint32_t from, uint32_t count, const char *what)
{
    fill(from % 1000, count, what);
}

/* Keys of maximum length that cannot be compressed. */
static void fill_long(uint32_t from, uint32_t count, const char *what)
{
    char key[KVS_KEY_SIZE_MAX + 1] = "";
    uint32_t x = from + 1;

    for (uint32_t i = 0; i < count; i++) {
        x = noise(x, key, KVS_KEY_SIZE_MAX);
        assert_true(replica_put(&w, (uint32_t)w.leader, key, kvs_slice_str(what), 0));
    }
}

/* Node 2 was away while the leader's log continued and its beginning was removed. */
static void fall_behind(uint32_t items, void (*write)(uint32_t, uint32_t, const char *))
{
    replica_crash(&w, 2);
    replica_fence(&w, 2);
    replica_maps(&w);
    replica_settle(&w);
    for (uint32_t i = 0; i < items; i += 100) {
        write(i, 100, "new"); /* in parts: recent batches stay in memory, the others do not */
        replica_settle(&w);
    }
    for (uint32_t i = 0; i < 2; i++) {
        w.node[i].journal.held = 0;
        replica_compact(&w, i);
    }
    assert_true(replica_restart(&w, 2));
    replica_maps(&w);
}

/* A follower whose position is no longer in the log is rebuilt, and then follows like any other. */
static void test_rebuild__behind_the_log_start__replicas_agree(void **state)
{
    (void)state;
    replica_world_open(&w, 1, 0, 2);
    fill(0, 50, "old");
    replica_settle(&w);
    fall_behind(3000, fill);
    assert_true(replica_heal(&w));
    assert_int_equal(w.node[2].journal.reset_count, 1);
    fill(0, 10, "newer");
    assert_true(replica_heal(&w));
    assert_int_equal(w.node[2].journal.reset_count, 1);
    replica_world_close(&w);
}

/* The end of a page is marked by the key and partition key of its last item, which together are
 * longer than any key. */
static void test_rebuild__longest_keys__replicas_agree(void **state)
{
    (void)state;
    replica_world_open(&w, 1, 0, 2);
    fill(0, 50, "old");
    replica_settle(&w);
    fall_behind(2500, fill_long);
    assert_true(replica_heal(&w));
    assert_int_equal(w.node[2].journal.reset_count, 1);
    replica_world_close(&w);
}

/* The index of a message of the rebuild, or message_count if there is none. */
static uint32_t find_page(void)
{
    uint32_t call = replica_find(&w, "replica.snapshot", 0);
    uint32_t answer = replica_find(&w, "replica.snapshot", 1);

    return call < answer ? call : answer;
}

/* Delivers all messages and writes all journals, except for the rebuild of node 2. */
static void others_settle(void)
{
    uint32_t more = 1, page;

    while (more) {
        page = find_page();
        more = w.message_count > (page < w.message_count);
        if (more) {
            replica_deliver(&w, page == 0 ? 1 : 0);
        }
        more += (uint32_t)(replica_journal_step(&w, 0) + replica_journal_step(&w, 1));
    }
}

/* The rebuild of node 2 continues until that number of pages is on disk, or until its snapshot is
 * complete (pages: WHOLE). `meanwhile` is called between its steps. */
#define WHOLE UINT32_MAX
static void rebuild_until(uint32_t pages, void (*meanwhile)(void))
{
    struct journal *j = &w.node[2].journal;

    replica_settle(&w);
    assert_true(part_is_lost(replica_part(&w, 2)));
    replica_upkeep(&w, 2);
    assert_non_null(replica_part(&w, 2)->rebuild);
    for (uint32_t i = 0; pages == WHOLE ? !j->has_kept || j->reset_count == 0
                                        : j->reset_count == 0 || j->writing.count < pages;
         i++) {
        assert_true(i < 1000);
        if (meanwhile != NULL) {
            meanwhile();
        }
        others_settle();
        if (!replica_journal_step(&w, 2)) {
            replica_deliver(&w, find_page());
        }
    }
}

static uint32_t changes;

/* Changes items while the leader reads them for the rebuild: new, changed, deleted and expired
 * ones. */
static void change_some(void)
{
    struct kvs_slice value = kvs_slice_str("{\"color\":\"red\",\"stats\":{\"n\":-1}}");
    uint64_t soon = kvs_now_ms(&w.node[0].host) + 100;
    char key[16];

    for (uint32_t i = 0; i < 60; i++) {
        uint32_t at = changes++ * 7919u % 5000u;

        (void)snprintf(key, sizeof key, "k%05u", at);
        (void)replica_put(&w, (uint32_t)w.leader, key,
                          changes % 3 == 0 ? kvs_slice(NULL, 0) : value,
                          changes % 3 == 1 ? soon : 0);
    }
    others_settle();
    replica_time(&w, 150);
    replica_upkeep(&w, (uint32_t)w.leader);
}

static void heals(uint32_t resets)
{
    assert_true(replica_heal(&w));
    assert_int_equal(w.node[2].journal.reset_count, resets);
    replica_world_close(&w);
}

/* Items that change, are deleted or expire during the walk are the same as on the leader in the
 * end, also in the indexes (`healed` compares digest and indexes of all replicas). */
static void test_rebuild__changes_meanwhile__replicas_agree(void **state)
{
    (void)state;
    replica_world_open(&w, 2, 0, 2);
    fall_behind(3000, fill);
    rebuild_until(WHOLE, change_some);
    assert_false(partition_readable(replica_partition(&w, 2)));
    /* A status request may call these functions during a rebuild. */
    assert_int_equal(partition_verify(replica_partition(&w, 2)), 0);
    (void)partition_digest(replica_partition(&w, 2));
    heals(1);
}

/* After a power failure nothing is left of the old replica or of the incomplete new one. */
static void test_rebuild__crash_in_the_middle__begins_again(void **state)
{
    (void)state;
    for (uint32_t pages = 0; pages < 2; pages++) {
        replica_world_open(&w, 3 + pages, 0, 2);
        fall_behind(4000, fill);
        rebuild_until(pages, change_some);
        replica_crash(&w, 2);
        replica_fence(&w, 2);
        assert_true(replica_restart(&w, 2));
        replica_maps(&w);
        heals(2);
    }
}

/* The snapshot is complete, but newer than its own log. The server starts, the replica catches up,
 * and until then it answers no reads. */
static void test_rebuild__crash_before_the_log_has_caught_up__follows(void **state)
{
    (void)state;
    replica_world_open(&w, 5, 0, 2);
    fall_behind(3000, fill);
    rebuild_until(WHOLE, change_some);
    replica_crash(&w, 2);
    replica_fence(&w, 2);
    assert_true(replica_restart(&w, 2));
    assert_false(part_whole(replica_part(&w, 2)));
    replica_maps(&w);
    heals(1);
}

/* The only replica with the latest records is lost before the rebuilt one has received them from
 * the log. The next leader lacks them, so the rebuilt replica must not keep the items of that
 * time. */
static void test_rebuild__unclean_election_before_it_has_caught_up__begins_again(void **state)
{
    (void)state;
    replica_world_open(&w, 8, 0, 1);
    fall_behind(3000, fill);
    replica_crash(&w, 1);
    replica_fence(&w, 1);
    replica_maps(&w);
    rebuild_until(WHOLE, change_some);
    replica_crash(&w, 0);
    assert_true(replica_restart(&w, 1));
    w.isr = 1u << 1;
    replica_elect(&w, 1);
    assert_true(replica_restart(&w, 0));
    for (uint32_t i = 0; i < REPLICAS; i++) {
        w.node[i].placement.unclean_epoch = w.leader_epoch;
    }
    w.fenced = 0;
    replica_maps(&w);
    heals(2);
}

/* R22: the leader returns empty, and no one has noticed. Only an unclean election lets its
 * followers give up what is committed. */
static void test_rebuild__leader_lacks_committed__only_after_unclean_election(void **state)
{
    (void)state;
    replica_world_open(&w, 9, 0, 2);
    replica_put_text(&w, "key", "kept");
    assert_true(replica_heal(&w));
    replica_crash(&w, 0);
    replica_wipe(&w, 0);
    assert_true(replica_restart(&w, 0));
    replica_elect(&w, 0);
    replica_maps(&w);
    assert_false(replica_heal(&w));
    for (uint32_t i = 1; i < REPLICAS; i++) {
        assert_true(replica_part(&w, i)->health == HEALTH_DIVERGED);
        assert_true(replica_has(&w, i, "key", "kept"));
        w.node[i].placement.unclean_epoch = w.leader_epoch + 1;
    }
    replica_elect(&w, 0);
    replica_maps(&w);
    assert_true(replica_heal(&w));
    assert_true(replica_has(&w, 1, "key", NULL));
    replica_world_close(&w);
}

/* Items of a new leader are not mixed with those of the former one. */
static void test_rebuild__leader_changes__begins_again(void **state)
{
    (void)state;
    replica_world_open(&w, 6, 0, 2);
    fall_behind(4000, fill);
    rebuild_until(1, NULL);
    /* An incomplete one would report items as missing. */
    assert_false(part_whole(replica_part(&w, 2)));
    assert_int_equal(w.message_count, 1); /* the next page was requested */
    replica_elect(&w, 1);
    replica_maps(&w);
    replica_settle(&w);
    assert_true(part_is_lost(replica_part(&w, 2)));
    fill(100, 10, "by another leader");
    heals(2);
}

/* If the copy was complete when the leader changed, the replica continues from it as from its own
 * log. It follows the new leader without a newer map. */
static void test_rebuild__leader_changes_at_the_end__follows_the_new_one(void **state)
{
    (void)state;
    replica_world_open(&w, 7, 0, 2);
    fall_behind(3000, replace); /* more than the leader keeps, but one page */
    rebuild_until(0, NULL);
    assert_int_equal(w.message_count, 1);
    replica_deliver(&w, 0);
    /* The journal answers where its stream begins. */
    assert_int_equal(replica_journal_step(&w, 0), 1);
    assert_int_equal(w.message_count, 1);
    assert_int_equal(replica_find(&w, "replica.snapshot", 1), 0);
    replica_elect(&w, 1);
    replica_maps(&w);
    replica_settle(&w);
    assert_false(part_is_lost(replica_part(&w, 2)));
    assert_int_equal(partition_role(replica_partition(&w, 2)), PARTITION_FOLLOWER);
    assert_int_equal(partition_leo(replica_partition(&w, 2)),
                     partition_leo(replica_partition(&w, 1)));
    heals(1);
}

/* An unordered table has no keys to continue after. Its pages follow its slots while it grows. */
static void test_rebuild__unordered__replicas_agree(void **state)
{
    (void)state;
    replica_world_open(&w, 8, REPLICA_HASH, 2);
    fall_behind(12000, fill); /* six MB, so six pages */
    rebuild_until(WHOLE, change_some);
    assert_true(w.node[2].journal.kept.count > 3);
    heals(1);
}

/* Marks a replica with few items as `lost`, so that it is rebuilt. */
static void lose_one(void)
{
    fill(0, 20, "few");
    replica_settle(&w);
    part_health_move(replica_part(&w, 2), HEALTH_LOST);
    replica_fence(&w, 2);
    w.fenced = 0;
    replica_maps(&w);
}

/* A page contains one large item, however many of them share a slot. */
static void test_rebuild__unordered_large_items__one_a_page(void **state)
{
    static char value[1500000];

    (void)state;
    replica_world_open(&w, 11, REPLICA_HASH, 2);
    for (uint32_t i = 0; i < 13; i++) { /* in a table of 32 slots */
        char key[8];

        (void)snprintf(key, sizeof key, "k%u", i);
        assert_true(replica_put(&w, 0, key, kvs_slice(value, sizeof value), 0));
        replica_settle(&w);
    }
    lose_one();
    assert_true(replica_heal(&w));
    assert_true(w.node[2].journal.kept.count >= 13);
    for (uint32_t i = 0; i < w.node[2].journal.kept.count; i++) {
        assert_true(w.node[2].journal.kept.blocks[i].len < sizeof value + (1u << 20));
    }
    replica_world_close(&w);
}

struct keyed {
    struct write_batch wb; /* must be first */
    struct write_op op;
    struct kvs_arena arena;
    char key[64];
};

static uint32_t answered, replayed;

static void on_keyed(struct write_batch *wb, int rc)
{
    struct keyed *k = (struct keyed *)wb;

    assert_int_equal(rc, 0);
    answered++;
    replayed += wb->replayed;
    kvs_arena_fini(&k->arena);
    free(k);
}

/* A write with its own Idempotency-Key. */
static void put_keyed(uint32_t i)
{
    struct replica_node *n = &w.node[w.leader];
    struct keyed *k = calloc(1, sizeof *k);

    assert_non_null(k);
    (void)snprintf(k->key, sizeof k->key, "a key that somebody chose to be so long: %08u", i);
    k->op = (struct write_op){
        .kind = WRITE_PUT, .key = kvs_slice_str("k"), .value = kvs_slice_str("v")};
    kvs_arena_init(&k->arena, &n->host, NULL, 0);
    k->wb = (struct write_batch){.ops = &k->op,
                                 .count = 1,
                                 .acks = 2,
                                 .arena = &k->arena,
                                 .idempotency_key = kvs_slice_str(k->key),
                                 .idempotency_hash = i,
                                 .cb = on_keyed};
    kvs_mock_enter(n->mock, REPLICA_LOOP);
    assert_int_equal(partition_write(n->parts[0]->partition, &k->wb), 0);
}

/* Remembered answers are sent in separate pages after the items, and all of them arrive. */
static void test_rebuild__answers__are_remembered(void **state)
{
    enum { COUNT = 30000 };

    (void)state;
    replica_world_open(&w, 10, 0, 2);
    answered = replayed = 0;
    for (uint32_t i = 0; i < COUNT; i++) {
        put_keyed(i);
        if (i % 500 == 0) {
            replica_settle(&w);
        }
    }
    lose_one();
    assert_true(replica_heal(&w));
    assert_true(w.node[2].journal.kept.count > 2);
    assert_int_equal(answered, COUNT);
    assert_int_equal(replayed, 0);
    replica_elect(&w, 2);
    replica_maps(&w);
    replica_settle(&w);
    atomic_store(&w.node[2].s->lease_until_ns, UINT64_MAX);
    for (uint32_t i = 0; i < COUNT; i++) {
        put_keyed(i);
    }
    assert_int_equal(replayed, COUNT);
    replica_world_close(&w);
}

/* Memory runs out here or at the leader, at any moment. Later it succeeds. */
static void test_rebuild__no_memory__begins_again(void **state)
{
    uint32_t fired = 0;

    (void)state;
    for (uint64_t nth = 1; nth < 200 && fired < nth; nth++) {
        fired = 0;
        for (uint32_t node = 0; node < REPLICAS; node += 2) {
            replica_world_open(&w, nth, nth % 3 == 0 ? REPLICA_HASH : 0, 2);
            lose_one();
            kvs_mock_fail_alloc(w.node[node].mock, nth, 1);
            assert_true(replica_heal(&w));
            fired += kvs_mock_fault_fired(w.node[node].mock) ? 0 : 200;
            kvs_mock_fail_alloc(w.node[node].mock, 0, 0);
            replica_world_close(&w);
        }
    }
    assert_true(fired >= 200); /* until no allocation was left to fail */
}

/* If the disk is full, the incomplete copy is deleted, and the rebuild starts again until there is
 * space. */
static void test_rebuild__disk_full__begins_again(void **state)
{
    (void)state;
    replica_world_open(&w, 9, 0, 2);
    lose_one();
    w.node[2].journal.fail_snapshot = KVS_ENOSPC;
    for (uint32_t i = 0; i < 10; i++) {
        replica_upkeep(&w, 2);
        replica_settle(&w);
        replica_time(&w, 500);
    }
    assert_true(w.node[2].journal.reset_count > 2);
    assert_true(part_is_lost(replica_part(&w, 2)));
    assert_false(w.node[2].journal.is_writing);
    w.node[2].journal.fail_snapshot = 0;
    assert_true(replica_heal(&w));
    replica_world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rebuild__behind_the_log_start__replicas_agree),
        cmocka_unit_test(test_rebuild__longest_keys__replicas_agree),
        cmocka_unit_test(test_rebuild__changes_meanwhile__replicas_agree),
        cmocka_unit_test(test_rebuild__crash_in_the_middle__begins_again),
        cmocka_unit_test(test_rebuild__crash_before_the_log_has_caught_up__follows),
        cmocka_unit_test(test_rebuild__unclean_election_before_it_has_caught_up__begins_again),
        cmocka_unit_test(test_rebuild__leader_lacks_committed__only_after_unclean_election),
        cmocka_unit_test(test_rebuild__leader_changes__begins_again),
        cmocka_unit_test(test_rebuild__leader_changes_at_the_end__follows_the_new_one),
        cmocka_unit_test(test_rebuild__unordered__replicas_agree),
        cmocka_unit_test(test_rebuild__unordered_large_items__one_a_page),
        cmocka_unit_test(test_rebuild__answers__are_remembered),
        cmocka_unit_test(test_rebuild__no_memory__begins_again),
        cmocka_unit_test(test_rebuild__disk_full__begins_again),
    };

    return cmocka_run_group_tests_name("rebuild", tests, NULL, NULL);
}
