/* SPDX-License-Identifier: MIT
 *
 * R18: the leader sidelines storage servers that send heartbeats, but hold their partitions up.
 * evidence.c says what the heartbeats show at the moment; sideline.c has the times, and acts.
 *
 * A sidelined server is drained: it leads only what no other server can lead. It keeps its session,
 * so wrong evidence costs a change of leaders and nothing else. It returns when it has been well
 * for a while, by a stricter measure, so that a server on the edge does not come and go.
 *
 * Links that stay broken are also noted in the state. Elections weigh them for each partition, see
 * ../machine/fitness.c: that decides where all replicas are sidelined, or none is.
 *
 * Everything runs on loop 0. */
#ifndef METADATA_SIDELINE_H
#define METADATA_SIDELINE_H

#include <jansson.h>
#include <stdint.h>

#include "machine/state.h"

struct metadata;

#define VERDICT_COUNT 6u

/* What a server reports of the others; see traffic.c. */
struct links {
    uint64_t wait_us, ping_us;
    struct slots cut_from, slow;
};

/* What the leader remembers of a server. Times are 0 while that is not so. */
struct conduct {
    uint64_t differs_ns[VERDICT_COUNT]; /* since when the evidence contradicts the state */
    uint64_t links_ns[2];               /* the same for links that have [0] healed, [1] broken */
    uint64_t bad_disk_ns;               /* since when its disk is too slow by any measure */
    uint64_t released_ns;               /* when it last stopped being sidelined */
    uint64_t flapped_ns;                /* when it was last sidelined for flapping */
    uint64_t node_epoch, incarnation;   /* of its last known session */
    uint64_t returned_ns;               /* when the same process last began another one */
    uint32_t returns, relapses;         /* how often either has happened in a row */
    uint32_t has_bad_disk;              /* it has been so for a session */
    uint32_t was_sidelined, is_lost;
    /* R15: sessions that it has lost in a row. Unlike the rest, they outlast a restart. */
    struct failures {
        uint64_t ended_ns; /* when it returned from the last one */
        uint32_t count;
    } failures;
};

/* ---- sideline.c ------------------------------------------------------------------------------ */

void sideline_tick(struct metadata *self, uint64_t now); /* only on the leader */
/* Lets sidelined servers that are well return at once. */
void sideline_pardon(struct metadata *self);
/* Why a server is sidelined, for the map and for events; NULL if it is not. */
json_t *sideline_view(const struct meta_node *n);
const char *sideline_text(const struct meta_node *n);

/* ---- evidence.c ------------------------------------------------------------------------------ */

enum weight { WEIGHT_NONE, WEIGHT_SOME, WEIGHT_CLEAR };

/* is_sidelined: for this reason. */
typedef enum weight evidence_fn(const struct metadata *self, uint32_t slot, int is_sidelined);

evidence_fn evidence_slow_disk, evidence_full_disk, evidence_cut_off, evidence_slow_replica,
    evidence_flapping;
evidence_fn evidence_wrong_clock; /* clocks.c */

/* Whether its heartbeats arrive, so that its figures are current. */
int evidence_is_heard(const struct metadata *self, uint32_t slot);
/* Whether `slot` gets no answer from `other`, although both are heard. */
int evidence_misses(const struct metadata *self, uint32_t slot, uint32_t other);
/* Sets needs_pings and has_complaints. */
void evidence_survey(struct metadata *self);
/* Whether its disk stalls, and those of at least half of the other servers, too. */
int evidence_others_stall(const struct metadata *self, uint32_t slot);

#endif
