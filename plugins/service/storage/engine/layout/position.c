/* SPDX-License-Identifier: MIT
 *
 * The values of secondary indexes as bytes; see position.h. */
#include "position.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#define SCALE_MAX    10000u
#define DIGITS_EXACT UINT64_C(1000000000000000) /* a double keeps any digits below this */

/* Writes a double in a form that memcmp orders, then `rest`: by how much an encoded integer exceeds
 * that double. */
static void encode_number(double d, uint32_t rest, char out[INDEX_NUMBER_SIZE])
{
    uint64_t bits;

    d = d == 0 ? 0 : d; /* -0 and 0 are the same number */
    memcpy(&bits, &d, sizeof bits);
    bits = (bits >> 63) != 0 ? ~bits : bits | 1ULL << 63;
    for (int i = 0; i < 8; i++) {
        out[i] = (char)(bits >> (56 - 8 * i));
    }
    out[8] = (char)(rest >> 8);
    out[9] = (char)rest;
}

static double decode_number(const char in[INDEX_NUMBER_SIZE], uint32_t *ret_rest)
{
    uint64_t bits = 0;
    double d;

    for (int i = 0; i < 8; i++) {
        bits = bits << 8 | (uint8_t)in[i];
    }
    bits = (bits >> 63) != 0 ? bits & ~(1ULL << 63) : ~bits;
    memcpy(&d, &bits, sizeof d);
    *ret_rest = (uint32_t)(uint8_t)in[8] << 8 | (uint8_t)in[9];
    return d;
}

/* The nearest double above or below a positive one. */
static double next_to(double d, int above)
{
    uint64_t bits;

    memcpy(&bits, &d, sizeof bits);
    bits = above ? bits + 1 : bits - 1;
    memcpy(&d, &bits, sizeof d);
    return d;
}

/* Encodes an integer of up to 64 bits as the largest double that does not exceed it, and the
 * difference, which is less than 2^11. */
static void encode_integer(uint64_t magnitude, int negative, char out[INDEX_NUMBER_SIZE])
{
    double d = (double)magnitude;

    if (negative) {
        if (d < 0x1p64 && (uint64_t)d < magnitude) {
            d = next_to(d, 1);
        }
        encode_number(-d, d < 0x1p64 ? (uint32_t)((uint64_t)d - magnitude) : 0, out);
        return;
    }
    if (d >= 0x1p64 || (uint64_t)d > magnitude) {
        d = next_to(d, 0);
    }
    encode_number(d, (uint32_t)(magnitude - (uint64_t)d), out);
}

static int is_digit(char c)
{
    return c >= '0' && c <= '9';
}

/* Like strtod for the digits after the point of a number. With at most 15 digits in all, a single
 * division rounds correctly. Returns 0 for longer numbers, and for those with an exponent. */
static int decimals_read(const char *at, uint64_t digits, double *ret)
{
    uint64_t scale = 1;

    for (; is_digit(*at) && digits < DIGITS_EXACT / 10 && scale < DIGITS_EXACT; at++) {
        digits = digits * 10 + (uint64_t)(*at - '0');
        scale *= 10;
    }
    *ret = (double)digits / (double)scale;
    return digits < DIGITS_EXACT && !is_digit(*at) && *at != 'e' && *at != 'E';
}

int secondary_encode_number(const char *text, char out[INDEX_NUMBER_SIZE])
{
    int negative = *text == '-';
    const char *at = text + negative;
    uint64_t magnitude = 0;
    double d;

    while (is_digit(*at) && magnitude <= (UINT64_MAX - 9) / 10) {
        magnitude = magnitude * 10 + (uint64_t)(*at++ - '0');
    }
    if (is_digit(*at) && magnitude == UINT64_MAX / 10 && *at <= '5') {
        magnitude = magnitude * 10 + (uint64_t)(*at++ - '0');
    }
    if (!is_digit(*at) && *at != '.' && *at != 'e' && *at != 'E' &&
        (!negative || magnitude <= 1ULL << 63)) {
        encode_integer(magnitude, negative, out);
        return 0;
    }
    if (*at == '.' && decimals_read(at + 1, magnitude, &d)) {
        encode_number(negative ? -d : d, 0, out);
        return 0;
    }
    d = strtod(text, NULL);
    if (!isfinite(d)) {
        return KVS_EINVAL;
    }
    encode_number(d, 0, out);
    return 0;
}

