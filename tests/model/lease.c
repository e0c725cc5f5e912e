/* SPDX-License-Identifier: MIT
 *
 * R14: node A leads a partition, and answers strong reads while it has a lease. The metadata
 * service may move the leadership to B. The leader of the metadata service, M1, may be separated
 * from the other metadata servers, which then elect M2. A state is invalid if B may acknowledge a
 * write without A while A has a lease.
 *
 * The model takes the worst case: an election needs no time, M1 never notices that it is replaced,
 * and there is always evidence that A is gone. */
#include "lease.h"

/* Times are stored as age in ticks + 1, up to the age where more makes no difference; 0: never. */
struct moments {
    uint8_t cut;              /* M1 was separated */
    uint8_t heard1, heard2;   /* M1 and M2 last heard from A */
    uint8_t beat;             /* A sent the heartbeat in progress */
    uint8_t answered;         /* ... the one whose response is in progress */
    uint8_t held;             /* ... the one from which its lease counts */
    uint8_t moved;            /* the leadership moved to B */
    uint8_t office;           /* M2 began to lead the metadata service */
    uint8_t to;               /* the heartbeat goes to M1 or M2 */
    uint8_t fencing, out;     /* A's fencing is proposed; A left the ISR */
    uint8_t knows, told;      /* map of M1 when it was separated; map in the response */
    uint8_t fencing_when_cut; /* M1 had proposed A's fencing by then */
    uint8_t zero[2];
};
_Static_assert(sizeof(struct moments) % 8 == 0, "it is hashed by words");

const struct lease_times LEASE_DEFAULTS = {
    .lease = 4, .drift = 0, .horizon = 6, .silence = 5, .waiting = 7, .lag = 10};
struct lease_times lease_times;
enum lease_variant lease_wrong;

int lease_times_safe(const struct lease_times *t)
{
    int held = t->lease + t->drift, unconfirmed = t->horizon + t->drift;

    return held < t->silence && unconfirmed < t->waiting && unconfirmed < t->lag;
}

struct turn {
    const struct moments *s;
    search_take *take;
    void *arg;
};

static void take(const struct turn *t, const struct moments *next, const char *text)
{
    t->take(t->arg, next, text, 0, 0);
}

/* ---- time ------------------------------------------------------------------------------------ */

static void older(uint8_t *age, int max)
{
    if (*age > 0 && *age <= max) {
        ++*age;
    }
}

static void try_time(const struct turn *t)
{
    struct moments next = *t->s;
    int useful = lease_times.lease + lease_times.drift + 1;

    older(&next.cut, lease_times.horizon + 1);
    older(&next.office, lease_times.waiting);
    older(&next.heard1, lease_times.silence);
    older(&next.heard2, lease_times.silence);
    older(&next.beat, useful);
    older(&next.answered, useful);
    older(&next.held, useful);
    older(&next.moved, lease_times.lag);
    take(t, &next, "a tick passes");
}

/* ---- the metadata servers -------------------------------------------------------------------- */

static uint8_t map_of(const struct moments *s)
{
    return s->moved > 0 ? 2 : 1;
}

static void try_office(const struct turn *t)
{
    struct moments next = *t->s;

    if (t->s->cut == 0) {
        next.cut = 1;
        next.knows = map_of(t->s);
        next.fencing_when_cut = t->s->fencing;
        take(t, &next, "M1 is separated from the other metadata servers");
    } else if (!t->s->office) {
        next.office = next.heard2 = 1;
        take(t, &next, "M2 leads the metadata service, and restarts all sessions");
    }
}

static void try_fencing(const struct turn *t)
{
    const struct moments *s = t->s;
    struct moments next = *s;
    int heard = s->office ? s->heard2 : s->heard1;

    if (!s->fencing && !s->out && heard > lease_times.silence &&
        (!s->office || s->office > lease_times.waiting)) {
        next.fencing = 1;
        take(t, &next, "A is silent and seems gone: its fencing is proposed");
    }
    if (s->fencing || (lease_wrong == FENCED_AT_ONCE && !s->out)) {
        next = *s;
        next.fencing = 0;
        next.out = next.moved = 1;
        take(t, &next, "A is fenced: it leaves the ISR, and B leads");
    }
}

