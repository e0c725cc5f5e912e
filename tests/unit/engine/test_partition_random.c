/* SPDX-License-Identifier: MIT
 *
 * The partition engine against a model, from a seed: any writes, in any order with the results of
 * the journal, with full disks, snapshots, indexes that are added and removed, and restarts. After
 * each step both read levels must show what the model contains: items, lists, and every index in
 * both directions. From time to time this is also compared with a recovery of what is durable.
 *
 * KVS_SEEDS=1000 takes longer. A failure prints its KVS_SEED, which runs it alone. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "partition_model.h"

/* ---- checks ---------------------------------------------------------------------------------- */

static void same_item(const struct item_view *v, const struct state *s)
{
    assert_true(kvs_slice_eq_str(v->value, s->value));
    assert_true(kvs_slice_eq_str(v->content_type, s->type));
    assert_int_equal(v->expires_at_ms, s->expires_at_ms);
    assert_int_equal(v->version.offset, s->version.offset);
    assert_int_equal(v->version.epoch, s->version.epoch);
}

static uint32_t visible_count(const struct state *states)
{
    uint32_t n = 0;

    for (uint32_t k = 0; k < KEYS; k++) {
        n += visible(&states[k]) != 0;
    }
    return n;
}

static void look_at_list(struct partition *p, const struct state *states, uint32_t read)
{
    struct partition_cursor c;
    uint32_t n = 0, before = 0;

    for (partition_seek(p, kvs_slice(NULL, 0), read, world_now(&m->w), &c); c.valid;
         partition_next(&c)) {
        uint32_t k = item_number(&c.item);

        if (c.undecided) {
            assert_true(!visible(&states[k]) &&
                        partition_undecided(p, key_of(k), partition_key_of(k)));
            continue;
        }
        assert_true(visible(&states[k]));
        same_item(&c.item, &states[k]);
        if (n++ > 0) {
            int order = kvs_slice_cmp(key_of(before), key_of(k));

            assert_true(order < 0 || (order == 0 && kvs_slice_cmp(partition_key_of(before),
                                                                  partition_key_of(k)) < 0));
        }
        before = k;
    }
    assert_int_equal(n, visible_count(states));
}

/* Whether the position of the cursor is one of this item's keys. */
static int has_key(const struct partition_cursor *c, const struct state *s,
                   const struct secondary_def *def)
{
    const char *texts[5];
    uint32_t n = keys_in(s, def, texts);
    int found = 0;

    for (uint32_t i = 0; i < n; i++) {
        char room[KVS_INDEX_KEY_SIZE_MAX];
        struct kvs_buf b;
        size_t len;

        kvs_buf_init(&b, &m->w.host, &(struct kvs_mem_tag){"test"});
        assert_int_equal(secondary_encode(def->type, kvs_slice_str(texts[i]), room, &len), 0);
        partition_position(&b, def->type, kvs_slice(room, len));
        found |= kvs_slice_eq(kvs_buf_slice(&b), c->secondary_key);
        kvs_buf_fini(&b);
    }
    return found;
}

/* Ranks and twins must agree with a cursor through the whole index, in any range. */
static void range_compare(struct partition *p, uint32_t read, struct cursor_range range)
{
    struct kvs_slice owner =
        partition_key_of(KEYS - 1).len > 0 ? partition_key_of(KEYS - 1) : key_of(KEYS - 1);
    struct range_count ranked = {.portion = 1};
    uint64_t count = 0, owned = 0, undecided = 0, now_ms = world_now(&m->w);
    struct partition_cursor c;

    for (partition_seek_range(p, &range, read, now_ms, &c); c.valid; partition_next(&c)) {
        count += !c.rests;
        owned += !c.rests && kvs_slice_eq(c.item.partition_key, owner);
        undecided += c.undecided;
    }
    if (partition_count_range(p, &range, read, now_ms, &ranked)) {
        assert_int_equal(ranked.count, count);
        assert_int_equal(undecided, 0);
    }
    range.owner = owner;
    for (range.source = SOURCE_TWIN; range.source <= SOURCE_NAMESAKE; range.source++) {
        for (partition_seek_range(p, &range, read, now_ms, &c); c.valid; partition_next(&c)) {
            owned -= !c.rests;
        }
    }
    assert_int_equal(owned, 0);
}