int secondary_encode(uint32_t type, struct kvs_slice text, char *buf, size_t *ret_len)
{
    char number[64], *end;

    if (type == SECONDARY_STRING) {
        if (text.len > KVS_INDEX_KEY_SIZE_MAX) {
            return KVS_EINVAL;
        }
        if (text.len > 0) {
            memcpy(buf, text.ptr, text.len);
        }
        *ret_len = text.len;
        return 0;
    }
    if (text.len == 0 || text.len >= sizeof number) {
        return KVS_EINVAL;
    }
    memcpy(number, text.ptr, text.len);
    number[text.len] = '\0';
    if (strspn(number, "0123456789+-.eE") < text.len) {
        return KVS_EINVAL; /* strtod() would also accept hexadecimal numbers and nan */
    }
    (void)strtod(number, &end);
    *ret_len = INDEX_NUMBER_SIZE;
    return *end != '\0' ? KVS_EINVAL : secondary_encode_number(number + (number[0] == '+'), buf);
}

/* Prints what %.15g would, if that has at most four decimals, but many times faster. Otherwise ptr
 * is NULL. */
static struct kvs_slice decimal_print(double d, char buf[NUMBER_TEXT_SIZE])
{
    char *end = buf + NUMBER_TEXT_SIZE, *at = end;
    uint64_t scale = 1, digits;

    for (;; scale *= 10) {
        double scaled = fabs(d) * (double)scale + 0.5;

        if (scale > SCALE_MAX || scaled >= (double)DIGITS_EXACT) {
            return kvs_slice(NULL, 0);
        }
        digits = (uint64_t)scaled;
        if ((double)digits / (double)scale == fabs(d)) { /* NOLINT: exact equality is intended */
            break;
        }
    }
    for (uint64_t unit = 1; digits > 0 || unit <= scale; unit *= 10, digits /= 10) {
        if (unit == scale && scale > 1) {
            *--at = '.';
        }
        *--at = (char)('0' + digits % 10);
    }
    if (d < 0) {
        *--at = '-';
    }
    return kvs_slice(at, (size_t)(end - at));
}

struct kvs_slice secondary_decode(uint32_t type, struct kvs_slice encoded, char *buf)
{
    struct kvs_slice text;
    uint32_t rest = 0;
    double d;

    if (type == SECONDARY_STRING) {
        return encoded;
    }
    d = encoded.len == INDEX_NUMBER_SIZE ? decode_number(encoded.ptr, &rest) : 0;
    /* A double cannot represent all integers of this size. */
    if (fabs(d) >= 0x1p53 && fabs(d) < 0x1p64) {
        (void)snprintf(buf, NUMBER_TEXT_SIZE, "%s%" PRIu64, d < 0 ? "-" : "",
                       d < 0 ? (uint64_t)-d - rest : (uint64_t)d + rest);
        return kvs_slice_str(buf);
    }
    text = decimal_print(d, buf);
    if (text.ptr != NULL) {
        return text;
    }
    for (int digits = 15; digits <= 17; digits++) {
        (void)snprintf(buf, NUMBER_TEXT_SIZE, "%.*g", digits, d);
        if (strtod(buf, NULL) == d) { /* NOLINT: exact equality is intended */
            break;
        }
    }
    return kvs_slice_str(buf);
}

/* ---- positions ------------------------------------------------------------------------------- */

size_t position_of_prefix(struct kvs_slice prefix, char *to)
{
    size_t len = 0;

    for (size_t i = 0; i < prefix.len; i++) {
        to[len++] = prefix.ptr[i];
        if (prefix.ptr[i] == '\0') {
            to[len++] = '\xff';
        }
    }
    return len;
}

size_t position_of_value(uint32_t type, struct kvs_slice encoded, char *to)
{
    size_t len;

    if (type != SECONDARY_STRING) {
        memcpy(to, encoded.ptr, encoded.len);
        return encoded.len;
    }
    len = position_of_prefix(encoded, to);
    to[len++] = '\0';
    to[len++] = '\1';
    return len;
}

void partition_position(struct kvs_buf *b, uint32_t type, struct kvs_slice encoded)
{
    char *to = kvs_buf_reserve(b, 2 * encoded.len + 2);

    if (to != NULL) {
        b->len += position_of_value(type, encoded, to);
    }
}

size_t position_behind(char *position, size_t len)
{
    while (len > 0 && (uint8_t)position[len - 1] == 0xff) {
        len--;
    }
    if (len > 0) {
        position[len - 1] = (char)((uint8_t)position[len - 1] + 1);
    }
    return len;
}
