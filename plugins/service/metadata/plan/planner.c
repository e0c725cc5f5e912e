/* SPDX-License-Identifier: MIT
 *
 * Makes plans; see plan.h. It is greedy, and takes the largest partitions first.
 *
 * The *weight* of a replica is its size plus a little, so that empty partitions are spread, too.
 * The *share* of a node is the weight of its replicas divided by its limit. */
#include <stdlib.h>

#include "plan.h"

#define ROOM_ALL       100u /* percent of a limit that a step may fill */
#define ROOM_WITH_REST 90u
#define ROOM_ANY       0u
#define BASE_MAX       1048576.0 /* what an empty replica weighs */
#define BASE_PARTS     256.0     /* and at most this part of the largest limit */
/* Sizes change all the time. So a replica moves only between shares that differ by this factor, and
 * by so many times its own weight. */
#define SHARES_APART  1.02
#define WEIGHTS_APART 1.5
/* A replica that makes its table less even has to close this part of the difference. */
#define GAIN_MIN 0.02

static const struct kvs_mem_tag TAG = {"metadata.plans"};

/* A partition, as it will be after the steps so far. */
struct seat {
    uint32_t table, partition; /* table: the index in the state */
    uint64_t bytes, need;
    double weight;
    struct slots at;
    size_t step;       /* 1 + the index of its last step; 0: it has none */
    uint32_t is_fixed; /* it is being moved, or has no leader to copy from */
    uint8_t lead;      /* the index in `at` of the replica that is to come first */
};

struct planner {
    const struct census *c;
    const struct meta_state *s;
    struct plan *plan;
    struct seat *seats; /* [seat_count] */
    uint32_t *holds;    /* [table_count + 1][node_count]: replicas; at the end leaders */
    uint32_t seat_count;
    uint16_t zones[META_NODE_MAX];
    uint64_t needs[META_NODE_MAX];
    double loads[META_NODE_MAX], limits[META_NODE_MAX];
};

static uint32_t *holds_of(const struct planner *pl, const struct seat *seat)
{
    return pl->holds + (size_t)seat->table * pl->s->node_count;
}

static double share_of(const struct planner *pl, uint32_t slot, double more)
{
    return (pl->loads[slot] + more) / pl->limits[slot];
}

static int is_active(const struct planner *pl, uint32_t slot)
{
    return pl->s->nodes[slot].state == NODE_ACTIVE;
}

/* How many replicas, except that on `without`, are in the zone of `slot`. */
static uint32_t sharing(const struct planner *pl, const struct slots *at, int without,
                        uint32_t slot)
{
    uint32_t n = 0;

    for (uint8_t i = 0; i < at->count; i++) {
        n += at->at[i] != without && pl->zones[at->at[i]] == pl->zones[slot];
    }
    return n;
}

/* ---- steps ----------------------------------------------------------------------------------- */

static void seat_enter(struct planner *pl, const struct seat *seat)
{
    for (uint8_t i = 0; i < seat->at.count; i++) {
        pl->loads[seat->at.at[i]] += seat->weight;
        pl->needs[seat->at.at[i]] += seat->need;
        holds_of(pl, seat)[seat->at.at[i]]++;
    }
}

static void seat_leave(struct planner *pl, const struct seat *seat)
{
    for (uint8_t i = 0; i < seat->at.count; i++) {
        pl->loads[seat->at.at[i]] -= seat->weight;
        pl->needs[seat->at.at[i]] -= seat->need;
        holds_of(pl, seat)[seat->at.at[i]]--;
    }
}

static void step_add(struct planner *pl, struct seat *seat, const struct slots *after)
{
    const struct step step = {
        pl->s->tables[seat->table]->id, seat->partition, seat->bytes, seat->need, seat->at, *after};

    kvs_buf_append(&pl->plan->steps, &step, sizeof step);
    pl->plan->partitions += seat->step == 0;
    seat->step = plan_length(pl->plan);
    seat->at = *after;
}

/* R22: a move that drops such a replica could not end. */
static int is_kept(const struct planner *pl, const struct seat *seat, uint32_t slot)
{
    return state_is_in(&pl->s->tables[seat->table]->partitions[seat->partition], slot, IN_KEPT);
}