static void ranges_compare(struct partition *p, uint32_t read, uint32_t secondary_id)
{
    const struct cursor_range all = {.secondary_id = secondary_id};
    struct partition_cursor c;

    range_compare(p, read, all);
    partition_seek_range(p, &all, read, world_now(&m->w), &c);
    for (uint32_t n = 0; c.valid && n < 3; n++, partition_next(&c)) {
        range_compare(p, read, (struct cursor_range){secondary_id, .high = c.position});
        range_compare(p, read, (struct cursor_range){secondary_id, .after = c.position});
    }
}

static void look_at_index(struct partition *p, const struct state *states, uint32_t read,
                          const struct secondary_def *def)
{
    uint32_t wanted = 0;
    const char *texts[5];

    for (uint32_t k = 0; k < KEYS; k++) {
        wanted += visible(&states[k]) && keys_in(&states[k], def, texts) > 0;
    }
    for (uint32_t descending = 0; descending < 2; descending++) {
        struct partition_cursor c;
        char before[2200];
        size_t before_len = 0;
        uint32_t n = 0;

        for (partition_seek_range(p, &(struct cursor_range){def->id, .descending = descending},
                                  read, world_now(&m->w), &c);
             c.valid; partition_next(&c)) {
            int order = kvs_slice_cmp(kvs_slice(before, before_len), c.position);
            uint32_t k;

            if (c.undecided || c.rests) {
                continue;
            }
            k = item_number(&c.item);
            assert_true(visible(&states[k]) && has_key(&c, &states[k], def));
            same_item(&c.item, &states[k]);
            assert_true(n++ == 0 || (descending ? order > 0 : order < 0));
            memcpy(before, c.position.ptr, c.position.len);
            before_len = c.position.len;
        }
        assert_int_equal(n, wanted);
    }
}

static void look_at(struct partition *p, const struct state *states, uint32_t read)
{
    for (uint32_t k = 0; k < KEYS; k++) {
        struct item_view v;
        int there = partition_get(p, key_of(k), partition_key_of(k), read, &v);

        assert_int_equal(there, visible(&states[k]) != 0);
        if (there) {
            same_item(&v, &states[k]);
        }
    }
    if (m->w.conf.index == m->w.btree->ops) {
        look_at_list(p, states, read);
        ranges_compare(p, read, 0);
    }
    for (uint32_t i = 0; i < m->w.conf.secondary_count; i++) {
        if (partition_secondary_state(p, m->w.defs[i].id) == 2) {
            look_at_index(p, states, read, &m->w.defs[i]);
            ranges_compare(p, read, m->w.defs[i].id);
        }
    }
}

static void look(void)
{
    model_commit(world_stats(m->w.p).hw);
    look_at(m->w.p, m->committed, READ_COMMITTED);
    look_at(m->w.p, m->newest, READ_UNCOMMITTED);
    assert_int_equal(partition_verify(m->w.p), 0);
}

/* ---- writing --------------------------------------------------------------------------------- */

static const char *const COLORS[] = {"red", "blue", "", "r\\n"};

/* Makes a value, and the keys that indexes find in it. */
static void value_make(struct state *s)
{
    uint32_t form = pick(6), n = pick(20), color = pick(3), other = pick(3);

    memset(s->paths, 0, sizeof s->paths);
    if (form < 2) {
        (void)snprintf(s->value, sizeof s->value, "%d", (int)n - 10);
    } else if (form == 2) {
        /* Not JSON. */
        (void)snprintf(s->value, sizeof s->value, "{\"color\":\"%s\"", COLORS[color]);
    } else if (form == 3) {
        (void)snprintf(s->value, sizeof s->value, "{\"color\":\"%s\",\"stats\":{\"n\":%u}}",
                       COLORS[color], n);
        s->paths[0].index = 3;
        (void)snprintf(s->paths[0].text, sizeof s->paths[0].text, "%s", COLORS[color]);
        s->paths[1].index = 4;
        (void)snprintf(s->paths[1].text, sizeof s->paths[1].text, "%u", n);
    } else {
        (void)snprintf(s->value, sizeof s->value, "{\"color\":[\"%s\",null,\"%s\"],\"x\":1}",
                       COLORS[color], COLORS[other]);
        s->paths[0].index = s->paths[1].index = 3;
        (void)snprintf(s->paths[0].text, sizeof s->paths[0].text, "%s", COLORS[color]);
        (void)snprintf(s->paths[1].text, sizeof s->paths[1].text, "%s", COLORS[other]);
    }
}

static void tags_make(struct write_op *op, struct wanted *x)
{
    for (uint32_t i = 0; i < m->w.conf.secondary_count && op->index_count < 2; i++) {
        const struct secondary_def *def = &m->w.defs[i];
        struct keyed *k = &x->put.tags[op->index_count];

        if (def->path[0] == '\0' && pick(2) == 0) {
            k->index = def->id;
            (void)snprintf(k->text, sizeof k->text, "%u", pick(3));
            x->given[op->index_count++] =
                (struct index_value){kvs_slice_str(def->name), kvs_slice_str(k->text)};
        }
    }
    op->indexes = x->given;
}

