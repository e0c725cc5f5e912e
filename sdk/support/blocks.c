/* SPDX-License-Identifier: MIT
 *
 * See blocks.h. The instruction PSHUFB of SSSE3 moves each byte of a block to any place, and also
 * serves as a table with 16 entries.
 *
 * Source of the arithmetic for base64: W. Mula and D. Lemire, "Faster Base64 Encoding and Decoding
 * using AVX2 Instructions", 2018. */
#include "blocks.h"

#ifdef __SSE2__
#include <tmmintrin.h>

#define WITH_SSSE3           __attribute__((target("ssse3")))
#define IF_SSSE3(conversion) (__builtin_cpu_supports("ssse3") ? (conversion) : 0)

static inline __m128i load(const char *p)
{
    return _mm_loadu_si128((const void *)p);
}

static inline __m128i equal(__m128i bytes, char c)
{
    return _mm_cmpeq_epi8(bytes, _mm_set1_epi8(c));
}

static inline __m128i between(__m128i bytes, char first, char last)
{
    __m128i offsets = _mm_sub_epi8(bytes, _mm_set1_epi8(first));

    return _mm_cmpeq_epi8(_mm_min_epu8(offsets, _mm_set1_epi8((char)(last - first))), offsets);
}

/* ---- escapes --------------------------------------------------------------------------------- */

/* These tables have a row for each way to mark some of four bytes. MARKED counts the marks. DROP
 * has the places of the other bytes. WIDEN has all four, and the place 8 before each marked one. */
static const uint8_t MARKED[16] = {0, 1, 1, 2, 1, 2, 2, 3, 1, 2, 2, 3, 2, 3, 3, 4};
static const uint8_t DROP[16][8] = {
    {0, 1, 2, 3}, {1, 2, 3}, {0, 2, 3}, {2, 3}, {0, 1, 3}, {1, 3}, {0, 3}, {3},
    {0, 1, 2},    {1, 2},    {0, 2},    {2},    {0, 1},    {1},    {0},    {0},
};
static const uint8_t WIDEN[16][8] = {
    {0, 1, 2, 3},       {8, 0, 1, 2, 3},       {0, 8, 1, 2, 3},       {8, 0, 8, 1, 2, 3},
    {0, 1, 8, 2, 3},    {8, 0, 1, 8, 2, 3},    {0, 8, 1, 8, 2, 3},    {8, 0, 8, 1, 8, 2, 3},
    {0, 1, 2, 8, 3},    {8, 0, 1, 2, 8, 3},    {0, 8, 1, 2, 8, 3},    {8, 0, 8, 1, 2, 8, 3},
    {0, 1, 8, 2, 8, 3}, {8, 0, 1, 8, 2, 8, 3}, {0, 8, 1, 8, 2, 8, 3}, {8, 0, 8, 1, 8, 2, 8, 3},
};

/* Writes the eight bytes that a row of a table names, counted from the place `first`. */
WITH_SSSE3 static inline void pick(char *to, __m128i bytes, const uint8_t row[8], char first)
{
    __m128i places = _mm_add_epi8(_mm_loadl_epi64((const void *)row), _mm_set1_epi8(first));

    _mm_storel_epi64((void *)to, _mm_shuffle_epi8(bytes, places));
}

/* Writes the first eight bytes, with one of the last eight before each marked one. */
WITH_SSSE3 static inline char *widen(char *to, __m128i bytes, uint32_t marks)
{
    uint32_t low = marks & 15, high = marks >> 4 & 15;

    pick(to, bytes, WIDEN[low], 0);
    to += 4 + MARKED[low];
    pick(to, bytes, WIDEN[high], 4);
    return to + 4 + MARKED[high];
}

/* Writes those of the four bytes at `first` that are not marked. */
WITH_SSSE3 static inline char *drop(char *to, __m128i bytes, uint32_t marks, char first)
{
    uint32_t own = marks >> first & 15;

    pick(to, bytes, DROP[own], first);
    return to + 4 - MARKED[own];
}

WITH_SSSE3 static size_t escape(struct kvs_slice text, char **at)
{
    const __m128i letters = _mm_setr_epi8(0, 0, 0, 0, 0, 0, 0, 0, 'b', 't', 'n', 0, 'f', 'r', 0, 0);
    const __m128i slashes = _mm_set1_epi8('\\');
    char *to = *at;
    size_t i = 0;

    for (; text.len - i >= BLOCK_SIZE; i += BLOCK_SIZE) {
        __m128i bytes = load(text.ptr + i), marks = between(bytes, 0, 0x1f);
        /* The addition sets the high bit from 16 on, and PSHUFB returns 0 for such a place. */
        __m128i places = _mm_adds_epu8(bytes, _mm_set1_epi8(0x70));
        uint32_t bits;

        bytes = _mm_max_epu8(bytes, _mm_shuffle_epi8(letters, places));
        if (_mm_movemask_epi8(_mm_or_si128(between(bytes, 0, 0x1f), equal(bytes, 0x7f))) != 0) {
            break;
        }
        marks = _mm_or_si128(marks, _mm_or_si128(equal(bytes, '"'), equal(bytes, '\\')));
        bits = (uint32_t)_mm_movemask_epi8(marks);
        to = widen(to, _mm_unpacklo_epi64(bytes, slashes), bits);
        to = widen(to, _mm_unpackhi_epi64(bytes, slashes), bits >> 8);
    }
    *at = to;
    return i;
}

