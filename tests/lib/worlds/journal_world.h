/* SPDX-License-Identifier: MIT
 *
 * A model of a persistence plugin, for comparison. It knows what was appended to each stream, what
 * was acknowledged, which snapshot is valid, and what a recovery returned.
 *
 *   world_new, world_start        a plugin on a new fake host
 *   put, world_run                append a batch; let the host run
 *   world_truncate, world_reset   remove the end of a stream, or all of it
 *   world_read_all                compares what read() returns with the model
 *   world_stop / _kill / _crash   an orderly stop, a killed process, a power failure
 *   world_start, world_recover    compares what is left with the model: all acknowledged batches
 *                                 in order, and possibly some that were in progress
 *
 * The contents of batches are derived from a tag, so every byte can be checked. */
#ifndef KVS_TESTS_JOURNAL_WORLD_H
#define KVS_TESTS_JOURNAL_WORLD_H

#include "journal_model.h"

/* ---- snapshots and drops --------------------------------------------------------------------- */

struct step {
    struct kvs_snapshot_step step;
    int done, rc;
};

static inline void world_on_step(struct kvs_snapshot_step *step, int rc)
{
    struct step *s = KVS_CONTAINER_OF(step, struct step, step);

    assert_false(s->done);
    s->done = 1;
    s->rc = rc;
}

static inline uint64_t world_snapshot_tag(uint64_t stream, uint64_t offset)
{
    return stream * 1000003u + offset;
}

/* The blocks of a snapshot: three of different sizes. */
static inline uint32_t world_block(uint64_t stream, uint64_t offset, uint32_t i, char out[512])
{
    uint32_t len = 60 + i * 150;

    for (uint32_t k = 0; k < len; k++) {
        out[k] = world_byte(world_snapshot_tag(stream, offset) + i, k % 32);
    }
    return len;
}

static inline int snapshot_step(struct world *w, uint32_t stream, struct kvs_snapshot *s,
                                struct kvs_slice block)
{
    struct step step = {.step = {.block = block, .cb = world_on_step}};

    kvs_mock_enter(w->mock, stream % w->loops);
    if (block.ptr != NULL) {
        w->ops->snapshot_block(w->self, s, &step.step);
    } else {
        w->ops->snapshot_commit(w->self, s, &step.step);
    }
    assert_false(step.done);
    kvs_mock_enter(w->mock, KVS_LOOP_NONE);
    kvs_mock_run_until(w->mock, &step.done);
    return step.rc;
}

static inline int snapshot_begin(struct world *w, uint32_t stream, uint64_t offset,
                                 const char *codec, struct kvs_snapshot **ret_s)
{
    char meta[40];
    struct kvs_snapshot_info info = {.stream = world_stream(stream),
                                     .offset = offset,
                                     .item_count = offset * 3,
                                     .leader_epoch = 9,
                                     .meta = kvs_slice(meta, sizeof meta)};

    for (size_t i = 0; i < sizeof meta; i++) {
        meta[i] = world_byte(world_snapshot_tag(info.stream, offset) ^ 0xff, i);
    }
    kvs_mock_enter(w->mock, stream % w->loops);
    return w->ops->snapshot_begin(w->self, &info, codec, ret_s, &w->err);
}

/* Writes a snapshot of everything appended so far. Returns the code of the step that failed. */
static inline int snapshot_write(struct world *w, uint32_t stream, const char *codec)
{
    uint64_t offset = w->next_offset[stream];
    struct kvs_snapshot *s = NULL;
    char block[512];
    int rc = snapshot_begin(w, stream, offset, codec, &s);

    if (rc != 0) {
        return rc;
    }
    w->pending[stream] = offset + 1;
    for (uint32_t i = 0; i < 3 && rc == 0; i++) {
        uint32_t len = world_block(world_stream(stream), offset, i, block);

        rc = snapshot_step(w, stream, s, kvs_slice(block, len));
    }
    rc = rc != 0 ? rc : snapshot_step(w, stream, s, kvs_slice(NULL, 0));
    if (rc == 0) {
        w->snapshot[stream] = (struct world_snapshot){1, 3, offset};
        w->pending[stream] = 0;
    } else {
        kvs_mock_enter(w->mock, stream % w->loops);
        w->ops->snapshot_abort(w->self, s);
    }
    world_run(w);
    return rc;
}

