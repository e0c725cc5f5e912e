/* SPDX-License-Identifier: MIT
 *
 * Not every x86-64 has the instruction, so there are two versions. The loader cannot choose between
 * them: in a build that counts branches, its resolver would run before the counters exist. */
#include "popcount.h"

#include <string.h>

__attribute__((always_inline)) static inline uint64_t words_count(const char *bytes, uint64_t words)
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

#if defined(__x86_64__)
__attribute__((target("popcnt"))) static uint64_t words_count_fast(const char *bytes,
                                                                   uint64_t words)
{
    return words_count(bytes, words);
}
#endif

uint64_t popcount_words(const char *bytes, uint64_t words)
{
#if defined(__x86_64__)
    if (__builtin_cpu_supports("popcnt")) {
        return words_count_fast(bytes, words);
    }
#endif
    return words_count(bytes, words);
}
