/* SPDX-License-Identifier: MIT
 *
 * Whether a replica may lead: each has one standing, and one table says how that changes. The table
 * depends on nothing else, so tests/model runs it under every schedule. The rules are in
 * ../../storage/replication.md. */
#ifndef KVS_METADATA_STANDING_H
#define KVS_METADATA_STANDING_H

#include <stdint.h>

enum standing {
    STANDING_BEHIND,     /* it may lack committed records */
    STANDING_IN_SYNC,    /* nothing is committed without it */
    STANDING_ELIGIBLE,   /* nothing has been committed since it was in sync */
    STANDING_DOUBTED,    /* it was eligible last, and cannot prove that it has lost nothing */
    STANDING_LAST_KNOWN, /* it was eligible, and has probably lost something */
    STANDING_DAMAGED,    /* it would be eligible if its files were restored */
    STANDING_LEFT_OUT,   /* it was incomplete at the swap of a split, so its log is of no use */
    STANDING_LATE,       /* it was eligible, but a probation has ended without it */
    STANDING_KEEPING,    /* it has found records that may be committed, and that its leader lacks */
    STANDING_COUNT
};

/* Sets of standings. Maps and snapshots have a list for each. */
enum {
    IN_ISR = 1 << STANDING_IN_SYNC,
    IN_ELR = 1 << STANDING_ELIGIBLE,
    IN_LAST_KNOWN = 1 << STANDING_DOUBTED | 1 << STANDING_LAST_KNOWN,
    IN_DAMAGED = 1 << STANDING_DAMAGED,
    IN_LEFT_OUT = 1 << STANDING_LEFT_OUT,
    IN_LATE = 1 << STANDING_LATE,
    IN_KEEPING = 1 << STANDING_KEEPING,
    IN_KEPT = IN_LATE | IN_KEEPING, /* nothing but an operator may drop these (R22) */
    IN_ANY = (1 << STANDING_COUNT) - 1
};

/* What happens to a replica. */
enum standing_event {
    ON_JOINING,         /* R4, R7: its leader admits it, or it is elected */
    ON_LEAVING,         /* R3: its leader drops it, or its session ends */
    ON_SETTLING,        /* anything has changed in its partition */
    ON_OVERRULING,      /* R7: another one is elected uncleanly */
    ON_YIELDING,        /* R21: its leader gives way */
    ON_PROVING_FULLER,  /* R21: to this replica */
    ON_PASSING_OVER,    /* R21: a probation ends that has heard of no second eligible replica */
    ON_KEEPING,         /* R22: it reports records that its leader lacks */
    ON_ABANDONING,      /* R22: an operator removes its server, which is down */
    ON_RELEASING,       /* R22: an operator has got what it wants of them */
    ON_RESTART,         /* R8, R20: its server registers anew, and shows any of these: */
    ON_EMPTY_DISK,      /*   another disk */
    ON_SETBACK,         /*   less progress than it has reported */
    ON_DOUBT,           /*   no proof that it has kept everything */
    ON_DAMAGE,          /*   files that lack records */
    ON_DISTRUST,        /* R8: its journal has failed; before level 6, also ON_DOUBT */
    ON_ANOTHER_DOUBTED, /* R8: another one becomes STANDING_DOUBTED */
    ON_COUNT
};

/* What is true of the other replicas. */
enum {
    PEERS_SUFFICE = 1,       /* the ISR has min ISR members and no probation: it can commit */
    PEERS_LED = 2,           /* there is a leader */
    PEERS_NONE_ELIGIBLE = 4, /* no other one is in the ISR or the ELR */
    PEERS_NO_PROBATION = 8,  /* R21 */
    PEERS_ALL = 15
};

/* STANDING_COUNT: the table has no row for this, which a test rules out. */
enum standing standing_after(enum standing now, enum standing_event what, uint32_t peers);

#endif
