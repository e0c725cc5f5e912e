/* SPDX-License-Identifier: MIT
 *
 * A merge sort, because qsort cannot be stopped; see store.h. */
#include "store.h"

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

int names_sort(struct call *c, struct sorted *all, uint64_t count)
{
    struct sorted *room = count < 2 ? NULL : call_alloc(c, count * sizeof *all);

    for (uint64_t run = 1; room != NULL && run < count; run *= 2) {
        for (uint64_t at = 0; at + run < count && call_spend(c, 1); at += 2 * run) {
            if (is_before(c, all[at + run], all[at + run - 1])) {
                merge(c, all + at, run, count - at < 2 * run ? count - at : 2 * run, room);
            }
        }
    }
    return !call_has_failed(c);
}
