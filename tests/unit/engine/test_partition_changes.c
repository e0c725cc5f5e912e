/* SPDX-License-Identifier: MIT
 *
 * Following the changes of a partition (engine/features/changes.c): a follower receives exactly the
 * committed log, and a copy made together with the changes ends up equal. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "features/following.h"
#include "partition_world.h"

#define OPS      4u
#define KEYS     30u
#define JOBS_MAX 4096u
#define SEEN_MAX 20000u

/* The contents of a change. */
struct event {
    struct version version;
    uint32_t kind;
    char key[8], value[16];
    uint64_t expires_at_ms;
};

struct follower {
    struct world *w;
    struct version at;
    uint64_t first; /* offset of the first change */
    struct event *seen;
    uint32_t seen_count;
};

static const struct kvs_mem_tag test_memory = {"test"};
static uint64_t random_state;

static uint32_t pick(uint32_t below)
{
    random_state = random_state * 6364136223846793005u + 1442695040888963407u;
    return (uint32_t)(random_state >> 33) % below;
}

static struct event event_of(const struct log_change *c)
{
    struct event e = {.version = c->version, .kind = c->kind, .expires_at_ms = c->expires_at_ms};

    (void)snprintf(e.key, sizeof e.key, "%.*s", (int)c->key.len, c->key.ptr);
    (void)snprintf(e.value, sizeof e.value, "%.*s", (int)c->value.len,
                   c->value.len == 0 ? "" : c->value.ptr);
    return e;
}

static void take(void *arg, const struct log_change *c)
{
    struct follower *f = arg;

    assert_true(c->version.offset < partition_hw(f->w->p));
    assert_true(f->seen_count < SEEN_MAX);
    f->seen[f->seen_count++] = event_of(c);
}

/* The batches of the journal from the one that contains this offset. */
static struct kvs_buf journal_from(const struct world *w, uint64_t offset)
{
    struct kvs_buf b;

    kvs_buf_init(&b, &w->host, &test_memory);
    for (uint32_t i = 0; i < w->journal.batch_count; i++) {
        struct kvs_slice bytes = {w->journal.batches[i].ptr, w->journal.batches[i].len};
        struct kvs_batch_header h;
        struct kvs_slice payload;

        assert_int_equal(kvs_batch_open(bytes, &h, &payload, NULL), 0);
        if (h.base_offset + h.count > offset) {
            kvs_buf_append(&b, bytes.ptr, bytes.len);
        }
    }
    return b;
}

/* Takes changes from the journal, up to the limit of r. */
static void take_older(const struct world *w, struct change_reader *r)
{
    struct kvs_buf b = journal_from(w, r->at.offset);
    struct kvs_slice rest = kvs_buf_slice(&b);
    uint64_t before = r->at.offset;

    assert_int_equal(partition_changes_of(w->p, &rest, partition_hw(w->p), r), 0);
    assert_true(r->at.offset > before && rest.len < b.len);
    kvs_buf_fini(&b);
}

/* Takes one step, and returns how often it had to read the journal. */
static uint32_t follow(struct follower *f, int64_t room)
{
    struct change_reader r = {.at = f->at, .room = room, .take = take, .arg = f};
    int rc;

    assert_int_equal(partition_follows(f->w->p, f->at), 0);
    rc = partition_changes(f->w->p, &r);
    f->at = r.at;
    if (rc == KVS_ENOTFOUND) {
        take_older(f->w, &r);
        f->at = r.at;
        return 1;
    }
    assert_int_equal(rc, 0);
    return 0;
}

/* ---- a copy ---------------------------------------------------------------------------------- */

struct copier {
    struct follower f;
    struct copied copied;
    int begun;
    struct event items[KEYS]; /* version.epoch 0: no item */
};

static void apply(void *arg, const struct log_change *c)
{
    struct copier *k = arg;
    struct event e = event_of(c), *is = &k->items[strtoul(e.key + 1, NULL, 10)];

    assert_true(is->version.epoch == 0 || c->version.offset > is->version.offset);
    if (c->kind == CHANGE_TOUCH) {
        assert_true(is->version.epoch != 0);
        memcpy(e.value, is->value, sizeof e.value);
    }
    *is = e;
    if (c->kind == CHANGE_DELETE || c->kind == CHANGE_EXPIRE) {
        *is = (struct event){.kind = 0};
    }
}

