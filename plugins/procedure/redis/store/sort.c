/* SPDX-License-Identifier: MIT
 *
 * A merge sort, because qsort cannot be stopped; see store.h. */
#include "store.h"

#define DEALT_MIN   256u
#define BUCKETS_MAX 65536u

static int is_before(struct call *c, struct sorted a, struct sorted b)
{
    if (KVS_LIKELY(a.order != b.order)) {
        return a.order < b.order;
    }
    return call_spend(c, a.name->len / STEP_SIZE) && kvs_slice_cmp(*a.name, *b.name) < 0;
}

/* Merges the first `run` elements with the others. */
static void merge(struct call *c, struct sorted *all, uint64_t run, uint64_t count,
                  struct sorted *room)
{
    const struct sorted *left = memcpy(room, all, run * sizeof *all), *right = all + run;
    struct sorted *to = all;

    while (left < room + run && right < all + count) {
        int takes_right = is_before(c, *right, *left);

        *to++ = *(takes_right ? right : left);
        right += takes_right;
        left += !takes_right;
        if ((to - all) % STEPS_PER_LOOK == 0 && !call_spend(c, STEPS_PER_LOOK / 4)) {
            break;
        }
    }
    memcpy(to, left, (size_t)(room + run - left) * sizeof *all);
}

static void merge_all(struct call *c, struct sorted *all, uint64_t count, struct sorted *room)
{
    for (uint64_t run = 1; run < count; run *= 2) {
        for (uint64_t at = 0; at + run < count && call_spend(c, 1); at += 2 * run) {
            if (is_before(c, all[at + run], all[at + run - 1])) {
                merge(c, all + at, run, count - at < 2 * run ? count - at : 2 * run, room);
            }
        }
    }
}

static int has_time_for(struct call *c, uint64_t i)
{
    return i % STEPS_PER_LOOK != 0 || call_spend(c, STEPS_PER_LOOK / 4);
}

/* Deals the elements into buckets by `order`. If that is a hash, little is left to merge. */
static void deal_and_merge(struct call *c, struct sorted *all, uint64_t count, struct sorted *room)
{
    uint64_t buckets = count < BUCKETS_MAX ? count : BUCKETS_MAX, low = UINT64_MAX, high = 0;
    uint64_t *places = call_alloc(c, (buckets + 1) * sizeof *places);
    uint32_t shift = 0;

    if (places == NULL) {
        return;
    }
    memset(places, 0, (buckets + 1) * sizeof *places);
    for (uint64_t i = 0; i < count && has_time_for(c, i); i++) {
        low = all[i].order < low ? all[i].order : low;
        high = all[i].order > high ? all[i].order : high;
        room[i] = all[i];
    }
    while ((high - low) >> shift >= buckets) {
        shift++;
    }
    for (uint64_t i = 0; i < count && has_time_for(c, i); i++) {
        places[1 + ((room[i].order - low) >> shift)]++;
    }
    for (uint64_t b = 0; b < buckets; b++) {
        places[b + 1] += places[b];
    }
    for (uint64_t i = 0; i < count && has_time_for(c, i); i++) {
        all[places[(room[i].order - low) >> shift]++] = room[i];
    }
    for (uint64_t b = 0, first = 0; b < buckets && !call_has_failed(c); first = places[b++]) {
        merge_all(c, all + first, places[b] - first, room);
    }
}

int names_sort(struct call *c, struct sorted *all, uint64_t count)
{
    struct sorted *room = count < 2 ? NULL : call_alloc(c, count * sizeof *all);

    if (room != NULL) {
        (count < DEALT_MIN ? merge_all : deal_and_merge)(c, all, count, room);
    }
    return !call_has_failed(c);
}
