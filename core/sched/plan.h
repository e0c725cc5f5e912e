/* SPDX-License-Identifier: MIT
 *
 * Decides which loops share a thread. It has no clock and no threads: load.c measures and acts.
 *
 * A saturated thread gives half of its work to a new one. Two threads become one if that has time
 * to spare. Without an idle processor, they also do so if together they use little more than one
 * processor, since their wake-ups eat that up. So a split is a trial, and after each one that was
 * undone, the next waits longer. Without an idle processor it waits much longer, because threads
 * that compete for one delay some requests by a whole time slice. A load that can be divided much
 * more evenly than that of the last trial, or that leaves much more idle, does not wait. */
#ifndef KVS_CORE_PLAN_H
#define KVS_CORE_PLAN_H

#include "sched/sched.h"

struct kvs__plan {
    uint32_t count;                  /* of loops */
    uint32_t thread[KVS__LOOP_MAX];  /* of each loop: the lowest index among those that share it */
    uint32_t is_trial;               /* the last step has split a thread */
    uint32_t tried_gain, tried_idle; /* what the last split has moved; what was idle before it */
    /* In steps: how long two threads could have been one; how long one has been saturated; how long
     * it must be so for a split. */
    uint32_t calm, pressed, pause;
};

/* Gives each loop a thread of its own. */
void kvs__plan_init(struct kvs__plan *p, uint32_t count);
/* `used` by each loop since the last step, and `idle`, are in percent of one processor. */
void kvs__plan_step(struct kvs__plan *p, const uint32_t *used, uint32_t idle);

#endif
