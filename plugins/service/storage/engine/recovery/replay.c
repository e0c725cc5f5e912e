/* SPDX-License-Identifier: MIT
 *
 * Recovery: reads the newest snapshot, then the batches that follow it. If the partition has a
 * single replica, everything that was journaled is committed. Otherwise each batch tells how far
 * its leader had committed, and the rest stays pending until there is a leader. So the versions
 * that the journal replaces do not pile up in memory.
 *
 * A snapshot may contain versions of items that are newer than its offset. While the log is
 * replayed over it, such an item may go back to an older version or disappear for a moment. At the
 * end it is correct, because the log has the newer version, too.
 *
 * Snapshot blocks are sequences of (varint epoch, varint offset, record): a PUT per item, an ANSWER
 * or REPLY per remembered response, and a REPLY for the floor of each sender. The first snapshot of
 * a child ends with a NOOP, up to which it needs its log (S3). A NOOP with an origin has only the
 * time of the latest transaction (T12). */

#include "recovery/recovery.h"

static int damaged(struct kvs_error *err, const char *what)
{
    return kvs_err(err, KVS_ECORRUPT, "%s", what);
}

/* Returns the epochs, which have 12 bytes each. What remains of a damaged snapshot needs every
 * record. */
static struct kvs_slice superseded_take(struct partition *p, struct kvs_slice meta)
{
    if (meta.len % 12 == sizeof p->log.superseded_end) {
        meta.len -= sizeof p->log.superseded_end;
        p->log.superseded_end = p->recovery.remains != NULL ? 0 : kvs_get_u64(meta.ptr + meta.len);
        p->log.recover_end =
            p->log.superseded_end > p->log.recover_end ? p->log.superseded_end : p->log.recover_end;
    }
    return meta;
}

int partition_recover_begin(struct partition *p, const struct kvs_snapshot_info *info,
                            struct kvs_error *err)
{
    struct kvs_slice epochs;
    int rc;

    if (p->conf.index->count(p->items.index) != 0) {
        return kvs_err(err, KVS_ESTATE, "recover: two snapshots for one partition");
    }
    epochs = superseded_take(p, info->meta);
    p->recovery.snapshot_offset = info->offset;
    p->recovery.epoch = info->leader_epoch;
    /* Snapshots of format 1 had no epochs, so their `meta` is empty. */
    p->recovery.is_former = info->offset > 0 && info->meta.len == 0;
    if (p->recovery.remains != NULL) {
        remains_begin(p, info);
    }
    rc = epochs_decode(&p->log, epochs);
    return rc == 0            ? 0
           : rc == KVS_ENOMEM ? kvs_err(err, rc, "recover: out of memory")
                              : damaged(err, "the epoch history of a snapshot is damaged");
}

void meta_put_superseded(struct kvs_buf *meta, uint64_t offset, uint64_t end)
{
    if (end > offset) {
        kvs_buf_u64(meta, end);
    }
}

int replay_committed(struct partition *p, const struct record *r, uint32_t epoch, uint64_t offset,
                     struct kvs_error *err)
{
    int rc;

    offsets_reset(&p->items, REPLAY_POSITION); /* nothing precedes the record there */
    rc = record_apply(p, r, epoch, offset, err);
    if (rc == 0) {
        offsets_commit(&p->items, p->items.leo);
        purge_all(&p->log);
    }
    offsets_reset(&p->items, offset + (rc == 0));
    return rc;
}

/* Replays a record of journal format 1. */
static int replay_former(struct partition *p, struct record *r, uint32_t epoch, uint64_t offset,
                         struct kvs_error *err)
{
    struct record gone;
    int rc = former_record(p, r, &gone) ? replay_committed(p, &gone, epoch, offset, err) : 0;

    if (rc == 0) {
        rc = replay_committed(p, r, epoch, offset, err);
    }
    if (rc == 0 && former_note(p, r) != 0) {
        return kvs_err(err, KVS_ENOMEM, "recover: out of memory");
    }
    return rc;
}

/* Replays a committed record of any format. `former` says that it has journal format 1. */
static int replay_any(struct partition *p, struct record *r, int former, uint32_t epoch,
                      uint64_t offset, struct kvs_error *err)
{
    return former ? replay_former(p, r, epoch, offset, err)
                  : replay_committed(p, r, epoch, offset, err);
}

