/* SPDX-License-Identifier: MIT
 *
 * GEOSEARCH and GEORADIUS; see geo.h. A search chooses a grid in which the cell of its center and
 * the neighbours of that cover its area, and reads only those that the area touches. */
#include <math.h>

#include "geo.h"

#define CELLS_END        (UINT64_C(1) << 2 * GRID_BITS)
#define CORNERS_PER_STEP 32u

enum option { WITH_DISTANCE = 1, WITH_HASH = 2, WITH_POINT = 4, WITH_ANYTHING = 7, TAKES_ANY = 8 };

struct search {
    struct call *call;
    struct collection places;
    enum { FROM_NOWHERE, FROM_MEMBER, FROM_POINT } from;
    enum { BY_NOTHING, BY_RADIUS, BY_BOX, BY_POLYGON } by;
    struct point center;
    double east_m, north_m; /* how far it reaches from there */
    struct point *corners;  /* of a polygon */
    size_t corner_count;
    double unit_m;
    uint32_t options;
    int direction;                /* 1: nearest first; -1: last; 0: as they are found */
    int64_t count;                /* 0: all */
    struct kvs_slice destination; /* ptr is NULL if there is none */
    int stores_distance;
    struct kvs_buf found; /* of struct found */
};

struct found {
    struct scored place; /* must be first; see struct sorted */
    double distance;     /* in the unit of the search */
};

/* ---- arguments ------------------------------------------------------------------------------- */

/* The parsers return the index behind what they have read, or 0 after an error reply. */
static uint32_t center_parse(struct search *s, uint32_t i, int is_member)
{
    double score;

    s->from = is_member ? FROM_MEMBER : FROM_POINT;
    if (!is_member) {
        return arg_point(s->call, i, &s->center) ? i + 2 : 0;
    }
    if (!zset_score(&s->places, s->call->argv[i], &score) && s->places.exists) {
        return (uint32_t)refuse(s->call, "ERR could not decode requested zset member");
    }
    s->center = point_of(score);
    return i + 1;
}

static uint32_t shape_parse(struct search *s, uint32_t i, uint32_t is_box)
{
    struct call *c = s->call;

    if (!arg_double(c, i, is_box ? "ERR need numeric width" : "ERR need numeric radius",
                    &s->east_m) ||
        !arg_double(c, i + is_box, "ERR need numeric height", &s->north_m) ||
        !arg_length_unit(c, i + is_box + 1, &s->unit_m)) {
        return 0;
    }
    if (s->east_m < 0 || s->north_m < 0) {
        return (uint32_t)refuse(c, is_box ? "ERR height or width cannot be negative"
                                          : "ERR radius cannot be negative");
    }
    s->by = is_box ? BY_BOX : BY_RADIUS;
    s->east_m *= s->unit_m / (1 + is_box);
    s->north_m *= s->unit_m / (1 + is_box);
    return i + is_box + 2;
}

/* Distances are in meters, from the mean of the corners on the globe. */
static uint32_t polygon_parse(struct search *s, uint32_t i)
{
    struct call *c = s->call;
    double x = 0, y = 0, z = 0;
    int64_t count;

    if (!arg_least(c, i++, INT64_MIN, "ERR invalid number of vertices", &count)) {
        return 0;
    }
    if (count < 3 || count > (c->argc - i) / 2) {
        return (uint32_t)refuse(c, "ERR GEOSEARCH BYPOLYGON must have at least 3 vertices");
    }
    s->corner_count = (size_t)count;
    s->corners = call_alloc(c, s->corner_count * sizeof *s->corners);
    for (size_t n = 0; n < s->corner_count; n++, i += 2) {
        if (!call_spend(c, 1) || !arg_point(c, i, &s->corners[n])) {
            return 0;
        }
        x += cos(s->corners[n].latitude * DEGREE) * cos(s->corners[n].longitude * DEGREE);
        y += cos(s->corners[n].latitude * DEGREE) * sin(s->corners[n].longitude * DEGREE);
        z += sin(s->corners[n].latitude * DEGREE);
    }
    s->center = (struct point){atan2(y, x) / DEGREE, atan2(z, hypot(x, y)) / DEGREE};
    s->by = BY_POLYGON;
    s->unit_m = 1;
    return i;
}

