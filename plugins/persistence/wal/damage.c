/* SPDX-License-Identifier: MIT
 *
 * Finds out which streams lack records after files were damaged or lost; see wal_private.h.
 *
 * A stream is whole if its snapshot and batches fit together without a gap, and reach the end that
 * the manifest names. So damage to bytes that no stream needs costs nothing. Only for segments that
 * were written after the manifest is it unknown what is lost; then all streams count as damaged.
 *
 * Nothing of a damaged stream is deleted, and the manifest keeps the end that it should have. So
 * the verdict is the same at each start, until the file is back or the service gives up the rest.
 *
 * Source: Alagappan et al., Protocol-Aware Recovery for Consensus-Based Storage (FAST 2018), for
 * keeping the identity of data apart from the data, and for leaving the repair to replication. */
#include <inttypes.h>
#include <stdio.h>

#include "wal_private.h"

#define END_UNKNOWN UINT64_MAX
/* More frames than a lost segment can have had, so that no number is used twice. */
#define FRAMES_SKIPPED (UINT64_C(1) << 32)

void damage_tell(struct wal *w, const struct kvs_error *what, const char *effect)
{
    const char *advice = strstr(what->msg, ". Restore");

    w->host->metric_add(w->host->ctx, w->damaged_files, 1);
    KVS_LOG(w->host, KVS_LOG_WARN, "file_damaged", "error='%.*s' effect='%s'",
            (int)(advice == NULL ? strlen(what->msg) : (size_t)(advice - what->msg)), what->msg,
            effect);
}

void damage_set_aside(struct wal *w, const char *path)
{
    const struct kvs_fs *fs = w->host->fs;
    struct kvs_error ignored; /* the next start tries again */
    char aside[96];

    (void)snprintf(aside, sizeof aside, "%s.damaged", path);
    if (fs->rename(fs->ctx, path, aside, &ignored) == 0) {
        KVS_LOG(w->host, KVS_LOG_WARN, "file_set_aside",
                "file=%s hint='delete it when the cluster is healthy'", aside);
    }
}

int damage_remains(struct wal *w)
{
    uint64_t stream, one;

    for (uint64_t i = 0; stream_map_next(&w->damaged, &i, &stream, &one);) {
        if (snapshot_offset(w, stream) != STREAM_DROPPED) {
            return 1;
        }
    }
    return 0;
}

/* ---- while the files are read ---------------------------------------------------------------- */

static int note(struct recovery *v, struct stream_map *m, uint64_t stream, uint64_t value,
                struct kvs_error *err)
{
    int rc = stream_map_set(v->w, m, stream, value);

    return rc == 0 ? 0 : kvs_err(err, rc, "cannot list the streams: %s", kvs_code_text(rc));
}

int damage_in_file(struct recovery *v, int rc, const struct kvs_error *err)
{
    if (rc != KVS_ECORRUPT || v->salvage == NULL) {
        return rc;
    }
    damage_tell(v->w, err, "recovery goes on without it");
    if (v->cause.code == 0) {
        v->cause = *err;
    }
    return 0;
}

int damage_in_segment(struct recovery *v, uint64_t seq, int rc, const struct kvs_error *err)
{
    v->w->is_loss_unknown |= rc == KVS_ECORRUPT && seq >= v->manifest.closed_seq;
    return damage_in_file(v, rc, err);
}

int damage_in_snapshot(struct recovery *v, uint64_t stream, uint64_t offset, int rc,
                       struct kvs_error *err)
{
    if (rc == 0 || damage_in_file(v, rc, err) != 0) {
        return rc;
    }
    rc = note(v, &v->unreadable, stream, offset + 1, err);
    if (rc == 0 && stream_map_get(&v->w->ends, stream) < offset) {
        rc = note(v, &v->w->ends, stream, offset, err);
    }
    return rc != 0 ? rc : v->salvage->forget(v->arg, stream, err);
}

uint64_t damage_reached(const struct recovery *v, uint64_t stream)
{
    uint64_t snapshot = stream_map_get(&v->w->snapshots, stream);
    uint64_t passed = stream_map_get(&v->passed, stream);

    return passed > snapshot ? passed : snapshot;
}

