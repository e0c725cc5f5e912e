/* SPDX-License-Identifier: MIT
 *
 * Creates and frees the parts (replicas) of this server; see replica.h. */
#include "replica/replica.h"

#define CACHE_BYTES (1u << 20) /* recent batches of one partition, kept for followers */

static const struct kvs_compression_ops *codec_by_id(const struct kvs_host *host, uint32_t id,
                                                     void **ret_self)
{
    const void *ops;

    for (uint32_t i = 0; host->each(host->ctx, KVS_KIND_COMPRESSION, i, NULL, &ops, ret_self) == 0;
         i++) {
        if (((const struct kvs_compression_ops *)ops)->id == id) {
            return ops;
        }
    }
    return NULL;
}

/* Selects the first index plugin that keeps keys in order, for secondary indexes and expiry. */
static void find_ordered(const struct kvs_host *host, struct partition_conf *conf)
{
    const void *ops;

    for (uint32_t i = 0; conf->ordered == NULL && host->each(host->ctx, KVS_KIND_INDEX, i, NULL,
                                                             &ops, &conf->ordered_self) == 0;
         i++) {
        if (((const struct kvs_index_ops *)ops)->seek != NULL) {
            conf->ordered = ops;
        }
    }
}

/* Finds the codec by name. conf points to the plugin's copy of the name, which lives longer than
 * that of the table. */
static int find_codec(const struct kvs_host *host, const char *name, struct partition_conf *conf,
                      struct kvs_error *err)
{
    const void *ops;

    for (uint32_t i = 0; host->each(host->ctx, KVS_KIND_COMPRESSION, i, &conf->codec_name, &ops,
                                    &conf->codec_self) == 0;
         i++) {
        if (strcmp(conf->codec_name, name) == 0) {
            conf->codec = ops;
            return 0;
        }
    }
    return kvs_err(err, KVS_ENOTFOUND, "no plugin compression-%s is loaded", name);
}

static int part_lease(void *part)
{
    return lead_lease(part);
}

static int conf_fill(struct storage *s, const struct table *t, struct partition_conf *conf,
                     struct kvs_error *err)
{
    const struct kvs_host *host = s->host;
    const void *ops = NULL;
    int rc;

    memset(conf, 0, sizeof *conf);
    conf->host = host;
    conf->persistence = s->persistence;
    conf->persistence_self = s->persistence_self;
    conf->codec_name = "none";
    conf->codec_by_id = codec_by_id;
    conf->limits = t->limits;
    conf->calls = (struct call_limits){(uint64_t)s->conf->unit_writes_max, s->conf->unit_size_max,
                                       s->conf->turn_ms * 1000000u};
    conf->idempotency_window_ms = s->conf->idempotency_window_ms;
    conf->idempotency_count_max = (uint64_t)s->conf->idempotency_keys_max;
    conf->checks = table_checks_of(t);
    conf->secondaries = t->secondaries;
    conf->secondary_count = t->secondary_count;
    conf->cache_bytes = CACHE_BYTES;
    conf->account = &s->account;
    conf->table_bytes = t->memory_bytes;
    conf->full_at_ns = &s->full_at_ns;
    conf->stored_at_ns = &s->stored_at_ns;
    conf->on_progress = part_progress;
    conf->lease = part_lease;
    rc = host->find(host->ctx, KVS_KIND_INDEX, t->index, &ops, &conf->index_self, err);
    conf->index = ops;
    find_ordered(host, conf);
    if (rc == 0 && strcmp(t->compression, "none") != 0 && t->compression[0] != '\0') {
        rc = find_codec(host, t->compression, conf, err);
    }
    return rc;
}

void part_free(struct storage *s, struct part *part)
{
    if (part != NULL) {
        part_end(part);
        partition_free(part->partition);
        kvs_free(s->host, &storage_service, part->lead, sizeof *part->lead);
        parent_end(part);
        kvs_free(s->host, &storage_service, part, sizeof *part);
    }
}