static int is_equal(const struct copier *k)
{
    struct partition_cursor at;
    uint32_t there = 0, n = 0;

    for (uint32_t i = 0; i < KEYS; i++) {
        there += k->items[i].version.epoch != 0;
    }
    partition_seek(k->f.w->p, kvs_slice("", 0), READ_COMMITTED, 0, &at);
    for (; at.valid; partition_next(&at)) {
        const struct event *e;

        if (at.rests) {
            continue;
        }
        e = &k->items[strtoul(at.item.key.ptr + 1, NULL, 10)];
        assert_int_equal(e->version.offset, at.item.version.offset);
        assert_int_equal(e->version.epoch, at.item.version.epoch);
        assert_int_equal(e->expires_at_ms, at.item.expires_at_ms);
        assert_true(kvs_slice_eq_str(at.item.value, e->value));
        n++;
    }
    return n == there;
}

/* Takes changes first and, if there are none left, items. */
static void copy(struct copier *k, int64_t room)
{
    struct partition *p = k->f.w->p;
    struct change_reader r = {.take = apply, .arg = k, .room = room};

    if (!k->begun) {
        k->begun = 1;
        k->f.at = partition_now(p);
    }
    r.at = k->f.at;
    r.copied = k->copied.is_all ? NULL : &k->copied;
    if (partition_changes(p, &r) == KVS_ENOTFOUND) {
        take_older(k->f.w, &r);
    }
    k->f.at = r.at;
    if (r.at.offset == partition_hw(p) && !k->copied.is_all) {
        r.room = 1 + pick(300);
        k->copied.is_all =
            (uint32_t)partition_copy_on(p, (struct cursor_range){0}, 0, &k->copied, &r);
    }
}

/* ---- writes ---------------------------------------------------------------------------------- */

struct job {
    struct request r;
    struct write_op ops[OPS];
    char keys[OPS][8], values[OPS][16];
};

static void write_some(struct world *w, struct job *j)
{
    static const uint32_t KINDS[] = {WRITE_PUT, WRITE_PUT, WRITE_PUT, WRITE_DELETE, WRITE_TOUCH};
    uint32_t n = 1 + pick(OPS);

    for (uint32_t i = 0; i < n; i++) {
        (void)snprintf(j->keys[i], sizeof j->keys[i], "k%u", pick(KEYS));
        (void)snprintf(j->values[i], sizeof j->values[i], "%u", pick(1000000));
        j->ops[i] = op_of(KINDS[pick(5)], j->keys[i]);
        j->ops[i].value = kvs_slice_str(j->ops[i].kind == WRITE_PUT ? j->values[i] : "");
        if (j->ops[i].kind != WRITE_DELETE && pick(3) == 0) {
            j->ops[i].expires_at_ms = world_now(w) + 1 + pick(400);
        }
    }
    (void)world_submit(w, &j->r, j->ops, n, pick(2), 2);
}

static void compare(void *arg, const struct log_change *c)
{
    struct follower *f = arg;
    const struct event *e = &f->seen[f->seen_count];
    struct event wanted = event_of(c);

    if (c->version.offset < f->first) {
        return;
    }
    assert_int_equal(e->version.offset, wanted.version.offset);
    assert_int_equal(e->version.epoch, wanted.version.epoch);
    assert_int_equal(e->kind, wanted.kind);
    assert_int_equal(e->expires_at_ms, wanted.expires_at_ms);
    assert_string_equal(e->key, wanted.key);
    assert_string_equal(e->value, wanted.value);
    f->seen_count++;
}

static void progress(void *arg)
{
    (void)arg;
}

/* Opens a partition that keeps some recent batches in memory. */
static void open_world(struct world *w, uint32_t seed, uint32_t flags, uint32_t replicated)
{
    world_open(w, seed, flags, 0);
    partition_free(w->p);
    w->conf.replicated = replicated;
    w->conf.cache_bytes = 2000;
    w->conf.on_progress = progress;
    assert_int_equal(world_start(w), 0);
}

