/* SPDX-License-Identifier: MIT
 *
 * Places in sorted sets: geo.c has their scores, and geosearch.c finds them.
 *
 * A grid of 2^26 by 2^26 cells covers the map. The score of a place alternates the bits of its
 * column and row, as in Redis. So each cell of a coarser grid is one range of scores. */
#ifndef REDIS_GEO_H
#define REDIS_GEO_H

#include "commands.h"

#define GRID_BITS      26
#define LONGITUDE_MAX  180.0
#define LATITUDE_MAX   85.05112878 /* where the Mercator map is square */
#define EARTH_RADIUS_M 6372797.560856
#define DEGREE         (3.14159265358979323846 / 180)

struct point {
    double longitude, latitude;
};

/* The column or row for an angle, if the grid reaches from -max to max. It may lie outside. */
int64_t grid_index(double degrees, double max);
uint64_t cell_number(int64_t column, int64_t row);
struct point point_of(double score); /* the center of its cell */
double distance_m(struct point a, struct point b);

int arg_point(struct call *c, uint32_t i, struct point *ret);
int arg_length_unit(struct call *c, uint32_t i, double *ret_m);
void reply_point(struct out *o, struct point p);
void reply_distance(struct out *o, double distance);

#endif