static void op_make(struct write_op *op, struct wanted *x)
{
    static const uint32_t KINDS[] = {WRITE_PUT,   WRITE_PUT, WRITE_PUT, WRITE_DELETE,
                                     WRITE_TOUCH, WRITE_GET, WRITE_ADD};
    static const char *const TYPES[] = {"", "text/plain", "application/json"};

    x->key = pick(KEYS);
    op->kind = KINDS[pick(7)];
    op->key = key_of(x->key);
    op->partition_key = x->key < 8 && pick(2) == 0 ? NO_PARTITION_KEY : partition_key_of(x->key);
    op->expires_at_ms = pick(3) == 0 ? world_now(&m->w) + 1 + pick(2000) : 0;
    op->number = (int64_t)pick(100) - 50;
    op->if_match = pick(8) == 0;
    op->if_version = m->newest[pick(4) == 0 ? pick(KEYS) : x->key].version;
    op->if_absent = pick(8) == 0;
    op->if_present = pick(12) == 0;
    if (op->kind == WRITE_PUT) {
        value_make(&x->put);
        tags_make(op, x);
        x->put.there = 1;
        x->put.type = TYPES[pick(3)];
        x->put.expires_at_ms = op->expires_at_ms;
        op->value = kvs_slice_str(x->put.value);
        op->content_type = kvs_slice_str(x->put.type);
    }
}

static uint32_t add(struct state *s, const struct write_op *op)
{
    char *end;
    long long n = strtoll(s->value, &end, 10);

    if (!visible(s)) {
        *s = (struct state){
            .there = 1, .type = "application/json", .expires_at_ms = op->expires_at_ms};
        (void)snprintf(s->value, sizeof s->value, "%d", (int)op->number);
        return WRITE_CREATED;
    }
    if (*end != '\0' || s->value[0] == '\0') {
        return WRITE_NOT_NUMBER;
    }
    (void)snprintf(s->value, sizeof s->value, "%lld", n + (long long)op->number);
    return WRITE_REPLACED;
}

/* The expected effect of the operation on the item. */
static uint32_t expect(const struct write_op *op, struct wanted *x, const struct state *now)
{
    int there = visible(now);

    x->after = *now;
    if ((op->if_absent && there) || (op->if_present && !there) ||
        (op->if_match && (!there || now->version.offset != op->if_version.offset ||
                          now->version.epoch != op->if_version.epoch))) {
        return !there && op->kind == WRITE_DELETE ? WRITE_NOT_FOUND : WRITE_PRECONDITION;
    }
    if (op->kind == WRITE_PUT) {
        x->after = x->put;
        return there ? WRITE_REPLACED : WRITE_CREATED;
    }
    if (op->kind == WRITE_ADD) {
        return add(&x->after, op);
    }
    if (there && op->kind == WRITE_DELETE) {
        x->after = (struct state){.there = 0};
    } else if (there && op->kind == WRITE_TOUCH) {
        x->after.expires_at_ms = op->expires_at_ms;
    }
    return !there                     ? WRITE_NOT_FOUND
           : op->kind == WRITE_DELETE ? WRITE_DELETED
           : op->kind == WRITE_TOUCH  ? WRITE_TOUCHED
                                      : WRITE_GOT;
}

static int changes(uint32_t result)
{
    return result >= WRITE_CREATED && result <= WRITE_TOUCHED;
}

/* Compares the results one by one. Returns 1 if an atomic batch was refused. */
static int check_results(struct writing *x)
{
    struct state now[KEYS];
    int failed = 0, refused = 0;

    memcpy(now, m->newest, sizeof now);
    for (uint32_t i = 0; i < x->r.wb.count; i++) {
        struct write_op *op = &x->ops[i];
        struct wanted *e = &x->wanted[i];

        e->result = expect(&x->given[i], e, &now[e->key]);
        if (failed && x->r.wb.atomic) {
            assert_int_equal(op->result, WRITE_CONFLICT);
            continue;
        }
        failed |= !changes(e->result) && e->result != WRITE_GOT;
        if (!x->r.wb.atomic || op->result != WRITE_CONFLICT) {
            assert_int_equal(op->result, e->result);
        }
        refused |= op->result == WRITE_CONFLICT;
        if (changes(e->result)) {
            e->after.version = op->version;
            now[e->key] = e->after;
        }
        if (op->result == WRITE_GOT) {
            same_item(&op->got, &e->after);
        }
    }
    assert_true(!refused || failed);
    return failed && x->r.wb.atomic;
}