/* Returns how often the journal was read. */
static uint32_t run(uint32_t seed, uint32_t replicated)
{
    static struct job jobs[JOBS_MAX];
    uint32_t job_count = 0, reads = 0, expired = 0, seen;
    struct follower f = {.seen = calloc(SEEN_MAX, sizeof *f.seen)};
    struct world w;
    struct copier k = {.f = {.w = &w}};
    struct kvs_slice rest;
    struct kvs_buf all;
    struct change_reader r = {.room = INT64_MAX, .take = compare, .arg = &f};

    random_state = seed;
    memset(jobs, 0, sizeof jobs);
    open_world(&w, seed, pick(2) ? WORLD_LZ4 : 0, replicated);
    assert_int_equal(partition_lead(w.p, 2), 0);
    f.w = &w;
    for (uint32_t step = 0; step < 3000; step++) {
        uint32_t what = pick(8);

        if (what < 2) {
            write_some(&w, &jobs[job_count++]);
        } else if (what == 2) {
            world_round(&w);
        } else if (what < 5) {
            if (journal_complete(&w.journal) && replicated && pick(3) > 0) {
                partition_hw_set(w.p, w.journal.next_offset);
            }
        } else if (what == 5) {
            (void)kvs_mock_run(w.mock, pick(60));
            expired += partition_expire(w.p, world_now(&w), 1 + pick(5));
        } else if (step > 500 && step / 250 % 2 == 0) { /* the follower pauses regularly */
            if (f.first == 0) {
                f.at = partition_now(w.p);
                f.first = f.at.offset;
            }
            reads += follow(&f, 1 + pick(2000));
            if (step > 1000) {
                copy(&k, 1 + pick(500));
            }
            if (!replicated && pick(100) == 0) {
                /* After a while without followers it no longer keeps recent batches. */
                for (uint32_t i = 0; i < 1000; i++) {
                    partition_slim(w.p);
                }
            }
        }
    }
    world_settle(&w);
    partition_hw_set(w.p, partition_leo(w.p));
    while (f.at.offset < partition_hw(w.p)) {
        reads += follow(&f, 1 + pick(2000));
    }
    while (k.f.at.offset < partition_hw(w.p) || !k.copied.is_all) {
        copy(&k, 1 + pick(500));
    }
    assert_true(is_equal(&k));
    all = journal_from(&w, 0);
    rest = kvs_buf_slice(&all);
    seen = f.seen_count;
    f.seen_count = 0;
    /* Batches that were not committed when the journal was read may have been replaced since. */
    assert_int_equal(partition_changes_of(w.p, &rest, partition_hw(w.p) / 2, &r), 0);
    assert_true(r.at.offset > 0 && r.at.offset <= partition_hw(w.p) / 2);
    assert_int_equal(partition_changes_of(w.p, &rest, partition_hw(w.p), &r), 0);
    assert_int_equal(rest.len, 0);
    assert_int_equal(f.seen_count, seen);
    assert_true(seen > 500 && expired > 0);
    kvs_buf_fini(&all);
    free(f.seen);
    for (uint32_t i = 0; i < job_count; i++) {
        request_fini(&jobs[i].r);
    }
    world_close(&w);
    return reads;
}

static void test_changes__any_schedule__the_committed_log(void **state)
{
    uint32_t reads[2] = {0};

    (void)state;
    for (uint32_t i = 0; i < 80; i++) {
        reads[i % 2] += run(i / 2 + 1, i % 2);
    }
    assert_true(reads[0] > 0 && reads[1] > 0);
}

static void remember(void *arg, const struct log_change *c)
{
    *(struct event *)arg = event_of(c);
}

static void test_changes__of_each_kind__told_apart(void **state)
{
    /* A delete and an expiry in the same round are also reported as different kinds. */
    struct world w;
    struct event e = {.kind = 0};
    struct change_reader r = {.take = remember, .arg = &e};
    struct write_op op = op_put("k", "v");
    struct request q = {.fired = 0};

    (void)state;
    open_world(&w, 1, 0, 0);
    assert_int_equal(partition_changes(w.p, &r), 0); /* from now on it keeps recent batches */
    (void)world_do(&w, op_put("other", "v"));
    op.expires_at_ms = world_now(&w) + 50;
    (void)world_do(&w, op);
    r.room = INT64_MAX;
    assert_int_equal(partition_changes(w.p, &r), 0);
    assert_true(e.kind == CHANGE_PUT && e.expires_at_ms == op.expires_at_ms);
    op = op_of(WRITE_TOUCH, "k");
    op.expires_at_ms = world_now(&w) + 70;
    (void)world_do(&w, op);
    assert_int_equal(partition_changes(w.p, &r), 0);
    assert_true(e.kind == CHANGE_TOUCH && e.expires_at_ms == op.expires_at_ms);
    op = op_of(WRITE_DELETE, "other");
    assert_int_equal(world_submit(&w, &q, &op, 1, 0, 2), 0);
    assert_int_equal(partition_expire(w.p, world_now(&w) + 100, 10), 1);
    world_settle(&w);
    request_fini(&q);
    r.room = 1; /* one batch at a time */
    assert_int_equal(partition_changes(w.p, &r), 0);
    assert_true(e.kind == CHANGE_DELETE && strcmp(e.key, "other") == 0);
    r.room = 1;
    assert_int_equal(partition_changes(w.p, &r), 0);
    assert_true(e.kind == CHANGE_EXPIRE && strcmp(e.key, "k") == 0);
    world_close(&w);
}