static inline int stream_drop(struct world *w, uint32_t stream)
{
    struct step step = {.step = {.cb = world_on_step}};
    int rc;

    kvs_mock_enter(w->mock, stream % w->loops);
    rc = w->ops->stream_drop(w->self, world_stream(stream), &step.step);
    if (rc != 0) {
        return rc;
    }
    w->dropped[stream] = 1;
    kvs_mock_enter(w->mock, KVS_LOOP_NONE);
    kvs_mock_run_until(w->mock, &step.done);
    if (step.rc == 0) {
        w->dropped[stream] = 2;
    }
    world_run(w);
    return step.rc;
}

/* ---- truncations and resets ------------------------------------------------------------------ */

static inline void world_list_copy(struct world_list *to, const struct world_list *from)
{
    to->count = 0;
    for (size_t i = 0; i < from->count; i++) {
        world_list_add(to, from->at[i]);
    }
}

static inline void world_on_cut(struct kvs_snapshot_step *step, int rc)
{
    struct cut *c = KVS_CONTAINER_OF(step, struct cut, step);
    struct world *w = c->world;
    uint32_t i = c->stream;

    assert_false(c->done);
    assert_int_equal(w->host->loop_current(w->host->ctx), i % w->loops);
    c->done = 1;
    c->rc = rc;
    if (rc == KVS_ENOSPC) { /* nothing was removed */
        world_list_copy(&w->wrote[i], &w->before[i].wrote);
        w->next_offset[i] = w->before[i].next_offset;
        w->snapshot[i] = w->before[i].snapshot;
        w->pending[i] = w->before[i].pending;
    }
    w->cutting[i] = rc == KVS_EFAILED; /* unknown */
}

/* Truncates the stream at `offset`, or resets it to continue there. Returns the code of the
 * call. */
static inline int world_cut(struct world *w, uint32_t i, uint64_t offset, int reset,
                            struct cut **ret_cut)
{
    struct cut *c = world_alloc(sizeof *c);
    struct world_list *l = &w->wrote[i];
    int rc;

    assert_false(w->cutting[i]);
    c->world = w;
    c->stream = i;
    c->reset = reset;
    c->step.cb = world_on_cut;
    kvs_mock_enter(w->mock, i % w->loops);
    rc = reset ? w->ops->reset(w->self, world_stream(i), &c->step)
               : w->ops->truncate(w->self, world_stream(i), offset, &c->step);
    if (rc != 0) {
        free(c);
        return rc;
    }
    assert_false(c->done);
    c->next = w->cuts;
    w->cuts = c;
    w->cutting[i] = 1;
    world_list_copy(&w->before[i].wrote, l);
    w->before[i].next_offset = w->next_offset[i];
    w->before[i].snapshot = w->snapshot[i];
    w->before[i].pending = w->pending[i];
    while (l->count > 0 && (reset || l->at[l->count - 1].base >= offset)) {
        l->count--;
    }
    w->next_offset[i] = offset;
    if (reset) {
        w->snapshot[i] = (struct world_snapshot){0};
        w->pending[i] = 0;
    }
    if (ret_cut != NULL) {
        *ret_cut = c;
    }
    return 0;
}

/* Like world_cut, but also waits until the operation is complete. Returns its result, or the code
 * of the call if that was refused. */
static inline int world_cut_wait(struct world *w, uint32_t i, uint64_t offset, int reset)
{
    struct cut *c = NULL;
    int rc = world_cut(w, i, offset, reset, &c);

    if (rc == 0) {
        kvs_mock_enter(w->mock, KVS_LOOP_NONE);
        kvs_mock_run_until(w->mock, &c->done);
        rc = c->rc;
    }
    return rc;
}

static inline int world_truncate(struct world *w, uint32_t i, uint64_t offset)
{
    return world_cut_wait(w, i, offset, 0);
}

static inline int world_reset(struct world *w, uint32_t i, uint64_t next_offset)
{
    return world_cut_wait(w, i, next_offset, 1);
}

/* Starts a random truncation or reset that the stream allows now, or none, without waiting for it.
 */
