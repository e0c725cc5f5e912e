/* SPDX-License-Identifier: MIT
 *
 * Builds secondary indexes within memory_limit; see node.h.
 *
 * A build pauses while the server has no room. Recovery cannot pause: it fills indexes together
 * with the items. So it fills only those that were complete here before, and leaves the others to a
 * build. The blob "indexes" names them, as of the last time that no build was due. Without it,
 * recovery fills all.
 *
 *   blob   u64 0; for each table with indexes: u32 its id, u32 the highest id of its indexes */
#include "features/procedures/procedures.h"
#include "node/node.h"

#define NOTE_NAME     "indexes"
#define NOTE_SIZE_MAX (64u << 10)
#define HASH_FACTOR   UINT64_C(0x9e3779b97f4a7c15)
#define STEP_COUNT    8u /* items that are indexed between two looks at the memory */

struct builds {
    uint64_t version, hash; /* of the map whose indexes loop 0 has noted last, and of that note */
    _Atomic uint32_t is_paused; /* a pause was logged since then */
};

void indexes_init(struct storage *s)
{
    s->builds = kvs_arena_xcalloc(&s->states, sizeof *s->builds);
}

/* ---- builds ---------------------------------------------------------------------------------- */

int indexes_are_due(const struct part *part)
{
    uint64_t done;

    return partition_building(part->partition, 0, &done) != NULL;
}

int indexes_work(struct part *part, uint32_t max)
{
    struct storage *s = part->svc;
    struct partition *p = part->partition;
    int has_more = 1;

    if (account_limit(&s->account) == 0 || partition_is_shedding(p) || !indexes_are_due(part)) {
        return partition_build_step(p, max);
    }
    for (uint32_t count = 0; has_more && count < max; count += STEP_COUNT) {
        enum verdict verdict = account_ask(&s->account, FOR_INDEX, 0);

        if (verdict == REFUSED && atomic_exchange(&s->builds->is_paused, 1) == 0) {
            KVS_LOG(s->host, KVS_LOG_WARN, "index_paused",
                    "why='the server has reached its memory_limit' hint='%s'",
                    "drop the new index, delete items, or raise the limit");
        }
        has_more = verdict == GRANTED && partition_build_step(p, STEP_COUNT);
    }
    return has_more;
}

/* ---- the note -------------------------------------------------------------------------------- */

struct indexes_note {
    struct kvs_work work;
    struct storage *svc;
    size_t len;
    char bytes[NOTE_SIZE_MAX];
};

static void note_run(struct kvs_work *work)
{
    struct indexes_note *n = KVS_CONTAINER_OF(work, struct indexes_note, work);
    struct storage *s = n->svc;
    struct kvs_error ignored; /* with the former note, more is left to builds */

    (void)s->persistence->blob_put(s->persistence_self, NOTE_NAME, kvs_slice(n->bytes, n->len),
                                   &ignored);
    kvs_free(s->host, &storage_service, n, sizeof *n);
}

static void note_write(struct storage *s, const struct map *m)
{
    struct indexes_note *n = kvs_xcalloc(s->host, &storage_service, sizeof *n);
    struct kvs_writer w = kvs_write_begin(n->bytes, sizeof n->bytes);
    uint64_t hash = 1;

    kvs_write_u64(&w, 0);
    for (uint32_t i = 0; i < m->table_count && kvs_written(&w) < sizeof n->bytes; i++) {
        const struct table *t = m->tables[i];
        uint32_t highest = 0;

        for (uint32_t k = 0; k < t->secondary_count; k++) {
            highest = t->secondaries[k].id > highest ? t->secondaries[k].id : highest;
        }
        if (highest != 0) {
            kvs_write_u32(&w, t->id);
            kvs_write_u32(&w, highest);
            hash = (hash * HASH_FACTOR + t->id) * HASH_FACTOR + highest;
        }
    }
    if (hash == s->builds->hash) {
        kvs_free(s->host, &storage_service, n, sizeof *n);
        return;
    }
    s->builds->hash = hash;
    n->work = (struct kvs_work){.run = note_run, .reply_loop = KVS_LOOP_NONE};
    n->svc = s;
    n->len = kvs_written(&w);
    s->host->queue_submit(s->host->ctx, s->queue, &n->work);
}

void indexes_look(struct loop *l, int are_due)
{
    struct storage *s = l->svc;

    if (l->map == NULL || account_limit(&s->account) == 0) {
        return;
    }
    atomic_store(&s->sums[l->index].indexed_version, are_due ? 0 : l->map->version);
    if (l->index != 0 || s->stopped || s->builds->version == l->map->version) {
        return;
    }
    for (uint32_t i = 0; i < s->host->loop_count; i++) {
        if (atomic_load(&s->sums[i].indexed_version) != l->map->version) {
            return;
        }
    }
    s->builds->version = l->map->version;
    atomic_store(&s->builds->is_paused, 0);
    note_write(s, l->map);
}

static uint32_t highest_complete(const struct indexes_note *n, uint32_t table_id)
{
    struct kvs_reader in = kvs_read_begin(kvs_slice(n->bytes, n->len));

    while (in.rest.len >= 2 * sizeof(uint32_t)) {
        uint32_t id = kvs_read_u32(&in);
        uint32_t highest = kvs_read_u32(&in);

        if (id == table_id && highest != 0) {
            return highest;
        }
    }
    return 0;
}

static void table_defer(const struct table *t, uint32_t highest)
{
    for (uint32_t i = 0; i < t->partition_count; i++) {
        for (uint32_t k = 0; t->parts[i] != NULL && k < t->secondary_count; k++) {
            if (t->secondaries[k].id > highest) {
                partition_secondary_defer(t->parts[i]->partition, t->secondaries[k].id);
            }
        }
    }
}

void indexes_recall(struct storage *s, const struct map *m)
{
    struct indexes_note *n = kvs_xcalloc(s->host, &storage_service, sizeof *n);
    struct kvs_error ignored; /* it counts as missing */

    if (account_limit(&s->account) != 0 &&
        notes_get(s, NOTE_NAME, n->bytes, sizeof n->bytes, &n->len, &ignored) == 0) {
        for (uint32_t i = 0; n->len > 0 && i < m->table_count; i++) {
            table_defer(m->tables[i], highest_complete(n, m->tables[i]->id));
        }
    }
    kvs_free(s->host, &storage_service, n, sizeof *n);
}
