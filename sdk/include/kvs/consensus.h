/* SPDX-License-Identifier: MIT
 *
 * Kind `consensus`: a replicated log that drives a deterministic state machine.
 *
 * The service binds a state machine in its init. The plugin restores it from the last snapshot in
 * its own start, then applies committed entries in log order. If there is only one voter, all
 * committed entries have been applied when start returns. Several voters must first elect a leader,
 * because only a leader knows which entries are committed. start does not wait for the election;
 * role_changed reports the leader. All state machine callbacks run on a single thread of the
 * plugin; they must not block and must not call the plugin.
 *
 * Determinism. apply() may depend only on the state and the entry, not on a clock, random numbers
 * or the host. If it needs such values, the proposer puts them into the entry.
 *
 * Outcomes. The callback of a proposal gets 0 if the entry was committed and applied.
 * KVS_ENOTLEADER (this member does not lead) and KVS_EBUSY (too many proposals are waiting) mean
 * that the entry was not applied. After KVS_ETIMEDOUT, KVS_ECANCELED or KVS_EFAILED (this member
 * has stopped after an error, such as a full disk) the outcome is unknown, and the entry may still
 * be applied later. The service must therefore put an id into each entry, so that a retry does no
 * harm.
 *
 * Source: Ongaro, "Consensus: Bridging Theory and Practice" (2014), chapters 3, 4, 6. */
#ifndef KVS_CONSENSUS_H
#define KVS_CONSENSUS_H

#include "kvs/plugin.h"

#define KVS_CONSENSUS_ENTRY_SIZE_MAX (1u << 20) /* maximum size of an entry */
#define KVS_CONSENSUS_MEMBER_MAX     9u

enum kvs_consensus_role {
    KVS_ROLE_SPARE = 0,   /* receives no log */
    KVS_ROLE_STANDBY = 1, /* receives the log, but does not vote */
    KVS_ROLE_VOTER = 2,
};

enum kvs_consensus_state {
    KVS_CONSENSUS_STOPPED = 0,
    KVS_CONSENSUS_FOLLOWER = 1,
    KVS_CONSENSUS_CANDIDATE = 2,
    KVS_CONSENSUS_LEADER = 3,
    KVS_CONSENSUS_FAILED = 4, /* stopped after an error; this member must be restarted */
};

struct kvs_fsm {
    void *arg;
    /* Applies a committed entry. *ret_result can be any number. The member that proposed the entry
     * gets it in kvs_proposal.result. apply() cannot fail: every member must reject an invalid
     * entry in the same way, and report that in *ret_result. */
    void (*apply)(void *arg, uint64_t index, struct kvs_slice entry, uint64_t *ret_result);
    /* Returns the whole state as bytes. The plugin calls *ret_free(*ret_arg) when it has written
     * them, possibly on another thread. Returns 0 or KVS_ENOMEM. */
    int (*snapshot)(void *arg, struct kvs_slice *ret_bytes, void (**ret_free)(void *),
                    void **ret_arg);
    /* Replaces the state. An error (KVS_ECORRUPT, KVS_EFORMAT, KVS_ENOMEM) stops this member. */
    int (*restore)(void *arg, struct kvs_slice bytes, struct kvs_error *err);
    /* Called after every change of state, term or leader, and once after start. leader_id is "" if
     * unknown. */
    void (*role_changed)(void *arg, uint32_t state, uint64_t term, const char *leader_id);
    /* Called when one or more entries have been applied and no others are waiting. This is the time
     * to publish the new state. May be NULL. */
    void (*applied)(void *arg, uint64_t index);
};

/* A proposal or a barrier. It and the bytes of `entry` must stay valid until cb is called. */
struct kvs_proposal {
    struct kvs_task task;   /* used by the plugin until cb */
    struct kvs_slice entry; /* 1..KVS_CONSENSUS_ENTRY_SIZE_MAX bytes; empty for a barrier */
    uint64_t timeout_ms;    /* 0: 10 s */
    uint64_t result;        /* the result of apply */
    uint64_t index;         /* index of its entry in the log */
    int32_t rc;
    uint32_t loop; /* used by the plugin: the loop on which cb runs */
    uint64_t plugin_data[6];
    /* Called on the caller's loop, but never before the function that got this proposal, such as
     * propose(), has returned. */
    void (*cb)(struct kvs_proposal *p, int rc);
};

struct kvs_member {
    char id[64];          /* id of the server, such as "metadata-1" */
    char address[128];    /* host:port at which other members reach it */
    uint32_t role;        /* enum kvs_consensus_role */
    uint32_t online;      /* 1: responded within the election timeout; only the leader sets it */
    uint64_t match_index; /* last log entry that the member has; only the leader sets it */
};

