/* SPDX-License-Identifier: MIT
 *
 * Loops that share threads: the plan against a model of a machine, and real loops that move at
 * random while they have tasks, timers and watches. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include <stdatomic.h>
#include <stdlib.h>
#include <unistd.h>

#include "sched/plan.h"

static uint32_t draw(uint32_t below)
{
    static uint64_t state = 1;

    state = state * 6364136223846793005u + 1442695040888963407u;
    return (uint32_t)(state >> 33) % below;
}

/* ---- the plan -------------------------------------------------------------------------------- */

/* In percent of one processor. */
struct machine {
    struct kvs__plan plan;
    uint32_t wanted[KVS__LOOP_MAX], capacity;
    uint32_t threads, done; /* in the last step */
};

static void step(struct machine *m)
{
    uint32_t sums[KVS__LOOP_MAX] = {0}, used[KVS__LOOP_MAX] = {0};
    const struct kvs__plan *p = &m->plan;

    m->threads = m->done = 0;
    for (uint32_t i = 0; i < p->count; i++) {
        assert_true(p->thread[i] <= i && p->thread[p->thread[i]] == p->thread[i]);
        sums[p->thread[i]] += m->wanted[i];
        m->threads += p->thread[i] == i;
    }
    for (uint32_t i = 0; i < p->count; i++) {
        uint32_t sum = sums[p->thread[i]];

        used[i] = sum > 100 ? (m->wanted[i] * 100 + sum - 1) / sum : m->wanted[i];
        m->done += used[i];
    }
    kvs__plan_step(&m->plan, used, m->done < m->capacity ? m->capacity - m->done : 0);
}

static void settle(struct machine *m)
{
    for (uint32_t i = 0; i < 40; i++) {
        step(m);
    }
}

static void test_plan__any_load__is_served_by_few_threads_that_stay(void **state)
{
    (void)state;
    for (uint32_t count = 1; count <= KVS__LOOP_MAX; count++) {
        struct machine m = {.capacity = count * 100 + 100};

        kvs__plan_init(&m.plan, count);
        for (uint32_t change = 0; change < 20; change++) {
            uint32_t most = 1 + draw(100), rarity = 1 + draw(8), sum = 0;
            struct kvs__plan before;

            for (uint32_t i = 0; i < count; i++) {
                m.wanted[i] = draw(rarity) == 0 ? draw(most + 1) : 0;
                sum += m.wanted[i];
            }
            settle(&m);
            assert_int_equal(m.done, sum);
            assert_true(m.threads <= (sum < 70 ? 1 : sum / 35));
            before = m.plan;
            settle(&m);
            assert_memory_equal(before.thread, m.plan.thread, sizeof before.thread);
        }
    }
}

static void test_plan__work_for_every_processor__gets_them_all(void **state)
{
    struct machine m = {.capacity = 800};

    (void)state;
    kvs__plan_init(&m.plan, 8);
    settle(&m);
    assert_int_equal(m.threads, 1);
    for (uint32_t i = 0; i < 8; i++) {
        m.wanted[i] = 100;
    }
    for (uint32_t i = 0; i < 20; i++) {
        step(&m);
        assert_int_equal(m.threads, i < 3 ? 1u << i : 8);
    }
}

static void test_plan__second_thread_gains_little__is_rarely_tried(void **state)
{
    struct machine m = {.wanted = {55, 55}, .capacity = 130};
    uint32_t trials = 0;

    (void)state;
    kvs__plan_init(&m.plan, 2);
    settle(&m);
    for (uint32_t i = 0; i < 1000; i++) {
        step(&m);
        trials += m.threads - 1;
    }
    assert_in_range(trials, 1, 9);
}

static void test_plan__even_load_after_vain_trials__does_not_wait_for_them(void **state)
{
    const struct machine before[] = {{.wanted = {100, 15}, .capacity = 130},
                                     {.wanted = {55, 55}, .capacity = 130}};

    (void)state;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(before); i++) {
        struct machine m = before[i];

        kvs__plan_init(&m.plan, 2);
        settle(&m);
        do {
            step(&m);
        } while (m.threads == 1);
        step(&m);
        assert_int_equal(m.threads, 1);
        m = (struct machine){.plan = m.plan, .wanted = {100, 100}, .capacity = 200};
        step(&m);
        step(&m);
        assert_int_equal(m.threads, 2);
    }
}

static void test_plan__many_threads_on_a_full_machine__leave_no_processor_idle(void **state)
{
    struct machine m = {.wanted = {60, 60, 60, 60, 60, 60, 60, 60}, .capacity = 480};

    (void)state;
    kvs__plan_init(&m.plan, 8);
    for (uint32_t i = 0; i < 200; i++) {
        step(&m);
        assert_true(m.capacity - m.done < 70);
    }
}

