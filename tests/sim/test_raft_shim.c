/* SPDX-License-Identifier: MIT
 *
 * Tests each rule of the safety shim (plugins/consensus/raft/README.md) by its number: member 1 of
 * three uses the disk of raft_sim, and the test sends the messages of the others. Random schedules
 * rarely need one of these rules. raft_sim runs many of them, to find cases that no rule covers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "config.h"
#include "sim.h"

#define SLOW_MS 10000

static struct node self;
static struct raft_message said[256]; /* [said_count], without entries */
static unsigned said_count;

void violation(const char *rule, const struct node *n)
{
    (void)n;
    fail_msg("%s", rule);
    abort();
}

struct node *node_of(raft_id id)
{
    (void)id;
    return &self;
}

void node_stepped(struct node *n)
{
    raft_shim_step(&n->shim);
}

static int on_apply(struct raft_fsm *fsm, const struct raft_buffer *buf, void **result)
{
    (void)fsm;
    (void)buf;
    *result = NULL;
    return 0;
}

static int on_snapshot(struct raft_fsm *fsm, struct raft_buffer *bufs[], unsigned *n_bufs)
{
    (void)fsm;
    *bufs = raft_calloc(1, sizeof **bufs);
    **bufs = (struct raft_buffer){raft_calloc(1, 8), 8};
    *n_bufs = 1;
    return 0;
}

static void on_sent(void *arg)
{
    struct raft_io_send *req = arg;

    req->cb(req, 0);
}

static int hear(struct raft_io *io, struct raft_io_send *req, const struct raft_message *m,
                raft_io_send_cb cb)
{
    (void)io;
    said[said_count++ % 256] = *m;
    if (cb != NULL) {
        req->cb = cb;
        sim_at(0, &self, on_sent, req);
    }
    return 0;
}

static void run(raft_time ms)
{
    raft_time end = sim_now + ms;

    while (sim_step(end)) {
    }
    sim_now = end;
}

/* The last message of this type sent since the previous call; type 0: none may have been sent. */
static struct raft_message heard(unsigned type)
{
    struct raft_message m = {.type = 0};

    for (unsigned i = 0; i < said_count; i++) {
        m = said[i].type == type ? said[i] : m;
    }
    said_count = 0;
    return m;
}

static void say(struct raft_message m, raft_id from)
{
    m.server_id = from;
    m.server_address = sim_address[from];
    self.recv(self.io, &m);
    node_stepped(&self);
}

/* AppendEntries with `n` entries of `term`, after the one at prev. */
static void append(raft_id from, raft_term leader_term, raft_index prev, raft_term prev_term,
                   unsigned n, raft_term term, raft_index commit)
{
    struct raft_message m = {.type = RAFT_IO_APPEND_ENTRIES,
                             .append_entries = {.term = leader_term,
                                                .prev_log_index = prev,
                                                .prev_log_term = prev_term,
                                                .leader_commit = commit,
                                                .n_entries = n}};
    char *batch = n == 0 ? NULL : raft_calloc(n, 8);

    m.append_entries.entries = n == 0 ? NULL : raft_calloc(n, sizeof(struct raft_entry));
    for (unsigned i = 0; i < n; i++) {
        m.append_entries.entries[i] = (struct raft_entry){
            .term = term, .type = RAFT_COMMAND, .buf = {batch + 8 * i, 8}, .batch = batch};
    }
    say(m, from);
}

/* Writes from now on take this long. */
static void disk_hangs(raft_time ms)
{
    self.disk_free_at = sim_now + ms;
}

static int setup(void **state)
{
    struct raft_configuration members;

    (void)state;
    sim_seed(1);
    self = (struct node){.incarnation = self.incarnation + 1}; /* cancels events of the last one */
    said_count = 0;
    self.id = 1;
    self.up = true;
    self.raft = sim_alloc(sizeof *self.raft);
    self.fsm = (struct raft_fsm){.version = 2, .apply = on_apply, .snapshot = on_snapshot};
    node_io_init(&self);
    self.io->send = hear;
    raft_shim_init(&self.shim, self.raft, self.io);
    assert_int_equal(raft_init(self.raft, self.io, &self.fsm, 1, sim_address[1]), 0);
    raft_set_election_timeout(self.raft, 300);
    raft_set_heartbeat_timeout(self.raft, 30);
    raft_configuration_init(&members);
    for (raft_id i = 1; i <= 3; i++) {
        assert_int_equal(raft_configuration_add(&members, i, sim_address[i], RAFT_VOTER), 0);
    }
    assert_int_equal(raft_bootstrap(self.raft, &members), 0);
    raft_configuration_close(&members);
    assert_int_equal(raft_start(self.raft), 0);
    node_stepped(&self);
    return 0;
}

