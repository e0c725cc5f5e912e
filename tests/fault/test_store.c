/* SPDX-License-Identifier: MIT
 *
 * The partition engine with persistence-wal on a disk in memory, when an allocation, a disk
 * operation or a sync fails: each one in turn, once or permanently. Every request is answered once,
 * readers see what was acknowledged, and indexes equal their items. After restarts and a power
 * failure each item has the value of an acknowledged write, or of one whose outcome was reported as
 * unknown. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "fuzz_world.h"
#include "kvs/method.h"
#include "recovery/replay.h"
#include "wal_private.h"

const struct kvs_plugin *kvs_plugin_entry(void);
const struct kvs_plugin *fuzz_btree_entry(void);
const struct kvs_plugin *fuzz_lz4_entry(void);

#define PARTITIONS 2u
#define KEYS       6u
#define MAYBE_MAX  64u
#define N_MAX      20000u

/* Values are numbers; 0: the key does not exist. */
struct key {
    uint32_t acked, maybe[MAYBE_MAX], maybe_count;
};

struct store {
    const struct wal_conf *conf;
    struct kvs_mock *mock;
    const struct kvs_host *host;
    void *wal_self, *btree_self, *lz4_self;
    struct partition *p[PARTITIONS]; /* all exist while it is open */
    struct account account;
    struct purger purger;
    int open, closed, snapshot_done;
    uint32_t next_value;
    struct key keys[PARTITIONS][KEYS];
};

static const struct wal_conf CONF = {.sync = WAL_SYNC_ALWAYS,
                                     .sync_interval_ms = 100,
                                     .segment_size = 8 * 512,
                                     .snapshot_interval_ms = 60000};
static const struct secondary_def DEFS[] = {{"color", SECONDARY_STRING, 1, .path = "/color"},
                                            {"tag", SECONDARY_NUMBER, 2, .path = ""},
                                            {"late", SECONDARY_STRING, 3, .path = "/late"}};

static const struct kvs_persistence_ops *wal_ops(void)
{
    return kvs_plugin_entry()->ops;
}

/* ---- opening and closing --------------------------------------------------------------------- */

static const struct kvs_compression_ops *codec_by_id(const struct kvs_host *host, uint32_t id,
                                                     void **ret_self)
{
    const void *ops = NULL;

    return id == KVS_CODEC_LZ4 &&
                   host->find(host->ctx, KVS_KIND_COMPRESSION, "lz4", &ops, ret_self, NULL) == 0
               ? ops
               : NULL;
}

static int partitions_new(struct store *s)
{
    struct partition_conf conf = {.host = s->host,
                                  .leader_epoch = 1,
                                  .persistence = wal_ops(),
                                  .persistence_self = s->wal_self,
                                  .index = fuzz_btree_entry()->ops,
                                  .index_self = s->btree_self,
                                  .ordered = fuzz_btree_entry()->ops,
                                  .ordered_self = s->btree_self,
                                  .codec = fuzz_lz4_entry()->ops,
                                  .codec_self = s->lz4_self,
                                  .codec_name = "lz4",
                                  .codec_by_id = codec_by_id,
                                  .account = &s->account,
                                  .purger = &s->purger,
                                  .limits = {.max_value_bytes = 1 << 20},
                                  .idempotency_window_ms = 600000,
                                  .idempotency_count_max = 100,
                                  .secondaries = DEFS,
                                  .secondary_count = 2};
    struct kvs_error err;
    int rc = 0;

    for (uint32_t i = 0; i < PARTITIONS && rc == 0; i++) {
        conf.stream = kvs_stream(1, i);
        rc = partition_new(&conf, &s->p[i], &err);
    }
    return rc;
}

static void partitions_free(struct store *s)
{
    for (uint32_t i = 0; i < PARTITIONS; i++) {
        partition_free(s->p[i]);
        s->p[i] = NULL;
    }
}

static int on_begin(void *arg, const struct kvs_snapshot_info *info, struct kvs_error *err)
{
    struct store *s = arg;

    return partition_recover_begin(s->p[(uint32_t)info->stream], info, err);
}

