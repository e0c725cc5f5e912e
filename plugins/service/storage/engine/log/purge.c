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
 * record passes through here exactly once, so this is also where the features learn of it
 * (event_purging). */
#include "log/log.h"

#define PURGE_WORK 512u /* default for the work in one round */
#define LOOK_AHEAD 7u   /* records; their versions have left the cache during the commit */

static void purge_one(struct log *log)
{
    const struct pending e = offsets_purge_next(log->items);

    if (log->items->purged + LOOK_AHEAD < log->items->hw) {
        const struct pending *ahead = pending_at(log->items, log->items->purged + LOOK_AHEAD);

        __builtin_prefetch(ahead->item);
        if (ahead->previous != NULL) {
            __builtin_prefetch(ahead->previous);
            slabs_prefetch(ahead->previous);
        }
    }
    event_purging(log, &e);
    version_purge(log->items, &e);
}

void purge_all(struct log *log)
{
    while (log->items->purged < log->items->hw) {
        purge_one(log);
    }
}

/* Changes if a purge frees more than superseded versions: all of these only fall then. */
static uint64_t others_of(const struct log *log)
{
    return log->items->tombstones + log->items->entry_bytes + log->items->posting.answer_bytes +
           log->items->posting.reply_bytes;
}

/* Purges a partition and returns what is left of `work`. */
static uint64_t purge_some(struct log *log, uint64_t work)
{
    uint64_t end = log->items->work + work + log->written, item_bytes = log->items->item_bytes;
    uint64_t others = others_of(log);

    while (log->items->purged < log->items->hw && log->items->work < end) {
        purge_one(log);
    }
    log->written = 0;
    if (others_of(log) == others) {
        post_freed(log->items, item_bytes);
    } else {
        items_post(log->items);
    }
    return log->items->work < end ? end - log->items->work : 0;
}

static void on_purge(struct kvs_task *task)
{
    struct purger *u = KVS_CONTAINER_OF(task, struct purger, task);
    struct log **at = &u->first, *log;
    uint64_t work = u->work_max != 0 ? u->work_max : PURGE_WORK;

    while ((log = *at) != NULL) {
        work = purge_some(log, work);
        if (log->items->purged == log->items->hw) {
            log->purging = 0;
            *at = log->purge_next;
        } else {
            at = &log->purge_next;
        }
    }
    u->armed = u->first != NULL;
    if (u->armed) {
        const struct kvs_host *host = u->first->host;

        kvs_post(host, host->loop_current(host->ctx), task);
    }
}

void purge_soon(struct log *log)
{
    struct purger *u = log->conf->purger;

    if (log->purging || log->closing || log->is_occupied) {
        return;
    }
    log->purging = 1;
    log->written = 0;
    log->purge_next = u->first;
    u->first = log;
    if (!u->armed) {
        u->armed = 1;
        u->task.run = on_purge;
        log->host->defer(log->host->ctx, &u->task);
    }
}

void purge_end(struct log *log)
{
    struct log **at;

    if (!log->purging) {
        return;
    }
    for (at = &log->conf->purger->first; *at != log; at = &(*at)->purge_next) {
    }
    *at = log->purge_next;
    log->purging = 0;
}
