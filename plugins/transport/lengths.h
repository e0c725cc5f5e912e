/* SPDX-License-Identifier: MIT
 *
 * Remembers how long the names of a request's headers are. Most headers that the host asks for are
 * missing, and this shows it without a search. */
#ifndef TRANSPORT_LENGTHS_H
#define TRANSPORT_LENGTHS_H

#include <stddef.h>
#include <stdint.h>

/* Bit n % 64 stands for the length n. Zero it at first. */
struct lengths {
    uint64_t once, twice;
};

static inline void lengths_add(struct lengths *l, size_t len)
{
    uint64_t bit = UINT64_C(1) << len % 64;

    l->twice |= l->once & bit;
    l->once |= bit;
}

/* Whether there may be an nth name of this length, counted from 0. */
static inline int lengths_may_have(const struct lengths *l, size_t len, uint32_t nth)
{
    return ((nth == 0 ? l->once : l->twice) >> len % 64 & 1) != 0;
}

#endif
