/* SPDX-License-Identifier: MIT
 *
 * The fake host, with one thread, a fake clock and a seed; see kvs/mock.h.
 *
 * If several loops have tasks, or queues have work, a random number decides which of them runs
 * next, so each seed is a different schedule. Time only passes when nothing is ready. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "mock_private.h"

#define START_MS 1700000000000u

void mock_stop_test(const char *why)
{
    (void)fprintf(stderr, "mock: %s\n", why);
    abort();
}

void *mock_need(void *memory)
{
    if (memory == NULL) {
        mock_stop_test("out of memory");
    }
    return memory;
}

int mock_fault(struct kvs_mock *m, struct fault *f)
{
    if (f->countdown == 0 || (f->countdown > 1 && f->countdown-- > 0)) {
        return 0;
    }
    m->fired = 1;
    if (f->once) {
        f->countdown = 0;
    }
    return 1;
}

void mock_push(struct kvs_mock *m, struct task_list *list, struct kvs_task *task)
{
    m->waiting++;
    task->next = NULL;
    if (list->head == NULL) {
        list->head = task;
    } else {
        list->tail->next = task;
    }
    list->tail = task;
}

static struct kvs_task *pop(struct kvs_mock *m, struct task_list *list)
{
    struct kvs_task *task = list->head;

    if (task != NULL) {
        m->waiting--;
        list->head = task->next;
    }
    return task;
}

void mock_returned(struct kvs_mock *m)
{
    struct kvs_task *task;

    while ((task = pop(m, &m->after)) != NULL) {
        task->run(task);
    }
}

/* ---- log, clock, random ---------------------------------------------------------------------- */

KVS_PRINTF(4, 5)
static void mock_log(void *ctx, uint32_t level, const char *event, const char *fmt, ...)
{
    static const char *const NAMES[] = {"error", "warn", "info", "debug"};
    const struct kvs_mock *m = ctx;
    char text[1024];
    va_list args;

    va_start(args, fmt);
    /* Format the text even if it is not printed, so that sanitizers check the arguments. */
    (void)vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    if (getenv("KVS_MOCK_LOG") != NULL) {
        (void)fprintf(stderr, "%9.3f %s %s %s %s\n", (double)m->now_ns / 1e9, m->node_id,
                      NAMES[level & 3], event, text);
    }
}

static uint64_t mock_now_ms(void *ctx)
{
    const struct kvs_mock *m = ctx;

    return (uint64_t)((int64_t)(m->now_ns / 1000000u) + m->wall_offset_ms);
}

static uint64_t mock_mono_ns(void *ctx)
{
    const struct kvs_mock *m = ctx;

    return m->now_ns;
}

static void mock_random_bytes(void *ctx, void *buf, size_t len)
{
    struct kvs_mock *m = ctx;
    uint8_t *p = buf;

    while (len-- > 0) {
        *p++ = (uint8_t)kvs_random_next(&m->rng);
    }
}

/* ---- loops, timers, queues ------------------------------------------------------------------- */

static uint64_t later(uint64_t ns, uint64_t ms)
{
    return ms > (UINT64_MAX - ns) / 1000000u ? UINT64_MAX : ns + ms * 1000000u;
}

static void loop_check(const struct kvs_mock *m, uint32_t loop)
{
    if (loop >= m->loop_count) {
        mock_stop_test("a loop that does not exist");
    }
}

static uint32_t mock_loop_current(void *ctx)
{
    const struct kvs_mock *m = ctx;

    return m->current;
}

static void mock_post(void *ctx, uint32_t loop, struct kvs_task *task)
{
    struct kvs_mock *m = ctx;

    loop_check(m, loop);
    mock_push(m, &m->tasks[loop], task);
}

static void mock_defer(void *ctx, struct kvs_task *task)
{
    struct kvs_mock *m = ctx;

    if (m->current == KVS_LOOP_NONE) {
        mock_stop_test("defer outside a loop");
    }
    mock_push(m, &m->deferred[m->current], task);
}

