/* SPDX-License-Identifier: MIT
 *
 * Units that consist of several batches (R19); see partition_private.h.
 *
 * All but the last batch of such a unit have the flag KVS_BATCH_CONTINUED. The high watermark never
 * lies between them, so a unit is committed as a whole, and the committed log has only whole units.
 *
 * A log may end within a unit: after a crash, on a follower, or because the journal has refused a
 * batch. A follower waits for the rest. A replica that is to write the next record abandons the
 * unit instead. It was never committed, since this replica has everything that was (R1). */
#include "partition_private.h"

#define UNFINISHED UINT64_MAX

struct unit {
    struct unit *older;
    uint64_t begin, end;
};

static void drop(struct partition *p, struct unit **at)
{
    struct unit *u = *at;

    *at = u->older;
    kvs_free(p->host, &storage_other, u, sizeof *u);
}

int unit_is_open(const struct partition *p)
{
    return p->units != NULL && p->units->end == UNFINISHED;
}

void units_note(struct partition *p, uint64_t base_offset, uint32_t count, uint32_t is_continued)
{
    if (is_continued && !unit_is_open(p)) {
        struct unit *u = kvs_xcalloc(p->host, &storage_other, sizeof *u);

        *u = (struct unit){p->units, base_offset, UNFINISHED};
        p->units = u;
    } else if (!is_continued && unit_is_open(p)) {
        p->units->end = base_offset + count;
    }
}

void units_truncate(struct partition *p, uint64_t offset)
{
    while (p->units != NULL && p->units->begin >= offset) {
        drop(p, &p->units);
    }
    if (p->units != NULL && p->units->end > offset) {
        p->units->end = UNFINISHED;
    }
}

uint64_t unit_begin(const struct partition *p, uint64_t offset)
{
    for (const struct unit *u = p->units; u != NULL && u->end > offset; u = u->older) {
        if (u->begin < offset) {
            return u->begin;
        }
    }
    return offset;
}

int partition_within_unit(const struct partition *p, uint64_t offset)
{
    return unit_begin(p, offset) < offset;
}

uint64_t partition_whole_end(const struct partition *p)
{
    return unit_begin(p, p->durable);
}

uint64_t units_reach(struct partition *p, uint64_t offset)
{
    uint64_t begin = unit_begin(p, offset);

    if (begin < offset && offset != p->unit_reached) {
        p->unit_reached = offset;
        p->unit_moved_ns = kvs_mono_ns(p->host);
    }
    return begin;
}

void units_committed(struct partition *p)
{
    for (struct unit **at = &p->units; *at != NULL;) {
        if ((*at)->end <= p->hw) {
            drop(p, at);
        } else {
            at = &(*at)->older;
        }
    }
}

/* ---- abandoning ------------------------------------------------------------------------------ */

void unit_abandon(struct partition *p, uint64_t begin)
{
    log_truncate(p, begin);
    p->cut.offset = begin;
    p->cut.is_owed = 1;
}

static void on_cut(struct kvs_snapshot_step *step, int rc)
{
    struct partition *p = KVS_CONTAINER_OF(step, struct partition, cut.step);

    p->cut.is_under_way = 0;
    p->cut.is_owed |= rc != 0;
    if (rc != 0 && rc != KVS_ENOSPC && p->failed == 0) {
        p->failed = rc;
    }
    if (rc == 0 && p->conf.replicated) {
        p->conf.on_progress(p->conf.on_progress_arg);
    }
    close_check(p);
}

int unit_cut(struct partition *p)
{
    int rc;

    if (KVS_LIKELY(!p->cut.is_owed)) {
        return 0;
    }
    if (p->cut.is_under_way || p->conf.persistence->truncate == NULL) {
        return KVS_ENOSPC;
    }
    p->cut.step = (struct kvs_snapshot_step){.cb = on_cut};
    rc = p->conf.persistence->truncate(p->conf.persistence_self, p->conf.stream, p->cut.offset,
                                       &p->cut.step);
    p->cut.is_under_way = rc == 0;
    p->cut.is_owed = rc != 0;
    return rc;
}
