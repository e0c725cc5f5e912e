/* SPDX-License-Identifier: MIT
 *
 * Calls that are sent again, on three replicas under any schedule: attempts are late or lose their
 * responses, leaders change, replicas crash and are rebuilt, senders give up and are forgotten.
 * Each call takes effect at most once, and every response tells what it has done. */
#include "features/procedures/procedures.h"
#include "replica_logs.h"

#define SENDERS       3u
#define JOBS          300u
#define ATTEMPTS      3000u
#define OPEN_MAX      4u /* jobs of a sender */
#define LONG_TIME_MS  700000u
#define SMALL_PADDING 1100u /* floors get records of their own */

/* A call of a client. The last sender uses idempotency keys instead of numbers. */
struct job {
    uint32_t sender, attempt_count;
    char name[8];
    enum { JOB_OPEN, JOB_TOLD, JOB_GIVEN_UP } state;
    char told[24];
};

struct attempt {
    struct procedure_call call;
    struct kvs_arena arena;
    struct job *job;
    uint32_t is_sent, is_heard;
};

static const struct kvs_mem_tag TAG = {"test"};
static struct job jobs[JOBS];
static struct attempt attempts[ATTEMPTS];
static uint32_t job_count, attempt_count, run_count, recalled_count, refused_late_count;
static uint32_t may_forget;
static size_t padding;

/* Like a pop: it often finds nothing. Otherwise it stores its output under the name of its job. */
static int take(void *state, struct kvs_txn *txn, struct kvs_slice input, struct kvs_buf *output,
                struct kvs_error *err)
{
    struct kvs_txn_item item;

    (void)state;
    (void)err;
    run_count++;
    assert_false(txn->peek(txn, input, &item));
    if (padding <= SMALL_PADDING && dice(3) == 0) {
        kvs_buf_append_str(output, "nothing");
        return 0;
    }
    kvs_buf_printf(output, "run %u", run_count);
    item = (struct kvs_txn_item){.key = input, .value = kvs_buf_slice(output)};
    if (txn->put(txn, &item, 0) != 0) {
        return KVS_ENOSPC;
    }
    if (padding > 0) {
        memset(kvs_buf_reserve(output, padding), 0, padding);
        output->len += padding;
    }
    return 0;
}

static const struct kvs_procedure_ops TAKE = {.size = sizeof TAKE, .run = take};

static void on_settled(struct write_batch *wb, int rc)
{
    struct attempt *a = KVS_CONTAINER_OF(wb, struct attempt, call.wb);
    struct kvs_slice output = kvs_buf_slice(&a->call.output);

    if (rc == 0 && a->call.refusal.code == 0 && a->is_heard && a->job->state == JOB_OPEN) {
        a->job->state = JOB_TOLD;
        (void)snprintf(a->job->told, sizeof a->job->told, "%.*s", (int)output.len, output.ptr);
    }
}

static uint64_t floor_of(uint32_t sender)
{
    uint32_t i = 0;

    while (i < job_count && (jobs[i].sender != sender || jobs[i].state != JOB_OPEN)) {
        i++;
    }
    return i + 1;
}

/* The sender no longer listens to the earlier attempts of the job. */
static struct attempt *attempt_new(struct job *j)
{
    struct attempt *a = &attempts[attempt_count++];

    for (struct attempt *former = attempts; former < a; former++) {
        former->is_heard &= former->job != j;
    }
    *a = (struct attempt){.job = j, .is_heard = 1};
    kvs_arena_init(&a->arena, w.conf.host, NULL, 0);
    kvs_buf_init(&a->call.output, w.conf.host, &TAG);
    a->call.procedure.ops = &TAKE;
    a->call.input = kvs_slice_str(j->name);
    a->call.wb = (struct write_batch){.acks = 2, .arena = &a->arena, .cb = on_settled};
    if (j->sender == SENDERS - 1) {
        a->call.wb.idempotency_key = a->call.input;
    } else {
        a->call.number = (struct call_number){.sender = (uint64_t)j->sender << 62 | 1,
                                              .number = (uint64_t)(j - jobs) + 1,
                                              .floor = floor_of(j->sender),
                                              .is_repeated = j->attempt_count > 0};
    }
    j->attempt_count++;
    return a;
}

