/* SPDX-License-Identifier: MIT
 *
 * A consensus plugin for service tests: the members share one log in memory and are controlled by
 * the test. Entries are applied on all members at once, in the round after they were proposed. */
#ifndef TESTS_FAKE_CONSENSUS_H
#define TESTS_FAKE_CONSENSUS_H

#include "kvs/consensus.h"
#include "kvs/mock.h"

#define FAKE_MEMBER_MAX 3u

struct fake_cluster;

struct fake_member {
    struct fake_cluster *cluster;
    struct kvs_mock *mock;
    struct kvs_fsm fsm;
    char id[64];
    uint32_t started, barriers; /* barriers: number so far */
    uint32_t away;              /* disconnected from the others */
    uint32_t stalled;           /* the status says that it has stored nothing */
    uint32_t lags;              /* it applies commands, but is not told that a batch has ended */
    uint32_t unapplied;         /* the status says that its log has so many more entries */
};

struct fake_cluster {
    struct fake_member members[FAKE_MEMBER_MAX];
    uint32_t member_count;
    int32_t leader; /* -1: none */
    uint64_t term, index;
    uint32_t held;      /* if set, nothing is committed, so proposals and barriers wait */
    uint32_t tells_age; /* members report how fresh their state is; see age_ms */
    int change_rc;      /* result of the next member change, transfer or snapshot */
    char changed[128];  /* the last change, as text */
    struct kvs_proposal *waiting[16];
    uint32_t waiting_count;
};

extern const struct kvs_consensus_ops FAKE_CONSENSUS_OPS;

/* Makes a member the leader, with a new term, and notifies all members. -1: no leader. */
void fake_lead(struct fake_cluster *c, int32_t leader);
/* Commits everything that is held. */
void fake_release(struct fake_cluster *c);

#endif