/* The options that only GEOSEARCH has. */
static uint32_t search_option_parse(struct search *s, uint32_t i)
{
    struct call *c = s->call;
    uint32_t left = c->argc - i - 1;

    if (arg_is(c, i, "bypolygon") && left >= 2 && s->from == FROM_NOWHERE &&
        (s->by == BY_NOTHING || s->by == BY_POLYGON)) {
        return polygon_parse(s, i + 1);
    }
    left = s->by == BY_POLYGON ? 0 : left; /* which excludes a center and other shapes */
    if ((arg_is(c, i, "frommember") && left >= 1 && s->from != FROM_POINT) ||
        (arg_is(c, i, "fromlonlat") && left >= 2 && s->from != FROM_MEMBER)) {
        return center_parse(s, i + 1, arg_is(c, i, "frommember"));
    }
    if ((arg_is(c, i, "byradius") && left >= 2 && s->by != BY_BOX) ||
        (arg_is(c, i, "bybox") && left >= 3 && s->by != BY_RADIUS)) {
        return shape_parse(s, i + 1, arg_is(c, i, "bybox") != 0);
    }
    s->stores_distance = arg_is(c, i, "storedist") && call_has(c, STORES);
    return s->stores_distance ? i + 1 : (uint32_t)refuse(c, SYNTAX_ERROR);
}

/* And those of GEORADIUS. */
static uint32_t radius_option_parse(struct search *s, uint32_t i)
{
    struct call *c = s->call;

    s->stores_distance = arg_is(c, i, "storedist");
    if (!(s->stores_distance || arg_is(c, i, "store")) || i + 1 == c->argc ||
        !call_has(c, STORES)) {
        return (uint32_t)refuse(c, SYNTAX_ERROR);
    }
    s->destination = c->argv[i + 1];
    return i + 2;
}

static int options_parse(struct search *s, uint32_t i,
                         uint32_t (*other)(struct search *s, uint32_t i))
{
    static const char *const WORDS[] = {"withdist", "withhash", "withcoord", "any", NULL};
    struct call *c = s->call;

    while (i != 0 && i < c->argc) {
        int option = arg_among(c, i, WORDS);

        if (option >= 0) {
            s->options |= 1u << option;
            i++;
        } else if (arg_is(c, i, "asc") || arg_is(c, i, "desc")) {
            s->direction = arg_is(c, i++, "asc") ? 1 : -1;
        } else if (arg_is(c, i, "count") && i + 1 < c->argc) {
            i = arg_least(c, i + 1, 1, "ERR COUNT must be > 0", &s->count) ? i + 2 : 0;
        } else {
            i = other(s, i);
        }
    }
    if (i == 0) {
        return 0;
    }
    if (s->destination.ptr != NULL && (s->options & WITH_ANYTHING) != 0) {
        return refuse(c, "ERR STORE is not compatible with WITHDIST, WITHHASH and WITHCOORD");
    }
    if ((s->from == FROM_NOWHERE && s->by != BY_POLYGON) || s->by == BY_NOTHING) {
        reply_error(c->out, "ERR exactly one of %s can be specified for %s",
                    s->from == FROM_NOWHERE ? "FROMMEMBER or FROMLONLAT" : "BYRADIUS and BYBOX",
                    c->command->name);
        return 0;
    }
    s->direction += s->direction == 0 && s->count > 0 && (s->options & TAKES_ANY) == 0;
    return (s->options & TAKES_ANY) == 0 || s->count > 0 ||
           refuse(c, "ERR the ANY argument requires COUNT argument");
}

/* ---- finding --------------------------------------------------------------------------------- */

/* On the flat map, a line from the point to the east crosses an odd number of edges. */
static int is_in_polygon(const struct search *s, struct point p)
{
    struct point a = s->corners[s->corner_count - 1];
    int is_inside = 0;

    (void)call_spend(s->call, s->corner_count / CORNERS_PER_STEP);
    for (size_t i = 0; i < s->corner_count; a = s->corners[i++]) {
        struct point b = s->corners[i];

        is_inside ^= (a.latitude > p.latitude) != (b.latitude > p.latitude) &&
                     p.longitude < b.longitude + (a.longitude - b.longitude) *
                                                     (p.latitude - b.latitude) /
                                                     (a.latitude - b.latitude);
    }
    return is_inside;
}

