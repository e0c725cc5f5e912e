/* SPDX-License-Identifier: MIT
 *
 * The values of secondary indexes as bytes; see position.h. */
#include "position.h"

#include <float.h>
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#define SCALE_MAX          10000u
#define DIGITS_EXACT       UINT64_C(1000000000000000) /* a double keeps any digits below this */
#define PLAIN_DIGITS       15u
#define PLAIN_EXPONENT_MIN (-306) /* lower doubles keep fewer digits */
#define EXPONENT_MAX       9999
#define HAS_TAIL           0xffffu /* in place of the difference */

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

/* The number 0.DIGITS times 10 to the exponent. Neither end of its digits is 0. */
struct decimal {
    int is_negative, exponent;
    size_t count;
    char digits[NUMBER_DIGITS_MAX];
};

/* The text is part of a document, so it is no C string. Stops when the result is too large. */
static int64_t exponent_read(const char *at)
{
    int is_negative = *at == '-';
    int64_t n = 0;

    for (at += is_negative || *at == '+'; is_digit(*at) && n < INT32_MAX; at++) {
        n = n * 10 + (*at - '0');
    }
    return is_negative ? -n : n;
}

/* Returns 0 if it has too many digits, or an exponent that is too large. */
static int decimal_read(const char *at, struct decimal *ret)
{
    int is_fraction = 0;
    int64_t exponent = 0;
    size_t zeros = 0;

    ret->is_negative = *at == '-';
    ret->count = 0;
    for (at += ret->is_negative; is_digit(*at) || (*at == '.' && !is_fraction); at++) {
        if (*at == '.') {
            is_fraction = 1;
        } else if (*at == '0' && ret->count == 0) {
            exponent -= is_fraction;
        } else if (*at == '0') {
            exponent += !is_fraction;
            zeros++;
        } else if (ret->count + zeros < NUMBER_DIGITS_MAX) {
            exponent += !is_fraction;
            memset(ret->digits + ret->count, '0', zeros);
            ret->count += zeros;
            ret->digits[ret->count++] = *at;
            zeros = 0;
        } else {
            return 0;
        }
    }
    if (*at == 'e' || *at == 'E') {
        exponent += exponent_read(at + 1);
    }
    ret->exponent = ret->count == 0 ? 0 : (int)(exponent % (EXPONENT_MAX + 1));
    return ret->count == 0 || ret->exponent == exponent;
}

/* Takes so many digits as an integer. Returns 0 if that needs more than 64 bits. */
static int digits_take(const struct decimal *n, size_t count, uint64_t *ret)
{
    *ret = 0;
    for (size_t i = 0; i < count; i++) {
        uint64_t digit = i < n->count ? (uint64_t)(n->digits[i] - '0') : 0;

        if (__builtin_mul_overflow(*ret, 10, ret) || __builtin_add_overflow(*ret, digit, ret)) {
            return 0;
        }
    }
    return 1;
}

/* The double of the next lower number with PLAIN_DIGITS, or of this one if it has no more. */
static double digits_floor(const struct decimal *n)
{
    char text[48];
    uint64_t digits;

    if (n->exponent < PLAIN_EXPONENT_MIN) {
        return n->is_negative ? -1e-307 : 0;
    }
    (void)digits_take(n, PLAIN_DIGITS, &digits); /* they fit */
    digits += n->is_negative && n->count > PLAIN_DIGITS;
    (void)snprintf(text, sizeof text, "%s%" PRIu64 "e%d", n->is_negative ? "-" : "", digits,
                   n->exponent - (int)PLAIN_DIGITS);
    return strtod(text, NULL);
}

static size_t tail_encode(const struct decimal *n, double lower, char out[INDEX_NUMBER_SIZE_MAX])
{
    uint32_t exponent = (uint32_t)(n->exponent + EXPONENT_MAX);
    size_t len = INDEX_NUMBER_SIZE;

    encode_number(lower, HAS_TAIL, out);
    out[len++] = (char)(exponent >> 8);
    out[len++] = (char)exponent;
    for (size_t i = 0; i < n->count; i += 2) {
        int second = i + 1 < n->count ? n->digits[i + 1] - '0' : 0;

        out[len++] = (char)(1 + (n->digits[i] - '0') * 10 + second);
    }
    out[len++] = 0;
    for (size_t i = INDEX_NUMBER_SIZE; n->is_negative && i < len; i++) {
        out[i] = (char)~out[i];
    }
    return len;
}

static size_t decimal_encode(const struct decimal *n, char out[INDEX_NUMBER_SIZE_MAX])
{
    const double highest = 0x1p64 - 0x1p11; /* the double of UINT64_MAX */
    int has_fraction = (int)n->count > n->exponent;
    uint64_t whole = 0;
    double lower;

    if (n->count == 0 ||
        (n->exponent > (int)PLAIN_DIGITS && digits_take(n, (size_t)n->exponent, &whole) &&
         (!n->is_negative || whole <= (UINT64_C(1) << 63) - (has_fraction ? 1u : 0u)))) {
        if (n->count == 0 || !has_fraction) {
            encode_integer(whole, n->is_negative, out);
            return INDEX_NUMBER_SIZE;
        }
        if (whole >= 1ULL << 53) {
            return 0;
        }
        return tail_encode(n, n->is_negative ? -(double)(whole + 1) : (double)whole, out);
    }
    lower = digits_floor(n);
    if (n->count <= PLAIN_DIGITS && n->exponent >= PLAIN_EXPONENT_MIN) {
        encode_number(lower, 0, out);
        return INDEX_NUMBER_SIZE;
    }
    if (!n->is_negative && n->exponent > (int)PLAIN_DIGITS && lower < 0x1p64) {
        lower = highest;
    }
    return tail_encode(n, lower, out);
}

