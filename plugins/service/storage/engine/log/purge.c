/* SPDX-License-Identifier: MIT
 *
 * Removes versions that readers can no longer see once newer ones are committed: old versions, with
 * their entries in secondary indexes, and deleted items.
 *
 * A commit only moves the high watermark, so it takes the same time however many records it covers.
 * Readers compare versions with the high watermark, so old versions may remain for a while. Each
 * round of the loop removes some of them, and additionally as many as were written since the last
 * round, so that they cannot accumulate.
 *
 * Records are purged in the order of the log; until then the pending ring refers to them. Each
 * record passes through here exactly once, so this is also where requests that wait for a change
 * are notified. */
#include "partition_private.h"

#define PURGE_WORK 512u /* default for the work in one round */
#define LOOK_AHEAD 7u   /* records; their versions have left the cache during the commit */

static void purge_one(struct partition *p)
{
    const struct pending e = offsets_purge_next(p);

    if (p->purged + LOOK_AHEAD < p->hw) {
        const struct pending *ahead = pending_at(p, p->purged + LOOK_AHEAD);

        __builtin_prefetch(ahead->item);
        if (ahead->previous != NULL) {
            __builtin_prefetch(ahead->previous);
            slabs_prefetch(ahead->previous);
        }
    }
    event_purging(p, &e);
    version_purge(p, &e);
}

void purge_all(struct partition *p)
{
    while (p->purged < p->hw) {
        purge_one(p);
    }
}

/* Changes if a purge frees more than superseded versions: all of these only fall then. */
static uint64_t others_of(const struct partition *p)
{
    return p->tombstones + p->entry_bytes + p->answer_bytes + p->reply_bytes;
}

/* Purges a partition and returns what is left of `work`. */
static uint64_t purge_some(struct partition *p, uint64_t work)
{
    uint64_t end = p->work + work + p->written, item_bytes = p->item_bytes;
    uint64_t others = others_of(p);

    while (p->purged < p->hw && p->work < end) {
        purge_one(p);
    }
    p->written = 0;
    if (others_of(p) == others) {
        post_freed(p, item_bytes);
    } else {
        partition_post(p);
    }
    return p->work < end ? end - p->work : 0;
}

static void on_purge(struct kvs_task *task)
{
    struct purger *u = KVS_CONTAINER_OF(task, struct purger, task);
    struct partition **at = &u->first, *p;
    uint64_t work = u->work_max != 0 ? u->work_max : PURGE_WORK;

    while ((p = *at) != NULL) {
        work = purge_some(p, work);
        if (p->purged == p->hw) {
            p->purging = 0;
            *at = p->purge_next;
        } else {
            at = &p->purge_next;
        }
    }
    u->armed = u->first != NULL;
    if (u->armed) {
        const struct kvs_host *host = u->first->host;

        kvs_post(host, host->loop_current(host->ctx), task);
    }
}

void purge_soon(struct partition *p)
{
    struct purger *u = p->conf.purger;

    if (p->purging || p->closing || p->is_occupied) {
        return;
    }
    p->purging = 1;
    p->written = 0;
    p->purge_next = u->first;
    u->first = p;
    if (!u->armed) {
        u->armed = 1;
        u->task.run = on_purge;
        p->host->defer(p->host->ctx, &u->task);
    }
}

void purge_end(struct partition *p)
{
    struct partition **at;

    if (!p->purging) {
        return;
    }
    for (at = &p->conf.purger->first; *at != p; at = &(*at)->purge_next) {
    }
    *at = p->purge_next;
    p->purging = 0;
}