static void model_write(const struct writing *x)
{
    for (uint32_t i = 0; i < x->r.wb.count; i++) {
        const struct wanted *e = &x->wanted[i];

        if (changes(e->result)) {
            assert_true(m->log_count < LOG_MAX);
            m->newest[e->key] = e->after;
            m->log[m->log_count++] = (struct change){e->after.version.offset, e->key, e->after};
        }
    }
}

static void submit(struct writing *x, uint32_t acks)
{
    char id[12];

    (void)snprintf(id, sizeof id, "%u", x->id);
    memcpy(x->ops, x->given, sizeof x->ops);
    x->r.wb.idempotency_key = x->id == 0 ? kvs_slice(NULL, 0) : kvs_slice_str(id);
    x->r.wb.work = x->work == 0 ? NULL : &x->work;
    assert_int_equal(world_submit(&m->w, &x->r, x->ops, x->count, x->r.wb.atomic, acks), 0);
    x->end = world_stats(m->w.p).leo;
    x->next = m->waiting;
    m->waiting = x;
}

/* Repeats the request: the results are the same, and nothing is written. */
static void repeat(const struct writing *x)
{
    struct writing *again = calloc(1, sizeof *again);
    uint64_t leo = world_stats(m->w.p).leo;

    assert_non_null(again);
    memcpy(again->given, x->given, sizeof x->given);
    again->count = x->count;
    again->id = x->id;
    again->r.wb.atomic = x->r.wb.atomic;
    again->work = pick(2) * (1 + pick(8));
    submit(again, 1 + pick(2));
    assert_int_equal(again->r.wb.replayed, 1);
    assert_int_equal(again->r.wb.count, x->r.wb.count);
    assert_int_equal(world_stats(m->w.p).leo, leo);
    for (uint32_t i = 0; i < x->r.wb.count; i++) {
        if (x->given[i].kind != WRITE_GET) {
            assert_int_equal(again->ops[i].result, x->ops[i].result);
            assert_int_equal(again->ops[i].version.offset, x->ops[i].version.offset);
        }
    }
    m->repeats++;
}

static void write_some(void)
{
    struct writing *x = calloc(1, sizeof *x);
    int changed = 0;

    assert_non_null(x);
    x->count = 1 + pick(pick(3) == 0 ? OPS_MAX : 1);
    for (uint32_t i = 0; i < x->count; i++) {
        op_make(&x->given[i], &x->wanted[i]);
    }
    x->r.wb.atomic = pick(4) == 0;
    x->work = pick(2) * (1 + pick(8));
    x->id = pick(3) == 0 ? ++m->writes : 0;
    submit(x, pick(3));
    if (!check_results(x)) {
        model_write(x);
        for (uint32_t i = 0; i < x->r.wb.count; i++) {
            changed |= changes(x->ops[i].result);
        }
    }
    if (x->id != 0 && changed && pick(2) == 0) {
        repeat(x);
    }
}

/* Waiting writers are told when everything they wrote is committed, or that it is not. */
static void reap(int full)
{
    uint64_t hw = world_stats(m->w.p).hw;
    struct writing **at = &m->waiting;

    while (*at != NULL) {
        struct writing *x = *at;

        assert_true(x->r.fired <= 1);
        if (x->r.fired == 0) {
            assert_true(!full && x->end > hw);
            at = &x->next;
            continue;
        }
        assert_true(x->r.rc == 0 || (full && x->r.rc == KVS_ENOSPC));
        *at = x->next;
        request_fini(&x->r);
        free(x);
    }
}

/* ---- journal, indexes and restarts ----------------------------------------------------------- */

static void disk_full(void)
{
    if (m->w.journal.flight_count > 0) {
        model_commit(world_stats(m->w.p).hw);
        journal_fail(&m->w.journal, KVS_ENOSPC);
        m->log_count = 0;
        memcpy(m->newest, m->committed, sizeof m->newest);
        reap(1);
        (void)kvs_mock_run(m->w.mock, 300);
    }
}