/* R12, R13, R15: A stays in the ISR until B removes it because it lags. */
static void try_move(const struct turn *t)
{
    const struct moments *s = t->s;
    struct moments next = *s;

    if (s->moved == 0) {
        next.moved = 1;
        take(t, &next, "the leadership moves to B, A is still in the ISR");
    } else if (!s->out && (s->moved > lease_times.lag || lease_wrong == EVICTED_AT_ONCE)) {
        next.out = 1;
        take(t, &next, "B removes A from the ISR, because it lags");
    }
}

/* ---- heartbeats ------------------------------------------------------------------------------ */

static void try_beat(const struct turn *t)
{
    struct moments next = *t->s;

    next.beat = next.to = 1;
    take(t, &next, "A sends a heartbeat to M1");
    next.to = 2;
    take(t, &next, "A sends a heartbeat to M2");
}

/* A node gets no lease while its fencing is proposed but not decided. */
static int refuses(const struct moments *s)
{
    int cut = s->to == 1 && s->cut > 0;

    return lease_wrong != WHILE_FENCING &&
           (cut ? s->fencing_when_cut && lease_wrong != FENCING_FORGOTTEN : s->fencing);
}

/* By how many ticks M1 shortens a lease, so that it ends within the horizon. */
static int beyond_horizon(const struct moments *s)
{
    int ticks = s->cut - 1 + lease_times.lease - lease_times.horizon;

    return ticks > 0 && lease_wrong != NO_HORIZON ? ticks : 0;
}

static void try_answer(const struct turn *t)
{
    const struct moments *s = t->s;
    struct moments next = *s;
    int m1_leads = lease_wrong == NO_HORIZON || s->cut <= lease_times.horizon + 1;

    next.beat = next.to = 0;
    take(t, &next, "the heartbeat is lost");
    if (!(s->to == 1 ? m1_leads : s->office) || refuses(s)) {
        return;
    }
    *(s->to == 1 ? &next.heard1 : &next.heard2) = 1;
    next.answered = (uint8_t)(s->beat + (s->to == 1 ? beyond_horizon(s) : 0));
    next.told = s->to == 1 && s->cut > 0 ? s->knows : map_of(s);
    take(t, &next, s->to == 1 ? "M1 answers the heartbeat" : "M2 answers the heartbeat");
}

/* A uses map 1. For partitions that it no longer leads in the newer map, it gets no lease. */
static void try_arrival(const struct turn *t)
{
    const struct moments *s = t->s;
    struct moments next = *s;
    uint8_t since = lease_wrong == FROM_ANSWER ? 1 : s->answered;

    next.answered = next.told = 0;
    if ((s->told == 1 || lease_wrong == ANY_MAP) && (s->held == 0 || since < s->held)) {
        next.held = since;
    }
    take(t, &next, "the answer reaches A");
}

/* ---- the model ------------------------------------------------------------------------------- */

static void steps(const void *state, search_take *out, void *arg)
{
    const struct moments *s = state;
    struct turn t = {.s = s, .take = out, .arg = arg};

    try_time(&t);
    try_office(&t);
    if (s->beat == 0) {
        try_beat(&t);
    } else {
        try_answer(&t);
    }
    if (s->answered > 0) {
        try_arrival(&t);
    }
    if (s->cut == 0 || s->office) { /* otherwise nothing can be agreed on */
        try_fencing(&t);
        try_move(&t);
    }
}

static int lease_lasts(const struct moments *s)
{
    return s->held > 0 && s->held - 1 <= lease_times.lease + lease_times.drift;
}

static void forget(void *state)
{
    struct moments *s = state;

    s->held = lease_lasts(s) ? s->held : 0;
}

static void keep_order(void *state)
{
    (void)state;
}

static const char *broken(const void *state, uint64_t chance)
{
    const struct moments *s = state;

    (void)chance;
    return s->out && lease_lasts(s)
               ? "A may answer a strong read without a write that B acknowledged"
               : NULL;
}

static void show(const void *state)
{
    (void)state; /* the texts of the steps are enough */
}

static const struct moments FIRST = {.heard1 = 1};

const struct model LEASE_MODEL = {.size = sizeof FIRST,
                                  .first = &FIRST,
                                  .steps = steps,
                                  .forget = forget,
                                  .order = keep_order,
                                  .broken = broken,
                                  .show = show};
