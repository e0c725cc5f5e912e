/* SPDX-License-Identifier: MIT
 *
 * R24: the clocks of a minority of the servers jump, ahead or back, by seconds to decades; see
 * cluster.h. They stay wrong when the servers restart. The clients notice an item that ends early
 * or late, and a write that is applied twice because its response was forgotten. */
#include "cluster.h"
#include "machine/state.h"

#define STEP_MS_MAX 6000u /* between two steps */
#define SETTLE_MS   5000u
#define SESSION_MS  8000u /* the longest session_timeout that an operator sets */
#define GAP_MS_MAX  4000u /* between two servers that return after a blackout */
#define LOOK_MS     10u

/* The i-th server with a wrong clock. They are neighbours, so that often most voters are wrong. */
static struct node *victim_at(struct world *w, uint32_t i)
{
    return &w->nodes[(w->seed + i) % w->node_count];
}

static uint32_t victim_count(const struct world *w)
{
    return 1 + (uint32_t)(w->seed / w->node_count % ((w->node_count - 1) / 2));
}

static void clock_step(struct node *n, int64_t off_ms)
{
    n->clock_off_ms = off_ms;
    node_set_clock(n);
    world_tell(n->world, "%s: its clock is off by %lld ms", n->id, (long long)off_ms);
}

/* Most of them have the same time server. */
static void on_step(void *arg)
{
    static const int64_t OFFSETS_S[] = {0, 4, -4, 90, -90, 3600, -3600, 86400 * 400, -1790000000};
    struct world *w = arg;
    int64_t off_s = 0;

    for (uint32_t i = 0; i < victim_count(w); i++) {
        if (i == 0 || world_random(w, 4) == 0) {
            off_s = OFFSETS_S[world_random(w, KVS_ARRAY_COUNT(OFFSETS_S))];
        }
        clock_step(victim_at(w, i), off_s * 1000);
    }
}

void clocks_begin(struct world *w)
{
    for (uint64_t ms = 0; (ms += world_random(w, STEP_MS_MAX)) < w->conf->seconds * 1000;) {
        world_after(w, ms * MS, on_step, w);
    }
}

/* ---- a blackout ------------------------------------------------------------------------------ */

/* No storage server may expire by a time that is ahead, or set deadlines by one that is behind. */
static void times_check(struct world *w)
{
    const struct node *right = victim_at(w, victim_count(w));
    int64_t true_ms = (int64_t)right->host->now_ms(right->host->ctx);
    int64_t slack_ms = KVS_CLOCK_TOLERANCE_MS + CLOCKS_SLACK_MS;

    for (uint32_t i = 0; i < w->node_count; i++) {
        const struct node *n = &w->nodes[i];

        if (n->up && !n->is_metadata && kvs_clock_is_judged(n->host) &&
            ((int64_t)kvs_now_ms(n->host) > true_ms + slack_ms ||
             (int64_t)kvs_latest_ms(n->host) < true_ms - slack_ms)) {
            world_fail(w, "%s takes the time for %lld to %lld, but it is %lld", n->id,
                       (long long)kvs_now_ms(n->host), (long long)kvs_latest_ms(n->host),
                       (long long)true_ms);
        }
    }
}

static void run_checked(struct world *w, uint64_t ms)
{
    for (uint64_t done_ms = 0; done_ms < ms; done_ms += LOOK_MS) {
        world_run(w, LOOK_MS);
        times_check(w);
    }
}

void clocks_blackout(struct world *w)
{
    on_step(w);
    for (uint32_t i = 0; i < w->node_count; i++) {
        node_cut(&w->nodes[i]);
    }
    node_boot(victim_at(w, victim_count(w))); /* a right clock is heard */
    for (uint32_t left = w->node_count - 1; left > 0;) {
        /* The wrong ones tend to come first. */
        struct node *n =
            victim_at(w, (uint32_t)world_random(w, 1 + world_random(w, w->node_count)));

        if (!n->up) {
            node_boot(n);
            run_checked(w, world_random(w, GAP_MS_MAX));
            left--;
        }
    }
    run_checked(w, SETTLE_MS);
    for (uint32_t i = 0; i < w->node_count; i++) {
        /* The clock of a storage server is heard only when its former session has ended. */
        if (kvs_clock_latest(w->nodes[i].host) != 0) {
            run_checked(w, SESSION_MS);
        }
        if (kvs_clock_latest(w->nodes[i].host) != 0) {
            world_fail(w, "all servers are back, but %s has no agreed time", w->nodes[i].id);
        }
    }
}

/* ---- the status ------------------------------------------------------------------------------ */

static void on_status(struct exchange *x, int rc)
{
    static const char TEXT[] = "1h fast";

    for (size_t i = 0; rc == 0 && i + strlen(TEXT) <= x->reply.len; i++) {
        *(int *)x->arg |= memcmp(x->reply.ptr + i, TEXT, strlen(TEXT)) == 0;
    }
}

void clocks_judge(struct world *w)
{
    static const char *const NONE[] = {NULL};
    const struct meta_state *truth = watch_truth(w);
    struct node *victim = victim_at(w, 0);
    static int is_named; /* the response may come after this function has returned */

    is_named = 0;
    for (uint32_t i = 1; i < victim_count(w); i++) {
        clock_step(victim_at(w, i), 0);
    }
    clock_step(victim, 3600000);
    world_run(w, SETTLE_MS);
    wire_ask(w, agreed_leader(w)->index, "cluster.get", NONE, NULL, NULL, on_status, &is_named);
    world_run(w, 500);
    if (!is_named) {
        world_fail(w, "the status does not name the clock of %s", victim->id);
    }
    for (uint32_t i = 0; i < truth->table_count; i++) {
        for (uint32_t k = 0; k < truth->tables[i]->spec.partitions; k++) {
            const struct meta_partition *p = &truth->tables[i]->partitions[k];
            uint32_t others = 0;

            for (uint8_t r = 0; r < p->replica_count; r++) {
                others += p->standings[r] == STANDING_IN_SYNC && p->replicas[r] != p->leader &&
                          truth->nodes[p->replicas[r]].drain == 0;
            }
            if (others > 0 && strcmp(truth->nodes[p->leader].id, victim->id) == 0) {
                world_fail(w, "%s leads with a wrong clock", victim->id);
            }
        }
    }
    clock_step(victim, 0);
    world_run(w, SETTLE_MS);
}
