/* SPDX-License-Identifier: MIT
 *
 * Not every x86-64 has the instructions, so there are three versions. The loader cannot choose
 * between them: in a build that counts branches, its resolver would run before the counters
 * exist. */
#include "popcount.h"

#include <string.h>
#if defined(__x86_64__)
#include <immintrin.h>
#endif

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

/* Looks up the count of each half byte in a table, 32 bytes at once. */
__attribute__((target("avx2,popcnt"))) static uint64_t words_count_wide(const char *bytes,
                                                                        uint64_t words)
{
    enum { BLOCK_WORDS = 32 }; /* the counts of a block are added up in bytes, which hold them */
    const __m256i table =
        _mm256_broadcastsi128_si256(_mm_setr_epi8(0, 1, 1, 2, 1, 2, 2, 3, 1, 2, 2, 3, 2, 3, 3, 4));
    const __m256i low = _mm256_set1_epi8(15), zero = _mm256_setzero_si256();
    __m256i total = zero;
    uint64_t sums[4];

    for (; words >= BLOCK_WORDS; words -= BLOCK_WORDS) {
        __m256i counts = zero;

#pragma GCC unroll 8
        for (uint32_t i = 0; i < BLOCK_WORDS / 4; i++, bytes += sizeof(__m256i)) {
            __m256i v = _mm256_loadu_si256((const void *)bytes);

            counts = _mm256_add_epi8(counts, _mm256_shuffle_epi8(table, v & low));
            counts =
                _mm256_add_epi8(counts, _mm256_shuffle_epi8(table, _mm256_srli_epi16(v, 4) & low));
        }
        total = _mm256_add_epi64(total, _mm256_sad_epu8(counts, zero));
    }
    memcpy(sums, &total, sizeof sums);
    return sums[0] + sums[1] + sums[2] + sums[3] + words_count(bytes, words);
}
#endif

uint64_t popcount_words(const char *bytes, uint64_t words)
{
#if defined(__x86_64__)
    if (__builtin_cpu_supports("avx2")) {
        return words_count_wide(bytes, words);
    }
    if (__builtin_cpu_supports("popcnt")) {
        return words_count_fast(bytes, words);
    }
#endif
    return words_count(bytes, words);
}
