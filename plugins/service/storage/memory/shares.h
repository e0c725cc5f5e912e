/* SPDX-License-Identifier: MIT
 *
 * Reservations of a request whose shares run on several loops at once; see kvs/budget.h. Each share
 * has a reservation of its own, and the request has their sum. */
#ifndef STORAGE_SHARES_H
#define STORAGE_SHARES_H

#include <stdatomic.h>

#include "kvs/budget.h"

/* A value that is read, and the same in the response, where it may be base64. */
static inline uint64_t result_bytes(uint64_t size)
{
    return 2 * size + size / 3;
}

/* Makes the reservation of a share `bytes` large. Returns 0 if there is no room. is_least: the
 * request cannot ask for less, so it is refused only while other requests are in the way. `sum` is
 * NULL if the request has precedence, and may take all the room that is left. */
static inline int share_reserve(const struct kvs_host *host, struct kvs_reservation *r,
                                _Atomic uint64_t *sum, uint64_t bytes, int is_least)
{
    uint64_t before = r->bytes;
    uint32_t lack = kvs_reserve(
        host, r, bytes,
        sum == NULL ? KVS_RESERVE_FIRST : atomic_load_explicit(sum, memory_order_relaxed) - before);

    if (lack == KVS_LACK_LASTING && is_least) {
        kvs_reserve_anyway(host, r, bytes);
    }
    if (sum != NULL) {
        (void)atomic_fetch_add_explicit(sum, r->bytes - before, memory_order_relaxed);
    }
    return r->bytes == bytes;
}

#endif
