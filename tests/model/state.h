/* SPDX-License-Identifier: MIT
 *
 * A state of the model: one partition on three nodes, with min ISR 2, and the metadata service. R1
 * to R12 are the rules of replication; the README describes the files. */
#ifndef KVS_MODEL_STATE_H
#define KVS_MODEL_STATE_H

#include <stdint.h>

#include "machine/standing.h"
#include "search.h"

enum { NODES = 3, ALL = 7, NOBODY = 3, MIN_ISR = 2, LOG_MAX = 8, CHANGES_MAX = 2 };
enum { CRASHED, UP, WIPED };

/* ---- log entries: leader epoch, write (0: no-op), high watermark at that time ---------------- */

static inline uint8_t entry(int epoch, int write, int hw)
{
    return (uint8_t)(epoch << 5 | write << 3 | hw);
}

static inline int epoch_of(uint8_t e)
{
    return e >> 5;
}

static inline int write_of(uint8_t e)
{
    return e >> 3 & 3;
}

static inline int hw_of(uint8_t e)
{
    return e & 7;
}

/* ---- sets of nodes, one bit each ------------------------------------------------------------- */

static inline int has(int set, int n)
{
    return set >> n & 1;
}

static inline int count(int set)
{
    return has(set, 0) + has(set, 1) + has(set, 2);
}

static inline int least(int a, int b)
{
    return a < b ? a : b;
}

/* ---- the state ------------------------------------------------------------------------------- */

struct map {
    uint8_t leader, leader_epoch, partition_epoch, isr, replicas;
};

/* A node and its replica. */
struct node {
    uint8_t log[LOG_MAX], end, synced; /* in memory; entries from `synced` on are lost in a crash */
    uint8_t disk[LOG_MAX], disk_end;   /* result of a replay, which may contain a truncated tail */
    uint8_t hw, life, node_epoch;
    struct map map; /* the node's copy */
    uint8_t placed; /* partition epoch of the map with map.replicas */
    /* If it is a leader: */
    uint8_t start;                     /* first offset of its epoch */
    uint8_t proposed;                  /* possible new members of the ISR at this partition epoch */
    uint8_t match[NODES], seen[NODES]; /* last fetch of each follower: end + 1, node epoch */
};

/* A change of the ISR that was sent to the metadata service (R5). */
struct change {
    uint8_t from, node_epoch, leader_epoch, partition_epoch, isr, added[NODES];
};

struct fetch {
    uint8_t from, to, node_epoch, leader_epoch, end, last_epoch;
};

/* Number of events so far, or their limits. */
struct times {
    uint8_t writes, crashes, wipes, fences, changes, late, moves, old_maps, returns, added;
};

struct state {
    struct node nodes[NODES];
    struct map map; /* the true map of the metadata service */
    uint8_t elr, fenced, node_epochs[NODES];
    struct map old; /* the map of a metadata server that lags behind */
    struct change changes[CHANGES_MAX];
    struct fetch late;
    /* All entries below the high watermark of any leader: */
    uint8_t committed[LOG_MAX], committed_end;
    struct times used;
    uint8_t broken; /* enum property: violated by the last step */
    uint8_t zero[3];
};
_Static_assert(sizeof(struct state) % 8 == 0, "states are hashed in words");

/* ---- bounds, and deliberately wrong rules (variants.h) --------------------------------------- */

struct bounds {
    struct times max;
    int epochs;   /* number of leader epochs */
    int progress; /* check recovery in every n-th state; 0: never */
};
extern struct bounds bounds;

#define VARIANT(id, name, what, bounds) id,
enum variant {
    NONE,
#include "variants.h"
    VARIANT_COUNT
};
#undef VARIANT
extern enum variant wrong; /* NONE: all rules are correct */

/* ---- properties.c ---------------------------------------------------------------------------- */

enum property {
    HOLDS,
    LOST_WRITE,
    COMMITTED_TWICE,
    CUT_COMMITTED,
    TOO_FEW_ELIGIBLE,
    TWO_LEADERS,
    VERSION_TWICE,
    NOT_COMMITTED,
    ISR_DIFFERS,
    GOES_BACK,
    STUCK,
    STUCK_WITHOUT_ONE,
    OFFLINE,
    OFFLINE_WITHOUT_ONE
};
const char *properties_broken(const void *state, uint64_t chance);

/* ---- log.c: the log of one replica, in memory and on disk ------------------------------------ */

void log_sync(struct node *r, int end);
void log_append(struct node *r, uint8_t e); /* does nothing if the log is full */
void log_cut(struct node *r, int end);
int log_epoch_end(const struct node *r, int epoch);

/* ---- leader.c -------------------------------------------------------------------------------- */

int leads(const struct state *s, int n);           /* it believes that it leads */
int leader_reports(const struct node *r);          /* R11: it may report its high watermark */
void leader_begin(struct state *s, int n);         /* R11 */
void leader_advance(struct state *s, int n);       /* R1 */
int leader_admits(const struct node *r, int f);    /* R4 */
void leader_asks(struct state *s, int n, int isr); /* R5 */
int leader_may_ask(const struct state *s);
void leader_answered(struct state *s, const struct change *c); /* after it was accepted */

/* ---- follower.c ------------------------------------------------------------------------------ */

struct fetch fetch_make(struct state *s, int f); /* syncs the log, because a fetch confirms it */
int fetch_served(const struct state *s, const struct fetch *q);
void fetch_arrives(struct state *s, const struct fetch *q); /* too late for a response */
void fetch_done(struct state *s, int f);                    /* R10: with its response */

/* ---- node.c ---------------------------------------------------------------------------------- */

void node_hears(struct state *s, int n, const struct map *map);
void node_hears_newest(struct state *s, int n);
void node_starts(struct state *s, int n);                   /* R8, R9 */
void node_stops(struct state *s, int n, int how, int kept); /* kept: number of entries on disk */

/* ---- metadata.c ------------------------------------------------------------------------------ */

void metadata_notes(struct state *s, int n, enum standing_event what, int isr); /* R6, R8 */
int metadata_candidates(const struct state *s);                                 /* R7 */
void metadata_elects(struct state *s, int n);
void metadata_fences(struct state *s, int n);
void metadata_registers(struct state *s, int n);
int metadata_decides(struct state *s, int i, int answered); /* R5; 0: refused */

/* ---- steps.c, order.c, heal.c, show.c -------------------------------------------------------- */

void steps_all(const void *state, search_take *take, void *arg);
void order_forget(void *state);
void order_nodes(void *state);
enum property heal_try(const struct state *s); /* HOLDS: it recovers without further troubles */
void show_state(const void *state);

#endif
