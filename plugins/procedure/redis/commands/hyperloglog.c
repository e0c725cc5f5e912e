/* SPDX-License-Identifier: MIT
 *
 * HyperLogLog: estimates the number of different elements. It is a string in the format of Redis,
 * so either can go on with what the other has counted.
 *
 *   header  "HYLL"; u8 DENSE or SPARSE; 3 unused bytes; u64 the last estimate, whose highest bit is
 *           set if it is out of date
 *   dense   16,384 registers of 6 bits, beginning at the lowest bit of each byte
 *   sparse  runs of registers: 00nnnnnn are n + 1 zeros; 01nnnnnn nnnnnnnn the same with a longer
 *           n; 1vvvvvnn are n + 1 registers with the value v + 1
 *
 * PFCOUNT does not store its estimate, because a write would wait for the disks.
 *
 * Source: Otmar Ertl, "New cardinality estimation algorithms for HyperLogLog sketches", 2017. */
#include <math.h>
#if defined(__x86_64__)
#include <immintrin.h>
#endif

#include "commands.h"

#define MAGIC            "HYLL"
#define HEADER_SIZE      16u
#define ENCODING_AT      4u
#define ESTIMATE_AT      8u
#define OUT_OF_DATE      (UINT64_C(1) << 63)
#define INDEX_BITS       14u
#define RANK_BITS        (64 - INDEX_BITS)
#define REGISTER_COUNT   (1u << INDEX_BITS)
#define REGISTER_VALUES  64u
#define DENSE_SIZE       (HEADER_SIZE + REGISTER_COUNT / 4 * 3)
#define SPARSE_SIZE_MAX  3000u
#define SPARSE_VALUE_MAX 32u
#define LANE_COUNT       8u
#define SPLICED_MAX      16u /* elements of a command; for more, all registers are read */
#define SPLICE_SIZE_MAX  5u  /* of three runs */
#define SKETCH_STEPS     32u /* what reading one counts as, for the time limit */

enum encoding { DENSE, SPARSE };

/* Sixteen registers: a byte each, or in the dense encoding six bytes of each half. */
typedef uint64_t halves __attribute__((vector_size(16)));
typedef int8_t sixteen __attribute__((vector_size(16), aligned(1), may_alias));

#define LOW_24_OF_64 UINT64_C(0x0000000000ffffff)
#define LOW_12_OF_32 UINT64_C(0x00000fff00000fff)
#define LOW_6_OF_16  UINT64_C(0x003f003f003f003f)

/* The union of what was read into it. */
struct sketch {
    uint8_t registers[REGISTER_COUNT];
    uint32_t is_dense;
};

/* ---- elements -------------------------------------------------------------------------------- */

/* MurmurHash64A, with the seed that the format prescribes. */
static uint64_t hash_of(struct kvs_slice bytes)
{
    const uint64_t factor = UINT64_C(0xc6a4a7935bd1e995);
    struct kvs_reader r = kvs_read_begin(bytes);
    uint64_t hash = UINT64_C(0xadc83b19) ^ (bytes.len * factor);
    char last[8] = {0};

    while (r.rest.len >= sizeof last) {
        uint64_t word = kvs_read_u64(&r) * factor;

        hash = (hash ^ ((word ^ (word >> 47)) * factor)) * factor;
    }
    if (r.rest.len > 0) {
        memcpy(last, r.rest.ptr, r.rest.len);
        hash = (hash ^ kvs_get_u64(last)) * factor;
    }
    hash = (hash ^ (hash >> 47)) * factor;
    return hash ^ (hash >> 47);
}

/* Returns whether the register has changed. */
static int register_raise(struct sketch *s, uint32_t index, uint32_t value)
{
    int is_higher = value > s->registers[index];

    s->registers[index] = is_higher ? (uint8_t)value : s->registers[index];
    return is_higher;
}

/* An element raises one register to at least a value. */
struct mark {
    uint32_t index, value;
};

static struct mark mark_of(struct kvs_slice element)
{
    uint64_t hash = hash_of(element);

    return (struct mark){
        hash % REGISTER_COUNT,
        1 + (uint32_t)__builtin_ctzll(hash >> INDEX_BITS | UINT64_C(1) << RANK_BITS)};
}

