/* SPDX-License-Identifier: MIT
 *
 * Finds the structure of JSON text 64 bytes at a time. A block becomes masks with a bit for each
 * byte. A byte is within a string if an odd number of unescaped quotes precedes it. */
#ifndef JSON_MARKS_H
#define JSON_MARKS_H

#include <stdint.h>
#include <string.h>
#ifdef __SSE2__
#include <emmintrin.h>
#endif

#define BLOCK_SIZE 64

typedef signed char vector __attribute__((vector_size(16)));

struct marks {
    uint64_t quotes, backslashes, brackets, commas;
};

/* What a block leaves to the next one. It starts as zero. */
struct carry {
    uint64_t in_string; /* all bits, if the next block begins within a string */
    uint64_t escaped;   /* 1, if its first byte is escaped */
};

/* For the result of a comparison. */
static inline uint64_t mask_of(vector holds)
{
#ifdef __SSE2__
    return (uint32_t)_mm_movemask_epi8((__m128i)holds);
#else
    const vector bits = {1, 2, 4, 8, 16, 32, 64, -128, 1, 2, 4, 8, 16, 32, 64, -128};
    const uint64_t sum = 0x0101010101010101u; /* adds all bytes up in the highest */
    uint64_t halves[2];

    holds &= bits;
    memcpy(halves, &holds, sizeof halves);
    return (halves[0] * sum >> 56) | (halves[1] * sum >> 56) << 8;
#endif
}

static inline __attribute__((always_inline)) void marks_add(struct marks *m, const char *block,
                                                            size_t offset)
{
    vector bytes;

    memcpy(&bytes, block + offset, sizeof bytes);
    m->quotes |= mask_of(bytes == '"') << offset;
    m->backslashes |= mask_of(bytes == '\\') << offset;
    m->commas |= mask_of(bytes == ',') << offset;
    bytes |= '[' ^ '{';
    m->brackets |= mask_of((bytes == '{') | (bytes == '}')) << offset;
}

static inline struct marks marks_find(const char *block, const char *end)
{
    size_t size = (size_t)(end - block);
    struct marks m = {0};

    if (size >= BLOCK_SIZE) {
#pragma GCC unroll 4
        for (size_t i = 0; i < BLOCK_SIZE; i += sizeof(vector)) {
            marks_add(&m, block, i);
        }
    } else if (size >= sizeof(vector)) {
        for (size_t i = 0; i < size; i += sizeof(vector)) {
            marks_add(&m, block, i + sizeof(vector) < size ? i : size - sizeof(vector));
        }
    } else {
        char padded[sizeof(vector)] = {0};

        marks_add(&m, memcpy(padded, block, size), 0);
    }
    return m;
}

static inline uint64_t strings_find(struct carry *s, struct marks m)
{
    uint64_t within = m.quotes & ~s->escaped, rest = m.backslashes & ~s->escaped;

    s->escaped = 0;
    while (rest != 0) {
        uint64_t first = rest & -rest;

        within &= ~(first << 1);
        rest &= ~(first | first << 1);
        s->escaped = first >> 63;
    }
#pragma GCC unroll 6
    for (unsigned shift = 1; shift < BLOCK_SIZE; shift *= 2) {
        within ^= within << shift;
    }
    within ^= s->in_string;
    s->in_string = -(within >> 63);
    return within;
}

#endif
