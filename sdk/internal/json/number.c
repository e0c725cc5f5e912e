/* SPDX-License-Identifier: MIT
 *
 * Reads and prints numbers; see text.h. */
#include <float.h>
#include <stdio.h>
#include <stdlib.h>

#include "text.h"

#define WORK_PER_NUMBER 64u

double number_value(struct job *j, struct kvs_slice number)
{
    char small[64];
    char *text = number.len < sizeof small ? small : job_alloc(j, number.len + 1);

    if (text == NULL || !job_work(j, WORK_PER_NUMBER + number.len)) {
        return 0;
    }
    memcpy(text, number.ptr, number.len);
    text[number.len] = '\0';
    return strtod(text, NULL);
}

int number_has_only_digits(struct kvs_slice number)
{
    size_t i = 1; /* past a sign */

    while (i < number.len && number.ptr[i] >= '0' && number.ptr[i] <= '9') {
        i++;
    }
    return i == number.len;
}

int number_is_integer(struct kvs_slice number)
{
    int64_t with_sign;
    uint64_t without;

    return kvs_i64_parse(number, &with_sign) == 0 || kvs_u64_parse(number, &without) == 0;
}

int double_print(double number, char text[NUMBER_SIZE])
{
    int len, digits = DBL_DIG;

    do {
        len = snprintf(text, NUMBER_SIZE, "%.*g", digits, number);
    } while (digits++ < DBL_DECIMAL_DIG && strtod(text, NULL) != number);
    return strpbrk(text, ".e") != NULL ? len : snprintf(text, NUMBER_SIZE, "%.1f", number);
}
