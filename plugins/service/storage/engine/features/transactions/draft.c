/* SPDX-License-Identifier: MIT
 *
 * Adds records to a write that can still be undone; see steps.h. operations/write.c begins drafts
 * that have operations. */
#include "features/transactions/transactions_private.h"

/* More than the header of a record, with an origin. */
#define RECORD_SIZE_SPARE ((size_t)2 * RECORD_SIZE_EXTRA)

int draft_open(struct partition *p, uint64_t bytes, struct draft *ret_d)
{
    int rc = write_is_possible(&p->log);
    struct batch *b;

    if (rc != 0) {
        return rc;
    }
    b = skip_told(&p->log) != 0 ? NULL : batch_open(&p->log, bytes);
    if (b == NULL) {
        return KVS_ENOMEM;
    }
    *ret_d = (struct draft){b, p->items.leo, b->buf.len, b->append.count};
    return 0;
}

uint32_t draft_count(const struct partition *p, const struct draft *d)
{
    return (uint32_t)(p->items.leo - d->leo);
}

int draft_add(struct partition *p, const struct draft *d, const struct record *r)
{
    struct batch *b = d->batch;
    size_t size = r->key.len + r->partition_key.len + r->content_type.len + r->indexes.len +
                  r->value.len + r->answers.len + RECORD_SIZE_SPARE;

    if (b->buf.len + size > KVS_BATCH_SIZE_MAX || r->value.len > KVS_VALUE_SIZE_MAX ||
        b->append.count == KVS_BATCH_RECORD_MAX) {
        return KVS_ETOOBIG;
    }
    if (record_reserve(&b->buf, r) != 0 ||
        record_apply(p, r, p->conf.leader_epoch, p->items.leo, NULL) != 0) {
        return KVS_ENOMEM;
    }
    record_put(&b->buf, r);
    b->append.count++;
    b->adds |= r->kind == RECORD_PUT || r->kind == RECORD_TOUCH;
    p->log.written++;
    return 0;
}

int draft_note(struct partition *p, const struct draft *d, struct kvs_slice key,
               struct kvs_slice partition_key, struct kvs_slice value)
{
    const struct record r = {.kind = RECORD_PUT,
                             .key = key,
                             .partition_key = partition_key,
                             .content_type = p->items.types[TYPE_NOTE],
                             .value = value};

    p->times.stamp++; /* T15 */
    return disk_is_full(&p->log) ? KVS_ENOSPC : draft_add(p, d, &r);
}

int draft_unnote(struct partition *p, const struct draft *d, const struct item *note)
{
    char room[KVS_KEY_SIZE_MAX];
    struct item_parts parts;

    item_parts(note, &parts, room);
    return draft_add(p, d,
                     &(struct record){.kind = RECORD_DELETE,
                                      .key = parts.key,
                                      .partition_key = parts.partition_key});
}

int draft_remember(struct partition *p, const struct draft *d, const struct request_name *name,
                   struct kvs_slice response)
{
    struct record r = {.kind = RECORD_ANSWER,
                       .key = name->key,
                       .hash = name->hash,
                       .time_ms = kvs_latest_ms(p->host)};
    int is_alone = p->items.leo == d->leo, rc;
    char home[RESULTS_HOME_SIZE];
    struct kvs_buf results;

    kvs_buf_init(&results, p->host, &storage_other);
    kvs_buf_append(&results, home, results_put_home(p, name->home_key, home));
    kvs_buf_append(&results, response.ptr, response.len);
    r.answers = kvs_buf_slice(&results);
    rc = results.failed ? KVS_ENOMEM : draft_add(p, d, &r);
    kvs_buf_fini(&results);
    d->batch->adds |= rc == 0 && is_alone; /* see answer_write */
    return rc;
}

int draft_date(struct partition *p, const struct draft *d, const struct origin *origin)
{
    struct batch *b = d->batch;
    struct kvs_slice rest = {b->buf.ptr + d->len, b->buf.len - d->len};
    struct kvs_buf dated;
    struct record r;
    int rc = 0;

    kvs_buf_init(&dated, p->host, &storage_batches);
    while (rest.len > 0 && record_take(&rest, &r) == 0) {
        r.origin = *origin;
        record_put(&dated, &r);
    }
    if (dated.failed || kvs_buf_reserve(&b->buf, d->len + dated.len - b->buf.len) == NULL) {
        b->buf.failed = 0; /* the buffer still has its contents */
        rc = KVS_ENOMEM;
    } else {
        b->buf.len = d->len;
        kvs_buf_append(&b->buf, dated.ptr, dated.len);
        times_note(&p->log, origin);
        times_limit(p, b, origin->time_ms);
    }
    kvs_buf_fini(&dated);
    return rc;
}

void draft_keep(struct partition *p, const struct draft *d)
{
    event_write_kept(p, d->leo);
    post_growth(&p->items);
}

int draft_end(struct partition *p, const struct draft *d, struct write_batch *wb)
{
    draft_keep(p, d);
    wb->is_read = p->items.leo == d->leo;
    return wait_or_answer(&p->log, wb);
}

int partition_await_commit(struct partition *p, struct write_batch *wb)
{
    wb->is_read = 0;
    return wait_or_answer(&p->log, wb);
}

int partition_await_log(struct partition *p, struct write_batch *wb)
{
    if (p->log.closing || !takes_writes(&p->log)) {
        return p->log.closing ? KVS_ECANCELED : KVS_ENOTLEADER;
    }
    if (p->log.refuse_all && p->items.hw < p->items.leo) {
        return KVS_ENOREPLICAS;
    }
    wb->acks = 2;
    wb->is_read = 1;
    return wait_or_answer(&p->log, wb);
}
