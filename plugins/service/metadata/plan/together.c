/* SPDX-License-Identifier: MIT
 *
 * Places the partitions of several new tables whose sizes are known; see plan.h.
 *
 * The first attempt spreads each table evenly, largest partitions first. Further ones take the
 * emptiest nodes, and vary the order. Each ends by relieving the fullest node, with moves and
 * exchanges. The first that leaves all nodes room is taken, or else the best. */
#include <stdlib.h>
#include <string.h>

#include "plan.h"

#define ROOMY        0.8 /* of a limit */
#define ATTEMPTS     64u
#define EFFORT_MAX   200000000u /* candidates that are looked at */
#define NO_LIMIT     1e15
#define EMPTY_WEIGHT 256.0 /* so that empty partitions are spread, too */

static const struct kvs_mem_tag TAG = {"metadata.plans"};

struct trial {
    struct parcel *parcel;
    double weight, rank;
    struct slots at;
};

struct packer {
    const struct census *c;
    struct trial *trials, *end;
    uint16_t *holds; /* [tables][node_count] */
    uint64_t effort;
    uint16_t zones[META_NODE_MAX];
    double limits[META_NODE_MAX], before[META_NODE_MAX], loads[META_NODE_MAX];
};

static double share_of(const struct packer *p, uint32_t slot, double more)
{
    return (p->loads[slot] + more) / p->limits[slot];
}

static int may_take(const struct packer *p, const struct trial *t, uint32_t slot)
{
    return p->c->state.nodes[slot].state == NODE_ACTIVE && !slots_have(&t->at, slot);
}

/* How many replicas, except that on `without`, are in the zone of `slot`. */
static uint32_t sharing(const struct packer *p, const struct trial *t, uint32_t without,
                        uint32_t slot)
{
    uint32_t n = 0;

    for (uint8_t i = 0; i < t->at.count; i++) {
        n += t->at.at[i] != without && p->zones[t->at.at[i]] == p->zones[slot];
    }
    return n;
}

enum style { EVEN, TIGHT, TIGHT_ACROSS_ZONES };

/* Returns 0 if no node is left. */
static int replica_add(struct packer *p, struct trial *t, enum style style)
{
    uint16_t *holds = p->holds + (size_t)t->parcel->table * p->c->state.node_count;
    uint32_t best = 0, best_rank = UINT32_MAX;
    double best_cost = 0;

    for (uint32_t i = 0; i < p->c->state.node_count; i++, p->effort++) {
        double spare = p->limits[i] - p->loads[i], share = share_of(p, i, t->weight);
        double cost = style == EVEN ? (holds[i] + 0.5) / (spare < 1 ? 1 : spare) : share;
        uint32_t rank =
            style == TIGHT_ACROSS_ZONES && share > ROOMY ? META_SLOT_MAX : sharing(p, t, i, i);

        if (may_take(p, t, i) && (rank != best_rank ? rank < best_rank : cost < best_cost)) {
            best = i;
            best_rank = rank;
            best_cost = cost;
        }
    }
    if (best_rank != UINT32_MAX) {
        t->at.at[t->at.count++] = (uint16_t)best;
        p->loads[best] += t->weight;
        holds[best]++;
    }
    return best_rank != UINT32_MAX;
}

/* ---- relieving ------------------------------------------------------------------------------- */

/* Only nodes that get something count. */
static double peak_of(const struct packer *p, uint32_t *ret_slot)
{
    double peak = 0;

    for (uint32_t i = 0; i < p->c->state.node_count; i++) {
        if (p->loads[i] > p->before[i] && share_of(p, i, 0) > peak) {
            peak = share_of(p, i, 0);
            *ret_slot = i;
        }
    }
    return peak;
}

static int may_move(struct packer *p, const struct trial *t, uint32_t from, uint32_t to)
{
    p->effort++;
    return slots_have(&t->at, from) && may_take(p, t, to) &&
           sharing(p, t, from, to) <= sharing(p, t, from, from);
}

static void move(struct packer *p, struct trial *t, uint32_t from, uint32_t to)
{
    for (uint8_t i = 0; i < t->at.count; i++) {
        t->at.at[i] = t->at.at[i] == from ? (uint16_t)to : t->at.at[i];
    }
    p->loads[from] -= t->weight;
    p->loads[to] += t->weight;
}

/* Passes a replica on, if need be for a smaller one. */
static int pass(struct packer *p, struct trial *t, uint32_t full, uint32_t other)
{
    double least = p->limits[full] / 1000,
           room = share_of(p, full, -least) * p->limits[other] - p->loads[other];
    struct trial *back = t->weight < room ? NULL : p->trials;

    if (room <= 0 || !may_move(p, t, full, other)) {
        return 0;
    }
    while (back != NULL && !(may_move(p, back, other, full) && t->weight - back->weight > least &&
                             t->weight - back->weight < room)) {
        if (++back == p->end) {
            return 0;
        }
    }
    move(p, t, full, other);
    if (back != NULL) {
        move(p, back, other, full);
    }
    return 1;
}

