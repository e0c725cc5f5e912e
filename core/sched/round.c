/* SPDX-License-Identifier: MIT
 *
 * The rounds of a thread: tasks, wake-ups, and loops that arrive or leave; see sched.h. */
#include <unistd.h>

#include "obs/metrics.h"
#include "obs/panic.h"
#include "sched/sched_private.h"

#define WAKE_DELAY_NS 250000u /* after this time, wake-ups no longer wait for the end of a round */
/* Loops of one thread answer each other within a round: so many times, and for so long. */
#define PASS_MAX  16u
#define PASSES_NS 2000000u

#define REST_NS      50000u    /* a shorter wait between two rounds has found events at once */
#define SATURATED_NS 20000000u /* without a rest */

#define BIT(of) (UINT64_C(1) << (of)->index)

static struct kvs_metric_ref *round_seconds, *crossings, *wakeups;

void kvs__rounds_init(void)
{
    static const struct kvs_metric ROUND = KVS_METRIC(
        "kvs_loop_round_seconds", HISTOGRAM, "seconds", "Duration of a round of an event loop.",
        "New requests can wait this long: rounds above 0.01 s delay them noticeably.");
    static const struct kvs_metric CROSSINGS =
        KVS_METRIC("kvs_loop_crossings_total", COUNTER, "",
                   "Tasks that an event loop has passed to a loop on another thread.",
                   "It rises only while the load needs several threads.");
    static const struct kvs_metric WAKEUPS =
        KVS_METRIC("kvs_loop_wakeups_total", COUNTER, "",
                   "How often a waiting event loop was woken by another thread.",
                   "A wake-up costs more processor time than a read.");

    round_seconds = kvs__metric(&ROUND, "");
    crossings = kvs__metric(&CROSSINGS, "");
    wakeups = kvs__metric(&WAKEUPS, "");
}

static struct loop *first_of(uint64_t set)
{
    return &kvs__loops[__builtin_ctzll(set)];
}

/* ---- waking ---------------------------------------------------------------------------------- */

static void thread_wake(struct thread *t)
{
    static const uint64_t ONE = 1;

    if (atomic_load(&t->waiting) && atomic_load(&t->mail) != 0 && atomic_exchange(&t->waiting, 0)) {
        kvs__metric_add(wakeups, 1);
        (void)!write(t->wake_fd, &ONE, sizeof ONE);
    }
}

static void others_wake(struct thread *t)
{
    for (; t->to_wake != 0; t->to_wake &= t->to_wake - 1) {
        thread_wake(&kvs__threads[__builtin_ctzll(t->to_wake)]);
    }
}

/* Tells the thread of a loop to look at its mailbox, and returns that thread. If the loop is just
 * leaving, its next thread looks anyway. */
static struct thread *announce(struct loop *l)
{
    struct thread *t = atomic_load(&l->thread);

    if ((atomic_load(&t->mail) & BIT(l)) == 0) {
        (void)atomic_fetch_or(&t->mail, BIT(l));
    }
    return t;
}

/* ---- callbacks ------------------------------------------------------------------------------- */

static void list_push(struct task_list *list, struct kvs_task *task)
{
    task->next = NULL;
    *list->tail = task;
    list->tail = &task->next;
}

static struct kvs_task *list_take(struct task_list *list)
{
    struct kvs_task *first = list->first;

    *list = (struct task_list){NULL, &list->first};
    return first;
}

/* Between two rounds. */
static int is_resting(const struct thread *t, uint64_t now_ns)
{
    return now_ns > atomic_load_explicit(&t->turned_ns, memory_order_relaxed) + REST_NS;
}

int kvs__threads_are_saturated(void)
{
    uint64_t now_ns = uv_hrtime();

    for (const struct thread *t = kvs__threads; t < kvs__threads + kvs__loop_count(); t++) {
        uint64_t awake_ns = atomic_load_explicit(&t->awake_ns, memory_order_relaxed);
        int rests =
            atomic_load_explicit(&t->waiting, memory_order_relaxed) && is_resting(t, now_ns);

        if (!rests && now_ns > awake_ns + SATURATED_NS) {
            return 1;
        }
    }
    return 0;
}

/* Charges the time so far to the loop that has run, and turns to another one, or to none. */
static void turn_to(struct thread *t, struct loop *l)
{
    uint64_t now = uv_hrtime();

    if (t->loop != NULL) {
        uint64_t ns = atomic_load_explicit(&t->loop->busy_ns, memory_order_relaxed);

        atomic_store_explicit(&t->loop->busy_ns, ns + now - t->entered_ns, memory_order_relaxed);
    } else {
        t->round_ns = now;
        if (t->has_waited && is_resting(t, now)) {
            atomic_store_explicit(&t->awake_ns, now, memory_order_relaxed);
        }
        /* While the thread works, posts need not wake it. */
        atomic_store_explicit(&t->waiting, 0, memory_order_relaxed);
    }
    t->entered_ns = now;
    t->loop = l;
}

void kvs__callback_begins(struct loop *l)
{
    if (kvs__here->loop != l) {
        turn_to(kvs__here, l);
    }
}

void kvs__callback_returned(void)
{
    struct thread *t = kvs__here;

    while (t->after.first != NULL) {
        for (struct kvs_task *task = list_take(&t->after), *next; task != NULL; task = next) {
            next = task->next;
            task->run(task);
        }
    }
    if (t->to_wake != 0 && uv_hrtime() >= t->wakes_ns) {
        others_wake(t);
    }
}

static void tasks_run(struct loop *l, struct kvs_task *task)
{
    for (struct kvs_task *next; task != NULL; task = next) {
        next = task->next; /* run may free the task */
        kvs__callback_begins(l);
        task->run(task);
        kvs__callback_returned();
    }
}