static int part_new(struct storage *s, struct partition_conf *conf, struct table *t, uint32_t i,
                    struct kvs_error *err)
{
    struct part *part = kvs_calloc(s->host, &storage_service, sizeof *part);
    int rc;

    if (part == NULL) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    part->svc = s;
    part->number = i;
    part->loop = loop_of(s, t->id, i);
    part->stream = kvs_stream(t->id, i);
    part->snapshot_ms = kvs_now_ms(s->host);
    part->saved = atomic_load_explicit(&s->save_wishes, memory_order_relaxed);
    part->held = UINT64_MAX;
    part_stale_set(part, t->placements[i].replica_count > 1 || t->parent_id != 0);
    conf->stream = part->stream;
    conf->purger = &s->loops[part->loop].purger;
    conf->sealer = &s->loops[part->loop].sealer;
    conf->leader_epoch = t->placements[i].leader_epoch;
    conf->replicated = t->placements[i].replica_count > 1 || t->parent_id != 0;
    conf->on_progress_arg = part;
    KVS_DASSERT(s->host, "R11", !conf->replicated || part->stale);
    rc = partition_new(conf, &part->partition, err);
    if (rc != 0) {
        part_free(s, part);
        return rc;
    }
    t->parts[i] = part;
    return 0;
}

int part_renew(struct storage *s, struct part *part, struct partition **ret_p)
{
    const struct loop *l = &s->loops[part->loop];
    const struct table *t =
        l->map == NULL ? NULL : map_table_by_id(l->map, (uint32_t)(part->stream >> 32));
    struct partition_conf conf;
    int rc = t == NULL ? KVS_ENOTFOUND : conf_fill(s, t, &conf, NULL);

    if (rc == 0) {
        conf.stream = part->stream;
        conf.purger = &s->loops[part->loop].purger;
        conf.sealer = &s->loops[part->loop].sealer;
        conf.leader_epoch = part->leader_epoch;
        conf.replicated = 1;
        conf.on_progress_arg = part;
        rc = partition_new(&conf, ret_p, NULL);
    }
    if (rc == 0 && account_limit(&s->account) != 0) {
        partition_defer_like(*ret_p, part->partition);
    }
    return rc;
}

int table_parts_new(struct storage *s, const struct map *m, struct table *t, struct kvs_error *err)
{
    struct partition_conf conf = {0};
    int rc = t->refusal == NULL ? 0 : kvs_err(err, KVS_ENOTSUP, "%s", t->refusal);

    for (uint32_t i = 0; i < t->partition_count && rc == 0; i++) {
        if (t->parts[i] == NULL && placement_has(&t->placements[i], m->me)) {
            rc = conf.host == NULL ? conf_fill(s, t, &conf, err) : 0;
            if (rc == 0) {
                rc = part_new(s, &conf, t, i, err);
            }
            if (rc == 0) {
                t->parts[i]->born = m->version;
            }
        }
    }
    return rc;
}

void map_parts_free(struct storage *s, struct map *m)
{
    for (uint32_t i = 0; i < m->table_count; i++) {
        for (uint32_t k = 0; k < m->tables[i]->partition_count; k++) {
            part_free(s, m->tables[i]->parts[k]);
            m->tables[i]->parts[k] = NULL;
        }
    }
}

void parts_each(struct loop *l, void (*fn)(const struct table *t, struct part *part, void *arg),
                void *arg)
{
    for (uint32_t i = 0; l->map != NULL && i < l->map->table_count; i++) {
        const struct table *t = l->map->tables[i];

        for (uint32_t k = 0; k < t->partition_count; k++) {
            struct part *part = loop_of(l->svc, t->id, k) == l->index ? t->parts[k] : NULL;

            if (part != NULL && !part->closed && part_is_kept_up(part)) {
                fn(t, part, arg);
            }
        }
    }
}

void part_work_soon(struct part *part)
{
    struct loop *l = &part->svc->loops[part->loop];

    part->busy = 1;
    if (!l->work_posted) {
        l->work_posted = 1;
        kvs_post(l->svc->host, l->index, &l->work);
    }
}
