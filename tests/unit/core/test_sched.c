/* SPDX-License-Identifier: MIT
 *
 * Event loops and queues with real threads: order, tasks between threads, timers, descriptors,
 * shutdown. */
#define _GNU_SOURCE /* syscall */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/mem.h"
#include "obs/metrics.h"
#include "sched/sched.h"

#define LOOPS   3u
#define THREADS 4u
#define TASKS   5000u

static sem_t happened;

static int loops_up(void **state)
{
    struct kvs_error err;

    (void)state;
    return sem_init(&happened, 0, 0) != 0 || kvs__loops_start(LOOPS, &err) != 0;
}

static int loops_down(void **state)
{
    (void)state;
    kvs__loops_stop();
    return sem_destroy(&happened);
}

static void await(uint32_t n)
{
    while (n > 0) {
        n -= sem_wait(&happened) == 0;
    }
}

/* ---- mailboxes ------------------------------------------------------------------------------- */

struct numbered {
    struct kvs_task task;
    uint32_t thread, number;
};

static uint32_t next_number[THREADS]; /* written on loop 1 only */
static atomic_uint out_of_order;

static void numbered_run(struct kvs_task *task)
{
    struct numbered *n = KVS_CONTAINER_OF(task, struct numbered, task);

    if (kvs__loop_current() != 1 || next_number[n->thread]++ != n->number) {
        (void)atomic_fetch_add(&out_of_order, 1);
    }
    free(n);
    (void)sem_post(&happened);
}

static void *post_many(void *arg)
{
    uint32_t thread = (uint32_t)(uintptr_t)arg;

    for (uint32_t i = 0; i < TASKS; i++) {
        struct numbered *n = calloc(1, sizeof *n);

        n->task.run = numbered_run;
        n->thread = thread;
        n->number = i;
        kvs__loop_post(1, &n->task);
    }
    return NULL;
}

/* Many threads post to one loop. No task is lost, and those of each thread run in order. */
static void test_sched__tasks_of_many_threads__run_once_and_in_order(void **state)
{
    pthread_t threads[THREADS];

    (void)state;
    for (uint32_t i = 0; i < THREADS; i++) {
        void *arg = (void *)(uintptr_t)i; /* NOLINT(performance-no-int-to-ptr) */

        assert_int_equal(pthread_create(&threads[i], NULL, post_many, arg), 0);
    }
    for (uint32_t i = 0; i < THREADS; i++) {
        assert_int_equal(pthread_join(threads[i], NULL), 0);
    }
    await(THREADS * TASKS);
    assert_int_equal(atomic_load(&out_of_order), 0);
}

#define HOPS 50000u /* a lost wake-up costs half a second */

static void hop(struct kvs_task *task)
{
    static uint32_t hops;

    if (++hops < HOPS) {
        kvs__loop_post(hops % 2, task);
    } else {
        (void)sem_post(&happened);
    }
}

/* Each post arrives while the other loop is waiting or about to wait. */
static void test_sched__post_to_an_idle_loop__wakes_it(void **state)
{
    static struct kvs_task task = {.run = hop};

    (void)state;
    kvs__loop_post(0, &task);
    await(1);
}

static struct kvs_task earlier, relay, later;
static atomic_int has_run_earlier, was_overtaken;

static void earlier_run(struct kvs_task *task)
{
    (void)task;
    has_run_earlier = 1;
}

static void later_run(struct kvs_task *task)
{
    (void)task;
    was_overtaken |= !has_run_earlier;
    (void)sem_post(&happened);
}

static void relay_run(struct kvs_task *task)
{
    (void)task;
    kvs__loop_post(2, &later);
}

static void post_both(void *arg)
{
    (void)arg;
    kvs__loop_post(2, &earlier);
    kvs__loop_post(1, &relay);
}

/* Services rely on this to free a request with its last task. */
static void test_sched__post__is_not_overtaken_by_way_of_a_third_loop(void **state)
{
    (void)state;
    earlier.run = earlier_run;
    relay.run = relay_run;
    later.run = later_run;
    for (uint32_t i = 0; i < 500; i++) {
        has_run_earlier = 0;
        kvs__loop_run_on(0, post_both, NULL);
        await(1);
    }
    assert_int_equal(was_overtaken, 0);
}

