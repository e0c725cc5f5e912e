/* SPDX-License-Identifier: MIT
 *
 * R26: leader L lends its lease to follower F, which then answers pages. A state is invalid if F
 * would answer while a write can be committed without it.
 *
 * F can leave the ISR in four ways: L removes it, its server is fenced, a move drops it, or L is
 * replaced by a leader that removes it. lease.c has shown when the leases of servers end, so here
 * they are simply counted down. */
#include "loans.h"

#define LEASE   3 /* ticks */
#define AGE_MAX (LEASE + 1)

enum loan_variant loan_wrong;

/* Times are stored as the ticks that are left, and ages as ticks + 1. */
struct loans {
    uint8_t leader_lease, follower_lease;
    uint8_t lent, loan; /* as L and F see it */
    uint8_t asked;      /* the age of F's fetch; 0: there is none */
    uint8_t waited;     /* the age of the fetch at L; 0: it has not arrived */
    uint8_t granted;    /* the response is on its way, with a loan of so many ticks + 1 */
    uint8_t is_removing, is_moving, is_fenced;
    uint8_t replaced; /* the age of L's successor; 0: L leads */
    uint8_t knows;    /* F's map shows the move, or that it was fenced */
    uint8_t is_out;   /* writes no longer wait for F */
    uint8_t zero[3];
};
_Static_assert(sizeof(struct loans) % 8 == 0, "it is hashed by words");

struct turn {
    const struct loans *s;
    search_take *take;
    void *arg;
};

static void take(const struct turn *t, struct loans next, const char *text)
{
    t->take(t->arg, &next, text, 0, 0);
}

static uint8_t less(uint8_t left)
{
    return (uint8_t)(left - (left > 0));
}

static uint8_t older(uint8_t age, int max)
{
    return (uint8_t)(age + (age > 0 && age <= max));
}

static void try_time(const struct turn *t)
{
    struct loans next = *t->s;

    next.leader_lease = less(next.leader_lease);
    next.follower_lease = less(next.follower_lease);
    next.lent = less(next.lent);
    next.loan = less(next.loan);
    next.replaced = older(next.replaced, LEASE);
    next.asked = older(next.asked, AGE_MAX);
    next.waited = older(next.waited, AGE_MAX);
    if (next.asked > AGE_MAX) {
        next.asked = next.waited = next.granted = 0; /* the fetch times out */
    }
    take(t, next, "a tick passes");
}

static void try_leases(const struct turn *t)
{
    const struct loans *s = t->s;
    struct loans next = *s;
    int has_news = s->is_moving || (s->is_fenced && loan_wrong != LOAN_ANY_MAP);

    if (s->replaced == 0) {
        next.leader_lease = LEASE;
        take(t, next, "L's lease is renewed");
    }
    if (!has_news || s->knows) {
        next = *s;
        next.follower_lease = LEASE;
        take(t, next, "F's lease is renewed");
    }
    if (s->is_moving || s->is_fenced) {
        next = *s;
        next.knows = 1;
        take(t, next, "F gets the newest map");
    }
}

/* The loan counts from the arrival of the fetch. */
static void try_lending(const struct turn *t)
{
    const struct loans *s = t->s;
    struct loans next = *s;
    uint8_t ticks = loan_wrong == LOAN_WHOLE ? LEASE : s->leader_lease;

    if (s->leader_lease > 0 && (!s->is_removing || loan_wrong == LOAN_WHILE_REMOVING)) {
        next.lent = ticks;
        next.granted = (uint8_t)(s->waited + ticks);
        take(t, next, "L responds with a loan");
    }
}

static void try_fetch(const struct turn *t)
{
    const struct loans *s = t->s;
    struct loans next = *s;
    int left = s->granted - (loan_wrong == LOAN_FROM_ANSWER ? 1 : s->asked);

    if (s->asked == 0) {
        next.asked = 1;
        take(t, next, "F fetches");
    } else if (s->waited == 0) {
        next.waited = 1;
        take(t, next, "the fetch reaches L");
    } else if (s->granted == 0) {
        try_lending(t);
    } else {
        next.asked = next.waited = next.granted = 0;
        next.loan = left > s->loan ? (uint8_t)left : s->loan;
        take(t, next, "the response reaches F");
    }
}

/* ---- leaving the ISR ------------------------------------------------------------------------- */

static void try_removal(const struct turn *t)
{
    const struct loans *s = t->s;
    struct loans next = *s;

    if (s->is_removing) {
        next.is_out = 1;
        take(t, next, "the metadata service accepts the smaller ISR");
    } else if (s->lent == 0 || loan_wrong == LOAN_NOT_AWAITED) {
        next.is_removing = 1;
        take(t, next, "L proposes to remove F from the ISR");
    }
}

static void try_fencing(const struct turn *t)
{
    struct loans next = *t->s;

    if (t->s->follower_lease == 0) {
        next.is_fenced = next.is_out = 1;
        take(t, next, "F's server is fenced");
    }
}

static void try_move(const struct turn *t)
{
    const struct loans *s = t->s;
    struct loans next = *s;

    if (!s->is_moving) {
        next.is_moving = 1;
        take(t, next, "a move begins");
    } else if (s->knows || s->follower_lease == 0 || loan_wrong == LOAN_MOVE_AT_ONCE) {
        next.is_out = 1;
        take(t, next, "the move drops F");
    }
}

/* R14: a new leader keeps a replica that has not fetched for longer than a lease. */
static void try_successor(const struct turn *t)
{
    const struct loans *s = t->s;
    struct loans next = *s;

    if (s->replaced == 0) {
        next.replaced = 1;
        take(t, next, "another replica is elected, and neither L nor F learns that");
    } else if (s->replaced > LEASE) {
        next.is_out = 1;
        take(t, next, "the new leader removes F, because it does not fetch");
    }
}

/* ---- the model ------------------------------------------------------------------------------- */

static void steps(const void *state, search_take *out, void *arg)
{
    const struct turn t = {.s = state, .take = out, .arg = arg};

    try_time(&t);
    try_leases(&t);
    try_fetch(&t);
    try_removal(&t);
    try_fencing(&t);
    try_move(&t);
    try_successor(&t);
}

static void keep(void *state)
{
    (void)state;
}

static const char *broken(const void *state, uint64_t chance)
{
    const struct loans *s = state;
    int reads = s->loan > 0 && !s->knows && (s->follower_lease > 0 || loan_wrong == LOAN_ALONE);

    (void)chance;
    return reads && s->is_out ? "F may answer a page without a write that was acknowledged" : NULL;
}

static void show(const void *state)
{
    (void)state; /* the texts of the steps are enough */
}

static const struct loans FIRST = {0};

const struct model LOAN_MODEL = {.size = sizeof FIRST,
                                 .first = &FIRST,
                                 .steps = steps,
                                 .forget = keep,
                                 .order = keep,
                                 .broken = broken,
                                 .show = show};
