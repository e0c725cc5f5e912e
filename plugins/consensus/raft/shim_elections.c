/* SPDX-License-Identifier: MIT
 *
 * The part of the safety shim that decides how long a member waits for a silent leader, and when it
 * starts an election. */
#include "shim.h"

#define ELECTIONS_PLAIN    2u /* number of consecutive elections before the delay grows */
#define ELECTION_DOUBLINGS 3u

void raft_shim_leader_gone(struct raft_shim *s, raft_id id)
{
    struct raft *r = s->raft;
    raft_time now = r->io->time(r->io);

    if (s->dead || r->state != RAFT_FOLLOWER || r->follower_state.current_leader.id != id) {
        return;
    }
    r->follower_state.current_leader.id = 0;
    r->election_timer_start =
        now > r->election_timeout ? now - r->election_timeout : r->election_timer_start;
}

void raft_shim_leader_alive(struct raft_shim *s, raft_id id)
{
    struct raft *r = s->raft;

    if (!s->dead && r->state == RAFT_FOLLOWER && r->follower_state.current_leader.id == id) {
        r->election_timer_start = r->io->time(r->io);
    }
}

/* Rule 14: forgets a leader that was silent for the minimum election timeout, because a member
 * refuses its vote only while it hears from a leader (Raft dissertation, 4.2.3). The library would
 * refuse until this member starts an election itself. That takes up to twice as long, or forever if
 * its own list says that this member is not a voter. */
void raft_shim_forget_leader(struct raft *r)
{
    if (r->state == RAFT_FOLLOWER &&
        r->io->time(r->io) - r->election_timer_start >= r->election_timeout) {
        r->follower_state.current_leader.id = 0;
    }
}

bool raft_shim_may_elect(const struct raft_shim *s, const struct raft_message *m)
{
    raft_index last = raft_shim_last_index(s->raft);
    struct raft_position end = {raft_shim_log_term(s->raft, last), last};

    if (m->type == RAFT_IO_REQUEST_VOTE) {
        end = (struct raft_position){m->request_vote.last_log_term, m->request_vote.last_log_index};
    } else if (m->type != RAFT_IO_REQUEST_VOTE_RESULT && m->type != RAFT_IO_TIMEOUT_NOW) {
        return true;
    }
    return !s->abstains && !raft_position_before(end, s->least);
}

/* Rule 27: members that were set back would count through terms that others have seen already, and
 * different entries would then look equal. The term rises only with a granted pre-vote, so that a
 * member that restarts does not disturb a leader. */
void raft_shim_skip_terms(struct raft_shim *s, struct raft_message *m)
{
    struct raft_request_vote_result *vote = &m->request_vote_result;
    struct raft *r = s->raft;

    if (m->type == RAFT_IO_APPEND_ENTRIES || r->current_term <= 1) {
        s->unused_term = 0; /* the quorum has outlived this restart, or is new */
    }
    if (m->type == RAFT_IO_REQUEST_VOTE_RESULT && r->current_term < s->unused_term &&
        r->state == RAFT_CANDIDATE && r->candidate_state.in_pre_vote &&
        raft_lib_is_pre_vote(vote) && vote->vote_granted && vote->term >= r->current_term &&
        s->io->set_term(s->io, s->unused_term) == 0) {
        vote->term += s->unused_term - r->current_term;
        r->current_term = s->unused_term;
        r->voted_for = 0;
    }
}

static void set_election_timeout(struct raft *r, unsigned ms)
{
    r->election_timeout = ms;
    if (r->state == RAFT_FOLLOWER) {
        r->follower_state.randomized_election_timeout =
            (unsigned)r->io->random(r->io, (int)ms, 2 * (int)ms);
    }
}

/* Rule 16: each vote waits for several syncs of disks, one after the other. If they take longer
 * than the election timeout, all members start new elections before anyone can win, again and
 * again. So from the third consecutive election on, the delay doubles until there is a leader. */
void raft_shim_patience(struct raft_shim *s)
{
    struct raft *r = s->raft;
    /* A leader whose disk is slower than the timeout steps down before it has committed anything;
     * such an election does not count as a success. */
    bool led = raft_shim_log_term(r, r->commit_index) == r->current_term;

    if (led && s->election_timeout != 0) {
        set_election_timeout(r, s->election_timeout);
        s->election_timeout = 0;
    }
    if (led || r->current_term == s->tried_term) {
        s->tries = led ? 0 : s->tries;
        s->tried_term = r->current_term;
        return;
    }
    s->tried_term = r->current_term;
    s->tries++;
    if (s->tries > ELECTIONS_PLAIN && s->tries <= ELECTIONS_PLAIN + ELECTION_DOUBLINGS) {
        s->used[16]++;
        s->election_timeout = s->election_timeout == 0 ? r->election_timeout : s->election_timeout;
        set_election_timeout(r, 2 * r->election_timeout);
    }
}
