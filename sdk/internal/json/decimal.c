/* SPDX-License-Identifier: MIT
 *
 * Compares and adds the numbers of JSON as the decimals that they are written as; see text.h.
 *
 * The place of a digit is its power of ten. Sums are those of IEEE 754's decimal arithmetic with 38
 * digits. */
#include <inttypes.h>
#include <stdio.h>

#include "text.h"

#define PRECISION    38
#define EXPONENT_MAX INT64_C(100000000000000000) /* larger ones count as this */
#define ZEROS_MAX    20 /* after the point, before a sum gets an exponent */

struct decimal {
    const char *first; /* its first digit that is not 0; NULL if it is zero */
    const char *point; /* NULL unless that follows `first` */
    int64_t top, low;  /* the places of `first`, and of its last digit */
    int is_negative;
};

static int64_t exponent_read(const char *p, const char *end)
{
    int is_negative = *p == '-';
    int64_t exponent = 0;

    for (p += *p == '-' || *p == '+'; p < end && exponent < EXPONENT_MAX; p++) {
        exponent = exponent * 10 + (*p - '0');
    }
    return is_negative ? -exponent : exponent;
}

static struct decimal decimal_of(struct kvs_slice number)
{
    struct decimal d = {.is_negative = number.ptr[0] == '-'};
    const char *p = number.ptr + d.is_negative, *end = end_of(number), *point = NULL;

    for (; p < end && (*p | ' ') != 'e'; p++) {
        if (*p == '.') {
            point = p;
        } else if (*p != '0' && d.first == NULL) {
            d.first = p;
        }
    }
    d.low = (p < end ? exponent_read(p + 1, end) : 0) - (point == NULL ? 0 : p - point - 1);
    d.top = d.low;
    if (d.first != NULL) {
        d.point = point != NULL && point > d.first ? point : NULL;
        d.top += p - d.first - 1 - (d.point != NULL);
    }
    return d;
}

static int digit_at(const struct decimal *d, int64_t place)
{
    const char *p;

    if (d->first == NULL || place > d->top || place < d->low) {
        return 0;
    }
    p = d->first + (d->top - place);
    return p[d->point != NULL && p >= d->point] - '0';
}

static int magnitudes_compare(const struct decimal *a, const struct decimal *b)
{
    if (a->first == NULL || b->first == NULL) {
        return (a->first != NULL) - (b->first != NULL);
    }
    if (a->top != b->top) {
        return a->top < b->top ? -1 : 1;
    }
    for (int64_t place = a->top; place >= a->low || place >= b->low; place--) {
        int difference = digit_at(a, place) - digit_at(b, place);

        if (difference != 0) {
            return difference;
        }
    }
    return 0;
}

static int sign_of(const struct decimal *d)
{
    return d->first == NULL ? 0 : d->is_negative ? -1 : 1;
}

int decimals_compare(struct kvs_slice a, struct kvs_slice b)
{
    struct decimal x = decimal_of(a), y = decimal_of(b);

    return sign_of(&x) != sign_of(&y) ? sign_of(&x) - sign_of(&y)
                                      : sign_of(&x) * magnitudes_compare(&x, &y);
}

int decimal_is_whole(struct kvs_slice number)
{
    const struct decimal d = decimal_of(number);

    for (int64_t place = d.low; place < 0 && place <= d.top; place++) {
        if (digit_at(&d, place) != 0) {
            return 0;
        }
    }
    return 1;
}

void decimal_normalize(struct job *j, struct list *out, struct kvs_slice number)
{
    struct decimal d = decimal_of(number);
    int64_t low = d.low;
    char *to;

    if (d.first == NULL) {
        list_append(j, out, LITERAL("0"));
        return;
    }
    while (digit_at(&d, low) == 0) {
        low++;
    }
    to = list_extend(j, out, 1 + sizeof low + (size_t)(d.top - low + 1));
    if (to == NULL || !job_work(j, number.len)) {
        return;
    }
    *to++ = d.is_negative ? '-' : '+';
    memcpy(to, &low, sizeof low);
    for (int64_t place = d.top; place >= low; place--) {
        to[(int64_t)sizeof low + d.top - place] = (char)('0' + digit_at(&d, place));
    }
}

