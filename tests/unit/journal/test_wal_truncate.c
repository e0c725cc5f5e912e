/* SPDX-License-Identifier: MIT
 *
 * persistence-wal: truncating and resetting a stream (R10), while running, after a restart, with a
 * full disk and with a failing one. */
#include "wal_world.h"

static size_t voids_size(struct world *w)
{
    size_t len = 0;

    return kvs_mock_file(w->mock, "journal/voids", &len) == NULL ? 0 : len;
}

/* Restarts after a power failure. Everything can be read. */
static void crash_and_read(struct world *w, uint64_t seed)
{
    world_crash(w, seed);
    wal_again(w);
    for (uint32_t i = 0; i < WORLD_STREAMS; i++) {
        if (w->dropped[i] == 0) {
            world_read_all(w, i);
        }
    }
}

/* R10: truncated records are neither read nor recovered, and later ones take their offsets. This is
 * repeated at lower and higher offsets, within one segment and over many. */
static void test_wal_truncate__r10_void_records__never_come_back(void **state)
{
    struct world *w = wal_new(&WAL_ALWAYS, 1, 2);

    (void)state;
    for (uint32_t round = 0; round < 40; round++) {
        uint32_t s = round % 3;
        const struct world_list *l = &w->wrote[s];

        for (uint32_t i = 0; i < 12; i++) {
            put_ok(w, i % 3, 8 + (uint32_t)(world_random(w) % 400));
        }
        assert_int_equal(world_truncate(w, s, l->at[world_random(w) % l->count].base), 0);
        world_read_all(w, s);
        put_ok(w, s, 60);
        put_ok(w, s, 70);
        for (uint32_t i = 0; i < 3; i++) {
            world_read_all(w, i);
        }
        if (round % 5 == 4) {
            crash_and_read(w, round);
        }
    }
    wal_end(w);
}

/* Truncations between appends of one round take effect in order, without waiting. */
static void test_wal_truncate__between_appends__in_order(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 40; seed++) {
        struct world *w = wal_new(&WAL_ALWAYS, seed, 1);
        struct cut *c[2] = {NULL, NULL};
        uint64_t base;

        put_ok(w, 0, 100);
        base = w->next_offset[0];
        (void)put(w, 0, 100);
        (void)put(w, 0, 200);
        (void)put(w, 1, 200);
        assert_int_equal(world_cut(w, 0, base, 0, &c[0]), 0);
        assert_int_equal(world_cut(w, 1, 77, 1, &c[1]), 0);
        (void)put(w, 0, 300);
        (void)put(w, 1, 300);
        if (seed % 2 == 0) {
            world_run(w);
            assert_true(c[0]->done && c[1]->done);
            assert_int_equal(w->acked, 6);
        }
        crash_and_read(w, seed);
        assert_int_equal(w->wrote[0].count + w->wrote[1].count > 1, seed % 2 == 0);
        wal_end(w);
    }
}

/* Truncating at or after the end of the stream changes nothing and succeeds. */
static void test_wal_truncate__at_the_end__nothing_is_void(void **state)
{
    struct world *w = wal_new(&WAL_ALWAYS, 2, 1);

    (void)state;
    assert_int_equal(world_truncate(w, 0, 0), 0);
    put_ok(w, 0, 100);
    assert_int_equal(world_truncate(w, 0, w->next_offset[0]), 0);
    put_ok(w, 0, 100);
    crash_and_read(w, 2);
    assert_int_equal(w->wrote[0].count, 2);
    wal_end(w);
}

