/* SPDX-License-Identifier: MIT
 *
 * Summarizes the hits that a partition has returned for one search; see commands.h.
 *
 * A sample is a sized order and a varint: so many hits have at most that order, and belong to no
 * other sample. Samples are sorted. Joining two, or dropping one, only makes the bound less tight,
 * so their number can be limited without making a result wrong. */
#include "commands.h"

#define SAMPLE_COUNT   256u /* about so many stand for kept_count hits */
#define ORDER_SIZE_MAX 256u /* a longer one is not worth carrying along */

struct sample {
    struct kvs_slice order;
    uint64_t hit_count;
};

static int sample_take(struct kvs_reader *r, struct sample *ret)
{
    ret->order = kvs_read_sized(r);
    ret->hit_count = kvs_read_varint(r);
    return !r->failed;
}

struct kvs_slice samples_bound(struct kvs_slice samples, uint64_t kept_count)
{
    struct kvs_reader r = kvs_read_begin(samples);
    struct sample sample;

    for (uint64_t count = 0; sample_take(&r, &sample);) {
        count += sample.hit_count;
        if (count >= kept_count) {
            return sample.order;
        }
    }
    return kvs_slice("", 0);
}

void samples_append(struct kvs_buf *to, struct kvs_slice former, const struct kvs_slice *orders,
                    size_t count, uint64_t kept_count)
{
    const uint64_t least = 1 + kept_count / SAMPLE_COUNT;
    struct kvs_reader r = kvs_read_begin(former);
    uint64_t total = 0, pending = 0;
    struct sample old;
    size_t taken = 0;

    (void)sample_take(&r, &old);
    while (total < kept_count && (!r.failed || taken < count)) {
        struct sample next = old;

        if (taken < count && (r.failed || kvs_slice_cmp(orders[taken], old.order) < 0)) {
            next = (struct sample){orders[taken++], 1};
        } else {
            (void)sample_take(&r, &old);
        }
        pending += next.hit_count;
        if (next.order.len > ORDER_SIZE_MAX) {
            continue;
        }
        if (pending >= least || total + pending >= kept_count || (r.failed && taken == count)) {
            kvs_buf_sized(to, next.order);
            kvs_buf_varint(to, pending);
            total += pending;
            pending = 0;
        }
    }
}