/* ---- 32 dense registers at once -------------------------------------------------------------- */

/* Both return how many registers they have done. They touch a few bytes beyond, so the last ones
 * are left to the code for all processors. */
#if defined(__x86_64__)
#define WIDE_COUNT (REGISTER_COUNT - 32)

__attribute__((target("avx2"))) static uint32_t wide_read(struct sketch *s, const char *at)
{
    const __m256i halved = _mm256_setr_epi32(0, 1, 2, 0, 3, 4, 5, 0);
    const __m256i threes = _mm256_broadcastsi128_si256(
        _mm_setr_epi8(0, 1, 2, -1, 3, 4, 5, -1, 6, 7, 8, -1, 9, 10, 11, -1));

    for (uint32_t i = 0; i < WIDE_COUNT; i += 32, at += 24) {
        void *to = s->registers + i;
        __m256i x = _mm256_permutevar8x32_epi32(_mm256_loadu_si256((const void *)at), halved);

        x = _mm256_shuffle_epi8(x, threes);
        x = _mm256_blend_epi16(x, _mm256_slli_epi32(x, 4), 0xaa); /* two in each 16 bits */
        x = (x & _mm256_set1_epi16(0x3f)) | (_mm256_slli_epi16(x, 2) & _mm256_set1_epi16(0x3f00));
        _mm256_storeu_si256(to, _mm256_max_epu8(x, _mm256_loadu_si256(to)));
    }
    return WIDE_COUNT;
}

__attribute__((target("avx2"))) static uint32_t wide_write(const struct sketch *s, char *at)
{
    const __m256i joined = _mm256_setr_epi32(0, 1, 2, 4, 5, 6, 0, 0);
    const __m256i threes = _mm256_broadcastsi128_si256(
        _mm_setr_epi8(0, 1, 2, 4, 5, 6, 8, 9, 10, 12, 13, 14, -1, -1, -1, -1));

    for (uint32_t i = 0; i < WIDE_COUNT; i += 32, at += 24) {
        __m256i x = _mm256_loadu_si256((const void *)(s->registers + i));

        x = _mm256_maddubs_epi16(x, _mm256_set1_epi16(1 | 64 << 8));
        x = _mm256_madd_epi16(x, _mm256_set1_epi32(1 | 4096 << 16));
        x = _mm256_permutevar8x32_epi32(_mm256_shuffle_epi8(x, threes), joined);
        _mm256_storeu_si256((void *)at, x);
    }
    return WIDE_COUNT;
}

#define IF_WIDE(call) (__builtin_cpu_supports("avx2") ? (call) : 0)
#else
#define IF_WIDE(call) 0
#endif

/* ---- reading --------------------------------------------------------------------------------- */

static void dense_read(struct sketch *s, const char *bytes)
{
    for (size_t i = IF_WIDE(wide_read(s, bytes)); i < REGISTER_COUNT; i += 16) {
        const char *at = bytes + i / 4 * 3;
        halves x = {kvs_get_u64(at), kvs_get_u64(at + 4) >> 16};
        sixteen *to = (sixteen *)(s->registers + i), read;

        x = (x & LOW_24_OF_64) | x >> 24 << 32;
        x = (x & LOW_12_OF_32) | (x << 4 & LOW_12_OF_32 << 16);
        x = (x & LOW_6_OF_16) | (x << 2 & LOW_6_OF_16 << 8);
#if __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__
        x = (halves){__builtin_bswap64(x[0]), __builtin_bswap64(x[1])};
#endif
        read = (sixteen)x;
        *to ^= (*to ^ read) & (read > *to);
    }
    s->is_dense = 1;
}

/* Returns whether the runs cover exactly all registers. */
static int sparse_read(struct sketch *s, struct kvs_reader runs)
{
    uint32_t index = 0;

    while (runs.rest.len > 0 && index < REGISTER_COUNT) {
        uint32_t first = kvs_read_u8(&runs);

        if (first < 0x80) {
            index += 1 + (first < 0x40 ? first : (first - 0x40) << 8 | kvs_read_u8(&runs));
            continue;
        }
        for (uint32_t end = index + 1 + first % 4; index < end; index++) {
            (void)register_raise(s, index % REGISTER_COUNT, 1 + (first - 0x80) / 4);
        }
    }
    return index == REGISTER_COUNT && kvs_read_done(&runs);
}

