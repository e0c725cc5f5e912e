/* SPDX-License-Identifier: MIT
 *
 * See figures.h. */
#include "figures.h"

#define SHORT_DIGITS_MAX 18u

struct long_figures {
    struct list min, max;
    size_t sum_len;
    char sum[DECIMAL_SIZE];
};

/* ---- short numbers --------------------------------------------------------------------------- */

/* A negative zero is not short, because it would lose its sign. */
static int short_read(struct kvs_slice text, struct short_number *ret)
{
    const char *end = end_of(text), *point = end - 1;
    int is_negative = text.ptr[0] == '-';
    int64_t digits = 0;

    if (text.len > SHORT_DIGITS_MAX) {
        return 0;
    }
    for (const char *p = text.ptr + is_negative; p < end; p++) {
        if (*p == '.') {
            point = p;
        } else if (*p >= '0' && *p <= '9') {
            digits = digits * 10 + (*p - '0');
        } else {
            return 0;
        }
    }
    *ret = (struct short_number){is_negative ? -digits : digits, (uint32_t)(end - 1 - point)};
    return digits != 0 || !is_negative;
}

static struct kvs_slice short_print(struct short_number n, char room[DECIMAL_SIZE])
{
    uint64_t rest = n.digits < 0 ? 0 - (uint64_t)n.digits : (uint64_t)n.digits;
    char *end = room + DECIMAL_SIZE, *p = end;

    for (uint32_t place = 0; rest != 0 || place <= n.places; place++, rest /= 10) {
        if (place == n.places && place > 0) {
            *--p = '.';
        }
        *--p = (char)('0' + rest % 10);
    }
    if (n.digits < 0) {
        *--p = '-';
    }
    return between(p, end);
}

/* Gives it at least so many places. Returns 0 if its digits would overflow. */
static int short_widen(struct short_number *n, uint32_t places)
{
    for (; n->places < places; n->places++) {
        if (n->digits > INT64_MAX / 10 || n->digits < INT64_MIN / 10) {
            return 0;
        }
        n->digits *= 10;
    }
    return 1;
}

static int short_is_less(struct short_number a, struct short_number b)
{
    if (!short_widen(&a, b.places)) {
        return a.digits < 0;
    }
    if (!short_widen(&b, a.places)) {
        return b.digits > 0;
    }
    return a.digits < b.digits;
}

/* Returns 0, and leaves the sum as it is, if that would overflow. */
static int short_add(struct short_number *sum, struct short_number n)
{
    struct short_number wide = *sum;

    if (!short_widen(&wide, n.places) || !short_widen(&n, wide.places) ||
        __builtin_add_overflow(wide.digits, n.digits, &wide.digits)) {
        return 0;
    }
    *sum = wide;
    return 1;
}

static void short_offer(struct figures *f, struct short_number n)
{
    if (!f->has_short || short_is_less(n, f->min)) {
        f->min = n;
    }
    if (!f->has_short || short_is_less(f->max, n)) {
        f->max = n;
    }
    f->has_short = 1;
}

/* ---- the others ------------------------------------------------------------------------------ */

static struct long_figures *rest_of(struct job *j, struct figures *f)
{
    if (f->rest == NULL) {
        f->rest = job_alloc_zeroed(j, sizeof *f->rest);
    }
    return f->rest;
}

static void long_add(struct job *j, struct figures *f, struct kvs_slice number)
{
    struct long_figures *rest = rest_of(j, f);
    char sum[DECIMAL_SIZE];

    if (rest != NULL) {
        rest->sum_len =
            decimals_add(j, rest->sum_len == 0 ? LITERAL("0") : kvs_slice(rest->sum, rest->sum_len),
                         number, sum);
        memcpy(rest->sum, sum, rest->sum_len);
    }
}

static void bound_offer(struct job *j, struct list *bound, struct kvs_slice number,
                        enum order order)
{
    if (bound->size == 0 || scalars_compare(j, number, list_text(bound)) == order) {
        bound->size = 0;
        list_append(j, bound, number);
    }
}

static void long_offer(struct job *j, struct figures *f, struct kvs_slice number)
{
    struct long_figures *rest = rest_of(j, f);

    if (rest != NULL) {
        bound_offer(j, &rest->min, number, LESS);
        bound_offer(j, &rest->max, number, GREATER);
    }
}

/* ---- both ------------------------------------------------------------------------------------ */

enum use { TO_SUM = 1, TO_COMPARE = 2 };

static void number_take(struct job *j, struct figures *f, struct kvs_slice number, unsigned uses)
{
    struct short_number n;
    int is_short = short_read(number, &n);

    if ((uses & TO_SUM) != 0 && !(is_short && short_add(&f->sum, n))) {
        long_add(j, f, number);
    }
    if ((uses & TO_COMPARE) != 0 && is_short) {
        short_offer(f, n);
    } else if ((uses & TO_COMPARE) != 0) {
        long_offer(j, f, number);
    }
}

void figures_add(struct job *j, struct figures *f, struct kvs_slice number)
{
    f->count++;
    number_take(j, f, number, TO_SUM | TO_COMPARE);
}

static int is_number(struct kvs_slice text)
{
    struct kvs_json_reader r;
    struct kvs_json_value v;

    kvs_json_begin(&r, text, NULL);
    return kvs_json_read(&r, &v) == 0 && v.type == KVS_JSON_NUMBER && v.text.len == text.len;
}

void figures_merge(struct job *j, struct figures *f, uint64_t count, struct kvs_slice sum,
                   struct kvs_slice min, struct kvs_slice max)
{
    if (!is_number(sum) || !is_number(min) || !is_number(max)) {
        job_refuse(j, "SYNTAXERR the figures are malformed");
        return;
    }
    f->count += count;
    number_take(j, f, sum, TO_SUM);
    number_take(j, f, min, TO_COMPARE);
    number_take(j, f, max, TO_COMPARE);
}

/* `bound` may be ABSENT. */
static struct kvs_slice bound_choose(struct job *j, struct kvs_slice bound,
                                     const struct list *other, enum order order)
{
    if (other->size == 0) {
        return bound;
    }
    return bound.ptr == NULL || scalars_compare(j, list_text(other), bound) == order
               ? list_text(other)
               : bound;
}

void figures_print(struct job *j, const struct figures *f, struct figure_texts *ret)
{
    const struct long_figures *rest = f->rest;
    char room[DECIMAL_SIZE];

    ret->min = f->has_short ? short_print(f->min, ret->room[0]) : ABSENT;
    ret->max = f->has_short ? short_print(f->max, ret->room[1]) : ABSENT;
    if (rest != NULL) {
        ret->min = bound_choose(j, ret->min, &rest->min, LESS);
        ret->max = bound_choose(j, ret->max, &rest->max, GREATER);
    }
    if (rest == NULL || rest->sum_len == 0) {
        ret->sum = short_print(f->sum, ret->room[2]);
    } else {
        ret->sum = kvs_slice(ret->room[2], decimals_add(j, kvs_slice(rest->sum, rest->sum_len),
                                                        short_print(f->sum, room), ret->room[2]));
    }
}
