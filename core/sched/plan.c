/* SPDX-License-Identifier: MIT
 *
 * Which loops share a thread; see plan.h. */
#include "sched/plan.h"

/* In percent of one processor. */
#define SATURATED  85u
#define EASY       70u  /* what one thread does with time to spare */
#define WORTH_TWO  140u /* what two threads must use to do more than one */
#define WORTH_HALF 10u  /* the least for which a thread competes for a processor */
#define OTHER_LOAD 25u  /* with so much more to gain, or idle, the last trial says nothing */
#define NO_GAIN    UINT32_MAX

#define CALM_STEPS 4u
#define PAUSE_MIN  8u /* a step with an idle processor counts so many times */
#define PAUSE_MAX  128u
#define NONE       KVS__LOOP_MAX

void kvs__plan_init(struct kvs__plan *p, uint32_t count)
{
    *p = (struct kvs__plan){.count = count, .pause = PAUSE_MIN};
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

/* Divides the loops of a thread evenly. Returns what the lighter half uses. */
static uint32_t halve(const struct kvs__plan *p, uint32_t thread, const uint32_t *used,
                      uint64_t ret_halves[2])
{
    uint64_t rest = loops_of(p, thread);
    uint32_t sums[2] = {0};

    ret_halves[0] = ret_halves[1] = 0;
    while (rest != 0) {
        uint32_t loop = heaviest(rest, used), half = sums[1] < sums[0];

        sums[half] += used[loop];
        ret_halves[half] |= UINT64_C(1) << loop;
        rest &= ~ret_halves[half];
    }
    return sums[0] < sums[1] ? sums[0] : sums[1];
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

/* Joins the lightest threads as long as one would do. Returns whether it has joined any. */
static int join(struct kvs__plan *p, uint32_t *sums, uint32_t idle)
{
    for (int has_joined = 0;; has_joined = 1) {
        uint32_t a = lightest(p, sums, NONE), b = lightest(p, sums, a), sum;

        if (a == NONE || b == NONE) {
            return has_joined;
        }
        sum = sums[a] + sums[b];
        idle += sum > 100 ? sum - 100 : 0; /* what one thread cannot use */
        if (sum >= (idle < EASY ? WORTH_TWO : EASY)) {
            return has_joined;
        }
        share(p, loops_of(p, a) | loops_of(p, b));
        sums[p->thread[a]] = sum;
    }
}

/* The most that a split could take from a saturated thread; NO_GAIN if none is saturated. */
static uint32_t gain_of(const struct kvs__plan *p, const uint32_t *sums, const uint32_t *used)
{
    uint32_t most = NO_GAIN;
    uint64_t halves[2];

    for (uint32_t i = 0; i < p->count; i++) {
        if (sums[i] >= SATURATED) {
            uint32_t gain = halve(p, i, used, halves);

            most = most == NO_GAIN || gain > most ? gain : most;
        }
    }
    return most;
}

/* Splits the saturated threads, if some have been so for the whole pause. */
static void relieve(struct kvs__plan *p, const uint32_t *sums, const uint32_t *used, uint32_t idle)
{
    int is_crowded = idle < EASY;
    uint32_t gain = gain_of(p, sums, used), least = is_crowded ? WORTH_HALF : 1;
    uint64_t halves[2];

    if (gain == NO_GAIN) {
        p->pressed /= 2;
        p->pause -= p->pause > PAUSE_MIN;
        return;
    }
    if (gain > p->tried_gain + OTHER_LOAD || (!is_crowded && idle > p->tried_idle + OTHER_LOAD)) {
        p->pause = PAUSE_MIN;
    }
    if (p->pressed < p->pause) {
        p->pressed += is_crowded ? 1 : PAUSE_MIN;
    }
    for (uint32_t i = 0; i < p->count && p->pressed >= p->pause; i++) {
        if (sums[i] >= SATURATED && halve(p, i, used, halves) >= least) {
            share(p, halves[0]);
            share(p, halves[1]);
            p->is_trial = 1;
            p->tried_gain = gain;
            p->tried_idle = idle;
        }
    }
}

void kvs__plan_step(struct kvs__plan *p, const uint32_t *used, uint32_t idle)
{
    uint32_t sums[KVS__LOOP_MAX] = {0}, joined_sums[KVS__LOOP_MAX];
    struct kvs__plan joined = *p;
    int can_join;

    for (uint32_t i = 0; i < p->count; i++) {
        sums[p->thread[i]] += used[i];
    }
    memcpy(joined_sums, sums, sizeof sums);
    can_join = join(&joined, joined_sums, idle);
    p->calm = can_join ? p->calm + 1 : 0;
    if (p->is_trial) {
        uint32_t longer = p->pause * 4;

        p->pause = !can_join ? PAUSE_MIN : longer < PAUSE_MAX ? longer : PAUSE_MAX;
        p->calm = can_join ? CALM_STEPS : 0;
        p->is_trial = 0;
    }
    if (p->calm >= CALM_STEPS) {
        memcpy(p->thread, joined.thread, sizeof p->thread);
        p->calm = p->pressed = 0;
    } else {
        relieve(p, sums, used, idle);
    }
}
