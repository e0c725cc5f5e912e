/* SPDX-License-Identifier: MIT
 *
 * The log of a partition on three replicas, without servers: a test writes, fetches, elects
 * leaders, crashes nodes and completes appends in any order. Leaders and in-sync replicas are
 * chosen here, with the simplest form of rules R1 to R11. */
#ifndef KVS_TESTS_REPLICA_LOGS_H
#define KVS_TESTS_REPLICA_LOGS_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "partition_world.h"

#define NODES   3u
#define KEYS    6u
#define MIN_ISR 2u
#define WRITES  400u

struct node {
    struct journal journal;
    struct partition *p;
    uint32_t progress;
};

struct client_write {
    struct request r;
    struct write_op op;
    char key[8], value[16];
    uint32_t epoch; /* epoch of the leader that wrote it */
    int done, refused;
};

static struct world w;
static struct node nodes[NODES];
static struct client_write writes[WRITES];
static uint32_t write_count, acked_count, truncations, elections;
static uint32_t acked_late, refused_count; /* of writes by a former leader */
static uint32_t leader, epoch;
static int in_sync[NODES], fetched[NODES];
static uint64_t match[NODES];
static uint64_t last_acked[KEYS]; /* offset after the last acknowledged write */

static inline uint32_t dice(uint32_t sides)
{
    static uint64_t x;

    if (sides == 0) { /* sets the seed */
        x = epoch * 0x9e3779b97f4a7c15u + 1;
        return 0;
    }
    x ^= x << 13;
    x ^= x >> 7;
    x ^= x << 17;
    return (uint32_t)(x >> 33) % sides;
}

static inline void on_progress(void *arg)
{
    ((struct node *)arg)->progress++; /* read by the test any_schedule */
}

static int lease_held = 1;

static inline int lease(void *arg)
{
    (void)arg;
    return lease_held;
}

static inline void run_round(void)
{
    (void)kvs_mock_run(w.mock, 0);
}

static inline void node_open(struct node *n)
{
    struct partition_conf conf = w.conf;
    struct kvs_error err = {0};

    conf.persistence_self = &n->journal;
    conf.replicated = 1;
    conf.cache_bytes = 2000; /* small, so that some fetches must read the journal */
    conf.on_progress = on_progress;
    conf.on_progress_arg = n;
    conf.lease = lease;
    assert_int_equal(partition_new(&conf, &n->p, &err), 0);
}

static inline uint32_t isr_count(void)
{
    return (uint32_t)(in_sync[0] + in_sync[1] + in_sync[2]);
}

/* R1 */
static inline void advance(void)
{
    uint64_t hw = partition_durable(nodes[leader].p);

    for (uint32_t i = 0; i < NODES; i++) {
        if (in_sync[i] && i != leader && match[i] < hw) {
            hw = match[i];
        }
    }
    if (isr_count() >= MIN_ISR && hw > partition_hw(nodes[leader].p)) {
        partition_hw_set(nodes[leader].p, hw);
    }
}

static inline void elect(uint32_t who)
{
    leader = who;
    epoch++;
    elections++;
    memset(match, 0, sizeof match);
    memset(fetched, 0, sizeof fetched);
    for (uint32_t i = 0; i < NODES; i++) {
        if (i != who) {
            partition_follow(nodes[i].p, epoch);
        }
    }
    while (partition_lead(nodes[who].p, epoch) == KVS_EBUSY) {
        assert_int_equal(journal_complete(&nodes[who].journal), 1);
    }
}

static inline void elect_any(void)
{
    uint32_t who = dice(NODES);

    while (!in_sync[who]) {
        who = (who + 1) % NODES;
    }
    elect(who);
}

/* ---- clients --------------------------------------------------------------------------------- */