struct kvs_consensus_status {
    uint32_t state; /* enum kvs_consensus_state */
    uint32_t member_count;
    uint64_t term, last_index, commit_index, applied_index, snapshot_index;
    uint64_t log_bytes, snapshot_bytes;
    char id[64], leader_id[64];
    char failure[128]; /* the reason if state is FAILED */
    struct kvs_member members[KVS_CONSENSUS_MEMBER_MAX];
};

/* Another member with which this one cannot exchange messages. */
struct kvs_broken_link {
    char id[64];
    char why[128];        /* such as "connect: connection refused" */
    uint32_t is_stranger; /* it responds, but has another data directory than the member had */
    uint32_t reserved;
};

struct kvs_consensus_ops {
    uint32_t size;
    uint32_t reserved;
    /* Sets the state machine. Called once, before start. *fsm is copied. */
    int (*bind)(void *self, const struct kvs_fsm *fsm, struct kvs_error *err);
    /* Proposes an entry. Called on a loop. Returns 0 if cb will be called. Otherwise the entry was
     * refused: KVS_EINVAL (empty or too large), KVS_ESTATE (not started, or stopping),
     * KVS_EBUSY. */
    int (*propose)(void *self, struct kvs_proposal *p);
    /* Calls p->cb when this member has applied everything that was committed before the call. Only
     * on the leader. Services call it ten times a second, so it should not need the disk. */
    int (*barrier)(void *self, struct kvs_proposal *p);
    /* Takes a snapshot, and compacts the log of this member only. A member that does not lead does
     * this when it next applies an entry. */
    int (*snapshot)(void *self, struct kvs_proposal *p);
    /* Change the members. Only on the leader, and one change at a time (KVS_EBUSY).
     *
     * member_add: the new member must be running and empty. It receives the log as STANDBY, and
     * gets `role` when it has caught up. If that takes longer than the proposal's timeout, the
     * member keeps its current role; call member_add again to continue. Codes: KVS_EEXIST,
     * KVS_EUNREACHABLE (it does not respond at `address`), KVS_ECONFLICT (it belongs to another
     * cluster), KVS_ENOTSUP (this member has no address that others can reach), KVS_ETOOMANY.
     *
     * member_remove: fails with KVS_ENOTFOUND, or with KVS_ECONFLICT if the member is the leader
     * (transfer the leadership first), or if the remaining voters that respond would not be a
     * majority. */
    int (*member_add)(void *self, const char *id, const char *address, uint32_t role,
                      struct kvs_proposal *p);
    int (*member_remove)(void *self, const char *id, struct kvs_proposal *p);
    /* Transfers the leadership to the member with this id or, if id is "", to the one with the
     * longest log. Completes when another member leads. Retries until the proposal's timeout.
     * Returns KVS_ENOTFOUND if there is no such voter. */
    int (*transfer)(void *self, const char *id, struct kvs_proposal *p);
    void (*status)(void *self, struct kvs_consensus_status *ret_status); /* thread-safe */
    /* Writes the address that member_add needs for this member; "" if it has none. Thread-safe. May
     * be NULL; such a member cannot ask to join. */
    void (*address)(void *self, char *buf, size_t buf_size);
    /* Sets the level of the commands that this member's state machine knows, and the level that all
     * members must have. Those below `least` are refused. member_add also refuses those below
     * `own`, with KVS_EFORMAT. Called before start, and whenever `least` rises. Thread-safe. May be
     * NULL. */
    void (*levels)(void *self, uint32_t own, uint32_t least);
    /* How long ago this member last knew that it had applied everything that was committed: from a
     * leader, or by a barrier of its own. That may have been before a restart. UINT64_MAX: unknown.
     * Thread-safe. May be NULL; a service then has to propose entries to find out. */
    uint64_t (*age_ms)(void *self);
    /* Makes a voter a STANDBY. It is a change like member_remove, and has the same codes. May be
     * NULL; voters are then not moved between zones. */
    int (*member_demote)(void *self, const char *id, struct kvs_proposal *p);
    /* Lists the broken links of this member, whether it leads or not, and returns their number.
     * Thread-safe. May be NULL; the status then knows only the links of the leader. */
    uint32_t (*broken_links)(void *self, struct kvs_broken_link ret[KVS_CONSENSUS_MEMBER_MAX]);
    /* Tells this member the host:port at which the leader reaches another one, so that two members
     * that have both moved find each other. Thread-safe. May be NULL. */
    void (*address_hint)(void *self, const char *id, const char *address);
};

#endif