static struct job *job_new(uint32_t sender)
{
    struct job *j = &jobs[job_count++];

    *j = (struct job){.sender = sender};
    (void)snprintf(j->name, sizeof j->name, "j%u", job_count);
    return j;
}

/* Returns the result of partition_recall. */
static int deliver(struct attempt *a)
{
    struct partition *p = nodes[leader].p;
    int known = partition_recall(p, &a->call);

    a->is_sent = 1;
    recalled_count += known == CALL_IS_RECALLED;
    if (known == CALL_IS_FORGOTTEN) {
        assert_true(may_forget || a->job->state != JOB_OPEN);
        refused_late_count++;
        a->job->state = a->job->state == JOB_OPEN ? JOB_GIVEN_UP : a->job->state;
    } else if (known == CALL_IS_RECALLED || (known == 0 && partition_run(p, &a->call) == 0)) {
        (void)partition_answer(p, &a->call);
    }
    return known;
}

static void client_step(void)
{
    uint32_t sender = dice(may_forget ? SENDERS - 1 : SENDERS), open_count = 0;
    struct attempt *a = NULL;
    struct job *some = NULL;

    for (struct job *j = jobs; j < jobs + job_count; j++) {
        if (j->sender == sender && j->state == JOB_OPEN && dice(++open_count) == 0) {
            some = j;
        }
    }
    if (attempt_count == ATTEMPTS) {
        return;
    }
    if (open_count < OPEN_MAX && job_count < JOBS && dice(2) == 0) {
        a = attempt_new(job_new(sender));
    } else if (some != NULL && dice(20) == 0) {
        some->state = JOB_GIVEN_UP;
    } else if (some != NULL) {
        a = attempt_new(some);
    }
    if (a != NULL && dice(4) != 0) {
        a->is_heard = dice(4) != 0;
        (void)deliver(a);
    }
}

static void deliver_late(void)
{
    uint32_t back = 1 + dice(dice(4) == 0 ? 400 : 10);

    if (back <= attempt_count && !attempts[attempt_count - back].is_sent) {
        (void)deliver(&attempts[attempt_count - back]);
    }
}

static void replicate(void)
{
    uint32_t i = dice(NODES);

    run_round();
    (void)journal_complete(&nodes[i].journal);
    fetch(i);
    advance();
}

static void go_on(void)
{
    for (uint32_t k = dice(10); k > 0; k--) {
        uint32_t i = dice(NODES);

        if (dice(3) == 0) {
            client_step();
        }
        run_round();
        (void)journal_complete(&nodes[i].journal);
        if (in_sync[i]) {
            fetch(i);
        }
        advance();
    }
}

/* Takes a snapshot while the clients go on. */
static void snapshot_slowly(uint32_t i)
{
    int done = 0;

    if (partition_snapshot_begin(nodes[i].p, 3, on_snapshot, &done) == 0) {
        while (done == 0 && (world_post_one(&w) || journal_step(&nodes[i].journal))) {
            if (dice(8) == 0) {
                client_step();
                replicate();
            }
        }
        assert_int_equal(done, 1);
    }
}

static void let_time_pass(struct partition *p)
{
    (void)partition_expire(p, world_now(&w), UINT32_MAX);
    (void)kvs_mock_run(w.mock, LONG_TIME_MS);
    (void)partition_expire(p, world_now(&w), UINT32_MAX);
}

