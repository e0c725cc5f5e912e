/* SPDX-License-Identifier: MIT
 *
 * Recovery: fills partitions from snapshots and the journal, on a separate thread, before any loop
 * has a map; see node.h. */
#include <inttypes.h>
#include <stdio.h>

#include "engine/replay.h"
#include "node/node.h"

#define ROOM_MS 5000u /* how often to check whether a full disk has free space again */

struct recovery {
    struct kvs_work work;
    struct storage *svc;
    struct map *map;
    void (*done)(struct storage *s, struct map *m);
    struct kvs_error err;
    struct kvs_recover_report report;
    uint64_t begin_ns, told_ns;
    int rc;
    /* Set when the journal is read. That is possible only once, so recovery cannot be tried
     * again. */
    uint32_t reading;
};

static struct partition *stream_partition(struct recovery *v, uint64_t stream)
{
    const struct table *t = map_table_by_id(v->map, (uint32_t)(stream >> 32));
    uint32_t number = (uint32_t)stream;

    return t == NULL || number >= t->partition_count || t->parts[number] == NULL
               ? NULL
               : t->parts[number]->partition;
}

/* Remembers a stream whose replica was removed from this server, to delete it later. If the replica
 * only needs a plugin that is not loaded, its data must stay. */
static int orphan(struct recovery *v, uint64_t stream, struct kvs_error *err)
{
    const struct table *t = map_table_by_id(v->map, (uint32_t)(stream >> 32));
    uint32_t number = (uint32_t)stream;

    if (t != NULL && t->refusal != NULL) {
        return kvs_err(err, KVS_ENOTSUP, "table '%s' has data on this server, but %s", t->name,
                       t->refusal);
    }
    if (t != NULL && number < t->partition_count &&
        placement_has(&t->placements[number], v->map->me)) {
        return kvs_err(
            err, KVS_ENOTFOUND,
            "table '%s' has data on this server, but its index plugin '%s' or its "
            "compression plugin '%s' is not loaded: add it to the settings, then restart",
            t->name, t->index, t->compression);
    }
    return leave_note(v->svc, stream) == 0
               ? 0
               : kvs_err(err, KVS_ENOMEM, "out of memory while listing replicas to remove");
}

static int on_snapshot_begin(void *arg, const struct kvs_snapshot_info *info, struct kvs_error *err)
{
    struct partition *p = stream_partition(arg, info->stream);

    return p == NULL ? orphan(arg, info->stream, err) : partition_recover_begin(p, info, err);
}

static int on_snapshot_block(void *arg, uint64_t stream, struct kvs_slice raw,
                             struct kvs_error *err)
{
    struct partition *p = stream_partition(arg, stream);

    return p == NULL ? 0 : partition_recover_block(p, raw, err);
}

static int on_snapshot_end(void *arg, uint64_t stream, struct kvs_error *err)
{
    struct partition *p = stream_partition(arg, stream);

    return p == NULL ? 0 : partition_recover_end(p, err);
}

static int on_batch(void *arg, const struct kvs_batch_header *h, struct kvs_slice payload,
                    struct kvs_error *err)
{
    struct partition *p = stream_partition(arg, h->stream);
    int rc = p == NULL ? orphan(arg, h->stream, err) : partition_recover_batch(p, h, payload, err);

    /* The journal leaves half-empty slabs as its writes did, and no loop packs them yet. */
    if (rc == 0 && p != NULL) {
        (void)partition_pack(p, UINT32_MAX / 2);
    }
    return rc;
}

static void on_progress(void *arg, uint64_t done_bytes, uint64_t total_bytes)
{
    struct recovery *v = arg;
    uint64_t now = kvs_mono_ns(v->svc->host);
    char text[96];

    if (now - v->told_ns < 1000000000u) {
        return;
    }
    v->told_ns = now;
    (void)snprintf(text, sizeof text, "reading the journal: %" PRIu64 " of %" PRIu64 " MiB",
                   done_bytes >> 20, total_bytes >> 20);
    v->svc->host->ready_set(v->svc->host->ctx, "data", 0, text);
    KVS_LOG(v->svc->host, KVS_LOG_INFO, "recovering", "done_mib=%" PRIu64 " total_mib=%" PRIu64,
            done_bytes >> 20, total_bytes >> 20);
}

static void recover_run(struct kvs_work *work)
{
    static const struct kvs_recover_ops ops = {on_snapshot_begin, on_snapshot_block,
                                               on_snapshot_end, on_batch, on_progress};
    struct recovery *v = KVS_CONTAINER_OF(work, struct recovery, work);

    v->rc = session_identify(v->svc, &v->err);
    if (v->rc != 0) {
        return;
    }
    v->reading = 1;
    v->rc = v->svc->persistence->recover(v->svc->persistence_self, &ops, v, &v->report, &v->err);
    if (v->rc == 0) {
        session_recall(v->svc, v->report.clean_shutdown);
    }
    for (uint32_t i = 0; i < v->map->table_count; i++) {
        const struct table *t = v->map->tables[i];

        for (uint32_t k = 0; k < t->partition_count && v->rc == 0; k++) {
            v->rc =
                t->parts[k] == NULL ? 0 : partition_recover_finish(t->parts[k]->partition, &v->err);
        }
    }
}

static void recover_done(struct kvs_work *work)
{
    struct recovery *v = KVS_CONTAINER_OF(work, struct recovery, work);
    struct storage *s = v->svc;
    const struct kvs_recover_report *r = &v->report;

    s->recovery = NULL;
    if (v->rc != 0) {
        KVS_LOG(s->host, KVS_LOG_ERROR, "recovery_failed",
                "error='%s' effect='this server serves no data'", v->err.msg);
        atomic_store_explicit(&s->data_state, DATA_UNUSABLE, memory_order_relaxed);
        s->host->ready_set(s->host->ctx, "data", 0, v->err.msg);
        map_parts_free(s, v->map);
        map_free(s, v->map);
        orphans_free(s);
        if (v->rc == KVS_ENOSPC && !v->reading) { /* the first start on a full disk: try again */
            session_begin_soon(s, ROOM_MS);
        } else {
            s->stopped = 1; /* the server keeps running but does not join the cluster */
        }
    } else {
        KVS_LOG(s->host, KVS_LOG_INFO, "recovered",
                "snapshots=%" PRIu64 " batches=%" PRIu64 " records=%" PRIu64 " mib=%" PRIu64
                " torn_bytes=%" PRIu64 " clean=%s ms=%" PRIu64,
                r->snapshot_count, r->batch_count, r->record_count, r->byte_count >> 20,
                r->torn_bytes, r->clean_shutdown ? "true" : "false",
                (kvs_mono_ns(s->host) - v->begin_ns) / 1000000u);
        v->done(s, v->map);
    }
    kvs_free(s->host, &storage_service, v, sizeof *v);
}

void recover_begin(struct storage *s, struct map *m, void (*done)(struct storage *s, struct map *m))
{
    struct recovery *v = kvs_xcalloc(s->host, &storage_service, sizeof *v);

    v->svc = s;
    v->map = m;
    v->done = done;
    v->begin_ns = v->told_ns = kvs_mono_ns(s->host);
    v->work.run = recover_run;
    v->work.done = recover_done;
    v->work.reply_loop = 0;
    s->recovery = v;
    atomic_store_explicit(&s->data_state, DATA_READING, memory_order_relaxed);
    s->host->ready_set(s->host->ctx, "data", 0, "reading snapshots and journal");
    s->host->queue_submit(s->host->ctx, s->queue, &v->work);
}