/* ---- load ------------------------------------------------------------------------------------ */

/* A busy loop asks for help only if another one would get a processor. */
static void test_sched__load__depends_on_free_processors(void **state)
{
    (void)state;
    assert_int_equal(kvs__load_of(30, 800), KVS_LOOP_TAKES_MORE);
    assert_int_equal(kvs__load_of(80, 800), KVS_LOOP_HAS_ENOUGH);
    assert_int_equal(kvs__load_of(99, 190), KVS_LOOP_NEEDS_HELP);
    assert_int_equal(kvs__load_of(99, 110), KVS_LOOP_TAKES_MORE);
    kvs__load_measure(0);
    assert_int_equal(kvs__loop_load(2), KVS_LOOP_TAKES_MORE);
    assert_true(kvs__thread_processor_ns(0) > 0);
}

/* ---- one loop -------------------------------------------------------------------------------- */

static uint32_t seen_loop;

static void note_loop(void *arg)
{
    *(uint32_t *)arg = kvs__loop_current();
}

static void test_sched__run_on__runs_there_and_waits(void **state)
{
    (void)state;
    assert_int_equal(kvs__loop_count(), LOOPS);
    assert_int_equal(kvs__loop_current(), KVS_LOOP_NONE);
    for (uint32_t i = 0; i < LOOPS; i++) {
        kvs__loop_run_on(i, note_loop, &seen_loop);
        assert_int_equal(seen_loop, i);
    }
}

static char order[8];
static struct kvs_task first, second, third;

static void append(const char *letter)
{
    order[strlen(order)] = *letter;
}

static void third_run(struct kvs_task *task)
{
    (void)task;
    append("3");
    (void)sem_post(&happened);
}

static void first_run(struct kvs_task *task)
{
    (void)task;
    append("1");
    third.run = third_run;
    /* A deferred task may defer another one, which runs in the same round. */
    kvs__loop_defer(&third);
}

static void second_run(struct kvs_task *task)
{
    (void)task;
    append("2");
}

static void defer_some(void *arg)
{
    (void)arg;
    first.run = first_run;
    second.run = second_run;
    kvs__loop_defer(&first);
    kvs__loop_defer(&second);
    append("0"); /* nothing deferred runs within the call */
}

static void test_sched__deferred__runs_after_the_event_and_in_order(void **state)
{
    (void)state;
    kvs__loop_run_on(0, defer_some, NULL);
    await(1);
    assert_string_equal(order, "0123");
}

static struct kvs_timer *periodic;
static uint32_t ticks;

static void on_tick(void *arg)
{
    (void)arg;
    if (++ticks == 3) {
        kvs__timer_stop(periodic);
        (void)sem_post(&happened);
    }
}

static void on_once(void *arg)
{
    *(uint32_t *)arg += 1;
    (void)sem_post(&happened);
}

static void never(void *arg)
{
    (void)arg;
    abort();
}

static void start_timers(void *arg)
{
    struct kvs_timer *stopped = kvs__timer_start(1, 0, never, NULL);

    periodic = kvs__timer_start(0, 1, on_tick, NULL);
    (void)kvs__timer_start(1, 0, on_once, arg);
    kvs__timer_stop(stopped);
    kvs__timer_stop(NULL);
}

static void test_sched__timers__fire_as_often_as_asked(void **state)
{
    static uint32_t once;

    (void)state;
    kvs__loop_run_on(2, start_timers, &once);
    await(2);
    assert_int_equal(ticks, 3);
    assert_int_equal(once, 1);
}

