/* SPDX-License-Identifier: MIT
 *
 * The checks of a table, which every new value must pass. U13 and U18 are the rules in
 * constraints.md. */
#ifndef STORAGE_CHECKS_H
#define STORAGE_CHECKS_H

#include "operations/operations.h"

#define CHECK_COUNT  2u /* the present one, and the former one */
#define CULPRIT_SIZE 160u

enum conformity { CONFORMITY_OPEN, CONFORMITY_PROVEN, CONFORMITY_REFUTED };

struct checks {
    struct check {
        const char *text; /* in `texts`; "" if there is none */
        /* In the arena. It is NULL until the first use, so followers need no memory for it. */
        struct parsed_forms *parsed;
    } all[CHECK_COUNT];
    struct kvs_arena arena;
    size_t size;

    /* U18: whether the stored items pass the present one; see features/conformity.c. */
    uint32_t unchecked_id;
    enum conformity conformity;
    uint64_t horizon; /* the intents before it may not have been tested; 0: not known yet */
    struct item_walk walk;
    char reason[INDEX_REASON_SIZE];

    char texts[];
};

/* Tests a version against one check. Returns WRITE_NONE, WRITE_NO_MEMORY, WRITE_TOO_COSTLY or
 * WRITE_CHECK_FAILED. After the last, `culprit` says what is wrong with the value. */
uint32_t check_test(struct partition *p, struct check *check, const struct item *it,
                    char culprit[CULPRIT_SIZE]);
/* Returns WRITE_NONE if the new version may be stored, or else the result of its operation. */
uint32_t checks_test(struct partition *p, struct write_op *op, const struct item *fresh,
                     struct kvs_arena *arena);

#endif
