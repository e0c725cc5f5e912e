/* SPDX-License-Identifier: MIT
 *
 * What a peer can send: messages that are late, repeated, from another process or epoch, damaged,
 * truncated, of another version or cluster; answers that are too large. And memory that runs out.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "replica/wire.h"
#include "replica_world.h"

static struct replica_world w;

static int setup(void **state)
{
    (void)state;
    replica_world_open(&w, 1, 0, 2);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    replica_world_close(&w);
    return 0;
}

/* ---- late and repeated messages, and those of an earlier process ----------------------------- */

/* A fetch of the follower, kept to be sent again. */
static struct message keep_fetch(uint32_t from)
{
    for (uint32_t i = 0; i < w.message_count; i++) {
        if (w.messages[i].from == from && strcmp(w.messages[i].method, "replica.fetch") == 0 &&
            !w.messages[i].is_answer) {
            struct message m = w.messages[i];

            m.bytes = malloc(m.len);
            assert_non_null(m.bytes);
            memcpy(m.bytes, w.messages[i].bytes, m.len);
            m.call = NULL;
            return m;
        }
    }
    fail_msg("n%u does not fetch", from);
    abort();
}

static void send_again(struct message m, uint32_t to)
{
    m.to = to;
    w.messages[w.message_count++] = m;
    replica_deliver(&w, w.message_count - 1);
}

static const struct replica *replica_of(uint32_t leader, uint32_t node)
{
    return &replica_part(&w, leader)->lead->replicas[node];
}

/* Waits until the follower sends a request with its current position. */
static struct message next_fetch(uint32_t from)
{
    for (uint32_t i = 0; i < 100; i++) {
        for (uint32_t k = 0; k < REPLICAS; k++) {
            while (replica_journal_step(&w, k)) {
            }
        }
        for (uint32_t k = 0; k < w.message_count; k++) {
            if (w.messages[k].from == from && !w.messages[k].is_answer &&
                strcmp(w.messages[k].method, "replica.fetch") == 0) {
                return keep_fetch(from);
            }
        }
        if (w.message_count > 0) {
            replica_deliver(&w, 0);
        }
        replica_time(&w, 20);
    }
    fail_msg("n%u does not fetch", from);
    abort();
}

/* R1: an older fetch that arrives after a newer one does not undo a commit, and does not commit
 * what only the newer one confirmed. */
static void test_replication__r1_reordered_fetches__commit_what_was_confirmed(void **state)
{
    struct message old, newer;
    uint64_t was;

    (void)state;
    replica_put_text(&w, "a", "1");
    old = next_fetch(1);
    replica_settle(&w);
    replica_put_text(&w, "b", "2");
    newer = next_fetch(1);
    replica_settle(&w);
    was = replica_hw(&w, 0);
    assert_int_equal(was, replica_leo(&w, 0));
    send_again(old, 0);
    send_again(newer, 0);
    assert_int_equal(replica_hw(&w, 0), was);
    replica_put_text(&w, "c", "3"); /* only the leader has it, so no message may confirm it */
    while (replica_journal_step(&w, 0)) {
    }
    assert_int_equal(replica_hw(&w, 0), was);
    assert_true(replica_heal(&w));
    assert_int_equal(replica_hw(&w, 0), replica_leo(&w, 0));
}

/* R4: fetches of a node's earlier process are ignored once its new process has sent one. Until
 * then, they do not bring the node into the ISR. */
