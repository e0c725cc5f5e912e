/* SPDX-License-Identifier: MIT
 *
 * N3: two tables can have the same epoch, and so the same versions. When a table takes a name that
 * another one has had, its items therefore show the epoch of that renaming in place of the one that
 * they are stored with. This is the member `renewals` of its definition in the map. */
#ifndef KVS_TABLE_RENEWALS_H
#define KVS_TABLE_RENEWALS_H

#include <stdint.h>

#define RENEWAL_COUNT_MAX 4u

/* The epochs from `from` on and below `to` become `to`. The oldest renewal comes first. */
struct renewals {
    uint32_t count;
    struct renewal {
        uint32_t from, to;
    } all[RENEWAL_COUNT_MAX];
};

static inline uint32_t renewals_apply(const struct renewals *r, uint32_t epoch)
{
    for (uint32_t i = 0; i < r->count; i++) {
        if (epoch >= r->all[i].from && epoch < r->all[i].to) {
            epoch = r->all[i].to;
        }
    }
    return epoch;
}

#endif