static inline void on_put(struct write_batch *wb, int rc)
{
    struct client_write *p = KVS_CONTAINER_OF(wb, struct client_write, r.wb);
    uint32_t key = (uint32_t)(p->key[1] - '0');

    p->done = 1;
    p->refused = rc == KVS_EUNREACHABLE;
    refused_count += rc == KVS_EUNREACHABLE;
    if (rc == 0 && p->op.result != WRITE_NO_SPACE) {
        acked_late += p->epoch != epoch;
        assert_true(p->op.result == WRITE_CREATED || p->op.result == WRITE_REPLACED ||
                    p->op.result == WRITE_DELETED || p->op.result == WRITE_NOT_FOUND);
        if (p->op.result != WRITE_NOT_FOUND) {
            uint64_t behind = p->op.version.offset + 1;

            assert_true(behind > last_acked[key] || p->epoch != epoch);
            last_acked[key] = behind > last_acked[key] ? behind : last_acked[key];
            acked_count++;
        }
    }
}

static inline void put_one(void)
{
    struct client_write *p = &writes[write_count];

    if (write_count == WRITES) {
        return;
    }
    write_count++;
    memset(p, 0, sizeof *p);
    (void)snprintf(p->key, sizeof p->key, "k%u", dice(KEYS));
    (void)snprintf(p->value, sizeof p->value, "v%u", write_count);
    p->epoch = epoch;
    p->op = dice(5) == 0 ? op_of(WRITE_DELETE, p->key) : op_put(p->key, p->value);
    kvs_arena_init(&p->r.arena, w.conf.host, NULL, 0);
    p->r.wb = (struct write_batch){
        .ops = &p->op, .count = 1, .acks = 2, .arena = &p->r.arena, .cb = on_put};
    if (partition_write(nodes[leader].p, &p->r.wb) != 0) {
        p->done = 1;
    }
}

static inline void on_answered(struct write_batch *wb, int rc)
{
    struct request *r = KVS_CONTAINER_OF(wb, struct request, wb);

    r->fired++;
    r->rc = rc;
}

/* ---- fetching -------------------------------------------------------------------------------- */

/* The batch of the leader's journal that begins at `from`. */
static inline void from_journal(const struct node *l, uint64_t from, struct kvs_buf *b)
{
    for (uint32_t i = 0; i < l->journal.batch_count && b->len == 0; i++) {
        struct kvs_slice bytes = {l->journal.batches[i].ptr, l->journal.batches[i].len};
        struct kvs_batch_header h;
        struct kvs_slice payload;

        assert_int_equal(kvs_batch_open(bytes, &h, &payload, NULL), 0);
        if (h.base_offset == from) {
            kvs_buf_append(b, bytes.ptr, bytes.len);
        }
    }
}

static inline void fetch(uint32_t f)
{
    struct node *n = &nodes[f], *l = &nodes[leader];
    uint64_t leo = partition_leo(n->p), end;
    struct kvs_error err = {0};
    uint32_t at;
    struct kvs_buf b;
    int rc;

    if (f == leader || partition_busy(n->p)) {
        return;
    }
    partition_epoch_end(l->p, partition_last_epoch(n->p), &at, &end);
    if (leo > 0 && (at != partition_last_epoch(n->p) || end < leo)) { /* R10 */
        truncations++;
        n->journal.no_room = dice(4) == 0;
        rc = partition_truncate(n->p, partition_diverged(n->p, at, end));
        assert_true(rc == 0 || rc == KVS_EBUSY);
        return;
    }
    match[f] = leo;
    fetched[f] = 1;
    kvs_buf_init(&b, w.conf.host, &(const struct kvs_mem_tag){"test"});
    if (partition_fetch(l->p, leo, 1 + dice(3000), &b) == KVS_ENOTFOUND) {
        from_journal(l, leo, &b);
    }
    if (partition_replicate(n->p, kvs_buf_slice(&b), &err) != 0) {
        fail_msg("replicate: %s", err.msg);
    }
    kvs_buf_fini(&b);
    partition_hw_set(n->p, partition_hw(l->p));
    /* R4 */
    if (!in_sync[f] && fetched[f] && match[f] >= partition_hw(l->p) &&
        match[f] >= partition_epoch_start(l->p)) {
        in_sync[f] = 1;
    }
}

/* ---- crashes --------------------------------------------------------------------------------- */

static inline void on_closed(void *arg)
{
    (*(int *)arg)++;
}

