/* SPDX-License-Identifier: MIT
 *
 * Leaves most of a loop's time to the clients while a table is copied; see split.h.
 *
 * The children on a loop take turns, so a request waits for at most one page. A turn lasts several
 * times as long as it takes to get and store a response. That covers the work of the parent and of
 * its disk, and it grows with their load. Turns are short if neither loop has clients.
 *
 * A loop has clients for a second after a few requests. Clients that wait for each reply send fewer
 * while the copy delays them, and the copy must not go faster because of that. */
#include "replica/replica.h"

#define NS_PER_MS   UINT64_C(1000000)
#define FACTOR_BUSY 16u
#define FACTOR_IDLE 2u
#define TURN_NS_MIN (2 * NS_PER_MS)
#define TURN_NS_MAX (250 * NS_PER_MS) /* so that the parent hears from each child within HOLD_NS */

#define IN_USE_REQUESTS 3u /* between two upkeeps */
#define IN_USE_UPKEEPS  (1000u / UPKEEP_MS)

void turn_upkeep(struct loop *l)
{
    if (l->leisure.request_count >= IN_USE_REQUESTS) {
        l->leisure.in_use = IN_USE_UPKEEPS;
    } else if (l->leisure.in_use > 0) {
        l->leisure.in_use--;
    }
}

uint64_t turn_wait_ms(struct part *part)
{
    struct loop *l = &part->svc->loops[part->loop];
    const struct table *successor = part_table(part);
    uint64_t now_ns = kvs_mono_ns(part->svc->host),
             begin_ns = timing_at_least(l->child_turn_ns, now_ns);

    if (part->closed || successor->parent_id == 0 || l->map->settings.move_bytes_per_second == 0) {
        return 0;
    }
    l->child_turn_ns =
        begin_ns +
        timing_at_most(timing_at_least(l->child_turn_length_ns, TURN_NS_MIN), TURN_NS_MAX);
    return (begin_ns - now_ns) / NS_PER_MS;
}

void turn_worked(struct part *part, uint64_t since_ns, int parent_has_clients)
{
    struct loop *l = &part->svc->loops[part->loop];
    uint32_t factor = parent_has_clients || l->leisure.in_use > 0 ? FACTOR_BUSY : FACTOR_IDLE;

    l->child_turn_length_ns =
        (l->child_turn_length_ns + (kvs_mono_ns(part->svc->host) - since_ns) * factor) / 2;
}