static void mock_run_on(void *ctx, uint32_t loop, void (*fn)(void *arg), void *arg)
{
    struct kvs_mock *m = ctx;

    loop_check(m, loop);
    if (m->current != KVS_LOOP_NONE) {
        mock_stop_test("run_on from a loop: a loop that waits for another may wait forever");
    }
    m->current = loop;
    m->depth++;
    fn(arg);
    mock_returned(m);
    m->depth--;
    m->current = KVS_LOOP_NONE;
}

static void timer_insert(struct kvs_mock *m, struct kvs_timer *t)
{
    struct kvs_timer **at = &m->timers;

    while (*at != NULL && (*at)->due_ns <= t->due_ns) {
        at = &(*at)->next;
    }
    t->next = *at;
    *at = t;
}

static struct kvs_timer *mock_timer_start(void *ctx, uint64_t delay_ms, uint64_t period_ms,
                                          void (*fn)(void *arg), void *arg)
{
    struct kvs_mock *m = ctx;
    struct kvs_timer *t;

    if (m->current == KVS_LOOP_NONE) {
        mock_stop_test("timer outside a loop");
    }
    t = mock_need(calloc(1, sizeof *t));
    t->due_ns = later(m->now_ns, delay_ms);
    t->period_ns = later(0, period_ms);
    t->loop = m->current;
    t->fn = fn;
    t->arg = arg;
    timer_insert(m, t);
    return t;
}

static void timer_remove(struct kvs_timer **at)
{
    struct kvs_timer *timer = *at;

    *at = timer->next;
    free(timer);
}

static void mock_timer_stop(void *ctx, struct kvs_timer *timer)
{
    struct kvs_mock *m = ctx;

    for (struct kvs_timer **at = &m->timers; *at != NULL; at = &(*at)->next) {
        if (*at == timer) {
            if (m->current != timer->loop) {
                mock_stop_test("stop of a timer of another loop");
            }
            timer_remove(at);
            return;
        }
    }
    if (timer != NULL) {
        mock_stop_test("stop of a timer that does not run");
    }
}

static int mock_watch_start(void *ctx, int fd, uint32_t events,
                            void (*fn)(void *arg, uint32_t events), void *arg,
                            struct kvs_watch **ret_watch, struct kvs_error *err)
{
    (void)ctx;
    (void)fd;
    (void)events;
    (void)fn;
    (void)arg;
    (void)ret_watch;
    return kvs_err(err, KVS_ENOTSUP, "the fake host has no descriptors");
}

static void mock_watch_modify(void *ctx, struct kvs_watch *watch, uint32_t events)
{
    (void)ctx;
    (void)watch;
    (void)events;
}

static void mock_watch_stop(void *ctx, struct kvs_watch *watch)
{
    (void)ctx;
    (void)watch;
}

static int mock_queue_new(void *ctx, const char *name, uint32_t dedicated,
                          struct kvs_queue **ret_queue, struct kvs_error *err)
{
    struct kvs_mock *m = ctx;

    (void)dedicated;
    if (mock_fault(m, &m->fail_alloc)) {
        return kvs_err(err, KVS_ENOMEM, "queue '%s': out of memory", name);
    }
    for (uint32_t i = 0; i < MOCK_QUEUE_MAX; i++) {
        if (m->queues[i] == NULL) {
            m->queues[i] = mock_need(calloc(1, sizeof *m->queues[i]));
            m->queues[i]->mock = m;
            *ret_queue = m->queues[i];
            return 0;
        }
    }
    return kvs_err(err, KVS_ETOOMANY, "too many queues");
}

static void work_done(struct kvs_task *task)
{
    struct kvs_work *w = KVS_CONTAINER_OF(task, struct kvs_work, task);

    w->done(w);
}

static void queue_step(struct kvs_queue *q)
{
    struct kvs_work *w = KVS_CONTAINER_OF(pop(q->mock, &q->work), struct kvs_work, task);
    /* Read `done` first: if it is NULL, run may free the work. */
    void (*done)(struct kvs_work * work) = w->done;
    struct kvs_mock *m = q->mock;
    uint32_t before = m->current;

    m->current = KVS_LOOP_NONE;
    m->depth++;
    w->run(w);
    if (done != NULL && w->reply_loop == KVS_LOOP_NONE) {
        done(w);
    } else if (done != NULL) {
        w->task.run = work_done;
        mock_post(m, w->reply_loop, &w->task);
    }
    m->depth--;
    m->current = before;
}