/* Finds the key at argument i, which may be missing, and checks its header. */
static int sketch_open(struct call *c, uint32_t i, struct string *ret)
{
    char header[HEADER_SIZE];

    if (!string_open(c, c->argv[i], ret)) {
        return 0;
    }
    string_read(ret, 0, header, sizeof header);
    return ret->v.type == TYPE_NONE ||
           (ret->len >= HEADER_SIZE && memcmp(header, MAGIC, strlen(MAGIC)) == 0 &&
            (header[ENCODING_AT] == SPARSE ||
             (header[ENCODING_AT] == DENSE && ret->len == DENSE_SIZE))) ||
           refuse(c, "WRONGTYPE Key is not a valid HyperLogLog string value.");
}

static int is_dense(struct string *stored)
{
    return stored->len > 0 && string_at(stored, ENCODING_AT, 1).ptr[0] == DENSE;
}

static int sketch_read(struct call *c, struct string *stored, struct sketch *s)
{
    struct kvs_slice body;

    if (stored->v.type == TYPE_NONE) {
        return 1;
    }
    body = string_range(stored, HEADER_SIZE, stored->len - HEADER_SIZE);
    if (call_has_failed(c)) {
        return 0;
    }
    if (is_dense(stored)) {
        dense_read(s, body.ptr);
    } else if (!sparse_read(s, kvs_read_begin(body))) {
        return refuse(c, "INVALIDOBJ Corrupted HLL object detected");
    }
    return call_spend(c, SKETCH_STEPS);
}

/* Reads the keys from argument `first` on. */
static int sketches_read(struct call *c, uint32_t first, struct sketch *s)
{
    struct string stored;

    for (uint32_t i = first; i < c->argc; i++) {
        if (!sketch_open(c, i, &stored) || !sketch_read(c, &stored, s)) {
            return 0;
        }
    }
    return 1;
}

/* ---- writing --------------------------------------------------------------------------------- */

static void dense_write(const struct sketch *s, struct kvs_writer *w)
{
    char *bytes = kvs_write_room(w, DENSE_SIZE - HEADER_SIZE);

    for (size_t i = IF_WIDE(wide_write(s, bytes)); i < REGISTER_COUNT; i += 16) {
        char *at = bytes + i / 4 * 3;
        const char *from = (const char *)s->registers + i;
        halves x = {kvs_get_u64(from), kvs_get_u64(from + 8)};

        x = (x & LOW_6_OF_16) | (x >> 2 & LOW_6_OF_16 << 6);
        x = (x & LOW_12_OF_32) | (x >> 4 & LOW_12_OF_32 << 12);
        x = (x & LOW_24_OF_64) | x >> 32 << 24;
        kvs_put_u64(at, x[0] | x[1] << 48);
        kvs_put_u32(at + 8, (uint32_t)(x[1] >> 16));
    }
}

/* How many registers from this one on form a run. */
static uint32_t run_len(const struct sketch *s, uint32_t first)
{
    static const uint8_t ZEROS[16];
    uint32_t value = s->registers[first], end = first + 1;

    while (value == 0 && end + sizeof ZEROS <= REGISTER_COUNT &&
           memcmp(s->registers + end, ZEROS, sizeof ZEROS) == 0) {
        end += sizeof ZEROS;
    }
    while (end < REGISTER_COUNT && s->registers[end] == value && (value == 0 || end < first + 4)) {
        end++;
    }
    return end - first;
}

static void run_write(struct kvs_writer *w, uint32_t value, uint32_t len)
{
    if (value == 0 && len > 0x40) {
        kvs_write_u8(w, (uint8_t)(0x40 | (len - 1) >> 8));
    }
    if (len > 0) {
        kvs_write_u8(w, (uint8_t)((value == 0 ? 0 : 0x80 | (value - 1) << 2) | (len - 1)));
    }
}

