/* SPDX-License-Identifier: MIT
 *
 * Vectors; see documents.h. A decoded vector has doubles if its type is FLOAT64, and otherwise
 * floats. For the cosine, it is scaled to the length 1, so that a distance needs only one product.
 * Decoded vectors need not be aligned. */
#include <float.h>
#include <math.h>

#include "documents.h"

typedef float floats __attribute__((vector_size(32)));

#define LANES     (sizeof(floats) / sizeof(float))
#define SUM_COUNT 4u /* independent sums, so that the processor need not wait for each addition */

static size_t element_size(enum element_type type)
{
    static const uint8_t SIZES[] = {
        [FLOAT32] = 4, [FLOAT64] = 8, [FLOAT16] = 2, [BFLOAT16] = 2, [INT8] = 1, [UINT8] = 1};

    return SIZES[type];
}

size_t vector_given_size(const struct field *f)
{
    return f->dimensions * element_size(f->element);
}

size_t vector_size(const struct field *f)
{
    return f->dimensions * (f->element == FLOAT64 ? sizeof(double) : sizeof(float));
}

/* ---- decoding -------------------------------------------------------------------------------- */

static double float_of_bits(uint32_t bits)
{
    float number;

    memcpy(&number, &bits, sizeof number);
    return (double)number;
}

/* IEEE 754 binary16 has a sign, 5 bits of exponent, and 10 bits of fraction. */
static double half_of_bits(uint16_t bits)
{
    int exponent = bits >> 10 & 0x1f, fraction = bits & 0x3ff;
    double size = exponent == 0 ? ldexp(fraction, -24) : ldexp(fraction | 0x400, exponent - 25);

    if (exponent == 0x1f) {
        return (double)INFINITY;
    }
    return (bits & 0x8000) != 0 ? -size : size;
}

static double element_read(enum element_type type, const char *at)
{
    struct kvs_reader r = kvs_read_begin(kvs_slice(at, sizeof(double)));

    switch (type) {
    case FLOAT32:
        return float_of_bits(kvs_get_u32(at));
    case FLOAT64:
        return double_take(&r);
    case FLOAT16:
        return half_of_bits(kvs_get_u16(at));
    case BFLOAT16:
        return float_of_bits((uint32_t)kvs_get_u16(at) << 16);
    case INT8:
        return (int8_t)*at;
    default:
        return (uint8_t)*at;
    }
}

static double decoded_get(const struct field *f, const char *vector, size_t i)
{
    double wide;
    float narrow;

    if (f->element == FLOAT64) {
        memcpy(&wide, vector + i * sizeof wide, sizeof wide);
        return wide;
    }
    memcpy(&narrow, vector + i * sizeof narrow, sizeof narrow);
    return (double)narrow;
}

/* Returns 0 if the number is not finite in the decoded type. */
static int decoded_put(const struct field *f, char *vector, size_t i, double wide)
{
    float narrow;

    if (f->element == FLOAT64) {
        memcpy(vector + i * sizeof wide, &wide, sizeof wide);
        return isfinite(wide);
    }
    if (!(fabs(wide) <= (double)FLT_MAX)) {
        return 0;
    }
    narrow = (float)wide;
    memcpy(vector + i * sizeof narrow, &narrow, sizeof narrow);
    return 1;
}

/* A vector of zeros stays as it is, so its distance to any other is 1. */
static void vector_normalize(const struct field *f, char *vector)
{
    double largest = 0, sum = 0;

    if (f->metric != METRIC_COSINE) {
        return;
    }
    for (size_t i = 0; i < f->dimensions; i++) {
        double size = fabs(decoded_get(f, vector, i));

        largest = size > largest ? size : largest;
    }
    if (largest == 0) {
        return;
    }
    for (size_t i = 0; i < f->dimensions; i++) {
        double scaled = decoded_get(f, vector, i) / largest; /* so that no square overflows */

        sum += scaled * scaled;
    }
    sum = sqrt(sum);
    for (size_t i = 0; i < f->dimensions; i++) {
        (void)decoded_put(f, vector, i, decoded_get(f, vector, i) / largest / sum); /* at most 1 */
    }
}

int vector_of_bytes(const struct field *f, struct kvs_slice bytes, char *to)
{
    size_t size = element_size(f->element);

    if (bytes.len != vector_given_size(f)) {
        return 0;
    }
    for (size_t i = 0; i < f->dimensions; i++) {
        if (!decoded_put(f, to, i, element_read(f->element, bytes.ptr + i * size))) {
            return 0;
        }
    }
    vector_normalize(f, to);
    return 1;
}