static void mock_queue_submit(void *ctx, struct kvs_queue *queue, struct kvs_work *work)
{
    (void)ctx;
    mock_push(queue->mock, &queue->work, &work->task);
}

static void mock_queue_free(void *ctx, struct kvs_queue *queue)
{
    struct kvs_mock *m = ctx;

    if (queue == NULL) {
        return;
    }
    while (queue->work.head != NULL) {
        queue_step(queue);
    }
    for (uint32_t i = 0; i < MOCK_QUEUE_MAX; i++) {
        if (m->queues[i] == queue) {
            m->queues[i] = NULL;
        }
    }
    free(queue);
}

void kvs_mock_work_time(struct kvs_mock *m, uint64_t max_ns)
{
    m->work_ns = max_ns;
}

/* Whether the next work of a queue can run. The time that work takes passes before it runs, so that
 * all its effects appear at once, at the end. */
static int queue_ready(struct kvs_mock *m, struct kvs_queue *q)
{
    if (q == NULL || q->work.head == NULL) {
        return 0;
    }
    if (m->work_ns == 0) {
        return 1;
    }
    if (q->ready_ns == 0) {
        q->ready_ns = m->now_ns + kvs_random_next(&m->rng) % m->work_ns;
    }
    if (q->ready_ns > m->now_ns) {
        return 0;
    }
    q->ready_ns = 0;
    return 1;
}

static uint64_t queues_due(const struct kvs_mock *m)
{
    uint64_t due = UINT64_MAX;

    for (uint32_t i = 0; i < MOCK_QUEUE_MAX && m->work_ns != 0 && m->waiting > 0; i++) {
        const struct kvs_queue *q = m->queues[i];

        if (q != NULL && q->work.head != NULL && q->ready_ns < due) {
            due = q->ready_ns;
        }
    }
    return due;
}

/* ---- running --------------------------------------------------------------------------------- */

static void round_end(struct kvs_mock *m, uint32_t loop)
{
    struct kvs_task *task;

    while ((task = pop(m, &m->deferred[loop])) != NULL) {
        task->run(task);
        mock_returned(m);
    }
}

static void loop_turn(struct kvs_mock *m, uint32_t loop)
{
    uint64_t burst = kvs_random_next(&m->rng) % 4;
    uint32_t before = m->current;
    struct kvs_task *task;

    m->current = loop;
    m->depth++;
    do {
        task = pop(m, &m->tasks[loop]);
        if (task != NULL) {
            task->run(task);
            mock_returned(m);
        }
    } while (task != NULL && burst-- > 0);
    round_end(m, loop);
    m->depth--;
    m->current = before;
}

/* Runs one thing that is ready. Returns 0 if there is none. */
static int step(struct kvs_mock *m)
{
    uint32_t sources = m->loop_count + MOCK_QUEUE_MAX,
             first = (uint32_t)(kvs_random_next(&m->rng) % sources);
    uint32_t i = first;

    if (m->stalled++ == MOCK_STALL_EVENT_MAX) {
        mock_stop_test("each event causes another one, so time cannot pass");
    }
    if (m->waiting == 0) {
        return 0;
    }
    do {
        if (i < m->loop_count && (m->tasks[i].head != NULL || m->deferred[i].head != NULL)) {
            loop_turn(m, i);
            return 1;
        }
        if (i >= m->loop_count && queue_ready(m, m->queues[i - m->loop_count])) {
            queue_step(m->queues[i - m->loop_count]);
            return 1;
        }
        i = i + 1 == sources ? 0 : i + 1;
    } while (i != first);
    return 0;
}