static void step(void)
{
    uint32_t i = dice(NODES), what = dice(120);

    if (what < 2) {
        elect_any();
    } else if (what == 2) {
        crash(i);
    } else if (what == 3) {
        snapshot_slowly(i);
    } else if (what == 4) {
        journal_fail(&nodes[i].journal, KVS_ENOSPC);
        (void)kvs_mock_run(w.mock, 400);
    } else if (what < 8 && i != leader && !in_sync[i]) {
        build_anew(i, go_on);
    } else if (what == 8 && may_forget) {
        let_time_pass(nodes[i].p);
    } else if (what < 25) {
        client_step();
    } else if (what < 40) {
        deliver_late();
    } else {
        replicate();
    }
    if (partition_failed(nodes[leader].p)) {
        in_sync[leader] = isr_count() == 1;
        elect_any();
    }
}

static void clients_begin(uint32_t seed)
{
    begin(seed);
    job_count = attempt_count = 0;
}

static void clients_end(void)
{
    for (uint32_t i = 0; i < NODES; i++) {
        partition_idle(nodes[i].p);
    }
    for (uint32_t i = 0; i < attempt_count; i++) {
        kvs_buf_fini(&attempts[i].call.output);
        kvs_arena_fini(&attempts[i].arena);
    }
    finish();
}

static void check_told(void)
{
    for (const struct job *j = jobs; j < jobs + job_count; j++) {
        struct item_view it;
        int has_run = partition_get(nodes[leader].p, kvs_slice_str(j->name), NO_PARTITION_KEY,
                                    READ_COMMITTED, &it);

        if (j->state == JOB_TOLD &&
            !kvs_slice_eq_str(has_run ? it.value : kvs_slice_str("nothing"), j->told)) {
            fail_msg("%s was told '%s'", j->name, j->told);
        }
    }
}

static void test_repeats__any_schedule__each_call_runs_once(void **state)
{
    (void)state;
    for (uint32_t seed = 1; seed <= 60; seed++) {
        clients_begin(seed);
        may_forget = seed % 3 == 0;
        padding = seed % 2 == 0 ? SMALL_PADDING : 0;
        for (uint32_t i = 0; i < 2500; i++) {
            step();
        }
        heal();
        for (uint32_t i = 0; i < NODES; i++) {
            if (!in_sync[i]) { /* the journal of a leader that was rebuilt may begin too late */
                build_anew(i, run_round);
            }
        }
        for (uint32_t i = 0; i < attempt_count; i++) {
            if (!attempts[i].is_sent) {
                (void)deliver(&attempts[i]);
            }
        }
        heal();
        check_end();
        check_told();
        clients_end();
    }
    padding = 0;
    /* Otherwise the schedules have covered too little. */
    assert_true(recalled_count > 1000);
    assert_true(refused_late_count > 300);
    assert_true(truncations > 50);
}

static void commit_all(void)
{
    for (uint32_t i = 0; i < 3 * NODES; i++) {
        settle(i % NODES);
        fetch(i % NODES);
    }
}

static uint64_t memory_of(uint32_t node)
{
    return world_stats(nodes[node].p).memory_bytes;
}

/* Every replica holds only the last response of a sender, and none once that is silent. */
static void test_repeats__responses_that_have_arrived__take_no_memory(void **state)
{
    (void)state;
    clients_begin(1);
    padding = 100000;
    may_forget = 1;
    for (uint32_t i = 0; i < 10; i++) {
        assert_int_equal(deliver(attempt_new(job_new(0))), 0);
        commit_all();
        assert_int_equal(jobs[i].state, JOB_TOLD);
    }
    heal();
    for (uint32_t i = 0; i < NODES; i++) {
        assert_in_range(memory_of(i), padding, 2 * padding - 1);
        (void)partition_forget(nodes[i].p, UINT64_MAX, UINT32_MAX); /* is only for keys */
        assert_true(memory_of(i) > padding);
        let_time_pass(nodes[i].p);
        assert_true(memory_of(i) < padding);
    }
    jobs[9].state = JOB_OPEN;
    assert_int_equal(deliver(attempt_new(&jobs[9])), CALL_IS_FORGOTTEN);
    padding = 0;
    clients_end();
}