/* A batch that reaches beyond the offset becomes void as a whole. */
static void test_wal_truncate__inside_a_batch__all_of_it_is_void(void **state)
{
    struct world *w = wal_new(&WAL_ALWAYS, 3, 1);
    struct reading r;

    (void)state;
    for (uint32_t i = 0; i < 3; i++) {
        put_ok(w, 0, 100);
    }
    assert_int_equal(w->wrote[0].at[2].count, 3);
    assert_int_equal(world_truncate(w, 0, w->wrote[0].at[2].base + 1), 0);
    w->wrote[0].count = 2;
    assert_int_equal(reading_begin(w, &r, 0, 0, 4000), 0);
    assert_int_equal(reading_wait(w, &r), 0);
    assert_int_equal(reading_check(w, &r, 0), 2);
    assert_int_equal(reading_begin(w, &r, 0, w->wrote[0].at[1].base + 2, 4000), 0);
    assert_int_equal(reading_wait(w, &r), KVS_ENOTFOUND);
    crash_and_read(w, 3);
    assert_int_equal(w->wrote[0].count, 2);
    wal_end(w);
}

/* What a snapshot contains cannot be truncated, whether it is complete, being written, or may exist
 * after its commit failed. While one is being written, a reset is refused. */
static void test_wal_truncate__below_a_snapshot__refused(void **state)
{
    struct world *w = wal_new(&WAL_ALWAYS, 4, 1);
    struct kvs_snapshot *s;
    uint64_t n = 0;
    int rc;

    (void)state;
    for (uint32_t i = 0; i < 6; i++) {
        put_ok(w, 0, 100);
        put_ok(w, 1, 100);
    }
    assert_int_equal(snapshot_begin(w, 0, 6, "none", &s), 0);
    assert_int_equal(world_truncate(w, 0, 5), KVS_ECONFLICT);
    assert_int_equal(world_reset(w, 0, 0), KVS_EBUSY);
    kvs_mock_enter(w->mock, 0);
    w->ops->snapshot_abort(w->self, s);
    assert_int_equal(world_truncate(w, 0, w->wrote[0].at[2].base), 0); /* immediately */
    world_run(w);
    assert_int_equal(snapshot_write(w, 0, "none"), 0);
    assert_int_equal(world_truncate(w, 0, w->next_offset[0] - 1), KVS_ECONFLICT);
    assert_int_equal(world_truncate(w, 0, w->next_offset[0]), 0);
    do { /* the commit fails after the rename, when the directory is synced */
        kvs_mock_fail_io(w->mock, ++n, 1, KVS_EIO);
        rc = snapshot_write(w, 1, "none");
        kvs_mock_fail_io(w->mock, 0, 0, 0);
    } while (rc != 0 && file_count(w, "snapshots/") < 2);
    assert_int_equal(rc, KVS_EIO);
    assert_int_equal(world_truncate(w, 1, 1), KVS_ECONFLICT);
    assert_int_equal(world_reset(w, 1, 3), 0);
    assert_int_equal(file_count(w, "snapshots/"), 1);
    put_ok(w, 1, 100);
    assert_int_equal(world_truncate(w, 1, 3), 0);
    crash_and_read(w, 4);
    wal_end(w);
}

/* A reset stream is empty, starts at any offset, and gets snapshots again. */
static void test_wal_truncate__reset__new_life(void **state)
{
    static const uint64_t AT[] = {0, 3, 1000, 17};

    (void)state;
    for (uint64_t seed = 0; seed < 30; seed++) {
        struct world *w = wal_new(&WAL_ALWAYS, seed, 2);

        for (uint32_t life = 0; life < 6; life++) {
            for (uint32_t i = 0; i < 10; i++) {
                put_ok(w, i % 2, 200);
            }
            if (world_random(w) % 2 == 0) {
                assert_int_equal(snapshot_write(w, 0, "none"), 0);
                put_ok(w, 0, 50);
            }
            assert_int_equal(world_reset(w, 0, AT[world_random(w) % 4]), 0);
            assert_int_equal(file_count(w, "snapshots/"), 0);
            assert_int_equal(world_status(w).snapshot_count, 0);
            if (world_random(w) % 2 == 0) {
                put_ok(w, 0, 70);
                world_read_all(w, 0);
            }
            if (world_random(w) % 2 == 0) {
                crash_and_read(w, seed);
                assert_false(w->got_snapshot[0].there);
            }
        }
        wal_end(w);
    }
}