static void seat_change(struct planner *pl, struct seat *seat, const struct slots *after)
{
    seat_leave(pl, seat);
    step_add(pl, seat, after);
    seat_enter(pl, seat);
}

static void seat_replace(struct planner *pl, struct seat *seat, uint8_t i, int other)
{
    struct slots after = seat->at;

    after.at[i] = (uint16_t)other;
    seat_change(pl, seat, &after);
}

/* ---- receivers ------------------------------------------------------------------------------- */

struct search {
    int from;      /* the node that gives its replica up; -1: none */
    uint32_t room; /* ROOM_* */
    uint32_t gap;  /* the receiver has so many fewer replicas of the table than `from` */
};

static int has_room(const struct planner *pl, uint32_t slot, uint64_t need, uint32_t room)
{
    uint64_t limit = pl->c->limit[slot];

    return limit == 0 || room == ROOM_ANY ||
           pl->needs[slot] + need <= limit - limit / ROOM_ALL * (ROOM_ALL - room);
}

/* The node in the least used zone, and there the emptiest; -1: none. */
static int receiver(const struct planner *pl, const struct seat *seat, const struct slots *at,
                    struct search how)
{
    const uint32_t *holds = holds_of(pl, seat);
    uint32_t best_sharing = UINT32_MAX;
    double best_share = 0;
    int best = -1;

    for (uint32_t i = 0; i < pl->s->node_count; i++) {
        double share = share_of(pl, i, seat->weight);
        uint32_t n;

        if ((best_sharing == 0 && share >= best_share) || !is_active(pl, i) ||
            (how.gap > 0 && holds[i] + how.gap > holds[how.from]) ||
            !has_room(pl, i, seat->need, how.room) || slots_have(at, i)) {
            continue;
        }
        n = sharing(pl, at, how.from, i);
        if (n < best_sharing || (n == best_sharing && share < best_share)) {
            best = (int)i;
            best_sharing = n;
            best_share = share;
        }
    }
    return best;
}

static void lack_note(struct planner *pl, const struct seat *seat, int slot)
{
    pl->plan->lack_bytes += seat->need > 0 ? seat->need : 1;
    pl->plan->lack_slot = (uint32_t)slot;
}

/* For a replica that an operator has asked for. Notes it if only room is missing. */
static int receiver_needed(struct planner *pl, const struct seat *seat, const struct slots *at,
                           int from)
{
    int slot = receiver(pl, seat, at, (struct search){from, ROOM_ALL, 0});
    int wanted = slot >= 0 ? -1 : receiver(pl, seat, at, (struct search){from, ROOM_ANY, 0});

    if (wanted >= 0) {
        lack_note(pl, seat, wanted);
    }
    return slot;
}

/* ---- what jobs ask for ----------------------------------------------------------------------- */

static void vacate(struct planner *pl, uint32_t slot, int is_needed)
{
    for (struct seat *seat = pl->seats; seat < pl->seats + pl->seat_count; seat++) {
        for (uint8_t i = 0; !seat->is_fixed && i < seat->at.count; i++) {
            int other =
                seat->at.at[i] != slot || seat->at.count == META_SLOT_MAX || is_kept(pl, seat, slot)
                    ? -1
                : is_needed
                    ? receiver_needed(pl, seat, &seat->at, (int)slot)
                    : receiver(pl, seat, &seat->at, (struct search){(int)slot, ROOM_WITH_REST, 0});

            if (other >= 0) {
                seat_replace(pl, seat, i, other);
            }
        }
    }
}

/* Never the leader; one that is not in sync, then one that shares its zone, then the fullest. */
static uint8_t least_needed(const struct planner *pl, const struct meta_partition *p,
                            const struct slots *at)
{
    uint32_t most = 0;
    uint8_t found = 0;

    for (uint8_t i = 0; i < at->count; i++) {
        uint16_t slot = at->at[i];
        uint32_t spare =
            (state_is_in(p, slot, IN_ISR) ? 0 : META_SLOT_MAX) + sharing(pl, at, -1, slot);

        if (slot != p->leader &&
            (spare > most ||
             (spare == most && share_of(pl, slot, 0) > share_of(pl, at->at[found], 0)))) {
            most = spare;
            found = i;
        }
    }
    return found;
}

