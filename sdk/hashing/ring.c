/* SPDX-License-Identifier: MIT
 *
 * Named servers on a ring; see kvs/hashing.h.
 *
 * The virtual nodes (points) are in an array, sorted by position. The ring is divided into equal
 * parts with about seven points each. Each part has a cache line (struct line) with the shortened
 * positions and the servers of its points, so most look-ups read only one cache line. If a part has
 * too many points, or one is too close to the key, the look-up uses the sorted array. Adding a
 * server allocates all memory before anything changes, and removing one needs none. */
#define _GNU_SOURCE /* madvise */
#include <stdlib.h>
#include <sys/mman.h>

#include "kvs/hashing.h"

struct point {
    uint32_t position;
    uint32_t server; /* index in names */
};

#define LINE_POINTS     14u /* maximum number of points in a line */
#define LINE_POINTS_NEW 6u  /* average number of points in new lines */
#define LINE_POINTS_OLD 8u  /* at this average, more lines are created */

#define HUGE_PAGE ((size_t)2 << 20)

struct line {
    uint32_t first; /* index in `all` of the first point that is not before this part */
    /* Position within the part; UINT16_MAX if there is no point. */
    uint16_t position[LINE_POINTS + 2];
    /* Servers of the points from `first` on; after the last point, the ring continues with the
     * first. */
    uint16_t server[LINE_POINTS];
};
_Static_assert(sizeof(struct line) == 64, "a line must fill one cache line");
_Static_assert(KVS_RING_SERVER_COUNT == UINT16_MAX + 1, "a server's index must fit into 16 bits");

struct kvs_ring {
    uint64_t seed;
    uint32_t version; /* of the placement */
    uint32_t points;  /* number of points of a server with weight 1 */
    uint32_t server_count, name_count;
    char **names;       /* [name_count]; NULL: the slot is free */
    struct point *all;  /* [point_count], sorted */
    struct line *lines; /* [line_count] */
    uint32_t point_count, line_count;
};

static int ring_new(uint32_t version, uint32_t points, uint64_t seed, struct kvs_ring **ret_ring)
{
    struct kvs_ring *r = calloc(1, sizeof *r);

    if (r == NULL) {
        return KVS_ENOMEM;
    }
    r->points = points == 0 ? KVS_RING_POINTS_DEFAULT : points;
    r->seed = seed;
    r->version = version;
    *ret_ring = r;
    return 0;
}

int kvs_ring_new(uint32_t points, uint64_t seed, struct kvs_ring **ret_ring)
{
    return ring_new(KVS_RING_VERSION, points, seed, ret_ring);
}

int kvs_ring_new2(uint32_t points, uint64_t seed, struct kvs_ring **ret_ring)
{
    return ring_new(KVS_RING_VERSION2, points, seed, ret_ring);
}

void kvs_ring_free(struct kvs_ring *ring)
{
    if (ring == NULL) {
        return;
    }
    for (uint32_t i = 0; i < ring->name_count; i++) {
        free(ring->names[i]);
    }
    free(ring->names);
    free(ring->all);
    free(ring->lines);
    free(ring);
}

uint32_t kvs_ring_count(const struct kvs_ring *ring)
{
    return ring->server_count;
}

/* ---- look-up --------------------------------------------------------------------------------- */

static uint32_t position_of(const struct kvs_ring *r, struct kvs_slice key)
{
    return (uint32_t)(kvs_hash64(key, r->seed) >> 32);
}

/* Returns the part of the ring that has this position. *ret_within is the position within the part,
 * as a fraction of 2^32. */
static uint32_t part_of(uint32_t position, uint32_t line_count, uint32_t *ret_within)
{
    uint64_t at = (uint64_t)position * line_count;

    *ret_within = (uint32_t)at;
    return (uint32_t)(at >> 32);
}

/* Counts the points of a line before the key. Returns 0 if the line has too little information for
 * that. */
static int line_count_before(const struct line *line, uint16_t within, uint32_t *ret_before)
{
    uint32_t before = 0;

    for (uint32_t i = 0; i < KVS_ARRAY_COUNT(line->position); i++) {
        before += line->position[i] < within;
    }
    *ret_before = before;
    return before < LINE_POINTS && line->position[before] != within;
}

/* Finds the point for a position by searching from the start of its part. */
static uint32_t walk(const struct kvs_ring *r, uint32_t i, uint32_t position)
{
    while (i < r->point_count && r->all[i].position < position) {
        i++;
    }
    return i == r->point_count ? 0 : i;
}