/* Segments that contain only void batches are removed, and so are the entries in the list. */
static void test_wal_truncate__void_segments__go(void **state)
{
    struct world *w = wal_new(&WAL_ALWAYS, 5, 1);

    (void)state;
    for (uint32_t round = 0; round < 30; round++) {
        for (uint32_t i = 0; i < 40; i++) {
            put_ok(w, 0, 200);
        }
        assert_int_equal(round % 2 == 0 ? world_truncate(w, 0, 0) : world_reset(w, 0, 0), 0);
        put_ok(w, 1, 3000); /* starts a new segment */
        assert_int_equal(snapshot_write(w, 1, "none"), 0);
        assert_true(world_status(w).journal_segments <= 3);
        assert_true(voids_size(w) <= 16 + 2 * 40);
    }
    assert_true(voids_size(w) > 0);
    crash_and_read(w, 5);
    wal_end(w);
}

/* The frame number of an append that was not synced must not be used again after a power failure.
 * Otherwise the new frame would be void. */
static void test_wal_truncate__sync_os__what_follows_is_not_void(void **state)
{
    static const struct wal_conf CONF = {.sync = WAL_SYNC_OS,
                                         .sync_interval_ms = 100,
                                         .segment_size = SEGMENT_SIZE,
                                         .snapshot_interval_ms = 60000};

    (void)state;
    for (uint64_t seed = 0; seed < 60; seed++) {
        struct world *w = wal_new(&CONF, seed, 1);

        for (uint32_t i = 0; i < 5; i++) {
            put_ok(w, i % 2, 150);
        }
        assert_int_equal(world_truncate(w, 0, 1), 0);
        world_doubt(w);
        crash_and_read(w, seed);
        for (uint32_t i = 0; i < 5; i++) {
            put_ok(w, 0, 150);
        }
        world_stop(w);
        wal_again(w);
        assert_true(w->wrote[0].count >= 5);
        wal_end(w);
    }
}

/* Whichever disk operation finds the disk full, the stream is truncated or not, as the result says.
 */
static void test_wal_truncate__nth_call_out_of_space__as_is_said(void **state)
{
    uint64_t n = 0;
    int fired, full = 0, unknown = 0;

    (void)state;
    do {
        struct world *w = wal_new(&WAL_ALWAYS, n, 1);

        for (uint32_t i = 0; i < 6; i++) {
            put_ok(w, 0, 100);
        }
        w->tolerant = 1;
        kvs_mock_fail_io(w->mock, ++n, 1, KVS_ENOSPC);
        full += world_truncate(w, 0, w->wrote[0].at[2].base) == KVS_ENOSPC;
        fired = kvs_mock_fault_fired(w->mock);
        kvs_mock_fail_io(w->mock, 0, 0, 0);
        unknown += world_status(w).failed != 0;
        for (uint32_t i = 0; i < 3; i++) {
            (void)put_try(w, 0, 60, NULL);
        }
        world_run(w);
        crash_and_read(w, n);
        wal_end(w);
    } while (fired);
    assert_true(full > 2 && unknown > 0);
}

/* A frame whose write failed and that could not be removed does not return after a truncation. */
static void test_wal_truncate__after_a_write_out_of_space__stays_away(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 1500; seed++) { /* in few cases the frame is complete */
        struct world *w = wal_new(&WAL_ALWAYS, seed, 1);

        put_ok(w, 0, 100);
        put_ok(w, 0, 100);
        kvs_mock_fail_io(w->mock, 1, 0, KVS_ENOSPC);
        (void)put(w, 0, 120);
        world_run(w);
        assert_int_equal(w->failed, 1);
        kvs_mock_fail_io(w->mock, 0, 0, 0);
        assert_int_equal(world_truncate(w, 0, w->wrote[0].at[1].base), 0);
        crash_and_read(w, seed);
        assert_int_equal(w->wrote[0].count, 1);
        wal_end(w);
    }
}

