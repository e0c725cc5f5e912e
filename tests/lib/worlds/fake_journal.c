/* SPDX-License-Identifier: MIT
 *
 * See fake_journal.h. Memory comes from malloc: faults of the fake host do not reach it. */
#include "fake_journal.h"

#include <stdio.h>
#include <stdlib.h>

static void broken(const char *what)
{
    (void)fprintf(stderr, "fake journal: %s\n", what);
    abort();
}

static struct journal_bytes bytes_copy(struct kvs_slice s)
{
    struct journal_bytes b = {malloc(s.len + 1), s.len};

    if (b.ptr == NULL) {
        broken("out of memory");
    }
    if (s.len > 0) {
        memcpy(b.ptr, s.ptr, s.len);
    }
    return b;
}

static void bytes_push(struct journal_bytes **list, uint32_t *count, struct kvs_slice s)
{
    if ((*count & (*count - 1)) == 0) { /* a power of two; sanitizers copy at each realloc */
        struct journal_bytes *grown = realloc(*list, ((size_t)*count * 2 + 1) * sizeof *grown);

        if (grown == NULL) {
            broken("out of memory");
        }
        *list = grown;
    }
    (*list)[(*count)++] = bytes_copy(s);
}

static void blocks_free(struct journal_blocks *b)
{
    for (uint32_t i = 0; i < b->count; i++) {
        free(b->blocks[i].ptr);
    }
    free(b->blocks);
    free(b->meta.ptr);
    memset(b, 0, sizeof *b);
}

void journal_fini(struct journal *j)
{
    for (uint32_t i = 0; i < j->batch_count; i++) {
        free(j->batches[i].ptr);
    }
    free(j->batches);
    blocks_free(&j->writing);
    blocks_free(&j->kept);
    memset(j, 0, sizeof *j);
}

/* ---- appends --------------------------------------------------------------------------------- */

static int journal_append(void *self, struct kvs_append *append)
{
    struct journal *j = self;
    struct kvs_batch_header h;
    struct kvs_slice payload;

    if (j->refuse != 0) {
        return j->refuse;
    }
    if (kvs_batch_open(append->batch, &h, &payload, NULL) != 0 || h.stream != append->stream ||
        h.base_offset != append->base_offset || h.count != append->count ||
        h.total_size != append->batch.len) {
        broken("an append contradicts its batch");
    }
    if (j->flight_count == JOURNAL_FLIGHT_MAX) {
        broken("too many appends in progress");
    }
    j->flight[j->flight_count++] = append;
    j->append_count++;
    return 0;
}

static struct kvs_append *flight_take(struct journal *j)
{
    struct kvs_append *append = j->flight[0];

    j->flight_count--;
    memmove(&j->flight[0], &j->flight[1], j->flight_count * sizeof(struct kvs_append *));
    return append;
}

static void truncate_now(struct journal *j);
static void reset_now(struct journal *j);

int journal_complete(struct journal *j)
{
    struct kvs_append *append;

    if (j->truncation != NULL) {
        truncate_now(j);
        return 1;
    }
    if (j->reset != NULL) {
        reset_now(j);
        return 1;
    }
    if (j->flight_count == 0) {
        return 0;
    }
    append = flight_take(j);
    if (j->is_fresh) {
        j->is_fresh = 0;
        j->next_offset = append->base_offset;
    }
    if (append->base_offset != j->next_offset) {
        broken("batches do not follow one another");
    }
    bytes_push(&j->batches, &j->batch_count, append->batch);
    j->next_offset += append->count;
    append->cb(append, 0);
    return 1;
}

static int journal_truncate(void *self, uint64_t stream, uint64_t offset,
                            struct kvs_snapshot_step *step)
{
    struct journal *j = self;

    (void)stream;
    if (j->flight_count > 0 || j->truncation != NULL) {
        broken("a truncation during appends");
    }
    j->truncation = step;
    j->truncate_at = offset;
    return 0;
}

/* Performs the requested truncation. Appends made since the request are stored after it. */
static void truncate_now(struct journal *j)
{
    struct kvs_snapshot_step *step = j->truncation;

    j->truncation = NULL;
    if (j->no_room) {
        j->no_room = 0;
        step->cb(step, KVS_ENOSPC);
        return;
    }
    while (j->batch_count > 0) {
        struct journal_bytes *last = &j->batches[j->batch_count - 1];
        struct kvs_batch_header h;
        struct kvs_slice payload;

        if (kvs_batch_open(kvs_slice(last->ptr, last->len), &h, &payload, NULL) != 0) {
            broken("a durable batch is damaged");
        }
        if (h.base_offset < j->truncate_at) {
            if (h.base_offset + h.count > j->truncate_at) {
                broken("a truncation inside a batch");
            }
            break;
        }
        free(last->ptr);
        j->batch_count--;
    }
    j->next_offset = j->truncate_at;
    step->cb(step, 0);
}