static void test_replication__r4_fetch_of_a_former_life__does_not_count(void **state)
{
    struct message old;
    uint64_t epoch;

    (void)state;
    replica_put_text(&w, "a", "1");
    replica_settle(&w);
    replica_put_text(&w, "b", "2");
    old = next_fetch(2);
    replica_settle(&w);
    epoch = w.node[2].node_epoch;
    replica_crash(&w, 2);
    replica_fence(&w, 2);
    replica_wipe(&w, 2);
    replica_maps(&w);
    assert_true(replica_restart(&w, 2));
    replica_maps(&w);
    replica_lose_all(&w);
    {
        struct message again = old;

        again.bytes = malloc(old.len);
        assert_non_null(again.bytes);
        memcpy(again.bytes, old.bytes, old.len);
        send_again(again, 0);
    }
    assert_false(replica_asks_to_alter(&w)); /* the new process has sent nothing yet */
    replica_settle(&w);
    replica_time(&w, 200);
    replica_settle(&w);
    assert_true(replica_of(0, 2)->node_epoch > epoch);
    send_again(old, 0);
    assert_true(replica_of(0, 2)->node_epoch > epoch);
    assert_true(replica_heal(&w));
}

/* R5, R11: a fetch for an older leader epoch is answered with that, and confirms nothing. */
static void test_replication__r11_fetch_of_an_old_leader_epoch__is_told(void **state)
{
    struct message old;
    struct fetch_entry e;

    (void)state;
    replica_put_text(&w, "a", "1");
    old = next_fetch(2);
    replica_settle(&w);
    replica_elect(&w, 1);
    replica_map(&w, 1);
    replica_lose_all(&w);
    old.call = calloc(1, sizeof *old.call); /* so that the answer can be read */
    old.life = 0;
    send_again(old, 1);
    assert_int_equal(w.message_count, 1);
    assert_int_equal(w.messages[0].status, 200);
    assert_int_equal(w.messages[0].len, FETCH_ANSWER_SIZE + FETCH_ENTRY_SIZE);
    fetch_entry_get(
        &(struct kvs_reader){kvs_slice(w.messages[0].bytes + FETCH_ANSWER_SIZE, FETCH_ENTRY_SIZE),
                             0},
        &e);
    assert_int_equal(e.status, FETCH_NOT_LEADER);
    assert_int_equal(replica_of(1, 2)->node_epoch, 0);
    free(w.messages[0].call);
    w.messages[0].call = NULL;
    replica_deliver(&w, 0);
    replica_maps(&w);
    assert_true(replica_heal(&w));
}

/* A follower may learn of a new leader before the leader does. Its fetch waits there and is
 * answered when the map arrives, so it need not be repeated. */
static void test_replication__leader_does_not_know_yet__fetch_waits_there(void **state)
{
    uint32_t asked = 0;

    (void)state;
    replica_put_text(&w, "a", "1");
    replica_settle(&w);
    replica_elect(&w, 1);
    replica_map(&w, 2);
    for (uint32_t ms = 0; ms < 400; ms += 5) {
        for (uint32_t i = 0; i < w.message_count; i++) {
            const struct message *m = &w.messages[i];

            asked += m->from == 2 && m->to == 1 && !m->is_answer;
        }
        replica_settle(&w);
        replica_time(&w, 5);
    }
    assert_int_equal(asked, 1);
    assert_null(replica_part(&w, 1)->lead);
    replica_map(&w, 1);
    replica_settle(&w);
    assert_true(replica_leo(&w, 1) > 1 && replica_leo(&w, 2) == replica_leo(&w, 1));
    replica_maps(&w);
    assert_true(replica_heal(&w));
}

/* If the map does not arrive, the fetch is answered in the end. */
static void test_replication__leader_never_knows__fetch_is_told(void **state)
{
    const struct message *told = NULL;
    struct fetch_entry e;

    (void)state;
    replica_settle(&w);
    replica_elect(&w, 1);
    replica_map(&w, 2);
    for (uint32_t ms = 0; ms < 2000 && told == NULL; ms += 5) {
        replica_settle(&w);
        replica_time(&w, 5);
        for (uint32_t i = 0; i < w.message_count; i++) {
            const struct message *m = &w.messages[i];

            told = m->from == 2 && m->to == 1 && m->is_answer ? m : told;
        }
    }
    assert_non_null(told);
    assert_int_equal(told->len, FETCH_ANSWER_SIZE + FETCH_ENTRY_SIZE);
    fetch_entry_get(
        &(struct kvs_reader){kvs_slice(told->bytes + FETCH_ANSWER_SIZE, FETCH_ENTRY_SIZE), 0}, &e);
    assert_int_equal(e.status, FETCH_NOT_LEADER);
    replica_maps(&w);
    assert_true(replica_heal(&w));
}