static int replay_traces(struct partition *p, const struct record *r, struct kvs_error *err)
{
    int rc = traces_load(p, r->answers);

    if (rc == KVS_ENOMEM) {
        return kvs_err(err, rc, "recover: out of memory");
    }
    return rc == 0 ? 0 : undecodable(err, "the traces in a snapshot");
}

static int replay_block(struct partition *p, struct kvs_slice raw, struct kvs_error *err)
{
    while (raw.len > 0) {
        struct kvs_reader in = kvs_read_begin(raw);
        uint64_t epoch = kvs_read_varint(&in);
        uint64_t offset = kvs_read_varint(&in);
        struct record r;
        int rc;

        raw = in.rest;
        if (in.failed || epoch > UINT32_MAX) {
            return undecodable(err, "a version in a snapshot");
        }
        if (offset >= REPLAY_POSITION || record_take(&raw, &r) != 0 || r.kind == RECORD_DELETE ||
            r.kind == RECORD_TOUCH) {
            return undecodable(err, "a record of a snapshot");
        }
        if (r.kind == RECORD_TRACES) {
            rc = replay_traces(p, &r, err);
        } else if (r.kind == RECORD_NOOP && r.origin.time_ms != 0) {
            times_note(&p->log, &r.origin);
            rc = 0;
        } else {
            p->log.recover_end = offset >= p->log.recover_end ? offset + 1 : p->log.recover_end;
            rc = replay_any(p, &r, (int)p->recovery.is_former, (uint32_t)epoch, offset, err);
        }
        if (rc != 0) {
            return rc;
        }
    }
    return 0;
}

int partition_recover_block(struct partition *p, struct kvs_slice raw, struct kvs_error *err)
{
    int rc = replay_block(p, raw, err);

    items_post(&p->items);
    return rc;
}

int partition_recover_end(struct partition *p, struct kvs_error *err)
{
    offsets_reset(&p->items, p->recovery.snapshot_offset);
    return p->recovery.remains == NULL ? 0 : remains_end(p, err);
}

/* Looks up the keys of the next few records together, so that their cache misses overlap. */
static void records_foresee(const struct partition *p, struct kvs_slice raw)
{
    struct kvs_slice names[KVS_INDEX_MANY_MAX];
    void *found[KVS_INDEX_MANY_MAX];
    char room[2 * NAME_SIZE_MAX];
    size_t len = 0;
    uint32_t n = 0;
    struct record r;

    for (uint32_t i = 0;
         i < KVS_INDEX_MANY_MAX && len <= NAME_SIZE_MAX && record_take(&raw, &r) == 0; i++) {
        if (r.kind == RECORD_PUT || r.kind == RECORD_DELETE || r.kind == RECORD_TOUCH) {
            names[n] = name_make(r.key, r.partition_key, room + len);
            len += names[n++].len;
        }
    }
    if (n > 1) {
        p->conf.index->get_many(p->items.index, names, n, found);
    }
}

static int is_worth_foreseeing(const struct partition *p, const struct kvs_batch_header *h)
{
    return h->count > 2 && p->items.item_count > CACHED_MAX &&
           h->base_offset >= p->log.superseded_end && p->conf.index->get_many != NULL;
}