static inline void node_close(struct node *n)
{
    int closed = 0;

    partition_idle(n->p);
    journal_fail(&n->journal, KVS_ECANCELED);
    partition_close(n->p, on_closed, &closed);
    run_round();
    journal_fail(&n->journal, KVS_ECANCELED);
    run_round();
    assert_int_equal(closed, 1);
    partition_free(n->p);
}

static inline void crash(uint32_t i)
{
    struct node *n = &nodes[i];
    struct kvs_error err = {0};

    if (in_sync[i] && isr_count() == 1) {
        return; /* the last in-sync replica must not fail */
    }
    in_sync[i] = 0;
    run_round();
    node_close(n);
    node_open(n);
    if (journal_replay(&n->journal, &WORLD_RECOVER_OPS, n->p, &err) != 0 ||
        partition_recover_finish(n->p, &err) != 0) {
        fail_msg("recover: %s", err.msg);
    }
    if (i == leader) {
        elect_any();
    } else {
        partition_follow(n->p, epoch);
    }
}

static inline void on_snapshot(void *arg, int rc)
{
    (*(int *)arg)++;
    assert_int_equal(rc, 0);
}

static inline void snapshot(uint32_t i)
{
    int done = 0;

    if (partition_snapshot_begin(nodes[i].p, 3, on_snapshot, &done) == 0) {
        while (world_post_one(&w) || journal_step(&nodes[i].journal)) {
        }
        assert_int_equal(done, 1);
    }
}

/* ---- rebuilding a replica -------------------------------------------------------------------- */

static inline void on_step(struct kvs_snapshot_step *step, int rc)
{
    (void)step;
    assert_int_equal(rc, 0);
}

static inline void snapshot_put(struct journal *j, struct kvs_snapshot *s, struct kvs_slice block)
{
    struct kvs_snapshot_step step = {.block = block, .cb = on_step};

    (block.len > 0 ? journal_ops.snapshot_block : journal_ops.snapshot_commit)(j, s, &step);
    assert_int_equal(journal_step(j), 1);
}

/* Replaces a replica by an empty one, also on disk. */
static inline void node_empty(struct node *n)
{
    struct kvs_snapshot_step step = {.cb = on_step};

    run_round();
    node_close(n);
    assert_int_equal(journal_ops.reset(&n->journal, WORLD_STREAM, &step), 0);
    assert_int_equal(journal_complete(&n->journal), 1);
    node_open(n);
}

/* Follows from an earlier batch that the leader still has, so the replica also receives log entries
 * for items that it already has. */
static inline void follow_earlier(struct kvs_snapshot_info *info, struct kvs_buf *meta)
{
    const struct journal *j = &nodes[leader].journal;
    struct kvs_batch_header h;
    struct kvs_slice payload;
    const struct journal_bytes *b = j->batch_count == 0 ? NULL : &j->batches[dice(j->batch_count)];

    if (b == NULL || kvs_batch_open(kvs_slice(b->ptr, b->len), &h, &payload, NULL) != 0 ||
        h.base_offset >= info->offset) {
        return;
    }
    info->offset = h.base_offset;
    kvs_buf_clear(meta);
    partition_epochs(nodes[leader].p, info->offset, meta);
}

