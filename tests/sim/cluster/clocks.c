/* SPDX-License-Identifier: MIT
 *
 * R24: the clock of one server jumps, ahead or back, by seconds to decades; see cluster.h. It stays
 * wrong when the server restarts. The clients notice an item that ends early or late, and a write
 * that is applied twice because its response was forgotten. */
#include "cluster.h"
#include "machine/state.h"

#define STEP_MS_MAX 6000u /* between two steps */
#define SETTLE_MS   5000u

static struct node *victim_of(struct world *w)
{
    return &w->nodes[w->seed % w->node_count];
}

static void clock_step(struct node *n, int64_t off_ms)
{
    n->clock_off_ms = off_ms;
    node_set_clock(n);
    world_tell(n->world, "%s: its clock is off by %lld ms", n->id, (long long)off_ms);
}

static void on_step(void *arg)
{
    static const int64_t OFFSETS_S[] = {0, 4, -4, 90, -90, 3600, -3600, 86400 * 400, -1790000000};
    struct world *w = arg;

    clock_step(victim_of(w), OFFSETS_S[world_random(w, KVS_ARRAY_COUNT(OFFSETS_S))] * 1000);
}

void clocks_begin(struct world *w)
{
    for (uint64_t ms = 0; (ms += world_random(w, STEP_MS_MAX)) < w->conf->seconds * 1000;) {
        world_after(w, ms * MS, on_step, w);
    }
}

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
    struct node *victim = victim_of(w);
    static int is_named; /* the response may come after this function has returned */

    is_named = 0;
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

            for (uint8_t r = 0; r < p->isr_count; r++) {
                others += p->isr[r] != p->leader && truth->nodes[p->isr[r]].drain == 0;
            }
            if (others > 0 && strcmp(truth->nodes[p->leader].id, victim->id) == 0) {
                world_fail(w, "%s leads with a wrong clock", victim->id);
            }
        }
    }
    clock_step(victim, 0);
    world_run(w, SETTLE_MS);
}
