/* SPDX-License-Identifier: MIT
 *
 * Starts and stops of a node, and the maps it receives; see state.h. */
#include <string.h>

#include "state.h"

static void take_role(struct state *s, int n)
{
    struct node *r = &s->nodes[n];

    memset(r->match, 0, sizeof r->match);
    memset(r->seen, 0, sizeof r->seen);
    r->start = 0;
    if (r->map.leader == n) {
        leader_begin(s, n);
    } else if (wrong == CUT_TO_HW) {
        log_cut(r, r->hw);
    }
}

/* R5: only a map with a higher partition epoch is used; it also settles earlier requests. If the
 * node learned its epoch from a response, the map still provides the replica set. */
void node_hears(struct state *s, int n, const struct map *map)
{
    struct node *r = &s->nodes[n];
    int other = map->leader_epoch != r->map.leader_epoch;

    if (map->partition_epoch > r->map.partition_epoch) {
        r->map = *map;
        r->placed = map->partition_epoch;
        r->proposed = 0;
        if (other) {
            take_role(s, n);
        }
    } else if (map->partition_epoch > r->placed && wrong != ANSWER_IS_MAP) {
        r->map.replicas = map->replicas;
        r->placed = map->partition_epoch;
    }
    for (int f = 0; f < NODES; f++) {
        if (!has(r->map.replicas, f)) { /* its former state is forgotten */
            r->match[f] = r->seen[f] = 0;
        }
    }
    if (r->map.leader == n) {
        leader_advance(s, n);
    }
}

/* Together with the newest map, the node receives its node epoch, which is higher if it had to
 * register again. */
void node_hears_newest(struct state *s, int n)
{
    s->nodes[n].node_epoch = s->node_epochs[n];
    node_hears(s, n, &s->map);
}

/* R8, R9: replays the journal, registers, and receives a map that is at least as new. */
void node_starts(struct state *s, int n)
{
    struct node *r = &s->nodes[n], was = *r;

    *r = (struct node){
        .life = UP, .end = was.disk_end, .synced = was.disk_end, .disk_end = was.disk_end};
    memcpy(r->log, was.disk, sizeof r->log);
    memcpy(r->disk, was.disk, sizeof r->disk);
    for (int o = 0; o < r->end; o++) {
        r->hw = (uint8_t)(hw_of(r->log[o]) > r->hw ? hw_of(r->log[o]) : r->hw);
    }
    metadata_notes(s, n,
                   (was.life == WIPED && wrong != WIPED_IS_ELIGIBLE) || wrong == CRASHED_IS_NOT
                       ? ON_EMPTY_DISK
                       : ON_RESTART,
                   s->map.isr);
    metadata_registers(s, n);
    if (wrong == MAP_OF_FORMER_LIFE && was.map.partition_epoch > 0) {
        r->node_epoch = s->node_epochs[n];
        r->map = was.map;
        r->placed = was.placed;
        r->start = r->end;
    } else {
        node_hears_newest(s, n);
    }
}

void node_stops(struct state *s, int n, int how, int kept)
{
    struct node *r = &s->nodes[n], was = *r;

    log_sync(&was, kept);
    *r = (struct node){.life = (uint8_t)how};
    if (how != WIPED) {
        r->disk_end = was.disk_end;
        memcpy(r->disk, was.disk, sizeof r->disk);
    }
    if (wrong == MAP_OF_FORMER_LIFE) {
        r->map = was.map;
        r->placed = was.placed;
    }
}