const char *kvs_ring_find(const struct kvs_ring *ring, struct kvs_slice key)
{
    uint32_t position = position_of(ring, key), within, before;
    const struct line *line;

    if (ring->point_count == 0) {
        return NULL;
    }
    line = &ring->lines[part_of(position, ring->line_count, &within)];
    if (line_count_before(line, (uint16_t)(within >> 16), &before)) {
        return ring->names[line->server[before]];
    }
    return ring->names[ring->all[walk(ring, line->first, position)].server];
}

uint32_t kvs_ring_owners(const struct kvs_ring *ring, struct kvs_slice key, uint32_t count,
                         const char **ret_servers)
{
    uint32_t position = position_of(ring, key), n = 0, i, within;

    if (ring->point_count == 0) {
        return 0;
    }
    count = count > ring->server_count ? ring->server_count : count;
    i = walk(ring, ring->lines[part_of(position, ring->line_count, &within)].first, position);
    while (n < count) {
        const char *name = ring->names[ring->all[i].server];
        uint32_t k = 0;

        while (k < n && ret_servers[k] != name) {
            k++;
        }
        if (k == n) {
            ret_servers[n++] = name;
        }
        i = i + 1 == ring->point_count ? 0 : i + 1;
    }
    return n;
}

/* ---- changes --------------------------------------------------------------------------------- */

static uint32_t point_position(const struct kvs_ring *r, struct kvs_slice name, uint32_t number)
{
    uint64_t words[2];
    char bytes[sizeof words];

    if (r->version == KVS_RING_VERSION) {
        return (uint32_t)(kvs_hash64(name, r->seed + 1 + number) >> 32);
    }
    words[0] = kvs_hash64(name, r->seed);
    words[1] = number;
    for (size_t i = 0; i < sizeof bytes; i++) {
        bytes[i] = (char)(words[i / 8] >> (i % 8 * 8));
    }
    return position_of(r, kvs_slice(bytes, sizeof bytes));
}

static int compare_positions(const void *a, const void *b)
{
    uint32_t x = ((const struct point *)a)->position, y = ((const struct point *)b)->position;

    return x < y ? -1 : x > y;
}

static int is_before(const struct kvs_ring *r, const struct point *a, const struct point *b)
{
    return a->position != b->position ? a->position < b->position
                                      : strcmp(r->names[a->server], r->names[b->server]) < 0;
}

/* Computes the lines from the points. */
static void fill(struct kvs_ring *r)
{
    uint32_t at = 0, within;

    for (uint32_t part = 0; part < r->line_count && r->point_count > 0; part++) {
        struct line *l = &r->lines[part];

        l->first = at;
        memset(l->position, 0xff, sizeof l->position);
        for (uint32_t i = 0, from = at; i < LINE_POINTS; i++, from++) {
            from = from >= r->point_count ? 0 : from;
            l->server[i] = (uint16_t)r->all[from].server;
        }
        while (at < r->point_count &&
               part_of(r->all[at].position, r->line_count, &within) == part) {
            if (at - l->first < LINE_POINTS) {
                l->position[at - l->first] = (uint16_t)(within >> 16);
            }
            at++;
        }
    }
}

/* Look-ups read lines at random, so huge pages avoid TLB misses. */
static struct line *lines_new(uint32_t count)
{
    size_t size = count * sizeof(struct line),
           page = size < HUGE_PAGE ? sizeof(struct line) : HUGE_PAGE;
    struct line *lines = aligned_alloc(page, (size + page - 1) / page * page);

    if (lines != NULL && page == HUGE_PAGE) {
        /* If this fails, look-ups are only slower. */
        (void)madvise(lines, (size + page - 1) / page * page, MADV_HUGEPAGE);
    }
    return lines;
}

/* Makes room for this many points. The lines must be computed again afterwards. */
static int reserve(struct kvs_ring *r, uint32_t count)
{
    struct point *all = realloc(r->all, count * sizeof *all);
    uint32_t line_count = count / LINE_POINTS_NEW + 1;
    struct line *lines;

    if (all == NULL) {
        return KVS_ENOMEM;
    }
    r->all = all;
    if (count / LINE_POINTS_OLD < r->line_count) {
        return 0;
    }
    lines = lines_new(line_count);
    if (lines == NULL) {
        return KVS_ENOMEM;
    }
    free(r->lines);
    r->lines = lines;
    r->line_count = line_count;
    return 0;
}

