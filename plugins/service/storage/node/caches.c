/* SPDX-License-Identifier: MIT
 *
 * Shrinks caches between two upkeeps, when the account or a waiting write asks; see node.h. */
#include "node/node.h"

static void give_way(const struct table *t, struct part *part, void *percent)
{
    if (t->limits.evicts) {
        uint64_t now_ns = kvs_mono_ns(part->svc->host);

        partition_shrink(part->partition, lead_shrink(part, *(const int *)percent, now_ns));
        part_work_soon(part);
    }
}

static void on_review(struct kvs_task *task)
{
    struct loop *l = KVS_CONTAINER_OF(task, struct loop, review.task);
    int percent;

    atomic_store(&l->review.is_posted, 0);
    percent = account_shrink(&l->svc->account);
    if (l->upkeep != NULL) {
        parts_each(l, give_way, &percent);
    }
}

void caches_review(void *svc)
{
    struct storage *s = svc;

    /* Before that, the loops have no partitions, and may end before the recovery does. */
    if (!atomic_load(&s->recovered)) {
        return;
    }
    for (uint32_t i = 0; i < s->host->loop_count; i++) {
        struct review *r = &s->loops[i].review;

        if (atomic_exchange(&r->is_posted, 1) == 0) {
            r->task.run = on_review;
            kvs_post(s->host, i, &r->task);
        }
    }
}