/* Member 2 has led in term 2 and written up to entry 4. */
static void follow(void)
{
    append(2, 2, 1, 1, 3, 2, 1);
    run(60);
    assert_int_equal(self.raft->last_stored, 4);
    (void)heard(0);
}

/* ---- followers ------------------------------------------------------------------------------- */

/* A follower only commits and acknowledges the entries that the leader's message confirms. Later
 * entries in its log may come from a former leader. */
static void test_shim__r1_commits_and_acknowledges__what_the_message_vouches_for(void **state)
{
    struct raft_message m;

    (void)state;
    follow();
    append(3, 3, 2, 2, 0, 0, 4);
    m = heard(RAFT_IO_APPEND_ENTRIES_RESULT);
    assert_int_equal(self.raft->commit_index, 2);
    assert_int_not_equal(m.type, 0);
    assert_int_equal(m.append_entries_result.last_log_index, 2);
}

static void test_shim__r1_written_for_a_former_leader__is_no_answer_to_the_next(void **state)
{
    (void)state;
    disk_hangs(SLOW_MS);
    append(2, 2, 1, 1, 3, 2, 1);
    append(3, 3, 1, 1, 0, 0, 1);
    (void)heard(0);
    for (int i = 0; self.raft->last_stored < 4 && i < 2 * SLOW_MS; i++) {
        run(1);
    }
    assert_int_equal(self.raft->last_stored, 4);
    assert_int_equal(heard(RAFT_IO_APPEND_ENTRIES_RESULT).type, 0);
}

/* A member does not become a candidate while its log is being written, neither by itself nor when
 * the leader requests it. */
static void test_shim__r3_log_on_its_way_to_the_disk__no_candidate(void **state)
{
    (void)state;
    for (int told = 0; told < 2; told++) {
        (void)setup(state);
        disk_hangs(SLOW_MS);
        append(2, 2, 1, 1, 3, 2, 1);
        if (told) {
            say(
                (struct raft_message){
                    .type = RAFT_IO_TIMEOUT_NOW,
                    .timeout_now = {.term = 2, .last_log_index = 4, .last_log_term = 2}},
                2);
        }
        run(SLOW_MS / 2);
        assert_int_equal(heard(RAFT_IO_REQUEST_VOTE).type, 0);
        run(SLOW_MS);
        assert_int_equal(heard(RAFT_IO_REQUEST_VOTE).type, RAFT_IO_REQUEST_VOTE);
    }
}

static void test_shim__r4_write_fails__stops_for_good(void **state)
{
    (void)state;
    self.fail_percent = 100;
    append(2, 2, 1, 1, 3, 2, 1);
    run(60);
    assert_true(self.shim.dead);
    (void)heard(0);
    run(2000);
    assert_int_equal(said_count, 0);
}

/* Some versions of the library leave only a text. */
static void test_shim__r20_write_fails_silently__stops(void **state)
{
    (void)state;
    disk_hangs(SLOW_MS);
    append(2, 2, 1, 1, 3, 2, 1);
    (void)snprintf(self.io->errmsg, sizeof self.io->errmsg, "input/output error");
    run(60);
    assert_int_equal(self.shim.dead, RAFT_LIB_NEEDS_RULE(20));
}