/* ---- damage ---------------------------------------------------------------------------------- */

/* The answer with a batch for n1, created by the leader's next write. */
static struct message *next_batch(const char *key)
{
    replica_put_text(&w, key, "value");
    for (uint32_t i = 0; i < 1000; i++) {
        while (replica_journal_step(&w, 0) || replica_journal_step(&w, 1)) {
        }
        for (uint32_t k = 0; k < w.message_count; k++) {
            struct message *m = &w.messages[k];

            if (m->is_answer && m->from == 1 && m->len > FETCH_ANSWER_SIZE + FETCH_ENTRY_SIZE) {
                return m;
            }
        }
        if (w.message_count > 0) {
            replica_deliver(&w, 0);
        }
        replica_time(&w, 10);
    }
    fail_msg("no batch comes");
    abort();
}

/* A batch with any flipped bit is refused, and intact ones before it are accepted. The damaged
 * batch is sent again. */
static void test_replication__damaged_batch__is_refused_and_comes_again(void **state)
{
    size_t first = FETCH_ANSWER_SIZE + FETCH_ENTRY_SIZE;
    uint64_t before;
    size_t len;

    (void)state;
    replica_settle(&w);
    len = next_batch("k")->len;
    before = replica_leo(&w, 1);
    for (size_t i = first; i < len; i++) {
        struct message *m = next_batch("k");

        assert_int_equal(replica_leo(&w, 1), before);
        m->bytes[i] = (char)(m->bytes[i] ^ 1 << (i % 8));
        replica_deliver(&w, (uint32_t)(m - w.messages));
        assert_int_equal(replica_leo(&w, 1), before);
    }
    assert_true(replica_heal(&w));
    assert_true(replica_leo(&w, 1) > before);
}

/* An answer that is truncated at any byte or has trailing bytes is refused. */
static void test_replication__answer_of_no_sense__is_refused(void **state)
{
    uint64_t before = replica_leo(&w, 1);
    size_t len;

    (void)state;
    replica_settle(&w);
    len = next_batch("k")->len;
    for (size_t i = 0; i < len; i++) {
        struct message *m = next_batch("k");

        m->len = i;
        replica_deliver(&w, (uint32_t)(m - w.messages));
        assert_int_equal(replica_leo(&w, 1), before);
    }
    assert_true(replica_heal(&w));
}

/* ---- bounds ---------------------------------------------------------------------------------- */

#define POSITIONS 40u

/* However many positions are behind, an answer has about the requested size and an entry for each
 * of them. */
static void bounded(uint64_t offset, uint32_t max_bytes, size_t limit)
{
    static char body[FETCH_HEAD_SIZE + 16 + POSITIONS * FETCH_POSITION_SIZE];
    struct kvs_call nobody = {.cb = NULL};
    struct fetch_position p = {.stream = kvs_stream(1, 0),
                               .offset = offset,
                               .last_epoch = w.leader_epoch,
                               .leader_epoch = w.leader_epoch};

    memset(body, 0, sizeof body);
    memcpy(body, "\1\5\2", 3);
    kvs_put_u32(body + 4, POSITIONS);
    kvs_put_u32(body + 16, max_bytes);
    memcpy(body + FETCH_HEAD_SIZE, "worldn9", 7);
    for (uint32_t i = 0; i < POSITIONS; i++) {
        fetch_position_put(body + FETCH_HEAD_SIZE + 7 + i * FETCH_POSITION_SIZE, &p);
    }
    for (uint32_t i = 0; i < 50; i++) {
        struct message m = {.from = 1, .to = 0, .call = &nobody};

        m.len = FETCH_HEAD_SIZE + 7 + POSITIONS * FETCH_POSITION_SIZE;
        m.bytes = malloc(m.len);
        assert_non_null(m.bytes);
        memcpy(m.bytes, body, m.len);
        (void)snprintf(m.method, sizeof m.method, "replica.fetch");
        replica_lose_all(&w);
        w.messages[w.message_count++] = m;
        replica_deliver(&w, 0);
        while (replica_journal_step(&w, 0)) {
        }
        assert_int_equal(w.message_count, 1);
        assert_int_equal(kvs_get_u32(w.messages[0].bytes + 4), POSITIONS);
        assert_true(w.messages[0].len > 1000);
        assert_true(w.messages[0].len < limit);
        w.messages[0].call = NULL;
        replica_deliver(&w, 0);
    }
}