static void resize(struct planner *pl, struct seat *seat, uint32_t factor)
{
    const struct meta_table *t = pl->s->tables[seat->table];
    struct slots after = seat->at;
    int slot = 0;

    while (after.count > factor) {
        uint8_t i = least_needed(pl, &t->partitions[seat->partition], &after);

        memmove(&after.at[i], &after.at[i + 1], (size_t)(--after.count - i) * sizeof *after.at);
        after.at[after.count] = 0;
    }
    while (after.count < factor && (slot = receiver_needed(pl, seat, &after, -1)) >= 0) {
        after.at[after.count++] = (uint16_t)slot;
    }
    if (after.count != seat->at.count &&
        !state_drops_kept(&t->partitions[seat->partition], after.at, after.count)) {
        seat_change(pl, seat, &after);
    }
}

static void replicate(struct planner *pl, uint32_t table_id, uint32_t factor)
{
    for (struct seat *seat = pl->seats; seat < pl->seats + pl->seat_count; seat++) {
        if (!seat->is_fixed && pl->s->tables[seat->table]->id == table_id) {
            resize(pl, seat, factor);
        }
    }
}

/* The operator has chosen the replicas and the leader, so nothing else in the plan changes them. */
static void reassign(struct planner *pl, const struct meta_job *job)
{
    struct slots after = {.count = job->target_count};
    struct seat *seat = pl->seats;

    while (seat < pl->seats + pl->seat_count &&
           (seat->partition != job->partition || pl->s->tables[seat->table]->id != job->table)) {
        seat++;
    }
    if (seat == pl->seats + pl->seat_count || seat->is_fixed) {
        return;
    }
    seat->is_fixed = 1;
    memcpy(after.at, job->target, sizeof after.at);
    for (uint8_t i = 0; i < after.count; i++) {
        if (!slots_have(&seat->at, after.at[i]) &&
            !has_room(pl, after.at[i], seat->need, ROOM_ALL)) {
            lack_note(pl, seat, after.at[i]);
            return;
        }
    }
    seat_change(pl, seat, &after);
}

/* ---- new tables ------------------------------------------------------------------------------ */

/* What the nodes have free for a new table to grow into, once the one that it replaces is gone. */
static void spares_count(struct planner *pl, uint32_t replaced_id, double *ret_spares)
{
    for (struct seat *seat = pl->seats; seat < pl->seats + pl->seat_count; seat++) {
        for (uint8_t i = 0; pl->s->tables[seat->table]->id == replaced_id && i < seat->at.count;
             i++) {
            pl->loads[seat->at.at[i]] -= seat->weight;
        }
    }
    for (uint32_t i = 0; i < pl->s->node_count; i++) {
        double spare = pl->limits[i] - (pl->c->limit[i] == 0 ? 0 : pl->loads[i]);

        ret_spares[i] = spare < 1 ? 1 : spare;
    }
}

/* A node with room, then in the least used zone, then with the least of the table for its spare
 * memory, as seats in a parliament are allotted; -1: none. */
static int founder(const struct planner *pl, const struct seat *seat, const struct draft *draft,
                   const double *spares)
{
    uint32_t best_rank = UINT32_MAX;
    double best_part = 0;
    int best = -1;

    for (uint32_t i = 0; i < pl->s->node_count; i++) {
        double part = (holds_of(pl, seat)[i] + 0.5) / spares[i];
        uint32_t rank;

        if (!is_active(pl, i) || draft->is_shunned[i] || slots_have(&seat->at, i)) {
            continue;
        }
        rank = (has_room(pl, i, seat->need, ROOM_ALL) ? 0 : META_SLOT_MAX) +
               sharing(pl, &seat->at, -1, i);
        if (rank != best_rank  ? rank < best_rank
            : part < best_part ? 1
                               : part <= best_part && pl->loads[i] < pl->loads[best]) {
            best = (int)i;
            best_rank = rank;
            best_part = part;
        }
    }
    return best;
}

