/* SPDX-License-Identifier: MIT
 *
 * The batch to which a leader adds its records, from its beginning until it is sealed. */
#include "log/log.h"

/* Of one write: its operations, its response and a note. */
#define RECORDS_OF_ONE_MAX (KVS_BATCH_OPERATION_COUNT_MAX + 2)

struct batch *batch_new(struct log *log)
{
    struct batch *b = log->spare;

    if (b != NULL) {
        log->spare = NULL;
        kvs_buf_clear(&b->buf);
    } else {
        b = kvs_calloc(log->host, &storage_batches, sizeof *b);
        if (b == NULL) {
            return NULL;
        }
        b->log = log;
        kvs_buf_init(&b->buf, log->host, &storage_batches);
    }
    b->append = (struct kvs_append){.stream = log->conf->stream};
    b->adds = b->undone = b->expires = b->is_continued = b->may_wait = 0;
    b->newer = b->older = NULL;
    b->in_flight = b->cached = 0;
    b->codec_rc = 0;
    b->promised = 0;
    b->rides_from = 0;
    b->time_max_ms = 0;
    return b;
}

static void batch_free(struct batch *b)
{
    if (b != NULL) {
        kvs_buf_fini(&b->buf);
        kvs_free(b->log->host, &storage_batches, b, sizeof *b);
    }
}

void batch_release(struct batch *b)
{
    struct log *log = b->log;

    if (b->in_flight || b->cached) {
        return;
    }
    if (log->spare == NULL && b->buf.cap <= SPARE_BATCH_SIZE) {
        log->spare = b;
        return;
    }
    batch_free(b);
}

void log_slim(struct log *log)
{
    if (log->followed > 0 && --log->followed == 0 && !log->conf->replicated) {
        cache_cut(log, 0);
    }
    if (log->items->leo == log->slim_leo) {
        batch_free(log->spare);
        log->spare = NULL;
    }
    ring_slim(log->items);
    log->slim_leo = log->items->leo;
}

void batches_free(struct log *log)
{
    cache_cut(log, 0);
    batch_free(log->open);
    batch_free(log->spare);
    log->open = log->spare = NULL;
}

struct batch *batch_begin(struct log *log)
{
    struct batch *b =
        epoch_note(log, log->conf->leader_epoch, log->items->leo) != 0 ? NULL : batch_new(log);

    if (b == NULL) {
        return NULL;
    }
    if (kvs_buf_reserve(&b->buf, KVS_BATCH_HEADER_SIZE) == NULL) {
        batch_release(b);
        return NULL;
    }
    b->buf.len = KVS_BATCH_HEADER_SIZE;
    b->append.base_offset = log->items->leo;
    return b;
}

void batch_seal(struct log *log)
{
    struct batch *b = log->open;

    log->open = NULL;
    if (b->append.count == 0) {
        batch_release(b);
        items_post(log->items); /* a write that has failed may have left an index larger */
        return;
    }
    KVS_ASSERT(log->host,
               b->append.base_offset + b->append.count == log->items->leo); /* the log has no gap */
    batch_pack(log, b, kvs_now_ms(log->host));
    seal_begun(log);
    batch_append(log, b);
}

static void on_seal(struct kvs_task *task)
{
    struct log *log = KVS_CONTAINER_OF(task, struct log, seal_task);

    log->seal_armed = 0;
    /* The deletes of clients must not join a batch of expiries. */
    KVS_DASSERT(log->host, "C11", log->open == NULL || !log->open->expires);
    if (log->open != NULL && (!log->open->may_wait || seal_rider_is_due(log))) {
        batch_seal(log);
    }
    close_check(log);
}

static void seal_arm(struct log *log)
{
    if (log->is_riding) {
        seal_alight(log);
    } else if (!log->seal_armed) {
        log->seal_armed = 1;
        log->seal_task.run = on_seal;
        seal_soon(log);
    }
}

void batch_hurry(struct log *log)
{
    if (log->open != NULL && log->open->may_wait) {
        log->open->may_wait = 0;
        log->open->rides_from = 0;
        seal_arm(log);
    }
}

struct batch *batch_open(struct log *log, uint64_t bytes)
{
    struct batch *b = log->open;

    KVS_ASSERT(log->host, !log->is_occupied);
    if (b != NULL && (b->buf.len + bytes > OPEN_BATCH_SIZE ||
                      b->append.count > KVS_BATCH_RECORD_MAX - RECORDS_OF_ONE_MAX ||
                      (b->time_max_ms != 0 && b->time_max_ms < kvs_now_ms(log->host)))) {
        batch_seal(log);
        b = log->open;
    }
    if (b == NULL) {
        b = batch_begin(log);
        if (b == NULL) {
            return NULL;
        }
        log->open = b;
        seal_arm(log);
    }
    batch_hurry(log);
    /* Reserve the memory now, so that writing this many bytes into the batch cannot fail. */
    if (kvs_buf_reserve(&b->buf, bytes) == NULL) {
        b->buf.failed = 0;
        return NULL;
    }
    b->promised = b->buf.len + bytes;
    return b;
}

int append_noop(struct log *log)
{
    struct record r = {.kind = RECORD_NOOP};
    struct batch *b = ring_reserve(log->items, 1) != 0 ? NULL : batch_open(log, 128);

    if (b == NULL) {
        return KVS_ENOMEM;
    }
    record_put(&b->buf, &r);
    b->append.count++;
    offsets_push(log->items, (struct pending){NULL, NULL, NULL});
    return 0;
}

int skip_told(struct log *log)
{
    int rc = 0;

    while (KVS_UNLIKELY(log->items->leo < log->told) && rc == 0) {
        rc = append_noop(log);
    }
    return rc;
}
