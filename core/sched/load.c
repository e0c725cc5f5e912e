/* SPDX-License-Identifier: MIT
 *
 * How busy the loops are; see sched.h. The main thread measures it, so loops pay nothing for it. */
#include <stdatomic.h>

#include "base/processors.h"
#include "sched/sched.h"

/* In percent of one processor. The gap between the first two keeps work from going back and
 * forth. */
#define ENOUGH_PERCENT    70u
#define SATURATED_PERCENT 90u
#define SECOND_PERCENT    150u /* with less than this for all loops, a second one cannot help */

static _Atomic uint32_t loads[KVS__LOOP_MAX];
static uint64_t measured_ns, used_ns[KVS__LOOP_MAX];
static uint64_t idle_ns = UINT64_MAX; /* UINT64_MAX: it was not read last time */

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

void kvs__load_measure(void)
{
    uint64_t now_ns = kvs__mono_ns(), percent_ns = (now_ns - measured_ns) / 100;
    uint64_t percent[KVS__LOOP_MAX], available = 0, idle_before_ns = idle_ns;
    uint32_t count = kvs__loop_count();
    int is_any_busy = 0;

    if (percent_ns * 100 < KVS__LOAD_PERIOD_MS * UINT64_C(1000000) / 2) {
        return;
    }
    measured_ns = now_ns;
    for (uint32_t i = 0; i < count; i++) {
        uint64_t before_ns = used_ns[i];

        used_ns[i] = kvs__loop_processor_ns(i);
        percent[i] = (used_ns[i] - before_ns) / percent_ns;
        available += percent[i];
        is_any_busy |= percent[i] >= ENOUGH_PERCENT;
    }
    /* That file is long on large machines, so it is read only while it matters. */
    idle_ns = is_any_busy ? kvs__processors_idle_ns("/proc/stat") : UINT64_MAX;
    if (idle_ns == UINT64_MAX) {
        available = SECOND_PERCENT; /* if the system does not tell, assume that there is room */
    } else if (idle_ns >= idle_before_ns) {
        available += (idle_ns - idle_before_ns) / percent_ns;
    }
    for (uint32_t i = 0; i < count; i++) {
        atomic_store_explicit(&loads[i], kvs__load_of(percent[i], available), memory_order_relaxed);
    }
}