/* Returns 0 if the sketch has outgrown this encoding. */
static int sparse_write(const struct sketch *s, struct kvs_writer *w)
{
    for (uint32_t i = 0, len; i < REGISTER_COUNT; i += len) {
        uint32_t value = s->registers[i];

        len = run_len(s, i);
        run_write(w, value, len);
        if (value > SPARSE_VALUE_MAX || kvs_written(w) > SPARSE_SIZE_MAX) {
            return 0;
        }
    }
    return 1;
}

static struct kvs_writer header_write(char *bytes, size_t size, enum encoding encoding)
{
    struct kvs_writer w = kvs_write_begin(bytes, size);

    kvs_write_bytes(&w, MAGIC, strlen(MAGIC));
    kvs_write_u32(&w, encoding);
    kvs_write_u64(&w, OUT_OF_DATE);
    return w;
}

static void sketch_write(const struct string *stored, const struct sketch *s)
{
    char bytes[DENSE_SIZE];
    struct kvs_writer w = header_write(bytes, sizeof bytes, SPARSE);

    if (s->is_dense || !sparse_write(s, &w)) {
        w = header_write(bytes, sizeof bytes, DENSE);
        dense_write(s, &w);
    }
    string_replace(stored, kvs_slice(bytes, kvs_written(&w)));
}

/* ---- the estimate ---------------------------------------------------------------------------- */

/* The correction for the share x of registers that are 0. */
static double sigma(double x)
{
    double sum = x, before = -1, weight = 1;

    while (x < 1 && sum != before) {
        before = sum;
        x *= x;
        sum += x * weight;
        weight *= 2;
    }
    return x < 1 ? sum : HUGE_VAL;
}

/* The correction for the share 1 - x of registers that have the highest value. */
static double tau(double x)
{
    double sum = 1 - x, before = -1, weight = 1;

    while (x > 0 && sum != before) {
        before = sum;
        x = sqrt(x);
        weight /= 2;
        sum -= (1 - x) * (1 - x) * weight;
    }
    return x > 0 ? sum / 3 : 0;
}

static uint64_t estimate(const struct sketch *s)
{
    const double m = REGISTER_COUNT, alpha = 0.72134752044448170; /* 1 / (2 ln 2) */
    uint32_t counts[REGISTER_VALUES] = {0}, lanes[REGISTER_VALUES][LANE_COUNT] = {{0}};
    double z;

    /* Equal registers would wait for each other if they had only one counter. */
    for (uint32_t i = 0; i < REGISTER_COUNT; i += LANE_COUNT) {
#pragma GCC unroll 8
        for (uint32_t lane = 0; lane < LANE_COUNT; lane++) {
            lanes[s->registers[i + lane]][lane]++;
        }
    }
    for (uint32_t i = 0; i < REGISTER_VALUES * LANE_COUNT; i++) {
        counts[i / LANE_COUNT] += lanes[i / LANE_COUNT][i % LANE_COUNT];
    }
    z = m * tau(1 - counts[RANK_BITS + 1] / m);
    for (uint32_t value = RANK_BITS; value > 0; value--) {
        z = (z + counts[value]) / 2;
    }
    z += m * sigma(counts[0] / m);
    return z * (double)INT64_MAX > alpha * m * m * 2 ? (uint64_t)(alpha * m * m / z + 0.5)
                                                     : INT64_MAX;
}

/* ---- commands -------------------------------------------------------------------------------- */

/* Most elements of a large set change nothing, so this reads only their registers. */
static void dense_add(struct call *c, struct string *stored)
{
    char four[sizeof(uint32_t)] = {0}, header[HEADER_SIZE];
    int is_changed = 0;

    for (uint32_t i = 2; i < c->argc && !call_has_failed(c); i++) {
        struct mark m = mark_of(c->argv[i]);
        uint32_t at = HEADER_SIZE + m.index / 4 * 3, shift = m.index % 4 * 6, value;

        string_read(stored, at, four, 3);
        value = (kvs_get_u32(four) >> shift) % REGISTER_VALUES;
        if (m.value > value && (is_changed || string_grow(stored, DENSE_SIZE))) {
            is_changed = 1;
            kvs_put_u32(four, kvs_get_u32(four) + ((m.value - value) << shift));
            string_write(stored, at, kvs_slice(four, 3));
        }
    }
    if (is_changed) {
        (void)header_write(header, sizeof header, DENSE);
        string_write(stored, 0, kvs_slice(header, sizeof header));
        string_save(stored);
    }
    reply_int(c->out, is_changed);
}