static int on_block(void *arg, uint64_t stream, struct kvs_slice raw, struct kvs_error *err)
{
    struct store *s = arg;

    return partition_recover_block(s->p[(uint32_t)stream], raw, err);
}

static int on_end(void *arg, uint64_t stream, struct kvs_error *err)
{
    struct store *s = arg;

    return partition_recover_end(s->p[(uint32_t)stream], err);
}

static int on_batch(void *arg, const struct kvs_batch_header *h, struct kvs_slice payload,
                    struct kvs_error *err)
{
    struct store *s = arg;

    return partition_recover_batch(s->p[(uint32_t)h->stream], h, payload, err);
}

static int recover(struct store *s, struct kvs_error *err)
{
    static const struct kvs_recover_ops OPS = {on_begin, on_block, on_end, on_batch, NULL};
    struct kvs_recover_report report;
    int rc;

    kvs_mock_enter(s->mock, KVS_LOOP_NONE);
    rc = wal_ops()->recover(s->wal_self, &OPS, s, &report, err);
    for (uint32_t i = 0; i < PARTITIONS && rc == 0; i++) {
        rc = partition_recover_finish(s->p[i], err);
    }
    if (rc == KVS_ECORRUPT) { /* a failure of the host must never be reported as damaged data */
        fail_msg("%s", err->msg);
    }
    return rc;
}

static void wal_stop(struct store *s)
{
    kvs_mock_enter(s->mock, KVS_LOOP_NONE);
    kvs_plugin_entry()->stop(s->wal_self);
    (void)kvs_mock_run(s->mock, 0);
    kvs_plugin_entry()->fini(s->wal_self);
}

/* Opens the store if the failures allow it; see s->open. */
static void store_open(struct store *s)
{
    const struct kvs_plugin *wal = kvs_plugin_entry();
    struct kvs_error err = {0};

    kvs_mock_enter(s->mock, KVS_LOOP_NONE);
    if (wal->init(s->host, s->conf, &s->wal_self, &err) != 0) {
        return;
    }
    if (wal->start(s->wal_self, &err) != 0) {
        wal->fini(s->wal_self);
        return;
    }
    if (partitions_new(s) != 0 || recover(s, &err) != 0) {
        partitions_free(s);
        wal_stop(s);
        return;
    }
    s->open = 1;
    kvs_mock_enter(s->mock, 0);
}

static void on_closed(void *arg)
{
    struct store *s = arg;

    s->closed++;
}

static void store_close(struct store *s)
{
    if (!s->open) {
        return;
    }
    s->open = s->closed = 0;
    kvs_mock_enter(s->mock, 0);
    for (uint32_t i = 0; i < PARTITIONS; i++) {
        partition_close(s->p[i], on_closed, s);
    }
    (void)kvs_mock_run(s->mock, 10);
    assert_int_equal(s->closed, PARTITIONS);
    partitions_free(s);
    wal_stop(s);
}

/* ---- writes ---------------------------------------------------------------------------------- */

struct ask {
    struct write_batch wb;
    int fired, rc;
};

static void on_written(struct write_batch *wb, int rc)
{
    struct ask *a = KVS_CONTAINER_OF(wb, struct ask, wb);

    a->fired++;
    a->rc = rc;
}

static uint32_t value_number(struct kvs_slice value)
{
    return (uint32_t)strtoul(value.ptr + strlen("{\"v\":"), NULL, 10);
}

/* Records the outcome of one operation on a key. */
static void note(struct key *k, const struct write_op *op, int immediate, int rc)
{
    uint32_t value = op->kind == WRITE_DELETE ? 0 : value_number(op->value);

    if (!immediate && rc == KVS_EFAILED) {
        assert_true(k->maybe_count < MAYBE_MAX);
        k->maybe[k->maybe_count++] = value;
    } else if (rc == 0 && (op->result == WRITE_CREATED || op->result == WRITE_REPLACED ||
                           op->result == WRITE_DELETED)) {
        k->acked = value;
    }
}