static int relieve(struct packer *p, uint32_t full)
{
    for (struct trial *t = p->trials; t < p->end && p->effort < EFFORT_MAX; t++) {
        for (uint32_t i = 0; slots_have(&t->at, full) && i < p->c->state.node_count; i++) {
            if (pass(p, t, full, i)) {
                return 1;
            }
        }
    }
    return 0;
}

/* ---- attempts -------------------------------------------------------------------------------- */

static int by_rank(const void *a, const void *b)
{
    const struct trial *x = a, *y = b;

    return x->rank > y->rank   ? -1
           : x->rank < y->rank ? 1
                               : (x->parcel > y->parcel) - (x->parcel < y->parcel);
}

/* Returns the share of the fullest node. */
static double attempt(struct packer *p, uint32_t number)
{
    uint32_t noise = number, full = 0;

    memcpy(p->loads, p->before, sizeof p->loads);
    for (struct trial *t = p->trials; t < p->end; t++) {
        noise = (uint32_t)(noise * UINT64_C(1664525) + 1013904223u);
        t->rank = t->weight * (number < 2 ? 1 : 1 + (double)noise / UINT32_MAX);
        t->at = (struct slots){0};
    }
    qsort(p->trials, (size_t)(p->end - p->trials), sizeof *p->trials, by_rank);
    for (struct trial *t = p->trials; t < p->end; t++) {
        while (t->at.count < t->parcel->factor &&
               replica_add(p, t,
                           number == 0         ? EVEN
                           : number < ATTEMPTS ? TIGHT
                                               : TIGHT_ACROSS_ZONES)) {
        }
    }
    while (peak_of(p, &full) > ROOMY && relieve(p, full)) {
    }
    return peak_of(p, &full);
}

/* Zones are given up only for data that would not fit otherwise. */
static double attempts_run(struct packer *p)
{
    double best = 0;

    for (uint32_t n = 0;
         n < 2 * ATTEMPTS && (n == 0 || best > (n < ATTEMPTS ? ROOMY : PARCELS_FULL)); n++) {
        double peak = n < 2 || n == ATTEMPTS || p->effort < EFFORT_MAX ? attempt(p, n) : best;

        if (n == 0 || (peak < best && (n < ATTEMPTS || peak <= PARCELS_FULL))) {
            best = peak;
            for (struct trial *t = p->trials; t < p->end; t++) {
                t->parcel->at = t->at;
            }
        }
    }
    return best;
}

static void nodes_take(struct packer *p)
{
    const struct meta_state *s = &p->c->state;
    uint64_t needs[META_NODE_MAX];

    (void)zones_number(s, p->zones);
    census_needs(p->c, s, needs);
    for (uint32_t i = 0; i < s->node_count; i++) {
        p->limits[i] = p->c->limit[i] == 0 ? NO_LIMIT : (double)p->c->limit[i];
        p->before[i] = (double)needs[i];
    }
}

int plan_together(const struct census *c, struct parcels *all)
{
    const struct kvs_host *host = c->state.host;
    size_t trials_size = (all->count + 1) * sizeof(struct trial);
    size_t holds_size = (all->table_count * c->state.node_count + 1) * sizeof(uint16_t);
    struct packer p = {.c = c,
                       .trials = kvs_calloc(host, &TAG, trials_size),
                       .holds = kvs_calloc(host, &TAG, holds_size)};
    int rc = p.trials == NULL || p.holds == NULL ? KVS_ENOMEM : 0;

    nodes_take(&p);
    /* If full indexes cannot fit, they have fewer entries, or nothing helps. */
    for (int quarters = 4; rc == 0 && quarters >= 0; quarters--) {
        int has_indexes = 0;

        p.end = p.trials;
        for (struct parcel *x = all->at; x < all->at + all->count; x++) {
            *p.end++ = (struct trial){
                .parcel = x,
                .weight = (double)x->bytes + (double)x->index_bytes * quarters / 4 + EMPTY_WEIGHT};
            has_indexes |= x->index_bytes > 0;
        }
        memset(p.holds, 0, holds_size);
        all->peak = attempts_run(&p);
        if (all->peak <= PARCELS_FULL || !has_indexes) {
            break;
        }
    }
    kvs_free(host, &TAG, p.trials, trials_size);
    kvs_free(host, &TAG, p.holds, holds_size);
    return rc;
}
