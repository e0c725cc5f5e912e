/* SPDX-License-Identifier: MIT
 *
 * The members of an index whose path begins with $, such as "$.owner,$.tags[*]", in a form that
 * pointer_follow can follow without memory of its own. That form is never stored. */
#ifndef KVS_INDEX_PATHS_H
#define KVS_INDEX_PATHS_H

#include "kvs/support.h"
#include "table_indexes.h"

enum index_step {
    INDEX_STEP_END,
    INDEX_STEP_NAME,     /* then its length as one byte, and the name */
    INDEX_STEP_POSITION, /* then 32 bits with a sign */
    INDEX_STEP_ALL,
};

struct index_paths {
    uint8_t count;   /* of the members; 0 for any other kind of index */
    uint8_t plural;  /* the member that has [*], or else the last one */
    uint8_t numbers; /* bit i is set if member i is a number */
    uint16_t begins[INDEX_MEMBERS_MAX];
    uint8_t steps[2 * INDEX_PATH_SIZE]; /* a step takes less than twice its text */
};

/* `types` is the index's `type`. The arena is needed only during the call. Returns KVS_ENOMEM, or
 * KVS_EINVAL with what is wrong and where. */
int index_paths_parse(struct kvs_arena *arena, const char *path, const char *types,
                      struct index_paths *ret, struct kvs_error *err);

static inline int index_member_is_number(const struct index_paths *p, uint32_t member)
{
    return (p->numbers >> member & 1) != 0;
}

static inline const uint8_t *index_member_steps(const struct index_paths *p, uint32_t member)
{
    return &p->steps[p->begins[member]];
}

#endif
