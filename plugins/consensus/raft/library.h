/* SPDX-License-Identifier: MIT
 *
 * What differs between the two supported versions of the library: canonical/raft 0.15 and its
 * continuation, cowsql/raft 0.22. Other files ask for a property, never for the version. */
#ifndef KVS_RAFT_LIBRARY_H
#define KVS_RAFT_LIBRARY_H

#include <raft.h>
#include <stdbool.h>

#if defined(RAFT_VERSION_NUMBER) && RAFT_VERSION_NUMBER >= 2200
#define RAFT_LIB_22                     1
#define RAFT_LIB_NAME                   "cowsql/raft 0.22"
#define RAFT_IO_APPEND_ENTRIES          RAFT_APPEND_ENTRIES
#define RAFT_IO_APPEND_ENTRIES_RESULT   RAFT_APPEND_ENTRIES_RESULT
#define RAFT_IO_REQUEST_VOTE            RAFT_REQUEST_VOTE
#define RAFT_IO_REQUEST_VOTE_RESULT     RAFT_REQUEST_VOTE_RESULT
#define RAFT_IO_INSTALL_SNAPSHOT        RAFT_INSTALL_SNAPSHOT
#define RAFT_IO_TIMEOUT_NOW             RAFT_TIMEOUT_NOW
#define RAFT_LIB_SET_VERSION(transport) ((transport)->version = 1)
#else
#define RAFT_LIB_22                     0
#define RAFT_LIB_NAME                   "canonical/raft 0.15"
#define RAFT_LIB_SET_VERSION(transport) (void)(transport)
#endif

/* Whether a rule of README.md mends a defect of this version. */
#define RAFT_LIB_NEEDS_RULE(number) (RAFT_LIB_22 || (number) < 17)
/* Whether errors pass between the library, its disk and its state machine. 0.22 only asserts that
 * there are none; it accepts RAFT_CANCELED while it closes. */
#define RAFT_LIB_HANDLES_ERRORS (!RAFT_LIB_22)
/* Whether a new leader writes a barrier by itself, if its log has uncommitted entries. */
#define RAFT_LIB_WRITES_BARRIER RAFT_LIB_22
/* Whether it takes a snapshot at its next event, instead of when it applies an entry. */
#define RAFT_LIB_SNAPSHOTS_LATER RAFT_LIB_22
/* Whether it knows which member list is committed after a restart or the leader's snapshot. */
#define RAFT_LIB_RESTORES_LISTS RAFT_LIB_22
/* Whether its log can be read without the shim; see struct raft_lib_log. */
#define RAFT_LIB_SHOWS_LOG (!RAFT_LIB_22)
/* Whether it keeps sending entries to a follower that does not respond. */
#define RAFT_LIB_FLOODS (!RAFT_LIB_22)

/* An entry of the log. Raft 5.4.1 orders logs by their last one. */
struct raft_position {
    raft_term term;
    raft_index index;
};

static inline bool raft_position_before(struct raft_position a, struct raft_position b)
{
    return a.term < b.term || (a.term == b.term && a.index < b.index);
}

/* The entries that the library passed to the disk. 0.22 hides its log in memory, so the shim keeps
 * their descriptions; the bytes still belong to the library. Unused with 0.15. */
struct raft_lib_log {
    struct raft_entry *entries;
    raft_index first; /* of entries[0] */
    size_t count, cap;
};

/* The log continues at `index`; what was there is gone. Returns whether something was there. */
bool raft_lib_log_cut(struct raft_lib_log *l, raft_index index);
/* Returns false if there is no memory. */
bool raft_lib_log_add(struct raft_lib_log *l, const struct raft *r,
                      const struct raft_entry *entries, size_t n);

/* Index of the entry before the first one in memory. */
raft_index raft_lib_log_offset(const struct raft *r);
raft_index raft_lib_snapshot_index(const struct raft *r);
bool raft_lib_taking(const struct raft *r);     /* a snapshot of its own state */
bool raft_lib_installing(const struct raft *r); /* the leader's snapshot */
bool raft_lib_closing(const struct raft *r);
/* Of the i-th member in the list. Only for a leader. */
raft_index raft_lib_match_index(const struct raft *r, unsigned i);

/* Index of the last member list that is known to be committed. */
raft_index *raft_lib_committed_conf_index(struct raft *r);
/* Declares r->configuration, from the entry at `index`, committed. False if there is no memory. */
bool raft_lib_commit_conf(struct raft *r, raft_index index);

void raft_lib_start(struct raft *r);
/* Runs the callbacks of completed requests. 0.22 leaves that to raft_uv, and exports no function
 * for other implementations of struct raft_io. */
void raft_lib_complete(struct raft *r);

/* What a function of struct raft_io or raft_fsm returns after the shim has failed. If the library
 * cannot handle an error, it gets none: the shim has already cut it off from disk and network. */
static inline int raft_lib_error(int rv)
{
    return RAFT_LIB_HANDLES_ERRORS ? rv : 0;
}

bool raft_lib_is_pre_vote(const struct raft_request_vote_result *r);
struct raft_request_vote_result raft_lib_vote_result(raft_term term, bool granted, bool pre_vote);

#endif
