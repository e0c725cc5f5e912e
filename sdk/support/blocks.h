/* SPDX-License-Identifier: MIT
 *
 * Escapes of JSON strings and base64, for 16 bytes at a time and without a branch for each byte.
 *
 * Each function converts as many whole blocks from the start of its input as it can, advances *to,
 * and returns the number of bytes that it has read. Its caller converts the rest byte by byte. On a
 * processor without SSSE3, that rest is everything. */
#ifndef KVS_SUPPORT_BLOCKS_H
#define KVS_SUPPORT_BLOCKS_H

#include "kvs/base.h"

#define BLOCK_SIZE 16

/* Stops at a block that needs \u. *to must have room for twice the text and another block. */
size_t kvs__blocks_escape(struct kvs_slice text, char **to);
/* Stops at a block that has another escape than \", or where less than two blocks are left before
 * `to_end`. */
size_t kvs__blocks_unescape(struct kvs_slice text, char **to, const char *to_end);
size_t kvs__blocks_to_base64(struct kvs_slice bytes, char **to);
/* Stops at a block that has padding or an invalid character, or that may not fit. */
size_t kvs__blocks_from_base64(struct kvs_slice text, char **to, const char *to_end);

#ifdef __SSE2__
#include <emmintrin.h>

/* A document within a string has an escaped quote every few bytes. If a block has no other escapes
 * or quotes, this returns a bit for each backslash, and otherwise ODD. It reads one byte beyond. */
#define ODD UINT32_MAX

static inline uint32_t quotes_find(const char *p)
{
    __m128i bytes = _mm_loadu_si128((const void *)p), quote = _mm_set1_epi8('"');
    uint32_t slashes = (uint32_t)_mm_movemask_epi8(_mm_cmpeq_epi8(bytes, _mm_set1_epi8('\\')));
    uint32_t quotes = (uint32_t)_mm_movemask_epi8(_mm_cmpeq_epi8(bytes, quote));

    quotes |= (slashes >> (BLOCK_SIZE - 1) & (p[BLOCK_SIZE] == '"')) << BLOCK_SIZE;
    return quotes == slashes << 1 ? slashes : ODD;
}
#endif

#endif