/* Adds or removes an index. One that is added again under the same name is a new index. */
static void change_indexes(void)
{
    struct world *w = &m->w;
    uint32_t at = pick(WORLD_SECONDARY_COUNT), i = 0;
    struct kvs_error err;

    while (i < w->conf.secondary_count &&
           strcmp(w->defs[i].name, WORLD_SECONDARIES[at].name) != 0) {
        i++;
    }
    if (i < w->conf.secondary_count) {
        w->defs[i] = w->defs[--w->conf.secondary_count];
    } else {
        w->defs[i] = WORLD_SECONDARIES[at];
        w->defs[i].id = ++m->next_id;
        w->conf.secondary_count++;
    }
    assert_int_equal(partition_secondaries_set(w->p, w->defs, w->conf.secondary_count, &err), 0);
}

static void on_snapshot(void *arg, int rc)
{
    (void)arg;
    assert_true(rc == 0 || rc == KVS_ECANCELED); /* the partition is closing */
    m->snapshot_runs = 0;
}

static void snapshot_some(void)
{
    if (!m->snapshot_runs) {
        m->snapshot_runs = 1;
        assert_int_equal(partition_snapshot_begin(m->w.p, 1 + pick(7), on_snapshot, NULL), 0);
    }
    for (uint32_t n = pick(6); n > 0; n--) {
        (void)(pick(2) == 0 ? world_post_one(&m->w) : journal_step(&m->w.journal));
    }
    if (pick(3) == 0) {
        journal_trim(&m->w.journal);
    }
}

/* Recovers what a crash would leave now. stay: continues with it. */
static void recover(int stay)
{
    struct partition *again;
    struct kvs_error err = {0};

    if (stay) {
        world_stop(&m->w);
        m->snapshot_runs = 0;
        m->w.conf.leader_epoch++;
    }
    if (world_recover(&m->w, &again, &err) != 0) {
        fail_msg("recovery: %s", err.msg);
    }
    if (stay) {
        m->w.p = again;
        model_commit(UINT64_MAX);
        reap(0);
        return;
    }
    model_commit(world_stats(m->w.p).hw);
    assert_int_equal(world_stats(again).hw, world_stats(m->w.p).hw);
    assert_int_equal(partition_verify(again), 0);
    look_at(again, m->committed, READ_COMMITTED);
    partition_free(again);
}

static void step(void)
{
    struct world *w = &m->w;
    uint32_t what = pick(40);

    if (what < 20) {
        write_some();
    } else if (what < 24) {
        world_round(w);
    } else if (what < 28) {
        (void)journal_complete(&w->journal);
    } else if (what < 30) {
        world_settle(w);
    } else if (what == 30) {
        disk_full();
    } else if (what < 33) {
        (void)kvs_mock_run(w->mock, pick(700));
    } else if (what == 33) {
        (void)partition_expire(w->p, world_now(w), 1 + pick(9));
    } else if (what == 34) {
        change_indexes();
    } else if (what == 35) {
        (void)partition_build_step(w->p, 1 + pick(9));
    } else if (what < 38) {
        snapshot_some();
    } else {
        recover(what == 39);
    }
    reap(0);
}

static void test_partition__anything_in_any_order__as_the_model_says(void **state)
{
    const char *seeds = getenv("KVS_SEEDS"), *first = getenv("KVS_SEED");
    uint32_t from = first == NULL ? 1 : (uint32_t)atoi(first);
    uint32_t count = first != NULL ? 1 : seeds == NULL ? 100 : (uint32_t)atoi(seeds), repeats = 0;

    (void)state;
    for (uint32_t seed = from; seed < from + count; seed++) {
        m = calloc(1, sizeof *m);
        assert_non_null(m);
        m->first_seed = seed;
        m->seed = seed * 2654435761u;
        m->next_id = WORLD_SECONDARY_COUNT;
        world_open(&m->w, seed, pick(4) == 0 ? WORLD_HASH : pick(2) * WORLD_LZ4,
                   pick(WORLD_SECONDARY_COUNT + 1));
        m->w.purger.work_max = pick(2) == 0 ? 512 : 1 + pick(9);
        for (uint32_t i = 0; i < STEPS; i++) {
            step();
            look();
        }
        world_stop(&m->w);
        while (m->waiting != NULL) {
            struct writing *x = m->waiting;

            assert_true(x->r.fired == 1 && x->r.rc == 0);
            m->waiting = x->next;
            request_fini(&x->r);
            free(x);
        }
        world_close(&m->w);
        repeats += m->repeats;
        free(m);
        m = NULL;
    }
    assert_true(count == 1 || repeats > count);
}

static int tell_seed(void **state)
{
    (void)state;
    if (m != NULL) {
        (void)fprintf(stderr, "KVS_SEED=%u\n", m->first_seed);
    }
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_partition__anything_in_any_order__as_the_model_says,
                                  tell_seed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
