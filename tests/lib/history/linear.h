/* SPDX-License-Identifier: MIT
 *
 * Checks whether a history of operations on one key can be explained by a single register.
 *
 * An operation needs a certain state of the register when it takes effect, and leaves another. It
 * takes effect between its begin and its end. An operation that was never answered (`maybe`) has no
 * end: it takes effect at any later time, or never.
 *
 * The search is Wing and Gong's in the form of Lowe ("Testing for linearizability", 2017): it tries
 * the operations that could be next, and remembers each (set of completed operations, state) so as
 * never to visit it twice. These rules shorten it without changing the verdict:
 *
 * - An operation that needs the current state and leaves it unchanged is completed at once.
 * - A value that is written only once does not return, so it is not overwritten while a remaining
 *   operation must see it.
 * - Values that no operation needs count as one value, and unanswered operations with the same
 * effect
 *   are tried in the order in which they began.
 *
 * Source: Wing & Gong 1993; Lowe 2017. */
#ifndef KVS_TESTS_LINEAR_H
#define KVS_TESTS_LINEAR_H

#include <stdint.h>

#define LINEAR_OPS_MAX   2000u /* 1,000 operations of a key, each of which may expire */
#define LINEAR_STEPS_MAX 20000000ull
#define LINEAR_NEVER     UINT64_MAX

#define LINEAR_ABSENT 0u         /* the register holds no item */
#define LINEAR_ANY    UINT32_MAX /* as the initial state: any that explains the history */

enum linear_need {
    LINEAR_NEED_NOTHING,
    LINEAR_NEED_IS,     /* the state must be `needed` */
    LINEAR_NEED_IS_NOT, /* the state must not be `needed` */
    LINEAR_EXPIRES,     /* if the state is `needed`, it becomes absent; otherwise nothing happens */
};

struct linear_op {
    uint64_t begin, end; /* end: LINEAR_NEVER if maybe */
    enum linear_need need;
    uint32_t needed; /* LINEAR_ABSENT or a value */
    uint32_t left;   /* the new state, if `writes` */
    uint8_t writes;
    uint8_t maybe;
    uint32_t tag; /* the caller's */
};

enum linear_verdict { LINEAR_OK, LINEAR_BAD, LINEAR_UNDECIDED };

struct linear_report {
    uint64_t steps;   /* operations tried */
    uint32_t *window; /* LINEAR_BAD: [window_count] indexes of ops, sorted by begin; free() it */
    uint32_t window_count;
};

/* Whether some order explains all operations.
 *
 * ops      [count] in any order, count at most LINEAR_OPS_MAX; values are below 2^31.
 * initial  LINEAR_ABSENT, a value, or LINEAR_ANY.
 * Returns  LINEAR_UNDECIDED after steps_max steps. ret_steps may be NULL; steps are added to it. */
enum linear_verdict linear_check(const struct linear_op *ops, uint32_t count, uint32_t initial,
                                 uint64_t steps_max, uint64_t *ret_steps);

/* The same, starting without an item. If the verdict is LINEAR_BAD, finds the shortest period whose
 * operations cannot be explained by any initial state. Operations that extend over an edge of the
 * period count as unanswered. */
enum linear_verdict linear_explain(const struct linear_op *ops, uint32_t count, uint64_t steps_max,
                                   struct linear_report *ret);

#endif