/* If the disk is full nothing becomes void, and later appends of the loop fail, too. When there is
 * space again, the truncation succeeds. */
static void test_wal_truncate__disk_full__nothing_is_void(void **state)
{
    struct world *w = wal_new(&WAL_ALWAYS, 6, 1);
    struct cut *c = NULL;
    struct put *p;

    (void)state;
    for (uint32_t i = 0; i < 6; i++) {
        put_ok(w, 0, 100);
    }
    kvs_mock_fail_io(w->mock, 1, 1, KVS_ENOSPC);
    assert_int_equal(world_cut(w, 0, 2, 0, &c), 0);
    p = put(w, 0, 100);
    world_run(w);
    assert_true(kvs_mock_fault_fired(w->mock));
    assert_int_equal(c->rc, KVS_ENOSPC);
    assert_int_equal(p->rc, KVS_ENOSPC);
    kvs_mock_fail_io(w->mock, 0, 0, 0);
    assert_int_equal(w->wrote[0].count, 6);
    world_read_all(w, 0);
    assert_int_equal(world_status(w).failed, 0);
    put_ok(w, 0, 100);
    assert_int_equal(world_truncate(w, 0, w->wrote[0].at[2].base), 0);
    crash_and_read(w, 6);
    assert_int_equal(w->wrote[0].count, 2);
    wal_end(w);
}

/* If a snapshot cannot be removed, the reset fails and snapshots are refused until a reset
 * succeeds. */
static void test_wal_truncate__reset_cannot_remove__refuses_snapshots(void **state)
{
    int seen = 0;

    (void)state;
    for (uint64_t seed = 0; seed < 48; seed++) {
        struct world *w = wal_new(&WAL_ALWAYS, seed, 1);
        uint64_t n = 1 + seed % 12;
        int rc;

        put_ok(w, 0, 100);
        assert_int_equal(snapshot_write(w, 0, "none"), 0);
        put_ok(w, 0, 100);
        kvs_mock_fail_io(w->mock, n, 1, KVS_EACCES);
        rc = world_reset(w, 0, 9);
        kvs_mock_fail_io(w->mock, 0, 0, 0);
        if (rc == KVS_EACCES) {
            seen++;
            assert_int_equal(snapshot_write(w, 0, "none"), KVS_ECONFLICT);
            w->pending[0] = 0;
            if (seed / 12 % 2 == 0) { /* its segments are removed before it is finished */
                for (uint32_t i = 0; i < 20; i++) {
                    put_ok(w, 1, 700);
                }
                assert_int_equal(snapshot_write(w, 1, "none"), 0);
                assert_int_equal(world_truncate(w, 1, w->next_offset[1]), 0);
            } else {
                put_ok(w, 0, 100);
            }
            if (seed / 24 == 0) {
                assert_int_equal(world_reset(w, 0, 20), 0);
                put_ok(w, 0, 100);
                assert_int_equal(snapshot_write(w, 0, "none"), 0);
            }
        }
        crash_and_read(w, seed);
        wal_end(w);
    }
    assert_true(seen > 4);
}

/* The power fails at any moment of a reset, and again during recovery. The reset is complete or had
 * no effect. */
static void test_wal_truncate__power_cuts_in_a_reset__whole_or_not_at_all(void **state)
{
    uint32_t outcome[2] = {0};

    (void)state;
    for (uint64_t n = 0; n < 14u * 14u * 4u; n++) {
        struct world *w = wal_new(&WAL_ALWAYS, n, 1);

        w->tolerant = 1;
        put_ok(w, 0, 100);
        assert_int_equal(snapshot_write(w, 0, "none"), 0);
        put_ok(w, 0, 100);
        kvs_mock_fail_io(w->mock, 1 + n % 14, 0, KVS_EIO);
        (void)world_reset(w, 0, 9);
        if (n % 3 == 0) { /* killed: file names that are not durable still exist */
            world_stop(w);
        } else {
            world_crash(w, n);
        }
        kvs_mock_fail_io(w->mock, 1 + n / 14 % 14, 0, KVS_EIO);
        if (world_try_start(w) == 0) {
            (void)world_recover_only(w);
        }
        world_crash(w, n * 7);
        wal_again(w);
        outcome[w->got_snapshot[0].there]++;
        assert_int_equal(w->wrote[0].count, w->got_snapshot[0].there);
        wal_end(w);
    }
    assert_true(outcome[0] > 50 && outcome[1] > 50);
}