/* The list is the second entry of its message. It counts as committed only when that entry is. */
static void test_shim__r17_list_after_another_entry__noted_under_its_own_index(void **state)
{
    struct raft_entry *entries = raft_calloc(2, sizeof *entries);
    struct raft_buffer list;
    char *batch;

    (void)state;
    assert_int_equal(raft_configuration_encode(&self.raft->configuration, &list), 0);
    batch = raft_calloc(1, 8 + list.len);
    memcpy(batch + 8, list.base, list.len);
    entries[0] = (struct raft_entry){2, RAFT_COMMAND, {batch, 8}, batch};
    entries[1] = (struct raft_entry){2, RAFT_CHANGE, {batch + 8, list.len}, batch};
    say((struct raft_message){.type = RAFT_IO_APPEND_ENTRIES,
                              .append_entries = {.term = 2,
                                                 .prev_log_index = 1,
                                                 .prev_log_term = 1,
                                                 .leader_commit = 1,
                                                 .entries = entries,
                                                 .n_entries = 2}},
        2);
    run(60);
    assert_int_equal(self.raft->configuration_uncommitted_index, 3);
    append(2, 2, 3, 2, 0, 0, 3);
    assert_int_equal(self.raft->configuration_uncommitted_index, 0);
    assert_int_equal(*raft_lib_committed_conf_index(self.raft), 3);
}

/* The sender of an old message may be the leader again by now, and would count the response. */
static void test_shim__r18_message_of_an_older_term__never_acknowledged(void **state)
{
    struct raft_message m;

    (void)state;
    follow();
    append(3, 1, 1, 1, 0, 0, 1);
    m = heard(RAFT_IO_APPEND_ENTRIES_RESULT);
    assert_int_equal(m.append_entries_result.rejected, 1);
    assert_int_equal(m.append_entries_result.last_log_index, 4);
    append(3, 1, 0, 0, 0, 0, 1); /* a rejection of index 0 looks like an acknowledgement */
    assert_true(heard(RAFT_IO_APPEND_ENTRIES_RESULT).type == 0 || !RAFT_LIB_NEEDS_RULE(18));
}

static void test_shim__r25_leader_lacks_a_committed_entry__stops_and_keeps_it(void **state)
{
    (void)state;
    follow();
    self.shim.committed = 3;
    append(3, 3, 2, 2, 1, 3, 1);
    assert_true(self.shim.dead);
    assert_int_equal(raft_shim_log_term(self.raft, 3), 2);
}

static void test_shim__r26_entries_that_a_snapshot_replaced__skipped(void **state)
{
    struct raft_message m;

    (void)state;
    raft_set_snapshot_threshold(self.raft, 2);
    raft_set_snapshot_trailing(self.raft, 1);
    follow();
    append(2, 2, 4, 2, 0, 0, 4);
    run(200);
    assert_int_equal(raft_shim_log_term(self.raft, 1), 0);
    (void)heard(0);
    for (raft_index prev = 0; prev < 3; prev++) {
        append(3, 3, prev, prev, 1, prev == 0 ? 1 : 2, 4);
        m = heard(RAFT_IO_APPEND_ENTRIES_RESULT);
        assert_false(self.shim.dead);
        assert_int_equal(m.append_entries_result.rejected, 0);
        assert_int_equal(m.append_entries_result.last_log_index, 4);
    }
}

/* ---- votes ----------------------------------------------------------------------------------- */

static int votes(raft_term term, bool pre_vote)
{
    struct raft_message m;

    say((struct raft_message){.type = RAFT_IO_REQUEST_VOTE,
                              .request_vote = {.term = term,
                                               .candidate_id = 3,
                                               .last_log_index = 4,
                                               .last_log_term = 2,
                                               .pre_vote = pre_vote}},
        3);
    m = heard(RAFT_IO_REQUEST_VOTE_RESULT);
    assert_int_not_equal(m.type, 0);
    assert_true(m.request_vote_result.vote_granted || !pre_vote ||
                m.request_vote_result.term >= self.raft->current_term); /* rule 7 */
    return m.request_vote_result.vote_granted;
}

static void test_shim__r7_r14_candidate__refused_while_a_leader_is_heard(void **state)
{
    (void)state;
    follow();
    assert_false(votes(1, true));
    assert_false(votes(3, true));
    self.raft->follower_state.randomized_election_timeout = 600;
    run(310);
    assert_true(votes(3, true));
}

static void test_shim__r13_no_voter_by_its_own_list__votes(void **state)
{
    (void)state;
    follow();
    self.raft->configuration.servers[0].role = RAFT_STANDBY;
    run(310);
    assert_true(votes(3, false));
    assert_int_equal(self.raft->configuration.servers[0].role, RAFT_STANDBY);
}

/* The second pre-vote arrives when the real election has begun. The result is made as message.c
 * makes it. */