static int is_in_box(const struct search *s, struct point p)
{
    return fabs(p.latitude - s->center.latitude) * DEGREE * EARTH_RADIUS_M <= s->north_m &&
           (s->by == BY_RADIUS ||
            distance_m(p, (struct point){s->center.longitude, p.latitude}) <= s->east_m);
}

static void place_try(struct search *s, struct scored place)
{
    struct point p = point_of(place.score);
    double m;

    if (!(s->by == BY_POLYGON ? is_in_polygon : is_in_box)(s, p)) {
        return;
    }
    m = distance_m(s->center, p);
    if (s->by != BY_RADIUS || m <= s->east_m) {
        kvs_buf_append(&s->found, &(struct found){place, m / s->unit_m}, sizeof(struct found));
    }
}

static void range_search(struct search *s, uint64_t first, uint64_t end)
{
    struct kvs_slice from = scored_name(s->call, (struct scored){{"", 0}, (double)first});
    uint64_t most = (s->options & TAKES_ANY) != 0 ? (uint64_t)s->count : UINT64_MAX;
    struct walk w;

    for (int more = walk_from(&w, &s->places, from, 0);
         more && s->found.len / sizeof(struct found) < most; more = walk_next(&w)) {
        struct scored place = scored_of(w.name);

        if (place.score >= (double)end) {
            break;
        }
        place_try(s, place);
    }
}

/* The columns or rows of an area. They count from one grid earlier, so that none is negative. */
struct span {
    int64_t low, center, high;
};

static struct span span_of(double center, double reach, double max)
{
    return (struct span){grid_index(center + 2 * max - reach, max),
                         grid_index(center + 2 * max, max),
                         grid_index(center + 2 * max + reach, max)};
}

static int span_fits(struct span span, int shift)
{
    return (span.center >> shift) - (span.low >> shift) <= 1 &&
           (span.high >> shift) - (span.center >> shift) <= 1;
}

/* The index so many steps from the center in a coarser grid, or -1 if the span lacks it. */
static int64_t span_at(struct span span, int shift, int steps)
{
    int64_t index = (span.center >> shift) + steps;

    return index < span.low >> shift || index > span.high >> shift
               ? -1
               : index % (INT64_C(1) << (GRID_BITS - shift));
}

/* Returns how many degrees the area reaches from its middle. */
static struct point reach_of(const struct search *s, struct point *ret_middle)
{
    double north = fmin(s->north_m / EARTH_RADIUS_M / DEGREE, 2 * LATITUDE_MAX);
    /* The area has the most degrees of longitude where it is nearest to a pole. */
    double narrowing = cos(fmin(fabs(s->center.latitude) + north, LATITUDE_MAX) * DEGREE);
    double sine = sin(fmin(s->east_m / EARTH_RADIUS_M / 2, 90 * DEGREE)) / narrowing;

    *ret_middle = s->center;
    return (struct point){2 * asin(fmin(sine, 1)) / DEGREE, north};
}

static struct point polygon_reach_of(const struct search *s, struct point *ret_middle)
{
    struct point low = s->corners[0], high = low;

    for (const struct point *p = s->corners; p < s->corners + s->corner_count; p++) {
        low = (struct point){fmin(low.longitude, p->longitude), fmin(low.latitude, p->latitude)};
        high = (struct point){fmax(high.longitude, p->longitude), fmax(high.latitude, p->latitude)};
    }
    *ret_middle =
        (struct point){(low.longitude + high.longitude) / 2, (low.latitude + high.latitude) / 2};
    return (struct point){high.longitude - ret_middle->longitude,
                          high.latitude - ret_middle->latitude};
}