/* Timers with the same period meet, wherever they begin, and none is ever later than its period. */
static void test_sched__periodic_timers__meet_without_being_late(void **state)
{
    (void)state;
    for (uint64_t period_ms = 1; period_ms <= 300; period_ms++) {
        for (uint64_t begin_ms = 0; begin_ms < period_ms; begin_ms++) {
            uint64_t now_ms = begin_ms;

            for (uint32_t i = 0; i < 16; i++) {
                uint64_t interval_ms = kvs__timer_interval_ms(now_ms, period_ms);

                assert_in_range(interval_ms, period_ms - period_ms / 8, period_ms);
                now_ms += interval_ms;
            }
            assert_true(period_ms < 8 || now_ms % period_ms == 0);
        }
    }
}

static atomic_int busy;

static void run_again(struct kvs_task *task)
{
    if (atomic_load(&busy)) {
        kvs__loop_post(kvs__loop_current(), task);
    } else {
        (void)sem_post(&happened);
    }
}

static void end_busy(void *arg)
{
    (void)arg;
    atomic_store(&busy, 0);
}

static void start_end_busy(void *arg)
{
    (void)kvs__timer_start(5, 0, end_busy, arg);
}

/* A task that posts itself runs once per round, so timers and descriptors are handled in between.
 */
static void test_sched__task_posting_itself__lets_timers_run(void **state)
{
    static struct kvs_task task = {.run = run_again};

    (void)state;
    atomic_store(&busy, 1);
    kvs__loop_post(0, &task);
    kvs__loop_run_on(0, start_end_busy, NULL);
    await(1);
}

static void many_timers(void *arg)
{
    static struct kvs_timer *timers[1000];

    for (uint32_t round = 0; round < 3; round++) {
        for (uint32_t i = 0; i < KVS_ARRAY_COUNT(timers); i++) {
            timers[i] = kvs__timer_start(1, i % 2, never, NULL);
        }
        for (uint32_t i = 0; i < KVS_ARRAY_COUNT(timers); i++) {
            kvs__timer_stop(timers[i]);
        }
    }
    (void)kvs__timer_start(2, 0, on_once, arg);
}

/* Stopped timers are reused, and never fire. */
static void test_sched__stopped_timers__stay_silent(void **state)
{
    static uint32_t once;

    (void)state;
    kvs__loop_run_on(0, many_timers, &once);
    await(1);
    assert_int_equal(once, 1);
}

static int pipe_fd[2];
static struct kvs_watch *watch;
static uint32_t watched;

static void on_readable(void *arg, uint32_t events)
{
    char byte;

    (void)arg;
    watched = events;
    if (read(pipe_fd[0], &byte, 1) == 1) {
        kvs__watch_stop(watch);
        (void)sem_post(&happened);
    }
}

static void start_watch(void *arg)
{
    struct kvs_error err;

    *(int *)arg = kvs__watch_start(pipe_fd[0], KVS_WATCH_READ, on_readable, NULL, &watch, &err);
    if (*(int *)arg == 0 &&
        kvs__watch_start(-1, KVS_WATCH_READ, on_readable, NULL, &watch, &err) == 0) {
        *(int *)arg = -1; /* a number that no descriptor can have */
    }
    kvs__watch_modify(watch, 0);
}

static void watch_again(void *arg)
{
    (void)arg;
    kvs__watch_modify(watch, KVS_WATCH_READ);
}

static void test_sched__watch__tells_what_can_be_read(void **state)
{
    int rc = -1;

    (void)state;
    assert_int_equal(pipe(pipe_fd), 0);
    kvs__loop_run_on(0, start_watch, &rc);
    assert_int_equal(rc, 0);
    assert_int_equal(write(pipe_fd[1], "x", 1), 1);
    kvs__loop_run_on(0, note_loop, &seen_loop);
    kvs__loop_run_on(0, note_loop, &seen_loop); /* a full round has passed */
    assert_int_equal(watched, 0);               /* it is paused */
    kvs__loop_run_on(0, watch_again, NULL);
    await(1);
    assert_int_equal(watched, KVS_WATCH_READ);
    kvs__loop_run_on(0, note_loop, &seen_loop); /* the loop no longer uses the descriptor */
    (void)close(pipe_fd[0]);
    (void)close(pipe_fd[1]);
}

static sem_t release;