static void test_shim__late_pre_vote__does_not_count_as_a_vote(void **state)
{
    (void)state;
    raft_set_pre_vote(self.raft, true);
    run(610);
    assert_true(heard(RAFT_IO_REQUEST_VOTE).request_vote.pre_vote);
    for (raft_id from = 2; from <= 3; from++) {
        say((struct raft_message){.type = RAFT_IO_REQUEST_VOTE_RESULT,
                                  .request_vote_result = raft_lib_vote_result(2, true, true)},
            from);
    }
    assert_int_equal(self.raft->current_term, 2);
    assert_int_equal(self.raft->state, RAFT_CANDIDATE);
}

static int (*disk_set_term)(struct raft_io *io, raft_term term);

static int set_new_term(struct raft_io *io, raft_term term)
{
    assert_true(term > self.disk.term);
    return disk_set_term(io, term);
}

/* Writing a term erases the vote. After a crash at that moment, the member could vote twice. */
static void test_shim__r21_vote_in_the_same_term__term_not_written_again(void **state)
{
    (void)state;
    disk_set_term = self.shim.below.set_term;
    self.shim.below.set_term = set_new_term;
    follow();
    self.raft->follower_state.randomized_election_timeout = 600;
    run(310);
    assert_true(votes(2, false));
    assert_true(votes(2, false));
    assert_int_equal(self.disk.vote, 3);
}

/* ---- the leader ------------------------------------------------------------------------------ */

static void lead(void)
{
    for (int i = 0; i < 2000 && self.raft->state != RAFT_LEADER; i++) {
        struct raft_message m;

        run(1);
        m = heard(RAFT_IO_REQUEST_VOTE);
        if (m.type != 0) {
            say((struct raft_message){.type = RAFT_IO_REQUEST_VOTE_RESULT,
                                      .request_vote_result = raft_lib_vote_result(
                                          m.request_vote.term, true, m.request_vote.pre_vote)},
                2);
        }
    }
    assert_int_equal(self.raft->state, RAFT_LEADER);
}

static void acknowledge(raft_index last)
{
    say((struct raft_message){.type = RAFT_IO_APPEND_ENTRIES_RESULT,
                              .append_entries_result = {.term = self.raft->current_term,
                                                        .last_log_index = last}},
        2);
}

static void reject(raft_id from, raft_index rejected, raft_index last)
{
    say((struct raft_message){.type = RAFT_IO_APPEND_ENTRIES_RESULT,
                              .append_entries_result = {.term = self.raft->current_term,
                                                        .rejected = rejected,
                                                        .last_log_index = last}},
        from);
}

static void propose(void)
{
    struct raft_apply *req = sim_alloc(sizeof *req);

    assert_int_equal(
        raft_apply(self.raft, req, &(struct raft_buffer){raft_calloc(1, 8), 8}, 1, NULL), 0);
    node_stepped(&self);
}

/* Member 2 acknowledges everything for that long. */
static void run_with_a_follower(raft_time ms)
{
    for (raft_time end = sim_now + ms; sim_now < end; run(30)) {
        if (self.raft->state == RAFT_LEADER) {
            acknowledge(raft_shim_last_index(self.raft));
        }
        (void)heard(0);
    }
}

/* See section 5.4.2 of the Raft paper. */
static void test_shim__r2_new_leader__commits_nothing_before_its_own_entry(void **state)
{
    (void)state;
    follow();
    lead();
    acknowledge(5);
    while (self.raft->last_stored < 5) {
        assert_int_equal(self.raft->commit_index, 1);
        assert_false(raft_shim_leading(&self.shim));
        run(1);
    }
    assert_int_equal(self.raft->commit_index, 5);
    assert_true(raft_shim_leading(&self.shim));
}

/* A leader sends missing entries in several messages. A message only confirms the entries that it
 * contains. */
static void test_shim__r11_follower_lacks_much__told_in_parts(void **state)
{
    struct raft_message m;

    (void)state;
    self.shim.message_bytes_max = 50;
    follow();
    lead();
    run(60);
    acknowledge(5);
    (void)heard(0);
    reject(3, 4, 1);
    run(40);
    m = heard(RAFT_IO_APPEND_ENTRIES);
    assert_int_not_equal(m.type, 0);
    assert_int_equal(m.append_entries.prev_log_index, 1);
    assert_int_equal(m.append_entries.n_entries, 2);
}