/* Raises a register by splitting its run. Returns whether it has changed, or -1 if that cannot be
 * done within SPARSE_SIZE_MAX bytes. */
static int run_splice(unsigned char *bytes, size_t *size, struct mark m)
{
    char runs[SPLICE_SIZE_MAX];
    struct kvs_writer w = kvs_write_begin(runs, sizeof runs);
    size_t at = HEADER_SIZE, next = at;
    uint32_t end = 0, len = 0, value;

    while (end <= m.index && next + 1 < *size) {
        uint32_t first = bytes[at = next++];

        len = 1 + (first >= 0x80  ? first % 4
                   : first < 0x40 ? first
                                  : (first - 0x40) << 8 | bytes[next++]);
        end += len;
    }
    if (end <= m.index || m.value > SPARSE_VALUE_MAX || *size + sizeof runs > SPARSE_SIZE_MAX) {
        return -1;
    }
    value = bytes[at] < 0x80 ? 0 : 1 + (bytes[at] - 0x80u) / 4;
    if (m.value <= value) {
        return 0;
    }
    run_write(&w, value, m.index - (end - len));
    run_write(&w, m.value, 1);
    run_write(&w, value, end - m.index - 1);
    memmove(bytes + at + kvs_written(&w), bytes + next, *size - next);
    memcpy(bytes + at, runs, kvs_written(&w));
    *size += at + kvs_written(&w) - next;
    return 1;
}

/* Adds a few elements without reading all registers. Returns 0 if it has done nothing. */
static int sparse_splice(struct call *c, struct string *stored)
{
    char bytes[SPARSE_SIZE_MAX];
    size_t size = stored->len;
    int is_changed = 0;

    if (size == 0 || size > sizeof bytes || c->argc - 2 > SPLICED_MAX) {
        return 0;
    }
    string_read(stored, 0, bytes, size);
    for (uint32_t i = 2; i < c->argc; i++) {
        int result = run_splice((unsigned char *)bytes, &size, mark_of(c->argv[i]));

        if (result < 0) {
            return 0;
        }
        is_changed |= result;
    }
    if (is_changed) {
        (void)header_write(bytes, sizeof bytes, SPARSE);
        string_replace(stored, kvs_slice(bytes, size));
    }
    reply_int(c->out, is_changed);
    return 1;
}

static void sparse_add(struct call *c, struct string *stored)
{
    int is_changed = stored->v.type == TYPE_NONE;
    struct sketch s = {0};

    if (!sketch_read(c, stored, &s)) {
        return;
    }
    for (uint32_t i = 2; i < c->argc; i++) {
        struct mark m = mark_of(c->argv[i]);

        is_changed |= register_raise(&s, m.index, m.value);
    }
    if (is_changed) {
        sketch_write(stored, &s);
    }
    reply_int(c->out, is_changed);
}

void cmd_pfadd(struct call *c)
{
    struct string stored;

    if (!sketch_open(c, 1, &stored)) {
        return;
    }
    if (is_dense(&stored)) {
        dense_add(c, &stored);
    } else if (!sparse_splice(c, &stored)) {
        sparse_add(c, &stored);
    }
}

void cmd_pfcount(struct call *c)
{
    char last[sizeof(uint64_t)];
    struct sketch s = {0};
    struct string stored;

    if (!sketch_open(c, 1, &stored)) {
        return;
    }
    string_read(&stored, ESTIMATE_AT, last, sizeof last);
    if (c->argc == 2 && kvs_get_u64(last) < OUT_OF_DATE) {
        reply_count(c->out, kvs_get_u64(last));
    } else if (sketch_read(c, &stored, &s) && sketches_read(c, 2, &s)) {
        reply_count(c->out, estimate(&s));
    }
}

void cmd_pfmerge(struct call *c)
{
    struct sketch s = {0};
    struct string stored;

    if (sketch_open(c, 1, &stored) && sketch_read(c, &stored, &s) && sketches_read(c, 2, &s)) {
        sketch_write(&stored, &s);
        reply_ok(c->out);
    }
}
