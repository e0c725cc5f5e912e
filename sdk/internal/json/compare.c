/* SPDX-License-Identifier: MIT
 *
 * Compares values; see text.h. */
#include "text.h"

static enum order order_of(int difference)
{
    return difference < 0 ? LESS : difference > 0 ? GREATER : EQUAL;
}

/* Integers of any size are compared exactly, since they are often ids. */
static int numbers_compare(struct job *j, struct kvs_slice a, struct kvs_slice b)
{
    int is_negative = a.ptr[0] == '-';
    double x, y;

    if (is_negative == (b.ptr[0] == '-') && number_has_only_digits(a) &&
        number_has_only_digits(b)) {
        int difference = a.len == b.len ? kvs_slice_cmp(a, b) : (int)a.len - (int)b.len;

        return is_negative ? -difference : difference;
    }
    if (j->dialect == STRICT) {
        return decimals_compare(a, b);
    }
    x = number_value(j, a);
    y = number_value(j, b);
    return (x > y) - (x < y);
}

enum order scalars_compare(struct job *j, struct kvs_slice a, struct kvs_slice b)
{
    job_work(j, a.len + b.len);
    switch (type_of(a)) {
    case TYPE_NUMBER:
        return order_of(numbers_compare(j, a, b));
    case TYPE_STRING:
        return order_of(kvs_slice_cmp(string_decode(j, a), string_decode(j, b)));
    default:
        return order_of(kvs_slice_cmp(a, b));
    }
}

static int arrays_equal(struct job *j, struct kvs_slice a, struct kvs_slice b)
{
    struct cursor x = cursor_of(a), y = cursor_of(b);

    while (cursor_next(j, &x)) {
        if (!cursor_next(j, &y) || !values_equal(j, x.member.value, y.member.value)) {
            return 0;
        }
    }
    return !cursor_next(j, &y);
}

static int objects_equal(struct job *j, struct kvs_slice a, struct kvs_slice b)
{
    struct map m;

    if (children_count(j, a) != children_count(j, b) || !map_load(j, &m, a, 1)) {
        return 0;
    }
    for (struct cursor c = cursor_of(b); cursor_next(j, &c);) {
        const struct member *other = map_at(j, &m, c.member.name);

        if (other == NULL || other->value.ptr == NULL ||
            !values_equal(j, other->value, c.member.value)) {
            return 0;
        }
    }
    return 1;
}

int has_surrogate(struct kvs_slice text)
{
    const char *end = end_of(text);

    for (const char *p = text.ptr; (p = memchr(p, '\\', (size_t)(end - p))) != NULL; p += 2) {
        if (p[1] == 'u' && p[2] != '0') {
            return 1;
        }
    }
    return 0;
}

int values_equal(struct job *j, struct kvs_slice a, struct kvs_slice b)
{
    if (type_of(a) != type_of(b)) {
        return 0;
    }
    switch (type_of(a)) {
    case TYPE_NUMBER:
        return scalars_compare(j, a, b) == EQUAL;
    case TYPE_ARRAY:
        return arrays_equal(j, a, b);
    case TYPE_OBJECT:
        return objects_equal(j, a, b);
    default:
        if (has_surrogate(a) || has_surrogate(b)) {
            return scalars_compare(j, a, b) == EQUAL;
        }
        return job_work(j, a.len) && kvs_slice_eq(a, b);
    }
}

void scalar_normalize(struct job *j, struct list *out, struct kvs_slice value)
{
    if (type_of(value) == TYPE_NUMBER) {
        decimal_normalize(j, out, value);
    } else if (type_of(value) == TYPE_STRING && has_surrogate(value)) {
        string_encode(j, out, string_decode(j, value));
    } else {
        list_append(j, out, value);
    }
}