/* Returns a slot for a name: a free one, or a new one at the end. */
static int name_slot(struct kvs_ring *r, uint32_t *ret_slot)
{
    char **names;

    for (uint32_t i = 0; i < r->name_count; i++) {
        if (r->names[i] == NULL) {
            *ret_slot = i;
            return 0;
        }
    }
    if (r->name_count == KVS_RING_SERVER_COUNT) {
        return KVS_ETOOMANY;
    }
    names = realloc(r->names, (r->name_count + 1) * sizeof *names);
    if (names == NULL) {
        return KVS_ENOMEM;
    }
    names[r->name_count] = NULL;
    r->names = names;
    *ret_slot = r->name_count++;
    return 0;
}

/* Counts how many of the first `count` points are before this one. */
static uint32_t rank(const struct kvs_ring *r, uint32_t count, const struct point *of)
{
    uint32_t low = 0;

    while (low < count) {
        uint32_t middle = low + (count - low) / 2;

        if (is_before(r, &r->all[middle], of)) {
            low = middle + 1;
        } else {
            count = middle;
        }
    }
    return low;
}

/* Merges the points of a new server into the sorted array. */
static int merge(struct kvs_ring *r, uint32_t slot, uint32_t fresh_count)
{
    struct kvs_slice name = kvs_slice_str(r->names[slot]);
    struct point *fresh = malloc(fresh_count * sizeof *fresh);
    int rc = fresh == NULL ? KVS_ENOMEM : reserve(r, r->point_count + fresh_count);

    if (rc == 0) {
        for (uint32_t i = 0; i < fresh_count; i++) {
            fresh[i].position = point_position(r, name, i);
            fresh[i].server = slot;
        }
        qsort(fresh, fresh_count, sizeof *fresh, compare_positions);
        /* Begin at the end, so that each existing point moves only once. */
        for (uint32_t i = fresh_count, left = r->point_count; i-- > 0;) {
            uint32_t at = rank(r, left, &fresh[i]);

            memmove(&r->all[at + i + 1], &r->all[at], (left - at) * sizeof *r->all);
            r->all[at + i] = fresh[i];
            left = at;
        }
        r->point_count += fresh_count;
        fill(r);
    }
    free(fresh);
    return rc;
}

static int find_name(const struct kvs_ring *r, const char *server, uint32_t *ret_slot)
{
    for (uint32_t i = 0; i < r->name_count; i++) {
        if (r->names[i] != NULL && strcmp(r->names[i], server) == 0) {
            *ret_slot = i;
            return 1;
        }
    }
    return 0;
}

int kvs_ring_add(struct kvs_ring *ring, const char *server, uint32_t weight)
{
    uint64_t fresh = (uint64_t)ring->points * weight;
    uint32_t slot;
    int rc;

    if (server == NULL || *server == '\0' || weight == 0 || weight > KVS_RING_WEIGHT_MAX) {
        return KVS_EINVAL;
    }
    if (find_name(ring, server, &slot)) {
        return KVS_EEXIST;
    }
    if (fresh > KVS_RING_POINT_COUNT - ring->point_count) {
        return KVS_ETOOMANY;
    }
    rc = name_slot(ring, &slot);
    if (rc != 0) {
        return rc;
    }
    ring->names[slot] = strdup(server);
    rc = ring->names[slot] == NULL ? KVS_ENOMEM : merge(ring, slot, (uint32_t)fresh);
    if (rc != 0) {
        free(ring->names[slot]);
        ring->names[slot] = NULL;
        return rc;
    }
    ring->server_count++;
    return 0;
}

int kvs_ring_remove(struct kvs_ring *ring, const char *server)
{
    uint32_t slot, kept = 0;

    if (server == NULL || !find_name(ring, server, &slot)) {
        return KVS_ENOTFOUND;
    }
    /* This cannot fail: the array gets shorter, and the number of lines stays the same. */
    for (uint32_t i = 0; i < ring->point_count; i++) {
        if (ring->all[i].server != slot) {
            ring->all[kept++] = ring->all[i];
        }
    }
    ring->point_count = kept;
    fill(ring);
    free(ring->names[slot]);
    ring->names[slot] = NULL;
    ring->server_count--;
    return 0;
}