int damage_check_batch(struct recovery *v, const struct segment *s, const struct run *batch,
                       int *ret_follows, struct kvs_error *err)
{
    uint64_t stream = batch->stream, snapshot = stream_map_get(&v->w->snapshots, stream);
    int repeats, rc;

    *ret_follows = batch->next > snapshot;
    if (v->salvage == NULL || snapshot == STREAM_DROPPED) {
        return 0;
    }
    /* An offset repeats if a truncation was lost; the records before may then be void. */
    repeats = (s->flags & SEGMENT_MANIFEST) != 0 && batch->base < stream_map_get(&v->last, stream);
    rc = note(v, &v->last, stream, batch->next, err);
    if (rc == 0 && repeats) {
        rc = v->salvage->forget(v->arg, stream, err);
    }
    if (repeats || batch->base > damage_reached(v, stream) ||
        stream_map_get(&v->w->damaged, stream) != 0) {
        *ret_follows = 0;
        return rc != 0 ? rc : note(v, &v->w->damaged, stream, 1, err);
    }
    return rc != 0 || batch->next <= damage_reached(v, stream)
               ? rc
               : note(v, &v->passed, stream, batch->next, err);
}

/* ---- the verdict ----------------------------------------------------------------------------- */

/* Describes the stream's snapshot in `why` if the manifest names a newer one than was found. */
static int lacks_snapshot(const struct recovery *v, uint64_t stream, struct kvs_error *why)
{
    uint64_t offset = stream_map_get(&v->listed, stream);
    char path[80];

    if (offset <= stream_map_get(&v->w->snapshots, stream) ||
        stream_map_get(&v->unreadable, stream) != 0) {
        return 0;
    }
    snapshot_path(path, stream, offset, 0);
    return kvs_err(why, KVS_ECORRUPT, "'%s' or a later snapshot is missing. " WAL_RESTORE, path);
}

static int streams_compare(struct recovery *v, struct kvs_error *err)
{
    struct wal *w = v->w;
    struct kvs_error why;
    uint64_t stream, end;
    int rc = 0;

    for (uint64_t i = 0; w->is_loss_unknown && i < v->salvage->stream_count && rc == 0; i++) {
        rc = note(v, &w->ends, v->salvage->streams[i], END_UNKNOWN, err);
    }
    for (uint64_t i = 0; rc == 0 && stream_map_next(&w->ends, &i, &stream, &end);) {
        (void)damage_in_file(v, lacks_snapshot(v, stream, &why), &why);
        rc = damage_reached(v, stream) < end ? note(v, &w->damaged, stream, 1, err) : 0;
    }
    return rc;
}

static int streams_report(struct recovery *v, struct kvs_error *err)
{
    uint64_t stream, one;
    int rc = 0;

    for (uint64_t i = 0; rc == 0 && stream_map_next(&v->w->damaged, &i, &stream, &one);) {
        struct kvs_error why = v->cause;

        if (lacks_snapshot(v, stream, &why) == 0 && why.code == 0) {
            (void)kvs_err(&why, KVS_ECORRUPT,
                          "its records from %" PRIu64 " on are lost: 'snapshots/%016" PRIx64
                          "-*.snap' or a file in 'journal' is missing. " WAL_RESTORE,
                          damage_reached(v, stream), stream);
        }
        rc = v->salvage->damaged(v->arg, stream, why.msg, err);
    }
    return rc;
}

/* Records the verdict, and gets rid of the damaged files that it makes unnecessary. */
static void verdict_keep(struct recovery *v)
{
    struct wal *w = v->w;
    struct kvs_error ignored; /* the next start finds the same damage */
    uint64_t stream, offset;
    char path[80];

    if (v->cause.code != 0 && !damage_remains(w)) {
        (void)voids_write(w, &ignored);
        (void)dropped_write(w, &ignored);
    }
    for (const struct segment *s = segments_needed(w); s != NULL; s = s->next) {
        if (s->is_damaged) {
            scrub_replace(w, s);
        }
    }
    if ((w->is_loss_unknown && v->unreadable.count == 0) || !manifest_write(w)) {
        return;
    }
    for (uint64_t i = 0; stream_map_next(&v->unreadable, &i, &stream, &offset);) {
        snapshot_path(path, stream, offset - 1, 0);
        damage_set_aside(w, path);
    }
}

int damage_judge(struct recovery *v, struct kvs_error *err)
{
    struct wal *w = v->w;
    struct segment *newest = segment_newest(w);
    int rc;

    if (v->salvage == NULL) {
        return 0;
    }
    if (!w->has_manifest && newest != NULL && (newest->flags & SEGMENT_MANIFEST) != 0) {
        (void)damage_in_file(v, kvs_err(err, KVS_ECORRUPT, "'" MANIFEST_NAME "' is missing"), err);
    }
    if (w->is_loss_unknown) {
        w->next_number += FRAMES_SKIPPED;
    }
    if (w->is_loss_unknown && newest != NULL) {
        newest->is_damaged = 1;
    }
    rc = streams_compare(v, err);
    rc = rc != 0 || v->gap == NULL ? rc : remains_pass(v, err);
    rc = rc != 0 ? rc : streams_report(v, err);
    if (rc == 0) {
        verdict_keep(v);
    }
    return rc;
}