/* The server stops within a reset, and starts on a full disk. It recovers, and when there is room
 * again, the stream gets a snapshot that the next start keeps. */
static void test_wal_truncate__reset_found_on_a_full_disk__ends_later(void **state)
{
    uint32_t postponed = 0;

    (void)state;
    for (uint64_t n = 1; n <= 14; n++) {
        struct world *w = wal_new(&WAL_ALWAYS, n, 1);

        w->tolerant = 1;
        put_ok(w, 0, 100);
        assert_int_equal(snapshot_write(w, 0, "none"), 0);
        kvs_mock_fail_io(w->mock, n, 0, KVS_EIO);
        (void)world_reset(w, 0, 9);
        world_stop(w);
        kvs_mock_fail_io(w->mock, 0, 0, 0);
        kvs_mock_disk_limit(w->mock, 1);
        wal_again(w);
        kvs_mock_disk_limit(w->mock, 0);
        if (!w->got_snapshot[0].there) {
            postponed += snapshot_write(w, 0, "none") == KVS_ECONFLICT;
            w->pending[0] = 0;
        }
        put_ok(w, 0, 100);
        assert_int_equal(snapshot_write(w, 0, "none"), 0);
        crash_and_read(w, n);
        assert_true(w->got_snapshot[0].there);
        wal_end(w);
    }
    assert_true(postponed > 0);
}

/* Refused before recovery and after the stop. Those in progress are answered. */
static void test_wal_truncate__states__refused_or_answered(void **state)
{
    struct world *w = world_new(kvs_plugin_entry(), &WAL_ALWAYS, 7, 1);

    (void)state;
    world_start(w);
    assert_int_equal(world_truncate(w, 0, 0), KVS_ESTATE);
    assert_int_equal(world_reset(w, 0, 0), KVS_ESTATE);
    world_recover(w);
    put_ok(w, 0, 100);
    put_ok(w, 1, 100);
    assert_int_equal(snapshot_write(w, 1, "none"), 0);
    assert_int_equal(world_cut(w, 0, 0, 0, NULL), 0);
    assert_int_equal(world_cut(w, 1, 40, 1, NULL), 0);
    kvs_mock_enter(w->mock, KVS_LOOP_NONE);
    w->plugin->stop(w->self);
    assert_int_equal(world_truncate(w, 2, 0), KVS_ESTATE);
    world_stop(w); /* checks every one */
    wal_again(w);
    assert_int_equal(w->wrote[0].count, 0);
    assert_int_equal(w->wrote[1].count, 0);
    assert_false(w->got_snapshot[1].there);
    wal_end(w);
}

/* If the list is damaged or newer than the journal the start fails, because otherwise records would
 * return or be lost. */