/* The leader asks its disk for the snapshot at entry 4, of term 2. The disk first completes a newer
 * one, and returns that. */
static void test_shim__r19_newer_snapshot_was_read__sent_with_its_own_term(void **state)
{
    struct raft_message m = {.type = 0};

    (void)state;
    raft_set_snapshot_threshold(self.raft, 1);
    raft_set_snapshot_trailing(self.raft, 1);
    append(2, 2, 1, 1, 3, 2, 4);
    run(200);
    assert_int_equal(raft_lib_snapshot_index(self.raft), 4);
    lead();
    run(60);
    disk_hangs(100);
    acknowledge(5);
    acknowledge(5); /* the snapshot may begin one event after the commit */
    assert_true(raft_lib_taking(self.raft));
    reject(3, 4, 1);
    for (int i = 0; i < 290 && m.type == 0; i++) {
        run(1);
        m = heard(RAFT_IO_INSTALL_SNAPSHOT);
    }
    assert_int_equal(m.install_snapshot.last_index, 5);
    assert_int_equal(m.install_snapshot.last_term, self.raft->current_term);
}

/* Rejections that were sent before the acknowledgement of entry 5 arrive after it. */
static void test_shim__r22_outdated_rejection__continues_after_the_acknowledged_entry(void **state)
{
    (void)state;
    follow();
    lead();
    run(60);
    acknowledge(5);
    propose();
    reject(2, 6, 1);
    reject(2, 5, 1);
    (void)heard(0);
    run(100);
    for (unsigned i = 0; i < said_count; i++) {
        assert_true(said[i].server_id != 2 || said[i].append_entries.prev_log_index >= 5 ||
                    !RAFT_LIB_NEEDS_RULE(22));
    }
}

static void test_shim__r23_disk_stalls__steps_down_and_resumes_with_it(void **state)
{
    (void)state;
    follow();
    lead();
    run_with_a_follower(100);
    disk_hangs(RAFT_SHIM_STALL_MS + SLOW_MS);
    propose();
    run_with_a_follower(RAFT_SHIM_STALL_MS - 1000);
    assert_true(raft_shim_leading(&self.shim));
    run_with_a_follower(3000);
    assert_true(raft_shim_stalled(&self.shim));
    assert_int_equal(self.raft->state, RAFT_FOLLOWER);
    run(SLOW_MS);
    assert_false(raft_shim_stalled(&self.shim));
    (void)heard(0);
    lead();
    run_with_a_follower(100);
    assert_true(raft_shim_leading(&self.shim));
}

#define CASE(name) cmocka_unit_test_setup(name, setup)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(test_shim__r1_commits_and_acknowledges__what_the_message_vouches_for),
        CASE(test_shim__r1_written_for_a_former_leader__is_no_answer_to_the_next),
        CASE(test_shim__r3_log_on_its_way_to_the_disk__no_candidate),
        CASE(test_shim__r4_write_fails__stops_for_good),
        CASE(test_shim__r20_write_fails_silently__stops),
        CASE(test_shim__r17_list_after_another_entry__noted_under_its_own_index),
        CASE(test_shim__r18_message_of_an_older_term__never_acknowledged),
        CASE(test_shim__r25_leader_lacks_a_committed_entry__stops_and_keeps_it),
        CASE(test_shim__r26_entries_that_a_snapshot_replaced__skipped),
        CASE(test_shim__r7_r14_candidate__refused_while_a_leader_is_heard),
        CASE(test_shim__r13_no_voter_by_its_own_list__votes),
        CASE(test_shim__late_pre_vote__does_not_count_as_a_vote),
        CASE(test_shim__r21_vote_in_the_same_term__term_not_written_again),
        CASE(test_shim__r2_new_leader__commits_nothing_before_its_own_entry),
        CASE(test_shim__r11_follower_lacks_much__told_in_parts),
        CASE(test_shim__r19_newer_snapshot_was_read__sent_with_its_own_term),
        CASE(test_shim__r22_outdated_rejection__continues_after_the_acknowledged_entry),
        CASE(test_shim__r23_disk_stalls__steps_down_and_resumes_with_it),
    };

    return cmocka_run_group_tests_name("raft shim", tests, NULL, NULL);
}
