/* SPDX-License-Identifier: MIT
 *
 * Which loops share a thread; see plan.h. */
#include "sched/plan.h"

/* In percent of one processor. */
#define SATURATED  85u
#define EASY       70u  /* what one thread does with time to spare */
#define WORTH_TWO  125u /* what two threads must use to do more than one */
#define WORTH_HALF 10u  /* the least for which a thread competes for a processor */

#define CALM_STEPS 4u
#define PAUSE_MAX  16u
#define NONE       KVS__LOOP_MAX

void kvs__plan_init(struct kvs__plan *p, uint32_t count)
{
    *p = (struct kvs__plan){.count = count};
    for (uint32_t i = 0; i < count; i++) {
        p->thread[i] = i;
    }
}

static uint64_t loops_of(const struct kvs__plan *p, uint32_t thread)
{
    uint64_t set = 0;

    for (uint32_t i = 0; i < p->count; i++) {
        set |= (uint64_t)(p->thread[i] == thread) << i;
    }
    return set;
}

static void share(struct kvs__plan *p, uint64_t set)
{
    for (uint64_t rest = set; rest != 0; rest &= rest - 1) {
        p->thread[__builtin_ctzll(rest)] = (uint32_t)__builtin_ctzll(set);
    }
}

static uint32_t heaviest(uint64_t set, const uint32_t *used)
{
    uint32_t best = (uint32_t)__builtin_ctzll(set);

    for (; set != 0; set &= set - 1) {
        uint32_t i = (uint32_t)__builtin_ctzll(set);

        best = used[i] > used[best] ? i : best;
    }
    return best;
}

/* Divides the loops of a thread evenly, unless one half would use less than `least`. */
static uint32_t split(struct kvs__plan *p, uint32_t thread, const uint32_t *used, uint32_t least)
{
    uint64_t rest = loops_of(p, thread), halves[2] = {0};
    uint32_t sums[2] = {0};

    while (rest != 0) {
        uint32_t loop = heaviest(rest, used), half = sums[1] < sums[0];

        sums[half] += used[loop];
        halves[half] |= UINT64_C(1) << loop;
        rest &= ~halves[half];
    }
    if (sums[0] < least || sums[1] < least) {
        return 0;
    }
    share(p, halves[0]);
    share(p, halves[1]);
    return 1;
}

static uint32_t lightest(const struct kvs__plan *p, const uint32_t *sums, uint32_t except)
{
    uint32_t best = NONE;

    for (uint32_t i = 0; i < p->count; i++) {
        if (p->thread[i] == i && i != except && (best == NONE || sums[i] < sums[best])) {
            best = i;
        }
    }
    return best;
}

/* Joins the lightest threads as long as two use less than `limit`. Returns whether any do. */
static int join(struct kvs__plan *p, uint32_t *sums, uint32_t limit)
{
    for (int has_joined = 0;; has_joined = 1) {
        uint32_t a = lightest(p, sums, NONE), b = lightest(p, sums, a);

        if (a == NONE || b == NONE || sums[a] + sums[b] >= limit) {
            return has_joined;
        }
        share(p, loops_of(p, a) | loops_of(p, b));
        sums[p->thread[a]] = sums[a] + sums[b];
    }
}

void kvs__plan_step(struct kvs__plan *p, const uint32_t *used, uint32_t idle)
{
    uint32_t sums[KVS__LOOP_MAX] = {0}, joined_sums[KVS__LOOP_MAX];
    struct kvs__plan joined = *p;
    int is_crowded = idle < EASY, can_join;

    for (uint32_t i = 0; i < p->count; i++) {
        sums[p->thread[i]] += used[i];
    }
    memcpy(joined_sums, sums, sizeof sums);
    can_join = join(&joined, joined_sums, is_crowded ? WORTH_TWO : EASY);
    p->calm = can_join ? p->calm + 1 : 0;
    if (p->is_trial) {
        uint32_t longer = p->last_pause * 2 + 2;

        p->pause = p->last_pause = !can_join ? 0 : longer < PAUSE_MAX ? longer : PAUSE_MAX;
        p->calm = can_join ? CALM_STEPS : 0;
        p->is_trial = 0;
    }
    if (p->calm >= CALM_STEPS) {
        memcpy(p->thread, joined.thread, sizeof p->thread);
        p->calm = 0;
    } else if (p->pause > 0) {
        p->pause--;
    } else {
        for (uint32_t i = 0; i < p->count; i++) {
            p->is_trial |= sums[i] >= SATURATED && split(p, i, used, is_crowded ? WORTH_HALF : 1);
        }
    }
}