static void found(struct planner *pl, const struct draft *draft)
{
    uint32_t parents;
    const uint64_t *sizes = census_sizes(pl->c, draft->table_id, &parents);
    double spares[META_NODE_MAX];

    spares_count(pl, draft->table_id, spares);
    for (uint32_t i = 0; i < draft->partitions; i++) {
        struct seat seat = {.table = pl->s->table_count};
        struct step step;
        int slot = 0;

        seat.bytes = seat.need = draft->bytes / draft->partitions;
        if (sizes != NULL) {
            seat.bytes = sizes[i * parents / draft->partitions] * parents / draft->partitions;
            seat.need = draft->evicts ? 0 : seat.bytes;
        }
        while (seat.at.count < draft->factor && (slot = founder(pl, &seat, draft, spares)) >= 0) {
            if (!has_room(pl, (uint32_t)slot, seat.need, ROOM_ALL)) {
                lack_note(pl, &seat, slot);
            }
            seat.at.at[seat.at.count++] = (uint16_t)slot;
        }
        seat_enter(pl, &seat);
        step =
            (struct step){.partition = i, .bytes = seat.bytes, .need = seat.need, .after = seat.at};
        kvs_buf_append(&pl->plan->steps, &step, sizeof step);
    }
}

json_t *plan_placement(const struct plan *p)
{
    json_t *list = json_array();

    for (size_t i = 0; i < plan_length(p); i++) {
        const struct slots *at = &plan_step(p, i)->after;

        (void)json_array_append_new(list, slots_json(at->at, at->count));
    }
    return list;
}

/* ---- balancing ------------------------------------------------------------------------------- */

/* The passes of a balance. The first ones cost the fewest bytes, and keep tables even. */
static const struct pass {
    uint32_t is_for_zones, gap, is_above_mean;
} PASSES[] = {{1, 0, 0}, {0, 2, 1}, {0, 1, 1}, {0, 0, 1}, {0, 2, 0}, {0, 1, 0}, {0, 0, 0}};

static int evens_out(const struct planner *pl, const struct seat *seat, uint32_t from, uint32_t to)
{
    double half = seat->weight * WEIGHTS_APART / 2;
    double is = share_of(pl, from, 0), other = share_of(pl, to, 0);

    return is > other * SHARES_APART && share_of(pl, from, -half) > share_of(pl, to, half) &&
           (holds_of(pl, seat)[from] > holds_of(pl, seat)[to] ||
            seat->weight / pl->limits[from] >= (is - other) * GAIN_MIN);
}

/* Passes one replica on, from the fullest node that can. Only nodes above `floor` give. */
static int pass_replica(struct planner *pl, struct seat *seat, const struct pass *pass,
                        double floor)
{
    int at = -1, to = -1;

    for (uint8_t i = 0; i < seat->at.count && seat->at.count < META_SLOT_MAX; i++) {
        uint16_t from = seat->at.at[i];
        uint32_t before = sharing(pl, &seat->at, from, from), after;
        int other;

        if (!is_active(pl, from) || is_kept(pl, seat, from) ||
            (pass->is_for_zones ? before == 0 : share_of(pl, from, 0) <= floor) ||
            (at >= 0 && share_of(pl, from, 0) <= share_of(pl, seat->at.at[at], 0))) {
            continue;
        }
        other = receiver(pl, seat, &seat->at, (struct search){from, ROOM_WITH_REST, pass->gap});
        after = other < 0 ? UINT32_MAX : sharing(pl, &seat->at, from, (uint32_t)other);
        if (after < before || (after == before && !pass->is_for_zones &&
                               evens_out(pl, seat, from, (uint32_t)other))) {
            at = i;
            to = other;
        }
    }
    if (at >= 0) {
        seat_replace(pl, seat, (uint8_t)at, to);
    }
    return at >= 0;
}

static int pass_run(struct planner *pl, const struct pass *pass)
{
    double load = 0, limit = 0, least = -1, floor;
    int moved = 0;

    for (uint32_t i = 0; i < pl->s->node_count; i++) {
        if (is_active(pl, i)) {
            load += pl->loads[i];
            limit += pl->limits[i];
            least = least < 0 || share_of(pl, i, 0) < least ? share_of(pl, i, 0) : least;
        }
    }
    floor = pass->is_above_mean && limit > 0 ? load / limit : least * SHARES_APART;
    for (struct seat *seat = pl->seats; seat < pl->seats + pl->seat_count; seat++) {
        moved |= !seat->is_fixed && pass_replica(pl, seat, pass, floor);
    }
    return moved && !pl->plan->steps.failed;
}