size_t secondary_encode_number(const char *text, char out[INDEX_NUMBER_SIZE_MAX])
{
    struct decimal n;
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
        return INDEX_NUMBER_SIZE;
    }
    if (*at == '.' && decimals_read(at + 1, magnitude, &d)) {
        encode_number(negative ? -d : d, 0, out);
        return INDEX_NUMBER_SIZE;
    }
    if (!decimal_read(text, &n) || (n.exponent > DBL_MAX_10_EXP && !isfinite(strtod(text, NULL)))) {
        return 0;
    }
    return decimal_encode(&n, out);
}

int secondary_encode(uint32_t type, struct kvs_slice text, char *buf, size_t *ret_len)
{
    char number[NUMBER_TEXT_SIZE], *end;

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
    *ret_len = *end != '\0' ? 0 : secondary_encode_number(number + (number[0] == '+'), buf);
    return *ret_len == 0 ? KVS_EINVAL : 0;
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

static void tail_read(struct kvs_slice encoded, struct decimal *ret)
{
    const uint8_t *tail = (const uint8_t *)encoded.ptr + INDEX_NUMBER_SIZE;
    size_t len = encoded.len - INDEX_NUMBER_SIZE;
    unsigned flip = tail[len - 1];

    ret->is_negative = flip != 0;
    ret->exponent = (int)((tail[0] ^ flip) << 8 | (tail[1] ^ flip)) - EXPONENT_MAX;
    ret->count = 0;
    for (size_t i = 2; i + 1 < len && ret->count < NUMBER_DIGITS_MAX; i++) {
        unsigned pair = (tail[i] ^ flip) - 1;

        ret->digits[ret->count++] = (char)('0' + pair / 10 % 10);
        ret->digits[ret->count++] = (char)('0' + pair % 10);
    }
    ret->count -= ret->count > 0 && ret->digits[ret->count - 1] == '0';
}

static struct kvs_slice tail_print(struct kvs_slice encoded, char buf[NUMBER_TEXT_SIZE])
{
    static const char ZEROS[] = "0000";
    struct decimal n = {0};
    const char *sign;
    int count;

    tail_read(encoded, &n);
    sign = n.is_negative ? "-" : "";
    count = (int)n.count;
    if (n.exponent <= 0 && n.exponent > -(int)strlen(ZEROS)) {
        (void)snprintf(buf, NUMBER_TEXT_SIZE, "%s0.%.*s%.*s", sign, -n.exponent, ZEROS, count,
                       n.digits);
    } else if (n.exponent > 0 && n.exponent < count) {
        (void)snprintf(buf, NUMBER_TEXT_SIZE, "%s%.*s.%.*s", sign, n.exponent, n.digits,
                       count - n.exponent, n.digits + n.exponent);
    } else if (n.exponent >= count && n.exponent - count <= (int)strlen(ZEROS)) {
        (void)snprintf(buf, NUMBER_TEXT_SIZE, "%s%.*s%.*s", sign, count, n.digits,
                       n.exponent - count, ZEROS);
    } else {
        (void)snprintf(buf, NUMBER_TEXT_SIZE, "%s%c%s%.*se%+03d", sign, n.digits[0],
                       count > 1 ? "." : "", count - 1, n.digits + 1, n.exponent - 1);
    }
    return kvs_slice_str(buf);
}

struct kvs_slice secondary_decode(uint32_t type, struct kvs_slice encoded, char *buf)
{
    struct kvs_slice text;
    uint32_t rest = 0;
    double d;

    if (type == SECONDARY_STRING) {
        return encoded;
    }
    if (encoded.len > INDEX_NUMBER_SIZE + 3) {
        return tail_print(encoded, buf);
    }
    d = encoded.len == INDEX_NUMBER_SIZE ? decode_number(encoded.ptr, &rest) : 0;
    /* A double cannot represent all integers of this size. */
    if (fabs(d) >= 0x1p53 && d >= -0x1p63 && d < 0x1p64) {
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

/* Whether it is one of 64 bits. A double from 2^63 on has no fraction. */
static int is_integer(double d)
{
    /* NOLINTNEXTLINE: exact equality is intended */
    return d >= -0x1p63 && d < 0x1p64 && (d >= 0x1p63 || d == (double)(int64_t)d);
}

struct kvs_slice secondary_number_renew(struct kvs_slice stored, char room[INDEX_NUMBER_SIZE_MAX])
{
    char text[NUMBER_TEXT_SIZE] = "";
    uint32_t rest;
    size_t len;
    double d;

    if (stored.len == sizeof(double)) { /* journal format 1 had no difference */
        memset(room, 0, INDEX_NUMBER_SIZE);
        stored = kvs_slice(memcpy(room, stored.ptr, stored.len), INDEX_NUMBER_SIZE);
    }
    if (stored.len != INDEX_NUMBER_SIZE) {
        return stored;
    }
    d = decode_number(stored.ptr, &rest);
    if (is_integer(d) || decimal_print(d, text).ptr != NULL) {
        return stored;
    }
    len = secondary_encode_number(secondary_decode(SECONDARY_NUMBER, stored, text).ptr, room);
    return len == 0 ? stored : kvs_slice(room, len);
}

size_t secondary_number_round(char *encoded, size_t len)
{
    char text[NUMBER_TEXT_SIZE];

    if (len > INDEX_NUMBER_SIZE) {
        encode_number(strtod(tail_print(kvs_slice(encoded, len), text).ptr, NULL), 0, encoded);
    }
    return INDEX_NUMBER_SIZE;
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