static void test_changes__another_log__told(void **state)
{
    /* Positions that are in this log, and that it can never contain: it is the only replica. */
    struct world w;

    (void)state;
    world_open(&w, 1, 0, 0);
    (void)world_do(&w, op_put("a", "1")); /* 1-0 */
    (void)world_do(&w, op_put("b", "2")); /* 1-1 */
    assert_int_equal(partition_lead(w.p, 3), 0);
    (void)world_do(&w, op_put("c", "3")); /* 3-2 */
    assert_int_equal(partition_follows(w.p, (struct version){0, 0}), 0);
    assert_int_equal(partition_follows(w.p, (struct version){1, 1}), 0);
    assert_int_equal(partition_follows(w.p, (struct version){1, 2}), 0);
    assert_int_equal(partition_follows(w.p, (struct version){3, 3}), 0);
    assert_int_equal(partition_follows(w.p, (struct version){3, 9}), KVS_ECONFLICT);
    assert_int_equal(partition_follows(w.p, (struct version){4, 9}), KVS_ECONFLICT);
    assert_int_equal(partition_follows(w.p, (struct version){1, 3}), KVS_ECONFLICT);
    assert_int_equal(partition_follows(w.p, (struct version){2, 3}), KVS_ECONFLICT);
    assert_int_equal(partition_now(w.p).epoch, 3);
    world_close(&w);
}

/* A batch is still being written when the partition stops keeping recent batches, so later ones are
 * missing. A replica that is added after that reads all of them from the journal. */
static void test_changes__no_longer_followed__new_replicas_miss_nothing(void **state)
{
    struct world w;
    struct change_reader r = {.take = remember};
    struct write_op op = op_put("a", "1");
    struct request q = {.fired = 0};
    struct kvs_buf b;

    (void)state;
    open_world(&w, 1, 0, 0);
    assert_int_equal(partition_changes(w.p, &r), 0); /* from now on it keeps recent batches */
    assert_int_equal(world_submit(&w, &q, &op, 1, 0, 2), 0);
    world_round(&w);
    for (uint32_t i = 0; i < 1000; i++) {
        partition_slim(w.p);
    }
    world_settle(&w);
    (void)world_do(&w, op_put("b", "2"));
    partition_replicated_set(w.p, 1);
    kvs_buf_init(&b, &w.host, &(const struct kvs_mem_tag){"test"});
    assert_int_equal(partition_fetch(w.p, 1, 1000, &b), KVS_ENOTFOUND);
    kvs_buf_fini(&b);
    request_fini(&q);
    world_close(&w);
}

static void test_expiry__many_with_followers__each_round_waits_for_its_commit(void **state)
{
    struct world w;
    uint32_t n, all = 0;

    (void)state;
    open_world(&w, 1, 0, 1);
    assert_int_equal(partition_lead(w.p, 2), 0);
    for (uint32_t i = 0; i < 2000; i++) {
        struct request q = {.fired = 0};
        struct write_op op;
        char key[16];

        (void)snprintf(key, sizeof key, "%u", i);
        op = op_put(key, "v");
        op.expires_at_ms = world_now(&w) + 1000000;
        assert_int_equal(world_submit(&w, &q, &op, 1, 0, 2), 0);
        world_settle(&w);
        partition_hw_set(w.p, partition_leo(w.p));
        request_fini(&q);
    }
    while ((n = partition_expire(w.p, UINT64_MAX, 100)) > 0) {
        all += n;
    }
    assert_in_range(all, 100, 1000);
    while (all < 2000) {
        world_settle(&w);
        partition_hw_set(w.p, partition_leo(w.p));
        assert_true(partition_may_expire_more(w.p));
        while ((n = partition_expire(w.p, UINT64_MAX, 100)) > 0) {
            all += n;
        }
    }
    world_settle(&w);
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_changes__any_schedule__the_committed_log),
        cmocka_unit_test(test_expiry__many_with_followers__each_round_waits_for_its_commit),
        cmocka_unit_test(test_changes__of_each_kind__told_apart),
        cmocka_unit_test(test_changes__another_log__told),
        cmocka_unit_test(test_changes__no_longer_followed__new_replicas_miss_nothing),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