static void balance(struct planner *pl)
{
    for (int moved = 1; moved;) {
        moved = 0;
        for (size_t i = 0; i < KVS_ARRAY_COUNT(PASSES); i++) {
            while (pass_run(pl, &PASSES[i])) {
                moved = 1;
            }
        }
    }
}

/* ---- leaders --------------------------------------------------------------------------------- */

/* Makes the replica whose node leads least the preferred leader, if that evens out its table, or
 * all tables without harm to its own. */
static int pass_lead(struct planner *pl, struct seat *seat, uint32_t *all)
{
    uint32_t *own = holds_of(pl, seat);
    uint16_t first = seat->at.at[seat->lead], best = first;
    uint8_t at = 0;

    for (uint8_t i = 0; i < seat->at.count; i++) {
        uint16_t slot = seat->at.at[i];

        if (is_active(pl, slot) &&
            (own[slot] != own[best] ? own[slot] < own[best] : all[slot] < all[best])) {
            best = slot;
            at = i;
        }
    }
    if (own[first] <= own[best] + 1 && (own[first] <= own[best] || all[first] <= all[best] + 1)) {
        return 0;
    }
    own[first]--;
    all[first]--;
    own[best]++;
    all[best]++;
    seat->lead = at;
    return 1;
}

/* A new preferred leader costs no further step if the partition moves anyway. */
static void lead_enter(struct planner *pl, struct seat *seat)
{
    struct slots after = seat->at;

    after.at[0] = seat->at.at[seat->lead];
    after.at[seat->lead] = seat->at.at[0];
    if (seat->step == 0) {
        step_add(pl, seat, &after);
    } else {
        plan_step(pl->plan, seat->step - 1)->after = after;
    }
}

/* Without a balance, only partitions that move anyway get other leaders. A lead may be passed back
 * to where it was, so the steps are made at the end. */
static void spread_leads(struct planner *pl, int balances)
{
    uint32_t all[META_NODE_MAX] = {0};

    memset(pl->holds, 0, (size_t)pl->s->table_count * pl->s->node_count * sizeof *pl->holds);
    for (struct seat *seat = pl->seats; seat < pl->seats + pl->seat_count; seat++) {
        holds_of(pl, seat)[seat->at.at[0]]++;
        all[seat->at.at[0]]++;
    }
    for (int moved = 1; moved;) {
        moved = 0;
        for (struct seat *seat = pl->seats; seat < pl->seats + pl->seat_count; seat++) {
            moved |= !seat->is_fixed && (balances || seat->step != 0) && pass_lead(pl, seat, all);
        }
    }
    for (struct seat *seat = pl->seats; seat < pl->seats + pl->seat_count; seat++) {
        if (seat->lead != 0 && !pl->plan->steps.failed) {
            lead_enter(pl, seat);
        }
    }
}

/* ---- the whole plan -------------------------------------------------------------------------- */

static int by_size(const void *a, const void *b)
{
    const struct seat *x = a, *y = b;

    if (x->bytes != y->bytes) {
        return x->bytes > y->bytes ? -1 : 1;
    }
    return x->table != y->table ? (x->table > y->table) - (x->table < y->table)
                                : (x->partition > y->partition) - (x->partition < y->partition);
}

/* A node without a limit counts like the largest. Returns the weight of an empty replica. */
static double limits_take(struct planner *pl)
{
    double largest = 0;

    for (uint32_t i = 0; i < pl->s->node_count; i++) {
        largest = (double)pl->c->limit[i] > largest ? (double)pl->c->limit[i] : largest;
    }
    for (uint32_t i = 0; i < pl->s->node_count; i++) {
        largest = is_active(pl, i) && pl->c->limit[i] == 0 && largest < BASE_MAX * BASE_PARTS
                      ? BASE_MAX * BASE_PARTS
                      : largest;
    }
    for (uint32_t i = 0; i < pl->s->node_count; i++) {
        pl->limits[i] = pl->c->limit[i] != 0 ? (double)pl->c->limit[i] : largest + 1;
    }
    return largest / BASE_PARTS < BASE_MAX ? largest / BASE_PARTS + 1 : BASE_MAX;
}

