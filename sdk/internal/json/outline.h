/* SPDX-License-Identifier: MIT
 *
 * The outline of an object says where its members begin, so that one of them can be found without
 * a scan of the others. pointer_outline makes it, and the storage service keeps it with a value.
 *
 * It has a byte for each member: the distance from the beginning of the previous one, or of the
 * object. A longer distance begins with bytes OUTLINE_FAR. White space may precede a name. */
#ifndef JSON_OUTLINE_H
#define JSON_OUTLINE_H

#include "kvs/base.h"

#define OUTLINE_FAR        255u
#define OUTLINE_MEMBER_MAX 64u
#define OUTLINED_SIZE_MAX  8191u /* of an object */
#define OUTLINE_SIZE_MAX   (OUTLINE_MEMBER_MAX + OUTLINED_SIZE_MAX / OUTLINE_FAR)
#define ALL_MEMBERS        UINT64_MAX

/* The outline of the value that is being read. */
struct outline {
    const char *object;
    struct kvs_slice bytes; /* empty if it has none */
    /* A bit for the number of each member that was read in any value so far. The next value most
     * likely has the same names there. */
    uint64_t read;
};

/* Moves *at from the object, or one of its members, to the next member. Returns 0 at the end. */
static inline int outline_next(struct kvs_slice *rest, const char **at)
{
    while (rest->len > 0) {
        uint8_t distance = (uint8_t)*rest->ptr;

        *rest = kvs_slice(rest->ptr + 1, rest->len - 1);
        *at += distance;
        if (distance != OUTLINE_FAR) {
            return 1;
        }
    }
    return 0;
}

#endif