static void test_replication__many_positions__an_answer_is_bounded(void **state)
{
    static char value[100000];

    (void)state;
    for (uint32_t i = 0, x = 1; i < sizeof value; i++) { /* so that it cannot be compressed */
        x = x * 1664525u + 1013904223u;
        value[i] = (char)(x >> 24);
    }
    for (uint32_t i = 0; i < 40; i++) { /* 4 MB; recent batches have only one of these */
        assert_true(replica_put(&w, 0, "k", kvs_slice(value, sizeof value), 0));
        replica_settle(&w);
    }
    bounded(1, 1u << 20, 3u << 20); /* from the journal */
    bounded(38, 200000, 500000);    /* from memory */
    bounded(1, 0, 120000);
}

/* ---- refusals -------------------------------------------------------------------------------- */

/* Sends this body to node 0 as n1. The problem must have this status and code. */
static void refused(const char *method, struct kvs_slice body, uint32_t status, const char *code)
{
    struct kvs_call nobody = {.cb = NULL};
    struct message m = {.from = 1, .to = 0, .life = 0, .call = &nobody, .len = body.len};
    char want[64];

    replica_lose_all(&w);
    m.bytes = malloc(body.len + 1);
    assert_non_null(m.bytes);
    memcpy(m.bytes, body.ptr, body.len);
    (void)snprintf(m.method, sizeof m.method, "%s", method);
    w.messages[w.message_count++] = m;
    replica_deliver(&w, w.message_count - 1);
    assert_int_equal(w.message_count, 1);
    assert_int_equal(w.messages[0].status, status);
    (void)snprintf(want, sizeof want, "\"code\":\"%s\"", code);
    w.messages[0].bytes = realloc(w.messages[0].bytes, w.messages[0].len + 1);
    assert_non_null(w.messages[0].bytes);
    w.messages[0].bytes[w.messages[0].len] = '\0';
    if (strstr(w.messages[0].bytes, want) == NULL) {
        fail_msg("%s: no %s in %s", method, want, w.messages[0].bytes);
    }
    w.messages[0].call = NULL;
    replica_deliver(&w, 0);
}

static size_t fetch_body(char *out, uint8_t version, const char *cluster, uint32_t positions)
{
    struct fetch_position p = {.stream = kvs_stream(1, 0), .leader_epoch = w.leader_epoch};
    size_t n = FETCH_HEAD_SIZE;

    memset(out, 0, FETCH_HEAD_SIZE);
    out[0] = (char)version;
    out[1] = (char)strlen(cluster);
    out[2] = 2;
    kvs_put_u32(out + 4, positions);
    memcpy(out + n, cluster, strlen(cluster));
    n += strlen(cluster);
    memcpy(out + n, "n1", 2);
    fetch_position_put(out + n + 2, &p);
    return n + 2 + FETCH_POSITION_SIZE;
}

static void test_replication__fetch__refusals(void **state)
{
    char body[256];

    (void)state;
    refused("replica.fetch", kvs_slice(body, fetch_body(body, 2, "world", 1)), 400, "peer_version");
    refused("replica.fetch", kvs_slice(body, fetch_body(body, 1, "other", 1)), 409,
            "foreign_cluster");
    refused("replica.fetch", kvs_slice(body, fetch_body(body, 1, "world", 2)), 400, "malformed");
    refused("replica.fetch", kvs_slice(body, fetch_body(body, 1, "world", 1) - 1), 400,
            "malformed");
    refused("replica.fetch", kvs_slice(body, 3), 400, "malformed");
}

