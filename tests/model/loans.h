/* SPDX-License-Identifier: MIT
 *
 * Pages from a follower (R26), in discrete time; see loans.c. */
#ifndef KVS_MODEL_LOANS_H
#define KVS_MODEL_LOANS_H

#include "search.h"

#define LOAN_VARIANTS(X)                                                                           \
    X(LOAN_NOT_AWAITED, "r26-not-awaited", "a leader removes a follower whose loan has not ended") \
    X(LOAN_WHILE_REMOVING, "r26-while-removing", "a follower gets a loan while it is removed")     \
    X(LOAN_WHOLE, "r26-whole-lease", "a loan lasts a whole lease, whatever is left of that")       \
    X(LOAN_FROM_ANSWER, "r26-from-answer", "a loan counts from the arrival of the response")       \
    X(LOAN_ALONE, "r26-no-own-lease", "a follower reads although its server has no lease")         \
    X(LOAN_ANY_MAP, "r26-any-map", "a server that was fenced gets a lease with its old map")       \
    X(LOAN_MOVE_AT_ONCE, "r26-move-at-once", "a move removes a follower that does not know of it")

#define LOAN_VARIANT(id, name, what) id,
enum loan_variant { LOAN_RIGHT, LOAN_VARIANTS(LOAN_VARIANT) LOAN_VARIANT_COUNT };
#undef LOAN_VARIANT
extern enum loan_variant loan_wrong;

extern const struct model LOAN_MODEL;

#endif
