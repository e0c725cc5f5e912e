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
#define SKETCH_STEPS     32u /* what reading one counts as, for the time limit */

enum encoding { DENSE, SPARSE };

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

/* ---- reading --------------------------------------------------------------------------------- */

static void dense_read(struct sketch *s, const unsigned char *at)
{
    for (uint32_t i = 0; i < REGISTER_COUNT; i += 4, at += 3) {
        uint32_t four = at[0] | (uint32_t)at[1] << 8 | (uint32_t)at[2] << 16;

        for (uint32_t k = 0; k < 4; k++) {
            (void)register_raise(s, i + k, (four >> 6 * k) % REGISTER_VALUES);
        }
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
static int sketch_open(struct call *c, uint32_t i, struct value *ret)
{
    struct kvs_slice bytes;

    if (!value_open(c, c->argv[i], TYPE_STRING, ret)) {
        return 0;
    }
    bytes = ret->item.value;
    return ret->type == TYPE_NONE ||
           (bytes.len >= HEADER_SIZE && memcmp(bytes.ptr, MAGIC, strlen(MAGIC)) == 0 &&
            (bytes.ptr[ENCODING_AT] == SPARSE ||
             (bytes.ptr[ENCODING_AT] == DENSE && bytes.len == DENSE_SIZE))) ||
           refuse(c, "WRONGTYPE Key is not a valid HyperLogLog string value.");
}

static int sketch_read(struct call *c, const struct value *v, struct sketch *s)
{
    struct kvs_reader r = kvs_read_begin(v->item.value);
    struct kvs_slice header = kvs_read_bytes(&r, HEADER_SIZE);

    if (v->type == TYPE_NONE) {
        return 1;
    }
    if (header.ptr[ENCODING_AT] == DENSE) {
        dense_read(s, (const unsigned char *)r.rest.ptr);
    } else if (!sparse_read(s, r)) {
        return refuse(c, "INVALIDOBJ Corrupted HLL object detected");
    }
    return call_spend(c, SKETCH_STEPS);
}

/* Reads the keys from argument `first` on. */
static int sketches_read(struct call *c, uint32_t first, struct sketch *s)
{
    struct value v;

    for (uint32_t i = first; i < c->argc; i++) {
        if (!sketch_open(c, i, &v) || !sketch_read(c, &v, s)) {
            return 0;
        }
    }
    return 1;
}

/* ---- writing --------------------------------------------------------------------------------- */

static void dense_write(const struct sketch *s, struct kvs_writer *w)
{
    unsigned char *at = (unsigned char *)kvs_write_room(w, DENSE_SIZE - HEADER_SIZE);

    for (const uint8_t *r = s->registers; r < s->registers + REGISTER_COUNT; r += 4, at += 3) {
        at[0] = (unsigned char)(r[0] | r[1] << 6);
        at[1] = (unsigned char)(r[1] >> 2 | r[2] << 4);
        at[2] = (unsigned char)(r[2] >> 4 | r[3] << 2);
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

/* Returns 0 if the sketch has outgrown this encoding. */
static int sparse_write(const struct sketch *s, struct kvs_writer *w)
{
    for (uint32_t i = 0, len; i < REGISTER_COUNT; i += len) {
        uint32_t value = s->registers[i];

        len = run_len(s, i);
        if (value == 0 && len > 0x40) {
            kvs_write_u8(w, (uint8_t)(0x40 | (len - 1) >> 8));
        }
        kvs_write_u8(w, (uint8_t)((value == 0 ? 0 : 0x80 | (value - 1) << 2) | (len - 1)));
        if (value > SPARSE_VALUE_MAX || kvs_written(w) > SPARSE_SIZE_MAX) {
            return 0;
        }
    }
    return 1;
}

static struct kvs_writer header_write(char bytes[DENSE_SIZE], enum encoding encoding)
{
    struct kvs_writer w = kvs_write_begin(bytes, DENSE_SIZE);

    kvs_write_bytes(&w, MAGIC, strlen(MAGIC));
    kvs_write_u32(&w, encoding);
    kvs_write_u64(&w, OUT_OF_DATE);
    return w;
}

static void sketch_write(struct call *c, const struct value *v, const struct sketch *s)
{
    char bytes[DENSE_SIZE];
    struct kvs_writer w = header_write(bytes, SPARSE);

    if (s->is_dense || !sparse_write(s, &w)) {
        w = header_write(bytes, DENSE);
        dense_write(s, &w);
    }
    string_change(c, v, kvs_slice(bytes, kvs_written(&w)));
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
    uint32_t counts[REGISTER_VALUES] = {0};
    double z;

    for (uint32_t i = 0; i < REGISTER_COUNT; i++) {
        counts[s->registers[i]]++;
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
static void dense_add(struct call *c, const struct value *v)
{
    const unsigned char *old = (const unsigned char *)v->item.value.ptr;
    unsigned char copy[DENSE_SIZE];

    for (uint32_t i = 2; i < c->argc; i++) {
        struct mark m = mark_of(c->argv[i]);
        uint32_t at = HEADER_SIZE + m.index / 4 * 3, shift = m.index % 4 * 6;
        uint32_t four = old[at] | (uint32_t)old[at + 1] << 8 | (uint32_t)old[at + 2] << 16;
        uint32_t value = (four >> shift) % REGISTER_VALUES;

        if (m.value > value) {
            old = old == copy ? copy : memcpy(copy, old, sizeof copy);
            four += (m.value - value) << shift;
            for (uint32_t k = 0; k < 3; k++) {
                copy[at + k] = (unsigned char)(four >> 8 * k);
            }
        }
    }
    if (old == copy) {
        (void)header_write((char *)copy, DENSE);
        string_change(c, v, kvs_slice(copy, sizeof copy));
    }
    reply_int(c->out, old == copy);
}

static void sparse_add(struct call *c, const struct value *v)
{
    int is_changed = v->type == TYPE_NONE;
    struct sketch s = {0};

    if (!sketch_read(c, v, &s)) {
        return;
    }
    for (uint32_t i = 2; i < c->argc; i++) {
        struct mark m = mark_of(c->argv[i]);

        is_changed |= register_raise(&s, m.index, m.value);
    }
    if (is_changed) {
        sketch_write(c, v, &s);
    }
    reply_int(c->out, is_changed);
}

void cmd_pfadd(struct call *c)
{
    struct value v;

    if (!sketch_open(c, 1, &v)) {
        return;
    }
    if (v.type != TYPE_NONE && v.item.value.ptr[ENCODING_AT] == DENSE) {
        dense_add(c, &v);
    } else {
        sparse_add(c, &v);
    }
}

void cmd_pfcount(struct call *c)
{
    struct sketch s = {0};
    uint64_t stored;
    struct value v;

    if (!sketch_open(c, 1, &v)) {
        return;
    }
    stored = v.type == TYPE_NONE ? 0 : kvs_get_u64(v.item.value.ptr + ESTIMATE_AT);
    if (c->argc == 2 && stored < OUT_OF_DATE) {
        reply_count(c->out, stored);
    } else if (sketch_read(c, &v, &s) && sketches_read(c, 2, &s)) {
        reply_count(c->out, estimate(&s));
    }
}

void cmd_pfmerge(struct call *c)
{
    struct sketch s = {0};
    struct value v;

    if (sketch_open(c, 1, &v) && sketch_read(c, &v, &s) && sketches_read(c, 2, &s)) {
        sketch_write(c, &v, &s);
        reply_ok(c->out);
    }
}