static void test_wal_truncate__list_damaged__refused(void **state)
{
    struct world *w = wal_new(&WAL_ALWAYS, 8, 1);
    size_t len;
    char path[128];

    (void)state;
    put_ok(w, 0, 100);
    put_ok(w, 0, 100);
    assert_int_equal(world_truncate(w, 0, 1), 0);
    world_kill(w);
    (void)kvs_mock_file(w->mock, "journal/voids", &len);
    for (size_t bit = 0; bit < len * 8; bit++) {
        kvs_mock_file(w->mock, "journal/voids", &len)[bit / 8] ^= (uint8_t)(1u << bit % 8);
        world_start(w);
        assert_int_equal(world_recover_only(w), KVS_ECORRUPT);
        assert_non_null(strstr(w->err.msg, "'journal/voids'"));
        assert_non_null(strstr(w->err.msg, "offset "));
        world_stop(w);
        kvs_mock_file(w->mock, "journal/voids", &len)[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
    wal_again(w);
    assert_int_equal(w->wrote[0].count, 1);
    world_kill(w);
    (void)segment_last(w, path, &len);
    assert_int_equal(w->host->fs->remove(w->host->fs->ctx, path, NULL), 0);
    world_start(w);
    assert_int_equal(world_recover_only(w), KVS_ECORRUPT); /* frames are missing */
    assert_non_null(strstr(w->err.msg, "it ends before frame 0, but according to 'journal/voids'"));
    wal_end(w);
}

static int on_damaged(void *arg, uint64_t stream, const char *why, struct kvs_error *err)
{
    (void)arg;
    (void)stream;
    return kvs_err(err, KVS_ECORRUPT, "%s", why);
}

/* Only this way of recovering keeps a manifest. */
static void salvage_undamaged(struct world *w)
{
    static const struct kvs_recover_ops OPS = {on_snapshot_begin, on_snapshot_block,
                                               on_snapshot_end, on_batch, NULL};
    static const struct kvs_salvage SALVAGE = {.damaged = on_damaged};

    world_start(w);
    kvs_mock_enter(w->mock, KVS_LOOP_NONE);
    if (w->ops->salvage(w->self, &OPS, &SALVAGE, w, &w->report, &w->err) != 0) {
        fail_msg("%s", w->err.msg);
    }
}

/* The entries for the partitions of a table differ in few bits, and all change in the same way. The
 * manifest must still tell the new list from the former one. */
static void test_wal_truncate__streams_reset_together_again__no_damage(void **state)
{
    struct world *w = wal_new(&WAL_ALWAYS, 1, 1);

    (void)state;
    for (uint32_t round = 0; round < 100; round++) {
        world_kill(w);
        salvage_undamaged(w);
        for (uint32_t i = 0; i < 4 + round % 23; i++) {
            put_ok(w, 1 + i % 4, 20);
        }
        world_stop(w);
        salvage_undamaged(w);
        for (uint32_t i = 1; i <= 4; i++) {
            assert_int_equal(world_reset(w, i, 0), 0);
        }
    }
    wal_end(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_wal_truncate__r10_void_records__never_come_back),
        cmocka_unit_test(test_wal_truncate__between_appends__in_order),
        cmocka_unit_test(test_wal_truncate__at_the_end__nothing_is_void),
        cmocka_unit_test(test_wal_truncate__inside_a_batch__all_of_it_is_void),
        cmocka_unit_test(test_wal_truncate__below_a_snapshot__refused),
        cmocka_unit_test(test_wal_truncate__reset__new_life),
        cmocka_unit_test(test_wal_truncate__void_segments__go),
        cmocka_unit_test(test_wal_truncate__sync_os__what_follows_is_not_void),
        cmocka_unit_test(test_wal_truncate__nth_call_out_of_space__as_is_said),
        cmocka_unit_test(test_wal_truncate__after_a_write_out_of_space__stays_away),
        cmocka_unit_test(test_wal_truncate__disk_full__nothing_is_void),
        cmocka_unit_test(test_wal_truncate__reset_cannot_remove__refuses_snapshots),
        cmocka_unit_test(test_wal_truncate__power_cuts_in_a_reset__whole_or_not_at_all),
        cmocka_unit_test(test_wal_truncate__reset_found_on_a_full_disk__ends_later),
        cmocka_unit_test(test_wal_truncate__states__refused_or_answered),
        cmocka_unit_test(test_wal_truncate__list_damaged__refused),
        cmocka_unit_test(test_wal_truncate__streams_reset_together_again__no_damage),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
