/* SPDX-License-Identifier: MIT
 *
 * Measures how busy the loops are, and moves them as plan.c decides; see sched.h. */
#include <stdatomic.h>

#include "base/processors.h"
#include "obs/metrics.h"
#include "sched/plan.h"

/* In percent of one processor. The gap between the first two keeps work from going back and
 * forth. */
#define ENOUGH_PERCENT    70u
#define SATURATED_PERCENT 90u
#define SECOND_PERCENT    150u /* with less than this for all loops, a second one cannot help */

static _Atomic uint32_t loads[KVS__LOOP_MAX];
static uint64_t measured_ns, used_ns[KVS__LOOP_MAX], busy_ns[KVS__LOOP_MAX];
static uint64_t idle_ns = UINT64_MAX; /* UINT64_MAX: it was not read last time */
static struct kvs__plan plan;
static struct kvs_metric_ref *threads_used;

void kvs__load_init(void)
{
    static const struct kvs_metric THREADS =
        KVS_METRIC("kvs_loop_threads", GAUGE, "", "Threads that run event loops.",
                   "It follows the load. If it stays at node.threads, more processors may help.");

    kvs__plan_init(&plan, kvs__loop_count());
    threads_used = kvs__metric(&THREADS, "");
    kvs__metric_set(threads_used, plan.count);
}

uint32_t kvs__load_of(uint64_t used_percent, uint64_t available_percent)
{
    if (used_percent < ENOUGH_PERCENT || available_percent < SECOND_PERCENT) {
        return KVS_LOOP_TAKES_MORE;
    }
    return used_percent < SATURATED_PERCENT ? KVS_LOOP_HAS_ENOUGH : KVS_LOOP_NEEDS_HELP;
}

uint32_t kvs__loop_load(uint32_t loop)
{
    return atomic_load_explicit(&loads[loop], memory_order_relaxed);
}

/* Divides the processor time of each thread among its loops. Returns the sum. */
static uint32_t used_measure(uint64_t percent_ns, uint32_t *ret_used)
{
    uint64_t own_ns[KVS__LOOP_MAX], all_ns[KVS__LOOP_MAX] = {0}, percent[KVS__LOOP_MAX] = {0};
    uint32_t count = plan.count, sum = 0;

    for (uint32_t i = 0; i < count; i++) {
        uint64_t before_ns = used_ns[i];

        used_ns[i] = kvs__thread_processor_ns(i);
        percent[i] = (used_ns[i] - before_ns) / percent_ns;
        own_ns[i] = kvs__loop_busy_ns(i) - busy_ns[i];
        busy_ns[i] += own_ns[i];
        all_ns[plan.thread[i]] += own_ns[i];
    }
    for (uint32_t i = 0; i < count; i++) {
        uint32_t t = plan.thread[i];

        /* The last loop of a thread gets what rounding has left. */
        ret_used[i] =
            (uint32_t)(all_ns[t] == 0 ? percent[t]
                                      : (percent[t] * own_ns[i] + all_ns[t] / 2) / all_ns[t]);
        percent[t] -= ret_used[i];
        all_ns[t] -= own_ns[i];
        sum += ret_used[i];
    }
    return sum;
}

/* The file is long on large machines, so it is read only while it matters. If the system does not
 * tell, there is assumed to be room. */
static uint32_t idle_measure(uint64_t percent_ns, int matters)
{
    uint64_t before_ns = idle_ns;

    idle_ns = matters ? kvs__processors_idle_ns("/proc/stat") : UINT64_MAX;
    if (idle_ns == UINT64_MAX) {
        return SECOND_PERCENT;
    }
    return idle_ns < before_ns ? 0 : (uint32_t)((idle_ns - before_ns) / percent_ns);
}

static void loops_place(void)
{
    uint32_t threads = 0;

    for (uint32_t i = 0; i < plan.count; i++) {
        threads += plan.thread[i] == i;
#ifdef __SANITIZE_THREAD__ /* it finds races only between threads */
        (void)kvs__loop_move(i, (uint32_t)((i + measured_ns / 1000000000u) % plan.count));
#else
        (void)kvs__loop_move(i, plan.thread[i]);
#endif
    }
    kvs__metric_set(threads_used, threads);
}

void kvs__load_measure(int may_share)
{
    uint64_t now_ns = kvs__mono_ns(), percent_ns = (now_ns - measured_ns) / 100;
    uint32_t used[KVS__LOOP_MAX] = {0}, sum, idle;

    if (percent_ns * 100 < KVS__LOAD_PERIOD_MS * UINT64_C(1000000) / 2) {
        return;
    }
    measured_ns = now_ns;
    sum = used_measure(percent_ns, used);
    idle = idle_measure(percent_ns, sum >= ENOUGH_PERCENT);
    for (uint32_t i = 0; i < plan.count; i++) {
        atomic_store_explicit(&loads[i], kvs__load_of(used[i], sum + idle), memory_order_relaxed);
    }
    if (may_share) {
        kvs__plan_step(&plan, used, idle);
        loops_place();
    }
}
