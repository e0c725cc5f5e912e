/* SPDX-License-Identifier: MIT
 *
 * R23: remembers the newest map, and uses no metadata that lacks it; see node.h and
 * ../../history.h. Such metadata would make this server delete what was created or moved since.
 *
 * The blob "map" has the members of struct seen_map, 8 bytes each. */
#include "node/node.h"

#define SEEN_NAME "map"
#define SEEN_SIZE 48u /* the last two members are left out unless a table was split, or renamed */

struct seen_note {
    struct kvs_work work;
    struct storage *svc;
    struct seen_map seen;
    struct map *map; /* a reference */
};

static int follows(const struct storage *s, const struct map *m)
{
    return !m->is_set_back && history_has(&m->history, m->version, &s->seen);
}

int seen_recall(struct storage *s, const struct map *first, struct kvs_error *err)
{
    char bytes[SEEN_SIZE] = "";
    struct kvs_reader in = kvs_read_begin(kvs_slice(bytes, 0));
    int rc = notes_get(s, SEEN_NAME, bytes, sizeof bytes, &in.rest.len, err);

    if (rc != 0) {
        return rc;
    }
    s->seen.version = (json_int_t)kvs_read_u64(&in);
    s->seen.era = (json_int_t)kvs_read_u64(&in);
    s->seen.next_table_id = (json_int_t)kvs_read_u64(&in);
    s->seen.table_created_at = (json_int_t)kvs_read_u64(&in);
    s->seen.split_id = (json_int_t)kvs_read_u64(&in);
    s->seen.naming = (json_int_t)kvs_read_u64(&in);
    return follows(s, first) ? 0
                             : kvs_err(err, KVS_ESTATE,
                                       "the metadata is older than what the storage servers have "
                                       "seen: see kvsctl cluster status");
}

static void on_told(struct storage *s, struct ask *a, int rc)
{
    (void)s; /* whatever the response is, the next first map decides */
    (void)a;
    (void)rc;
}

void seen_tell(struct storage *s, const char *why)
{
    if (!s->is_ahead) {
        s->is_ahead = 1;
        KVS_LOG(s->host, KVS_LOG_ERROR, "metadata_set_back",
                "why='%s' effect='this server keeps its data, and waits'", why);
    }
    if (!s->stopped) {
        (void)session_ask(s, "nodes.heartbeat",
                          json_pack("{s:s, s:s, s:o*}", "id", s->host->node_id, "cluster_id",
                                    s->cluster_id, "seen", seen_map_json(&s->seen)),
                          on_told);
    }
}

int seen_rules_out(const struct storage *s, const struct map *m)
{
    return s->newest != NULL && m->version > s->newest->version && !follows(s, m);
}

static void note_run(struct kvs_work *work)
{
    struct seen_note *n = KVS_CONTAINER_OF(work, struct seen_note, work);
    struct storage *s = n->svc;
    struct kvs_error err;
    char bytes[SEEN_SIZE];
    struct kvs_writer w = kvs_write_begin(bytes, sizeof bytes);

    kvs_write_u64(&w, (uint64_t)n->seen.version);
    kvs_write_u64(&w, (uint64_t)n->seen.era);
    kvs_write_u64(&w, (uint64_t)n->seen.next_table_id);
    kvs_write_u64(&w, (uint64_t)n->seen.table_created_at);
    if (n->seen.split_id != 0 || n->seen.naming != 0) {
        kvs_write_u64(&w, (uint64_t)n->seen.split_id);
    }
    if (n->seen.naming != 0) {
        kvs_write_u64(&w, (uint64_t)n->seen.naming);
    }
    if ((uint64_t)n->seen.version == atomic_load(&s->seen_version) && /* else a newer one follows */
        (s->persistence->blob_put(s->persistence_self, SEEN_NAME, kvs_slice(bytes, kvs_written(&w)),
                                  &err) != 0 ||
         (journal_proves(s) && map_file_write(s, n->map, &err) != 0))) {
        KVS_LOG(s->host, KVS_LOG_WARN, "map_not_noted",
                "error='%s' effect='a rebuild of the metadata would get an older map from here'",
                err.msg);
    }
    map_release(s, n->map);
    kvs_free(s->host, &storage_service, n, sizeof *n);
}

void seen_note(struct storage *s, struct map *m)
{
    uint64_t renamed_ms = 0;
    struct seen_note *n;

    if (m->history.count == 0 || s->stopped) {
        return;
    }
    KVS_DASSERT(s->host, "R23", follows(s, m));
    s->seen.version = (json_int_t)m->version;
    s->seen.era = m->history.eras[m->history.count - 1].id;
    s->seen.next_table_id = m->next_table_id;
    s->seen.split_id = s->seen.naming = 0;
    for (uint32_t i = 0; i < m->table_count; i++) {
        if (m->by_id[i]->first_id != m->by_id[i]->id && m->by_id[i] != m->successor) {
            s->seen.split_id = m->by_id[i]->id;
        }
        if (m->tables[i]->former_names[0].until_ms > renamed_ms) {
            renamed_ms = m->tables[i]->former_names[0].until_ms;
            s->seen.naming = (json_int_t)m->tables[i]->naming;
        }
        if ((json_int_t)m->tables[i]->created_at_ms > s->seen.table_created_at) {
            s->seen.table_created_at = (json_int_t)m->tables[i]->created_at_ms;
        }
    }
    atomic_store(&s->seen_version, m->version);
    n = kvs_xcalloc(s->host, &storage_service, sizeof *n);
    *n = (struct seen_note){{.run = note_run, .reply_loop = KVS_LOOP_NONE}, s, s->seen, m};
    (void)atomic_fetch_add_explicit(&m->refs, 1, memory_order_relaxed);
    s->host->queue_submit(s->host->ctx, s->queue, &n->work);
}