static inline void world_cut_some(struct world *w, uint32_t i)
{
    const struct world_list *l = &w->wrote[i];
    uint64_t floor = w->snapshot[i].there ? w->snapshot[i].offset : 0;
    size_t at = l->count == 0 ? 0 : (size_t)(world_random(w) % l->count);

    floor = w->pending[i] > floor + 1 ? w->pending[i] - 1 : floor;
    if (w->cutting[i] || w->dropped[i] != 0) {
        return;
    }
    if (world_random(w) % 4 == 0) {
        (void)world_cut(w, i, world_random(w) % 1000, 1, NULL);
    } else if (l->count > 0 && l->at[at].base >= floor) {
        (void)world_cut(w, i, l->at[at].base, 0, NULL);
    }
}

/* ---- reading back ---------------------------------------------------------------------------- */

struct reading {
    struct kvs_journal_read read;
    struct world *world;
    uint32_t loop;
    int done, rc;
};

static inline void world_on_read(struct kvs_journal_read *read, int rc)
{
    struct reading *r = KVS_CONTAINER_OF(read, struct reading, read);

    assert_false(r->done);
    assert_int_equal(r->world->host->loop_current(r->world->host->ctx), r->loop);
    r->done = 1;
    r->rc = rc;
}

/* Starts a read; `r` must exist until it is complete. */
static inline int reading_begin(struct world *w, struct reading *r, uint32_t i, uint64_t from,
                                uint32_t max_bytes)
{
    memset(r, 0, sizeof *r);
    r->world = w;
    r->loop = i % w->loops;
    r->read.stream = world_stream(i);
    r->read.from_offset = from;
    r->read.max_bytes = max_bytes;
    r->read.cb = world_on_read;
    kvs_mock_enter(w->mock, r->loop);
    return w->ops->read(w->self, &r->read);
}

static inline int reading_wait(struct world *w, struct reading *r)
{
    assert_false(r->done);
    kvs_mock_enter(w->mock, KVS_LOOP_NONE);
    kvs_mock_run_until(w->mock, &r->done);
    return r->rc;
}

/* Compares what was read with the model, beginning with the batch that contains `from`, and frees
 * it. Returns the number of batches. Batches in a recovered snapshot are not compared, because the
 * model does not have them. */
static inline size_t reading_check(struct world *w, struct reading *r, uint32_t i)
{
    const struct world_list *l = &w->wrote[i];
    struct kvs_slice rest = r->read.bytes;
    uint64_t covered = w->snapshot[i].there ? w->snapshot[i].offset : 0;
    uint64_t end = r->read.from_offset;
    size_t at = 0, n = 0;

    while (at < l->count && l->at[at].base + l->at[at].count <= r->read.from_offset) {
        at++;
    }
    for (; rest.len > 0; n++) {
        struct kvs_batch_header h;
        struct kvs_slice payload;

        assert_int_equal(kvs_batch_open(rest, &h, &payload, &w->err), 0);
        assert_int_equal(h.stream, world_stream(i));
        assert_true(n == 0 ? h.base_offset <= end : h.base_offset == end);
        if (h.base_offset + h.count > covered ||
            (at < l->count && h.base_offset == l->at[at].base)) {
            assert_true(at < l->count); /* nothing that was never written */
            assert_int_equal(h.base_offset, l->at[at].base);
            assert_int_equal(h.count, l->at[at].count);
            assert_int_equal(payload.len, l->at[at].len);
            assert_true(world_payload_is(payload, l->at[at].tag));
            at++;
        }
        end = h.base_offset + h.count;
        rest.ptr += h.total_size;
        rest.len -= h.total_size;
    }
    assert_int_equal(r->read.next_offset, end);
    assert_true(n == 1 || r->read.bytes.len <= r->read.max_bytes);
    r->read.free(&r->read);
    return n;
}

/* Checks that the whole stream can be read, starting at any batch that is not in a snapshot.
 * Requires that everything is acknowledged and nothing is in progress. */
