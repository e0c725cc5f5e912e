/* SPDX-License-Identifier: MIT
 *
 * Not every x86-64 has the instruction, so the loader chooses between two versions. */
#include "popcount.h"

#include <string.h>

#if defined(__x86_64__)
#define WITH_POPCOUNT __attribute__((target_clones("popcnt", "default")))
#else
#define WITH_POPCOUNT
#endif

WITH_POPCOUNT static uint64_t words_count(const char *bytes, uint64_t words)
{
    uint64_t count = 0;

#pragma GCC unroll 4
    for (uint64_t i = 0; i < words; i++) {
        uint64_t word;

        memcpy(&word, bytes + i * sizeof word, sizeof word);
        count += (uint64_t)__builtin_popcountll(word);
    }
    return count;
}

uint64_t popcount_words(const char *bytes, uint64_t words)
{
    return words_count(bytes, words);
}
