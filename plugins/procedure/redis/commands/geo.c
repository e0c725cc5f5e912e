/* SPDX-License-Identifier: MIT
 *
 * GEOADD, and the commands that read single places; see geo.h. */
#include "geo.h"

#include <math.h>
#include <stdio.h>

#define GRID_SIZE   ((double)(1 << GRID_BITS))
#define GEOHASH_LEN 11u

/* ---- scores ---------------------------------------------------------------------------------- */

/* Bits in groups of 1, 2, 4 and so on, with gaps of the same width. */
static const uint64_t GROUPS[] = {0x5555555555555555, 0x3333333333333333, 0x0f0f0f0f0f0f0f0f,
                                  0x00ff00ff00ff00ff, 0x0000ffff0000ffff, 0x00000000ffffffff};

static uint64_t bits_spread(uint64_t bits)
{
    for (int i = 4; i >= 0; i--) {
        bits = (bits | bits << (1 << i)) & GROUPS[i];
    }
    return bits;
}

int64_t grid_index(double degrees, double max)
{
    return (int64_t)floor((degrees + max) / (2 * max) * GRID_SIZE);
}

uint64_t cell_number(int64_t column, int64_t row)
{
    return bits_spread((uint64_t)column) << 1 | bits_spread((uint64_t)row);
}

static uint64_t cell_at(struct point p, double latitude_max)
{
    return cell_number(grid_index(p.longitude, LONGITUDE_MAX),
                       grid_index(p.latitude, latitude_max));
}

/* The middle of the column or row in the even bits. */
static double degrees_of(uint64_t bits, double max)
{
    double low, high;

    bits &= GROUPS[0];
    for (int i = 0; i <= 4; i++) {
        bits = (bits | bits >> (1 << i)) & GROUPS[i + 1];
    }
    low = (double)bits / GRID_SIZE * (2 * max) - max;
    high = (double)(bits + 1) / GRID_SIZE * (2 * max) - max;
    return fmin((low + high) / 2, max);
}

struct point point_of(double score)
{
    uint64_t cell = score > 0 && score < (double)INT64_MAX ? (uint64_t)score : 0;

    return (struct point){degrees_of(cell >> 1, LONGITUDE_MAX), degrees_of(cell, LATITUDE_MAX)};
}

/* The haversine formula. */
double distance_m(struct point a, struct point b)
{
    double north = sin((b.latitude * DEGREE - a.latitude * DEGREE) / 2);
    double east = sin((b.longitude * DEGREE - a.longitude * DEGREE) / 2);
    double haversine =
        north * north + cos(a.latitude * DEGREE) * cos(b.latitude * DEGREE) * east * east;

    return 2 * EARTH_RADIUS_M * asin(sqrt(fmin(haversine, 1)));
}

/* ---- arguments and replies ------------------------------------------------------------------- */

int arg_point(struct call *c, uint32_t i, struct point *ret)
{
    if (!arg_double(c, i, NOT_FLOAT, &ret->longitude) ||
        !arg_double(c, i + 1, NOT_FLOAT, &ret->latitude)) {
        return 0;
    }
    if (fabs(ret->longitude) > LONGITUDE_MAX || fabs(ret->latitude) > LATITUDE_MAX) {
        reply_error(c->out, "ERR invalid longitude,latitude pair %f,%f", ret->longitude,
                    ret->latitude);
        return 0;
    }
    return 1;
}

int arg_length_unit(struct call *c, uint32_t i, double *ret_m)
{
    static const char *const UNITS[] = {"m", "km", "ft", "mi", NULL};
    static const double METERS[] = {1, 1000, 0.3048, 1609.34};
    int unit = arg_among(c, i, UNITS);

    *ret_m = unit < 0 ? 1 : METERS[unit];
    return unit >= 0 || refuse(c, "ERR unsupported unit provided. please use M, KM, FT, MI");
}