static inline void world_read_all(struct world *w, uint32_t i)
{
    const struct world_list *l = &w->wrote[i];
    uint64_t covered = w->snapshot[i].there ? w->snapshot[i].offset : 0;
    uint64_t from = l->count == 0 ? w->next_offset[i] : l->at[world_random(w) % l->count].base;
    size_t n = 0, wanted = 0;
    struct reading r;

    for (size_t at = 0; at < l->count; at++) {
        wanted += l->at[at].base >= from;
    }
    for (;;) {
        int rc;

        assert_int_equal(reading_begin(w, &r, i, from, 1 + (uint32_t)(world_random(w) % 3000)), 0);
        rc = reading_wait(w, &r);
        if (rc == KVS_ENOTFOUND && n == 0) {
            assert_true(from < covered); /* otherwise it must be retained */
            return;
        }
        assert_int_equal(rc, 0);
        from = r.read.next_offset;
        if (r.read.bytes.len == 0) {
            r.read.free(&r.read);
            break;
        }
        n += reading_check(w, &r, i);
    }
    assert_int_equal(n, wanted);
    assert_true(l->count == 0 || from == w->next_offset[i]);
}

/* ---- recovery -------------------------------------------------------------------------------- */

static inline int on_snapshot_begin(void *arg, const struct kvs_snapshot_info *info,
                                    struct kvs_error *err)
{
    struct world *w = arg;
    uint64_t i = info->stream - WORLD_STREAM0;

    (void)err;
    assert_true(i < WORLD_STREAMS);
    assert_false(w->got_snapshot[i].there);
    assert_int_equal(w->got[i].count, 0);
    w->got_snapshot[i] = (struct world_snapshot){1, 0, info->offset};
    assert_int_equal(info->item_count, info->offset * 3);
    assert_int_equal(info->leader_epoch, 9);
    assert_int_equal(info->meta.len, 40);
    for (size_t k = 0; k < info->meta.len; k++) {
        assert_int_equal(info->meta.ptr[k],
                         world_byte(world_snapshot_tag(info->stream, info->offset) ^ 0xff, k));
    }
    return 0;
}

static inline int on_snapshot_block(void *arg, uint64_t stream, struct kvs_slice raw,
                                    struct kvs_error *err)
{
    struct world *w = arg;
    struct world_snapshot *s = &w->got_snapshot[stream - WORLD_STREAM0];
    char block[512];
    uint32_t len;

    (void)err;
    assert_true(s->count_blocks < 3);
    len = world_block(stream, s->offset, (uint32_t)s->count_blocks++, block);
    assert_int_equal(raw.len, len);
    assert_memory_equal(raw.ptr, block, len);
    return 0;
}

static inline int on_snapshot_end(void *arg, uint64_t stream, struct kvs_error *err)
{
    struct world *w = arg;

    (void)err;
    assert_int_equal(w->got_snapshot[stream - WORLD_STREAM0].count_blocks, 3);
    return 0;
}

static inline int on_batch(void *arg, const struct kvs_batch_header *h, struct kvs_slice payload,
                           struct kvs_error *err)
{
    struct world *w = arg;
    uint64_t i = h->stream - WORLD_STREAM0, tag = 0;

    (void)err;
    if (i >= WORLD_STREAMS) {
        w->other_streams++;
        return 0;
    }
    assert_true(payload.len >= 8);
    for (size_t k = 0; k < 8; k++) {
        tag |= (uint64_t)payload.ptr[k] << k * 7;
    }
    assert_true(world_payload_is(payload, tag));
    world_list_add(&w->got[i],
                   (struct world_batch){h->base_offset, tag, h->count, (uint32_t)payload.len, 0});
    return 0;
}

static inline void on_progress(void *arg, uint64_t done_bytes, uint64_t total_bytes)
{
    struct world *w = arg;

    assert_true(done_bytes >= w->progress_done);
    assert_true(done_bytes <= total_bytes);
    w->progress_done = done_bytes;
    w->progress_total = total_bytes;
}