/* ---- sums ------------------------------------------------------------------------------------ */

struct sum {
    uint8_t *digits; /* from the lowest place */
    int64_t count, low;
    int is_negative;
};

/* A number far below the last digit of the sum only decides how that is rounded. */
static void lesser_shorten(const struct decimal *greater, struct decimal *lesser)
{
    int64_t floor = greater->top - PRECISION - 2;

    floor = greater->low - 1 < floor ? greater->low - 1 : floor;
    if (lesser->top < floor) {
        lesser->first = lesser->first == NULL ? NULL : "1";
        lesser->point = NULL;
        lesser->top = lesser->low = floor;
    }
}

static void digits_add(struct sum *s, const struct decimal *greater, const struct decimal *lesser)
{
    int sign = greater->is_negative == lesser->is_negative ? 1 : -1, carry = 0;

    for (int64_t i = 0; i < s->count; i++) {
        int digit = digit_at(greater, s->low + i) + sign * digit_at(lesser, s->low + i) + carry;

        carry = digit < 0 ? -1 : digit / 10;
        s->digits[i] = (uint8_t)(digit - 10 * carry);
    }
    while (s->count > 1 && s->digits[s->count - 1] == 0) {
        s->count--;
    }
    s->is_negative = greater->is_negative && s->digits[s->count - 1] != 0;
}

static void sum_round(struct sum *s)
{
    int64_t cut = s->count - PRECISION;
    int is_above_half = 0, carry;

    for (int64_t i = 0; i + 1 < cut; i++) {
        is_above_half |= s->digits[i] != 0;
    }
    carry = s->digits[cut - 1] + (is_above_half || s->digits[cut] % 2 == 1) > 5;
    s->digits += cut;
    s->low += cut;
    s->count = PRECISION;
    for (int64_t i = 0; i < s->count && carry; i++) {
        carry = s->digits[i] == 9;
        s->digits[i] = carry ? 0 : (uint8_t)(s->digits[i] + 1);
    }
    if (carry) {
        s->digits[s->count - 1] = 1;
        s->low++;
    }
}

static size_t sum_print(const struct sum *s, int is_integer, char text[DECIMAL_SIZE])
{
    int64_t top = s->low + s->count - 1;
    int64_t exponent = s->low > 0 || top < -ZEROS_MAX ? top : 0;
    size_t len = 0;

    if (s->is_negative) {
        text[len++] = '-';
    }
    for (int64_t place = top > exponent ? top : exponent; place >= s->low; place--) {
        if (place == exponent - 1) {
            text[len++] = '.';
        }
        text[len++] = (char)('0' + (place > top ? 0 : s->digits[place - s->low]));
    }
    if (exponent != 0) {
        return len + (size_t)snprintf(text + len, DECIMAL_SIZE - len, "e%" PRId64, exponent);
    }
    return len + (size_t)snprintf(text + len, DECIMAL_SIZE - len, "%s",
                                  s->low == 0 && !is_integer ? ".0" : "");
}

size_t decimals_add(struct job *j, struct kvs_slice a, struct kvs_slice b, char sum[DECIMAL_SIZE])
{
    struct decimal x = decimal_of(a), y = decimal_of(b);
    struct decimal *greater = magnitudes_compare(&x, &y) >= 0 ? &x : &y,
                   *lesser = greater == &x ? &y : &x;
    uint8_t room[4 * PRECISION];
    struct sum s = {.digits = room, .count = 2};

    if (greater->first != NULL) {
        lesser_shorten(greater, lesser);
    }
    s.low = x.low < y.low ? x.low : y.low;
    s.count += greater->first != NULL ? greater->top - s.low : 0;
    if (s.count > (int64_t)sizeof room) {
        s.digits = job_alloc(j, (size_t)s.count);
    }
    if (s.digits == NULL || !job_work(j, 8 * (size_t)s.count)) {
        return 0;
    }
    digits_add(&s, greater, lesser);
    if (s.count > PRECISION) {
        sum_round(&s);
    }
    return sum_print(&s, number_has_only_digits(a) && number_has_only_digits(b), sum);
}