/* A call that writes nothing brings the floor, as the receipt of an idle sender does. */
static void test_repeats__floor_of_a_call_without_writes__frees_all_replicas(void **state)
{
    struct procedure_call receipt = {.number = {.sender = 1, .number = 2, .floor = 2}};

    (void)state;
    clients_begin(1);
    padding = 100000;
    assert_int_equal(deliver(attempt_new(job_new(0))), 0);
    commit_all();
    assert_int_equal(partition_recall(nodes[leader].p, &receipt), 0);
    commit_all();
    heal();
    for (uint32_t i = 0; i < NODES; i++) {
        assert_true(memory_of(i) < padding);
    }
    padding = 0;
    clients_end();
}

/* Nothing is forgotten for lack of room. But no call waits for a sender that has gone silent. */
static void test_repeats__responses_beyond_their_share__make_calls_wait(void **state)
{
    struct account *account;
    struct attempt *a;

    (void)state;
    clients_begin(1);
    account = w.conf.account;
    atomic_store(&account->limit, 32u << 20);
    padding = 1000000;
    do {
        a = attempt_new(job_new(0));
        a->is_heard = 0;
        assert_true(job_count < 10);
        commit_all();
    } while (deliver(a) == 0);
    assert_true(account_is_full_of_replies(account));
    assert_int_equal(deliver(attempt_new(job_new(1))), CALL_IS_CROWDED);
    assert_int_equal(deliver(attempt_new(&jobs[0])), CALL_IS_RECALLED);
    assert_int_equal(deliver(attempt_new(job_new(SENDERS - 1))), 0); /* it has a key */
    commit_all();
    (void)partition_expire(nodes[leader].p, world_now(&w), UINT32_MAX);
    (void)kvs_mock_run(w.mock, 3000);
    assert_int_equal(deliver(attempt_new(&jobs[job_count - 2])), 0);
    commit_all();
    atomic_store(&account->limit, 0);
    padding = 0;
    clients_end();
}

/* It has its response the first time. A repetition learns only that it must not run. */
static void test_repeats__response_too_large__is_not_kept(void **state)
{
    (void)state;
    clients_begin(1);
    padding = KVS_PROCEDURE_KEPT_MAX;
    may_forget = 1;
    for (uint32_t sender = 0; sender < SENDERS; sender += SENDERS - 1) {
        struct job *j = job_new(sender);

        assert_int_equal(deliver(attempt_new(j)), 0);
        commit_all();
        assert_int_equal(j->state, JOB_TOLD);
        assert_true(memory_of(leader) < padding);
        assert_int_equal(deliver(attempt_new(j)), CALL_IS_FORGOTTEN);
    }
    padding = 0;
    clients_end();
}

/* Servers restart for years, and each start brings new senders. */
static void test_repeats__senders_that_are_gone__take_limited_memory(void **state)
{
    struct procedure_call call = {.number = {.number = 1, .floor = 1}};
    uint64_t bytes = 0;

    (void)state;
    clients_begin(1);
    for (uint64_t i = 1; i <= 4200; i++) {
        call.number.sender = i * 0x9e3779b97f4a7c15u;
        assert_int_equal(partition_recall(nodes[leader].p, &call), 0);
        bytes = i == 4100 ? memory_of(leader) : bytes;
    }
    assert_int_equal(memory_of(leader), bytes);
    clients_end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_repeats__any_schedule__each_call_runs_once),
        cmocka_unit_test(test_repeats__responses_that_have_arrived__take_no_memory),
        cmocka_unit_test(test_repeats__floor_of_a_call_without_writes__frees_all_replicas),
        cmocka_unit_test(test_repeats__responses_beyond_their_share__make_calls_wait),
        cmocka_unit_test(test_repeats__response_too_large__is_not_kept),
        cmocka_unit_test(test_repeats__senders_that_are_gone__take_limited_memory),
    };

    return cmocka_run_group_tests_name("repeats", tests, NULL, NULL);
}