static int journal_reset(void *self, uint64_t stream, struct kvs_snapshot_step *step)
{
    struct journal *j = self;

    (void)stream;
    if (j->is_writing) {
        return KVS_EBUSY;
    }
    if (j->flight_count > 0 || j->truncation != NULL || j->reset != NULL) {
        broken("a reset during other work");
    }
    j->reset = step;
    return 0;
}

static void reset_now(struct journal *j)
{
    struct kvs_snapshot_step *step = j->reset;

    j->reset = NULL;
    while (j->batch_count > 0) {
        free(j->batches[--j->batch_count].ptr);
    }
    blocks_free(&j->kept);
    j->has_kept = 0;
    j->next_offset = 0;
    j->is_fresh = 1;
    j->reset_count++;
    step->cb(step, 0);
}

void journal_fail(struct journal *j, int code)
{
    uint32_t n = j->flight_count; /* not those appended by the callbacks */
    struct kvs_snapshot_step *step = j->truncation != NULL ? j->truncation : j->reset;

    j->truncation = j->reset = NULL;
    if (step != NULL) {
        step->cb(step, code);
    }
    while (j->read_count > 0) {
        struct kvs_journal_read *read = j->reads[--j->read_count];

        read->cb(read, code);
    }
    while (n-- > 0) {
        struct kvs_append *append = flight_take(j);

        append->cb(append, code);
    }
}

void journal_cut(struct journal *j)
{
    blocks_free(&j->writing);
    j->flight_count = j->read_count = j->step_count = j->step_commit = 0;
    j->is_writing = 0;
    j->truncation = j->reset = NULL;
    j->held = 0;
}

/* ---- reading --------------------------------------------------------------------------------- */

static int journal_read(void *self, struct kvs_journal_read *read)
{
    struct journal *j = self;

    if (j->read_count == JOURNAL_READ_MAX || read->max_bytes == 0) {
        broken("too many reads in progress, or an empty one");
    }
    j->reads[j->read_count++] = read;
    return 0;
}

static void read_free(struct kvs_journal_read *read)
{
    free(read->plugin_data);
}

static void batch_bounds(const struct journal_bytes *b, uint64_t *ret_from, uint64_t *ret_end)
{
    struct kvs_batch_header h;
    struct kvs_slice payload;

    if (kvs_batch_open(kvs_slice(b->ptr, b->len), &h, &payload, NULL) != 0) {
        broken("a durable batch is damaged");
    }
    *ret_from = h.base_offset;
    *ret_end = h.base_offset + h.count;
}

int journal_read_one(struct journal *j)
{
    struct kvs_journal_read *read = j->reads[0];
    struct journal_bytes found = {NULL, 0};
    uint64_t first = 0, from, end;

    if (j->read_count == 0) {
        return 0;
    }
    j->read_count--;
    memmove(&j->reads[0], &j->reads[1], j->read_count * sizeof(struct kvs_journal_read *));
    read->next_offset = read->from_offset;
    for (uint32_t i = 0; i < j->batch_count; i++) {
        const struct journal_bytes *b = &j->batches[i];

        batch_bounds(b, &from, &end);
        first = i == 0 ? from : first;
        if (end <= read->from_offset || (found.len > 0 && found.len + b->len > read->max_bytes)) {
            continue;
        }
        found.ptr = realloc(found.ptr, found.len + b->len);
        if (found.ptr == NULL) {
            broken("out of memory");
        }
        memcpy(found.ptr + found.len, b->ptr, b->len);
        found.len += b->len;
        read->next_offset = end;
    }
    if (read->from_offset < first || (j->batch_count == 0 && read->from_offset < j->next_offset)) {
        free(found.ptr);
        read->next_offset = j->batch_count == 0 ? UINT64_MAX : first;
        read->cb(read, KVS_ENOTFOUND);
        return 1;
    }
    read->bytes = kvs_slice(found.ptr, found.len);
    read->plugin_data = found.ptr;
    read->free = read_free;
    read->cb(read, 0);
    return 1;
}

static void journal_hold(void *self, uint64_t stream, uint64_t offset)
{
    struct journal *j = self;

    (void)stream;
    j->held = offset;
}

void journal_trim(struct journal *j)
{
    uint32_t n = 0;
    uint64_t from, end, keep = j->has_kept ? j->kept.info.offset : 0;

    keep = j->held != 0 && j->held < keep ? j->held : keep;
    while (n < j->batch_count) {
        batch_bounds(&j->batches[n], &from, &end);
        if (end > keep) {
            break;
        }
        free(j->batches[n++].ptr);
    }
    j->batch_count -= n;
    if (n > 0) {
        memmove(&j->batches[0], &j->batches[n], j->batch_count * sizeof j->batches[0]);
    }
}

/* ---- snapshots ------------------------------------------------------------------------------- */

static int journal_snapshot_begin(void *self, const struct kvs_snapshot_info *info,
                                  const char *codec, struct kvs_snapshot **ret_snapshot,
                                  struct kvs_error *err)
{
    struct journal *j = self;