static void hold(struct kvs_task *task)
{
    (void)task;
    (void)sem_wait(&release);
    (void)sem_post(&happened);
}

/* A blocked loop is reported, and no other one. Afterwards it is reported as healthy. */
static void test_sched__stuck_loop__is_silent(void **state)
{
    static struct kvs_task task = {.run = hold};

    (void)state;
    assert_int_equal(sem_init(&release, 0, 0), 0);
    kvs__loop_post(1, &task);
    while (kvs__loop_silence_ms(1) < 1200) { /* an idle loop wakes up every half second */
        (void)usleep(10000);
    }
    (void)sem_post(&release);
    await(1);
    kvs__loop_run_on(1, note_loop, &seen_loop);
    while (kvs__loop_silence_ms(1) >= 1200) {
        (void)usleep(1000);
    }
    (void)sem_destroy(&release);
}

/* ---- rounds ---------------------------------------------------------------------------------- */

static void hold_loop(void *arg)
{
    (void)usleep(*(useconds_t *)arg);
}

/* The number of rounds so far: all, and those of at most 25 ms. */
static void count_rounds(unsigned long *ret_all, unsigned long *ret_short)
{
    const char *all, *brief;
    struct kvs_buf text;

    kvs_buf_init(&text, kvs__mem_host(), &kvs__mem_core);
    kvs__metrics_render(&text, NULL);
    kvs_buf_append(&text, "", 1);
    assert_int_equal(text.failed, 0);
    brief = strstr(text.ptr, "kvs_loop_round_seconds_bucket{le=\"0.025\"} ");
    all = strstr(text.ptr, "kvs_loop_round_seconds_count{} ");
    assert_non_null(brief);
    assert_non_null(all);
    *ret_short = strtoul(strchr(brief, ' '), NULL, 10);
    *ret_all = strtoul(strchr(all, ' '), NULL, 10);
    kvs_buf_fini(&text);
}

/* A round that takes long is counted in a metric. */
static void test_sched__long_round__is_measured(void **state)
{
    unsigned long all_before, short_before, all, brief;
    useconds_t hold = 30000;

    (void)state;
    count_rounds(&all_before, &short_before);
    kvs__loop_run_on(1, hold_loop, &hold);
    kvs__loop_run_on(1, note_loop, &seen_loop); /* so the previous round has ended */
    count_rounds(&all, &brief);
    assert_true((all - brief) - (all_before - short_before) >= 1);
}

/* ---- queues ---------------------------------------------------------------------------------- */

struct job {
    struct kvs_work work;
    uint32_t number;
};

static uint32_t run_next, done_next; /* one per thread */
static atomic_uint wrong;

static void job_run(struct kvs_work *work)
{
    wrong += KVS_CONTAINER_OF(work, struct job, work)->number != run_next++;
    wrong += kvs__loop_current() != KVS_LOOP_NONE;
}

static void job_done(struct kvs_work *work)
{
    wrong += KVS_CONTAINER_OF(work, struct job, work)->number != done_next++;
    wrong += kvs__loop_current() != 2;
    (void)sem_post(&happened);
}

static void test_sched__queue__runs_in_order_and_answers_on_the_loop(void **state)
{
    static struct job jobs[1000];
    struct kvs_queue *queue;
    struct kvs_error err;

    (void)state;
    assert_int_equal(kvs__queue_new("test", 0, &queue, &err), 0);
    for (uint32_t i = 0; i < KVS_ARRAY_COUNT(jobs); i++) {
        jobs[i].number = i;
        jobs[i].work.run = job_run;
        jobs[i].work.done = job_done;
        jobs[i].work.reply_loop = 2;
        kvs__queue_submit(queue, &jobs[i].work);
    }
    await(KVS_ARRAY_COUNT(jobs));
    assert_int_equal(wrong, 0);
    assert_int_equal(run_next, KVS_ARRAY_COUNT(jobs));
    kvs__queue_free(queue);
    kvs__queue_free(NULL);
}

static void count_run(struct kvs_work *work)
{
    (void)work;
    run_next++;
}