static inline int world_recover_only(struct world *w)
{
    static const struct kvs_recover_ops OPS = {on_snapshot_begin, on_snapshot_block,
                                               on_snapshot_end, on_batch, on_progress};
    uint64_t batches = 0;
    int rc;

    for (uint32_t i = 0; i < WORLD_STREAMS; i++) {
        w->got[i].count = 0;
        w->got_snapshot[i] = (struct world_snapshot){0};
    }
    w->other_streams = w->progress_done = w->progress_total = 0;
    w->err = (struct kvs_error){0};
    kvs_mock_enter(w->mock, KVS_LOOP_NONE);
    rc = w->ops->recover(w->self, &OPS, w, &w->report, &w->err);
    if (rc != 0) {
        assert_true(w->err.msg[0] != '\0');
        return rc;
    }
    for (uint32_t i = 0; i < WORLD_STREAMS; i++) {
        batches += w->got[i].count;
    }
    assert_int_equal(w->report.batch_count, batches + w->other_streams);
    return 0;
}

/* Compares the result of a recovery with the model. It must have the newest acknowledged snapshot
 * or a later one, all acknowledged batches after it, and possibly some that were in progress.
 * Returns NULL, or what is wrong. */
static inline const char *world_misfit(const struct world_stream *m, const struct world_list *got,
                                       const struct world_snapshot *s)
{
    const struct world_list *wrote = &m->wrote;
    size_t at = 0, n = 0;

    if (m->snapshot.there && !s->there) {
        return "the snapshot is lost";
    }
    if (s->there && !(m->snapshot.there && s->offset == m->snapshot.offset) &&
        s->offset + 1 != m->pending) {
        return "a wrong snapshot";
    }
    while (s->there && at < wrote->count && wrote->at[at].base + wrote->at[at].count <= s->offset) {
        at++;
    }
    for (; at < wrote->count && n < got->count; at++, n++) {
        if (got->at[n].tag != wrote->at[at].tag || got->at[n].base != wrote->at[at].base ||
            got->at[n].count != wrote->at[at].count || got->at[n].len != wrote->at[at].len) {
            return "a wrong batch";
        }
    }
    if (n < got->count) {
        return "a batch that was never written, or is void";
    }
    for (; at < wrote->count; at++) {
        if (wrote->at[at].acked) {
            return "an acknowledged batch is lost";
        }
    }
    return NULL;
}

/* Fails the test unless the model allows what the recovery returned for this stream. */
static inline void world_check_stream(struct world *w, uint32_t i)
{
    struct world_stream m = {w->wrote[i], w->next_offset[i], w->snapshot[i], w->pending[i]};
    const struct world_snapshot *s = &w->got_snapshot[i];
    const char *wrong;

    if (w->dropped[i] == 2 || (w->dropped[i] == 1 && !s->there && w->got[i].count == 0)) {
        assert_false(s->there);
        assert_int_equal(w->got[i].count, 0);
        return;
    }
    wrong = world_misfit(&m, &w->got[i], s);
    if (wrong != NULL && w->cutting[i]) {
        wrong = world_misfit(&w->before[i], &w->got[i], s);
    }
    if (wrong != NULL) {
        fail_msg("stream %u: %s", i, wrong);
    }
}

/* The recovered contents become the new state of the model. */
static inline void world_adopt(struct world *w, uint32_t i)
{
    struct world_list *wrote = &w->wrote[i];
    const struct world_snapshot *s = &w->got_snapshot[i];

    wrote->count = 0;
    w->next_offset[i] = s->there ? s->offset : 0;
    for (size_t n = 0; n < w->got[i].count; n++) {
        struct world_batch b = w->got[i].at[n];

        b.acked = 1; /* what was returned once must remain */
        world_list_add(wrote, b);
        w->next_offset[i] = b.base + b.count;
    }
    w->snapshot[i] = *s;
    w->pending[i] = 0;
    w->cutting[i] = 0;
    if (w->dropped[i] == 1) {
        w->dropped[i] = s->there || w->got[i].count > 0 ? 0 : 2;
    }
}

/* Recovers, compares with the model, and continues. */
static inline void world_recover(struct world *w)
{
    int rc = world_recover_only(w);

    if (rc != 0) {
        (void)fprintf(stderr, "recovery: %s\n", w->err.msg);
    }
    assert_int_equal(rc, 0);
    for (uint32_t i = 0; i < WORLD_STREAMS; i++) {
        world_check_stream(w, i);
        world_adopt(w, i);
    }
}

static inline struct kvs_persistence_status world_status(struct world *w)
{
    struct kvs_persistence_status status;

    w->ops->status(w->self, &status);
    return status;
}

#endif