static size_t page_body(char *out, uint8_t version, const char *cluster, const char *position)
{
    size_t n = 24;

    memset(out, 0, n);
    out[0] = (char)version;
    out[1] = (char)strlen(cluster);
    out[2] = 2;
    kvs_put_u32(out + 4, w.leader_epoch);
    kvs_put_u64(out + 8, kvs_stream(1, 0));
    memcpy(out + n, cluster, strlen(cluster));
    n += strlen(cluster);
    memcpy(out + n, "n1", 2);
    memcpy(out + n + 2, position, strlen(position));
    return n + 2 + strlen(position);
}

static void test_replication__snapshot__refusals(void **state)
{
    char body[256];

    (void)state;
    refused("replica.snapshot", kvs_slice(body, page_body(body, 2, "world", "")), 400,
            "peer_version");
    refused("replica.snapshot", kvs_slice(body, page_body(body, 1, "other", "")), 409,
            "foreign_cluster");
    refused("replica.snapshot", kvs_slice(body, page_body(body, 1, "world", "s12345678")), 400,
            "malformed");
    refused("replica.snapshot", kvs_slice(body, page_body(body, 1, "world", "x")), 400,
            "malformed");
    refused("replica.snapshot", kvs_slice(body, page_body(body, 1, "world", "a1")), 400,
            "malformed");
    refused("replica.snapshot", kvs_slice(body, 7), 400, "malformed");
}

/* ---- memory ---------------------------------------------------------------------------------- */

/* Memory runs out once, at any moment of writing, fetching, electing and changing the ISR, at a
 * leader, a follower or a future leader. Later all replicas agree again. */
static void test_replication__no_memory__replicas_agree_later(void **state)
{
    uint32_t missed = 0;

    (void)state;
    for (uint64_t nth = 1; missed < REPLICAS; nth++) { /* until no allocation is left to fail */
        assert_true(nth < 1000);
        missed = 0;
        for (uint32_t node = 0; node < REPLICAS; node++) {
            replica_world_open(&w, nth, 0, 2);
            kvs_mock_fail_alloc(w.node[node].mock, nth, 1);
            (void)replica_put(&w, 0, "a", kvs_slice_str("{\"color\":\"red\"}"), 0);
            (void)replica_put(&w, 0, "b", kvs_slice_str("b"), 0);
            replica_settle(&w);
            replica_fence(&w, 2);
            w.fenced = 0;
            replica_elect(&w, 1);
            replica_maps(&w);
            (void)replica_put(&w, 1, "a", kvs_slice(NULL, 0), 0);
            if (!replica_heal(&w)) {
                fail_msg("allocation %u of n%u", (uint32_t)nth, node);
            }
            missed += !kvs_mock_fault_fired(w.node[node].mock);
            kvs_mock_fail_alloc(w.node[node].mock, 0, 0);
            replica_world_close(&w);
        }
    }
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(test_replication__r1_reordered_fetches__commit_what_was_confirmed),
        CASE(test_replication__r4_fetch_of_a_former_life__does_not_count),
        CASE(test_replication__r11_fetch_of_an_old_leader_epoch__is_told),
        CASE(test_replication__leader_does_not_know_yet__fetch_waits_there),
        CASE(test_replication__leader_never_knows__fetch_is_told),
        CASE(test_replication__damaged_batch__is_refused_and_comes_again),
        CASE(test_replication__answer_of_no_sense__is_refused),
        CASE(test_replication__many_positions__an_answer_is_bounded),
        CASE(test_replication__fetch__refusals),
        CASE(test_replication__snapshot__refusals),
        cmocka_unit_test(test_replication__no_memory__replicas_agree_later),
    };

    return cmocka_run_group_tests_name("peers", tests, NULL, NULL);
}