static void area_search(struct search *s)
{
    static const int NEIGHBOURS[][2] = {{0, 0}, {0, 1},  {0, -1}, {1, 0},  {-1, 0},
                                        {1, 1}, {-1, 1}, {1, -1}, {-1, -1}};
    struct point middle, reach = (s->by == BY_POLYGON ? polygon_reach_of : reach_of)(s, &middle);
    struct span columns = span_of(middle.longitude, reach.longitude, LONGITUDE_MAX);
    struct span rows = span_of(middle.latitude, reach.latitude, LATITUDE_MAX);
    int shift = 0;

    while (!span_fits(columns, shift) || !span_fits(rows, shift)) {
        shift++;
    }
    if (shift > GRID_BITS - 2) { /* neighbours would meet behind the globe */
        range_search(s, 0, 4 * CELLS_END);
        return;
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(NEIGHBOURS); i++) {
        int64_t column = span_at(columns, shift, NEIGHBOURS[i][0]);
        int64_t row = span_at(rows, shift, NEIGHBOURS[i][1]);

        if (column >= 0 && row >= 0) {
            uint64_t cell = cell_number(column, row);

            range_search(s, cell << 2 * shift, (cell + 1) << 2 * shift);
        }
    }
    range_search(s, CELLS_END, 4 * CELLS_END); /* places exactly on the east or north edge */
}

/* ---- results --------------------------------------------------------------------------------- */

static void results_reply(const struct search *s, const struct sorted *all, uint64_t count)
{
    uint64_t extras = (uint64_t)__builtin_popcount(s->options & WITH_ANYTHING);
    struct out *o = s->call->out;

    reply_array(o, count);
    for (uint64_t i = 0; i < count && call_spend(s->call, 1); i++) {
        const struct found *f = (const struct found *)all[i].name;

        if (extras > 0) {
            reply_array(o, 1 + extras);
        }
        reply_bulk(o, f->place.member);
        if ((s->options & WITH_DISTANCE) != 0) {
            reply_distance(o, f->distance);
        }
        if ((s->options & WITH_HASH) != 0) {
            reply_int(o, (int64_t)f->place.score);
        }
        if ((s->options & WITH_POINT) != 0) {
            reply_point(o, point_of(f->place.score));
        }
    }
}

static void results_store(const struct search *s, const struct sorted *all, uint64_t count)
{
    struct scored *members = call_alloc(s->call, (count + 1) * sizeof *members);
    struct collection to;

    if (members == NULL) {
        return;
    }
    for (uint64_t i = 0; i < count; i++) {
        const struct found *f = (const struct found *)all[i].name;

        members[i] =
            (struct scored){f->place.member, s->stores_distance ? f->distance : f->place.score};
    }
    collection_new(s->call, item_key(s->call, s->destination), TYPE_ZSET, &to);
    zset_fill(&to, members, count);
    collection_save(&to);
    reply_count(s->call->out, count);
}

static void search_run(struct search *s)
{
    const struct found *found;
    struct sorted *all;
    uint64_t count;

    buf_init(&s->found, s->call->request->db);
    area_search(s);
    found = (const void *)s->found.ptr;
    count = s->found.len / sizeof *found;
    all = call_alloc(s->call, (count + 1) * sizeof *all);
    for (uint64_t i = 0; all != NULL && i < count; i++) {
        all[i] = (struct sorted){score_ordinal(s->direction * found[i].distance),
                                 &found[i].place.member};
    }
    if (all != NULL && call_check(s->call, s->found.failed ? FAILURE_MEMORY : 0) &&
        (s->direction == 0 || names_sort(s->call, all, count))) {
        count = s->count > 0 && (uint64_t)s->count < count ? (uint64_t)s->count : count;
        s->destination.ptr != NULL ? results_store(s, all, count) : results_reply(s, all, count);
    }
    kvs_buf_fini(&s->found);
}

void cmd_geosearch(struct call *c)
{
    uint32_t stores = call_has(c, STORES);
    struct search s = {.call = c, .destination = stores ? c->argv[1] : kvs_slice(NULL, 0)};

    if (collection_open(c, c->argv[1 + stores], TYPE_ZSET, &s.places) &&
        options_parse(&s, 2 + stores, search_option_parse)) {
        search_run(&s);
    }
}

void cmd_georadius(struct call *c)
{
    struct search s = {.call = c};
    uint32_t i = collection_open(c, c->argv[1], TYPE_ZSET, &s.places)
                     ? center_parse(&s, 2, call_has(c, AT_MEMBER) != 0)
                     : 0;

    if (i != 0 && options_parse(&s, shape_parse(&s, i, 0), radius_option_parse)) {
        search_run(&s);
    }
}