    (void)codec;
    if (j->is_writing) {
        return kvs_err(err, KVS_EBUSY, "a snapshot is being written");
    }
    if (info->offset > j->next_offset && !j->is_fresh) {
        broken("a snapshot of what is not durable");
    }
    j->is_writing = 1;
    j->writing.info = *info;
    j->writing.meta = bytes_copy(info->meta);
    j->writing.info.meta = kvs_slice(j->writing.meta.ptr, j->writing.meta.len);
    *ret_snapshot = (struct kvs_snapshot *)(void *)j; /* opaque to the caller */
    return 0;
}

static void step_push(struct journal *j, struct kvs_snapshot_step *step, uint32_t commit)
{
    if (!j->is_writing || j->step_count == 2 || (commit && j->step_count != 0) || j->step_commit) {
        broken("a snapshot step out of order");
    }
    j->steps[j->step_count++] = step;
    j->step_commit = commit;
}

static void journal_snapshot_block(void *self, struct kvs_snapshot *snapshot,
                                   struct kvs_snapshot_step *step)
{
    (void)snapshot;
    if (step->block.len == 0 || step->block.len > KVS_SNAPSHOT_BLOCK_MAX) {
        broken("a snapshot block is empty or larger than KVS_SNAPSHOT_BLOCK_MAX");
    }
    step_push(self, step, 0);
}

static void journal_snapshot_commit(void *self, struct kvs_snapshot *snapshot,
                                    struct kvs_snapshot_step *step)
{
    (void)snapshot;
    step_push(self, step, 1);
}

static void journal_snapshot_abort(void *self, struct kvs_snapshot *snapshot)
{
    struct journal *j = self;

    (void)snapshot;
    if (!j->is_writing || j->step_count != 0) {
        broken("a snapshot abort out of order");
    }
    blocks_free(&j->writing);
    j->is_writing = 0;
}

int journal_step(struct journal *j)
{
    struct kvs_snapshot_step *step = j->steps[0];
    int rc = j->fail_snapshot;

    if (j->step_count == 0) {
        return 0;
    }
    j->steps[0] = j->steps[1];
    j->step_count--;
    if (rc == 0 && j->step_commit) {
        blocks_free(&j->kept);
        j->kept = j->writing;
        memset(&j->writing, 0, sizeof j->writing);
        j->has_kept = 1;
        j->is_writing = 0;
        if (j->is_fresh) {
            j->is_fresh = 0;
            j->next_offset = j->kept.info.offset;
        }
    } else if (rc == 0) {
        bytes_push(&j->writing.blocks, &j->writing.count, step->block);
    }
    j->step_commit = 0;
    step->cb(step, rc);
    return 1;
}

/* ---- recovery -------------------------------------------------------------------------------- */

static int replay_snapshot(const struct journal *j, const struct kvs_recover_ops *ops, void *arg,
                           struct kvs_error *err)
{
    const struct journal_blocks *k = &j->kept;
    int rc = ops->snapshot_begin(arg, &k->info, err);

    for (uint32_t i = 0; i < k->count && rc == 0; i++) {
        struct journal_bytes exact = bytes_copy(kvs_slice(k->blocks[i].ptr, k->blocks[i].len));

        rc = ops->snapshot_block(arg, k->info.stream, kvs_slice(exact.ptr, exact.len), err);
        free(exact.ptr); /* so that sanitizers detect pointers into it */
    }
    return rc != 0 ? rc : ops->snapshot_end(arg, k->info.stream, err);
}

int journal_replay(const struct journal *j, const struct kvs_recover_ops *ops, void *arg,
                   struct kvs_error *err)
{
    uint64_t from = j->has_kept ? j->kept.info.offset : 0;
    int rc = j->has_kept ? replay_snapshot(j, ops, arg, err) : 0;

    for (uint32_t i = 0; i < j->batch_count && rc == 0; i++) {
        struct journal_bytes exact = bytes_copy(kvs_slice(j->batches[i].ptr, j->batches[i].len));
        struct kvs_batch_header h;
        struct kvs_slice payload;

        rc = kvs_batch_open(kvs_slice(exact.ptr, exact.len), &h, &payload, err);
        if (rc == 0 && h.base_offset + h.count > from) {
            rc = ops->batch(arg, &h, payload, err);
        }
        free(exact.ptr);
    }
    return rc;
}

static void status(void *self, struct kvs_persistence_status *ret_status)
{
    (void)self;
    *ret_status = (struct kvs_persistence_status){.synced = 1};
}

const struct kvs_persistence_ops journal_ops = {
    .status = status,
    .size = sizeof journal_ops,
    .append = journal_append,
    .read = journal_read,
    .hold = journal_hold,
    .reset = journal_reset,
    .truncate = journal_truncate,
    .snapshot_begin = journal_snapshot_begin,
    .snapshot_block = journal_snapshot_block,
    .snapshot_commit = journal_snapshot_commit,
    .snapshot_abort = journal_snapshot_abort,
};
