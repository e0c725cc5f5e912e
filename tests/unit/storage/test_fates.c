/* SPDX-License-Identifier: MIT
 *
 * What must hold for every combination in the table of fates. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "replica/fate.h"

#define EPOCHS 3u

static uint32_t take(uint32_t *n, uint32_t count)
{
    uint32_t digit = *n % count;

    *n /= count;
    return digit;
}

/* Returns 0 after the last combination. */
static int facts_of(uint32_t n, struct facts *f)
{
    uint32_t *const epochs[] = {&f->leader_epoch,    &f->unclean_epoch,  &f->probation_epoch,
                                &f->unawaited_epoch, &f->left_out_epoch, &f->last_epoch,
                                &f->committed_epoch, &f->copied_epoch,   &f->cut_epoch};

    f->leader = (enum fate_leader)take(&n, LED_BY_COUNT);
    f->log = (enum fate_log)take(&n, LOG_COUNT);
    f->answer = (enum fate_answer)take(&n, ANSWER_COUNT);
    f->is_synced = take(&n, 2);
    f->is_ahead = take(&n, 2);
    f->is_keeping = take(&n, 2);
    for (size_t i = 0; i < sizeof epochs / sizeof *epochs; i++) {
        *epochs[i] = take(&n, EPOCHS);
    }
    return n == 0;
}

static int is_sound(const struct facts *f, enum fate fate)
{
    int has_own_log = (f->log == LOG_WHOLE || f->log == LOG_PARTIAL) && f->left_out_epoch == 0;
    int is_owed = f->is_synced && f->committed_epoch > f->unclean_epoch;

    if (f->leader == LED_BY_NONE) {
        return fate == FATE_WAIT;
    }
    if (f->leader == LED_BY_THIS) {
        return (fate == FATE_LEAD) == (f->log == LOG_WHOLE) &&
               (fate == FATE_LEAD || fate == FATE_WAIT || fate == FATE_YIELD ||
                fate == FATE_SALVAGE);
    }
    if (has_own_log && f->answer == ANSWER_CUTS_COMMITTED) {
        return fate == FATE_KEEP_APART || (fate == FATE_REPLACE && !is_owed);
    }
    return fate < FATE_COUNT && fate != FATE_LEAD && fate != FATE_WAIT &&
           (fate != FATE_TRUNCATE || f->answer == ANSWER_DIVERGES) &&
           (fate != FATE_KEEP_APART || f->is_synced);
}

static void test_fates__every_combination__has_a_sound_row(void **state)
{
    uint32_t seen = 0;
    struct facts f;

    (void)state;
    for (uint32_t n = 0; facts_of(n, &f); n++) {
        enum fate fate = fate_of(&f);

        if (!is_sound(&f, fate)) {
            fail_msg("combination %u has the fate %d", n, fate);
        }
        seen |= 1u << fate;
    }
    assert_int_equal(seen, (1u << FATE_COUNT) - 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_fates__every_combination__has_a_sound_row),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