WITH_SSSE3 static size_t unescape(struct kvs_slice text, char **at, const char *to_end)
{
    char *to = *at;
    size_t i = 0;

    while (text.len - i > BLOCK_SIZE && to_end - to >= (ptrdiff_t)2 * BLOCK_SIZE) {
        uint32_t slashes = quotes_find(text.ptr + i), is_cut = slashes >> (BLOCK_SIZE - 1);
        __m128i bytes = load(text.ptr + i);

        if (slashes == ODD) {
            break;
        }
        to = drop(to, bytes, slashes, 0);
        to = drop(to, bytes, slashes, 4);
        to = drop(to, bytes, slashes, 8);
        to = drop(to, bytes, slashes, 12);
        *to = '"'; /* it stays if the block ends between a backslash and its quote */
        to += is_cut;
        i += BLOCK_SIZE + is_cut;
    }
    *at = to;
    return i;
}

/* ---- base64 ---------------------------------------------------------------------------------- */

#define DECODED_SIZE 12 /* of a block of base64 */

WITH_SSSE3 static size_t to_base64(struct kvs_slice in, char **at)
{
    const __m128i spread = _mm_setr_epi8(1, 0, 2, 1, 4, 3, 5, 4, 7, 6, 8, 7, 10, 9, 11, 10);
    /* What turns a value into its character: for a to z, for each digit, for +, / and A to Z. */
    const __m128i offsets =
        _mm_setr_epi8(71, -4, -4, -4, -4, -4, -4, -4, -4, -4, -4, -19, -16, 65, 0, 0);
    char *to = *at;
    size_t i = 0;

    for (; in.len - i >= BLOCK_SIZE; i += DECODED_SIZE, to += BLOCK_SIZE) {
        __m128i words = _mm_shuffle_epi8(load(in.ptr + i), spread);
        __m128i even = _mm_and_si128(words, _mm_set1_epi32(0x0fc0fc00));
        __m128i odd = _mm_and_si128(words, _mm_set1_epi32(0x003f03f0));
        __m128i values = _mm_or_si128(_mm_mulhi_epu16(even, _mm_set1_epi32(0x04000040)),
                                      _mm_mullo_epi16(odd, _mm_set1_epi32(0x01000010)));
        __m128i places = _mm_or_si128(_mm_subs_epu8(values, _mm_set1_epi8(51)),
                                      _mm_and_si128(between(values, 0, 25), _mm_set1_epi8(13)));

        _mm_storeu_si128((void *)to, _mm_add_epi8(values, _mm_shuffle_epi8(offsets, places)));
    }
    *at = to;
    return i;
}

/* For the characters of a range, the number that turns each into its value; for others 0. */
static inline __m128i offsets_of(__m128i text, char first, char last, char first_value)
{
    return _mm_and_si128(between(text, first, last), _mm_set1_epi8((char)(first_value - first)));
}

WITH_SSSE3 static size_t from_base64(struct kvs_slice in, char **at, const char *to_end)
{
    const __m128i gather = _mm_setr_epi8(2, 1, 0, 6, 5, 4, 10, 9, 8, 14, 13, 12, -1, -1, -1, -1);
    char *to = *at;
    size_t i = 0;

    for (; in.len - i >= BLOCK_SIZE && to_end - to >= BLOCK_SIZE; i += BLOCK_SIZE) {
        __m128i text = load(in.ptr + i), offsets = offsets_of(text, 'A', 'Z', 0), words;

        offsets = _mm_or_si128(offsets, offsets_of(text, 'a', 'z', 26));
        offsets = _mm_or_si128(offsets, offsets_of(text, '0', '9', 52));
        offsets = _mm_or_si128(offsets, offsets_of(text, '+', '+', 62));
        offsets = _mm_or_si128(offsets, offsets_of(text, '/', '/', 63));
        if (_mm_movemask_epi8(equal(offsets, 0)) != 0) {
            break;
        }
        words = _mm_maddubs_epi16(_mm_add_epi8(text, offsets), _mm_set1_epi32(0x01400140));
        words = _mm_madd_epi16(words, _mm_set1_epi32(0x00011000));
        _mm_storeu_si128((void *)to, _mm_shuffle_epi8(words, gather));
        to += DECODED_SIZE;
    }
    *at = to;
    return i;
}
#else
#define IF_SSSE3(conversion) 0
#pragma GCC diagnostic ignored "-Wunused-parameter" /* the functions below do nothing here */
#endif

size_t kvs__blocks_escape(struct kvs_slice text, char **to)
{
    return IF_SSSE3(escape(text, to));
}

size_t kvs__blocks_unescape(struct kvs_slice text, char **to, const char *to_end)
{
    return IF_SSSE3(unescape(text, to, to_end));
}

size_t kvs__blocks_to_base64(struct kvs_slice bytes, char **to)
{
    return IF_SSSE3(to_base64(bytes, to));
}

size_t kvs__blocks_from_base64(struct kvs_slice text, char **to, const char *to_end)
{
    return IF_SSSE3(from_base64(text, to, to_end));
}
