/* SPDX-License-Identifier: MIT
 *
 * The count, the sum, the minimum and the maximum of some numbers, for stats.c.
 *
 * Most numbers are *short*: they have at most 18 digits and no exponent, so they are added and
 * compared as integers. The others are kept apart as text, until the figures are written. */
#ifndef JSON_FIGURES_H
#define JSON_FIGURES_H

#include "text.h"

/* Its value is digits / 10^places. */
struct short_number {
    int64_t digits;
    uint32_t places;
};

/* It starts as zero. */
struct figures {
    uint64_t count;
    struct short_number sum, min, max; /* the last two are valid with has_short */
    uint32_t has_short;
    struct long_figures *rest; /* NULL while all are short */
};

/* Without any number, the sum is 0, and the others are ABSENT. */
struct figure_texts {
    struct kvs_slice sum, min, max;
    char room[3][DECIMAL_SIZE];
};

void figures_add(struct job *j, struct figures *f, struct kvs_slice number);
void figures_print(struct job *j, const struct figures *f, struct figure_texts *ret);
/* Adds so many numbers, at least one, whose figures were printed elsewhere. The job stops if a text
 * is not a number. */
void figures_merge(struct job *j, struct figures *f, uint64_t count, struct kvs_slice sum,
                   struct kvs_slice min, struct kvs_slice max);

#endif
