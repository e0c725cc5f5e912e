/* SPDX-License-Identifier: MIT
 *
 * The batch to which a leader adds its records, from its beginning until it is sealed. */
#include "partition_private.h"

/* Of one write: its operations, its response and a note. */
#define RECORDS_OF_ONE_MAX (KVS_BATCH_OPERATION_COUNT_MAX + 2)

struct batch *batch_new(struct partition *p)
{
    struct batch *b = p->spare;

    if (b != NULL) {
        p->spare = NULL;
        kvs_buf_clear(&b->buf);
    } else {
        b = kvs_calloc(p->host, &storage_batches, sizeof *b);
        if (b == NULL) {
            return NULL;
        }
        b->p = p;
        kvs_buf_init(&b->buf, p->host, &storage_batches);
    }
    b->append = (struct kvs_append){.stream = p->conf.stream};
    b->adds = b->undone = b->expires = b->is_continued = b->may_wait = 0;
    b->newer = b->older = NULL;
    b->in_flight = b->cached = 0;
    b->codec_rc = 0;
    b->time_max_ms = 0;
    return b;
}

static void batch_free(struct batch *b)
{
    if (b != NULL) {
        kvs_buf_fini(&b->buf);
        kvs_free(b->p->host, &storage_batches, b, sizeof *b);
    }
}

void batch_release(struct batch *b)
{
    struct partition *p = b->p;

    if (b->in_flight || b->cached) {
        return;
    }
    if (p->spare == NULL && b->buf.cap <= SPARE_BATCH_SIZE) {
        p->spare = b;
        return;
    }
    batch_free(b);
}

void partition_slim(struct partition *p)
{
    if (p->followed > 0 && --p->followed == 0 && !p->conf.replicated) {
        cache_cut(p, 0);
    }
    if (p->leo == p->slim_leo) {
        batch_free(p->spare);
        p->spare = NULL;
    }
    ring_slim(p);
    p->slim_leo = p->leo;
}

void batches_free(struct partition *p)
{
    cache_cut(p, 0);
    batch_free(p->open);
    batch_free(p->spare);
    p->open = p->spare = NULL;
}

struct batch *batch_begin(struct partition *p)
{
    struct batch *b = epoch_note(p, p->conf.leader_epoch, p->leo) != 0 ? NULL : batch_new(p);

    if (b == NULL) {
        return NULL;
    }
    if (kvs_buf_reserve(&b->buf, KVS_BATCH_HEADER_SIZE) == NULL) {
        batch_release(b);
        return NULL;
    }
    b->buf.len = KVS_BATCH_HEADER_SIZE;
    b->append.base_offset = p->leo;
    return b;
}

void batch_seal(struct partition *p)
{
    struct batch *b = p->open;

    p->open = NULL;
    if (b->append.count == 0) {
        batch_release(b);
        partition_post(p); /* a write that has failed may have left an index larger */
        return;
    }
    KVS_ASSERT(p->host, b->append.base_offset + b->append.count == p->leo); /* the log has no gap */
    batch_pack(p, b, kvs_now_ms(p->host));
    seal_begun(p);
    batch_append(p, b);
}

static void on_seal(struct kvs_task *task)
{
    struct partition *p = KVS_CONTAINER_OF(task, struct partition, seal_task);

    p->seal_armed = 0;
    /* The deletes of clients must not join a batch of expiries. */
    KVS_DASSERT(p->host, "C11", p->open == NULL || !p->open->expires);
    if (p->open != NULL && !p->open->may_wait) {
        batch_seal(p);
    }
    close_check(p);
}

static void seal_arm(struct partition *p)
{
    if (!p->seal_armed) {
        p->seal_armed = 1;
        p->seal_task.run = on_seal;
        seal_soon(p);
    }
}

void batch_hurry(struct partition *p)
{
    if (p->open != NULL && p->open->may_wait) {
        p->open->may_wait = 0;
        seal_arm(p);
    }
}

struct batch *batch_open(struct partition *p, uint64_t bytes)
{
    struct batch *b = p->open;

    KVS_ASSERT(p->host, !p->is_occupied);
    if (b != NULL && (b->buf.len + bytes > OPEN_BATCH_SIZE ||
                      b->append.count > KVS_BATCH_RECORD_MAX - RECORDS_OF_ONE_MAX ||
                      (b->time_max_ms != 0 && b->time_max_ms < kvs_now_ms(p->host)))) {
        batch_seal(p);
        b = p->open;
    }
    if (b == NULL) {
        b = batch_begin(p);
        if (b == NULL) {
            return NULL;
        }
        p->open = b;
        seal_arm(p);
    }
    batch_hurry(p);
    /* Reserve the memory now, so that writing this many bytes into the batch cannot fail. */
    if (kvs_buf_reserve(&b->buf, bytes) == NULL) {
        b->buf.failed = 0;
        return NULL;
    }
    return b;
}

int append_noop(struct partition *p)
{
    struct record r = {.kind = RECORD_NOOP};
    struct batch *b = ring_reserve(p, 1) != 0 ? NULL : batch_open(p, 128);

    if (b == NULL) {
        return KVS_ENOMEM;
    }
    record_put(&b->buf, &r);
    b->append.count++;
    offsets_push(p, (struct pending){NULL, NULL, NULL});
    return 0;
}

int skip_told(struct partition *p)
{
    int rc = 0;

    while (KVS_UNLIKELY(p->leo < p->told) && rc == 0) {
        rc = append_noop(p);
    }
    return rc;
}