static const char *text_of(uint32_t value, char text[96])
{
    (void)snprintf(text, 96, "{\"v\":%u,\"color\":[\"c%u\",\"d\"],\"late\":\"l%u\"}", value,
                   value % 3, value % 2);
    return text;
}

/* Writes two keys and deletes or touches a third one in one batch. */
static void write_some(struct store *s, uint32_t part, uint32_t step)
{
    static const char *const NAMES[KEYS] = {"k0", "k1", "k2", "k3", "k4", "k5"};
    struct ask a = {.rc = 1};
    struct index_value tag = {kvs_slice_str("tag"), kvs_slice_str("1.5")};
    struct write_op ops[3];
    struct kvs_arena arena;
    char text[2][96];
    int rc;

    memset(ops, 0, sizeof ops);
    for (uint32_t i = 0; i < 3; i++) {
        ops[i].key = kvs_slice_str(NAMES[(step + i * 2) % KEYS]);
        ops[i].kind = i < 2 ? WRITE_PUT : step % 3 == 0 ? WRITE_TOUCH : WRITE_DELETE;
        if (i < 2) {
            ops[i].value = kvs_slice_str(text_of(++s->next_value, text[i]));
            ops[i].indexes = &tag;
            ops[i].index_count = step % 2;
        }
    }
    kvs_arena_init(&arena, s->host, NULL, 0);
    a.wb = (struct write_batch){.ops = ops,
                                .count = 3,
                                .atomic = step % 4 == 0,
                                .acks = 2,
                                .arena = &arena,
                                .cb = on_written};
    if (step % 5 == 0) {
        a.wb.idempotency_key = kvs_slice_str(text[0]);
    }
    rc = partition_write(s->p[part], &a.wb);
    (void)kvs_mock_run(s->mock, 1);
    assert_int_equal(a.fired, rc == 0);
    for (uint32_t i = 0; i < 3; i++) {
        if (ops[i].kind != WRITE_TOUCH) {
            note(&s->keys[part][(step + i * 2) % KEYS], &ops[i], rc != 0, rc != 0 ? rc : a.rc);
        }
    }
    kvs_arena_fini(&arena);
}

/* ---- checks ---------------------------------------------------------------------------------- */

static uint32_t present(struct store *s, uint32_t part, uint32_t key)
{
    char name[8], text[96];
    struct item_view v;
    uint32_t value;

    (void)snprintf(name, sizeof name, "k%u", key);
    if (!partition_get(s->p[part], kvs_slice_str(name), kvs_slice(NULL, 0), READ_COMMITTED, &v)) {
        return 0;
    }
    value = value_number(v.value);
    assert_true(kvs_slice_eq_str(v.value, text_of(value, text)));
    return value;
}

static void check(struct store *s, int restarted)
{
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        for (uint32_t i = 0; i < KEYS; i++) {
            struct key *k = &s->keys[p][i];
            uint32_t value = present(s, p, i);
            int fits = value == k->acked;

            for (uint32_t n = 0; restarted && n < k->maybe_count; n++) {
                fits |= value == k->maybe[n];
            }
            if (!fits) {
                fail_msg("partition %u, k%u is %u, but %u was acknowledged", p, i, value, k->acked);
            }
            if (restarted) {
                k->acked = value;
                k->maybe_count = 0;
            }
        }
        assert_true(partition_verify(s->p[p]) == 0);
    }
}

/* ---- a run ----------------------------------------------------------------------------------- */

static void on_snapshot(void *arg, int rc)
{
    struct store *s = arg;

    (void)rc;
    s->snapshot_done++;
}

static void snapshot(struct store *s, uint32_t part)
{
    int before = s->snapshot_done;
    int rc = partition_snapshot_begin(s->p[part], 2, on_snapshot, s);

    (void)kvs_mock_run(s->mock, 5);
    assert_int_equal(s->snapshot_done, before + (rc == 0));
}