static void reply_degrees(struct out *o, double degrees)
{
    char text[NUMBER_TEXT_SIZE];
    size_t len = (size_t)snprintf(text, sizeof text, "%.17f", degrees);

    while (text[len - 1] == '0') {
        len--;
    }
    len -= text[len - 1] == '.';
    o->protocol == 3 ? reply_line(o, ',', kvs_slice(text, len))
                     : reply_bulk(o, kvs_slice(text, len));
}

void reply_point(struct out *o, struct point p)
{
    reply_array(o, 2);
    reply_degrees(o, p.longitude);
    reply_degrees(o, p.latitude);
}

void reply_distance(struct out *o, double distance)
{
    char text[NUMBER_TEXT_SIZE];
    long long rounded = llrint(distance * 10000);

    (void)snprintf(text, sizeof text, "%lld.%04lld", rounded / 10000, rounded % 10000);
    reply_text(o, text);
}

/* A standard geohash reaches the poles. A score has no bits for its last digit. */
static void reply_geohash(struct out *o, struct point p)
{
    uint64_t cell = cell_at(p, 90) >> 2 << 5;
    char text[GEOHASH_LEN];

    for (size_t i = GEOHASH_LEN; i-- > 0; cell >>= 5) {
        text[i] = "0123456789bcdefghjkmnpqrstuvwxyz"[cell % 32];
    }
    reply_bulk(o, kvs_slice(text, sizeof text));
}

/* ---- commands -------------------------------------------------------------------------------- */

/* It becomes a ZADD with the same options. */
void cmd_geoadd(struct call *c)
{
    static const char *const OPTIONS[] = {"nx", "xx", "ch", NULL};
    struct kvs_slice *argv = call_alloc(c, c->argc * sizeof *argv);
    uint32_t argc = 2, options = 0;
    char text[NUMBER_TEXT_SIZE];
    struct point p;

    for (int k; (k = arg_among(c, argc, OPTIONS)) >= 0; argc++) {
        options |= 1u << k;
    }
    if (argv == NULL || (c->argc - argc) % 3 != 0 || options % 4 == 3 /* NX and XX */) {
        (void)refuse(c, SYNTAX_ERROR);
        return;
    }
    memcpy(argv, c->argv, argc * sizeof *argv);
    for (uint32_t i = argc; i < c->argc; i += 3) {
        if (!call_spend(c, 1) || !arg_point(c, i, &p)) {
            return;
        }
        argv[argc++] = call_copy(c, integer_text((int64_t)cell_at(p, LATITUDE_MAX), text));
        argv[argc++] = c->argv[i + 2];
    }
    c->argv = argv;
    c->argc = argc;
    cmd_zadd(c);
}

static void reply_places(struct call *c, void (*found)(struct out *o, struct point p),
                         void (*missing)(struct out *o))
{
    struct collection k;
    double score;

    if (collection_open(c, c->argv[1], TYPE_ZSET, &k)) {
        reply_array(c->out, c->argc - 2);
        for (uint32_t i = 2; i < c->argc && call_spend(c, 1); i++) {
            zset_score(&k, c->argv[i], &score) ? found(c->out, point_of(score)) : missing(c->out);
        }
    }
}

void cmd_geopos(struct call *c)
{
    reply_places(c, reply_point, reply_null_array);
}

void cmd_geohash(struct call *c)
{
    reply_places(c, reply_geohash, reply_null);
}

void cmd_geodist(struct call *c)
{
    double unit_m = 1, from, to;
    struct collection k;

    if (c->argc > 5) {
        (void)refuse(c, SYNTAX_ERROR);
        return;
    }
    if ((c->argc == 5 && !arg_length_unit(c, 4, &unit_m)) ||
        !collection_open(c, c->argv[1], TYPE_ZSET, &k)) {
        return;
    }
    if (zset_score(&k, c->argv[2], &from) && zset_score(&k, c->argv[3], &to)) {
        reply_distance(c->out, distance_m(point_of(from), point_of(to)) / unit_m);
    } else {
        reply_null(c->out);
    }
}
