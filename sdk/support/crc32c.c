/* SPDX-License-Identifier: MIT
 *
 * CRC-32C (Castagnoli, reflected polynomial 0x82F63B78), as in iSCSI, ext4 and Kafka.
 *
 * x86-64 (SSE4.2) and arm64 have an instruction for this. It takes up to three cycles but can start
 * in each cycle, so three parts of the data are processed at the same time. To join their results,
 * a CRC is advanced over a fixed number of zero bytes with tables. Without the instruction, a table
 * of 8 x 256 words is used ("slicing by 8"). The tables are computed once, before main. */
#include "kvs/batch.h"

#if defined(__x86_64__)
#include <nmmintrin.h>
#define WITH_INSTRUCTION    __attribute__((target("sse4.2")))
#define HAS_INSTRUCTION()   __builtin_cpu_supports("sse4.2")
#define CRC_BYTE(crc, byte) _mm_crc32_u8(crc, byte)
#define CRC_WORD(crc, word) _mm_crc32_u64(crc, word)
#elif defined(__AARCH64EL__) && (!defined(__clang__) || __clang_major__ >= 16)
#include <arm_acle.h>
#include <sys/auxv.h>
#define WITH_INSTRUCTION    __attribute__((target("+crc")))
#define HAS_INSTRUCTION()   (getauxval(AT_HWCAP) & HWCAP_CRC32)
#define CRC_BYTE(crc, byte) __crc32cb(crc, byte)
#define CRC_WORD(crc, word) __crc32cd((uint32_t)(crc), word)
#endif

#define POLY 0x82f63b78u

static uint32_t slice_table[8][256];

static uint32_t crc_portable(uint32_t crc, const uint8_t *p, size_t len)
{
    for (; len >= 8; len -= 8, p += 8) {
        uint32_t low = crc ^ ((uint32_t)p[0] | (uint32_t)p[1] << 8 | (uint32_t)p[2] << 16 |
                              (uint32_t)p[3] << 24);

        crc = slice_table[7][low & 255] ^ slice_table[6][(low >> 8) & 255] ^
              slice_table[5][(low >> 16) & 255] ^ slice_table[4][low >> 24] ^ slice_table[3][p[4]] ^
              slice_table[2][p[5]] ^ slice_table[1][p[6]] ^ slice_table[0][p[7]];
    }
    while (len-- > 0) {
        crc = (crc >> 8) ^ slice_table[0][(crc ^ *p++) & 255];
    }
    return crc;
}

#ifdef WITH_INSTRUCTION
#define LANE 256u /* size of each of the three parts */

static uint32_t shift_one[4][256]; /* advances a CRC by LANE zero bytes */
static uint32_t shift_two[4][256]; /* advances a CRC by 2 * LANE zero bytes */
static int has_instruction;

static uint32_t advance_bytewise(uint32_t crc, size_t zeros)
{
    while (zeros-- > 0) {
        crc = (crc >> 8) ^ slice_table[0][crc & 255];
    }
    return crc;
}

/* Computes a table. It is enough to process single bits: the other values are their sums, because a
 * CRC is linear. */
static void shift_table(uint32_t table[4][256], size_t zeros)
{
    for (uint32_t lane = 0; lane < 4; lane++) {
        for (uint32_t i = 1; i < 256; i++) {
            uint32_t bit = i & (0 - i), rest = i ^ bit;

            table[lane][i] = rest == 0 ? advance_bytewise(i << (8 * lane), zeros)
                                       : table[lane][bit] ^ table[lane][rest];
        }
    }
}

static uint32_t shift(uint32_t table[4][256], uint32_t crc)
{
    return table[0][crc & 255] ^ table[1][(crc >> 8) & 255] ^ table[2][(crc >> 16) & 255] ^
           table[3][crc >> 24];
}

WITH_INSTRUCTION static uint64_t crc_word(uint64_t crc, const uint8_t *p)
{
    uint64_t word;

    memcpy(&word, p, 8);
    return CRC_WORD(crc, word);
}

WITH_INSTRUCTION static uint32_t crc_fast(uint32_t crc, const uint8_t *p, size_t len)
{
    for (; len >= (size_t)3 * LANE; len -= (size_t)3 * LANE, p += (size_t)3 * LANE) {
        uint64_t a = crc, b = 0, c = 0;

        for (size_t i = 0; i < LANE; i += 8) {
            a = crc_word(a, p + i);
            b = crc_word(b, p + LANE + i);
            c = crc_word(c, p + (size_t)2 * LANE + i);
        }
        crc = shift(shift_two, (uint32_t)a) ^ shift(shift_one, (uint32_t)b) ^ (uint32_t)c;
    }
    for (; len >= 8; len -= 8, p += 8) {
        crc = (uint32_t)crc_word(crc, p);
    }
    while (len-- > 0) {
        crc = CRC_BYTE(crc, *p++);
    }
    return crc;
}
#endif

__attribute__((constructor)) static void crc32c_init(void)
{
    for (uint32_t i = 0; i < 256; i++) {
        uint32_t c = i;

        for (int k = 0; k < 8; k++) {
            c = (c & 1) != 0 ? (c >> 1) ^ POLY : c >> 1;
        }
        slice_table[0][i] = c;
    }
    for (uint32_t i = 0; i < 256; i++) {
        for (int k = 1; k < 8; k++) {
            uint32_t c = slice_table[k - 1][i];

            slice_table[k][i] = (c >> 8) ^ slice_table[0][c & 255];
        }
    }
#ifdef WITH_INSTRUCTION
    shift_table(shift_one, LANE);
    shift_table(shift_two, (size_t)2 * LANE);
    has_instruction = HAS_INSTRUCTION() != 0;
#endif
}

uint32_t kvs_crc32c(uint32_t seed, const void *data, size_t len)
{
    const uint8_t *p = (const uint8_t *)data;

#ifdef WITH_INSTRUCTION
    if (KVS_LIKELY(has_instruction)) {
        return ~crc_fast(~seed, p, len);
    }
#endif
    return ~crc_portable(~seed, p, len);
}