/* Uses all functions, whatever the state of the journal. */
static void use(struct store *s)
{
    struct kvs_error err;

    for (uint32_t step = 0; step < 16 && s->open; step++) {
        write_some(s, step % PARTITIONS, step);
        if (step == 5 || step == 12) {
            snapshot(s, step % PARTITIONS);
        }
        if (step == 8) { /* an index over existing items; it is gone after the next start */
            (void)partition_secondaries_set(s->p[0], DEFS, 3, &err);
        }
        if (step > 8) {
            (void)partition_build_step(s->p[0], 2);
        }
        if (step % 4 == 3) {
            (void)partition_expire(s->p[step % PARTITIONS], kvs_now_ms(s->host), 10);
            (void)kvs_mock_run(s->mock, 1);
            check(s, 0);
        }
    }
}

static void plugins_init(struct store *s)
{
    assert_int_equal(fuzz_btree_entry()->init(s->host, NULL, &s->btree_self, NULL), 0);
    assert_int_equal(fuzz_lz4_entry()->init(s->host, NULL, &s->lz4_self, NULL), 0);
    kvs_mock_add(s->mock, KVS_KIND_COMPRESSION, "lz4", fuzz_lz4_entry()->ops, s->lz4_self);
}

static int run_with(uint64_t seed, void (*arm)(struct kvs_mock *m, uint64_t n, int how), uint64_t n,
                    int how)
{
    struct store *s = calloc(1, sizeof *s);
    int fired;

    assert_non_null(s);
    s->conf = &CONF;
    s->mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = seed});
    s->host = kvs_mock_host(s->mock);
    plugins_init(s);
    arm(s->mock, n, how);
    for (int life = 0; life < 2; life++) {
        store_open(s);
        if (s->open) {
            check(s, 1);
            use(s);
        }
        store_close(s);
    }
    fired = kvs_mock_fault_fired(s->mock);
    arm(s->mock, 0, 0);
    store_open(s); /* without further failures it can be opened, whatever they left */
    assert_int_equal(s->open, 1);
    check(s, 1);
    use(s);
    kvs_mock_crash(s->mock, seed * 1000 + n); /* also frees partitions and plugins */
    memset(s->p, 0, sizeof s->p);
    s->open = 0;
    plugins_init(s);
    store_open(s);
    assert_int_equal(s->open, 1);
    check(s, 1);
    write_some(s, 0, 1);
    assert_true(s->keys[0][1].acked == s->next_value - 1);
    check(s, 0);
    store_close(s);
    fuzz_lz4_entry()->fini(s->lz4_self);
    fuzz_btree_entry()->fini(s->btree_self);
    kvs_mock_free(s->mock);
    free(s);
    return fired;
}

static void sweep(uint64_t seed, void (*arm)(struct kvs_mock *m, uint64_t n, int how), int how)
{
    uint64_t n = 1;

    while (run_with(seed, arm, n, how)) {
        n++;
        assert_true(n < N_MAX);
    }
    assert_true(n > 20); /* otherwise, too few calls were made to fail */
}

/* how: bit 0: once; the other bits choose the code */
static void arm_io(struct kvs_mock *m, uint64_t n, int how)
{
    kvs_mock_fail_io(m, n, how & 1, how < 2 ? KVS_EIO : KVS_ENOSPC);
}

static void arm_sync(struct kvs_mock *m, uint64_t n, int how)
{
    kvs_mock_fail_sync(m, n, how & 1);
}

static void arm_alloc(struct kvs_mock *m, uint64_t n, int how)
{
    kvs_mock_fail_alloc(m, n, how & 1);
}

static void test_store__nth_allocation_fails__refused_and_consistent(void **state)
{
    /* Memory runs out at each allocation, once and permanently. */
    (void)state;
    sweep(1, arm_alloc, 1);
    sweep(2, arm_alloc, 0);
}

static void test_store__nth_disk_call_fails__nothing_acknowledged_is_lost(void **state)
{
    /* An I/O error. */
    (void)state;
    sweep(3, arm_io, 1);
    sweep(4, arm_io, 0);
}

static void test_store__nth_disk_call_finds_no_space__nothing_acknowledged_is_lost(void **state)
{
    /* The disk is full for a moment, or from then on. */
    (void)state;
    sweep(5, arm_io, 3);
    sweep(6, arm_io, 2);
}