/* ---- moving ---------------------------------------------------------------------------------- */

#define LOOPS 4u

struct message {
    struct kvs_task task;
    uint32_t to, number;
};

/* Its timer writes to its pipe; the watch then defers a message to the next loop. */
static struct station {
    struct kvs_timer *once, *periodic;
    struct kvs_watch *watch, *paused;
    struct kvs_task send;
    int pipe[2];
    uint32_t sent;
    atomic_uint received, ticks;
} stations[LOOPS];
static atomic_uint wrong;

static struct station *station_here(void *expected)
{
    wrong += expected != &stations[kvs__loop_current()];
    return expected;
}

static void on_message(struct kvs_task *task)
{
    struct message *m = KVS_CONTAINER_OF(task, struct message, task);

    wrong += station_here(&stations[m->to])->received++ != m->number;
    free(m);
}

static void on_send(struct kvs_task *task)
{
    struct station *s = station_here(KVS_CONTAINER_OF(task, struct station, send));

    for (uint32_t i = 0; i < 10; i++) {
        struct message *m = malloc(sizeof *m);

        *m = (struct message){{.run = on_message}, (kvs__loop_current() + 1) % LOOPS, s->sent++};
        kvs__loop_post(m->to, &m->task);
    }
}

static void on_once(void *arg)
{
    struct station *s = station_here(arg);

    s->once = NULL;
    wrong += write(s->pipe[1], "x", 1) != 1;
}

static void on_tick(void *arg)
{
    station_here(arg)->ticks++;
}

static void on_readable(void *arg, uint32_t events)
{
    struct station *s = station_here(arg);
    char byte;

    wrong += events != KVS_WATCH_READ || read(s->pipe[0], &byte, 1) != 1;
    s->once = kvs__timer_start(1, 0, on_once, s);
    kvs__loop_defer(&s->send);
}

static void station_open(void *arg)
{
    struct station *s = arg;

    s->send.run = on_send;
    wrong += pipe(s->pipe) != 0 ||
             kvs__watch_start(s->pipe[0], KVS_WATCH_READ, on_readable, s, &s->watch, NULL) != 0 ||
             kvs__watch_start(s->pipe[1], KVS_WATCH_WRITE, on_readable, s, &s->paused, NULL) != 0;
    kvs__watch_modify(s->paused, 0);
    s->once = kvs__timer_start(0, 0, on_once, s);
    s->periodic = kvs__timer_start(20, 20, on_tick, s); /* longer than it stays on a thread */
}

static void station_close(void *arg)
{
    struct station *s = station_here(arg);

    kvs__timer_stop(s->once);
    kvs__timer_stop(s->periodic);
    kvs__watch_stop(s->watch);
    kvs__watch_stop(s->paused);
    wrong += close(s->pipe[0]) != 0 || close(s->pipe[1]) != 0;
}

static void visit(void *arg)
{
    (void)station_here(arg);
}

static void test_move__at_random__keeps_order_timers_and_watches(void **state)
{
    (void)state;
    assert_int_equal(kvs__loops_start(LOOPS, NULL), 0);
    for (uint32_t i = 0; i < LOOPS; i++) {
        kvs__loop_run_on(i, station_open, &stations[i]);
    }
    for (uint32_t i = 0; i < LOOPS; i++) {
        while (stations[i].received < 2000 || stations[i].ticks < 10) {
            (void)kvs__loop_move(draw(LOOPS), draw(LOOPS));
            kvs__loop_run_on(i, visit, &stations[i]);
        }
    }
    for (uint32_t i = 0; i < 2 * LOOPS; i++) {
        kvs__loop_run_on(i % LOOPS, i < LOOPS ? station_close : visit, &stations[i % LOOPS]);
    }
    kvs__loops_stop();
    assert_int_equal(wrong, 0);
    for (uint32_t i = 0; i < LOOPS; i++) {
        assert_int_equal(stations[i].sent, stations[(i + 1) % LOOPS].received);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_plan__any_load__is_served_by_few_threads_that_stay),
        cmocka_unit_test(test_plan__work_for_every_processor__gets_them_all),
        cmocka_unit_test(test_plan__second_thread_gains_little__is_rarely_tried),
        cmocka_unit_test(test_plan__even_load_after_vain_trials__does_not_wait_for_them),
        cmocka_unit_test(test_plan__many_threads_on_a_full_machine__leave_no_processor_idle),
        cmocka_unit_test(test_move__at_random__keeps_order_timers_and_watches),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