static int fire_timer(struct kvs_mock *m, uint64_t until_ns)
{
    struct kvs_timer *t = m->timers;
    uint64_t work_due = queues_due(m), due = t == NULL ? UINT64_MAX : t->due_ns;
    uint32_t before = m->current, loop;
    void (*fn)(void *arg);
    void *arg;

    if (work_due <= until_ns && work_due < due) {
        kvs_mock_advance(m, work_due); /* a queue is ready before the next timer */
        return 1;
    }
    if (t == NULL || due > until_ns) {
        return 0;
    }
    kvs_mock_advance(m, due);
    fn = t->fn;
    arg = t->arg;
    loop = t->loop;
    m->timers = t->next;
    if (t->period_ns == 0) {
        free(t);
    } else {
        t->due_ns += t->period_ns;
        timer_insert(m, t);
    }
    m->current = loop;
    m->depth++;
    fn(arg);
    mock_returned(m);
    round_end(m, loop);
    m->depth--;
    m->current = before;
    return 1;
}

uint64_t kvs_mock_run(struct kvs_mock *m, uint64_t ms)
{
    uint64_t until = later(m->now_ns, ms), n = 0;

    m->stalled = 0;
    while (step(m) || fire_timer(m, until)) {
        n++;
    }
    m->now_ns = until > m->now_ns ? until : m->now_ns;
    return n;
}

void kvs_mock_run_until(struct kvs_mock *m, const int *flag)
{
    uint64_t until = later(m->now_ns, MOCK_WAIT_MS_MAX);

    m->stalled = 0;
    while (*flag == 0) {
        if (!step(m) && !fire_timer(m, until)) {
            mock_stop_test("run_until: nothing is left to run, or a day has passed");
        }
    }
}

int kvs_mock_step(struct kvs_mock *m)
{
    int ran;

    if (setjmp(m->cut) != 0) {
        m->turning = 0;
        m->depth = 0;
        m->current = KVS_LOOP_NONE;
        return KVS_MOCK_CUT;
    }
    m->turning = 1;
    ran = step(m) || fire_timer(m, m->now_ns);
    m->turning = 0;
    return ran;
}

uint64_t kvs_mock_due(const struct kvs_mock *m)
{
    uint64_t due = queues_due(m);

    return m->timers != NULL && m->timers->due_ns < due ? m->timers->due_ns : due;
}

void kvs_mock_advance(struct kvs_mock *m, uint64_t now_ns)
{
    if (now_ns > m->now_ns) {
        m->now_ns = now_ns;
        m->stalled = 0;
    }
}

void kvs_mock_enter(struct kvs_mock *m, uint32_t loop)
{
    if (loop != KVS_LOOP_NONE) {
        loop_check(m, loop);
    }
    m->current = loop;
}

void kvs_mock_wall_jump(struct kvs_mock *m, int64_t ms)
{
    m->wall_offset_ms += ms;
}

static KVS_NORETURN void mock_panic(void *ctx, const char *file, int line, const char *what)
{
    (void)ctx;
    (void)fprintf(stderr, "mock: panic: %s at %s:%d\n", what, file, line);
    abort();
}

/* ---- life cycle ------------------------------------------------------------------------------ */

static void table_fill(struct kvs_mock *m)
{
    m->host = (struct kvs_host){
        .size = sizeof m->host,
        .abi_major = KVS_ABI_MAJOR,
        .abi_minor = KVS_ABI_MINOR,
        .ctx = m,
        .node_id = m->node_id,
        .rack = "",
        .data_dir = "/nonexistent",
        .version = "mock",
        .loop_count = m->loop_count,
        .log_level = &m->log_level,
        .fs = &m->fs,
        .log = mock_log,
        .now_ms = mock_now_ms,
        .clock_zero_ms = &m->clock_zero_ms,
        .clock_latest_ms = &m->clock_latest_ms,
        .mono_ns = mock_mono_ns,
        .random = mock_random_bytes,
        .loop_current = mock_loop_current,
        .post = mock_post,
        .defer = mock_defer,
        .run_on = mock_run_on,
        .timer_start = mock_timer_start,
        .timer_stop = mock_timer_stop,
        .watch_start = mock_watch_start,
        .watch_modify = mock_watch_modify,
        .watch_stop = mock_watch_stop,
        .queue_new = mock_queue_new,
        .queue_submit = mock_queue_submit,
        .queue_free = mock_queue_free,
        .panic = mock_panic,
    };
    mock_memory_fill(m);
    mock_disk_fill(m);
    mock_registry_fill(m);
    mock_request_fill(m);
    mock_ask_fill(m);
    mock_waits_fill(m);
    mock_process_fill(m);
}