/* Running moves count as complete. */
static void seat_take(struct planner *pl, struct seat *seat, double base)
{
    const struct meta_table *t = pl->s->tables[seat->table];
    const struct meta_partition *p = &t->partitions[seat->partition];

    seat->need = census_need(t, seat->bytes);
    seat->weight = (double)seat->bytes + base;
    seat->is_fixed = p->target_count > 0 || p->leader < 0;
    seat->at.count = state_final_count(p);
    memcpy(seat->at.at, p->target_count > 0 ? p->target : p->replicas, sizeof seat->at.at);
    for (uint8_t r = 0; r < p->replica_count; r++) {
        pl->needs[p->replicas[r]] -= seat->need;
    }
    seat_enter(pl, seat);
}

static void seats_take(struct planner *pl)
{
    const struct census *c = pl->c;
    double base = limits_take(pl);

    (void)zones_number(pl->s, pl->zones);
    census_needs(c, pl->s, pl->needs);
    for (uint32_t i = 0; i < pl->s->node_count; i++) {
        pl->loads[i] += (double)c->planned[i] * base;
    }
    for (uint32_t k = 0; k < pl->s->table_count; k++) {
        for (uint32_t i = c->first[k]; i < c->first[k + 1]; i++) {
            pl->seats[i] =
                (struct seat){.table = k, .partition = i - c->first[k], .bytes = c->bytes[i]};
            seat_take(pl, &pl->seats[i], base);
        }
    }
    qsort(pl->seats, pl->seat_count, sizeof *pl->seats, by_size);
}

static void job_plan(struct planner *pl, const struct meta_job *job, int may_repair)
{
    const struct meta_table *t = state_table_by_id(pl->s, job->table);
    uint32_t slot;

    if (job->kind == JOB_REPLICATE && t != NULL) {
        replicate(pl, t->id, t->spec.replication_factor);
    } else if (state_node(pl->s, job->node, &slot) != NULL &&
               (job->kind == JOB_REMOVE || may_repair)) {
        vacate(pl, slot, job->kind == JOB_REMOVE);
    }
}

static void wishes_plan(struct planner *pl, const struct wish *wish)
{
    const struct meta_state *s = pl->s;
    int may_repair = !zones_in_outage(s), balances = wish->balances != 0;

    if (wish->repairs >= 0 && may_repair) {
        vacate(pl, (uint32_t)wish->repairs, 0);
    }
    for (uint32_t i = 0; i < s->job_count; i++) {
        if (state_runs_guided(&s->jobs[i]) && s->jobs[i].kind == JOB_REASSIGN) {
            reassign(pl, &s->jobs[i]);
        }
    }
    for (uint32_t i = 0; i < s->job_count; i++) {
        if (state_runs_guided(&s->jobs[i])) {
            balances |= s->jobs[i].kind == JOB_BALANCE;
            job_plan(pl, &s->jobs[i], may_repair);
        }
    }
    if (wish->draft.table_id != 0) {
        replicate(pl, wish->draft.table_id, wish->draft.factor);
    }
    if (balances) {
        balance(pl);
    }
    spread_leads(pl, balances);
}

int plan_make(const struct census *c, const struct wish *wish, struct plan *ret)
{
    const struct meta_state *s = &c->state;
    uint32_t count = c->first[s->table_count];
    size_t seats_size = (count + 1) * sizeof(struct seat);
    size_t holds_size = (((size_t)s->table_count + 1) * s->node_count + 1) * sizeof(uint32_t);
    struct planner pl = {.c = c, .s = s, .plan = ret, .seat_count = count};

    *ret = (struct plan){0};
    kvs_buf_init(&ret->steps, s->host, &TAG);
    pl.seats = kvs_alloc(s->host, &TAG, seats_size);
    pl.holds = kvs_calloc(s->host, &TAG, holds_size);
    if (pl.seats != NULL && pl.holds != NULL) {
        seats_take(&pl);
        if (wish->draft.partitions > 0) {
            found(&pl, &wish->draft);
        } else {
            wishes_plan(&pl, wish);
        }
    }
    kvs_free(s->host, &TAG, pl.seats, seats_size);
    kvs_free(s->host, &TAG, pl.holds, holds_size);
    return pl.seats == NULL || pl.holds == NULL || ret->steps.failed ? KVS_ENOMEM : 0;
}
