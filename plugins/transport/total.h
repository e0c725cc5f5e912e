/* SPDX-License-Identifier: MIT
 *
 * A total of bytes over all event loops, to compare with a limit.
 *
 * Each loop counts its own share, and the total has only whole steps of that. So small requests
 * write nothing that other loops use. The total is too low by less than a step for each loop. */
#ifndef TRANSPORT_TOTAL_H
#define TRANSPORT_TOTAL_H

#include <stdatomic.h>
#include <stdint.h>

#define TOTAL_STEP (32u << 10)

/* `more` may be negative; the unsigned sums are still correct. */
static inline void total_add(_Atomic uint64_t *total, uint64_t *share, uint64_t more)
{
    uint64_t steps = (*share + more) / TOTAL_STEP - *share / TOTAL_STEP;

    *share += more;
    if (steps != 0) {
        (void)atomic_fetch_add_explicit(total, steps * TOTAL_STEP, memory_order_relaxed);
    }
}

#endif
