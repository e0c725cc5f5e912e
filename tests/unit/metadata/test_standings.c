/* SPDX-License-Identifier: MIT
 *
 * What must hold for every combination in the table of standings. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "machine/standing.h"

static int is_in(enum standing standing, uint32_t set)
{
    return (set >> standing & 1u) != 0;
}

static void check(enum standing now, enum standing_event what, uint32_t peers)
{
    enum standing next = standing_after(now, what, peers);

    assert_true(next < STANDING_COUNT);
    assert_int_equal(standing_after(next, what, peers), next);
    if (next == now) {
        return;
    }
    assert_true(next != STANDING_IN_SYNC || what == ON_JOINING);
    /* Only a comparison of logs makes one eligible that has missed a commit. */
    assert_true(next != STANDING_ELIGIBLE || what == ON_PROVING_FULLER ||
                is_in(now, IN_ISR | IN_DAMAGED | 1u << STANDING_DOUBTED));
    /* Nothing but an operator's decision, or a new disk, gives up what the leader may lack. */
    assert_true(!is_in(now, IN_KEPT) || is_in(next, IN_ISR | IN_ELR | IN_KEPT) ||
                what == ON_OVERRULING || what == ON_ABANDONING || what == ON_RELEASING ||
                what == ON_EMPTY_DISK);
    /* Doubt alone does not remove the last one. */
    assert_false((what == ON_DOUBT || what == ON_DISTRUST) && (peers & PEERS_NONE_ELIGIBLE) != 0);
}

static void test_standings__every_combination__has_a_sound_row(void **state)
{
    (void)state;
    for (enum standing now = 0; now < STANDING_COUNT; now++) {
        for (enum standing_event what = 0; what < ON_COUNT; what++) {
            for (uint32_t peers = 0; peers <= PEERS_ALL; peers++) {
                check(now, what, peers);
            }
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_standings__every_combination__has_a_sound_row),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