struct kvs_mock *kvs_mock_new(const struct kvs_mock_conf *conf)
{
    struct kvs_mock *m = mock_need(calloc(1, sizeof *m));

    m->rng = conf->seed;
    m->loop_count = conf->loop_count == 0 ? 1 : conf->loop_count;
    m->current = KVS_LOOP_NONE;
    m->log_level = conf->log_level;
    m->now_ns = 1000000000u;
    m->wall_offset_ms = (int64_t)(conf->start_ms == 0 ? START_MS : conf->start_ms) - 1000;
    (void)snprintf(m->node_id, sizeof m->node_id, "%s",
                   conf->node_id == NULL ? "mock-1" : conf->node_id);
    if (m->loop_count > MOCK_LOOP_MAX) {
        mock_stop_test("too many loops");
    }
    table_fill(m);
    return m;
}

const struct kvs_host *kvs_mock_host(struct kvs_mock *m)
{
    return &m->host;
}

void kvs_mock_keys(struct kvs_mock *m, const struct kvs_keys *keys)
{
    m->host.keys = keys;
}

static void forget_running(struct kvs_mock *m)
{
    while (m->timers != NULL) {
        timer_remove(&m->timers);
    }
    for (uint32_t i = 0; i < MOCK_QUEUE_MAX; i++) {
        free(m->queues[i]);
        m->queues[i] = NULL;
    }
    memset(m->tasks, 0, sizeof m->tasks);
    memset(m->deferred, 0, sizeof m->deferred);
    m->after = (struct task_list){0};
    m->waiting = 0;
    mock_waits_forget(m);
}

/* Counts the resources that a plugin should have released, and prints them. */
static uint32_t running_held(const struct kvs_mock *m)
{
    uint32_t held = 0;

    for (const struct kvs_timer *t = m->timers; t != NULL; t = t->next) {
        (void)fprintf(stderr, "mock: a timer of loop %u still runs\n", t->loop);
        held++;
    }
    for (uint32_t i = 0; i < MOCK_QUEUE_MAX; i++) {
        if (m->queues[i] != NULL) {
            (void)fprintf(stderr, "mock: a queue was not freed\n");
            held++;
        }
    }
    if (m->files != NULL) {
        (void)fprintf(stderr, "mock: a file is still open\n");
        held++;
    }
    return held;
}

uint32_t kvs_mock_leaks(const struct kvs_mock *m)
{
    return mock_memory_held(m) + running_held(m);
}

void kvs_mock_crash(struct kvs_mock *m, uint64_t seed)
{
    if (m->depth > 0) {
        mock_stop_test("a crash from inside an event: let it return first");
    }
    m->rng ^= seed * 0x9e3779b97f4a7c15u;
    m->current = KVS_LOOP_NONE;
    forget_running(m);
    mock_asks_forget(m);
    mock_metrics_free(m);
    m->plugin_count = 0;
    m->condition_count = 0;
    m->answer_count = 0;
    m->fail_point = NULL;
    m->cut_io = 0;
    m->clock_zero_ms = KVS_CLOCK_OWN;
    m->clock_latest_ms = 0;
    m->fail_io.countdown = m->fail_alloc.countdown = m->fail_sync.countdown = 0;
    mock_disk_crash(m);
    mock_memory_forget(m);
}

void kvs_mock_free(struct kvs_mock *m)
{
    uint32_t held;

    if (m == NULL) {
        return;
    }
    held = kvs_mock_leaks(m);
    mock_request_free(m);
    mock_asks_forget(m);
    forget_running(m);
    mock_metrics_free(m);
    mock_disk_free(m);
    mock_memory_forget(m);
    free(m);
    if (held > 0) {
        mock_stop_test("a plugin did not release everything that it allocated");
    }
}