int replay_records(struct partition *p, const struct kvs_batch_header *h, struct kvs_slice raw,
                   uint32_t *ret_adds, struct kvs_error *err)
{
    int rc = 0, former = (h->flags & KVS_BATCH_FORMAT_1) != 0;
    uint32_t is_continued = (h->flags & KVS_BATCH_CONTINUED) != 0;
    int is_pending = p->conf.replicated || is_continued || unit_is_open(&p->log);
    int foresees = is_worth_foreseeing(p, h);
    uint64_t first = p->items.leo;

    *ret_adds = 0;
    if (former && p->items.purged < p->items.leo) {
        return undecodable(err, "a batch of journal format 1 that follows newer ones");
    }
    /* If the snapshot has a part of a unit, all of it is committed, and the replica needs all. */
    if (h->base_offset < p->log.recover_end && (is_continued || unit_is_open(&p->log))) {
        uint64_t end = h->base_offset + h->count + is_continued;

        p->log.recover_end = end > p->log.recover_end ? end : p->log.recover_end;
    }
    for (uint32_t i = 0; i < h->count && rc == 0; i++) {
        uint64_t offset = h->base_offset + i;
        struct record r;

        if (foresees && i % KVS_INDEX_MANY_MAX == 0) {
            records_foresee(p, raw);
        }
        if (record_take(&raw, &r) != 0 || (r.kind == RECORD_TRACES && former)) {
            return undecodable(err, "a record of a batch");
        }
        *ret_adds |= r.kind == RECORD_PUT || r.kind == RECORD_TOUCH;
        if (offset < first) {
            continue;
        }
        if (offset < p->log.superseded_end && !former) {
            offsets_reset(&p->items, offset + 1);
        } else if (is_pending && offset >= p->log.recover_end && !former) {
            rc = record_apply(p, &r, h->leader_epoch, offset, err);
        } else {
            rc = replay_any(p, &r, former, h->leader_epoch, offset, err);
        }
    }
    if (rc == 0 && raw.len != 0) {
        return undecodable(err, "the end of a batch");
    }
    return rc;
}

static void recover_commit(struct partition *p, uint64_t hw)
{
    offsets_commit(&p->items, hw > p->items.hw ? hw : p->items.hw);
    units_committed(&p->log);
    purge_all(&p->log);
}

/* The high watermark of the leader when it sealed this batch, or 0. */
static uint64_t committed_before(const struct kvs_batch_header *h)
{
    uint64_t lag = h->flags >> KVS_BATCH_LAG_SHIFT, end = h->base_offset + h->count;

    return lag >= h->count && lag <= end ? end - lag : 0;
}

int partition_recover_batch(struct partition *p, const struct kvs_batch_header *h,
                            struct kvs_slice payload, struct kvs_error *err)
{
    uint32_t adds;
    char *owned;
    int rc;

    if (h->base_offset > p->items.leo) {
        return kvs_err(err, KVS_ECORRUPT,
                       "partition %u of the table with id %u: records %llu to %llu are missing "
                       "from the journal",
                       (uint32_t)p->conf.stream, (uint32_t)(p->conf.stream >> 32),
                       (unsigned long long)p->items.leo, (unsigned long long)h->base_offset - 1);
    }
    if (h->base_offset + h->count >= REPLAY_POSITION) {
        return damaged(err, "the offset of a batch is out of range");
    }
    if (h->base_offset + h->count <= p->items.leo) {
        return 0;
    }
    if (epoch_note(&p->log, h->leader_epoch, h->base_offset) != 0) {
        return kvs_err(err, KVS_ENOMEM, "recover: out of memory");
    }
    recover_commit(p, unit_begin(&p->log, committed_before(h)));
    rc = batch_unpack(&p->log, h, &payload, &owned, err);
    if (rc == 0) {
        rc = replay_records(p, h, payload, &adds, err);
    }
    kvs_free(p->host, &storage_batches, owned, (size_t)h->raw_size + 1);
    if (rc == 0) {
        p->log.journaled_bytes += h->total_size;
        units_note(&p->log, h->base_offset, h->count, h->flags & KVS_BATCH_CONTINUED);
    }
    if (rc == 0 && !p->conf.replicated && !unit_is_open(&p->log)) {
        recover_commit(p, p->items.leo);
    }
    items_post(&p->items);
    return rc;
}

int partition_recover_finish(struct partition *p, struct kvs_error *err)
{
    former_free(p);
    /* With several replicas, the log may end before the newest record of the snapshot, because the
     * replica was being rebuilt; see partition_readable. */
    if (p->log.recover_end > p->items.leo && !p->conf.replicated) {
        return kvs_err(
            err, KVS_ECORRUPT,
            "a snapshot contains record %llu of partition %016llx, but the journal ends at "
            "record %llu. Restore the journal. If that is not possible, move the data "
            "directory away, and restore a backup",
            (unsigned long long)p->log.recover_end - 1, (unsigned long long)p->conf.stream,
            (unsigned long long)p->items.leo);
    }
    offsets_set_durable(&p->items, p->items.leo);
    if (!p->conf.replicated && unit_is_open(&p->log)) {
        unit_abandon(&p->log, unit_begin(&p->log, p->items.leo));
    }
    return 0;
}