static void test_store__nth_sync_fails__nothing_acknowledged_is_lost(void **state)
{
    /* What is not durable was not acknowledged. */
    (void)state;
    sweep(7, arm_sync, 1);
    sweep(8, arm_sync, 0);
}

/* ---- a journal that is not synced ------------------------------------------------------------ */

#define STEPS 40u

/* The contents of a partition after each of its writes since the start. */
struct past {
    uint32_t values[STEPS + 1][KEYS], count;
};

static void remember(struct store *s, struct past past[PARTITIONS])
{
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        for (uint32_t i = 0; i < KEYS; i++) {
            past[p].values[past[p].count][i] = present(s, p, i);
        }
        past[p].count++;
    }
}

/* The last writes may be lost, but no earlier one, and no write partly. */
static void check_past(struct store *s, struct past past[PARTITIONS])
{
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        uint32_t now[KEYS], found = past[p].count == 0;

        for (uint32_t i = 0; i < KEYS; i++) {
            now[i] = present(s, p, i);
        }
        for (uint32_t n = 0; n < past[p].count; n++) {
            found |= memcmp(now, past[p].values[n], sizeof now) == 0;
        }
        assert_true(found);
        assert_true(partition_verify(s->p[p]) == 0);
        past[p].count = 0;
    }
}

static void live(struct store *s, uint64_t seed)
{
    struct past past[PARTITIONS];

    memset(past, 0, sizeof past);
    for (int life = 0; life < 4; life++) {
        uint64_t x;

        plugins_init(s);
        store_open(s);
        assert_int_equal(s->open, 1); /* whatever is on the disk must not be reported as damaged */
        check_past(s, past);
        remember(s, past);
        s->host->random(s->host->ctx, &x, sizeof x);
        for (uint32_t step = 0; step < x % STEPS; step++) {
            uint64_t y;

            s->host->random(s->host->ctx, &y, sizeof y);
            if ((y >> 32) % 4 == 0) { /* it meets concurrent writes */
                (void)partition_snapshot_begin(s->p[y % PARTITIONS], 1, on_snapshot, s);
            }
            write_some(s, (uint32_t)(y % PARTITIONS), (uint32_t)(y >> 8) % 1000);
            (void)kvs_mock_run(s->mock, (y >> 48) % 60);
            remember(s, past);
        }
        kvs_mock_crash(s->mock, seed * 10 + (uint64_t)life);
        memset(s->p, 0, sizeof s->p);
        s->open = 0;
    }
}

static void test_store__not_synced__a_power_cut_leaves_a_former_state(void **state)
{
    /* With sync: os or interval the last writes may be lost. A snapshot that is newer than the
     * journal must not prevent the start. */
    static const struct wal_conf LAZY[] = {{.sync = WAL_SYNC_OS,
                                            .sync_interval_ms = 100,
                                            .segment_size = 8 * 512,
                                            .snapshot_interval_ms = 60000},
                                           {.sync = WAL_SYNC_INTERVAL,
                                            .sync_interval_ms = 100,
                                            .segment_size = 8 * 512,
                                            .snapshot_interval_ms = 60000}};

    (void)state;
    for (uint64_t seed = 1; seed <= 300; seed++) {
        struct store *s = calloc(1, sizeof *s);

        assert_non_null(s);
        s->conf = &LAZY[seed % 2];
        s->mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = seed});
        s->host = kvs_mock_host(s->mock);
        live(s, seed);
        kvs_mock_free(s->mock);
        free(s);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_store__nth_allocation_fails__refused_and_consistent),
        cmocka_unit_test(test_store__nth_disk_call_fails__nothing_acknowledged_is_lost),
        cmocka_unit_test(test_store__nth_disk_call_finds_no_space__nothing_acknowledged_is_lost),
        cmocka_unit_test(test_store__nth_sync_fails__nothing_acknowledged_is_lost),
        cmocka_unit_test(test_store__not_synced__a_power_cut_leaves_a_former_state),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