/* ---- moving ---------------------------------------------------------------------------------- */

static void on_leave(struct kvs_task *task)
{
    kvs__here->leaving |= BIT(KVS_CONTAINER_OF(task, struct loop, leave));
}

int kvs__loop_move(uint32_t loop, uint32_t thread)
{
    struct loop *l = &kvs__loops[loop];

    if (atomic_load(&l->destination) != NULL) {
        return 0;
    }
    if (kvs__loop_thread(loop) == thread) {
        return 1;
    }
    atomic_store(&l->destination, &kvs__threads[thread]);
    l->leave.run = on_leave;
    kvs__loop_post(loop, &l->leave);
    return 0;
}

/* Between two rounds, so nothing of the loop is running or deferred. */
static void leave(struct thread *t, struct loop *l)
{
    kvs__handles_detach(l);
    t->loops &= ~BIT(l);
    atomic_store(&l->thread, atomic_load(&l->destination));
    thread_wake(announce(l));
}

static void arrive(struct thread *t, struct loop *l)
{
    t->loops |= BIT(l);
    atomic_store_explicit(&t->turned_ns, uv_hrtime(), memory_order_relaxed);
    kvs__handles_attach(l);
    (void)uv_timer_again(&t->pulse);
    atomic_store(&l->destination, NULL);
}

/* ---- a round --------------------------------------------------------------------------------- */

static struct kvs_task *mailbox_take(struct loop *l)
{
    struct kvs_task *newest = atomic_exchange(&l->mailbox, NULL), *in_order = NULL;

    while (newest != NULL) {
        struct kvs_task *next = newest->next;

        newest->next = in_order;
        in_order = newest;
        newest = next;
    }
    return in_order;
}

static void mailboxes_run(struct thread *t, uint64_t set)
{
    for (; set != 0; set &= set - 1) {
        struct loop *l = first_of(set);

        (void)atomic_fetch_and(&t->mail, ~BIT(l));
        t->addressed &= ~BIT(l);
        if (atomic_load(&l->thread) != t) {
            continue;
        }
        if ((t->loops & BIT(l)) == 0) {
            arrive(t, l);
        }
        tasks_run(l, mailbox_take(l));
    }
}

/* Runs what the loops of this thread have posted to each other, as one loop would have done it by
 * calls. Those that keep each other busy go on in the next round. */
static void addressed_run(struct thread *t)
{
    while (t->addressed != 0 && t->passes++ < PASS_MAX && t->passes_ns < PASSES_NS) {
        uint64_t began_ns = uv_hrtime();

        mailboxes_run(t, t->addressed);
        t->passes_ns += uv_hrtime() - began_ns;
    }
}

/* What a deferred task defers runs after the tasks that any loop has deferred before. */
static void deferred_run(struct thread *t)
{
    while (t->deferring != 0) {
        uint64_t set = t->deferring;

        for (t->deferring = 0; set != 0; set &= set - 1) {
            tasks_run(first_of(set), list_take(&first_of(set)->deferred));
        }
        addressed_run(t);
    }
}

int kvs__round_finish(void)
{
    struct thread *t = kvs__here;

    t->passes = t->passes_ns = 0;
    mailboxes_run(t, atomic_load(&t->mail));
    addressed_run(t);
    others_wake(t); /* so that they work while this thread writes to its sockets */
    deferred_run(t);
    others_wake(t);
    kvs__newcomers_run(); /* after the responses of this round have been sent */
    deferred_run(t);
    others_wake(t);
    turn_to(t, NULL);
    if (t->entered_ns > t->round_ns) {
        kvs__metric_observe(round_seconds, t->entered_ns - t->round_ns);
    }
    atomic_store_explicit(&t->turned_ns, t->loops == 0 ? 0 : t->entered_ns, memory_order_relaxed);
    for (; t->leaving != 0; t->leaving &= t->leaving - 1) {
        leave(t, first_of(t->leaving));
    }
    /* First announce the wait, then check for mail again. A post does the same in reverse. All four
     * operations are sequentially consistent, so at least one side sees the other. */
    atomic_store(&t->waiting, 1);
    t->has_waited = atomic_load(&t->mail) == 0 && t->newcomers.count == 0;
    if (t->has_waited) {
        return 1;
    }
    atomic_store_explicit(&t->waiting, 0, memory_order_relaxed);
    return 0;
}

/* ---- adding tasks ---------------------------------------------------------------------------- */

void kvs__loop_post(uint32_t loop, struct kvs_task *task)
{
    struct thread *from = kvs__here, *to;
    struct kvs_task *head;
    struct loop *l;

    KVS__ASSERT(loop < kvs__loop_count());
    l = &kvs__loops[loop];
    head = atomic_load_explicit(&l->mailbox, memory_order_relaxed);
    do {
        task->next = head;
    } while (!atomic_compare_exchange_weak(&l->mailbox, &head, task));
    to = announce(l);
    if (from == NULL) {
        thread_wake(to);
    } else if (from != to) {
        from->wakes_ns = from->to_wake == 0 ? uv_hrtime() + WAKE_DELAY_NS : from->wakes_ns;
        from->to_wake |= BIT(to);
        kvs__metric_add(crossings, 1);
    } else if (from->loop != l) {
        from->addressed |= BIT(l);
    }
}

void kvs__loop_defer(struct kvs_task *task)
{
    struct thread *t = kvs__here;

    KVS__ASSERT(t != NULL);
    list_push(&t->loop->deferred, task);
    t->deferring |= BIT(t->loop);
}

void kvs__loop_after(struct kvs_task *task)
{
    KVS__ASSERT(kvs__here != NULL);
    list_push(&kvs__here->after, task);
}
