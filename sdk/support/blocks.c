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

static inline __m128i load(const void *p)
{
    return _mm_loadu_si128(p);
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

#define HALF 8u

/* There is a row for each way to mark some bytes in half a block. They are computed before main. */
static uint8_t marked_count[1u << HALF];
static uint8_t unmarked[1u << HALF][HALF];      /* the places of the other bytes */
static uint8_t widened[1u << HALF][BLOCK_SIZE]; /* all places, and HALF before each marked one */

__attribute__((constructor)) static void tables_compute(void)
{
    for (uint32_t marks = 0; marks < 1u << HALF; marks++) {
        uint8_t count = 0;

        for (uint8_t place = 0; place < HALF; place++) {
            unmarked[marks][place - count] = place;
            widened[marks][place + count] = HALF;
            count += (uint8_t)(marks >> place & 1);
            widened[marks][place + count] = place;
        }
        marked_count[marks] = count;
    }
}

static inline uint32_t bits_of(__m128i marks)
{
    return (uint32_t)_mm_movemask_epi8(marks);
}

/* Writes the first half of a block, with a byte of its second half before each marked one. */
WITH_SSSE3 static inline char *widen(char *to, __m128i bytes, uint8_t marks)
{
    _mm_storeu_si128((void *)to, _mm_shuffle_epi8(bytes, load(widened[marks])));
    return to + HALF + marked_count[marks];
}

/* Writes the bytes in the first half of a block that are not marked. */
WITH_SSSE3 static inline char *drop_half(char *to, __m128i bytes, uint8_t marks)
{
    __m128i places = _mm_loadl_epi64((const void *)unmarked[marks]);

    _mm_storel_epi64((void *)to, _mm_shuffle_epi8(bytes, places));
    return to + HALF - marked_count[marks];
}

WITH_SSSE3 static inline char *drop(char *to, __m128i bytes, uint32_t marks)
{
    to = drop_half(to, bytes, (uint8_t)marks);
    return drop_half(to, _mm_srli_si128(bytes, HALF), (uint8_t)(marks >> HALF));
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
        if (bits_of(_mm_or_si128(between(bytes, 0, 0x1f), equal(bytes, 0x7f))) != 0) {
            break;
        }
        marks = _mm_or_si128(marks, _mm_or_si128(equal(bytes, '"'), equal(bytes, '\\')));
        bits = bits_of(marks);
        to = widen(to, _mm_unpacklo_epi64(bytes, slashes), (uint8_t)bits);
        to = widen(to, _mm_unpackhi_epi64(bytes, slashes), (uint8_t)(bits >> HALF));
    }
    *at = to;
    return i;
}

#define ALL_BITS ((1u << BLOCK_SIZE) - 1)

/* In the functions below, `cut` is 1 if the previous block has ended with a backslash. */

static size_t skip_quotes(struct kvs_slice text)
{
    uint32_t cut = 0;
    size_t i = 0;

    for (; text.len - i >= BLOCK_SIZE; i += BLOCK_SIZE) {
        __m128i bytes = load(text.ptr + i);
        uint32_t escaped = bits_of(equal(bytes, '\\')) << 1 | cut;
        uint32_t odd = (escaped & ALL_BITS) ^ bits_of(equal(bytes, '"'));

        odd |= bits_of(_mm_cmplt_epi8(bytes, _mm_set1_epi8(' '))); /* from 128 on, it is negative */
        if (odd != 0) {
            uint32_t first = (uint32_t)__builtin_ctz(odd);

            return i + first - (escaped >> first & 1);
        }
        cut = escaped >> BLOCK_SIZE;
    }
    return i - cut;
}

/* Decodes a block except for its first `done` bytes. Returns 0 if it has another escape. */
WITH_SSSE3 static inline int block_unescape(const char *p, uint32_t done, uint32_t *cut, char **to)
{
    __m128i bytes = load(p);
    uint32_t slashes = bits_of(equal(bytes, '\\'));
    uint32_t escaped = slashes >> done << 1 | *cut;

    if ((escaped & ALL_BITS >> done) != bits_of(equal(bytes, '"')) >> done) {
        return 0;
    }
    *to = drop(*to, bytes, slashes | ((1u << done) - 1));
    *cut = slashes >> (BLOCK_SIZE - 1);
    return 1;
}

WITH_SSSE3 static size_t unescape(struct kvs_slice text, char **at, const char *to_end)
{
    size_t room = (size_t)(to_end - *at), len = text.len < room ? text.len : room, i = 0;
    uint32_t cut = 0;
    char *to = *at;

    while (len - i >= BLOCK_SIZE && block_unescape(text.ptr + i, 0, &cut, &to)) {
        i += BLOCK_SIZE;
    }
    /* The last block ends with the text, so it overlaps the one before. */
    if (i > 0 && text.len - i < BLOCK_SIZE && to_end - to >= BLOCK_SIZE) {
        uint32_t done = (uint32_t)(i + BLOCK_SIZE - text.len);

        if (done < BLOCK_SIZE && block_unescape(text.ptr + i - done, done, &cut, &to)) {
            i = text.len;
        }
    }
    *at = to;
    return i - cut;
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
        if (bits_of(equal(offsets, 0)) != 0) {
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

size_t kvs__blocks_skip_quotes(struct kvs_slice text)
{
    return IF_SSSE3(skip_quotes(text));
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
