/* SPDX-License-Identifier: MIT
 *
 * Internal declarations of kvsctl bench. load/load.h chooses the operations and keys, and counts
 * latencies. */
#ifndef CTL_BENCH_H
#define CTL_BENCH_H

#include "frame/ctl.h"
#include "load/load.h"

/* ---- report.c -------------------------------------------------------------------------------- */

struct measured {
    struct histogram reads, writes;
    uint64_t errors;
    char first_error[200];
    double seconds;
    uint64_t late; /* open loop: requests that were due but not sent */
    uint64_t rate;
};

void report_live(struct ctl *ctl, const struct measured *m, double at, double of);
void report_text(struct ctl *ctl, const struct measured *m);
void report_json(const struct measured *m, json_t *take_settings);

#endif