static int fits_type(enum element_type type, double number)
{
    if (type == INT8) {
        return number >= INT8_MIN && number <= INT8_MAX && number == floor(number);
    }
    if (type == UINT8) {
        return number >= 0 && number <= UINT8_MAX && number == floor(number);
    }
    return 1;
}

int vector_of_json(const struct field *f, struct kvs_slice array, char *to)
{
    struct kvs_json_reader r;
    struct kvs_json_value v;
    uint32_t count = 0;
    double number;

    kvs_json_begin(&r, array, NULL);
    if (kvs_json_read(&r, &v) != 0 || v.type != KVS_JSON_ARRAY) {
        return 0;
    }
    for (size_t i = 0; i < f->dimensions; i++) {
        if (kvs_json_element(&r, &count) <= 0 || kvs_json_read(&r, &v) != 0) {
            return 0;
        }
        if (v.type != KVS_JSON_NUMBER || !number_parse(v.text, &number)) {
            return 0;
        }
        if (!fits_type(f->element, number) || !decoded_put(f, to, i, number)) {
            return 0;
        }
    }
    vector_normalize(f, to);
    return kvs_json_element(&r, &count) == 0;
}

/* ---- distances ------------------------------------------------------------------------------- */

#define INLINED static inline __attribute__((always_inline))

INLINED void lanes_add(floats *sum, const char *a, const char *b, size_t at, int subtracts)
{
    floats x, y;

    memcpy(&x, a + at * sizeof(float), sizeof x);
    memcpy(&y, b + at * sizeof(float), sizeof y);
    *sum += subtracts ? (x - y) * (x - y) : x * y;
}

/* For the first `count` floats, which fill all lanes. Reading memory takes longer than the sums, so
 * the next vector is fetched at the pace of this one. */
INLINED double lanes_sum(const char *a, const char *b, const char *next, size_t count,
                         int subtracts)
{
    floats first = {0}, second = {0}, third = {0}, fourth = {0};
    size_t i = 0;

    for (; i + SUM_COUNT * LANES <= count; i += SUM_COUNT * LANES) {
        __builtin_prefetch(next + i * sizeof(float));
        __builtin_prefetch(next + (i + 2 * LANES) * sizeof(float));
        lanes_add(&first, a, b, i, subtracts);
        lanes_add(&second, a, b, i + LANES, subtracts);
        lanes_add(&third, a, b, i + 2 * LANES, subtracts);
        lanes_add(&fourth, a, b, i + 3 * LANES, subtracts);
    }
    for (; i < count; i += LANES) {
        lanes_add(&first, a, b, i, subtracts);
    }
    first = (first + second) + (third + fourth);
    return (double)((first[0] + first[4]) + (first[1] + first[5])) +
           (double)((first[2] + first[6]) + (first[3] + first[7]));
}

/* The same code is compiled for two kinds of processors. Both add in the same order, and neither
 * fuses a product with its sum, so the servers of a cluster agree on every distance. */
#ifdef __x86_64__
__attribute__((target("avx2"))) static double
floats_sum_avx2(const char *a, const char *b, const char *next, size_t count, int subtracts)
{
    return subtracts ? lanes_sum(a, b, next, count, 1) : lanes_sum(a, b, next, count, 0);
}
#endif

static double floats_sum(const char *a, const char *b, const char *next, size_t count,
                         int subtracts)
{
#ifdef __x86_64__
    if (__builtin_cpu_supports("avx2")) {
        return floats_sum_avx2(a, b, next, count, subtracts);
    }
#endif
    return subtracts ? lanes_sum(a, b, next, count, 1) : lanes_sum(a, b, next, count, 0);
}

double vector_distance(const struct field *f, const char *a, const char *b, const char *next)
{
    size_t done = f->element == FLOAT64 ? 0 : f->dimensions - f->dimensions % LANES;
    double sum = floats_sum(a, b, next, done, f->metric == METRIC_L2);

    for (size_t i = done; i < f->dimensions; i++) {
        double x = decoded_get(f, a, i), y = decoded_get(f, b, i);

        sum += f->metric == METRIC_L2 ? (x - y) * (x - y) : x * y;
    }
    if (isnan(sum)) {
        return (double)INFINITY; /* products have overflowed in both directions */
    }
    if (f->element != FLOAT64 && fabs(sum) <= (double)FLT_MAX) {
        sum = (double)(float)sum; /* further digits would only show rounding errors */
    }
    if (f->metric == METRIC_COSINE) {
        return fmin(fmax(1 - sum, 0), 2);
    }
    return f->metric == METRIC_L2 ? sum : 1 - sum;
}