/* Rebuilds a replica from the leader's items, one page at a time, with other work in between. */
static inline void build_anew(uint32_t i, void (*meanwhile)(void))
{
    static const struct kvs_mem_tag TAG = {"test"};
    struct node *n = &nodes[i];
    struct kvs_snapshot_info info = {.stream = WORLD_STREAM, .leader_epoch = epoch};
    struct kvs_snapshot *kept = NULL;
    struct kvs_buf pages[2], meta, block; /* pages: where the last page ended, alternating */
    uint32_t done = 0, at = 0;

    node_empty(n);
    kvs_buf_init(&pages[0], w.conf.host, &TAG);
    kvs_buf_init(&pages[1], w.conf.host, &TAG);
    kvs_buf_init(&meta, w.conf.host, &TAG);
    kvs_buf_init(&block, w.conf.host, &TAG);
    for (; !done; at = !at) {
        kvs_buf_clear(&block);
        kvs_buf_clear(&pages[!at]);
        assert_int_equal(partition_export(nodes[leader].p, kvs_buf_slice(&pages[at]), 1, &block,
                                          &meta, &info.offset, &pages[!at], &done),
                         0);
        if (kept == NULL && dice(2) == 0) {
            follow_earlier(&info, &meta);
        }
        info.meta = kvs_buf_slice(&meta);
        if (kept == NULL) {
            assert_int_equal(partition_recover_begin(n->p, &info, NULL), 0);
            assert_int_equal(journal_ops.snapshot_begin(&n->journal, &info, "none", &kept, NULL),
                             0);
        }
        assert_int_equal(partition_recover_block(n->p, kvs_buf_slice(&block), NULL), 0);
        if (block.len > 0) {
            snapshot_put(&n->journal, kept, kvs_buf_slice(&block));
        }
        meanwhile();
    }
    snapshot_put(&n->journal, kept, kvs_slice(NULL, 0));
    assert_int_equal(partition_recover_end(n->p, NULL), 0);
    partition_built(n->p);
    partition_follow(n->p, epoch);
    kvs_buf_fini(&pages[0]);
    kvs_buf_fini(&pages[1]);
    kvs_buf_fini(&meta);
    kvs_buf_fini(&block);
}

/* ---- begin and end --------------------------------------------------------------------------- */

static inline void heal(void)
{
    for (uint32_t round = 0; round < 2000; round++) {
        run_round();
        for (uint32_t i = 0; i < NODES; i++) {
            (void)journal_complete(&nodes[i].journal);
            fetch(i);
        }
        advance();
    }
}

static inline void check_end(void)
{
    uint64_t leo = partition_leo(nodes[leader].p), digest = partition_digest(nodes[leader].p);

    for (uint32_t i = 0; i < NODES; i++) {
        assert_int_equal(partition_leo(nodes[i].p), leo);
        assert_int_equal(partition_hw(nodes[i].p), leo);
        assert_true(partition_digest(nodes[i].p) == digest);
        assert_int_equal(partition_verify(nodes[i].p), 0);
    }
    for (uint32_t k = 0; k < KEYS; k++) {
        char key[8];
        struct item_view it;

        (void)snprintf(key, sizeof key, "k%u", k);
        /* An acknowledged put, or something newer, exists. A delete leaves no version. */
        if (partition_get(nodes[leader].p, kvs_slice_str(key), kvs_slice(NULL, 0), READ_COMMITTED,
                          &it)) {
            assert_true(it.version.offset + 1 >= last_acked[k]);
        }
    }
}

/* Checks that refused writes are not in the log. */
static inline void check_refused(void)
{
    for (uint32_t i = 0; i < write_count; i++) {
        const struct version *v = &writes[i].op.version;
        uint32_t at;
        uint64_t end;

        if (writes[i].refused && writes[i].op.result != WRITE_NOT_FOUND &&
            writes[i].op.result != WRITE_NO_SPACE) {
            partition_epoch_end(nodes[leader].p, v->epoch, &at, &end);
            assert_true(at != v->epoch || end <= v->offset);
        }
    }
}

static inline void begin(uint32_t seed)
{
    world_open(&w, seed, seed % 2 == 0 ? WORLD_LZ4 : 0, 2);
    write_count = 0;
    epoch = seed;
    (void)dice(0);
    memset(last_acked, 0, sizeof last_acked);
    memset(nodes, 0, sizeof nodes);
    for (uint32_t i = 0; i < NODES; i++) {
        node_open(&nodes[i]);
        assert_int_equal(partition_recover_finish(nodes[i].p, NULL), 0);
        in_sync[i] = 1;
    }
    epoch = 0;
    elect(0);
}

static inline void finish(void)
{
    for (uint32_t i = 0; i < NODES; i++) {
        node_close(&nodes[i]);
        journal_fini(&nodes[i].journal);
    }
    for (uint32_t i = 0; i < write_count; i++) {
        assert_true(writes[i].done);
        kvs_arena_fini(&writes[i].r.arena);
    }
    world_close(&w);
}

static inline void end(void)
{
    heal();
    check_end();
    check_refused();
    finish();
}

static inline void settle(uint32_t i)
{
    run_round();
    while (journal_complete(&nodes[i].journal) > 0) {
    }
    advance();
}

#endif
