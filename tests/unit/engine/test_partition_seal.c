/* SPDX-License-Identifier: MIT
 *
 * Writes to replicated partitions are sealed together if they arrive while others are being
 * replicated. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "partition_world.h"

/* Two partitions of the same loop, each with its own journal. */
struct pair {
    struct world a, b;
    struct sealer sealer;
    struct sealers sealers;
    struct request r[8];
    struct write_op ops[8];
    uint32_t count;
};

static void progress(void *arg)
{
    (void)arg;
}

static void lead(struct pair *t, struct world *w)
{
    partition_free(w->p);
    w->conf.host = &t->a.host;
    w->conf.sealer = &t->sealer;
    w->conf.replicated = 1;
    w->conf.on_progress = progress;
    assert_int_equal(world_start(w), 0);
    assert_int_equal(partition_lead(w->p, 2), 0);
    world_round(&t->a);
    while (journal_complete(&w->journal)) {
    }
    partition_hw_set(w->p, partition_leo(w->p)); /* commits the first record of the epoch */
}

static struct pair *open_pair(void)
{
    struct pair *t = calloc(1, sizeof *t);

    assert_non_null(t);
    world_open(&t->b, 2, 0, 0);
    world_open(&t->a, 1, 0, 0);
    sealer_init(&t->sealer, &t->a.host, 0, &t->sealers);
    lead(t, &t->a);
    lead(t, &t->b);
    return t;
}

static void put(struct pair *t, struct world *w, uint32_t acks)
{
    t->ops[t->count] = op_put("key", "value");
    assert_int_equal(world_submit(w, &t->r[t->count], &t->ops[t->count], 1, 0, acks), 0);
    t->count++;
    world_round(&t->a);
}

/* Stores everything that was sealed, here and on the other replicas. */
static void replicate(struct world *w)
{
    while (journal_complete(&w->journal)) {
    }
    partition_hw_set(w->p, w->journal.next_offset);
}

static void on_closed(void *arg)
{
    ++*(int *)arg;
}

static void close_pair(struct pair *t)
{
    struct world *worlds[] = {&t->a, &t->b};

    for (uint32_t i = 0; i < 2; i++) {
        int closed = 0;

        partition_close(worlds[i]->p, on_closed, &closed);
        world_round(&t->a);
        replicate(worlds[i]);
        world_round(&t->a);
        assert_int_equal(closed, 1);
        partition_free(worlds[i]->p);
        worlds[i]->p = NULL;
    }
    assert_null(t->sealer.timer);
    for (uint32_t i = 0; i < t->count; i++) {
        assert_int_equal(t->r[i].fired, 1);
        request_fini(&t->r[i]);
    }
    world_close(&t->b);
    world_close(&t->a);
    free(t);
}

static void test_seal__others_are_being_replicated__waits_until_all_are_committed(void **state)
{
    struct pair *t = open_pair();

    (void)state;
    put(t, &t->a, 2);
    assert_int_equal(t->a.journal.flight_count, 1); /* nothing is being replicated yet */
    put(t, &t->a, 2);
    put(t, &t->b, 2);
    put(t, &t->b, 2);
    assert_int_equal(t->a.journal.flight_count, 1);
    assert_int_equal(t->b.journal.flight_count, 0);
    replicate(&t->a);
    world_round(&t->a);
    assert_int_equal(t->a.journal.flight_count, 1);
    assert_int_equal(t->b.journal.flight_count, 1);
    assert_int_equal(t->b.journal.flight[0]->count, 2);
    put(t, &t->a, 2);
    replicate(&t->a); /* the write of b is not committed yet */
    world_round(&t->a);
    assert_int_equal(t->a.journal.flight_count, 0);
    replicate(&t->b);
    world_round(&t->a);
    assert_int_equal(t->a.journal.flight_count, 1);
    replicate(&t->a);
    close_pair(t);
}

static void test_seal__a_follower_does_not_answer__waits_for_a_moment_only(void **state)
{
    struct pair *t = open_pair();

    (void)state;
    put(t, &t->a, 2);
    put(t, &t->b, 2);
    assert_int_equal(t->b.journal.flight_count, 0);
    (void)kvs_mock_run(t->a.mock, 10);
    assert_int_equal(t->b.journal.flight_count, 1);
    replicate(&t->b); /* the previous group has timed out and does not delay the next one */
    put(t, &t->b, 2);
    assert_int_equal(t->b.journal.flight_count, 1);
    replicate(&t->a);
    replicate(&t->b);
    close_pair(t);
}

static void test_seal__the_local_journal_is_enough__does_not_wait(void **state)
{
    struct pair *t = open_pair();

    (void)state;
    put(t, &t->a, 2);
    put(t, &t->b, 1);
    assert_int_equal(t->b.journal.flight_count, 1);
    replicate(&t->a);
    replicate(&t->b);
    close_pair(t);
}

static void test_close__while_a_batch_waits__does_not_take_longer(void **state)
{
    struct pair *t = open_pair();

    (void)state;
    put(t, &t->a, 2);
    put(t, &t->a, 2);
    put(t, &t->b, 2);
    close_pair(t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_seal__others_are_being_replicated__waits_until_all_are_committed),
        cmocka_unit_test(test_seal__a_follower_does_not_answer__waits_for_a_moment_only),
        cmocka_unit_test(test_seal__the_local_journal_is_enough__does_not_wait),
        cmocka_unit_test(test_close__while_a_batch_waits__does_not_take_longer),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
