/* SPDX-License-Identifier: MIT
 *
 * Passes what remains of the streams whose snapshots are damaged or lost: the intact blocks, and
 * the batches that follow the snapshot; see salvage_remains in kvs/persistence.h.
 *
 * This is a second pass, since only the first shows whether the journal alone has the whole stream.
 * It changes nothing of the verdict, so the next start finds the same remains, in the file that
 * damage.c has set aside by then. */
#include <stdio.h>

#include "wal_private.h"

#define ASIDE   ".damaged"
#define NOTHING 0u         /* for `next`: the stream is not passed */
#define ANY     UINT64_MAX /* it begins with its first batch */

struct pass {
    struct recovery *v;
    struct stream_map
        aside;              /* 1 + the offset of each stream's newest snapshot that was set aside */
    struct stream_map next; /* 1 + the offset that its next batch must have */
    struct stream_map last; /* the end of its last batch */
};

static int note(struct pass *p, struct stream_map *m, uint64_t stream, uint64_t value,
                struct kvs_error *err)
{
    int rc = stream_map_set(p->v->w, m, stream, value);

    return rc == 0 ? 0 : kvs_err(err, rc, "cannot list the streams: %s", kvs_code_text(rc));
}

/* ---- snapshots ------------------------------------------------------------------------------- */

/* A file of an earlier repair would bring back old items. It gets a name that is not read. */
static int aside_visit(void *arg, const char *name)
{
    struct pass *p = arg;
    struct recovery *v = p->v;
    uint64_t stream, offset;
    const char *rest = snapshot_name_read(name, &stream, &offset);
    char path[96];

    if (rest == NULL || strcmp(rest, ASIDE) != 0) {
        return 0;
    }
    if (stream_map_get(&v->w->damaged, stream) != 0 &&
        stream_map_get(&v->unreadable, stream) == 0 &&
        stream_map_get(&v->listed, stream) <= offset) {
        return stream_map_raise(v->w, &p->aside, stream, offset + 1);
    }
    (void)snprintf(path, sizeof path, "snapshots/%.48s", name);
    damage_set_aside(v->w, path);
    return 0;
}

static int snapshot_pass(struct pass *p, uint64_t stream, struct kvs_error *err)
{
    struct recovery *v = p->v;
    uint64_t in_place = stream_map_get(&v->unreadable, stream), reached = damage_reached(v, stream);
    uint64_t end = in_place != 0 ? in_place : stream_map_get(&p->aside, stream);
    char name[80], path[96];
    int rc;

    if (end == 0 || end - 1 <= reached) {
        return reached == 0 ? note(p, &p->next, stream, ANY, err) : 0;
    }
    snapshot_path(name, stream, end - 1, 0);
    (void)snprintf(path, sizeof path, "%s%s", name, in_place != 0 ? "" : ASIDE);
    rc = v->salvage->forget(v->arg, stream, err);
    rc = rc != 0 ? rc : snapshot_remains(v, path, stream, end - 1, err);
    return rc != 0 ? rc : note(p, &p->next, stream, end, err);
}

/* Stands for a snapshot of which nothing is left. */
static int nothing_pass(struct recovery *v, uint64_t stream, uint64_t offset, struct kvs_error *err)
{
    struct kvs_snapshot_info info = {.stream = stream, .offset = offset};
    int rc = v->salvage->forget(v->arg, stream, err);

    rc = rc != 0 ? rc : v->gap(v->arg, stream, KVS_GAP_ALL, err);
    rc = rc != 0 ? rc : v->ops->snapshot_begin(v->arg, &info, err);
    return rc != 0 ? rc : v->ops->snapshot_end(v->arg, stream, err);
}

/* ---- batches --------------------------------------------------------------------------------- */

static int batch_pass(struct pass *p, const struct stored *b, struct kvs_error *err)
{
    const struct kvs_batch_header *h = &b->h;
    uint64_t next = stream_map_get(&p->next, h->stream), end = h->base_offset + h->count;
    int rc = 0;

    if (next == ANY && h->base_offset > 0) {
        rc = nothing_pass(p->v, h->stream, h->base_offset, err);
        next = h->base_offset + 1;
    }
    if (rc != 0 || end < next) {
        return rc != 0 || next != ANY ? rc : note(p, &p->next, h->stream, NOTHING, err);
    }
    /* After a lost batch, or a lost truncation, later records would not fit those before. */
    if (h->base_offset >= next || h->base_offset < stream_map_get(&p->last, h->stream)) {
        return note(p, &p->next, h->stream, NOTHING, err);
    }
    rc = note(p, &p->next, h->stream, end + 1, err);
    rc = rc != 0 ? rc : note(p, &p->last, h->stream, end, err);
    return rc != 0 ? rc : stored_pass(p->v, b, err);
}

static int frame_pass(struct pass *p, const struct segment *s, uint64_t number,
                      struct kvs_slice rest, struct kvs_error *err)
{
    int rc = 0;

    while (rest.len > 0 && rc == 0) {
        struct stored b;

        rc = stored_open(rest, &b, err);
        if (rc != 0) {
            return rc;
        }
        b.h.flags |= s->format == 1 ? KVS_BATCH_FORMAT_1 : 0;
        if (stream_map_get(&p->next, b.h.stream) != NOTHING &&
            !voids_hold(p->v->w, b.h.stream, number, b.h.base_offset + b.h.count)) {
            rc = batch_pass(p, &b, err);
        }
        rest = kvs_slice(rest.ptr + b.bytes.len, rest.len - b.bytes.len);
    }
    return rc;
}

static int segment_pass(struct pass *p, const struct segment *s, struct kvs_error *err)
{
    struct reader r;
    int rc = reader_open(p->v->w, s->seq, KVS_FS_READ, &r, err);

    for (uint64_t at = SEGMENT_HEADER_SIZE; rc == 0 && at < s->end;) {
        const uint8_t *payload;
        struct frame f;
        int ok;

        rc = frame_at(&r, s->salt, at, &ok, &f, &payload, err);
        if (rc == 0 && ok) {
            rc = frame_pass(p, s, f.number, kvs_slice(payload, f.size), err);
        }
        at += ok ? frame_total(f.size) : FRAME_ALIGN;
    }
    reader_close(&r);
    return rc;
}

int remains_pass(struct recovery *v, struct kvs_error *err)
{
    struct wal *w = v->w;
    struct pass p = {.v = v};
    uint64_t stream, one;
    int rc = w->host->fs->list(w->host->fs->ctx, "snapshots", aside_visit, &p, err);

    for (uint64_t i = 0; rc == 0 && stream_map_next(&w->damaged, &i, &stream, &one);) {
        rc = snapshot_pass(&p, stream, err);
    }
    for (const struct segment *s = segments_needed(w); s != NULL && rc == 0 && p.next.count > 0;
         s = s->next) {
        rc = segment_pass(&p, s, err);
    }
    stream_map_free(w, &p.aside);
    stream_map_free(w, &p.next);
    stream_map_free(w, &p.last);
    return rc;
}
