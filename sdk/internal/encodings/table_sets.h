/* SPDX-License-Identifier: MIT
 *
 * T12: the set of tables that a transaction has changed, as a Bloom filter of 64 bits. Journals and
 * archives store such sets, so the bits of a table must never change. */
#ifndef ENCODINGS_TABLE_SETS_H
#define ENCODINGS_TABLE_SETS_H

#include <stdint.h>

/* The set that has only the table with this first id. */
static inline uint64_t table_set_of(uint32_t first_id)
{
    uint64_t hash = first_id * UINT64_C(0x9e3779b97f4a7c15);

    return UINT64_C(1) << (first_id & 63) | UINT64_C(1) << (hash >> 58) |
           UINT64_C(1) << (hash >> 52 & 63);
}

/* It is seldom true of tables that were not added, and always of those that were. */
static inline int table_set_may_have(uint64_t set, uint64_t subset)
{
    return (set & subset) == subset;
}

#endif
