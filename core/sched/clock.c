/* SPDX-License-Identifier: MIT
 *
 * Clocks; see sched.h. */
#include <time.h>

#include "sched/sched_private.h"

static uint64_t clock_ns(clockid_t clock)
{
    struct timespec t = {0};

    (void)clock_gettime(clock, &t);
    return (uint64_t)t.tv_sec * 1000000000u + (uint64_t)t.tv_nsec;
}

/* Leases depend on this clock, and CLOCK_MONOTONIC stands still while the machine is suspended. */
uint64_t kvs__mono_ns(void)
{
    return clock_ns(CLOCK_BOOTTIME);
}

uint64_t kvs__processor_ns(void)
{
    return clock_ns(CLOCK_THREAD_CPUTIME_ID);
}

uint64_t kvs__now_ms(void)
{
    return clock_ns(CLOCK_REALTIME) / 1000000u;
}

uint64_t kvs__thread_processor_ns(uint32_t thread)
{
    clockid_t clock;

    return pthread_getcpuclockid(kvs__threads[thread].id, &clock) == 0 ? clock_ns(clock) : 0;
}