/* Work submitted before the end is still executed. Work without a callback is, too. */
static void test_sched__queue_free__waits_for_what_was_submitted(void **state)
{
    static struct job jobs[100];
    struct kvs_queue *queue;
    struct kvs_error err;

    (void)state;
    run_next = 0;
    assert_int_equal(kvs__queue_new("a-name-longer-than-a-thread-may-have", 0, &queue, &err), 0);
    for (uint32_t i = 0; i < KVS_ARRAY_COUNT(jobs); i++) {
        jobs[i].work.run = count_run;
        jobs[i].work.done = i % 2 == 0 ? NULL : count_run; /* on the queue's own thread */
        jobs[i].work.reply_loop = KVS_LOOP_NONE;
        kvs__queue_submit(queue, &jobs[i].work);
    }
    kvs__queue_free(queue);
    assert_int_equal(run_next, 150);
}

struct slice_job {
    struct kvs_work work;
    uint64_t attr[7]; /* a struct sched_attr, which <sched.h> of older versions of libc lacks */
};

static void read_slice(struct kvs_work *work)
{
    struct slice_job *job = KVS_CONTAINER_OF(work, struct slice_job, work);

    wrong += syscall(SYS_sched_getattr, 0, job->attr, sizeof job->attr, 0) != 0;
}

/* Linux before 6.12 has no slices of threads and reports 0. */
static void test_sched__queue_new__dedicated_wakes_first(void **state)
{
    struct slice_job jobs[2];
    struct kvs_error err;

    (void)state;
    for (int dedicated = 0; dedicated < 2; dedicated++) {
        struct kvs_queue *queue;

        jobs[dedicated] = (struct slice_job){.work.run = read_slice};
        assert_int_equal(kvs__queue_new("slice", dedicated, &queue, &err), 0);
        kvs__queue_submit(queue, &jobs[dedicated].work);
        kvs__queue_free(queue);
    }
    assert_int_equal(wrong, 0);
    assert_int_equal(jobs[1].attr[2], jobs[0].attr[2]); /* niceness */
    assert_int_equal(jobs[1].attr[3], jobs[0].attr[3] == 0 ? 0 : 100000);
}

/* Tasks posted before the loops end are executed. */
static void test_sched__loops_stop__runs_what_was_posted(void **state)
{
    (void)state;
    (void)post_many((void *)(uintptr_t)(THREADS - 1)); /* NOLINT(performance-no-int-to-ptr) */
    kvs__loops_stop();
    await(TASKS);
    assert_int_equal(kvs__loop_count(), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_sched__tasks_of_many_threads__run_once_and_in_order),
        cmocka_unit_test(test_sched__post_to_an_idle_loop__wakes_it),
        cmocka_unit_test(test_sched__post__is_not_overtaken_by_way_of_a_third_loop),
        cmocka_unit_test(test_sched__load__depends_on_free_processors),
        cmocka_unit_test(test_sched__task_posting_itself__lets_timers_run),
        cmocka_unit_test(test_sched__stopped_timers__stay_silent),
        cmocka_unit_test(test_sched__run_on__runs_there_and_waits),
        cmocka_unit_test(test_sched__deferred__runs_after_the_event_and_in_order),
        cmocka_unit_test(test_sched__timers__fire_as_often_as_asked),
        cmocka_unit_test(test_sched__periodic_timers__meet_without_being_late),
        cmocka_unit_test(test_sched__watch__tells_what_can_be_read),
        cmocka_unit_test(test_sched__stuck_loop__is_silent),
        cmocka_unit_test(test_sched__long_round__is_measured),
        cmocka_unit_test(test_sched__queue__runs_in_order_and_answers_on_the_loop),
        cmocka_unit_test(test_sched__queue_free__waits_for_what_was_submitted),
        cmocka_unit_test(test_sched__queue_new__dedicated_wakes_first),
        cmocka_unit_test(test_sched__loops_stop__runs_what_was_posted),
    };

    return cmocka_run_group_tests(tests, loops_up, loops_down);
}
