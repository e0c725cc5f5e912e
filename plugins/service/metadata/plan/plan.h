/* SPDX-License-Identifier: MIT
 *
 * The planner: which replicas should move where. It is a pure function of a census, and knows
 * nothing else of the service. Its goals, in this order:
 *
 *   1. No step takes a server above its memory_limit. Balances and repairs leave a tenth of it.
 *   2. The replicas of a partition are in as many zones as possible.
 *   3. Servers use the same share of their memory, and have even parts of each table.
 *   4. They are the preferred leaders of as many partitions.
 *
 * Each step assumes that the earlier ones are complete. A step for the goals 2 to 4 improves one
 * and worsens no earlier one, so planning ends, and a second balance moves nothing. Unless an
 * operator has chosen it, a step changes the set of replicas or the first of them: a step counts as
 * past only when its partition is no longer as it was before.
 *
 * Threads  any; a census has its own copy of the state. */
#ifndef KVS_METADATA_PLAN_H
#define KVS_METADATA_PLAN_H

#include "machine/state.h"

/* ---- census.c -------------------------------------------------------------------------------- */

struct census {
    struct meta_state state;
    uint32_t *first; /* [table_count + 1]: where the partitions of each table begin in `bytes` */
    uint64_t *bytes; /* the memory of one replica of each partition */
    /* By slot. limit 0: it has none. needed: what it uses when its caches have given way. */
    uint64_t limit[META_NODE_MAX], needed[META_NODE_MAX];
    uint64_t planned[META_NODE_MAX]; /* replicas that earlier dry runs have given it */
};

/* Copies the state into a zeroed census. Call census_fini also after KVS_ENOMEM. */
int census_init(struct census *c, const struct meta_state *s);
void census_fini(struct census *c);
/* The sizes of the partitions of the table with this id; NULL: the census does not have it. */
uint64_t *census_sizes(const struct census *c, uint64_t table_id, uint32_t *ret_count);
/* The part of a size that counts against a limit. Caches give way. */
static inline uint64_t census_need(const struct meta_table *t, uint64_t bytes)
{
    return t->spec.evicts ? 0 : bytes;
}
/* What each node needs for its replicas in `s`, which may be a later state, when they are complete;
 * and for everything else. */
void census_needs(const struct census *c, const struct meta_state *s,
                  uint64_t ret_needs[META_NODE_MAX]);

/* ---- together.c ------------------------------------------------------------------------------ */

#define PARCELS_FULL 0.95 /* of a limit: estimates above it may not fit */

/* The partitions of new tables. */
struct parcels {
    struct parcel {
        uint64_t bytes, index_bytes; /* the latter: if each item has an entry in each index */
        uint32_t table, factor;      /* table: below table_count */
        struct slots at;             /* out: only active nodes, so there may be too few */
    } * at;
    size_t count, table_count;
    double peak; /* out: the part of its limit that the fullest of these nodes will use */
};

int plan_together(const struct census *c, struct parcels *all); /* returns 0 or KVS_ENOMEM */

/* ---- planner.c ------------------------------------------------------------------------------- */

/* A table as a request would have it.
 *
 *   table_id alone     the table gets `factor` replicas
 *   partitions alone   a new, empty table, which is spread in proportion to free memory
 *   both               a new table that replaces that one, and divides each of its partitions
 *
 * A plan for a new table has nothing else: one step for each partition, in order, with the table id
 * 0. Replicas that do not fit are placed anyway, and counted as a lack. See plan_placement. */
struct draft {
    uint32_t table_id, partitions, factor, evicts;
    uint64_t bytes;                    /* of one replica of a new table that will be restored */
    uint8_t is_shunned[META_NODE_MAX]; /* by slot: it gets no replica of a new table */
};

/* What to plan besides the guided jobs that are running. */
struct wish {
    uint32_t balances;
    int32_t repairs; /* the slot of a node that is down, or -1 */
    struct draft draft;
    uint32_t is_split; /* the draft is the successor of its table */
    /* For restores. Only the survey looks at these. */
    uint32_t is_restore;
    uint32_t counted, superseded;   /* ids: a table to examine, and one whose memory will be free */
    const struct estimate *planned; /* what other copies are going to take; or NULL */
    struct parcels *parcels;        /* to be placed, instead of a plan; or NULL */
};

struct step {
    uint32_t table_id, partition;
    uint64_t bytes, need;       /* of one replica; see census_need */
    struct slots before, after; /* the first is the preferred leader */
};

struct plan {
    struct kvs_buf steps; /* struct step */
    uint32_t partitions;  /* those that the steps move; some move twice */
    /* Replicas that a job has to place, and for which there is no room; and the node that would
     * have got the last of them. */
    uint64_t lack_bytes;
    uint32_t lack_slot;
};

/* Returns 0 or KVS_ENOMEM. Free ret->steps in either case. */
int plan_make(const struct census *c, const struct wish *wish, struct plan *ret);

/* The plan for a new table as place_table (machine.h) reads it from a command. A new reference. */
json_t *plan_placement(const struct plan *p);

static inline size_t plan_length(const struct plan *p)
{
    return p->steps.len / sizeof(struct step);
}

static inline struct step *plan_step(const struct plan *p, size_t i)
{
    return (struct step *)(void *)p->steps.ptr + i;
}

/* ---- zones.c --------------------------------------------------------------------------------- */

/* Numbers the racks of the nodes. Returns how many there are, without those of removed nodes. */
uint32_t zones_number(const struct meta_state *s, uint16_t ret_zones[META_NODE_MAX]);

/* Numbers of partitions. */
struct exposure {
    uint32_t to_server; /* the loss of one server would stop their writes now */
    uint32_t to_zone;   /* that of a zone would, even with all replicas in sync */
    uint32_t misplaced; /* those of `to_zone` that have a replica to spare */
    uint32_t crowded;   /* those of `misplaced` that could be spread over more zones */
    uint32_t zone_count;
};

struct exposure zones_exposure(const struct meta_state *s);

/* What would let a partition outlast the loss of a zone. A later one takes more. */
enum remedy {
    REMEDY_NONE,     /* it does already */
    REMEDY_PATIENCE, /* its replicas are in the right places, but not all of them are in sync */
    REMEDY_BALANCE,
    REMEDY_REPLICAS, /* a higher replication factor */
    REMEDY_SERVERS,
};

/* What the loss of one zone would do to the partitions now. */
struct zone_loss {
    uint32_t stopped;               /* partitions that would refuse writes */
    enum remedy remedy;             /* the greatest that any of them needs */
    const struct meta_table *table; /* the first that needs it; NULL if it is at most patience */
    uint32_t factor, min_isr;       /* what that table should have, from REMEDY_REPLICAS on */
};

/* Fills in one loss for each zone of zones_number, and after these one for all zones that have no
 * storage servers. */
void zones_losses(const struct meta_state *s, struct zone_loss ret[META_NODE_MAX + 1]);
/* The partitions that would refuse writes if the servers without a zone were lost together with
 * this zone; 0 if all running servers have a zone. */
uint32_t zones_in_doubt(const struct meta_state *s, const char *zone);
/* Whether a third of the servers are down, or all of a zone that has several. That is more likely
 * to pass than to last, and the others would hardly have room. */
int zones_in_outage(const struct meta_state *s);

#endif
