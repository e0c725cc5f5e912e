/* SPDX-License-Identifier: MIT
 *
 * Units that consist of several batches (R19).
 *
 * All but the last batch of such a unit have the flag KVS_BATCH_CONTINUED. The high watermark never
 * lies between them, so a unit is committed as a whole, and the committed log has only whole units.
 *
 * A log may end within a unit: after a crash, on a follower, or because the journal has refused a
 * batch. A follower waits for the rest. A replica that is to write the next record abandons the
 * unit instead. It was never committed, since this replica has everything that was (R1). */
#include "log/log.h"

#define UNFINISHED UINT64_MAX

struct unit {
    struct unit *older;
    uint64_t begin, end;
};

static void drop(struct log *log, struct unit **at)
{
    struct unit *u = *at;

    *at = u->older;
    kvs_free(log->host, &storage_other, u, sizeof *u);
}

int unit_is_open(const struct log *log)
{
    return log->units != NULL && log->units->end == UNFINISHED;
}

void units_note(struct log *log, uint64_t base_offset, uint32_t count, uint32_t is_continued)
{
    if (is_continued && !unit_is_open(log)) {
        struct unit *u = kvs_xcalloc(log->host, &storage_other, sizeof *u);

        *u = (struct unit){log->units, base_offset, UNFINISHED};
        log->units = u;
    } else if (!is_continued && unit_is_open(log)) {
        log->units->end = base_offset + count;
    }
}

void units_truncate(struct log *log, uint64_t offset)
{
    while (log->units != NULL && log->units->begin >= offset) {
        drop(log, &log->units);
    }
    if (log->units != NULL && log->units->end > offset) {
        log->units->end = UNFINISHED;
    }
}

uint64_t unit_begin(const struct log *log, uint64_t offset)
{
    for (const struct unit *u = log->units; u != NULL && u->end > offset; u = u->older) {
        if (u->begin < offset) {
            return u->begin;
        }
    }
    return offset;
}

int log_within_unit(const struct log *log, uint64_t offset)
{
    return unit_begin(log, offset) < offset;
}

uint64_t log_whole_end(const struct log *log)
{
    return unit_begin(log, log->items->durable);
}

uint64_t units_reach(struct log *log, uint64_t offset)
{
    uint64_t begin = unit_begin(log, offset);

    if (begin < offset && offset != log->unit_reached) {
        log->unit_reached = offset;
        log->unit_moved_ns = kvs_mono_ns(log->host);
    }
    return begin;
}

void units_committed(struct log *log)
{
    for (struct unit **at = &log->units; *at != NULL;) {
        if ((*at)->end <= log->items->hw) {
            drop(log, at);
        } else {
            at = &(*at)->older;
        }
    }
}

/* ---- abandoning ------------------------------------------------------------------------------ */

void unit_abandon(struct log *log, uint64_t begin)
{
    log_truncate(log, begin);
    log->cut.offset = begin;
    log->cut.is_owed = 1;
}

static void on_cut(struct kvs_snapshot_step *step, int rc)
{
    struct log *log = KVS_CONTAINER_OF(step, struct log, cut.step);

    log->cut.is_under_way = 0;
    log->cut.is_owed |= rc != 0;
    if (rc != 0 && rc != KVS_ENOSPC && log->failed == 0) {
        log->failed = rc;
    }
    if (rc == 0 && log->conf->replicated) {
        log->conf->on_progress(log->conf->on_progress_arg);
    }
    close_check(log);
}

int unit_cut(struct log *log)
{
    int rc;

    if (KVS_LIKELY(!log->cut.is_owed)) {
        return 0;
    }
    if (log->cut.is_under_way || log->conf->persistence->truncate == NULL) {
        return KVS_ENOSPC;
    }
    log->cut.step = (struct kvs_snapshot_step){.cb = on_cut};
    rc = log->conf->persistence->truncate(log->conf->persistence_self, log->conf->stream,
                                          log->cut.offset, &log->cut.step);
    log->cut.is_under_way = rc == 0;
    log->cut.is_owed = rc != 0;
    return rc;
}
